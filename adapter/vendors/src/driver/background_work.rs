//! Keeps a task's turn from ending silently while its background work still runs.

use std::collections::BTreeSet;

/// The message for an agent that has ended its turn too early.
const REMINDER: &str = "Background work of yours is still running. It is stopped when you end this \
                        turn, and nothing will wake you. If the result needs that work, wait for \
                        it now with a tool. Then give your final answer.";

/// The commands and subagents of a turn that have not finished.
#[derive(Debug)]
pub(crate) struct BackgroundWork {
    running: BTreeSet<String>,
    /// An agent may leave a server running on purpose, so it is reminded only once.
    may_remind: bool,
}

impl BackgroundWork {
    pub(crate) fn new(is_task: bool) -> Self {
        Self { running: BTreeSet::new(), may_remind: is_task }
    }

    pub(crate) fn set(&mut self, id: &str, is_running: bool) {
        if is_running && self.may_remind {
            self.running.insert(id.to_owned());
        } else {
            self.running.remove(id);
        }
    }

    /// Returns the message with which the turn continues instead of ending.
    pub(crate) fn reminder(&mut self) -> Option<&'static str> {
        (!self.running.is_empty() && std::mem::take(&mut self.may_remind)).then_some(REMINDER)
    }
}
