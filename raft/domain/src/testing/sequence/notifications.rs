//! Notification commands in a generated log.

use alloc::{format, vec};

use nexus_ids::NodeId;

use super::Sequence;
use crate::protocol::command::notifications::{Format, SecretUrl, Webhook};
use crate::protocol::command::{Command, NotificationCommand};
use crate::protocol::entry::{Actor, Proposal};
use crate::work::{notifications, visits};

impl Sequence {
    /// Makes a few proposals in a hundred.
    pub(super) fn notification_proposal(&mut self) -> Option<(NodeId, Proposal)> {
        if !self.random.chance(3) {
            return None;
        }
        if self.random.chance(10) {
            return self.key_proposal();
        }
        if self.random.chance(15) {
            let person = format!("person:{}", self.random.below(3));
            let seen = visits::work_done(&self.state).ok()?.totals;
            let visit = Command::Notification(NotificationCommand::Visit { person, seen });
            let member = self.some_member();
            return Some(self.wrap(member, Actor::Node, visit));
        }
        let targets = notifications::targets(&self.state).ok()?;
        let keys = vec![format!("item-{}", self.random.below(8))];
        let step = self.random.below(6);
        let drawn = self.random.one(&targets);
        let known = if step > 0 { drawn } else { None };
        let Some(known) = known else {
            let add = NotificationCommand::Add(Webhook {
                url: SecretUrl(format!("https://hooks.example/{}", self.random.below(3))),
                format: Format::Json,
                link: "http://127.0.0.1:5688".into(),
                omits_text: false,
                sealed_url: None,
            });
            let by = format!("person:{}", self.random.below(3));
            return self.as_teammate(by, Command::Notification(add));
        };
        let target = known.id;
        let person = known.person.clone();
        let command = match step {
            1 => {
                let remove = NotificationCommand::Remove { target };
                return self.as_teammate(person, Command::Notification(remove));
            }
            2 => NotificationCommand::Seen { person, keys },
            3 | 4 => NotificationCommand::Claim { target, keys },
            _ => NotificationCommand::Record { target, keys, error: None, will_retry: false },
        };
        let sender = notifications::sender(&self.state, known).ok()?;
        let position = self.nodes.iter().position(|node| Some(node.id) == sender);
        let member = position.unwrap_or_else(|| self.some_member());
        Some(self.wrap(member, Actor::Node, Command::Notification(command)))
    }
}
