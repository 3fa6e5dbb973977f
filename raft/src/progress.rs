//! The state machine's reports to the rest of the node: the applied position, change hints, and
//! fatal errors.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use nexus_domain::Event;
use tokio::sync::{broadcast, watch};

use crate::store::is_disk_full;
use crate::types::LogId;

/// The maximum number of hints that a listener may lag behind before it gets a reset instead.
const HINTS_MAX: usize = 1024;

/// A change notification for listeners. It is only a hint: the state decides.
#[derive(Clone, Debug)]
pub enum Hint {
    /// Entries were applied.
    Applied {
        /// The first of them.
        first: u64,
        /// The last of them.
        last: u64,
        /// The changes that they report.
        events: Arc<[Event]>,
    },
    /// Anything may have changed: a start, an installed snapshot, a time that has passed.
    Reset,
}

/// The applied position, and the time at which it was reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Applied {
    pub(crate) id: Option<LogId>,
    /// The steady time at which the last entry was applied here.
    pub(crate) steady_millis: u64,
    /// The cluster's clock after that entry.
    pub(crate) clock: nexus_domain::clock::Clock,
}

impl Applied {
    /// Returns the applied index, 0 if nothing has been applied.
    pub(crate) fn index(&self) -> u64 {
        self.id.map_or(0, |id| id.index)
    }

    /// Returns the cluster's tick, counted on from the last entry; `steady_millis` is the present
    /// time on this node's steady clock.
    pub(crate) fn tick_now(&self, steady_millis: u64) -> u64 {
        self.clock.tick.saturating_add(steady_millis.saturating_sub(self.steady_millis))
    }
}

/// The position of a node that applies no entries until its cluster is converted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Waiting {
    /// The last committed entry that it has passed over. Its changes are not signalled.
    pub(crate) committed: Option<LogId>,
    /// The index of the last Convert entry among those.
    pub(crate) convert: Option<u64>,
}

/// Marks a node as fetching the converted state, until it is dropped.
#[derive(Debug)]
pub(crate) struct Copying<'a>(&'a AtomicBool);

impl Drop for Copying<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

/// The channels from the state machine to the rest of the node.
#[derive(Debug)]
pub(crate) struct Progress {
    pub(crate) applied: watch::Sender<Applied>,
    /// Set while this node waits for its cluster's conversion.
    pub(crate) waiting: watch::Sender<Option<Waiting>>,
    is_copying: AtomicBool,
    hints: broadcast::Sender<Hint>,
    /// The hints that report more than messages and timers.
    background_hints: broadcast::Sender<Hint>,
    /// Signals that members, names, addresses, invites or the timing may have changed: few
    /// listeners need every entry.
    pub(crate) members: watch::Sender<()>,
    /// Signals that the leader's next action may have changed.
    pub(crate) duties: watch::Sender<()>,
    /// The reason why the node must stop, once there is one.
    pub(crate) fatal: watch::Sender<Option<String>>,
    /// True while a test stalls the state machine.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) stalled: watch::Sender<bool>,
    /// The number of postponed snapshots.
    #[cfg(test)]
    pub(crate) postponed: watch::Sender<u64>,
}

impl Progress {
    /// Makes the channels.
    pub(crate) fn new() -> Self {
        Self {
            applied: watch::Sender::new(Applied::default()),
            waiting: watch::Sender::new(None),
            is_copying: AtomicBool::new(false),
            hints: broadcast::Sender::new(HINTS_MAX),
            background_hints: broadcast::Sender::new(HINTS_MAX),
            members: watch::Sender::new(()),
            duties: watch::Sender::new(()),
            fatal: watch::Sender::new(None),
            #[cfg(any(test, feature = "testing"))]
            stalled: watch::Sender::new(false),
            #[cfg(test)]
            postponed: watch::Sender::new(0),
        }
    }

    /// Returns whether this node waits for its cluster's conversion.
    pub(crate) fn is_waiting(&self) -> bool {
        self.waiting.borrow().is_some()
    }

