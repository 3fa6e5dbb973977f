//! Every bound of the state machine, with its reason.
//!
//! Each bound says what happens when it is reached: a refusal that names the field, truncation, or
//! work that is left to the next entry. Nothing is unbounded. The bounds are grouped by family;
//! `assertions` checks the relations between them.

mod assertions;
pub mod audit;
pub mod consent;
pub mod keys;
pub mod moderation;
pub mod notifications;
pub mod plans;
pub mod profiles;
pub mod questions;
pub mod repos;
pub mod team;
pub mod tokens;

/// One hour of ticks.
const HOUR: u64 = 60 * 60 * 1000;

/// One day of ticks.
pub const DAY_TICKS: u64 = 24 * HOUR;

/// Bytes of an entry. The log is a single queue, so a larger entry would block all others on a slow
/// link (decision 121). Longer bodies come in chunks; a longer entry does not decode.
pub const ENTRY_BYTES_MAX: usize = 128 * 1024;

/// Bytes of a recorded answer, so that the table of request ids stays small; longer refusals are
/// cut.
pub const OUTCOME_BYTES_MAX: usize = 256;

/// Client ids that are kept for one actor. Beyond that a new request is refused, because evicting
/// an old id would let its request run twice (decision 107).
///
/// An id is kept for up to 25 hours, so this allows a write every second.
pub const CLIENT_IDS_MAX: u32 = 100_000;

/// The minimum retention of a client id, in ticks: 24 hours are guaranteed.
pub const CLIENT_ID_TICKS: u64 = DAY_TICKS;

/// Client ids expire in groups of one hour, so that one timer serves many.
pub const CLIENT_BUCKET_TICKS: u64 = HOUR;

/// Unanswered requests of one node; beyond that a new one is refused (back-pressure).
pub const NODE_IDS_MAX: u32 = 10_000;

/// Answered records that one entry deletes besides its own work; the rest is left to the next
/// entries.
pub const SWEEP_ROWS_MAX: usize = 256;

/// Rows that one `Fire` changes (decision 121); the rest is left to the next one.
pub const FIRE_ROWS_MAX: usize = 256;

/// Conversations that one step of a removal looks at; each may change its row and its name's.
pub const REMOVAL_ROWS_MAX: usize = 120;

/// Client ids that one `Fire` deletes: each has a record, a row in its group and perhaps a count.
pub const FIRE_IDS_MAX: usize = 80;

/// Rows that one command changes (decision 121), so that no entry stalls the others.
pub const COMMAND_ROWS_MAX: usize = 1_000;

/// Bytes of a client's request id: long enough for any UUID with a prefix, short enough for a key.
pub const CLIENT_ID_BYTES_MAX: usize = 200;

/// Bytes of a conversation's or instance's id; longer ones are refused.
pub const ACTOR_ID_BYTES_MAX: usize = 200;

/// Members of one cluster; each gets every entry, and lists of them are scanned.
pub const MEMBERS_MAX: usize = 128;

/// The downtime, in ticks, after which the others no longer wait for a member (decision 103): 30
/// days.
pub const GONE_TICKS: u64 = 30 * DAY_TICKS;

/// Voters in one `Voters` command: three are planned, and a joint change names both sets.
pub const VOTERS_MAX: usize = 16;

/// Characters of a member's name, so that it fits a line of `nexus status`.
pub const MEMBER_NAME_CHARS_MAX: usize = 48;
/// Earlier names of a member by which tasks still find it.
pub(crate) const EARLIER_NAMES_MAX: usize = 16;

/// Bytes of a host id.
pub const HOST_BYTES_MAX: usize = 200;

/// Addresses of one member; a machine with more interfaces sends its best ones.
pub const ADDRESSES_MAX: usize = 16;

/// Bytes of one address: a host name and a port.
pub const ADDRESS_BYTES_MAX: usize = 262;

/// Bytes of a public key (SPKI, DER): RSA-8192 would fit, ours have 44 to 91.
pub const PUBLIC_KEY_BYTES_MAX: usize = 1_100;

/// Bytes of the CA certificate (DER).
pub const AUTHORITY_BYTES_MAX: usize = 8 * 1024;

