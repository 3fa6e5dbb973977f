//! Commands in a generated log: people pause and resume their work.

use nexus_ids::NodeId;

use super::Sequence;
use crate::protocol::command::{Command, PauseCommand};
use crate::protocol::entry::Proposal;

impl Sequence {
    /// Sometimes returns one of these commands.
    pub(super) fn pause_proposal(&mut self) -> Option<(NodeId, Proposal)> {
        if !self.random.chance(3) {
            return None;
        }
        // Most of the time, work has to run for the other commands to reach their rules.
        let pauses = self.random.chance(25);
        let command = if pauses { PauseCommand::Pause } else { PauseCommand::Resume };
        self.as_person(Command::Pause(command))
    }
}
