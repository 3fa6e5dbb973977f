//! Typed tables over the key-value space, and the list of their numbers.
//!
//! Each family declares its own tables: in its `tables.rs`, or at the top of its only file.
//!
//! The first byte of a key is its table. `00` belongs to the Raft layer (applied log id,
//! membership), `01` to `0f` to the bookkeeping (clock, versions, request records, timers,
//! digests), and everything from `10` on is content. The two digests are divided at the same number
//! (see [`crate::kernel::digest`]), so a table's number decides whether a refusal may change it.

use alloc::string::String;
use alloc::vec::Vec;
use core::marker::PhantomData;

use minicbor::{Decode, Encode};

use crate::kernel::codec;
use crate::kernel::keys::{Key, TEXT_END_BYTES};
use crate::kernel::store::{Direction, Fault, KeyRange, Read, Store};

/// The digests, one raw row; in neither digest.
pub(crate) const DIGESTS: u8 = TableId::Digests as u8;
/// Digests at multiples of 64; in neither digest.
pub(crate) const DIGEST_MARKS: u8 = TableId::DigestMarks as u8;
/// The first table of the content.
pub(crate) const CONTENT: u8 = 0x10;

/// The number of every table, under the family that declares it. The numbers are in stored keys, so
/// they never change. The compiler refuses a number that appears twice.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
pub(crate) enum TableId {
    // kernel/clock
    Clock = 0x01,

    // kernel/version
    Version = 0x02,

    // kernel/requests
    NodeRecords = 0x03,
    Watermarks = 0x04,
    ClientRecords = 0x05,
    ClientCounts = 0x06,
    ClientHours = 0x07,

    // kernel/due
    Due = 0x08,

    // work/audit
    Refusals = 0x09,

    // migrate
    Pending = 0x0a,

    // kernel/digest
    Digests = 0x0e,
    DigestMarks = 0x0f,

    // cluster
    Cluster = 0x10,
    Members = 0x11,
    Invites = 0x12,
    Voters = 0x13,
    Signers = 0x14,

    // cluster/keys
    PersonKeys = 0xb0,
    PublishedKeys = 0xb1,
    MachineKeys = 0xb2,

    // conversation/conversations
    Callers = 0x18,
    Names = 0x19,
    Activity = 0x1a,
    Totals = 0x1b,

    // conversation/notices
    Notices = 0x1c,
    NoticeWindows = 0x1d,

    // conversation/conversations
    Watches = 0x1e,
    Turns = 0x1f,

    // conversation/chat
    Rooms = 0x20,
    Messages = 0x21,
    Cursors = 0x22,

    // cluster
    Nodes = 0x23,

    // conversation/chat
    Pruning = 0x24,

    // conversation/conversations
    InstanceActivity = 0x25,
    StoredInstances = 0x26,

    // cluster/owners
    OwnerNames = 0xc4,
    FormerOwners = 0xc5,
    OwnerRequests = 0xc6,
    Takeovers = 0xc7,

    // cluster/events
    Events = 0x28,
    EventWindow = 0x29,
    EventActions = 0x2a,

    // content/projects
    Projects = 0x30,
    ProjectNumbers = 0x31,
    Manifests = 0x32,
    References = 0x33,
    Referrers = 0x34,
    Labels = 0x35,
    LabelNumbers = 0x36,
    ProjectTotals = 0x37,
    Assets = 0x38,

    // content/bodies
    Chunks = 0x39,
    Uploads = 0x3a,
    Storage = 0x3b,

    // content/documents
    Documents = 0x3c,
    DocumentOrder = 0x3d,
    DocumentTotals = 0x3e,
    Strategy = 0x3f,

    // conversation/meetings
    Meetings = 0x40,
    MeetingsStarted = 0x41,
    MeetingsInPhase = 0x42,
    MeetingsActive = 0x43,
    MeetingTotals = 0x44,
    MeetingMembers = 0x45,
    MeetingSpeakers = 0x46,
    Stances = 0x47,
    NewsIndex = 0x48,
    MeetingActivity = 0x49,
    MeetingReaders = 0x4a,
    JoinedMeetings = 0x4b,

    // migrate
    RevisionLists = 0x4f,

    // work/tasks
    Tasks = 0x50,
    TasksByStatus = 0x51,
    TaskTargets = 0x52,
    TaskTotals = 0x53,
    TaskTexts = 0x54,
    ProposedPlans = 0x55,
    TextParts = 0xe0,

