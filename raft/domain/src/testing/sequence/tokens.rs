//! Commands about agent tokens in a generated log.

use alloc::{format, vec};

use nexus_ids::NodeId;

use super::Sequence;
use crate::conversation::tokens;
use crate::kernel::clock;
use crate::protocol::command::tokens::TokenSpec;
use crate::protocol::command::{Client, Command, ConversationCommand, TokenCommand};
use crate::protocol::entry::{Actor, Proposal};

impl Sequence {
    /// Makes two proposals in a hundred.
    pub(super) fn token_proposal(&mut self) -> Option<(NodeId, Proposal)> {
        if !self.random.chance(2) {
            return None;
        }
        let name = format!("ci-{}", self.random.below(2));
        let conversation = tokens::caller_id(&format!("claude:{}", self.random.below(2)), &name);
        let member = self.some_member();
        let command = match self.random.below(8) {
            0..=2 => {
                let now = clock::clock(&self.state).ok()?.at;
                let expires_at = self.random.chance(50).then_some(now.saturating_add(3_600_000));
                let hash = format!("{:064x}", self.random.below(1_000_000));
                let spec = TokenSpec { name, hash, expires_at, ..TokenSpec::default() };
                TokenCommand::Create(TokenSpec { allows_lan: true, ..spec })
            }
            3 => TokenCommand::Revoke { name },
            4 => TokenCommand::Listen { addresses: vec!["192.0.2.1:5691".into()] },
            5 => TokenCommand::BindProcess { process: "a1".into(), conversation },
            _ => {
                let client = Client::Claude;
                let cwd = "/src".into();
                let register = ConversationCommand::Register { client, cwd, incarnation: 1 };
                let actor = Actor::Caller(conversation);
                return Some(self.wrap(member, actor, Command::Conversation(register)));
            }
        };
        Some(self.wrap(member, Actor::Node, Command::Token(command)))
    }
}
