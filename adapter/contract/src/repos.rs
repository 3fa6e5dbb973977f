//! Replicated git repositories: adding, listing and removing them, and access with plain git.

mod container;
mod environment;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http::Body;
use crate::marks::{ReadMarks, is_false};
use crate::schema;
pub use container::{ContainerRequest, ContainerView, NetworkAccess};
pub use environment::{
    AgentTrial, Baseline, CONFIGURE_CRITERION, EnvironmentRequest, EnvironmentView, Hidden,
    HiddenKind, Proposal, TryRequest, WorkerRules,
};

/// `GET` the [`RepoList`]. `POST` an [`AddRequest`]; returns [`Added`].
///
/// Below it, a repository's name or id selects one: `DELETE` returns [`Removed`], `POST` to `sync`
/// updates this machine's copy, to `push` takes a [`PushRequest`], and to `clone` returns a
/// [`CloneSource`]. Except for the list, these requests may take as long as copying the history.
pub const PATH_REPOS: &str = "/api/repos";
/// `GET` the [`Progress`] of a running `nexus repo add` or `nexus repo clone`.
pub const PATH_REPO_PROGRESS: &str = "/api/repo-progress";

/// The way in which approved work lands.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LandMode {
    /// It is merged into the cluster's branch.
    #[default]
    Merge,
    /// It is merged into the cluster's branch, which is pushed to origin.
    Push,
    /// It becomes a pull request.
    Pr,
    /// It stays on the task's branch.
    Branch,
}

impl LandMode {
    /// All modes.
    pub const ALL: [Self; 4] = [Self::Merge, Self::Push, Self::Pr, Self::Branch];

    /// Returns the mode's name in JSON and on the command line.
    pub fn id(self) -> &'static str {
        match self {
            Self::Merge => "merge",
            Self::Push => "push",
            Self::Pr => "pr",
            Self::Branch => "branch",
        }
    }
}

/// A request to add a clone on this machine, or to change its settings. An absent field keeps its
/// current value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddRequest {
    /// The requester, as `person:NAME`.
    pub by: String,
    /// The absolute path of the clone, or of a folder in it.
    pub folder: String,
    /// The name by which tasks refer to the repository. The default is the folder's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The target branch. The default comes from `.nexus.toml`, or else from the clone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub branch: Option<String>,
    /// The agent to start. The default is the first one that is installed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<String>,
    /// The maximum number of agents that work on this machine at once; 0 only keeps a copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_agents: Option<u32>,
    /// True if the agents run commands without approval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub full: Option<bool>,
    /// The shell command that prepares a workspace; empty for none, or `.nexus.toml` for the
    /// command in that file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setup: Option<String>,
    /// The shell command that must pass before work is reviewed and lands; empty for none, or
    /// `.nexus.toml` for the command in that file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// The timeout of each of these commands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check_timeout_seconds: Option<u32>,
    /// The `.gitignore` patterns of the ignored files that checks may reuse; empty for none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caches: Option<Vec<String>>,
    /// True if each machine runs one check at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial_checks: Option<bool>,
    /// The settings to remove, so that `.nexus.toml` or the default applies again. A value in the
    /// same request takes precedence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unset: Option<Vec<FileKey>>,
    /// The way in which approved work lands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub land: Option<LandMode>,
    /// The changes to the container of agents and commands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<ContainerRequest>,
    /// The changes to this machine's sandbox and rules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub environment: Option<EnvironmentRequest>,
    /// The only people who may approve tasks, as `NAME` or `NAME@MACHINE`; empty for all who
    /// have added the repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approvers: Option<Vec<String>>,
    /// The read-only profile that reviews each submission before its approver; empty for none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reviewer: Option<String>,
    /// For a switch to `push`: the commits that may be pushed, with their ancestors, although they
    /// belong to no approved task. If others remain, nothing changes, and the answer lists them.
    /// Without this field, such commits move to a branch below `rescued/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub publish: Option<Vec<String>>,
    /// The meaning of the clone's origin, if it differs from the repository's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<OriginChoice>,
}

/// A key of `.nexus.toml` that a shared setting can override.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FileKey {
    /// The command that prepares a workspace.
    Setup,
    /// The command that must pass.
    Check,
    /// The timeout of each command.
    CheckTimeout,
    /// The ignored files that checks may reuse.
    Caches,
    /// The limit of one check at a time.
    SerialChecks,
}

impl FileKey {
    /// The value that a person gives a setting to return it to the file.
    pub const FROM_FILE: &'static str = ".nexus.toml";
}