    // conversation/mail
    Inboxes = 0x56,
    Envelopes = 0x57,
    Texts = 0x58,
    MailIds = 0x59,
    Sent = 0x5a,
    MailTotals = 0x5b,
    Unread = 0x5c,

    // work/tasks
    Schedules = 0x5e,

    // work/agents
    AccessLevels = 0x60,
    Approvals = 0x61,
    SessionOwners = 0x62,
    FineGrainedGrants = 0x63,
    TemporaryGrants = 0x64,

    // kernel/tally
    Tally = 0x68,

    // conversation/rooms
    Rounds = 0x69,
    SpeakerStates = 0x6a,

    // conversation/decisions
    Decisions = 0x6b,
    OpenDecisions = 0x6c,

    // conversation/reminders
    Reminders = 0x6d,

    // work/principles
    Lessons = 0x6e,

    // work/tasks
    Stages = 0x70,

    // conversation/assignments
    InProgress = 0x71,

    // work/tasks
    Dependents = 0x72,
    Steps = 0x73,

    // conversation/assignments
    Histories = 0x74,

    // work/tasks
    WorkerConfigs = 0x75,

    // kernel/alarms
    Alarms = 0x76,
    AlarmTick = 0x77,

    // conversation/bus
    BusAgents = 0x78,
    Broadcasts = 0x79,
    BroadcastOrder = 0x7a,

    // work/repos
    Repos = 0x7b,

    // work/tasks
    RepoTasks = 0x7c,

    // work/notifications
    NotificationTargets = 0x7d,
    SentItems = 0x7e,
    SeenItems = 0x7f,
    Dismissals = 0xa7,

    // conversation/tokens
    Tokens = 0x80,
    TokenNames = 0x81,
    TokenCallers = 0x82,
    TokenProcesses = 0x83,
    TokenListeners = 0x84,

    // conversation/profiles
    Profiles = 0x90,
    Mentions = 0x91,

    // work/tasks
    ProfileTasks = 0x92,

    // storage/retention
    Retention = 0x98,

    // work/audit
    Audit = 0x99,

    // work/visits
    WorkDone = 0x9e,
    Visits = 0x9f,

    // work/consent
    Trust = 0xa0,
    TrustedPeople = 0xac,

    // work/tasks
    TaskSources = 0xa1,

    // cluster
    FormerNames = 0xa2,

    // conversation/questions
    Questions = 0xa3,
    Askers = 0xa4,

    // conversation/pauses
    Pauses = 0xa5,

    // work/saved_entries
    SavedEntries = 0xa6,

    // work/tasks
    TaskKeys = 0xb8,
    DeletedTasks = 0xb9,

    // work/endings
    Endings = 0xc0,
    EndingKeys = 0xc1,
    EndingCounts = 0xc2,

    // conversation/mail
    Threads = 0xd0,
    ThreadMessages = 0xd1,
    RecentThreads = 0xd2,
    UnreadByNumber = 0xd3,
    UnreadByThread = 0xd4,
    Evictable = 0xd5,
    NearlyFullInboxes = 0xd6,
    ThreadNames = 0xd7,
    Unsealed = 0xd8,
    MailDeletions = 0xd9,

    // kernel/capacity
    Counts = 0xf0,
    NearlyFull = 0xf1,

    // work/tasks
    FinishedTasks = 0xf2,
    PauseChanges = 0xf3,

    // conversation/decisions
    RoomDecisions = 0xf4,

    // content/documents
    Revisions = 0xf5,
}

/// The large tables whose rows are never overwritten, and whose keys no single command deletes and
/// writes again. The digests rely on that, and `invariants` would find them wrong otherwise.
const WRITE_ONCE: [u8; 7] = [
    TableId::NodeRecords as u8,
    TableId::ClientRecords as u8,
    TableId::ClientHours as u8,
    TableId::Messages as u8,
    TableId::MailIds as u8,
    TableId::Sent as u8,
    TableId::ThreadMessages as u8,
];

/// Returns whether a key belongs to a table whose rows are written once, and rarely read by key.
#[must_use]
pub fn is_write_once(key: &[u8]) -> bool {
    key.first().is_some_and(|table| WRITE_ONCE.contains(table))
}

/// A table: keys of one type, values of one type.
#[derive(Debug)]
pub(crate) struct Table<K, V> {
    id: u8,
    shape: PhantomData<fn() -> (K, V)>,
}

impl<K: Key, V> Table<K, V> {
    pub(crate) const fn new(id: TableId) -> Self {
        Self { id: id as u8, shape: PhantomData }
    }

    /// Returns whether a key is one of this table.
    pub(crate) fn has_key(&self, key: &[u8]) -> bool {
        key.first() == Some(&self.id)
    }

