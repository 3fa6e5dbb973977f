//! Tells a fault of the model provider from a fault of one prompt.
//!
//! Providers word their errors freely. So an unknown error counts by when it happens: before the
//! model has called any tool, and in more than one task.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use nexus_contract::agents::Run;
use nexus_domain::TaskId;

/// The first and the longest delay before a meeting's turn or a review is retried.
const RETRY_DELAY: Duration = Duration::from_secs(10);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);
/// The unknown errors of one task that count as outages while no other task has any.
const LONE_ERRORS_MAX: u32 = 3;
/// The number of tasks that are remembered for each agent.
const TASKS_MAX: usize = 256;

/// Returns the delay after which a failed read-only run may succeed; `None` if it needs a person.
pub(crate) fn retry_delay(run: &Run, failures: u32) -> Option<Duration> {
    let is_early = run.has_unknown_api_error && run.tools == 0;
    let passes = run.outage.map_or(is_early, |outage| !outage.needs_login);
    passes.then(|| RETRY_DELAY.saturating_mul(1 << failures.min(8)).min(RETRY_DELAY_MAX))
}

/// The unknown errors of each agent's tasks on this machine.
#[derive(Debug, Default)]
pub(crate) struct UnknownErrors(Mutex<BTreeMap<String, Streak>>);

#[derive(Debug, Default)]
struct Streak {
    /// The number of early errors of each task since the agent last succeeded.
    errors: BTreeMap<TaskId, u32>,
    /// The tasks that had such errors before that success.
    suspects: BTreeSet<TaskId>,
}

impl UnknownErrors {
    /// Records that an agent's model has answered in a task.
    pub(crate) fn record_success(&self, agent: &str, task: TaskId) {
        if let Some(streak) = nexus_rt::lock(&self.0).get_mut(agent) {
            streak.suspects.extend(std::mem::take(&mut streak.errors).into_keys());
            streak.suspects.remove(&task);
            while streak.suspects.len() > TASKS_MAX {
                streak.suspects.pop_first();
            }
        }
    }

    /// Records an unknown error, and returns whether it is the provider's.
    pub(crate) fn is_outage(&self, agent: &str, task: TaskId, has_used_tool: bool) -> bool {
        let mut all = nexus_rt::lock(&self.0);
        let Streak { errors, suspects } = all.entry(agent.to_owned()).or_default();
        let has_others = errors.keys().any(|other| *other != task);
        if has_used_tool || errors.len() >= TASKS_MAX {
            return has_others;
        }
        let count = errors.entry(task).or_default();
        *count = count.saturating_add(1);
        has_others || (*count <= LONE_ERRORS_MAX && !suspects.contains(&task))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: TaskId = TaskId(1);
    const SECOND: TaskId = TaskId(2);

    #[test]
    fn early_errors_of_two_tasks_stay_an_outage() {
        let errors = UnknownErrors::default();
        assert!(!errors.is_outage("codex", FIRST, true));
        assert!(errors.is_outage("codex", SECOND, false));
        assert!((0..10).all(|_| errors.is_outage("codex", FIRST, false)));
        assert!(!errors.is_outage("claude", FIRST, true));
    }

    #[test]
    fn error_of_one_task_alone_becomes_its_own() {
        let errors = UnknownErrors::default();
        let verdicts = [(); 4].map(|()| errors.is_outage("codex", FIRST, false));
        assert_eq!(verdicts, [true, true, true, false]);

        let errors = UnknownErrors::default();
        assert!(errors.is_outage("codex", FIRST, false));
        errors.record_success("codex", SECOND);
        assert!(!errors.is_outage("codex", FIRST, false));
    }
}
