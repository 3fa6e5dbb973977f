//! The outbox's messages in memory, with an index.
//!
//! Thousands of finished messages are kept for their receipts, and every `send` asks the outbox
//! several questions. The index answers them without a scan.

use std::collections::{BTreeMap, BTreeSet};

use super::{End, QueuedMessage};

/// The retention of a sent message: as long as its request id may be retried.
const SENT_RETENTION_MILLIS: u64 = nexus_domain::limits::CLIENT_ID_TICKS;
/// The retention of a discarded message's receipt: its sender may be away over a weekend.
const DISCARDED_RETENTION_MILLIS: u64 = 7 * SENT_RETENTION_MILLIS;
/// The retention of a sent message that was read on this machine, until the log knows that too.
const READ_RETENTION_MILLIS: u64 = 30 * SENT_RETENTION_MILLIS;

/// A property by which messages are found.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    /// The message waits.
    Queued,
    /// It was refused, and nobody has discarded it.
    Refused,
    /// It is in the log, and was read on this machine.
    SentAndRead,
    /// It is from this sender.
    From(String),
    /// It is from this sender, and waits.
    QueuedBy(String),
    /// It has failed, and this sender was not told.
    Unnotified(String),
    /// It has this sender and this request id.
    Request(String, String),
    /// This reader can get it from the outbox.
    To(String),
    /// This reader has read it, which is not confirmed.
    Unconfirmed(String),
    /// It has ended, and is kept until this time.
    KeptUntil(u64),
}

/// The messages by number, which is the order in which they were queued.
#[derive(Debug, Default)]
pub(super) struct Messages {
    all: BTreeMap<u64, QueuedMessage>,
    index: BTreeSet<(Key, u64)>,
}

impl Messages {
    pub(super) fn get(&self, number: u64) -> Option<&QueuedMessage> {
        self.all.get(&number)
    }

    pub(super) fn last_number(&self) -> u64 {
        self.all.last_key_value().map_or(0, |(number, _)| *number)
    }

    /// Returns the messages that have a key, oldest first.
    pub(super) fn find(&self, key: Key) -> impl DoubleEndedIterator<Item = &QueuedMessage> {
        let found = self.index.range((key.clone(), 0)..=(key, u64::MAX));
        found.filter_map(|(_, number)| self.get(*number))
    }

    /// Adds a message, or replaces the one with its number.
    pub(super) fn insert(&mut self, message: QueuedMessage) {
        self.remove(message.number);
        self.index.extend(keys(&message).into_iter().map(|key| (key, message.number)));
        self.all.insert(message.number, message);
    }

    pub(super) fn update(&mut self, number: u64, change: impl FnOnce(&mut QueuedMessage)) {
        if let Some(mut message) = self.remove(number) {
            change(&mut message);
            self.insert(message);
        }
    }

    /// Removes the finished messages that are past their retention, and then the oldest ones
    /// beyond `ended_max`. Returns their numbers.
    pub(super) fn prune(&mut self, now: u64, ended_max: usize) -> Vec<u64> {
        let expired = self.index.range((Key::KeptUntil(0), 0)..=(Key::KeptUntil(now), u64::MAX));
        let mut removed: Vec<u64> = expired.map(|(_, number)| *number).collect();
        for number in &removed {
            self.remove(*number);
        }

        let ended_count = self.all.len().saturating_sub(self.find(Key::Queued).count());
        let ended = self.all.values().filter(|message| !message.is_queued());
        let excess = ended.take(ended_count.saturating_sub(ended_max));
        for number in Vec::from_iter(excess.map(|message| message.number)) {
            self.remove(number);
            removed.push(number);
        }
        removed
    }

    fn remove(&mut self, number: u64) -> Option<QueuedMessage> {
        let message = self.all.remove(&number)?;
        for key in keys(&message) {
            self.index.remove(&(key, number));
        }
        Some(message)
    }
}

fn keys(message: &QueuedMessage) -> Vec<Key> {
    let sender = || message.from.id.clone();
    let mut keys = vec![Key::From(sender()), Key::Request(sender(), message.request_id.clone())];
    keys.extend(kept_until(message).map(Key::KeptUntil));
    if message.is_queued() {
        keys.extend([Key::Queued, Key::QueuedBy(sender())]);
    }
    if message.is_refused() {
        keys.push(Key::Refused);
    }
    if message.needs_notification() {
        keys.push(Key::Unnotified(sender()));
    }

    let Some(local) = &message.local else { return keys };
    keys.push(Key::To(local.reader.clone()));
    if local.read.as_ref().is_some_and(|read| !read.is_confirmed) {
        keys.push(Key::Unconfirmed(local.reader.clone()));
    }
    if message.was_read() && matches!(message.end, Some(End::Sent { .. })) {
        keys.push(Key::SentAndRead);
    }
    keys
}

/// Returns the end of a message's retention, if it has one.
fn kept_until(message: &QueuedMessage) -> Option<u64> {
    let retention = match message.end.as_ref()? {
        // The Inbox shows its text until a person discards it.
        End::Refused { .. } => return None,
        _ if message.was_read() => READ_RETENTION_MILLIS,
        End::Sent { .. } => SENT_RETENTION_MILLIS,
        End::Discarded => DISCARDED_RETENTION_MILLIS,
    };
    Some(message.ended_at.saturating_add(retention))
}
