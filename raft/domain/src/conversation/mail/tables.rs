//! The tables of direct messages.

use alloc::string::String;

use nexus_ids::NodeId;

use crate::conversation::mail::resealing::Unsealed;
use crate::conversation::mail::threads::Thread;
use crate::conversation::mail::{Envelope, Inbox, Location, MailTotals, Text};
use crate::kernel::tables::{Table, TableId};

/// Inboxes by conversation.
pub(crate) const INBOXES: Table<String, Inbox> = Table::new(TableId::Inboxes);
/// Messages without their texts: whose inbox, number.
pub(crate) const ENVELOPES: Table<(String, u64), Envelope> = Table::new(TableId::Envelopes);
/// Texts of messages: whose inbox, number.
pub(crate) const TEXTS: Table<(String, u64), Text> = Table::new(TableId::Texts);
/// The location of each message, by its id.
pub(crate) const MAIL_IDS: Table<u64, Location> = Table::new(TableId::MailIds);
/// Messages by sender: sender, id.
pub(crate) const SENT: Table<(String, u64), ()> = Table::new(TableId::Sent);
/// The counters of messages, one row.
pub(crate) const MAIL_TOTALS: Table<(), MailTotals> = Table::new(TableId::MailTotals);
/// Inboxes with unread mail: the reader's node, the uptime at which the mail will have been unread
/// for a day, whose inbox.
pub(crate) const UNREAD: Table<(NodeId, u64, String), ()> = Table::new(TableId::Unread);
/// Threads, by their two sides.
pub(crate) const THREADS: Table<(String, String), Thread> = Table::new(TableId::Threads);
/// The messages of threads: the two sides, id.
pub(crate) const THREAD_MESSAGES: Table<(String, String, u64), ()> =
    Table::new(TableId::ThreadMessages);
/// The two sides of each thread: its person or an empty text, and its place.
pub(crate) const RECENT_THREADS: Table<(String, u64), (String, String)> =
    Table::new(TableId::RecentThreads);
/// The threads of people by name: the other side's name in lower case and an `@`, the two sides.
pub(crate) const THREAD_NAMES: Table<(String, String, String), ()> =
    Table::new(TableId::ThreadNames);
/// The unread messages of people: person, number.
pub(crate) const UNREAD_BY_NUMBER: Table<(String, u64), ()> = Table::new(TableId::UnreadByNumber);
/// The same, without those that have a card: person, other side, id.
pub(crate) const UNREAD_BY_THREAD: Table<(String, String, u64), ()> =
    Table::new(TableId::UnreadByThread);
/// The inboxes of agents with read messages that eviction has not examined: the id of the first of
/// those, whose inbox.
pub(crate) const EVICTABLE: Table<(u64, String), ()> = Table::new(TableId::Evictable);
/// The messages that have to be sealed again, by id.
pub(crate) const UNSEALED: Table<u64, Unsealed> = Table::new(TableId::Unsealed);
/// The number of times that each person has deleted messages.
pub(crate) const DELETIONS: Table<String, u64> = Table::new(TableId::MailDeletions);
/// The inboxes that are nearly full.
pub(crate) const NEARLY_FULL: Table<String, ()> = Table::new(TableId::NearlyFullInboxes);
