//! Merges an agent's registration, session, run and task into one description with one state.

use std::collections::BTreeMap;

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::agents::{Run, RunStatus, Session, SessionStatus};
use nexus_contract::conversations::{Profile, Program, Status};
use nexus_domain::TaskId;
use nexus_domain::conversations::{self, caller_row};
use nexus_domain::tasks::{self, Stage};
use nexus_node_core::machines::Machines;
use nexus_node_core::{Context, errors};
use nexus_node_format::names::{shown_name, token_of};
use nexus_node_format::time;
use nexus_node_tools::messaging::conversations::{address, needing_approval, profile};
use nexus_raft::MemberState;
use nexus_vendors::sessions::text::one_line;

use super::target::{Place, run_link};
use crate::address::link;
use crate::strings::agents as strings;
use crate::ui::{self, Tone, lucide};

/// The stages in which tasks are looked up. An agent with several tasks shows the first.
const TASK_STAGES: [Stage; 5] =
    [Stage::InProgress, Stage::Escalated, Stage::Review, Stage::Merging, Stage::Done];
/// The maximum number of tasks that are read in each stage.
const TASKS_MAX: usize = 100;
/// The time for which an offline agent without a session stays listed.
const OFFLINE_LISTED_MILLIS: u64 = 24 * 60 * 60 * 1_000;
/// The maximum length of a title or a last line.
const LINE_CHARS_MAX: usize = 160;

/// The state of an agent, in the order of the list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum State {
    Waiting,
    Working,
    Idle,
    Ended,
}

impl State {
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Waiting => strings::waiting(),
            Self::Working => strings::working(),
            Self::Idle => strings::idle(),
            Self::Ended => strings::ended(),
        }
    }

    pub(super) fn tone(self) -> Tone {
        match self {
            Self::Waiting => Tone::Attention,
            Self::Working => Tone::Active,
            Self::Idle | Self::Ended => Tone::Neutral,
        }
    }
}

/// The task that an agent works or has worked on.
#[derive(Debug, Clone)]
pub(super) struct OwnTask {
    pub(super) id: TaskId,
    pub(super) title: String,
    pub(super) project: String,
    has_branch: bool,
}

/// An agent, as the list and the header of its page show it.
#[derive(Debug, Clone)]
pub(super) struct Agent {
    /// The id under which it is messaged; a run's id until the run has a session.
    pub(super) id: String,
    /// The kind, such as `claude`.
    pub(super) kind: String,
    pub(super) name: String,
    /// The name of the added model that it uses.
    endpoint: Option<String>,
    pub(super) link: String,
    pub(super) state: State,
    /// True if it can get direct messages.
    pub(super) is_registered: bool,
    pub(super) machine: String,
    pub(super) folder: String,
    pub(super) branch: Option<String>,
    pub(super) task: Option<OwnTask>,
    pub(super) title: String,
    /// Its latest words or step, which may be Markdown.
    pub(super) last_line: String,
    /// The time of its last activity, in milliseconds since 1970.
    pub(super) active_at: u64,
}

impl Agent {
    /// Renders the added model, the branch and the machine.
    pub(super) fn chips(&self) -> Markup {
        html! {
            // An unregistered agent is named after its model.
            @if let Some(endpoint) = self.endpoint.as_ref().filter(|_| self.is_registered) {
                (ui::chip(lucide::LuCpu, endpoint))
            }
            @if let Some(branch) = &self.branch {
                span.agent-branch { (ui::chip(lucide::LuGitBranch, branch)) }
            }
            @if let Some(token) = token_of(&self.id) {
                (ui::chip(lucide::LuKeyRound, &strings::token(token)))
            }
            @if !self.machine.is_empty() { (ui::chip(lucide::LuServer, &self.machine)) }
        }
    }
}

/// The facts about agents that the log has.
pub(super) struct Directory<'a> {
    context: &'a Context,
    machines: Machines,
    /// The names of the machines that are asleep or down.
    offline: Vec<String>,
    /// The ids of the agents and sessions with a pending approval.
    waiting: Vec<String>,
    /// The tasks, by owner.
    tasks: BTreeMap<String, OwnTask>,
}