/// The meaning of a clone's origin that differs from the recorded one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum OriginChoice {
    /// It is another address of the same repository.
    Alias,
    /// It is the origin from now on.
    Replace,
}

impl Body for AddRequest {
    const EXAMPLE: &'static str =
        "{\"by\": \"person:anna\", \"folder\": \"/src/shop\", \"check\": \"make test\"}";
    const IS_STRICT: bool = true;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<AddRequest>);
        &SCHEMA
    }
}

/// A machine that has a copy of a repository.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RepoMachine {
    /// The machine's name.
    pub name: String,
    /// The owner's clone.
    pub folder: String,
    /// The agent that the machine starts, if it is a worker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<String>,
    /// The maximum number of agents that work on the machine at once.
    pub max_agents: u32,
    /// True if the agents run commands without approval.
    #[serde(default, skip_serializing_if = "is_false")]
    pub full: bool,
    /// True for the machine that answered.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_local: bool,
}

/// Something that keeps a repository from working.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// The description.
    pub text: String,
    /// The fix, unless the description has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fix: Option<String>,
}

/// A repository of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RepoView {
    /// The name by which tasks refer to it.
    pub name: String,
    /// The first commit of its history.
    pub id: String,
    /// The target branch.
    pub branch: String,
    /// The tip of the target branch.
    pub head: String,
    /// The machines that have a copy.
    pub machines: Vec<RepoMachine>,
    /// The way in which approved work lands.
    pub land: LandMode,
    /// The command that prepares a workspace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setup: Option<String>,
    /// The command that must pass before work is reviewed and lands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// The timeout of each of these commands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check_timeout_seconds: Option<u64>,
    /// The patterns of the ignored files that checks may reuse; absent for the default caches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caches: Option<Vec<String>>,
    /// True if each machine runs one check at a time.
    #[serde(default, skip_serializing_if = "is_false")]
    pub serial_checks: bool,
    /// True if this machine cannot read `.nexus.toml`, which may set further commands.
    #[serde(default, skip_serializing_if = "is_false")]
    pub commands_incomplete: bool,
    /// The profile that reviews each submission before its approver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reviewer: Option<String>,
    /// The only people who may approve tasks, as `NAME` or `NAME@MACHINE`; empty for all who
    /// have added the repository.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub approvers: Vec<String>,
    /// The change of settings that is not in force yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_settings: Option<PendingSettings>,
    /// The container of its agents and commands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<ContainerView>,
    /// The sandbox and the rules of this machine, if it has the repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub environment: Option<EnvironmentView>,
    /// The ids of the tasks in the merge queue, in order.
    pub queue: Vec<String>,
    /// The other branches that tasks have targeted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub branches: Vec<BranchView>,
    /// The problems of the repository, and of this machine's clone.
    pub problems: Vec<Problem>,
}

/// A change of a repository's shared settings that waits for consent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PendingSettings {
    /// The machine that proposed it.
    pub from: String,
    /// The machines whose owners have yet to consent. If none, it waits for an empty merge queue.
    pub waiting_for: Vec<String>,
    /// The lines that show the change.
    pub change: String,
}

/// A further target branch of a repository.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BranchView {
    /// The branch's name.
    pub branch: String,
    /// Its tip.
    pub head: String,
    /// The ids of the tasks in its merge queue, in order.
    pub queue: Vec<String>,
    /// Its check command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// True if this machine cannot read the branch's `.nexus.toml`, which may set the check.
    #[serde(default, skip_serializing_if = "is_false")]
    pub commands_incomplete: bool,
}

/// The repositories of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepoList {
    /// The repositories, by name.
    pub repositories: Vec<RepoView>,
    /// The freshness of the list.
    #[serde(flatten)]
    pub marks: ReadMarks,
}

/// The result of adding a clone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Added {
    /// The repository.
    pub repository: RepoView,
    /// Remarks for the user, such as that the clone has commits which the cluster lacks.
    pub notes: Vec<String>,
    /// True if this machine already had the repository.
    #[serde(default)]
    pub updated: bool,
    /// Suggestions for the commands that nobody has chosen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposal: Option<Proposal>,
    /// The commits that [`AddRequest::publish`] does not cover. If there are any, nothing was done.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unconfirmed: Vec<UnapprovedCommit>,
}

/// A commit of a target branch that origin never had, and that belongs to no approved task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnapprovedCommit {
    /// The commit's id.
    pub commit: String,
    /// The first line of its message.
    pub subject: String,
}

