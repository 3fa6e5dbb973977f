//! Commands in a generated log: a person sets the retention periods.

use nexus_ids::NodeId;

use super::Sequence;
use crate::protocol::command::Command;
use crate::protocol::command::retention::{Periods, RetentionCommand};
use crate::protocol::entry::Proposal;

impl Sequence {
    /// Rarely returns such a command. The periods are long enough for most data to be used first.
    pub(super) fn retention_proposal(&mut self) -> Option<(NodeId, Proposal)> {
        if !self.index.is_multiple_of(250) {
            return None;
        }
        let mut days = || self.random.one(&[0, 7, 90]).copied().unwrap_or_default();
        let periods = Periods {
            days: days(),
            meeting_days: days(),
            room_days: days(),
            vote_days: days(),
            revision_days: days(),
        };
        self.as_person(Command::Retention(RetentionCommand::Set(periods)))
    }
}
