//! Commands about the notifications of people.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use minicbor::{Decode, Encode};

use super::Origin;
use crate::protocol::sealed::Sealed;

/// Commands about webhooks, and about the Inbox items that need no notification.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum NotificationCommand {
    /// Adds a webhook of the calling person, or changes their webhook with this URL.
    #[n(0)]
    Add(#[n(0)] Webhook),
    /// Removes a webhook of the calling person.
    #[n(1)]
    Remove {
        /// The target's number.
        #[n(0)]
        target: u64,
    },
    /// Records that a person has seen Inbox items.
    #[n(2)]
    Seen {
        /// The person's id.
        #[n(0)]
        person: String,
        /// The keys of the items.
        #[n(1)]
        keys: Vec<String>,
    },
    /// Reserves items for one attempt of the proposing node to send them.
    #[n(3)]
    Claim {
        /// The target's number.
        #[n(0)]
        target: u64,
        /// The keys of the items.
        #[n(1)]
        keys: Vec<String>,
    },
    /// Records the result of an attempt, and releases its claim.
    #[n(4)]
    Record {
        /// The target's number.
        #[n(0)]
        target: u64,
        /// The claimed keys; none if the attempt needed no claim.
        #[n(1)]
        keys: Vec<String>,
        /// The reason why the attempt failed.
        #[n(2)]
        error: Option<String>,
        /// True if the items are to be sent again.
        #[n(3)]
        will_retry: bool,
    },
    /// Records that a person has looked at their Inbox.
    #[n(5)]
    Visit {
        /// The person's id.
        #[n(0)]
        person: String,
        /// The counters that the person's machine had, so that later work stays new.
        #[n(1)]
        seen: WorkTotals,
    },
    /// Replaces a URL that is stored as plain text with its encrypted form.
    #[n(10)]
    Seal {
        /// The target's number.
        #[n(0)]
        target: u64,
        /// The URL, encrypted for the owner of the proposing machine.
        #[n(1)]
        url: Sealed,
    },
}

/// Counters of the work on tasks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct WorkTotals {
    /// The number of tasks that were done.
    #[n(0)]
    pub done: u64,
    /// The number of tasks that failed.
    #[n(1)]
    pub failed: u64,
    /// The tokens that agents reported.
    #[n(2)]
    pub tokens: u64,
    /// The duration of the agents' turns.
    #[n(3)]
    pub worked_millis: u64,
    /// The number of tasks with an attempt whose tokens will never be known.
    #[cbor(n(4), with = "crate::protocol::omitted", has_nil)]
    pub with_unknown_tokens: u64,
}

/// The settings of a webhook.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Webhook {
    /// The URL to post to. If it is encrypted, this is empty in the log and in the state, and a
    /// query fills it in on a machine that has the key.
    #[n(0)]
    pub url: SecretUrl,
    /// The format of the requests.
    #[n(1)]
    pub format: Format,
    /// The base URL of the links to the web UI.
    #[n(2)]
    pub link: String,
    /// True if notifications have no names and titles.
    #[n(3)]
    pub omits_text: bool,
    /// The encrypted URL. Only a webhook from an older release lacks it, until it is sealed.
    #[n(4)]
    pub sealed_url: Option<Sealed>,
}

/// A URL that works as a password, and that `Debug` therefore hides.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct SecretUrl(#[n(0)] pub String);

impl fmt::Debug for SecretUrl {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("SecretUrl(..)")
    }
}

/// The format of a webhook's requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Format {
    /// A JSON object.
    #[n(0)]
    Json,
    /// A message for an ntfy topic.
    #[n(1)]
    Ntfy,
    /// A message for an incoming webhook of Slack.
    #[n(2)]
    Slack,
}

impl NotificationCommand {
    /// Returns the kind of sender that may propose the command.
    pub(super) fn origin(&self) -> Origin {
        match self {
            Self::Add(_) | Self::Remove { .. } => Origin::Caller,
            Self::Seen { .. }
            | Self::Claim { .. }
            | Self::Record { .. }
            | Self::Visit { .. }
            | Self::Seal { .. } => Origin::Member,
        }
    }

    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Add(_) => "notification_add",
            Self::Remove { .. } => "notification_remove",
            Self::Seen { .. } => "notification_seen",
            Self::Claim { .. } => "notification_claim",
            Self::Record { .. } => "notification_record",
            Self::Visit { .. } => "notification_visit",
            Self::Seal { .. } => "notification_seal",
        }
    }
}
