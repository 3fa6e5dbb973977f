//! Bytes that were written once must stay readable forever.
//!
//! `tests/golden/` holds, for each state version, a log with its commands, the state that results
//! from it, and every answer as it is recorded. A program that reads or writes any of them
//! differently cannot share a cluster with the others. So a new command adds lines, but no line
//! ever changes. `UPDATE_GOLDENFILES=1` writes the files.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use nexus_domain::command::mail::MailCommand;
use nexus_domain::command::meetings::{Approver, Mode};
use nexus_domain::command::tasks::{TaskCommand, TaskStatus};
use nexus_domain::command::{
    ChatCommand, ClusterCommand, Command, ConversationCommand, DocumentCommand, PauseCommand,
    ProjectCommand, RetentionCommand, SystemCommand,
};
use nexus_domain::rejection::EntityKind;
use nexus_domain::reply::IdRange;
use nexus_domain::{
    KeyRange, MemoryStore, NodeId, Read, Rejection, Reply, Store, TaskId, codec, digest,
    invariants, testing,
};

use crate::logs::{self, Log};

/// Returns a number for each command; a new one must be added here, and to a log.
fn number(command: &Command) -> usize {
    match command {
        Command::Cluster(command) => cluster_number(command),
        Command::System(SystemCommand::Started { .. }) => 1,
        Command::System(SystemCommand::ClockStep { .. }) => 2,
        Command::System(SystemCommand::Upgrade { .. }) => 3,
        Command::System(SystemCommand::Fire { .. }) => 4,
        Command::Conversation(ConversationCommand::Register { .. }) => 12,
        Command::Conversation(ConversationCommand::Transition { .. }) => 13,
        Command::Conversation(ConversationCommand::SetProfile { .. }) => 14,
        Command::Chat(ChatCommand::Send { .. }) => 15,
        Command::Chat(ChatCommand::Take { .. }) => 16,
        Command::Project(ProjectCommand::Sync { .. }) => 18,
        Command::Project(ProjectCommand::Update { .. }) => 19,
        Command::Project(ProjectCommand::Rename { .. }) => 20,
        Command::Project(ProjectCommand::Delete { .. }) => 21,
        Command::Project(ProjectCommand::PutAsset { .. }) => 22,
        Command::Project(ProjectCommand::DeleteAsset { .. }) => 23,
        Command::Project(ProjectCommand::BeginUpload { .. }) => 24,
        Command::Project(ProjectCommand::UploadChunk { .. }) => 25,
        Command::Project(ProjectCommand::CommitAsset { .. }) => 26,
        Command::Project(ProjectCommand::AbandonUpload { .. }) => 27,
        Command::Project(ProjectCommand::SetQuota { .. }) => 28,
        Command::Document(DocumentCommand::Sync { .. }) => 29,
        Command::Document(DocumentCommand::Delete { .. }) => 30,
        Command::Document(DocumentCommand::SetStrategy { .. }) => 31,
        Command::Task(TaskCommand::Create { .. }) => 32,
        Command::Task(TaskCommand::Update { .. }) => 33,
        Command::Task(TaskCommand::Cancel { .. }) => 34,
        Command::Mail(MailCommand::Send { .. }) => 35,
        Command::Mail(MailCommand::Reply { .. }) => 36,
        Command::Mail(MailCommand::Take { .. }) => 37,
        Command::Conversation(ConversationCommand::Report { .. }) => 38,
        Command::Conversation(ConversationCommand::Listen { .. }) => 39,
        Command::Conversation(ConversationCommand::Nodes { .. }) => 40,
        Command::Chat(ChatCommand::Prune { .. }) => 41,
        Command::Chat(ChatCommand::Clear) => 42,
        Command::Meeting(command) => logs::meetings::number(command),
        Command::Mail(MailCommand::Broadcast { .. }) => 2_102,
        Command::Mail(MailCommand::MarkRead { .. }) => 4_800,
        Command::Mail(MailCommand::Unanswered { .. }) => 5_100,
        Command::Conversation(ConversationCommand::Appear { .. }) => 5_600,
        Command::Conversation(ConversationCommand::Replace { .. }) => 5_601,
        Command::Conversation(ConversationCommand::SetTurnLimit { .. }) => 5_602,
        Command::Mail(MailCommand::MarkShown { .. }) => 5_603,
        Command::Mail(MailCommand::Prompted { .. }) => 5_604,
        Command::Pause(PauseCommand::Pause) => 5_700,
        Command::Pause(PauseCommand::Resume) => 5_701,
        Command::Retention(RetentionCommand::Set(_)) => 2_103,
        Command::Retention(RetentionCommand::CleanUp) => 2_104,
        Command::Revise(_) => COMMANDS - 1,
        Command::Agents(command) => COMMANDS - 5 - logs::v4::number(command),
        Command::Room(command) => COMMANDS + logs::v5::room(command),
        Command::Board(command) => COMMANDS + logs::v5::board(command),
        Command::Decision(command) => COMMANDS + logs::v5::decision(command),
        Command::Reminder(command) => COMMANDS + logs::v5::reminder(command),
        Command::Principle(command) => COMMANDS + logs::v5::principle(command),
        Command::Bus(command) => COMMANDS + logs::v5::COMMANDS + logs::bus::number(command),
        Command::Repo(command) => COMMANDS_BEFORE_9 + logs::repos::number(command),
        Command::Notification(command) => COMMANDS_BEFORE_10 + logs::notifications::number(command),
        Command::Profile(command) => 2_000 + logs::profiles::number(command),
        Command::Consent(command) => 2_300 + logs::v16::number(command),
        Command::Token(command) => FIRST_TOKEN_NUMBER + logs::tokens::number(command),
    }
}

