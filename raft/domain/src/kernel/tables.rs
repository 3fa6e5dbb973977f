//! Typed tables over the key-value space, and the list of all of them.
//!
//! The first byte of a key is its table. `00` belongs to the Raft layer (applied log id,
//! membership), `01` to `0f` to the bookkeeping (clock, versions, request records, timers,
//! digests), and everything from `10` on is content, family by family. The two digests are divided
//! at the same number (see [`crate::kernel::digest`]), so a table's number decides whether a
//! refusal may change it.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::marker::PhantomData;

use minicbor::{Decode, Encode};
use nexus_ids::{NodeId, RepoId, TaskId};

use crate::cluster::events::{EventRow, Window};
use crate::cluster::liveness::NodeRow;
use crate::cluster::{ClusterRow, Invite, Member, Signers, Voters};
use crate::content::bodies::{Chunk, Storage, Upload};
use crate::content::documents::history::Revision;
use crate::content::documents::{Document, Strategy};
use crate::content::projects::{Asset, Details, Head, Label, ProjectTotals, References};
use crate::conversation::bus::Agent;
use crate::conversation::chat::{Cursor, Message, Pruning, RoomState};
use crate::conversation::conversations::turns::{EndedTurns, Watch};
use crate::conversation::conversations::{CallerRow, Totals};
use crate::conversation::decisions::Decision;
use crate::conversation::mail::{Envelope, Inbox, Location, MailTotals, Text};
use crate::conversation::meetings::{
    Meeting, Member as MeetingMember, Stance, Totals as MeetingTotals,
};
use crate::conversation::notices::{Notice, NoticeWindow};
use crate::conversation::pauses::Pause;
use crate::conversation::profiles::{Mention, Profile};
use crate::conversation::questions::Question;
use crate::conversation::reminders::Reminder;
use crate::conversation::rooms::gates::{Round, SpeakerState};
use crate::conversation::tokens::Token;
use crate::kernel::clock::Clock;
use crate::kernel::codec;
use crate::kernel::keys::{Key, TEXT_END_BYTES};
use crate::kernel::requests::{Record, Watermark};
use crate::kernel::store::{Direction, Fault, KeyRange, Read, Store};
use crate::protocol::command::agents::{Grantee, Level, Terms};
use crate::protocol::command::board::Subtask;
use crate::work::agents::{Approval, SessionOwner, TemporaryGrant};
use crate::work::audit::AuditRecord;
use crate::work::consent::Choices;
use crate::work::notifications::{Deliveries, Marks, Target};
use crate::work::principles::Lesson;
use crate::work::repos::Repository;
use crate::work::retention::Schedule;
use crate::work::tasks::{History, Step, Task, TaskTotals, WorkerConfig};
use crate::work::visits::{Visits, WorkDone};

/// The cluster clock, one row.
pub(crate) const CLOCK: Table<(), Clock> = Table::new(0x01);
/// The state version, one row.
pub(crate) const VERSION: Table<(), u32> = Table::new(0x02);
/// Records of node ids: node, boot, counter.
pub(crate) const NODE_RECORDS: Table<(NodeId, u64, u64), Record> = Table::new(0x03);
/// The low watermark of each node's answered requests.
pub(crate) const WATERMARKS: Table<NodeId, Watermark> = Table::new(0x04);
/// Records of client ids: actor, id.
pub(crate) const CLIENT_RECORDS: Table<(String, String), Record> = Table::new(0x05);
/// The number of client ids of each actor.
pub(crate) const CLIENT_COUNTS: Table<String, u32> = Table::new(0x06);
/// Client ids by the hour in which they arrived: hour, actor, id.
pub(crate) const CLIENT_HOURS: Table<(u64, String, String), ()> = Table::new(0x07);
/// Timers: tick, kind, id, generation.
pub(crate) const DUE: Table<(u64, u8, String, u64), ()> = Table::new(0x08);
/// The audit records of refused commands, by number.
pub(crate) const REFUSALS: Table<u64, AuditRecord> = Table::new(0x09);
/// The digests, one raw row; in neither digest.
pub(crate) const DIGESTS: u8 = 0x0e;
/// Digests at multiples of 64; in neither digest.
pub(crate) const DIGEST_MARKS: u8 = 0x0f;