/// Members that hold the authority's key: three are appointed, others get copies by hand.
pub const SIGNERS_MAX: usize = 8;

/// Replaced authorities that members present to each other: a machine that was away for more of
/// them still finds the members that it knows. Each one makes every connection handshake longer.
pub const RECENT_AUTHORITIES_MAX: usize = 4;
/// Replaced authorities that are remembered for invites. A join's handshake has room for 64 KiB.
pub const FORMER_AUTHORITIES_MAX: usize = 100;
/// The longest trip: a year. A longer one is a typing error, and blocks the other machines.
pub const TRIP_MILLIS_MAX: u64 = 365 * 24 * 60 * 60 * 1000;
/// The unread messages that one entry passes on from a second name to its person.
pub(crate) const FORWARDED_MAX: u64 = 32;

/// Bytes of the binary's version.
pub const SOFTWARE_BYTES_MAX: usize = 100;

/// Invites that are kept at once, including used ones; more would be a script out of control.
/// Expired ones make room first.
pub const INVITES_MAX: usize = 64;

/// The retention of an invite after its expiry, in ticks, so that people can see its outcome.
pub const INVITE_KEPT_TICKS: u64 = DAY_TICKS;

/// Bytes of the public part of an invite code.
pub const INVITE_ID_BYTES_MAX: usize = 32;

/// The longest validity of an invite, in ticks: a month.
pub const INVITE_TICKS_MAX: u64 = 30 * DAY_TICKS;

/// Conversations that the cluster keeps; beyond that a new one is refused.
pub const CONVERSATIONS_MAX: u64 = 100_000;

/// Characters of a conversation's name (n2n-nexus `set_profile`); longer ones are refused,
/// generated ones are cut.
pub const NAME_CHARS_MAX: usize = 48;

/// Characters of a conversation's note (n2n-nexus `set_profile`).
pub const NOTE_CHARS_MAX: usize = 200;

/// Characters of a conversation's title (n2n-nexus `set_profile`); a client's title is cut to this
/// length.
pub const TITLE_CHARS_MAX: usize = 80;

/// Bytes of a working directory: Linux's `PATH_MAX`.
pub const CWD_BYTES_MAX: usize = 4_096;

/// Numbers that are tried after a taken name before it is refused.
pub const NAME_TRIES_MAX: u32 = 1_000;

/// Conversations in one `Transition`; each changes up to four rows.
pub const TRANSITION_CHANGES_MAX: usize = 240;

/// Conversations in one `Report`; each changes up to eight rows.
pub const REPORTS_MAX: usize = 120;

/// The interval, in ticks, at which an active conversation's activity time is written. Each write
/// changes three rows.
pub const TOUCH_TICKS: u64 = 60 * 1000;

/// The minimum age of that time, in ticks, for a move to be recorded as an event. A conversation
/// that calls every minute never reaches it, so the move must follow a minute without calls.
pub const MOVE_EVENT_IDLE_TICKS: u64 = 2 * TOUCH_TICKS;

/// Conversations that one listing returns.
pub const CONVERSATIONS_LIST_MAX: usize = 1_000;

/// Rows that one list of peers reads, including those that it passes over.
pub const PEERS_SCAN_MAX: usize = 4_096;

/// The retention of a conversation after its last activity, in ticks.
pub const CLOSED_TICKS: u64 = 30 * DAY_TICKS;

/// Inactive conversations that one step looks at.
pub const CLOSED_SCANNED_MAX: usize = 64;

/// Rows that the removals of one such step change.
pub const CLOSED_ROWS_MAX: usize = 240;

/// Notices of one conversation; beyond that the oldest is dropped and counted.
pub const NOTICES_MAX: usize = 100;

/// Old notices that a new one deletes: twice the inflow, so that those that were shown go, too.
pub const NOTICES_SWEPT_MAX: usize = 2;

/// Callers that may wait for the end of one conversation's turn.
pub const WATCHES_MAX: usize = 64;

/// The maximum duration of such a wait, in ticks: 24 hours, as in n2n-nexus.
pub const WATCH_TICKS: u64 = DAY_TICKS;

/// Watchers that one `Fire` notifies of ended turns; each takes a notice and the two rows of a
/// watch.
pub const WATCHERS_NOTIFIED_MAX: usize = 40;

