//! Commands in a generated log: instances that become peers, sessions that
//! replace each other, and the reports about shown messages and prompts.

use alloc::format;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use super::Sequence;
use crate::conversation::{conversations, mail};
use crate::protocol::command::{Command, ConversationCommand, MailCommand};
use crate::protocol::entry::{Actor, Proposal};

impl Sequence {
    /// Sometimes returns one of these commands.
    pub(super) fn peer_proposal(&mut self) -> Option<(NodeId, Proposal)> {
        if !self.random.chance(6) {
            return None;
        }
        let caller = self.some_caller().1;
        let row = conversations::caller_row(&self.state, &caller).ok()??;
        if !row.is_peer() {
            let name = format!("bot{}", self.random.below(3));
            return self
                .as_teammate(caller, Command::Conversation(ConversationCommand::Appear { name }));
        }

        let command = match self.random.below(6) {
            0 => Command::Mail(MailCommand::Prompted { agent: caller }),
            1 => {
                let is_set = self.random.chance(50);
                Command::Conversation(ConversationCommand::SetTurnLimit { is_set })
            }
            2 | 3 => {
                let last = mail::last_id(&self.state).ok()?;
                let recent = last.saturating_sub(20)..=last;
                let mut messages = Vec::new();
                for message in recent {
                    if self.random.chance(60) {
                        messages.push(message);
                    }
                }
                Command::Mail(MailCommand::MarkShown { reader: caller, messages })
            }
            _ => {
                let successor = self.some_caller().1;
                Command::Conversation(ConversationCommand::Replace { previous: caller, successor })
            }
        };
        Some(self.wrap(self.position_of(row.home)?, Actor::Node, command))
    }
}
