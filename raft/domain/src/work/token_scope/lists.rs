//! A state whose lists have only what an agent token sees.
//!
//! Rows are left out before a query counts them, so its limits and its "there are more" stay right.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use super::Scope;
use crate::conversation::decisions::tables::{DECISIONS, OPEN_DECISIONS};
use crate::conversation::meetings::tables::{
    MEETINGS, MEETINGS_ACTIVE, MEETINGS_IN_PHASE, MEETINGS_STARTED,
};
use crate::kernel::store::{Direction, Fault, KeyRange, Read, Rows};
use crate::protocol::sealed::{PublicKey, Sealed};
use crate::work::endings::ENDINGS;
use crate::work::tasks::tables::{REPO_TASKS, SCHEDULES, STAGES, TASKS, TASKS_BY_STATUS};

/// A state whose scans skip the tasks, rooms, meetings and votes outside a scope. Reading a row by
/// its key still works, so the ids that a caller names need a check of their own.
pub struct Visible<'a> {
    state: &'a dyn Read,
    scope: Option<&'a Scope>,
}

impl core::fmt::Debug for Visible<'_> {
    fn fmt(&self, out: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        out.debug_struct("Visible").field("scope", &self.scope).finish_non_exhaustive()
    }
}

impl<'a> Visible<'a> {
    /// Wraps a state. Without a scope, nothing is skipped.
    #[must_use]
    pub fn new(state: &'a dyn Read, scope: Option<&'a Scope>) -> Self {
        Self { state, scope }
    }
}

impl Read for Visible<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.state.get(key)
    }

    fn scan(&self, range: KeyRange, direction: Direction) -> Rows<'_> {
        let rows = self.state.scan(range, direction);
        let Some(scope) = self.scope else { return rows };
        Box::new(rows.filter_map(move |row| {
            let kept = row.and_then(|(key, value)| {
                Ok((!is_hidden(self.state, scope, &key)?).then_some((key, value)))
            });
            kept.transpose()
        }))
    }

    fn unseal(&self, sealed: &Sealed) -> Option<String> {
        self.state.unseal(sealed)
    }

    fn has_secret(&self, key: &PublicKey) -> bool {
        self.state.has_secret(key)
    }
}

fn is_hidden(state: &dyn Read, scope: &Scope, key: &[u8]) -> Result<bool, Fault> {
    if let Some(task) = task_of(key)? {
        return scope.hides_task(state, task);
    }
    if DECISIONS.has_key(key) {
        return scope.hides_vote(state, DECISIONS.parse(key)?);
    }
    if OPEN_DECISIONS.has_key(key) {
        return scope.hides_vote(state, OPEN_DECISIONS.parse(key)?);
    }

    let meeting = if MEETINGS.has_key(key) {
        MEETINGS.parse(key)?
    } else if MEETINGS_STARTED.has_key(key) {
        MEETINGS_STARTED.require(state, MEETINGS_STARTED.parse(key)?)?
    } else if MEETINGS_ACTIVE.has_key(key) {
        MEETINGS_ACTIVE.require(state, MEETINGS_ACTIVE.parse(key)?)?
    } else if MEETINGS_IN_PHASE.has_key(key) {
        MEETINGS_IN_PHASE.require(state, MEETINGS_IN_PHASE.parse(key)?)?
    } else {
        return Ok(false);
    };
    Ok(!scope.sees_meeting(state, &meeting)?)
}

/// Returns the task of a row in a table from which lists are read.
fn task_of(key: &[u8]) -> Result<Option<TaskId>, Fault> {
    Ok(Some(if TASKS.has_key(key) {
        TASKS.parse(key)?
    } else if TASKS_BY_STATUS.has_key(key) {
        TASKS_BY_STATUS.parse(key)?.1
    } else if STAGES.has_key(key) {
        STAGES.parse(key)?.1
    } else if SCHEDULES.has_key(key) {
        SCHEDULES.parse(key)?.1
    } else if ENDINGS.has_key(key) {
        ENDINGS.parse(key)?.2
    } else if REPO_TASKS.has_key(key) {
        REPO_TASKS.parse(key)?.2
    } else {
        return Ok(None);
    }))
}