/// Conversations that one step looks at when a node is down, among the watched ones. Their ended
/// turns stay in one row until all watchers are notified.
pub const DOWN_SCANNED_MAX: usize = 120;

/// Characters of a chat message (n2n-nexus: 1 to 32,000).
pub const TEXT_CHARS_MAX: usize = 32_000;

/// Messages that one call reads (n2n-nexus `read_messages`).
pub const READ_MESSAGES_MAX: u32 = 500;

/// Messages that one `Take` scans, including the reader's own. The cursor moves past them, and the
/// next `Take` continues there.
pub const TAKE_SCAN_ROWS_MAX: usize = 4_096;

/// Bytes of text that one `Take` scans, including the reader's own messages (but always the first
/// message): a few milliseconds, during which no other entry is applied. The next `Take` continues.
pub const TAKE_SCAN_BYTES_MAX: usize = 4 * TAKE_TEXT_BYTES_MAX;

/// Bytes of text that one `Take` or one query returns (but always the first message). A model can
/// still read that, and no cursor gets ahead of what an answer can carry.
pub const TAKE_TEXT_BYTES_MAX: usize = 1024 * 1024;

/// Pruned messages that one `Fire` deletes.
pub const CHAT_SWEPT_MAX: usize = 240;

/// Bytes of the messages that one `Fire` deletes: the digest reads and hashes each, as with chunks
/// ([`SWEEP_CHUNKS_MAX`]).
pub const SWEPT_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Events that are kept; beyond that the oldest make room. They only point to other data, so a full
/// table must not refuse the change that an event describes.
pub const EVENTS_MAX: u64 = 2_000_000;

/// Old events that one `Fire` deletes: two rows each.
pub const EVENTS_SWEPT_MAX: usize = 120;

/// Rows that one step of a cleanup reads.
pub const CLEANUP_SCAN_ROWS_MAX: usize = 1_024;

/// Events in one list (n2n-nexus `list_events`).
pub const EVENTS_LIST_MAX: usize = 500;

/// Actions that a list of a family merges: more than twice as many as there are. Each is a scan of
/// its own.
pub const EVENT_ACTIONS_MAX: usize = 64;

/// Characters of an event's target and details; longer ones are cut.
pub const EVENT_TEXT_CHARS_MAX: usize = 200;

/// Bytes of one chunk of a long body. An entry with a chunk delays a chat message by 26 ms on a
/// link of 20 Mbit/s (decision 41). It is a multiple of SHA-256's block size, so the running hash
/// has no remainder between chunks.
pub const CHUNK_BYTES: u64 = 64 * 1024;

/// Bytes of a text (a document, a project's notes, the strategy). Readers get it whole, in one
/// answer, and the command that replaces it can still delete its sixteen chunks. Anything longer is
/// not a text for a model and belongs in an asset.
pub const TEXT_BYTES_MAX: u64 = 1024 * 1024;

/// Bytes of an asset: 4,096 chunks, a minute and a half on a link of 20 Mbit/s.
pub const ASSET_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Bytes of all assets including open uploads, unless the cluster sets another quota
/// (decision 121): every node holds all of them.
pub const ASSETS_QUOTA: u64 = 1024 * 1024 * 1024;

/// The highest quota that can be set: a new member gets all of it in a snapshot.
pub const ASSETS_QUOTA_MAX: u64 = 64 * 1024 * 1024 * 1024;

/// Bytes of all texts and their uploads. They are counted apart from assets, so that large files
/// never block the writing of texts.
pub const TEXTS_QUOTA: u64 = 256 * 1024 * 1024;

/// Open uploads. Beyond that a new one replaces the one that was idle for longest, or is refused if
/// none is idle.
pub const UPLOADS_MAX: usize = 16;

/// Asset uploads that may be active at once (decision 41), so that they leave room in the log.
pub const UPLOADS_ACTIVE_MAX: usize = 2;

/// The time for which an upload counts as active after its last chunk, in ticks.
pub const UPLOAD_IDLE_TICKS: u64 = 60 * 1000;

/// The maximum duration of an upload, in ticks (decision 41).
pub const UPLOAD_TICKS: u64 = HOUR;

