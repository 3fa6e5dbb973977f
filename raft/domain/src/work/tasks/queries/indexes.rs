//! The rows that a task has in the indexes of the board, and its timer.

use alloc::string::ToString;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::conversation::assignments::IN_PROGRESS;
use crate::kernel::due::Due;
use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::protocol::command::DueKind;
use crate::protocol::command::tasks::TaskStatus;
use crate::protocol::limits;
use crate::work::tasks::model::{CodeChange, Stage, Task};
use crate::work::tasks::queries::priorities;
use crate::work::tasks::tables::{self, STAGES, TASKS};
use crate::work::{consent, repos};

/// A set of tasks that the index of stages lists under a pseudo-stage.
#[derive(Clone, Copy)]
pub(crate) enum Group {
    /// The tasks with a hold.
    Held,
    /// The tasks that are resolving a conflict, wait to do so, or have done so and not landed.
    Conflicted,
    /// The tasks that build on another's resolution.
    Stacked,
    /// The tasks whose pull request is followed.
    Followed,
    /// The tasks with an ended attempt whose final totals are missing.
    Uncounted,
    /// The tasks that were purged.
    Purged,
    /// The open to-dos whose metadata may name an assignee.
    Assigned,
}

impl Group {
    /// Returns its number in keys. These numbers never change.
    pub(crate) fn number(self) -> u8 {
        match self {
            Self::Held => 254,
            Self::Conflicted => 253,
            Self::Stacked => 252,
            Self::Followed => 251,
            Self::Uncounted => 250,
            Self::Purged => 249,
            Self::Assigned => 248,
        }
    }

    /// Returns the groups that follow from a task's commits.
    pub(crate) fn of(stage: Stage, code: &CodeChange) -> Vec<Self> {
        let outlives_task =
            !code.is_dormant && code.pull.as_ref().is_some_and(|it| it.outlives_task);
        let may_reopen = code.has_closed_pull_request()
            && (!stage.status().is_finished() || (stage == Stage::Cancelled && outlives_task));
        let groups = [
            (Self::Held, code.hold.is_some()),
            (Self::Conflicted, code.conflict().is_some()),
            (Self::Stacked, code.stacked_on.is_some()),
            (Self::Followed, code.has_open_pull_request() || may_reopen),
            (Self::Purged, code.purged_at.is_some()),
        ];
        groups.into_iter().filter_map(|(group, is_in)| is_in.then_some(group)).collect()
    }

    /// Returns its tasks from `first` on, oldest first.
    pub(crate) fn tasks(
        self,
        state: &dyn Read,
        first: TaskId,
    ) -> impl Iterator<Item = Result<Task, Fault>> {
        let start = STAGES.key((self.number(), first));
        let range = KeyRange { start, ..STAGES.prefix_range::<u8>(self.number()) };
        STAGES.keys(state, range, Direction::Forward).map(move |key| TASKS.require(state, key?.1))
    }
}

/// Returns the rows that a task has in the indexes of the board.
pub(crate) fn index_keys(task: &Task) -> Vec<Vec<u8>> {
    let needs = task.settings().into_iter().flat_map(|work| &work.needs);
    let mut keys: Vec<_> = needs.map(|needed| tables::DEPENDENTS.key((*needed, task.id))).collect();
    let Some(work) = &task.workflow else { return keys };
    keys.extend(priorities::stage_keys(task.id, work));
    keys.extend(work.workers().iter().map(|worker| IN_PROGRESS.key((worker, task.id))));
    keys.extend(consent::index_key(task.id, work));
    if work.uncounted_attempts().next().is_some() {
        keys.push(STAGES.key((Group::Uncounted.number(), task.id)));
    }
    let profile = if work.stage.status().is_finished() { None } else { work.profile() };
    keys.extend(profile.map(|name| tables::PROFILE_TASKS.key((name, task.id))));
    if let Some(code) = &work.code {
        let is_active = !code.is_offered && !work.stage.status().is_finished();
        let group = if is_active { repos::ACTIVE_TASKS } else { repos::OTHER_TASKS };
        keys.push(tables::REPO_TASKS.key((&code.repo, group, task.id)));
        let groups = Group::of(work.stage, code).into_iter();
        keys.extend(groups.map(|group| STAGES.key((group.number(), task.id))));
    }
    keys
}

/// Returns a task's key in [`Group::Assigned`]. Any update can change the metadata, so this row is
/// written with the task itself, and is not among [`index_keys`].
pub(crate) fn assigned_key(task: &Task) -> Option<(u8, TaskId)> {
    let is_to_do = task.workflow.is_none() && task.schedule.is_none();
    let is_assigned = task.metadata.as_deref().is_some_and(|text| text.contains("assignee"));
    let is_listed = is_to_do && is_assigned && task.status == TaskStatus::Pending;
    is_listed.then_some((Group::Assigned.number(), task.id))
}

/// Returns the timer that a task must have: for the end of its time to live or of its lease, or for
/// the time at which it becomes dormant.
pub(crate) fn timer(task: &Task) -> Option<Due> {
    let due = match (task.finished_tick, task.ttl) {
        (Some(finished), _) => {
            let code = task.workflow.as_ref()?.code.as_ref()?;
            if code.is_dormant || (code.landed.is_none() && !code.has_closed_pull_request()) {
                return None;
            }
            finished.saturating_add(limits::team::DORMANT_TICKS)
        }
        (None, Some(ttl)) => task.opened_tick.saturating_add(ttl),
        (None, None) => task.workflow.as_ref()?.until_tick?,
    };
    Some(Due { due, kind: DueKind::Task, id: task.id.to_string(), generation: 1 })
}