fn cluster_number(command: &ClusterCommand) -> usize {
    match command {
        ClusterCommand::Found { .. } => 0,
        ClusterCommand::Invite { .. } => 5,
        ClusterCommand::Withdraw { .. } => 6,
        ClusterCommand::Admit { .. } => 7,
        ClusterCommand::Describe { .. } => 8,
        ClusterCommand::Remove { .. } => 9,
        ClusterCommand::SetTiming { .. } => 10,
        ClusterCommand::Burn { .. } => 11,
        ClusterCommand::Voters { .. } => 17,
        ClusterCommand::Appoint { .. } => COMMANDS - 4,
        ClusterCommand::HoldKey { .. } => COMMANDS - 3,
        ClusterCommand::ReplaceAuthority { .. } => COMMANDS - 2,
        ClusterCommand::InviteReusable { .. } => usize::MAX - 1,
        ClusterCommand::Expire { .. } => usize::MAX,
        ClusterCommand::ClaimOwner { .. } => 5_000,
        ClusterCommand::SetOwner { .. } => 5_001,
        ClusterCommand::RemoveLost { .. } => 5_002,
        ClusterCommand::SetAway { .. } => 5_003,
        ClusterCommand::BeginTrip { .. } => 5_004,
        ClusterCommand::SetAlwaysOn { .. } => 5_005,
        ClusterCommand::ShareOwner { .. } => 5_006,
        ClusterCommand::MergePerson { .. } => 5_007,
    }
}

/// The number of commands, not counting those of teams.
const COMMANDS: usize = 47 + logs::meetings::COMMANDS + logs::v4::COMMANDS;
/// The number of commands in the families that are older than state version 9.
const COMMANDS_BEFORE_9: usize = COMMANDS + logs::v5::COMMANDS + logs::bus::COMMANDS;
/// The number of commands in the families that are older than state version 10.
const COMMANDS_BEFORE_10: usize = COMMANDS_BEFORE_9 + logs::repos::COMMANDS;
/// The number of the first token command, far above those of other families.
const FIRST_TOKEN_NUMBER: usize = 1_900;

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").unwrap();
        text
    })
}

fn bytes(hex: &str) -> Vec<u8> {
    let digit = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    (0..hex.len()).step_by(2).map(digit).collect()
}

