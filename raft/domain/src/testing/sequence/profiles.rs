//! Commands about profiles and their mentions in a generated log.

use alloc::boxed::Box;
use alloc::format;

use nexus_ids::NodeId;

use super::Sequence;
use crate::conversation::profiles::{self, Mention};
use crate::protocol::command::profiles::{Host, ProfileSettings};
use crate::protocol::command::{Category, ChatCommand, Command, ProfileCommand, Room};
use crate::protocol::entry::{Actor, Proposal};

impl Sequence {
    /// Makes a few proposals in a hundred.
    pub(super) fn profile_proposal(&mut self) -> Option<(NodeId, Proposal)> {
        if !self.random.chance(3) {
            return None;
        }
        let oldest = profiles::unanswered(&self.state).ok()?.into_iter().next();
        if let Some(mention) = oldest
            && self.random.chance(70)
        {
            return self.mention_proposal(&mention);
        }
        let name = format!("bot{}", self.random.below(2));
        let by = self.random.below(3);
        let position = self.some_member();
        let host = Host { node: self.nodes.get(position)?.id, folder: "/shop".into() };
        let settings = Box::new(ProfileSettings {
            agent: "codex".into(),
            host: Some(host),
            answers_agents: true,
            ..ProfileSettings::default()
        });
        let revision = profiles::profile(&self.state, &name).ok()?.map(|known| known.revision);
        let command = match (revision, self.random.below(10)) {
            (None, _) => Command::Profile(ProfileCommand::Add { name, settings }),
            (Some(revision), 0) => {
                Command::Profile(ProfileCommand::Set { name, revision, settings })
            }
            (Some(revision), 1) => Command::Profile(ProfileCommand::Trust { name, revision }),
            (Some(_), 2) => Command::Profile(ProfileCommand::Remove { name }),
            (Some(_), _) => {
                let room = Room::Global;
                let text = format!("@{name} look");
                Command::Chat(ChatCommand::Send { room, text, category: Category::None })
            }
        };
        self.as_teammate(format!("person:{by}"), command)
    }

    /// Takes a mention one step further.
    fn mention_proposal(&mut self, known: &Mention) -> Option<(NodeId, Proposal)> {
        let mention = known.id;
        let command = if self.random.chance(15) {
            ProfileCommand::Fail { mention, why: "the agent failed".into() }
        } else if known.claimed_by.is_none() {
            ProfileCommand::Claim { mention, process: 7 }
        } else {
            ProfileCommand::Answer { mention, text: format!("ask @bot{}", self.random.below(3)) }
        };
        let host = self.position_of(known.host)?;
        Some(self.wrap(host, Actor::Node, Command::Profile(command)))
    }
}
