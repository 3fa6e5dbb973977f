//! The results that a merger carries from one round to the next, and its choice of a batch.

use std::collections::BTreeMap;

use nexus_agents::repos::Merged;
use nexus_domain::command::repos::{Check, RepoSettings};
use nexus_domain::{CommitId, TaskId};

use super::search::Mark;
use crate::checks::Commands;

/// The number of errors after which a task leaves the batch, so that the others can land.
const ERRORS_IN_BATCH_MAX: u32 = 3;
/// The number of tasks that fail on one head, after which the rest go one by one: on a red or
/// protected branch, every batch would fail.
const BLAMED_MAX: u32 = 2;
/// The maximum number of remembered commits, for a queue that never becomes empty.
const COMMITS_MAX: usize = 1_000;

/// A change, applied to a commit.
#[derive(Debug, Clone)]
pub(super) struct Applied {
    pub(super) merged: Merged,
    /// True if it changes `.nexus.toml`, and so perhaps the check of the changes after it.
    pub(super) ends_batch: bool,
}

/// A merger's knowledge of one queue. Losing it costs only time.
#[derive(Debug, Default)]
pub(super) struct Memory {
    /// By parent, task and result. Applying a change again would give another commit id.
    pub(super) applied: BTreeMap<(CommitId, TaskId, CommitId), Applied>,
    /// The tasks that an error would now count against.
    pub(super) involved: Vec<TaskId>,
    checks: BTreeMap<CommitId, (Mark, Option<Check>)>,
    /// The configuration for which `checks` holds.
    configuration: Option<(RepoSettings, Commands)>,
    errors: BTreeMap<TaskId, u32>,
    /// The head of the last round.
    head: CommitId,
    /// The number of tasks that have failed or were refused on that head.
    blamed: u32,
    /// True if the last round has ended neither with progress nor with an error.
    is_unfinished: bool,
    /// Since the last progress: the number of rounds whose head someone else has moved.
    pub(super) lost_races: u32,
    /// Since the last progress: true if a commit has failed or was refused.
    has_bad_commit: bool,
}

impl Memory {
    pub(super) fn begin_round(&mut self, head: &CommitId, configuration: (RepoSettings, Commands)) {
        if self.head != *head {
            self.lost_races = self.lost_races.saturating_add(u32::from(self.is_unfinished));
            self.head = head.clone();
            self.blamed = 0;
        }
        if self.configuration.as_ref() != Some(&configuration) || self.applied.len() > COMMITS_MAX {
            self.applied.clear();
            self.checks.clear();
        }
        self.configuration = Some(configuration);
        self.is_unfinished = true;
    }

    /// Returns the tasks of the next batch. Those with repeated errors come last, and take turns.
    pub(super) fn choose(&self, queued: &[TaskId]) -> Vec<TaskId> {
        let mut batch = queued.to_vec();
        batch.retain(|task| self.errors_of(*task) < ERRORS_IN_BATCH_MAX);
        if batch.is_empty() {
            batch.extend(queued.iter().copied().min_by_key(|task| self.errors_of(*task)));
        }
        // A search takes several checks, and might never end on a branch that keeps moving.
        if self.blamed >= BLAMED_MAX || (self.lost_races > 0 && self.has_bad_commit) {
            batch.truncate(1);
        }
        batch
    }

    pub(super) fn errors_of(&self, task: TaskId) -> u32 {
        self.errors.get(&task).copied().unwrap_or(0)
    }

    pub(super) fn mark(&self, commit: &CommitId) -> Mark {
        self.checks.get(commit).map_or(Mark::Unchecked, |(mark, _)| *mark)
    }

    pub(super) fn check(&self, commit: &CommitId) -> Option<Check> {
        self.checks.get(commit)?.1.clone()
    }

    /// Records a result; `None` if the repository has no check.
    pub(super) fn note_check(&mut self, commit: &CommitId, check: Option<Check>) {
        let has_passed = check.as_ref().is_none_or(Check::passed);
        let mark = if has_passed { Mark::Passed } else { Mark::Failed };
        self.has_bad_commit |= !has_passed;
        self.checks.insert(commit.clone(), (mark, check));
    }