/// The result of reverting a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reverted {
    /// The id of the new task, which is in the merge queue.
    pub task: String,
    /// The id of the task that it undoes.
    pub reverts: String,
    /// The files that the revert changes.
    #[serde(default)]
    pub files: Vec<String>,
}

/// A task's result, running for a reviewer on the machine that answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preview {
    /// The task's id.
    pub task: String,
    /// The commit that runs.
    pub commit: String,
    /// The machine that runs it.
    pub machine: String,
    /// Its address, which works only on the machine that answers.
    pub url: String,
    /// Its state.
    pub state: PreviewState,
    /// While it starts, the command that runs. Once it has stopped, the reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// The port inside the sandbox, once it is ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
}

impl Preview {
    /// Returns whether it runs this commit, or is about to.
    pub fn shows(&self, commit: &str) -> bool {
        self.commit == commit && self.state != PreviewState::Stopped
    }
}

/// The state of a [`Preview`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PreviewState {
    /// Its server does not listen yet.
    Starting,
    /// Its server has accepted a connection.
    Ready,
    /// It has ended.
    Stopped,
}

/// The result of purging a task. Each machine then erases its copies in the background.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Purged {
    /// The task's id.
    pub task: String,
    /// The machines that erase their copies when they return.
    pub offline: Vec<String>,
    /// The places that may still have the task's work.
    pub not_erased: Vec<String>,
}

/// A task's workspace on this machine, prepared for `nexus task open`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OpenedWorkspace {
    /// The top of the work tree.
    pub folder: PathBuf,
    /// True if another person has given the task instructions.
    pub is_for_other_person: bool,
    /// True if its agent works in a container or in any kind of sandbox.
    pub is_isolated: bool,
    /// The way into its sandbox, if it has the sandbox of nexus.
    pub sandbox: Option<SandboxLaunch>,
}

/// A sandbox that is prepared for one command, which the caller starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SandboxLaunch {
    /// The program that starts the sandbox. It needs no variables.
    pub program: PathBuf,
    /// Its arguments, to which the caller appends the command.
    pub arguments: Vec<String>,
    /// Its working directory, which the caller deletes afterwards.
    pub folder: PathBuf,
}

/// The result of removing a repository from this machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Removed {
    /// The repository's name.
    pub name: String,
    /// The machines that still have it.
    pub machines: Vec<String>,
    /// The bare repository in which this machine's copy was kept, if it was not deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_in: Option<String>,
    /// Remarks for the user.
    pub notes: Vec<String>,
}

/// This machine's up-to-date copy of a repository, from which git can clone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CloneSource {
    /// The repository.
    pub repository: RepoView,
    /// The absolute path of the bare repository.
    pub replica: String,
    /// True if it has no sessions and the node does not write to it, so its files can be copied.
    pub is_idle: bool,
    /// True if this machine already has a usable clone, which stays the one that nexus uses.
    pub has_clone: bool,
}

/// One ref of a `git push`. Its objects are already in this machine's copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PushRequest {
    /// The ref's full name.
    pub name: String,
    /// The commit that git saw before the push; absent for a new ref.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The pushed commit; absent for a deletion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
}

impl Body for PushRequest {
    const EXAMPLE: &'static str = "{\"name\": \"refs/heads/main\", \"from\": OLD, \"to\": NEW}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<PushRequest>);
        &SCHEMA
    }
}

/// The state of a long transfer into this machine's copy, and of its trials.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The name of the repository; absent if nothing is being added or cloned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository: Option<String>,
    /// The size of the copy so far.
    pub bytes: u64,
    /// True while a container's image is prepared for its first start.
    #[serde(default, rename = "isPreparingImage", skip_serializing_if = "std::ops::Not::not")]
    pub is_preparing_image: bool,
    /// The step that each running trial is at, by the name of its repository.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub trials: BTreeMap<String, String>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn land_modes_have_the_same_name_in_json() {
        for mode in LandMode::ALL {
            assert_eq!(json!(mode), mode.id());
        }
    }

    #[test]
    fn add_request_keeps_an_empty_command_and_refuses_a_misspelt_field() {
        let body = json!({"by": "person:anna", "folder": "/shop", "check": "", "land": "pr"});
        let request = AddRequest::read(body).unwrap();
        assert_eq!((request.check.as_deref(), request.setup), (Some(""), None));
        assert_eq!(request.land, Some(LandMode::Pr));
        let body = json!({"by": "person:anna", "folder": "/shop", "agents": 0});
        assert!(AddRequest::read(body).unwrap_err().contains("unknown field agents"));
    }
}