/// The first table of the content.
pub(crate) const CONTENT: u8 = 0x10;
/// The cluster, one row.
pub(crate) const CLUSTER: Table<(), ClusterRow> = Table::new(0x10);
/// Members by node id.
pub(crate) const MEMBERS: Table<NodeId, Member> = Table::new(0x11);
/// Invites by the public part of their code.
pub(crate) const INVITES: Table<String, Invite> = Table::new(0x12);
/// The last recorded voters, one row.
pub(crate) const VOTERS: Table<(), Voters> = Table::new(0x13);
/// The signers, one row; missing before state version 3.
pub(crate) const SIGNERS: Table<(), Signers> = Table::new(0x14);

/// Conversations and instances, by id.
pub(crate) const CALLERS: Table<String, CallerRow> = Table::new(0x18);
/// The holder of each name; offline conversations hold none.
pub(crate) const NAMES: Table<String, String> = Table::new(0x19);
/// Conversations by the tick of their last activity, and instances that were last active before
/// state version 12.
pub(crate) const ACTIVITY: Table<(u64, String), ()> = Table::new(0x1a);
/// The number of conversations and instances, one row.
pub(crate) const TOTALS: Table<(), Totals> = Table::new(0x1b);
/// Notices: conversation, number.
pub(crate) const NOTICES: Table<(String, u64), Notice> = Table::new(0x1c);
/// The range of each conversation's kept and shown notices.
pub(crate) const NOTICE_WINDOWS: Table<String, NoticeWindow> = Table::new(0x1d);
/// Subscriptions to the end of a turn: watched conversation, subscriber.
pub(crate) const WATCHES: Table<(String, String), Watch> = Table::new(0x1e);
/// Turns that an entry ended, by the entry's index, until all watchers are notified.
pub(crate) const TURNS: Table<u64, EndedTurns> = Table::new(0x1f);

/// Rooms by their key.
pub(crate) const ROOMS: Table<RoomKey, RoomState> = Table::new(0x20);
/// Messages: room, number.
pub(crate) const MESSAGES: Table<(RoomKey, u64), Message> = Table::new(0x21);
/// Cursors: room, reader.
pub(crate) const CURSORS: Table<(RoomKey, String), Cursor> = Table::new(0x22);
/// The state of nodes, if anything was recorded.
pub(crate) const NODES: Table<NodeId, NodeRow> = Table::new(0x23);
/// The last pruning of the global chat, one row.
pub(crate) const PRUNING: Table<(), Pruning> = Table::new(0x24);
/// The instances that are not in [`ACTIVITY`], in the same order.
pub(crate) const INSTANCE_ACTIVITY: Table<(u64, String), ()> = Table::new(0x25);

/// Events by number.
pub(crate) const EVENTS: Table<u64, EventRow> = Table::new(0x28);
/// The range of kept event numbers, one row.
pub(crate) const EVENT_WINDOW: Table<(), Window> = Table::new(0x29);
/// Events by action: the action, number. Without it, listing a rare action would scan all events.
pub(crate) const EVENT_ACTIONS: Table<(String, u64), ()> = Table::new(0x2a);

/// Projects by id: what is searched and listed.
pub(crate) const PROJECTS: Table<String, Head> = Table::new(0x30);
/// The id of each project's number.
pub(crate) const PROJECT_NUMBERS: Table<u64, String> = Table::new(0x31);
/// The rest of the manifests, by the project's number.
pub(crate) const MANIFESTS: Table<u64, Details> = Table::new(0x32);
/// A project's outgoing references, by its label.
pub(crate) const REFERENCES: Table<u64, References> = Table::new(0x33);
/// Incoming references: label of the target, label of the source.
pub(crate) const REFERRERS: Table<(u64, u64), ()> = Table::new(0x34);
/// Ids that belong to projects or are referred to, by label.
pub(crate) const LABELS: Table<u64, Label> = Table::new(0x35);
/// The label of each id.
pub(crate) const LABEL_NUMBERS: Table<String, u64> = Table::new(0x36);
/// The counters of projects and relations, one row.
pub(crate) const PROJECT_TOTALS: Table<(), ProjectTotals> = Table::new(0x37);
/// Assets: project's number, name.
pub(crate) const ASSETS: Table<(u64, String), Asset> = Table::new(0x38);
/// Chunks of bodies: body's number, position.
pub(crate) const CHUNKS: Table<(u64, u64), Chunk> = Table::new(0x39);
/// Open uploads, by the number of their body.
pub(crate) const UPLOADS: Table<u64, Upload> = Table::new(0x3a);
/// The storage used by bodies, one row.
pub(crate) const STORAGE: Table<(), Storage> = Table::new(0x3b);
/// Documents by id.
pub(crate) const DOCUMENTS: Table<String, Document> = Table::new(0x3c);
/// Documents by the index of the entry that last wrote them.
pub(crate) const DOCUMENT_ORDER: Table<(u64, String), ()> = Table::new(0x3d);
/// The number of documents, one row.
pub(crate) const DOCUMENT_TOTALS: Table<(), u64> = Table::new(0x3e);
/// The strategy, one row.
pub(crate) const STRATEGY: Table<(), Strategy> = Table::new(0x3f);
/// The earlier revisions of each document by its id, and those of the strategy by the empty id.
pub(crate) const REVISIONS: Table<String, Vec<Revision>> = Table::new(0x4f);