/// Compares lines with a golden file, or writes it.
fn golden(file: &str, lines: &[String]) -> String {
    let package = std::env::var_os("CARGO_MANIFEST_DIR").unwrap();
    let path = std::path::Path::new(&package).join("tests/golden").join(file);
    let seen = lines.join("\n") + "\n";
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, &seen).unwrap();
    }
    let known = std::fs::read_to_string(&path).unwrap();
    assert_eq!(known, seen, "{file} differs: bytes that are in use must not change");
    known
}

fn dump(store: &MemoryStore) -> Vec<String> {
    store.rows().map(|(key, value)| format!("{} {}", hex(key), hex(value))).collect()
}

#[test]
fn every_command_keeps_its_bytes() {
    let mut covered = BTreeSet::new();
    for Log { prefix, entries, shared } in logs::all() {
        covered.extend(entries.iter().map(|entry| number(&entry.proposal.command)));
        let own = &entries[shared..];
        let lines: Vec<_> = own
            .iter()
            .map(|entry| {
                let bytes = codec::encode_entry(&entry.stamp, &entry.proposal);
                format!("{} {} {}", entry.index, entry.proposal.command.kind(), hex(&bytes))
            })
            .collect();
        for (line, entry) in golden(&format!("{prefix}log.hex"), &lines).lines().zip(own) {
            let bytes = bytes(line.rsplit(' ').next().unwrap());
            assert_eq!(codec::decode_entry(entry.index, &bytes).as_ref(), Ok(entry));
        }
    }
    assert_eq!(
        covered.len(),
        COMMANDS_BEFORE_10
            + logs::notifications::COMMANDS
            + logs::nodes::COMMANDS
            + logs::compat::COMMANDS
            + logs::profiles::COMMANDS
            + logs::tokens::COMMANDS
            + logs::v14::COMMANDS
            + logs::v16::COMMANDS
            + logs::v17::COMMANDS
            + logs::v20::COMMANDS
            + logs::v21::COMMANDS
            + logs::v22::COMMANDS
            + logs::v23::COMMANDS
            + logs::v24::COMMANDS
            + logs::v25::COMMANDS
            + logs::v26::COMMANDS
            + logs::v27::COMMANDS,
        "a command is missing in the logs: {covered:?}"
    );
}

/// A refused command would pin its bytes, but not the rows and texts that it stands for.
#[test]
fn every_command_of_these_logs_succeeds() {
    for log in [
        logs::compat::log(),
        logs::repos::log(),
        logs::repos::log_v10(),
        logs::profiles::log(),
        logs::v12::log(),
        logs::v15::log(),
    ] {
        let mut store = MemoryStore::default();
        for entry in log {
            let outcomes = testing::apply_batch(&mut store, std::slice::from_ref(&entry)).unwrap();
            assert!(outcomes[0].is_ok(), "{entry:?}: {outcomes:?}");
        }
    }
}

#[test]
fn every_row_keeps_its_bytes() {
    let tables: BTreeSet<_> = logs::all().iter().flat_map(rows_keep_their_bytes).collect();
    let first = [
        0x01, 0x02, 0x03, 0x04, 0x05, 0x06, 0x07, 0x08, 0x0e, 0x0f, 0x10, 0x11, 0x12, 0x13, 0x14,
        0x18, 0x19, 0x1a, 0x1b, 0x1c, 0x1d, 0x1e, 0x1f, 0x20, 0x21, 0x22, 0x23, 0x24, 0x25, 0x28,
        0x29, 0x2a,
    ];
    let all: BTreeSet<_> = first
        .into_iter()
        .chain(0x30..0x40)
        .chain(0x40..0x4c)
        .chain(0x4f..0x5d)
        .chain(0x60..0x65)
        .chain(0x68..0x6f)
        .chain(0x70..0x80)
        .chain(0x80..0x85)
        .chain(0x90..0x93)
        .chain(0x9e..0xa6)
        .chain([0x09, 0x5e, 0x98, 0x99, 0xb8, 0xb9])
        .collect();
    assert_eq!(tables, all, "every table is filled");
}

