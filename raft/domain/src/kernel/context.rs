//! The context in which a command runs, and its early exits.

use alloc::vec::Vec;

use nexus_ids::NodeId;

use crate::kernel::callers::CallerRow;
use crate::kernel::clock::Clock;
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Fault, Store};
use crate::protocol::entry::Actor;
use crate::protocol::event::Event;
use crate::protocol::rejection::Rejection;

/// The context in which a command runs. If the command is refused, its writes and events are
/// discarded.
pub(crate) struct Context<'a> {
    /// The state, with the command's own writes on top.
    pub(crate) state: &'a mut dyn Store,
    /// The events that wake waiters once the command is done.
    pub(crate) events: &'a mut Vec<Event>,
    /// The entry's position in the log.
    pub(crate) index: u64,
    /// The cluster's clock at this entry.
    pub(crate) now: Clock,
    /// The node that proposed the entry.
    pub(crate) node: NodeId,
    /// The command's actor.
    pub(crate) actor: &'a Actor,
    /// The actor's row; `None` for a node, and for a caller that registers for the first time.
    pub(crate) caller: Option<&'a CallerRow>,
    /// True for an old entry that was acknowledged when any machine could act for any person. The
    /// rules that separate people do not refuse it.
    pub(crate) shares_names: bool,
    /// The handler of triggers, which is always `work::reactions::react`.
    pub(crate) react: fn(&mut Context<'_>, Trigger<'_>) -> Result<(), Fault>,
}

/// A change on the floor of conversations for which a task may be waiting.
///
/// This is the only way in which a lower floor reaches a higher one. These changes happen deep
/// inside commands, also inside those of tasks, and the reaction reads the state of that moment.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Trigger<'a> {
    /// A caller's row was saved, perhaps with another status, home or working directory.
    CallerSaved { before: &'a CallerRow, after: &'a CallerRow },
    /// A caller has joined a meeting.
    MeetingJoined,
    /// A question was closed, or its asker got a message that wakes it.
    WaitEnded,
    /// A node has come online.
    NodeOnline,
    /// A node has come online, gone offline or gone to sleep.
    NodeStateChanged,
}

impl<'a> Context<'a> {
    /// Returns the actor's row, which the home check in `apply` has found.
    pub(crate) fn caller(&self) -> Result<&'a CallerRow, Rejection> {
        self.caller.ok_or(Rejection::NotHere { home: NodeId(0) })
    }

    /// Lets the floor of work react to a change, at once and as a part of this command.
    pub(crate) fn trigger(&mut self, trigger: Trigger<'_>) -> Result<(), Fault> {
        (self.react)(self, trigger)
    }

    /// Returns the context for a part of the command that acts for another caller.
    pub(crate) fn on_behalf_of<'b>(&'b mut self, caller: &'b CallerRow) -> Context<'b> {
        Context { state: self.state, events: self.events, caller: Some(caller), ..*self }
    }

    /// Sets a timer, and wakes the leader for it.
    pub(crate) fn arm(&mut self, due: &Due) -> Result<(), Fault> {
        due::arm(self.state, due, self.events)
    }
}

/// An early exit from a command: a refusal or a fault. `?` converts both.
#[derive(Debug)]
pub(crate) enum CommandError {
    /// The command is refused, and its writes are discarded.
    Refused(Rejection),
    /// The store cannot be used; the node stops.
    Fault(Fault),
}

impl From<Rejection> for CommandError {
    fn from(rejection: Rejection) -> Self {
        Self::Refused(rejection)
    }
}

impl From<Fault> for CommandError {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}