/// Meetings by id.
pub(crate) const MEETINGS: Table<String, Meeting> = Table::new(0x40);
/// Meetings in the order in which they were started.
pub(crate) const MEETINGS_STARTED: Table<u64, String> = Table::new(0x41);
/// Meetings by phase, in the order in which they were started.
pub(crate) const MEETINGS_IN_PHASE: Table<(u8, u64), String> = Table::new(0x42);
/// Active meetings in the order in which they were started or reopened.
pub(crate) const MEETINGS_ACTIVE: Table<u64, String> = Table::new(0x43);
/// Counters of meetings, one row.
pub(crate) const MEETING_TOTALS: Table<(), MeetingTotals> = Table::new(0x44);
/// Members: meeting, conversation or instance.
pub(crate) const MEETING_MEMBERS: Table<(String, String), MeetingMember> = Table::new(0x45);
/// Speakers: meeting, conversation or instance.
pub(crate) const MEETING_SPEAKERS: Table<(String, String), ()> = Table::new(0x46);
/// Stances: meeting, number of the proposal, conversation or instance.
pub(crate) const STANCES: Table<(String, u64, String), Stance> = Table::new(0x47);
/// The meetings that may have news for a conversation: conversation, meeting.
pub(crate) const NEWS_INDEX: Table<(String, String), ()> = Table::new(0x48);
/// The tick of the last message of a meeting that waits for stances.
pub(crate) const MEETING_ACTIVITY: Table<String, u64> = Table::new(0x49);
/// The number of readers that each meeting has had.
pub(crate) const MEETING_READERS: Table<String, u64> = Table::new(0x4a);
/// The active meetings of each member: the member, the meeting's key in [`MEETINGS_ACTIVE`].
pub(crate) const JOINED_MEETINGS: Table<(String, u64), String> = Table::new(0x4b);

/// Tasks by number.
pub(crate) const TASKS: Table<TaskId, Task> = Table::new(0x50);
/// Tasks by status: the status' number, the task's.
pub(crate) const TASKS_BY_STATUS: Table<(u8, TaskId), ()> = Table::new(0x51);
/// Unfinished tasks by target: target, the task's number.
pub(crate) const TASK_TARGETS: Table<(String, TaskId), ()> = Table::new(0x52);
/// The counter of tasks, one row.
pub(crate) const TASK_TOTALS: Table<(), TaskTotals> = Table::new(0x53);
/// Texts of tasks, by the task's number.
pub(crate) const TASK_TEXTS: Table<TaskId, String> = Table::new(0x54);
/// Schedules by their next time: the time, the task's number.
pub(crate) const SCHEDULES: Table<(u64, TaskId), ()> = Table::new(0x5e);
/// The subtasks that were proposed last for a parent task, until they are confirmed.
pub(crate) const PROPOSED_PLANS: Table<TaskId, Vec<Subtask>> = Table::new(0x55);

