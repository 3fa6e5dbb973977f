//! Commands about consent in a generated log. Most requests are granted, so that tasks progress.

use nexus_ids::NodeId;

use super::Sequence;
use crate::cluster;
use crate::protocol::command::Command;
use crate::protocol::command::consent::{Answer, ConsentCommand};
use crate::protocol::entry::Proposal;
use crate::work::consent::{self, Request};
use crate::work::repos;

impl Sequence {
    /// Makes up to three proposals in a hundred.
    pub(super) fn consent_proposal(&mut self) -> Option<(NodeId, Proposal)> {
        if !self.random.chance(3) {
            return None;
        }
        let members = cluster::members(&self.state).ok()?;
        let by = "person:0".into();
        let node = self.random.one(&members)?.id;
        let requests = consent::requests(&self.state, node).ok()?;
        if let Some(Request { subject, revision, .. }) = self.random.one(&requests).cloned() {
            let answers = [Answer::Once, Answer::Always, Answer::Always, Answer::Decline];
            let answer = *self.random.one(&answers)?;
            let command = ConsentCommand::Answer { subject, revision, answer, by };
            return self.as_node(node, Command::Consent(command));
        }
        if let Some(person) = self.random.one(&members)?.owner.clone()
            && self.random.chance(30)
        {
            return self
                .as_node(node, Command::Consent(ConsentCommand::TrustPerson { person, by }));
        }
        if self.random.chance(40) {
            let other = self.random.one(&members)?.id;
            let machine = self.random.chance(30).then_some(other);
            return self.as_node(node, Command::Consent(ConsentCommand::Trust { machine, by }));
        }
        self.holder_report()
    }

    /// Makes a holder's report on a head.
    fn holder_report(&mut self) -> Option<(NodeId, Proposal)> {
        let found = repos::all(&self.state).ok()?.into_iter().find(|it| it.target.is_some())?;
        let node = self.random.one(&found.holders)?.node;
        let repo = found.id;
        let branch = None;
        let commit = found.target?.head.commit;
        let command = if self.random.chance(50) {
            ConsentCommand::AskHead { repo, branch, commit, text: "+setup".into() }
        } else {
            ConsentCommand::AcceptHead { repo, branch, commit }
        };
        self.as_node(node, Command::Consent(command))
    }
}
