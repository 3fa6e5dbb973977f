//! Decides a task's situation, and for whom it waits. The board, the Inbox and every interface
//! follow from this one answer.

use nexus_contract::CallerId as _;
use nexus_contract::board::Situation;
use nexus_contract::tasks::ASSIGNEE;
use nexus_domain::command::repos::LandMode;
use nexus_domain::endings::Ending;
use nexus_domain::tasks::{
    self, Hold, Outcome, PauseCause, Phase, Shortfall, Stage, Task, Workflow,
};
use nexus_domain::{Fault, people, repos};

use super::{BoardView, from_metadata};

/// The party whose action a task needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Party {
    /// An agent, a machine, another task, or nobody.
    Others,
    /// The person with this id.
    Person(String),
    /// The assignee of a to-do, by name or id.
    Assignee(String),
    /// Every person.
    People {
        /// The task's owner, who may not review it.
        except: Option<String>,
    },
    /// A person who may answer its agent's request, which has its own Inbox item.
    Approver,
    /// Any person, who can claim the task, open an agent or set up a worker.
    Volunteer,
}

impl Party {
    const EVERYONE: Self = Self::People { except: None };

    /// Returns whether the task belongs in a person's Inbox.
    pub fn includes(&self, person: &str) -> bool {
        match self {
            Self::Others | Self::Approver => false,
            Self::Volunteer => true,
            Self::Person(id) => id == person,
            Self::Assignee(named) => {
                named == person
                    || named.eq_ignore_ascii_case(person.caller_kind().person().unwrap_or(person))
            }
            Self::People { except } => except.as_deref() != Some(person),
        }
    }
}

/// A task's situation, and the party for which it waits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standing {
    /// The situation.
    pub situation: Situation,
    /// The party.
    pub waits_for: Party,
}

impl Standing {
    /// Decides a task's standing.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn of(state: &BoardView<'_>, task: &Task) -> Result<Self, Fault> {
        let situation = situation(state, task, state.is_stuck(task)?)?;
        Ok(Self { situation, waits_for: party(state, task, situation)? })
    }

    /// Returns whether the task belongs under "Needs input". Results in review have their own
    /// column, and work that a person has or can claim is not blocked.
    pub fn is_blocked(&self) -> bool {
        match self.waits_for {
            Party::Others | Party::Assignee(_) | Party::Volunteer => false,
            Party::Approver => true,
            Party::Person(_) | Party::People { .. } => {
                !matches!(self.situation, Situation::InReview | Situation::InProgress)
            }
        }
    }
}

/// Decides a task's situation. `is_stuck` is true if no worker can start it.
pub(super) fn situation(
    state: &BoardView<'_>,
    task: &Task,
    is_stuck: bool,
) -> Result<Situation, Fault> {
    if let Some(schedule) = task.live_schedule() {
        return Ok(match &schedule.pause {
            Some((_, PauseCause::Person)) => Situation::Paused,
            Some((_, PauseCause::Failures | PauseCause::Error(_))) => Situation::PausedByFailure,
            None if tasks::is_stalled(state, task, state.now)? => Situation::Stalled,
            None => Situation::Scheduled,
        });
    }
    let work = task.workflow.as_ref();
    let phase = work.and_then(Workflow::phase);
    let shortfall = work.and_then(Workflow::shortfall);
    let has_subtasks =
        work.and_then(|it| it.breakdown.as_ref()).is_some_and(|it| !it.subtasks.is_empty());
    Ok(match task.stage() {
        Stage::Waiting if work.and_then(Workflow::hold) == Some(&Hold::Answer) => {
            Situation::Waiting
        }
        Stage::Waiting | Stage::Merging if work.and_then(Workflow::hold).is_some() => {
            Situation::OnHold
        }
        Stage::Unconfirmed => Situation::NeedsApproval,
        Stage::Ready if work.is_none() => Situation::ToDo,
        Stage::Ready if is_stuck => Situation::CannotStart,
        Stage::Waiting | Stage::Ready if has_subtasks => Situation::SubtasksRunning,
        Stage::Waiting => Situation::Waiting,
        Stage::Ready => Situation::Ready,
        Stage::InProgress if phase == Some(Phase::Planning) => Situation::Planning,
        Stage::InProgress if phase == Some(Phase::Combining) => Situation::Summarizing,
        Stage::InProgress => Situation::InProgress,
        Stage::Review if phase == Some(Phase::Proposed) => Situation::PlanProposed,
        Stage::Review if shortfall == Some(Shortfall::Partial) => Situation::PartlyDone,
        Stage::Review if shortfall == Some(Shortfall::Unclear) => Situation::UnclearEnding,
        Stage::Review => match work.map(Workflow::outcome).unwrap_or_default() {
            Outcome::Result => Situation::InReview,
            Outcome::Answer => Situation::Answered,
            Outcome::Question => Situation::Question,
            Outcome::GaveUp => Situation::GaveUp,
        },
        Stage::Merging if land_mode(state, task)? == Some(LandMode::PullRequest) => {
            Situation::Publishing
        }
        Stage::Merging => Situation::Merging,
        Stage::Escalated if phase == Some(Phase::Running) => Situation::OverBudget,
        Stage::Escalated => Situation::Escalated,
        Stage::Done if task.has_open_pull_request() => Situation::PullRequestOpen,
        Stage::Done => done_situation(state, task)?,
        Stage::Cancelled => Situation::Cancelled,
        Stage::Failed => Situation::Failed,
    })
}

