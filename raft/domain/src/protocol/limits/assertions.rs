//! Compile-time checks of the relations between the bounds.

use super::*;

// The longest message in four-byte characters fits an entry, with some room for the rest.
const _: () = assert!(TEXT_CHARS_MAX * 4 + 2_048 <= ENTRY_BYTES_MAX);
// The titles and ids of a full `Transition` fit an entry.
const _: () = assert!(
    TRANSITION_CHANGES_MAX * (ACTOR_ID_BYTES_MAX + TITLE_CHARS_MAX * 4 + 16) + 2_048
        <= ENTRY_BYTES_MAX
);
const _: () = assert!(TRANSITION_CHANGES_MAX * 4 + 8 <= COMMAND_ROWS_MAX);
// A full `Report` fits an entry.
const _: () = assert!(
    REPORTS_MAX * (ACTOR_ID_BYTES_MAX + TITLE_CHARS_MAX * 4 + 64) + 2_048 <= ENTRY_BYTES_MAX
);
const _: () = assert!(REPORTS_MAX * 8 + 8 <= COMMAND_ROWS_MAX);
const _: () = assert!(FIRE_IDS_MAX * 3 + 8 <= FIRE_ROWS_MAX && FIRE_ROWS_MAX <= COMMAND_ROWS_MAX);
const _: () = assert!(REMOVAL_ROWS_MAX * 2 + 8 <= FIRE_ROWS_MAX);
// The longest names fit the replies that contain them.
const _: () = assert!(MEMBER_NAME_CHARS_MAX + 32 <= OUTCOME_BYTES_MAX);
const _: () = assert!(NAME_CHARS_MAX + 32 <= OUTCOME_BYTES_MAX);
// A name has room for a number after it.
const _: () = assert!(NAME_CHARS_MAX > 16 && MEMBER_NAME_CHARS_MAX > 16);
const _: () = assert!(READ_MESSAGES_MAX as usize <= TAKE_SCAN_ROWS_MAX);
// A chunk, and a whole manifest with one chunk of notes, fit an entry, with some room for the rest.
const _: () = assert!(CHUNK_BYTES <= (ENTRY_BYTES_MAX - MANIFEST_BYTES_MAX - 4_096) as u64);
// Chunks are whole blocks of SHA-256, and the longest text is a whole number of chunks.
const _: () = assert!(CHUNK_BYTES.is_multiple_of(64) && TEXT_BYTES_MAX.is_multiple_of(CHUNK_BYTES));
// Added and removed references, a replaced text, and the few rows that every command changes.
const _: () = assert!(REFERENCES_MAX * 6 + 16 + 60 <= COMMAND_ROWS_MAX);
const _: () = assert!(RENAME_REFERRERS_MAX * 3 + 60 <= COMMAND_ROWS_MAX as u64);
// The assets of one step of a sweep, each with a chunk and a timer.
const _: () = assert!(SWEEP_CHUNKS_MAX * 3 + 8 <= FIRE_ROWS_MAX as u64);
// A command that begins an upload can also drop the longest idle one.
const _: () = assert!(UPLOADS_ACTIVE_MAX < UPLOADS_MAX);
const _: () = assert!(ASSET_NAME_BYTES_MAX + 32 <= OUTCOME_BYTES_MAX);
const _: () = assert!(ACTOR_ID_BYTES_MAX + 32 <= OUTCOME_BYTES_MAX);
// The longest topic, summary and note fit whatever contains them.
const _: () = assert!(SUMMARY_CHARS_MAX * 4 + 2_048 <= ENTRY_BYTES_MAX);
const _: () = assert!(TOPIC_CHARS_MAX <= EVENT_TEXT_CHARS_MAX);
const _: () = assert!(NON_MEMBER_STANCES_MAX + MEETING_MEMBERS_MAX < STANCES_MAX);
// A reminder marks all members.
const _: () = assert!(MEETING_MEMBERS_MAX + 8 <= FIRE_ROWS_MAX);
// Reopening a meeting adds two index rows for each member, and may drop one.
const _: () = assert!(MEETING_MEMBERS_MAX * 3 + 30 <= COMMAND_ROWS_MAX);
const _: () = assert!(DELIVERED_NEWS_MAX * 3 <= COMMAND_ROWS_MAX);
const _: () = assert!(
    DELIVERED_NEWS_MAX * (MEETING_ID_BYTES_MAX + ACTOR_ID_BYTES_MAX + 64) + 2_048
        <= ENTRY_BYTES_MAX
);
const _: () = assert!(14 + 1 + MEETING_SLUG_CHARS_MAX + 1 + 13 <= MEETING_ID_BYTES_MAX);
// An inbox with 100,000 unread messages of ordinary length accepts the next one, and a full inbox
// leaves room for others.
const _: () = assert!(INBOX_MESSAGES_MAX > 100_000 && INBOX_BYTES_MAX > 100_000 * 2_048);
const _: () = assert!(INBOX_MESSAGES_MAX < MAIL_KEPT_MAX && INBOX_BYTES_MAX < MAIL_BYTES_MAX);
// The rows that one `Fire` changes: see each bound. A notice takes up to four rows.
const _: () = assert!(WATCHERS_NOTIFIED_MAX * 6 + 8 <= FIRE_ROWS_MAX);
const _: () = assert!(UNREAD_NOTIFIED_MAX * 4 + 12 <= FIRE_ROWS_MAX);
const _: () = assert!(MAIL_EVICTED_MAX * 11 + 12 <= FIRE_ROWS_MAX);
const _: () = assert!((MAIL_SEEN_MAX + MAIL_SHOWN_MAX) * 3 + 60 <= COMMAND_ROWS_MAX);
const _: () = assert!(MAIL_DELETED_MAX * 9 + 60 <= COMMAND_ROWS_MAX);
const _: () = assert!(CHAT_SWEPT_MAX + 8 <= FIRE_ROWS_MAX);
// A step that deletes messages makes progress, however long they are.
const _: () = assert!(SWEPT_BYTES_MAX > ENTRY_BYTES_MAX);
const _: () = assert!(EVENTS_SWEPT_MAX * 2 + 8 <= FIRE_ROWS_MAX);
const _: () = assert!(CLOSED_ROWS_MAX + 8 <= FIRE_ROWS_MAX);
const _: () = assert!(NOTICES_MAX + 1 + WATCHES_MAX * 2 + 11 <= CLOSED_ROWS_MAX);
// A removal closes all approvals, each with a timer, and changes a row of each invite. Of each
// machine it changes two rows of grants, and moves the alarm of the temporary ones.
const _: () = assert!(APPROVALS_MAX * 2 + MEMBERS_MAX * 4 + INVITES_MAX + 60 <= COMMAND_ROWS_MAX);
// A task's texts fit an entry, with some room for the rest.
const _: () = assert!(
    TASK_METADATA_BYTES_MAX
        + TASK_TARGET_BYTES_MAX
        + TASK_URI_BYTES_MAX
        + TASK_ERROR_BYTES_MAX
        + 2_048
        <= ENTRY_BYTES_MAX
);
// A notification of the cluster has four rows, and changes six of its inbox, and of an agent's
// node or a person's thread. Assigning a board task changes its row, five index rows, and two each
// for its timer, its alarm and two steps; it may send two notifications. A dependent task changes
// its row, two index rows, two for a step, and its timer.
const _: () = {
    let notification = 10;
    let card = 14;
    let dependent = 7;
    assert!(team::ASSIGNED_MAX * (card + 2 * notification) + 12 <= FIRE_ROWS_MAX);
    // A repository's task that a machine resumes also changes its row in the repository's index,
    // its session's owner and a counter, but notifies no owner. The same holds for a failover.
    assert!(team::ASSIGNED_MAX * (card + 3 + notification) + 12 <= FIRE_ROWS_MAX);
    assert!(team::ALERTED_MAX * notification + 12 <= FIRE_ROWS_MAX);
    assert!(
        team::DEPENDENTS_MAX * dependent + team::ALERTED_MAX * notification + 60
            <= COMMAND_ROWS_MAX
    );
    assert!(team::DEPENDENCIES_MAX * 2 + card + 3 * notification + 60 <= COMMAND_ROWS_MAX);
    assert!(team::VOTERS_MAX * notification + 60 <= COMMAND_ROWS_MAX);
    // A post opens a question for each mention, and answers those to its sender.
    let question = 4;
    let each = notification + question;
    assert!((team::MENTIONS_MAX + questions::ASKERS_MAX) * each + 60 <= COMMAND_ROWS_MAX);
    // A question that is given up also changes its envelope.
    assert!(questions::ENDED_MAX * (each + 1) + 12 <= FIRE_ROWS_MAX);
    // A session passes on its messages, the questions to it and its own, and its meetings. Its own
    // questions share their two rows, so each changes its timers, its index row and its envelope.
    let copies = PASSED_MESSAGES_MAX as usize + questions::PASSED_MAX;
    let meeting = 32;
    assert!(
        copies * notification
            + 2 * questions::PASSED_MAX * question
            + questions::OPEN_MAX * (question + 1)
            + PASSED_MEETINGS_MAX * meeting
            + 60
            <= COMMAND_ROWS_MAX
    );
};
// A task is deleted with its newest steps, and as many pauses.
const _: () = assert!(2 * team::STEPS_CHANGED_MAX + team::DEPENDENCIES_MAX + 20 <= FIRE_ROWS_MAX);
// The name of a room is the id of a meeting, and that fits the answer of a gate.
const _: () = assert!(NAME_CHARS_MAX <= MEETING_ID_BYTES_MAX);
const _: () = assert!(MEETING_ID_BYTES_MAX + 48 <= OUTCOME_BYTES_MAX);
// The largest evidence fits an entry, if it is ASCII apart from its diff.
const _: () = assert!(
    team::DIFF_BYTES_MAX
        + team::FILES_MAX * (team::LINE_CHARS_MAX + 3)
        + team::OUTPUT_CHARS_MAX
        + team::NOTE_CHARS_MAX * 4
        + 2_048
        <= ENTRY_BYTES_MAX
);
// Without its diff, the largest submission fits an entry: its files, four bytes for each character
// of its summary, output and check, and its copies. So do the notes about a workspace.
const _: () = assert!(
    team::FILES_MAX * (team::LINE_CHARS_MAX + 3)
        + (team::NOTE_CHARS_MAX + 2 * team::OUTPUT_CHARS_MAX + repos::COMMAND_CHARS_MAX) * 4
        + MEMBERS_MAX * 9
        + 1_024
        <= repos::SUBMISSION_BYTES_MAX
);
// The longest text fits its parts, each of which may end before a character.
const _: () = assert!(
    team::LONG_TEXT_CHARS_MAX * 4
        <= team::TEXT_PARTS_MAX as usize * (team::TEXT_PART_BYTES_MAX - 3)
);
// Remarks fit into the room that a shortened output of the check leaves.
const _: () = assert!(
    2 * repos::NOTES_MAX * (repos::REMARK_CHARS_MAX + 1) + repos::REMARK_CHARS_MAX
        < team::OUTPUT_CHARS_MAX
);
const _: () = assert!(repos::NOTES_MAX * team::NOTE_CHARS_MAX * 4 + 4_096 <= ENTRY_BYTES_MAX);
// A removal also changes the row of each repository.
const _: () = assert!(
    APPROVALS_MAX * 2 + MEMBERS_MAX * 4 + INVITES_MAX + repos::REPOS_MAX + 60 <= COMMAND_ROWS_MAX
);
// With a shortened output and flake of its check, a submission also has room for its change.
const _: () = assert!(
    team::FILES_MAX * (team::LINE_CHARS_MAX + 3)
        + (team::NOTE_CHARS_MAX + team::OUTPUT_CHARS_MAX + repos::COMMAND_CHARS_MAX) * 4
        + (2 * repos::NOTES_MAX + 2) * (repos::REMARK_CHARS_MAX + 1) * 4
        + repos::MESSAGE_CHARS_MAX * 4
        + MEMBERS_MAX * 9
        + 2_048
        <= repos::SUBMISSION_BYTES_MAX
);
// Landing or releasing a task changes up to 39 rows, with its notifications and events.
const _: () = assert!(repos::PUSHED_TASKS_MAX * 39 + 60 <= COMMAND_ROWS_MAX);
const _: () = assert!(repos::RELEASED_MAX * 39 + 60 <= FIRE_ROWS_MAX);
const _: () = assert!(repos::BATCH_MAX <= repos::PUSHED_TASKS_MAX);
// Settings that come into force change their repository, and two rows of the audit log.
const _: () = assert!(consent::SETTLED_MAX * 3 + 12 <= FIRE_ROWS_MAX);