/// Inboxes by conversation.
pub(crate) const INBOXES: Table<String, Inbox> = Table::new(0x56);
/// Messages without their texts: whose inbox, number.
pub(crate) const ENVELOPES: Table<(String, u64), Envelope> = Table::new(0x57);
/// Texts of messages: whose inbox, number.
pub(crate) const TEXTS: Table<(String, u64), Text> = Table::new(0x58);
/// The location of each message, by its id.
pub(crate) const MAIL_IDS: Table<u64, Location> = Table::new(0x59);
/// Messages by sender: sender, id.
pub(crate) const SENT: Table<(String, u64), ()> = Table::new(0x5a);
/// The counters of messages, one row.
pub(crate) const MAIL_TOTALS: Table<(), MailTotals> = Table::new(0x5b);
/// Inboxes with unread mail: the reader's node, the uptime at which the mail will have been unread
/// for a day, whose inbox.
pub(crate) const UNREAD: Table<(NodeId, u64, String), ()> = Table::new(0x5c);

/// The access levels granted for a machine's agents, by its node. A machine without such grants has
/// no row.
pub(crate) const ACCESS_LEVELS: Table<NodeId, BTreeMap<Grantee, Level>> = Table::new(0x60);
/// Approvals: the node of the agent's machine, the approval's id.
pub(crate) const APPROVALS: Table<(NodeId, String), Approval> = Table::new(0x61);
/// The owners of moved sessions: the agent, the session.
pub(crate) const SESSION_OWNERS: Table<(String, String), SessionOwner> = Table::new(0x62);
/// The same as [`ACCESS_LEVELS`] for fine-grained permissions. No grantee is in both.
pub(crate) const FINE_GRAINED_GRANTS: Table<NodeId, BTreeMap<Grantee, Terms>> = Table::new(0x63);
/// Temporary grants by the granting machine; each hides the permanent grant of its grantee.
pub(crate) const TEMPORARY_GRANTS: Table<NodeId, BTreeMap<Grantee, TemporaryGrant>> =
    Table::new(0x64);

/// Counters by name.
pub(crate) const TALLY: Table<String, u64> = Table::new(0x68);
/// The agents' activity in each room since a person last posted.
pub(crate) const ROUNDS: Table<RoomKey, Round> = Table::new(0x69);
/// The rate-limit state of each speaker: room, speaker.
pub(crate) const SPEAKER_STATES: Table<(RoomKey, String), SpeakerState> = Table::new(0x6a);
/// Decisions by number.
pub(crate) const DECISIONS: Table<u64, Decision> = Table::new(0x6b);
/// The opener of each undecided decision.
pub(crate) const OPEN_DECISIONS: Table<u64, String> = Table::new(0x6c);
/// Reminders that are still to come, by number.
pub(crate) const REMINDERS: Table<u64, Reminder> = Table::new(0x6d);
/// Lessons and principles by number.
pub(crate) const LESSONS: Table<u64, Lesson> = Table::new(0x6e);

/// Tasks of the board by stage: the stage's number, the task's. Ready ones that need no idle
/// candidate are also under 255. `tasks::priorities` has the numbers for other priorities.
pub(crate) const STAGES: Table<(u8, TaskId), ()> = Table::new(0x70);
/// Tasks in progress: worker, task.
pub(crate) const IN_PROGRESS: Table<(String, TaskId), ()> = Table::new(0x71);
/// Dependents: the task, the task that depends on it.
pub(crate) const DEPENDENTS: Table<(TaskId, TaskId), ()> = Table::new(0x72);
/// The history of each task: the task, a number from 1.
pub(crate) const STEPS: Table<(TaskId, u64), Step> = Table::new(0x73);
/// The outcomes of each conversation's past tasks.
pub(crate) const HISTORIES: Table<String, History> = Table::new(0x74);
/// The configuration of worker machines, by node.
pub(crate) const WORKER_CONFIGS: Table<NodeId, WorkerConfig> = Table::new(0x75);
/// Alarms: wall-clock time, kind, number.
pub(crate) const ALARMS: Table<(u64, u8, u64), ()> = Table::new(0x76);
/// The tick of the timer for the earliest alarm, one row.
pub(crate) const ALARM_TICK: Table<(), u64> = Table::new(0x77);

/// Agents of the bus, by their conversation.
pub(crate) const BUS_AGENTS: Table<String, Agent> = Table::new(0x78);
/// The envelopes of their newest broadcasts: the time of the message, its number, its room.
pub(crate) const BROADCASTS: Table<(u64, u64, String), String> = Table::new(0x79);
/// The keys of those broadcasts, in a ring buffer.
pub(crate) const BROADCAST_ORDER: Table<u64, (u64, u64, String)> = Table::new(0x7a);

