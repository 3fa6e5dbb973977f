//! The tasks, rooms and meetings that an agent token sees.
//!
//! [`Scope::sees_task`] and [`Scope::sees_meeting`] are the rule. Nodes apply it to reads, and the
//! state machine to writes and assignments. The log does not know the tokens of runs, so only their
//! node checks those.

mod lists;

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{RepoId, TaskId};

use crate::conversation::conversations::{self, CallerRow};
use crate::conversation::tokens::{by_name, token_of};
use crate::conversation::{decisions, meetings, questions, rooms};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::{
    BoardCommand, ChatCommand, Command, DecisionCommand, MeetingCommand, Room, RoomCommand,
    TaskCommand,
};
use crate::protocol::texts;
use crate::work::repos;
use crate::work::tasks::tables::TASK_KEYS;
use crate::work::tasks::{self, Stage, Task, Workflow};

pub use lists::Visible;

/// The agents of a token, and the repositories and rooms that it was given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// The name of a token in the log, with which the ids of its agents end.
    token: Option<String>,
    /// The ids of a run's agents.
    agents: BTreeSet<String>,
    /// The task in whose workspace a run works.
    task: Option<TaskId>,
    /// The id and the name of each repository.
    repos: Vec<(RepoId, String)>,
    rooms: Vec<String>,
}