/// Chunks that a command deletes itself; those of a longer body are swept by timers.
pub const DISCARD_CHUNKS_MAX: u64 = TEXT_BYTES_MAX / CHUNK_BYTES;

/// Chunks that one step of a sweep deletes: the digest reads and hashes each, so this is 2 MiB of
/// work.
pub const SWEEP_CHUNKS_MAX: u64 = 32;

/// Bytes of a body that one query reads.
pub const BODY_READ_BYTES_MAX: u64 = 1024 * 1024;

/// Assets of the whole cluster; this bounds their rows, not their bytes.
pub const ASSETS_MAX: u64 = 20_000;

/// Assets of one project: a list of them has to fit one answer.
pub const ASSETS_PER_PROJECT_MAX: u64 = 1_000;

/// Bytes of an asset's file name: file systems accept it, and it fits a recorded reply.
pub const ASSET_NAME_BYTES_MAX: usize = 200;

/// Projects of the cluster: the topology without a project lists all of them, at up to 20 us each.
pub const PROJECTS_MAX: u64 = 5_000;

/// Bytes of a project's or document's id.
pub const PROJECT_ID_BYTES_MAX: usize = 128;

/// Characters of a project's name.
pub const PROJECT_NAME_CHARS_MAX: usize = 200;

/// Characters of a project's description, which every search reads.
pub const DESCRIPTION_CHARS_MAX: usize = 2_000;

/// Characters of any other text in a manifest: as long as a URL that browsers accept.
pub const MANIFEST_TEXT_CHARS_MAX: usize = 2_000;

/// Entries in one list of a manifest.
pub const MANIFEST_ITEMS_MAX: usize = 1_000;

/// Bytes of a manifest: together with one chunk of notes it fits an entry.
pub const MANIFEST_BYTES_MAX: usize = 56 * 1024;

/// Projects that one project refers to in its relations and `apiDependencies`; each that is added
/// or removed changes three rows.
pub const REFERENCES_MAX: usize = 128;

/// Characters of a version or version constraint in a manifest.
pub const VERSION_CHARS_MAX: usize = 100;

/// Projects that already refer to the new id when a project is renamed; each changes three rows.
/// Those that refer to the renamed project follow without any change, however many there are.
pub const RENAME_REFERRERS_MAX: u64 = 300;

/// Projects that one search returns (n2n-nexus `search_projects`).
pub const SEARCH_LIST_MAX: usize = 200;

/// Relations in the topology of one project; beyond that it says that there are more.
pub const TOPOLOGY_RELATIONS_MAX: usize = 10_000;

/// Documents of the cluster.
pub const DOCUMENTS_MAX: u64 = 5_000;

/// Documents in one list; the next call continues after them.
pub const DOCUMENTS_LIST_MAX: usize = 1_000;

/// Bytes of the earlier revisions of all documents; beyond that an edit is refused. Every node
/// holds all of them.
pub const REVISIONS_QUOTA: u64 = 1024 * 1024 * 1024;

/// Bytes that a revision counts besides its text, so that the quota bounds empty ones too.
pub const REVISION_ROW_BYTES: u64 = 256;

/// Characters of a document's title.
pub const DOCUMENT_TITLE_CHARS_MAX: usize = 200;

/// Bytes of a meeting's id: 14 digits of time, 30 characters of the topic, 4 to 13 of the entry.
pub const MEETING_ID_BYTES_MAX: usize = 64;

/// Characters of the topic in a meeting's id (n2n-nexus).
pub const MEETING_SLUG_CHARS_MAX: usize = 30;

/// Characters of a meeting's topic: it has to fit one line of a notice.
pub const TOPIC_CHARS_MAX: usize = 200;

/// Characters of a meeting's summary: lists show it for each of 200 meetings. Longer minutes belong
/// in a document.
pub const SUMMARY_CHARS_MAX: usize = 8_000;

/// Characters of a note with a stance: it is posted, and shown with the proposal.
pub const STANCE_NOTE_CHARS_MAX: usize = 2_000;

/// Meetings that are kept; beyond that a new one is refused.
pub const MEETINGS_MAX: u64 = 10_000;

/// Messages of one room or meeting, not counting the cluster's own. A team's main room may get a
/// million in ten years, so this is twice that.
pub const MEETING_MESSAGES_MAX: u64 = 2_000_000;

