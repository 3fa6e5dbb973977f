//! Every bound of the contract, with its reason.
//!
//! The state machine has some of them too. Their comments name its constant in parentheses
//! (`raft/domain/src/protocol/limits.rs`), and `tests/contract/limits.rs` checks that the values
//! match.

/// Characters of a chat message or direct message: as much as a model can use at once
/// (`TEXT_CHARS_MAX`).
pub const MESSAGE_CHARS_MAX: u32 = 32_000;
/// Messages that one `read_messages` returns at most (`READ_MESSAGES_MAX`).
pub const MESSAGES_MAX: u32 = 500;
/// Messages that one `read_messages` returns by default.
pub const MESSAGES_DEFAULT: u32 = 10;
/// Direct messages that one `read` returns at most (`MAIL_READ_MAX`).
pub const MAIL_MAX: u32 = 50;
/// Direct messages that one `read` returns by default.
pub const MAIL_DEFAULT: u32 = 10;
/// The longest wait of one `read`. Most MCP SDKs end a tool call after 60 seconds.
pub const READ_WAIT_SECONDS_MAX: u32 = 50;
/// The time for which every known client waits for a result. A later one may be lost.
pub const CLIENT_PATIENCE_MIN: std::time::Duration = std::time::Duration::from_millis(2_500);
/// The wait that nexus advises, which also leaves time for an election at its end.
pub const READ_WAIT_SECONDS_ADVISED: u32 = 45;
/// Events that one `list_events` returns at most (`EVENTS_LIST_MAX`).
pub const EVENTS_MAX: u32 = 500;
/// The number of ended runs that a machine keeps.
pub const ENDED_RUNS_MAX: usize = 50;
/// The size at which a machine's audit file is rotated. One older file is kept.
pub const AUDIT_FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Events that one `list_events` returns by default.
pub const EVENTS_DEFAULT: u32 = 20;
/// Bytes of one result for a model, as JSON; a single item may have half as many again. Codex shows
/// its model 48,000 bytes and cuts the middle out of what is longer. Claude Code shows 50,000
/// characters, and of what is longer only the beginning.
pub const MODEL_RESULT_BYTES_MAX: u32 = 30_000;
/// Characters of a conversation's name: it is shown in lists and typed as an address
/// (`NAME_CHARS_MAX`).
pub const NAME_CHARS_MAX: u32 = 48;
/// Characters of a conversation's note: it fits on one line of a list (`NOTE_CHARS_MAX`).
pub const NOTE_CHARS_MAX: u32 = 200;
/// Characters of a conversation's title: it fits on one line of a list (`TITLE_CHARS_MAX`).
pub const TITLE_CHARS_MAX: u32 = 80;
/// Characters of any id given as an argument: nexus makes no longer ones (`ACTOR_ID_BYTES_MAX`).
pub const ID_CHARS_MAX: u32 = 200;
/// Characters of an event's action given as a filter.
pub const ACTION_CHARS_MAX: u32 = 64;

/// Characters of a meeting's topic: it fits on one line of a notice (`TOPIC_CHARS_MAX`).
pub const TOPIC_CHARS_MAX: u32 = 200;

/// Characters of a meeting's question, which is part of every prompt.
pub const QUESTION_CHARS_MAX: u32 = 4_000;

/// Members that one call invites or removes, so that its log entry stays small.
pub const INVITEES_MAX: u32 = 16;
/// Characters of a meeting's summary: a list shows up to 200 of them, and longer minutes belong in
/// a document (`SUMMARY_CHARS_MAX`).
pub const SUMMARY_CHARS_MAX: u32 = 8_000;
/// Characters of the note with a stance: it is posted, and shown whenever somebody reads the
/// proposal (`STANCE_NOTE_CHARS_MAX`).
pub const STANCE_NOTE_CHARS_MAX: u32 = 2_000;
/// Meetings that one `list_meetings` returns at most (`MEETINGS_LIST_MAX`).
pub const MEETINGS_MAX: u32 = 200;
/// Meetings that one `list_meetings` returns by default.
pub const MEETINGS_DEFAULT: u32 = 20;

/// Characters of a task's title: one line of a list (`TASK_TITLE_CHARS_MAX`).
pub const TASK_TITLE_CHARS_MAX: u32 = 200;
/// Bytes of a task's metadata as JSON: a list of 500 tasks still fits into one result
/// (`TASK_METADATA_BYTES_MAX`).
pub const TASK_METADATA_BYTES_MAX: u32 = 16 * 1024;
/// Bytes of a task's target, which is part of a database key (`TASK_TARGET_BYTES_MAX`).
pub const TASK_TARGET_BYTES_MAX: u32 = 512;
/// Bytes of the address of a task's result: all programs accept URLs of this length
/// (`TASK_URI_BYTES_MAX`).
pub const TASK_URI_BYTES_MAX: u32 = 2_048;
/// Bytes of a task's error message (`TASK_ERROR_BYTES_MAX`).
pub const TASK_ERROR_BYTES_MAX: u32 = 8 * 1024;
/// The longest time to live of a task in milliseconds, 366 days: nobody plans further ahead
/// (`TASK_TTL_TICKS_MAX`).
pub const TASK_TTL_MILLIS_MAX: u64 = 366 * 24 * 60 * 60 * 1000;
/// Tasks that one `list_tasks` returns at most (`TASKS_LIST_MAX`).
pub const TASKS_MAX: u32 = 500;
/// Tasks that one `list_tasks` returns by default.
pub const TASKS_DEFAULT: u32 = 50;