fn done_situation(state: &BoardView<'_>, task: &Task) -> Result<Situation, Fault> {
    let revert = task.workflow.as_ref().map(|work| tasks::revert_of(state, work)).transpose()?;
    let is_reverted = revert.flatten().is_some_and(|it| Ending::of(&it) == Some(Ending::Done));
    Ok(if is_reverted { Situation::Reverted } else { Situation::Done })
}

fn land_mode(state: &BoardView<'_>, task: &Task) -> Result<Option<LandMode>, Fault> {
    let Some(repo) = task.workflow.as_ref().and_then(Workflow::repo) else { return Ok(None) };
    Ok(repos::repository(state, repo)?.and_then(|repo| Some(repo.target?.settings.land)))
}

fn party(state: &BoardView<'_>, task: &Task, situation: Situation) -> Result<Party, Fault> {
    let work = task.workflow.as_ref();
    let party = match situation {
        Situation::Stalled
        | Situation::PausedByFailure
        | Situation::NeedsApproval
        | Situation::CannotStart
        | Situation::OverBudget
        | Situation::Escalated => Some(Party::EVERYONE),
        Situation::ToDo => assignee(task).map(Party::Assignee),
        Situation::Ready if state.is_first_without_agent(task)? => Some(Party::Volunteer),
        Situation::Waiting | Situation::Ready | Situation::SubtasksRunning | Situation::OnHold => {
            let awaits = work.map(|work| awaits_confirmation(state, work)).transpose()?;
            (awaits == Some(true)).then_some(Party::EVERYONE)
        }
        Situation::InProgress | Situation::Planning | Situation::Summarizing => {
            work.map(|work| during_work(state, work)).transpose()?
        }
        Situation::PlanProposed
        | Situation::InReview
        | Situation::PartlyDone
        | Situation::UnclearEnding
        | Situation::Answered
        | Situation::Question
        | Situation::GaveUp => work.map(|work| reviewer(state, work)).transpose()?,
        Situation::Scheduled
        | Situation::Paused
        | Situation::Merging
        | Situation::Publishing
        | Situation::PullRequestOpen
        | Situation::Done
        | Situation::Reverted
        | Situation::Cancelled
        | Situation::Failed => None,
    };
    Ok(party.unwrap_or(Party::Others))
}

/// Returns whether a task that has not begun waits for a confirmation. Only a worker takes the task
/// of a repository, and only after one.
pub(super) fn awaits_confirmation(state: &BoardView<'_>, work: &Workflow) -> Result<bool, Fault> {
    let is_unconfirmed = !work.is_confirmed && work.owner.is_none() && work.stage != Stage::Merging;
    Ok(is_unconfirmed && repos::by_name(state, &work.project)?.is_some())
}

fn during_work(state: &BoardView<'_>, work: &Workflow) -> Result<Party, Fault> {
    Ok(match &work.owner {
        Some(owner) if people::is_person(owner) => Party::Person(owner.clone()),
        _ if state.is_asking(work)? => Party::Approver,
        Some(_) | None => Party::Others,
    })
}

fn reviewer(state: &BoardView<'_>, work: &Workflow) -> Result<Party, Fault> {
    if tasks::first_review_machine(state, work)?.is_some() {
        return Ok(Party::Others);
    }
    Ok(match work.reviewer.as_ref().filter(|it| Some(*it) != work.owner.as_ref()) {
        Some(reviewer) if people::is_person(reviewer) => Party::Person(reviewer.clone()),
        Some(_) => Party::Others,
        None => Party::People { except: work.owner.clone() },
    })
}

/// Returns the assignee in a to-do's metadata.
pub(super) fn assignee(task: &Task) -> Option<String> {
    let metadata = task.metadata.as_deref().filter(|text| text.contains(ASSIGNEE))?;
    Some(from_metadata(metadata).ok()?.get(ASSIGNEE)?.as_str()?.to_owned())
}