/// Readers of one meeting, members or not: a cursor is kept as long as the meeting. The agents of
/// 50,000 tasks may read a team's main room in ten years, so this is ten times that.
pub const MEETING_READERS_MAX: u64 = 500_000;

/// Members of one meeting: every query of a draft scans all of them, and one reminder marks them
/// all.
pub const MEETING_MEMBERS_MAX: usize = 200;

/// Meetings that may have news for a conversation when it joins another one: each of its hooks
/// scans all of them. Only active meetings can keep it from joining; of the ended ones with news,
/// the oldest are dropped.
pub const MEETINGS_JOINED_MAX: usize = 128;

/// Meetings that may have news for a conversation in any case: reopening can take it beyond the
/// number that it may join. One query for news scans all of them.
pub const NEWS_MEETINGS_MAX: usize = 512;

/// Messages that one query for news counts; beyond that a notice says that there are more.
pub const NEWS_ROWS_MAX: usize = 512;

/// Senders that the news of a meeting name.
pub const NEWS_SENDERS_MAX: usize = 5;

/// Stances on one proposal: every query of the proposal scans all of them.
pub const STANCES_MAX: usize = 500;

/// Stances on one proposal beyond which only members can add more, so that they always can.
pub const NON_MEMBER_STANCES_MAX: usize = 200;

/// The longest setting for how long a meeting must be quiet before approvers are reminded, in
/// minutes: a month.
pub const REMINDER_MINUTES_MAX: u32 = 30 * 24 * 60;

/// Approvers that are named in a message about their list.
pub const APPROVERS_NAMED_MAX: usize = 20;

/// Participants, stances and objections that are shown for one meeting.
pub const MEETING_SHOWN_MAX: usize = 200;

/// Meetings that one call lists (n2n-nexus `list_meetings`).
pub const MEETINGS_LIST_MAX: usize = 200;

/// Conversations in one `MarkDelivered`; each changes its member row, the meeting, and its row in
/// the news index.
pub const DELIVERED_NEWS_MAX: usize = 240;

/// Tasks that the cluster keeps; beyond that a new one is refused.
pub const TASKS_MAX: u64 = 100_000;

/// Bytes of a task's metadata as JSON: 500 tasks still have to fit one answer.
pub const TASK_METADATA_BYTES_MAX: usize = 16 * 1024;

/// Characters of a task's title: one line of a list.
pub const TASK_TITLE_CHARS_MAX: usize = 200;

/// Characters of a task's text: as many as of a message.
pub const TASK_TEXT_CHARS_MAX: usize = TEXT_CHARS_MAX;

/// Bytes of a task's target, which is part of a key.
pub const TASK_TARGET_BYTES_MAX: usize = 512;

/// Bytes of the address of a task's result: the longest that programs agree on.
pub const TASK_URI_BYTES_MAX: usize = 2_048;

/// Bytes of a task's error message.
pub const TASK_ERROR_BYTES_MAX: usize = 8 * 1024;

/// The longest time to live of a task, in ticks.
pub const TASK_TTL_TICKS_MAX: u64 = 366 * DAY_TICKS;

/// The progress of a task that is done, in millionths.
pub const PROGRESS_MAX: u32 = 1_000_000;

/// Tasks in one list (n2n-nexus `list_tasks`).
pub const TASKS_LIST_MAX: usize = 500;

/// Bytes of text in one list of tasks (but always the first task): see [`TAKE_TEXT_BYTES_MAX`].
pub const TASKS_LIST_BYTES_MAX: usize = 1024 * 1024;

/// Direct messages that one call reads (n2n-nexus `read`).
pub const MAIL_READ_MAX: u32 = 50;

/// Bytes of text that one `Take` of direct messages returns (but always the first message): see
/// [`TAKE_TEXT_BYTES_MAX`].
pub const MAIL_TAKE_BYTES_MAX: u64 = 1024 * 1024;

/// Characters of a message's first line in a notice (n2n-nexus).
pub const FIRST_LINE_CHARS_MAX: usize = 100;

/// Messages in one inbox; beyond that a new one is refused. An inbox with 100,000 unread messages
/// must still accept the next one, so this is twice that.
pub const INBOX_MESSAGES_MAX: u64 = 200_000;