/// Characters of the id of a project or document: it is part of paths (`PROJECT_ID_BYTES_MAX`).
pub const PROJECT_ID_CHARS_MAX: u32 = 128;
/// Characters of a project's name: it fits on one line of a list (`PROJECT_NAME_CHARS_MAX`).
pub const PROJECT_NAME_CHARS_MAX: u32 = 200;
/// Characters of a project's description, which every search looks through
/// (`DESCRIPTION_CHARS_MAX`).
pub const DESCRIPTION_CHARS_MAX: u32 = 2_000;
/// Characters of any other text of a manifest: enough for any URL that browsers accept
/// (`MANIFEST_TEXT_CHARS_MAX`).
pub const MANIFEST_TEXT_CHARS_MAX: u32 = 2_000;
/// Items of a list in a manifest: all of them go into one log entry (`MANIFEST_ITEMS_MAX`).
pub const MANIFEST_ITEMS_MAX: u32 = 1_000;
/// Characters of a version or version constraint in a manifest (`VERSION_CHARS_MAX`).
pub const VERSION_CHARS_MAX: u32 = 100;
/// Projects that one search returns at most (`SEARCH_LIST_MAX`).
pub const SEARCH_MAX: u32 = 200;
/// Projects that one search returns by default.
pub const SEARCH_DEFAULT: u32 = 10;
/// Characters of a search query: no name or id is longer, and a part of a description is enough.
pub const QUERY_CHARS_MAX: u32 = 200;
/// Bytes of an asset's file name: file systems accept this length (`ASSET_NAME_BYTES_MAX`).
pub const ASSET_NAME_BYTES_MAX: u32 = 200;
/// Characters of base64 in one call, for 3 MiB of a file. Larger files are streamed, so that they
/// are never in memory as a whole.
pub const BASE64_CHARS_MAX: u32 = 4 * 1024 * 1024;

/// Bytes of an asset, however it is sent (`ASSET_BYTES_MAX`).
pub const ASSET_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Receipts in one list (`RECEIPTS_LIST_MAX`).
pub const RECEIPTS_MAX: u32 = 200;
/// Receipts in one list unless the caller says otherwise.
pub const RECEIPTS_DEFAULT: u32 = 20;

/// Bytes of a document, of a project's notes and of the strategy: each is returned in one result.
/// Anything larger belongs in an asset (`TEXT_BYTES_MAX`).
pub const DOCUMENT_BYTES_MAX: u32 = 1024 * 1024;
/// Characters of a document's title: it fits on one line of a list (`DOCUMENT_TITLE_CHARS_MAX`).
pub const DOCUMENT_TITLE_CHARS_MAX: u32 = 200;

/// Characters of a prompt for a coding agent: as many as all systems take as one argument of a
/// program.
pub const PROMPT_CHARS_MAX: u32 = 20_000;
/// Characters of the path of a folder.
pub const FOLDER_CHARS_MAX: u32 = 1_000;
/// Sessions or runs in one list of coding agents.
pub const CODING_LIST_MAX: u32 = 200;

/// Bytes of the body of a call: enough for the largest file in base64 or for the longest document
/// with every character escaped (two bytes become six), plus the rest of the call. A larger body is
/// refused before it is read.
pub const CALL_BYTES_MAX: usize = 6 * 1024 * 1024;
/// Bytes of any other body, which has only names and numbers.
pub const BODY_BYTES_MAX: usize = 1024 * 1024;

/// The pattern of a conversation's name.
pub const NAME_PATTERN: &str = "^[A-Za-z0-9._@#-]+$";
/// The pattern of an id made by nexus or a client, or of a name given as an address.
pub const ID_PATTERN: &str = "^[A-Za-z0-9._:@#+=~-]+$";
/// The pattern of the id of a project or document.
pub const PROJECT_ID_PATTERN: &str = "^[A-Za-z0-9._-]+$";

/// Violations that one error names. The rest are only counted.
pub const VIOLATIONS_SHOWN_MAX: usize = 5;

/// Characters of the comment on a board action, a reminder or a decision.
pub const REMARK_CHARS_MAX: u32 = 2_000;
/// Characters of a criterion, a question or an option.
pub const LINE_CHARS_MAX: u32 = 300;
/// Characters of output in evidence.
pub const OUTPUT_CHARS_MAX: u32 = 8_000;
/// Bytes of a submitted diff.
pub const DIFF_BYTES_MAX: u32 = 65_536;
/// Criteria of a task.
pub const CRITERIA_MAX: u32 = 20;
/// Labels that a task needs.
pub const LABELS_MAX: u32 = 16;
/// Characters of a label.
pub const LABEL_CHARS_MAX: u32 = 32;
/// Dependencies of a task.
pub const DEPENDENCIES_MAX: u32 = 16;
/// Subtasks of one plan.
pub const SUBTASKS_MAX: u32 = 50;
/// Files that evidence names.
pub const FILES_MAX: u32 = 100;
/// Options of a decision.
pub const OPTIONS_MAX: u32 = 10;
