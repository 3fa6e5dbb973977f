//! Merges an agent's registration, session, run and task into one description with one state.
//!
//! `nexus peers` and the web UI's Agents page both show [`Directory::list`].

use std::cmp::Reverse;
use std::collections::BTreeMap;

use nexus_contract::agents::{Run, RunStatus, Session, SessionStatus};
use nexus_contract::coding::SessionList;
use nexus_contract::conversations::{Profile, Program, Status};
use nexus_contract::directory::{ListedAgent, State};
use nexus_contract::{ApiError, CallerId as _};
use nexus_domain::TaskId;
use nexus_domain::conversations::{CallerRow, caller_row};
use nexus_domain::tasks::{self, Stage};
use nexus_node_core::machines::Machines;
use nexus_node_core::{Context, errors};
use nexus_node_format::names::shown_name;
use nexus_node_format::time;
use nexus_raft::MemberState;
use nexus_vendors::sessions::text::one_line;

use crate::messaging::conversations::{AwaitedApprovals, address, addressed_peers, profile};

/// The default number of sessions that are read for a list.
pub const SESSIONS_DEFAULT: usize = 100;
/// The stages in which tasks are looked up. An agent with several tasks shows the first.
const TASK_STAGES: [Stage; 5] =
    [Stage::InProgress, Stage::Escalated, Stage::Review, Stage::Merging, Stage::Done];
/// The maximum number of tasks that are read in each stage.
const TASKS_MAX: usize = 100;
/// The time for which an offline agent without a session stays listed.
const OFFLINE_LISTED_MILLIS: u64 = 24 * 60 * 60 * 1_000;
/// The maximum length of a title or a last line.
const LINE_CHARS_MAX: usize = 160;

/// The task that an agent works or has worked on.
#[derive(Debug, Clone)]
pub struct OwnTask {
    /// The id.
    pub id: TaskId,
    /// The title; may be empty.
    pub title: String,
    /// The repository or project.
    pub project: String,
    has_branch: bool,
}

/// An agent, as the list and the header of its page show it.
#[derive(Debug, Clone)]
pub struct Agent {
    /// The id under which it is messaged; a run's id until the run has a session.
    pub id: String,
    /// The kind, such as `claude`.
    pub kind: String,
    /// The name to show.
    pub name: String,
    /// The name of the added model that it uses.
    pub endpoint: Option<String>,
    /// Its session or run as `ID@MACHINE`, or else its id.
    pub locator: String,
    /// The state.
    pub state: State,
    /// True if it can get direct messages.
    pub is_registered: bool,
    /// Its machine's name.
    pub machine: String,
    /// Its working directory.
    pub folder: String,
    /// Its git branch.
    pub branch: Option<String>,
    /// Its task.
    pub task: Option<OwnTask>,
    /// The title of its task, or else its note or its session's title.
    pub title: String,
    /// Its latest words or step, which may be Markdown.
    pub last_line: String,
    /// The time of its last activity, in milliseconds since 1970.
    pub active_at: u64,
}

impl From<Agent> for ListedAgent {
    fn from(agent: Agent) -> Self {
        let last_active_at = time::text(agent.active_at);
        let Agent { id, name, kind, state, is_registered, machine, title, .. } = agent;
        Self { id, name, kind, state, is_registered, machine, title, last_active_at, needs: None }
    }
}

/// Returns the agents that are open, but have no session before their first prompt.
pub fn unprompted(found: &SessionList) -> Vec<ListedAgent> {
    let mut all = Vec::new();
    for machine in &found.machines {
        all.extend(machine.unprompted.iter().map(|open| ListedAgent {
            id: String::new(),
            name: open.name(),
            kind: open.agent.id().to_owned(),
            state: State::Idle,
            is_registered: false,
            machine: machine.name.clone(),
            title: String::new(),
            last_active_at: String::new(),
            needs: Some(format!("type a first prompt in {}", open.agent.name())),
        }));
    }
    all
}

/// The facts about agents that the log has.
#[derive(Debug)]
pub struct Directory<'a> {
    context: &'a Context,
    machines: Machines,
    /// The names of the machines that are asleep or down.
    offline: Vec<String>,
    approvals: AwaitedApprovals,
    /// The tasks, by owner.
    tasks: BTreeMap<String, OwnTask>,
}