/// Compares the answers to a log and the resulting rows with their golden files; returns which
/// tables it fills.
fn rows_keep_their_bytes(log: &Log) -> BTreeSet<u8> {
    let Log { prefix, entries, shared } = log;
    let mut store = MemoryStore::default();
    let mut outcomes = Vec::new();
    for batch in testing::batches(entries, 0) {
        outcomes.extend(testing::apply_batch(&mut store, batch).unwrap());
    }
    let lines: Vec<_> =
        outcomes.iter().skip(*shared).map(|outcome| format!("{outcome:?}")).collect();
    golden(&format!("{prefix}answers.txt"), &lines);
    let known = golden(&format!("{prefix}rows.hex"), &dump(&store));
    // The file contains a state with which this binary can continue.
    let mut loaded = MemoryStore::default();
    for line in known.lines() {
        let (key, value) = line.split_once(' ').unwrap();
        loaded.put(&bytes(key), bytes(value)).unwrap();
    }
    assert_eq!(invariants::check(&loaded).unwrap(), Vec::<String>::new());
    assert_eq!(digest::read(&loaded).unwrap(), digest::recompute(&loaded).unwrap());
    (1..=255u8)
        .filter(|table| {
            loaded.scan(KeyRange::prefix(&[*table]), nexus_domain::Direction::Forward).count() > 0
        })
        .collect()
}

/// Returns one of each reply.
fn replies() -> [Reply; 16] {
    let text = || String::from("x");
    let range = IdRange { after: 3, upto: 300 };
    let mode = Mode::Async;
    let approver = Approver::Optional;
    [
        Reply::Done,
        Reply::Admitted { node: NodeId(12), name: text() },
        Reply::Registered { name: text(), from: NodeId(1) },
        Reply::Posted { id: 70_000 },
        Reply::Taken { again: IdRange::default(), fresh: range, first: true },
        Reply::Fired { changed: 7 },
        Reply::Named { name: text() },
        Reply::Uploading { upload: 70_000, next: 3 },
        Reply::Meeting { id: text() },
        Reply::PostedIn { meeting: text(), id: 300 },
        Reply::Joined { mode, approver, again: true, decision: 300 },
        Reply::Stanced { draft: 3, counted: true, decision: 300 },
        Reply::Sent { id: 300, to: text() },
        Reply::Task {
            id: TaskId(7),
            status: TaskStatus::Running,
            updated_at: 70_000,
            same_target: None,
        },
        Reply::Task {
            id: TaskId(7),
            status: TaskStatus::Failed,
            updated_at: 1,
            same_target: Some(TaskId(300)),
        },
        Reply::Pruned { removed: 300, remaining: 7 },
    ]
}

/// Returns one of each reply that came with state version 2.
fn second_replies() -> [Reply; 2] {
    let again = IdRange::default();
    let fresh = IdRange { after: 3, upto: 300 };
    [
        Reply::Replaced { at: 70_000, by: "x".into() },
        Reply::TakenWithGap { again, fresh, pruned: 7 },
    ]
}

/// Returns one of each refusal that came with state version 2.
fn second_refusals() -> [Rejection; 2] {
    [Some(70_000), None].map(|updated_at| Rejection::TextChanged { updated_at, by: "x".into() })
}