/// Bytes of text in one inbox, with the same effect: 200,000 messages of 1 KiB fit, with some long
/// ones among them. It is a quarter of what all inboxes together may have.
pub const INBOX_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Messages in all inboxes; beyond that new ones are refused.
pub const MAIL_KEPT_MAX: u64 = 2_000_000;

/// Bytes of text in all inboxes; beyond that new messages are refused.
pub const MAIL_BYTES_MAX: u64 = 1024 * 1024 * 1024;

/// Adds the reserve for the cluster's notifications, a tenth, to a limit of mail.
pub(crate) const fn with_reserve(limit: u64) -> u64 {
    limit.saturating_add(limit / 10)
}

/// Messages that a person marks as read with one command: three rows each.
pub const MAIL_SEEN_MAX: usize = 250;

/// Messages that a person deletes with one command: up to nine rows each.
pub const MAIL_DELETED_MAX: usize = 100;

/// Messages that one report marks as shown, and that the cursor then passes at once.
pub const MAIL_SHOWN_MAX: usize = 50;

/// Messages that a session passes on to its successor, besides its open questions.
pub const PASSED_MESSAGES_MAX: u8 = 16;

/// Meetings in which a session's successor takes its place.
pub const PASSED_MEETINGS_MAX: usize = 8;

/// Receipts in one list.
pub const RECEIPTS_LIST_MAX: usize = 200;

/// The time after which a message counts as unread, in ticks during which its reader's node was up.
pub const UNREAD_TICKS: u64 = DAY_TICKS;

/// Messages that one `Fire` evicts: up to eleven rows each.
pub const MAIL_EVICTED_MAX: usize = 20;

/// Recipients of one broadcast. A copy changes up to 12 rows, and all are written by one command.
pub const BROADCAST_RECIPIENTS_MAX: usize = 80;

/// Bytes of text in all copies of one broadcast, which are applied in one write.
pub const BROADCAST_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Unread messages whose senders one `Fire` notifies: at most one notice each.
pub const UNREAD_NOTIFIED_MAX: usize = 48;

/// Grantees of access levels on one machine: each member of the largest cluster, and as many
/// people. Every permission check scans them.
pub const ACCESS_LEVELS_MAX: usize = 2 * MEMBERS_MAX;

/// Grantees of fine-grained permissions on one machine. They have folders, and every check reads
/// all of them.
pub const FINE_GRAINED_GRANTS_MAX: usize = 64;

/// Permissions, agents and folders of one such grant, each. A folder includes its subfolders.
pub const GRANT_ITEMS_MAX: usize = 8;

/// Characters of such a folder: as many as a run request can name.
pub const GRANT_FOLDER_CHARS_MAX: usize = 1_000;

/// Temporary grants of one machine: as many as it can have permanent ones. One more is refused.
pub const TEMPORARY_GRANTS_MAX: usize = ACCESS_LEVELS_MAX;

/// The longest duration of a temporary grant: 30 days.
pub const TEMPORARY_GRANT_MILLIS_MAX: u64 = 2_592_000_000;

/// Approvals of one machine that are open at once; beyond that a new one is refused. Nobody answers
/// so many, and a start or a removal closes all of them in one entry.
pub const APPROVALS_MAX: usize = 64;

/// Approvals in the list of all machines; others move up once some are answered.
pub const APPROVALS_LIST_MAX: usize = 500;

/// The maximum lifetime of an approval, in ticks. Its machine normally closes it earlier.
pub const APPROVAL_TICKS: u64 = DAY_TICKS;

/// Moved sessions whose owner is recorded. A session that was moved before this many others is
/// assumed to be finished.
pub const SESSION_OWNERS_MAX: usize = 10_000;

/// Characters of the name of an agent, a session, a tool, a run or an approval: as long as a
/// conversation's id.
pub const AGENT_NAME_CHARS_MAX: usize = ACTOR_ID_BYTES_MAX;

/// The number of entries between kept digests, at which nodes compare them.
pub const DIGEST_STRIDE: u64 = 64;

/// The number of kept digests (decision 122).
pub const DIGEST_MARKS_MAX: u64 = 1_024;
