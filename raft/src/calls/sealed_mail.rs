//! The leader's check of a message that is sealed for a colleague.
//!
//! The sender chooses the keys from its local state, in which an address may still belong to
//! another person. `apply` would notice too late, because that person can open the box in the log.
//! The leader has applied every acknowledged write, so its check saves the sender a quorum read.

use nexus_domain::command::bus::{BusAction, BusCommand};
use nexus_domain::command::mail::MailCommand;
use nexus_domain::{Actor, Command, Proposal, Rejection, mail};

use crate::calls::propose::Attempt;
use crate::core::Core;

impl Core {
    /// Returns the end of an attempt whose message must not enter the log now.
    pub(super) fn refuse_outdated_keys(&self, proposal: &Proposal) -> Option<Attempt> {
        let Actor::Caller(sender) = &proposal.actor else { return None };
        let (Command::Mail(MailCommand::SendSealed(sealed))
        | Command::Bus(BusCommand::Send {
            action: BusAction::Mail(MailCommand::SendSealed(sealed)),
            ..
        })) = &proposal.command
        else {
            return None;
        };
        if sealed.boxes.iter().all(|it| it.to == it.from) {
            return None;
        }

        if !self.leads() || !self.first_entry_applied() {
            return Some(Attempt::NotLeader(self.leader().filter(|leader| *leader != self.node)));
        }

        let what = match self.state.query(|view| mail::has_outdated_key(view, sender, sealed)) {
            Ok(false) => return None,
            Ok(true) => "to: has just changed its owner or key; send the message again".into(),
            Err(fault) => format!("to: its key cannot be read ({fault}); send the message again"),
        };
        Some(Attempt::Declined(Rejection::Busy { what }))
    }
}