impl<'a> Directory<'a> {
    pub(super) fn load(context: &'a Context) -> Result<Self, ApiError> {
        let read = context.cluster.read_local(|view| {
            let mut owned = BTreeMap::new();
            for stage in TASK_STAGES {
                for task in tasks::in_stage(view, stage).take(TASKS_MAX) {
                    let task = task?;
                    let Some(work) = task.work else { continue };
                    let has_branch = work.repo().is_some();
                    let Some(owner) = work.owner else { continue };
                    let (title, project) = (task.title.unwrap_or_default(), work.project);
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
        Ok(Self { context, machines, offline, waiting: needing_approval(context)?, tasks })
    }

    /// Returns the registration of an agent. An unreadable one counts as missing.
    pub(super) fn profile(&self, id: &str) -> Option<Profile> {
        let row = self.context.cluster.read_local(|view| caller_row(view, id));
        self.profile_of(&row.ok()??)
    }

    fn profile_of(&self, row: &conversations::CallerRow) -> Option<Profile> {
        let address = self.context.cluster.read_local(|view| address(view, row)).ok()?;
        Some(Profile { address, ..profile(row, &self.machines)? })
    }

    /// Returns the registered agents that were online in the last day.
    pub(super) fn registered(&self) -> Result<Vec<Agent>, ApiError> {
        let since = self.context.clock.wall_millis().saturating_sub(OFFLINE_LISTED_MILLIS);
        let cluster = &self.context.cluster;
        let rows = cluster.read_local(|view| conversations::peers(view, Some(since), usize::MAX));
        let rows = rows.map_err(errors::read_failed)?;
        let profiles = rows.iter().filter_map(|row| self.profile_of(row));
        let agents = profiles.filter(|profile| profile.client != Program::Person);
        Ok(agents.map(|profile| self.finish(unknown(&profile.id), Some(&profile), "")).collect())
    }

    /// Describes an agent of which only the id is known.
    pub(super) fn describe_id(&self, id: &str) -> Agent {
        self.finish(unknown(id), self.profile(id).as_ref(), "")
    }

    /// Describes the agent of a session.
    pub(super) fn describe_session(&self, session: &Session, machine: &str) -> Agent {
        let (agent, id) = (session.agent, session.id.clone());
        let place = Place { agent, id, machine: machine.to_owned() };
        let key = place.key();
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
            link: place.link(),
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
    pub(super) fn describe_run(&self, run: &Run, machine: &str) -> Agent {
        let key = format!("{}:{}", run.agent.id(), run.session_id);
        let id = if run.session_id.is_empty() { &run.id } else { &key };
        let known = Agent {
            kind: run.agent.id().to_owned(),
            name: run.endpoint.as_deref().unwrap_or(run.agent.id()).to_owned(),
            endpoint: run.endpoint.clone(),
            link: run_link(run, machine),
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
            agent.state = if is_asleep { State::Idle } else { State::Ended };
        } else if self.waiting.iter().any(|id| *id == agent.id || id == key) {
            agent.state = State::Waiting;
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
pub(super) fn is_live(run: &Run) -> bool {
    matches!(run.status, RunStatus::Running | RunStatus::Queued)
}

fn unknown(id: &str) -> Agent {
    let kind = id.split(':').next().unwrap_or_default().to_owned();
    Agent {
        id: id.to_owned(),
        name: kind.clone(),
        kind,
        endpoint: None,
        link: link(&["agents", id]),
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
    agent.state = agent.state.min(match profile.status {
        Status::Working => State::Working,
        Status::Idle | Status::Listening | Status::Asleep => State::Idle,
        Status::Offline => State::Ended,
    });
    if agent.machine.is_empty() {
        (agent.machine, agent.folder) = (profile.node.clone(), profile.cwd.clone());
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
