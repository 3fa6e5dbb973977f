//! A reader's position in a room or an inbox, and the rule for when a message counts as read.
//!
//! A result may be lost on its way to the client, so returning a message does not make it read.
//! The reader has to confirm it:
//!
//! - A reader without hooks names the last message that it has ([`Confirmation::Upto`]). It is
//!   offered everything after that one, however often.
//! - If such a reader names none, each message is offered twice. That survives one lost result,
//!   and a reader that never confirms still gets to newer messages.
//! - An agent's hooks and later calls confirm what its process has taken. If the node learns that a
//!   result was lost, the agent gets a new `incarnation`, and is offered the rest again.

use minicbor::{Decode, Encode};

use crate::protocol::command::Confirmation;
use crate::protocol::reply::IdRange;

/// A reader's position: `seen` <= `taken` <= `offered`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Cursor {
    /// The last message that the latest read has returned.
    #[n(0)]
    pub taken: u64,
    /// The last message that is not offered again.
    #[n(1)]
    pub seen: u64,
    /// The process that took those messages.
    #[n(2)]
    pub incarnation: u64,
    /// The last message that any read has returned. Messages up to it are marked `again`.
    #[n(3)]
    pub offered: u64,
    /// Set for a reader that confirms by itself: the last message that it was offered twice.
    #[n(4)]
    pub repeated: Option<u64>,
    /// Set if the latest read has named a message. Nothing else then confirms one.
    #[cbor(n(5), with = "crate::protocol::omitted", has_nil)]
    pub confirms_by_name: bool,
}

impl Cursor {
    /// Returns whether later activity of this process confirms the messages that were taken.
    pub(crate) fn is_confirmed_by(&self, incarnation: u64) -> bool {
        self.repeated.is_none() && self.incarnation == incarnation
    }

    /// Returns the number after which messages count as unread, in notices and counts.
    pub(crate) fn unread_after(&self, incarnation: u64) -> u64 {
        if self.incarnation == incarnation { self.taken } else { self.seen }
    }

    /// Returns the number after which a read begins. A confirmation names a message by its number.
    pub(crate) fn read_after(&self, incarnation: u64, confirmation: Option<Confirmation>) -> u64 {
        match confirmation {
            None => self.unread_after(incarnation),
            Some(Confirmation::Upto(number)) => number.min(self.offered).max(self.seen),
            Some(Confirmation::Missing) if self.incarnation == incarnation => {
                self.repeated.unwrap_or_default().max(self.seen)
            }
            Some(Confirmation::Missing) => self.seen,
        }
    }

    /// Returns the cursor after a read of these messages.
    pub(crate) fn after_read(
        &self,
        incarnation: u64,
        confirmation: Option<Confirmation>,
        IdRange { after, upto }: IdRange,
    ) -> Self {
        // An offer that is known to be lost does not count.
        let is_second_offer =
            confirmation == Some(Confirmation::Missing) && self.incarnation == incarnation;
        let repeated = if is_second_offer { self.offered.clamp(after, upto) } else { after };

        Self {
            taken: upto,
            seen: after,
            incarnation,
            offered: self.offered.max(upto),
            repeated: confirmation.map(|_| repeated),
            confirms_by_name: matches!(confirmation, Some(Confirmation::Upto(_))),
        }
    }

    /// Splits the messages of a read into those that were returned before, and the rest.
    pub(crate) fn split(&self, IdRange { after, upto }: IdRange) -> (IdRange, IdRange) {
        let middle = self.offered.clamp(after, upto);
        (IdRange { after, upto: middle }, IdRange { after: middle, upto })
    }
}
