//! A request for a run, and its validation.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use nexus_contract::acp_agents::AcpAgent;
use nexus_contract::agents::{AgentKind, PermissionMode, Purpose, SessionMessage};

use super::{RunContainer, RunSandbox};
use crate::confinement::Protected;
use crate::endpoints::Endpoint;
use crate::programs::Programs;

/// The maximum length of a prompt.
pub const TEXT_CHARACTERS_MAX: usize = 20_000;
/// The maximum length of a prompt that nexus has built, which has a task's whole description.
pub const TASK_CHARACTERS_MAX: usize = 120_000;
const SESSION_CHARACTERS_MAX: usize = 120;
const FOLDER_UNKNOWN: &str = "this session is open in an unknown folder, and your permission \
                              covers only some folders: start a new session in one of them";

/// A message for an agent.
#[derive(Debug, Clone)]
pub struct RunRequest {
    /// The agent.
    pub agent: AgentKind,
    /// The added model to use in place of the agent's own.
    pub endpoint: Option<Box<Endpoint>>,
    /// The command to start, if the agent is [`AgentKind::Acp`].
    pub acp_agent: Option<Box<AcpAgent>>,
    /// The model that the agent uses in place of its default.
    pub model: Option<String>,
    /// The message.
    pub text: String,
    /// The session to resume; `None` starts a new one.
    pub session_id: Option<String>,
    /// The session whose history the new session starts with.
    pub fork_of: Option<String>,
    /// The working directory. The default is the session's, or else the user's home.
    pub workspace: Option<PathBuf>,
    /// The canonical folders that the working directory must be inside; empty for no limit.
    pub within: Vec<PathBuf>,
    /// The permission mode.
    pub permission_mode: PermissionMode,
    /// True if the run must not get more permissions, as it would in an open session.
    pub is_restricted: bool,
    /// The node's data, if the run is started for someone else and must not access it.
    pub protected: Option<Protected>,
    /// The place in which the agent runs. `is_restricted` and `protected` apply in each.
    pub place: Place,
    /// The reason for the run.
    pub purpose: Purpose,
    /// The JSON schema of the run's result, for the agents that support one.
    pub schema: Option<serde_json::Value>,
    /// A remark that is shown as the first step of the run.
    pub remark: Option<&'static str>,
    /// The sender.
    pub by: String,
    /// The id of the sender's node, if that is another machine.
    pub from_node: Option<u64>,
    /// Facts from the session's file; `None` if it was not read.
    pub prior: Option<PriorSession>,
}

/// The place in which an agent and its commands run.
#[derive(Debug, Clone)]
pub enum Place {
    /// Both run directly on this machine.
    Host(HostRules),
    /// Both run in sandboxes, and only the agent has the host's network.
    Sandbox(Box<RunSandbox>),
    /// Both run in a container.
    Container(Box<RunContainer>),
}

impl Default for Place {
    fn default() -> Self {
        Self::Host(HostRules::default())
    }
}

impl Place {
    pub(super) fn container(&self) -> Option<&RunContainer> {
        if let Self::Container(container) = self { Some(container) } else { None }
    }

    pub(super) fn sandbox(&self) -> Option<&RunSandbox> {
        if let Self::Sandbox(sandbox) = self { Some(sandbox) } else { None }
    }
}

/// The environment of an agent on the host.
#[derive(Debug, Clone, Default)]
pub struct HostRules {
    /// Its `PATH`; `None` for the node's.
    pub path: Option<OsString>,
    /// The names of the further variables and secrets that it gets.
    pub passed: Vec<String>,
}

/// Facts about the session to resume.
#[derive(Debug, Clone, Default)]
pub struct PriorSession {
    /// The working directory.
    pub folder: Option<PathBuf>,
    /// The title.
    pub title: String,
    /// True if the agent can resume it. Otherwise its end is quoted in a new session.
    pub resumable: bool,
    /// True if the file shows an open turn that no process has reported.
    pub is_in_turn: bool,
    /// The last messages, oldest first.
    pub last: Vec<SessionMessage>,
}

/// The reason for refusing a run.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RunError {
    /// There is no text.
    #[error("the prompt is empty: write what {0} should do")]
    NoText(AgentKind),
    /// The text is too long.
    #[error(
        "the prompt has {0} characters, and the limit is {TEXT_CHARACTERS_MAX}: put the rest in a \
         file, and refer to it"
    )]
    TooLong(usize),
    /// The session id is invalid.
    #[error(
        "invalid session id {0:?}: use one from the list of sessions, or omit it to start a new \
         session"
    )]
    NoSession(String),
    /// The folder does not exist.
    #[error(
        "folder {} not found on the agent's machine: use an absolute path, or one relative to the \
         home folder",
        .0.display()
    )]
    NoFolder(PathBuf),
    /// The folder lies in none of those that are allowed.
    #[error(
        "{} is outside the allowed folders: choose one inside them, or ask for a grant that covers \
         it",
        .0.display()
    )]
    Outside(PathBuf),
    /// The agent has no driver.
    #[error(
        "nexus cannot start {0}, which has no interface for approvals: start it in a terminal and \
         send it a message, or choose another agent"
    )]
    NoDriver(AgentKind),
    /// The agent is not installed.
    #[error("{0} is not installed on the agent's machine{hint}", hint = install_hint(*.0))]
    NoProgram(AgentKind),
    /// The node runs as root, and the agent's files belong to another user.
    #[error("{} belongs to another user: run the node as that user", .0.display())]
    OtherUser(PathBuf),
    /// Too many runs are active.
    #[error(
        "4 runs are already active on the agent's machine: wait for one to finish, or stop one"
    )]
    TooManyLive,
    /// Too many messages wait for the session.
    #[error(
        "20 prompts are already queued for this session: wait for some to finish, or stop them"
    )]
    TooManyWaiting,
    /// The node is about to end.
    #[error("the node is stopping: try again after it has restarted")]
    Stopping,
}