impl<'a> Directory<'a> {
    /// Reads the machines, tasks and pending approvals.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn load(context: &'a Context) -> Result<Self, ApiError> {
        let read = context.cluster.read_local(|view| {
            let mut owned = BTreeMap::new();
            for stage in TASK_STAGES {
                for task in tasks::in_stage(view, stage).take(TASKS_MAX) {
                    let task = task?;
                    let Some(work) = task.workflow else { continue };
                    let has_branch = work.repo().is_some();
                    let Some(owner) = work.owner else { continue };
                    let title = task.title.unwrap_or_default();
                    let project = work.project;
                    owned.entry(owner).or_insert(OwnTask {
                        id: task.id,
                        title,
                        project,
                        has_branch,
                    });
                }
            }
            Ok((Machines::load(view)?, owned))
        });
        let (mut machines, tasks) = read.map_err(errors::read_failed)?;
        let mut members = context.cluster.local_status().members;
        machines.mark_down(&members);
        members.retain(|member| matches!(member.state, MemberState::Asleep | MemberState::Down));
        let offline = members.into_iter().map(|member| member.name).collect();
        Ok(Self { context, machines, offline, approvals: AwaitedApprovals::load(context)?, tasks })
    }

    /// Returns every agent once, by state and then newest first. `here` is this machine's name.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn list(&self, found: &SessionList, here: &str) -> Result<Vec<Agent>, ApiError> {
        let mut all: BTreeMap<String, Agent> = BTreeMap::new();
        let sessions = found.sessions.iter();
        for session in sessions.filter(|it| it.messages > 0 || it.status == SessionStatus::Running)
        {
            let agent = self.describe_session(session, session.device.as_deref().unwrap_or(here));
            // Machines with a shared home folder list the same session.
            if all.get(&agent.id).is_none_or(|known| agent.state < known.state) {
                all.insert(agent.id.clone(), agent);
            }
        }
        for machine in found.machines.iter().filter(|machine| machine.trouble.is_none()) {
            for run in machine.runs.iter().filter(|run| is_live(run)) {
                let session = found.sessions.iter().find(|session| session.id == run.session_id);
                let mut agent = self.describe_run(run, &machine.name);
                if let Some(id) = session.and_then(|session| session.conversation.as_ref()) {
                    agent.id.clone_from(id);
                }
                match all.get_mut(&agent.id) {
                    Some(known) if known.last_line.is_empty() => known.last_line = agent.last_line,
                    Some(_) => {}
                    None => {
                        all.insert(agent.id.clone(), agent);
                    }
                }
            }
        }
        for agent in self.registered()? {
            all.entry(agent.id.clone()).or_insert(agent);
        }
        let mut agents: Vec<_> = all.into_values().collect();
        agents.sort_by_key(|agent| (agent.state, Reverse(agent.active_at)));
        Ok(agents)
    }

    /// Returns the registration of an agent. An unreadable one counts as missing.
    pub fn profile(&self, id: &str) -> Option<Profile> {
        let row = self.context.cluster.read_local(|view| caller_row(view, id));
        let row = row.ok()??;
        let address = self.context.cluster.read_local(|view| address(view, &row)).ok()?;
        self.profile_of(address, &row)
    }

    fn profile_of(&self, address: Option<String>, row: &CallerRow) -> Option<Profile> {
        Some(Profile { address, ..profile(row, &self.machines)? })
    }

    /// Returns the registered agents that were online in the last day.
    fn registered(&self) -> Result<Vec<Agent>, ApiError> {
        let since = self.context.clock.wall_millis().saturating_sub(OFFLINE_LISTED_MILLIS);
        let rows = self.context.cluster.read_local(|view| addressed_peers(view, Some(since)));
        let rows = rows.map_err(errors::read_failed)?;
        let profiles = rows.into_iter().filter_map(|(address, row)| self.profile_of(address, &row));
        let agents = profiles.filter(|profile| profile.client != Program::Person);
        Ok(agents.map(|profile| self.finish(unknown(&profile.id), Some(&profile), "")).collect())
    }

    /// Describes an agent of which only the id is known.
    pub fn describe_id(&self, id: &str) -> Agent {
        self.finish(unknown(id), self.profile(id).as_ref(), "")
    }

    /// Describes the agent of a session.
    pub fn describe_session(&self, session: &Session, machine: &str) -> Agent {
        let agent = session.agent;
        let key = format!("{}:{}", agent.id(), session.id);
        let id = session.conversation.as_ref().unwrap_or(&key);
        let profile = self.profile(id);
        // The file of an agent that was killed ends in the middle of a turn.
        let has_exited = profile.as_ref().is_some_and(|it| it.status == Status::Offline)
            && !session.open
            && session.run.is_none();
        let state = match session.status {
            SessionStatus::Running if !has_exited => State::Working,
            SessionStatus::Running | SessionStatus::Active | SessionStatus::Idle => {
                if session.open { State::Idle } else { State::Ended }
            }
        };
        let known = Agent {
            name: session.endpoint.as_deref().unwrap_or(agent.id()).to_owned(),
            endpoint: session.endpoint.clone(),
            locator: format!("{key}@{machine}"),
            state,
            machine: machine.to_owned(),
            folder: session.workspace.clone(),
            branch: session.branch.clone(),
            title: session.title.clone(),
            last_line: without_tool_marks(&session.last_assistant),
            active_at: time::from_seconds(session.updated_at),
            ..unknown(id)
        };
        self.finish(known, profile.as_ref(), &key)
    }

    /// Describes the agent of a run whose session cannot be read.
    pub fn describe_run(&self, run: &Run, machine: &str) -> Agent {
        let key = format!("{}:{}", run.agent.id(), run.session_id);
        let id = if run.session_id.is_empty() { &run.id } else { &key };
        let known = Agent {
            kind: run.agent.id().to_owned(),
            name: run.endpoint.as_deref().unwrap_or(run.agent.id()).to_owned(),
            endpoint: run.endpoint.clone(),
            locator: format!("{}@{machine}", run.id),
            state: if is_live(run) { State::Working } else { State::Ended },
            machine: machine.to_owned(),
            folder: run.workspace.clone(),
            title: one_line(&run.text, LINE_CHARS_MAX),
            last_line: run.steps.last().cloned().unwrap_or_default(),
            active_at: time::from_seconds(run.ended_at.unwrap_or(run.started_at)),
            ..unknown(id)
        };
        self.finish(known, self.profile(id).as_ref(), &key)
    }

    /// Adds the registration, the task and pending approvals, which may name the session's `key`.
    fn finish(&self, mut agent: Agent, profile: Option<&Profile>, key: &str) -> Agent {
        agent.task = self.tasks.get(&agent.id).or_else(|| self.tasks.get(key)).cloned();
        match profile {
            Some(profile) => add_profile(&mut agent, profile),
            None => {
                let folder = agent.folder.rsplit(['/', '\\']).find(|part| !part.is_empty());
                if let Some(task) = &agent.task {
                    agent.name = format!("task-{}", task.id);
                } else if let Some(project) = folder {
                    agent.name = format!("{}@{project}", agent.name);
                }
            }
        }
        if self.offline.contains(&agent.machine) {
            let is_asleep = profile.is_some_and(|it| it.status == Status::Asleep);
            agent.state = if is_asleep { State::Asleep } else { State::Ended };
        } else {
            agent.state = self.approvals.state(&[&agent.id, key], agent.state);
        }
        if let Some(task) = &agent.task {
            if !task.title.is_empty() {
                agent.title.clone_from(&task.title);
            }
            if task.has_branch && agent.branch.is_none() {
                agent.branch = Some(format!("task/{}", task.id));
            }
        }
        agent
    }
}