impl Scope {
    /// Returns the scope of the token with a name.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn of_token(state: &dyn Read, name: &str) -> Result<Self, Fault> {
        let mut scope = Self { token: Some(name.into()), ..Self::default() };
        let Some(token) = by_name(state, name)? else { return Ok(scope) };
        for id in token.spec.repos.iter().flatten() {
            let added = repos::repository(state, id)?.filter(|repo| repo.target.is_some());
            scope.repos.extend(added.map(|repo| (repo.id, repo.name)));
        }
        scope.rooms = token.spec.rooms.unwrap_or_default();
        Ok(scope)
    }

    /// Returns the scope of a caller; `None` unless it belongs to a token in the log.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn of_caller(state: &dyn Read, id: &str) -> Result<Option<Self>, Fault> {
        token_of(id).map(|name| Self::of_token(state, name)).transpose()
    }

    /// Returns the scope of a run with these agents. In the workspace of a task or of its review,
    /// the run has that task and its repository. It also has the `room` in which it answers.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn of_run(
        state: &dyn Read,
        agents: BTreeSet<String>,
        folder: &str,
        room: Option<&str>,
    ) -> Result<Self, Fault> {
        let task = conversations::folder_subject(folder);
        let rooms = Vec::from_iter(room.map(String::from));
        let mut scope = Self { agents, task, rooms, ..Self::default() };
        if let Some(id) = task
            && let Some(work) = tasks::task(state, id)?.and_then(|task| task.workflow)
            && let Some(repo) = work.repository(state)?
        {
            scope.repos.push((repo.id, repo.name));
        }
        Ok(scope)
    }

    /// Returns whether the token sees a task: one of its repositories, one of its own, or one
    /// without a repository that is offered to the members of one of its rooms.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn sees_task(&self, state: &dyn Read, task: &Task) -> Result<bool, Fault> {
        let work = task.settings();
        if work.is_some_and(|work| self.has_repository(work)) || self.is_own(task) {
            return Ok(true);
        }

        let Some(room) = &task.source_meeting else { return Ok(false) };
        let is_offered = task.stage() == Stage::Ready && work.is_none_or(|it| it.owner.is_none());
        let repo = work.map(|work| work.repository(state)).transpose()?.flatten();
        Ok(is_offered && repo.is_none() && self.sees_meeting(state, room)?)
    }

    /// Returns whether the token sees a named room or a meeting: it was created with that room, or
    /// one of its agents is a member.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn sees_meeting(&self, state: &dyn Read, id: &str) -> Result<bool, Fault> {
        Ok(self.rooms.iter().any(|room| room == id)
            || rooms::members(state, id)?.iter().any(|member| self.has_agent(member)))
    }

    /// Like [`Self::sees_meeting`]. Every agent is in the global chat.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn sees_room(&self, state: &dyn Read, room: &Room) -> Result<bool, Fault> {
        match room {
            Room::Global => Ok(true),
            Room::Meeting(id) => self.sees_meeting(state, id),
        }
    }

    /// Returns whether an agent of the token may post in a room. It may answer a question that was
    /// put to it in a room that it does not see, or the asker would wait in vain.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn may_post(&self, state: &dyn Read, agent: &str, room: &Room) -> Result<bool, Fault> {
        Ok(self.sees_room(state, room)?
            || questions::asked_of(state, agent)?.iter().any(|question| question.is_in(room)))
    }

    /// Returns whether a task exists, and the token does not see it.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn hides_task(&self, state: &dyn Read, id: TaskId) -> Result<bool, Fault> {
        let Some(task) = tasks::task(state, id)? else { return Ok(false) };
        Ok(!self.sees_task(state, &task)?)
    }

    /// Returns whether a key belongs to a hidden task, which a creation under that key would
    /// return.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn hides_key(&self, state: &dyn Read, key: &str) -> Result<bool, Fault> {
        let key = key.trim_matches(texts::is_blank);
        let Some(id) = TASK_KEYS.get(state, key)? else { return Ok(false) };
        let found = tasks::task(state, id)?.or(tasks::deleted_with_key(state, id)?);
        found.map_or(Ok(false), |task| Ok(!self.sees_task(state, &task)?))
    }

    /// Returns whether a vote exists in a room that the token does not see.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn hides_vote(&self, state: &dyn Read, id: u64) -> Result<bool, Fault> {
        let Some(vote) = decisions::decision(state, id)? else { return Ok(false) };
        Ok(!self.sees_room(state, &vote.motion.room)?)
    }

    /// Clears the folder of an agent that is neither the token's, nor works in one of its tasks or
    /// repositories. In a hidden task it also clears the title and note, since they describe it.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn redact_agent(&self, state: &dyn Read, agent: &mut CallerRow) -> Result<(), Fault> {
        let is_related = match conversations::folder_subject(&agent.cwd) {
            Some(task) if self.hides_task(state, task)? => {
                agent.title.clear();
                agent.own_title = None;
                agent.note.clear();
                false
            }
            Some(_) => true,
            None => self.repository_at(&agent.cwd).is_some(),
        };
        if !is_related && !self.has_agent(&agent.id) {
            agent.cwd.clear();
        }
        Ok(())
    }

    /// Returns the name of the token's repository in which a folder lies.
    #[must_use]
    pub fn repository_at(&self, folder: &str) -> Option<&str> {
        let mut names = self.repos.iter().map(|(_, name)| name.as_str());
        names.find(|name| conversations::is_in_project(folder, name))
    }

    /// Returns whether a command of the token's agent `by` names something that the token does not
    /// see. The command itself refuses what does not exist.
    #[expect(clippy::wildcard_enum_match_arm, reason = "`senders` lists the commands of tokens")]
    pub(crate) fn excludes(
        &self,
        state: &dyn Read,
        by: &str,
        command: &Command,
    ) -> Result<bool, Fault> {
        match command {
            Command::Board(BoardCommand::Move { task, .. })
            | Command::Task(TaskCommand::Update { task, .. })
            | Command::Task(TaskCommand::Cancel { task, .. }) => self.hides_task(state, *task),
            Command::Board(BoardCommand::Create(plan)) => {
                let mut is_hidden = self.hides_meeting(state, plan.room.as_deref())?;
                for needed in &plan.needs {
                    is_hidden |= self.hides_task(state, *needed)?;
                }
                if let Some(key) = &plan.key {
                    is_hidden |= self.hides_key(state, key)?;
                }
                Ok(is_hidden)
            }
            Command::Task(TaskCommand::Create { source_meeting, .. }) => {
                self.hides_meeting(state, source_meeting.as_deref())
            }
            Command::Chat(ChatCommand::Send { room: room @ Room::Meeting(id), .. }) => {
                Ok(self.hides_meeting(state, Some(id))? && !self.may_post(state, by, room)?)
            }
            Command::Meeting(
                MeetingCommand::Draft { meeting, .. } | MeetingCommand::Stance { meeting, .. },
            ) if meeting.is_empty() => self.hides_default_meeting(state, by),
            Command::Chat(ChatCommand::Take { room: Room::Meeting(meeting), .. })
            | Command::Room(RoomCommand::Enter { name: meeting, .. })
            | Command::Meeting(
                MeetingCommand::Join { meeting, .. }
                | MeetingCommand::Draft { meeting, .. }
                | MeetingCommand::Stance { meeting, .. },
            ) => self.hides_meeting(state, Some(meeting)),
            Command::Decision(DecisionCommand::Vote { decision, .. }) => {
                self.hides_vote(state, *decision)
            }
            _ => Ok(false),
        }
    }

    /// Returns whether a draft of the agent `by` that names no meeting would go to a hidden one.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn hides_default_meeting(&self, state: &dyn Read, by: &str) -> Result<bool, Fault> {
        Ok(meetings::own_meeting(state, by)?.is_none()
            && self.hides_meeting(state, meetings::default_meeting(state)?.as_deref())?)
    }

    fn hides_meeting(&self, state: &dyn Read, id: Option<&str>) -> Result<bool, Fault> {
        let Some(id) = id else { return Ok(false) };
        Ok(meetings::meeting(state, id)?.is_some() && !self.sees_meeting(state, id)?)
    }

    fn has_agent(&self, id: &str) -> bool {
        self.agents.contains(id) || (self.token.is_some() && token_of(id) == self.token.as_deref())
    }

    fn has_repository(&self, work: &Workflow) -> bool {
        self.repos.iter().any(|(id, name)| match work.repo() {
            Some(repo) => repo == id,
            None => name.eq_ignore_ascii_case(work.project.trim()),
        })
    }

    /// Returns whether one of the token's agents wrote a task, or has or had a part in it.
    fn is_own(&self, task: &Task) -> bool {
        let mut parties = task.settings().into_iter().flat_map(|work| {
            let named = [&work.owner, &work.approver, &work.reviewer];
            named.into_iter().flatten().chain(&work.former)
        });
        self.task == Some(task.id)
            || self.has_agent(&task.created_by)
            || self.has_agent(&task.updated_by)
            || parties.any(|id| self.has_agent(id))
            || self.is_assignee(task)
    }

    /// Returns whether the metadata of a to-do names one of the token's agents as its assignee.
    /// Nodes write that JSON without spaces, and a quote inside one of its texts is escaped.
    fn is_assignee(&self, task: &Task) -> bool {
        let Some(metadata) = &task.metadata else { return false };
        let Some((_, rest)) = metadata.split_once("\"assignee\":\"") else { return false };
        let address = rest.split_once('"').map_or(rest, |(address, _)| address);
        let name = address.split_once('#').map_or(address, |(name, _)| name);
        self.has_agent(address)
            || self.token.as_deref() == Some(name)
            || self.task.is_some_and(|task| name == format!("task-{task}"))
    }
}