/// Repositories by id.
pub(crate) const REPOS: Table<RepoId, Repository> = Table::new(0x7b);
/// The tasks that were assigned in each repository: its id, the group of the task, the task.
pub(crate) const REPO_TASKS: Table<(RepoId, u8, TaskId), ()> = Table::new(0x7c);

/// The webhooks of people, by number.
pub(crate) const NOTIFICATION_TARGETS: Table<u64, Target> = Table::new(0x7d);
/// The Inbox items that were sent to each webhook.
pub(crate) const SENT_ITEMS: Table<u64, Deliveries> = Table::new(0x7e);
/// The Inbox items that each person has seen.
pub(crate) const SEEN_ITEMS: Table<String, Marks> = Table::new(0x7f);

/// Agent tokens, by the hash of their secret.
pub(crate) const TOKENS: Table<String, Token> = Table::new(0x80);
/// The hash of the token that holds each name. A token that was closed holds none.
pub(crate) const TOKEN_NAMES: Table<String, String> = Table::new(0x81);
/// The number of conversations and instances under each token name.
pub(crate) const TOKEN_CALLERS: Table<String, u64> = Table::new(0x82);
/// The client processes of each token name with their conversations, newest first.
pub(crate) const TOKEN_PROCESSES: Table<String, Vec<(String, String)>> = Table::new(0x83);
/// The addresses at which each node accepts tokens over TLS.
pub(crate) const TOKEN_LISTENERS: Table<NodeId, Vec<String>> = Table::new(0x84);

/// Profiles by name.
pub(crate) const PROFILES: Table<String, Profile> = Table::new(0x90);
/// The mentions of profiles that have no answer yet, by number.
pub(crate) const MENTIONS: Table<u64, Mention> = Table::new(0x91);
/// The unfinished tasks that name a profile: the profile, the task.
pub(crate) const PROFILE_TASKS: Table<(String, TaskId), ()> = Table::new(0x92);

/// The retention periods and the position of their cleanup; one row, missing if both are off.
pub(crate) const RETENTION: Table<(), Schedule> = Table::new(0x98);
/// The audit records of accepted commands, by number.
pub(crate) const AUDIT: Table<u64, AuditRecord> = Table::new(0x99);

/// The work of all tasks since state version 17; one row.
pub(crate) const WORK_DONE: Table<(), WorkDone> = Table::new(0x9e);
/// Each person's last visits to their Inbox.
pub(crate) const VISITS: Table<String, Visits> = Table::new(0x9f);

/// The trust of each machine in others. It is one row, because a removal changes all of it.
pub(crate) const TRUST: Table<(), BTreeMap<NodeId, Choices>> = Table::new(0xa0);
/// The tasks that may wait for consent: the comma-separated ids of their sources, the task.
pub(crate) const TASK_SOURCES: Table<(String, TaskId), ()> = Table::new(0xa1);
/// The names of the most recently removed machines, oldest first; one row.
pub(crate) const FORMER_NAMES: Table<(), Vec<(NodeId, String)>> = Table::new(0xa2);
/// The open questions of each asker.
pub(crate) const QUESTIONS: Table<String, Vec<Question>> = Table::new(0xa3);
/// The askers who wait for each recipient.
pub(crate) const ASKERS: Table<String, Vec<String>> = Table::new(0xa4);
/// Each person's latest pause of their work.
pub(crate) const PAUSES: Table<String, Pause> = Table::new(0xa5);

/// The task that was created under each key.
pub(crate) const TASK_KEYS: Table<String, TaskId> = Table::new(0xb8);
/// The remains of deleted tasks that have a key.
pub(crate) const DELETED_TASKS: Table<TaskId, Task> = Table::new(0xb9);

/// A room in a key: its kind and its id (empty for the global chat).
pub(crate) type RoomKey = (u8, String);

/// A table: keys of one type, values of one type.
#[derive(Debug)]
pub(crate) struct Table<K, V> {
    id: u8,
    shape: PhantomData<fn() -> (K, V)>,
}

impl<K: Key, V> Table<K, V> {
    pub(crate) const fn new(id: u8) -> Self {
        Self { id, shape: PhantomData }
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