/// Returns whether a run is in progress or queued.
pub fn is_live(run: &Run) -> bool {
    matches!(run.status, RunStatus::Running | RunStatus::Queued)
}

fn unknown(id: &str) -> Agent {
    let program = id.caller_kind().program();
    Agent {
        id: id.to_owned(),
        name: program.unwrap_or(id).to_owned(),
        kind: program.unwrap_or(Program::Other.as_str()).to_owned(),
        endpoint: None,
        locator: id.to_owned(),
        state: State::Ended,
        is_registered: false,
        machine: String::new(),
        folder: String::new(),
        branch: None,
        task: None,
        title: String::new(),
        last_line: String::new(),
        active_at: 0,
    }
}

fn add_profile(agent: &mut Agent, profile: &Profile) {
    shown_name(&profile.id, profile.shown_address()).clone_into(&mut agent.name);
    agent.is_registered = true;
    agent.state = agent.state.min(State::from(profile.status));
    if agent.machine.is_empty() {
        agent.machine = profile.node.clone();
        agent.folder = profile.cwd.clone();
        agent.active_at = time::millis(&profile.last_active_at).unwrap_or_default();
    }
    if let Some(title) = [&profile.note, &profile.title].into_iter().find(|it| !it.is_empty()) {
        agent.title.clone_from(title);
    }
}

/// Removes the marks `[tool: NAME]` from the preview of a message.
fn without_tool_marks(preview: &str) -> String {
    let mut parts = preview.split("[tool: ");
    let first = parts.next();
    let rest = parts.filter_map(|part| Some(part.split_once(']')?.1));
    one_line(&first.into_iter().chain(rest).collect::<String>(), LINE_CHARS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_line_has_no_tool_marks() {
        assert_eq!(without_tool_marks("Looking. [tool: Bash] Done. [tool: Re…"), "Looking. Done.");
        assert_eq!(without_tool_marks("[tool: Bash]"), "");
    }
}