    /// Records that the push of a commit, which has passed the check, was refused.
    pub(super) fn note_refusal(&mut self, commit: &CommitId) {
        if let Some((mark, _)) = self.checks.get_mut(commit) {
            *mark = Mark::Refused;
            self.has_bad_commit = true;
        }
    }

    /// Records that a task has failed or was refused. If it comes back, it starts afresh.
    pub(super) fn note_blame(&mut self, task: TaskId) {
        self.blamed = self.blamed.saturating_add(1);
        self.errors.remove(&task);
        for ((_, of, _), applied) in &self.applied {
            if let Merged::Commit(commit) = &applied.merged
                && *of == task
            {
                self.checks.remove(commit);
            }
        }
    }

    pub(super) fn note_error(&mut self) {
        self.is_unfinished = false;
        for task in std::mem::take(&mut self.involved) {
            let count = self.errors.entry(task).or_default();
            *count = count.saturating_add(1);
        }
    }

    /// Records that a task has left the queue. Tasks with errors get another try in their place.
    pub(super) fn note_progress(&mut self) {
        self.is_unfinished = false;
        self.lost_races = 0;
        self.has_bad_commit = false;
        for task in std::mem::take(&mut self.involved) {
            self.errors.remove(&task);
        }
        for count in self.errors.values_mut() {
            *count = (*count).min(ERRORS_IN_BATCH_MAX - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUEUE: [TaskId; 3] = [TaskId(1), TaskId(2), TaskId(3)];

    fn begin(memory: &mut Memory, head: &str) {
        memory.begin_round(&head.into(), Default::default());
    }

    #[test]
    fn error_of_one_task_does_not_block_the_others() {
        for bad in QUEUE {
            let mut memory = Memory::default();
            let mut queued = QUEUE.to_vec();
            for _ in 0..10 {
                memory.involved = memory.choose(&queued);
                if memory.involved.contains(&bad) {
                    memory.note_error();
                } else {
                    queued.retain(|task| !memory.involved.contains(task));
                    memory.note_progress();
                }
            }
            assert_eq!(queued, [bad]);
            assert_eq!(memory.choose(&queued), [bad], "it is still retried");
        }
    }

    #[test]
    fn only_a_head_that_moves_during_a_round_is_a_lost_race() {
        let mut memory = Memory::default();
        for head in ["a", "a", "b", "c"] {
            begin(&mut memory, head);
        }
        assert_eq!((memory.lost_races, memory.choose(&QUEUE).len()), (2, 3));
        memory.note_check(&"tip".into(), Some(Check::default()));
        assert_eq!(memory.choose(&QUEUE), [TaskId(1)]);
        memory.note_progress();
        begin(&mut memory, "d");
        assert_eq!((memory.lost_races, memory.choose(&QUEUE).len()), (0, 3));
    }

    #[test]
    fn result_outlasts_a_landing_but_not_a_new_command() {
        let mut memory = Memory::default();
        let tip = CommitId::from("tip");
        begin(&mut memory, "a");
        memory.note_check(&tip, None);
        memory.note_progress();
        begin(&mut memory, "b");
        assert_eq!(memory.mark(&tip), Mark::Passed);
        let commands = Commands { check: Some("make".to_owned()), ..Commands::default() };
        memory.begin_round(&"b".into(), (RepoSettings::default(), commands));
        assert_eq!(memory.mark(&tip), Mark::Unchecked);
    }

    #[test]
    fn tasks_go_one_by_one_while_all_fail_on_a_head() {
        let mut memory = Memory::default();
        memory.note_blame(TaskId(8));
        assert_eq!(memory.choose(&QUEUE), QUEUE);
        memory.note_blame(TaskId(9));
        assert_eq!(memory.choose(&QUEUE), [TaskId(1)]);
        begin(&mut memory, "fixed");
        assert_eq!(memory.choose(&QUEUE), QUEUE);
    }
}