    /// Returns whether this node waits, and knows of no committed Convert entry.
    pub(crate) fn is_before_conversion(&self) -> bool {
        self.waiting.borrow().is_some_and(|waiting| waiting.convert.is_none())
    }

    /// Waits until this node applies entries.
    pub(crate) async fn wait_until_converted(&self) {
        drop(self.waiting.subscribe().wait_for(Option::is_none).await);
    }

    /// Records that a member sends the converted state.
    pub(crate) fn begin_copying(&self) -> Copying<'_> {
        self.is_copying.store(true, Ordering::Relaxed);
        Copying(&self.is_copying)
    }

    /// Returns whether a member sends the converted state.
    pub(crate) fn is_copying(&self) -> bool {
        self.is_copying.load(Ordering::Relaxed)
    }

    /// Returns hints about changes from now on.
    pub(crate) fn hints(&self) -> broadcast::Receiver<Hint> {
        self.hints.subscribe()
    }

    /// Returns hints from now on, except those that report only messages and timers.
    pub(crate) fn background_hints(&self) -> broadcast::Receiver<Hint> {
        self.background_hints.subscribe()
    }

    /// Sends a hint to all listeners that it concerns.
    pub(crate) fn publish(&self, hint: Hint) {
        let (members, duties) = match &hint {
            Hint::Applied { events, .. } => {
                let affects_members =
                    |event: &Event| matches!(event, Event::Members { .. } | Event::Timing);
                let members = events.iter().any(affects_members);
                let due = |event: &Event| matches!(event, Event::Due);
                (members, members || events.iter().any(due))
            }
            Hint::Reset => (true, true),
        };

        if members {
            self.members.send_replace(());
        }
        if duties {
            self.duties.send_replace(());
        }

        // Having no listeners is not an error.
        if concerns_background_jobs(&hint) {
            drop(self.background_hints.send(hint.clone()));
        }
        drop(self.hints.send(hint));
    }

    /// Asks the application to stop the node. Only the first error is kept, because later ones are
    /// usually its consequences.
    pub(crate) fn stop_node(&self, error: &str) {
        self.fatal.send_if_modified(|fatal| {
            let first = fatal.is_none();
            fatal.get_or_insert_with(|| fatal_text(error));
            first
        });
    }
}

/// Returns whether a hint reports more than messages and timers, which are most of the log.
fn concerns_background_jobs(hint: &Hint) -> bool {
    let Hint::Applied { events, .. } = hint else { return true };
    let is_frequent =
        |event: &Event| matches!(event, Event::Posted { .. } | Event::Inbox { .. } | Event::Due);
    !events.iter().all(is_frequent)
}

/// Returns why the node must stop, with the remedy where it is known.
fn fatal_text(error: &str) -> String {
    if is_disk_full(error) {
        return "the disk is full: free space under the data folder, then start the node again; no \
                acknowledged write is lost"
            .to_owned();
    }
    error.to_owned()
}

#[cfg(test)]
mod tests {
    use nexus_domain::TaskId;
    use nexus_domain::command::Room;

    use super::*;

    #[test]
    fn messages_and_timers_wake_no_background_job() {
        let applied =
            |events: Vec<Event>| Hint::Applied { first: 1, last: 1, events: events.into() };
        let posted = || Event::Posted { room: Room::Global, id: 1 };
        let mail = Event::Inbox { conversation: "claude:a".to_owned() };
        let progress = Progress::new();
        let all = progress.hints();
        let background = progress.background_hints();

        progress.publish(applied(Vec::new()));
        progress.publish(applied(vec![posted(), mail, Event::Due]));
        assert_eq!((all.len(), background.len()), (2, 0));

        progress.publish(applied(vec![posted(), Event::Task { id: TaskId(1) }]));
        progress.publish(Hint::Reset);
        assert_eq!((all.len(), background.len()), (4, 2));
    }
}