/// Returns one of each refusal, and one for each kind of thing that may not exist.
fn refusals() -> Vec<Rejection> {
    let text = || String::from("x");
    let mut all = vec![
        Rejection::VersionTooNew { needs: 2, has: 1 },
        Rejection::RequestExpired,
        Rejection::RequestReused,
        Rejection::TooManyRequests { limit: 1_000 },
        Rejection::NotHere { home: NodeId(12) },
        Rejection::TooLate,
        Rejection::Invalid { field: text(), rule: text() },
        Rejection::Conflict { what: text() },
        Rejection::Forbidden { what: text() },
        Rejection::Impossible { what: text() },
        Rejection::Busy { what: text() },
        Rejection::TaskChanged {
            task: TaskId(7),
            status: TaskStatus::Cancelled,
            updated_at: 70_000,
            by: text(),
            by_name: text(),
        },
        Rejection::Full { what: text() },
    ];
    let things = [
        EntityKind::Node,
        EntityKind::Invite,
        EntityKind::Conversation,
        EntityKind::Message,
        EntityKind::Sender,
        EntityKind::Meeting,
        EntityKind::Proposal,
        EntityKind::Task,
        EntityKind::Project,
        EntityKind::Asset,
        EntityKind::Upload,
        EntityKind::Document,
    ];
    all.extend(things.map(|thing| Rejection::NotFound { id: text(), thing: Some(thing) }));
    all
}

#[test]
fn every_answer_keeps_its_bytes() {
    answers_keep_their_bytes("v1/values.hex", &replies(), &refusals());
    answers_keep_their_bytes("v2/values.hex", &second_replies(), &second_refusals());
    answers_keep_their_bytes("v5/values.hex", &logs::v5::replies(), &logs::v5::refusals());
    answers_keep_their_bytes(
        "v11/compat-values.hex",
        &[Reply::Broadcast { id: 300, recipients: 7 }],
        &[],
    );
    answers_keep_their_bytes("v9/values.hex", &logs::repos::replies(), &logs::repos::refusals());
}

fn answers_keep_their_bytes(file: &str, replies: &[Reply], refusals: &[Rejection]) {
    let mut lines = Vec::new();
    for reply in replies {
        let bytes = codec::encode_value(reply);
        assert_eq!(codec::decode_value::<Reply>(b"", &bytes).as_ref(), Ok(reply));
        lines.push(format!("{reply:?} = {}", hex(&bytes)));
    }
    for refusal in refusals {
        let bytes = codec::encode_value(refusal);
        assert_eq!(codec::decode_value::<Rejection>(b"", &bytes).as_ref(), Ok(refusal));
        lines.push(format!("{refusal:?} = {}", hex(&bytes)));
    }
    golden(file, &lines);
}

/// Records of answers outlive the program that wrote them.
#[test]
fn answers_of_older_binaries_decode() {
    let missing = codec::decode_value::<Rejection>(b"", b"\x01\x82\x07\x81\x61x").unwrap();
    assert_eq!(missing, Rejection::NotFound { id: "x".into(), thing: None });
    let joined = codec::decode_value::<Reply>(b"", b"\x01\x82\x0e\x83\x01\x01\xf5").unwrap();
    assert!(matches!(joined, Reply::Joined { again: true, decision: 0, .. }), "{joined:?}");
}

#[test]
fn newer_and_damaged_bytes_are_told_apart() {
    let entry = logs::all()[0].entries[1].clone();
    let bytes = codec::encode_entry(&entry.stamp, &entry.proposal);
    let mut newer = bytes;
    newer[0] = 2;
    assert_eq!(codec::decode_entry(3, &newer), Err(codec::DecodeError::TooNew));
    let mut proposal = entry.proposal;
    proposal.version = nexus_domain::SUPPORTED + 1;
    let newer = codec::encode_proposal(&proposal);
    assert_eq!(codec::decode_proposal(&newer), Err(codec::DecodeError::TooNew));
    assert_eq!(codec::decode_proposal(&[]), Err(codec::DecodeError::Malformed));
    assert_eq!(codec::decode_proposal(&[0]), Err(codec::DecodeError::Malformed));
    let long = vec![1; nexus_domain::limits::ENTRY_BYTES_MAX + 1];
    assert_eq!(codec::decode_proposal(&long), Err(codec::DecodeError::TooLarge));
    // A variant that this binary does not know, in a proposal of a newer version.
    let mut unknown = newer;
    unknown.extend_from_slice(&[0x82, 0x18, 0x63, 0x80]);
    assert_eq!(codec::decode_proposal(&unknown), Err(codec::DecodeError::TooNew));
}