fn install_hint(agent: AgentKind) -> String {
    let Some(info) = nexus_vendors::of(agent).map(|vendor| vendor.info()) else {
        return String::new();
    };
    format!(": run `{}` there, then `{}` to log in", info.install_command, info.login_command)
}

impl RunRequest {
    /// Returns the name of the added model or agent, if the run uses one.
    pub(super) fn added_name(&self) -> Option<&str> {
        let model = self.endpoint.as_ref().map(|endpoint| endpoint.view.name.as_str());
        model.or(self.acp_agent.as_ref().map(|added| added.name.as_str()))
    }

    /// Validates the request, and returns the working directory.
    pub(super) fn check(&self, programs: &Programs) -> Result<PathBuf, RunError> {
        if self.text.trim().is_empty() {
            return Err(RunError::NoText(self.agent));
        }
        let characters = self.text.chars().count();
        let is_built = self.purpose.has_built_prompt();
        if characters > if is_built { TASK_CHARACTERS_MAX } else { TEXT_CHARACTERS_MAX } {
            return Err(RunError::TooLong(characters));
        }
        if let Some(id) = self.session_id.iter().chain(&self.fork_of).find(|id| !is_session_id(id))
        {
            return Err(RunError::NoSession(id.chars().take(SESSION_CHARACTERS_MAX).collect()));
        }
        if !nexus_vendors::can_start(self.agent) {
            return Err(RunError::NoDriver(self.agent));
        }
        if self.acp_agent.is_none()
            && self.place.container().is_none()
            && !programs.may_have(self.agent)
        {
            return Err(RunError::NoProgram(self.agent));
        }
        let files = programs.homes().of(self.agent);
        if belongs_to_another(files) {
            return Err(RunError::OtherUser(files.to_owned()));
        }
        let of_session = self.prior.as_ref().and_then(|prior| prior.folder.as_deref());
        let folder = self.workspace.as_deref().or(of_session).unwrap_or(programs.user_home());
        let allowed = folder.is_absolute().then(|| self.confine(folder)).transpose()?;
        allowed.filter(|real| real.is_dir()).ok_or_else(|| RunError::NoFolder(folder.to_owned()))
    }

    /// Returns the reason not to use an open session, which keeps the permissions that its user
    /// gave it.
    pub(super) fn refuses_open(&self) -> Option<String> {
        let limit = match self.place {
            Place::Container(_) => "a container",
            Place::Sandbox(_) => "a sandbox",
            Place::Host(_) if self.permission_mode == PermissionMode::ReadOnly => {
                "read-only access"
            }
            Place::Host(_) if self.is_restricted => "your permissions",
            Place::Host(_) => return None,
        };
        Some(format!(
            "this session is open, so it cannot be restricted to {limit}: send its agent a direct \
             message, or start a new session"
        ))
    }

    /// Checks that a folder is allowed. With limits, returns the canonical path, so that the agent
    /// does not resolve links again.
    pub(super) fn confine(&self, folder: &Path) -> Result<PathBuf, RunError> {
        if self.within.is_empty() {
            return Ok(folder.to_owned());
        }
        // A missing folder is judged by its parent, so that an error reveals nothing outside.
        let real = folder.ancestors().find_map(|part| Some((part, part.canonicalize().ok()?)));
        match real.filter(|(_, real)| self.within.iter().any(|root| real.starts_with(root))) {
            Some((part, real)) if part == folder => Ok(real),
            Some(_) => Err(RunError::NoFolder(folder.to_owned())),
            None => Err(RunError::Outside(folder.to_owned())),
        }
    }

    /// Checks the folders of an open session, which works in its own folder whatever was requested.
    pub(super) fn confine_open(&self, folder: &Path) -> Result<(), String> {
        let own = self.prior.as_ref().and_then(|prior| prior.folder.as_deref());
        if own.is_none() && !self.within.is_empty() {
            return Err(FOLDER_UNKNOWN.to_owned());
        }
        let confine = |folder| self.confine(folder).map(drop).map_err(|error| error.to_string());
        own.into_iter().chain([folder]).try_for_each(confine)
    }
}

/// Returns true for a valid id. An agent would take other text for an option or a search.
fn is_session_id(id: &str) -> bool {
    let is_part = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    (1..=SESSION_CHARACTERS_MAX).contains(&id.len())
        && !id.starts_with('-')
        && id.chars().all(is_part)
}

/// Returns true if root would write files that their owner could then not use.
fn belongs_to_another(files: &Path) -> bool {
    let owner = files.metadata().map(|file| std::os::unix::fs::MetadataExt::uid(&file));
    rustix::process::geteuid().is_root() && owner.is_ok_and(|owner| owner != 0)
}