    /// Returns a row's key.
    pub(crate) fn key(&self, key: K::Ref<'_>) -> Vec<u8> {
        let mut out = Vec::with_capacity(48);
        out.push(self.id);
        K::write(key, &mut out);
        out
    }

    /// Returns the range of all its keys.
    pub(crate) fn all(&self) -> KeyRange {
        KeyRange::prefix(&[self.id])
    }

    /// Returns the range of its keys that begin with `part`.
    pub(crate) fn prefix_range<P: Key>(&self, part: P::Ref<'_>) -> KeyRange {
        let mut prefix = Vec::with_capacity(48);
        prefix.push(self.id);
        P::write(part, &mut prefix);
        KeyRange::prefix(&prefix)
    }

    /// Returns the range of the keys whose first part is a text with this prefix.
    pub(crate) fn text_prefix_range(&self, characters: &str) -> KeyRange {
        let KeyRange { start, .. } = self.prefix_range::<String>(characters);
        // Without the end of the text, so that longer texts are included.
        KeyRange::prefix(
            start.get(..start.len().saturating_sub(TEXT_END_BYTES)).unwrap_or_default(),
        )
    }

    /// Returns whether a row exists.
    pub(crate) fn has(&self, state: &dyn Read, key: K::Ref<'_>) -> Result<bool, Fault> {
        Ok(state.get(&self.key(key))?.is_some())
    }

    /// Deletes a row.
    pub(crate) fn delete(&self, state: &mut dyn Store, key: K::Ref<'_>) -> Result<(), Fault> {
        state.delete(&self.key(key))
    }

    /// Deletes a row if it exists, and otherwise records no change.
    pub(crate) fn delete_if_present(
        &self,
        state: &mut dyn Store,
        key: K::Ref<'_>,
    ) -> Result<(), Fault> {
        if self.has(state, key)? { self.delete(state, key) } else { Ok(()) }
    }

    /// Counts the rows of a range, up to a limit.
    pub(crate) fn count(
        &self,
        state: &dyn Read,
        range: KeyRange,
        most: usize,
    ) -> Result<usize, Fault> {
        let mut count: usize = 0;
        for row in state.scan(range, Direction::Forward).take(most) {
            row?;
            count = count.saturating_add(1);
        }
        Ok(count)
    }

    /// Parses a key of this table.
    pub(crate) fn parse(&self, key: &[u8]) -> Result<K, Fault> {
        if let Some(mut rest) = key.strip_prefix(&[self.id])
            && let Some(parsed) = K::read(&mut rest)
            && rest.is_empty()
        {
            return Ok(parsed);
        }
        Err(Fault::at(key, "the key is damaged"))
    }

    /// Scans the keys of a range.
    pub(crate) fn keys<'a>(
        &'a self,
        state: &'a dyn Read,
        range: KeyRange,
        direction: Direction,
    ) -> impl Iterator<Item = Result<K, Fault>> + 'a {
        state.scan(range, direction).map(|row| self.parse(&row?.0))
    }
}

impl<K: Key, V: for<'b> Decode<'b, ()>> Table<K, V> {
    /// Returns a row.
    pub(crate) fn get(&self, state: &dyn Read, key: K::Ref<'_>) -> Result<Option<V>, Fault> {
        let key = self.key(key);
        state.get(&key)?.map(|value| codec::decode_value(&key, &value)).transpose()
    }

    /// Returns a row that another one refers to; a fault if it is missing.
    pub(crate) fn require(&self, state: &dyn Read, key: K::Ref<'_>) -> Result<V, Fault> {
        let key = self.key(key);
        let lost = || Fault::at(&key, "an index refers to a missing row");
        codec::decode_value(&key, &state.get(&key)?.ok_or_else(lost)?)
    }

    /// Scans the rows of a range.
    pub(crate) fn rows<'a>(
        &'a self,
        state: &'a dyn Read,
        range: KeyRange,
        direction: Direction,
    ) -> impl Iterator<Item = Result<(K, V), Fault>> + 'a {
        state.scan(range, direction).map(|row| {
            let (key, value) = row?;
            Ok((self.parse(&key)?, codec::decode_value(&key, &value)?))
        })
    }
}

impl<K: Key, V: Encode<()>> Table<K, V> {
    /// Writes a row.
    pub(crate) fn put(
        &self,
        state: &mut dyn Store,
        key: K::Ref<'_>,
        value: &V,
    ) -> Result<(), Fault> {
        state.put(&self.key(key), codec::encode_value(value))
    }
}
