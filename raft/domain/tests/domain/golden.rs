//! The encodings of commands, rows and answers.
//!
//! `tests/golden/` has an example of every command, table and answer, and a hash of each log that
//! they come from. `UPDATE_GOLDENFILES=1` writes the files. A changed line needs a new state
//! version, and `migrate` must still read the old bytes.

use std::collections::{BTreeMap, BTreeSet};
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
use nexus_domain::{MemoryStore, NodeId, Rejection, Reply, TaskId, codec, invariants, testing};
use sha2::{Digest as _, Sha256};

use crate::logs;

/// Returns a number for each command; a new one must be added here, and to a log.
fn number(command: &Command) -> usize {
    match command {
        Command::Cluster(command) => cluster_number(command),
        Command::System(SystemCommand::Started { .. }) => 1,
        Command::System(SystemCommand::ClockStep { .. }) => 2,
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
        Command::Mail(MailCommand::MarkSeen { .. }) => 9_500,
        Command::Mail(MailCommand::Delete { .. }) => 9_501,
        Command::Mail(MailCommand::SendSealed(_)) => 9_502,
        Command::Mail(MailCommand::Reseal { .. }) => 9_503,
        Command::Pause(PauseCommand::Pause) => 5_700,
        Command::Pause(PauseCommand::Resume) => 5_701,
        Command::Retention(RetentionCommand::Set(_)) => 2_103,
        Command::Retention(RetentionCommand::CleanUp) => 2_104,
        Command::Revise(_) => COMMANDS - 1,
        Command::Agents(command) => COMMANDS - 5 - logs::agents::number(command),
        Command::Room(command) => COMMANDS + logs::team::room(command),
        Command::Board(command) => COMMANDS + logs::team::board(command),
        Command::Decision(command) => COMMANDS + logs::team::decision(command),
        Command::Reminder(command) => COMMANDS + logs::team::reminder(command),
        Command::Principle(command) => COMMANDS + logs::team::principle(command),
        Command::Bus(command) => COMMANDS + logs::team::COMMANDS + logs::bus::number(command),
        Command::Repo(command) => BEFORE_REPOS + logs::repos::number(command),
        Command::Notification(command) => {
            BEFORE_NOTIFICATIONS + logs::notifications::number(command)
        }
        Command::Profile(command) => 2_000 + logs::profiles::number(command),
        Command::Consent(command) => 2_300 + logs::approvers::number(command),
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
        ClusterCommand::UpdateKeys(_) => 5_096,
        ClusterCommand::ClaimOwner { .. } => 5_000,
        ClusterCommand::SetOwner { .. } => 5_001,
        ClusterCommand::RemoveLost { .. } => 5_002,
        ClusterCommand::EndTrip => 5_003,
        ClusterCommand::BeginTrip { .. } => 5_004,
        ClusterCommand::SetAlwaysOn { .. } => 5_005,
        ClusterCommand::ShareOwner { .. } => 5_006,
    }
}

/// The number of commands, not counting those of teams.
const COMMANDS: usize = 47 + logs::meetings::COMMANDS + logs::agents::COMMANDS;
/// The number of commands in the families that are numbered before repositories.
const BEFORE_REPOS: usize = COMMANDS + logs::team::COMMANDS + logs::bus::COMMANDS;
/// The number of commands in the families that are numbered before notifications.
const BEFORE_NOTIFICATIONS: usize = BEFORE_REPOS + logs::repos::COMMANDS;
/// The count of numbers that belonged to retired commands.
const UNUSED_NUMBERS: usize = 8;
/// The number of the first token command, far above those of other families.
const FIRST_TOKEN_NUMBER: usize = 1_900;

/// The length up to which a longer row is a better example of its table.
const LINE_BYTES_MAX: usize = 2_000;

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").unwrap();
        text
    })
}

/// Compares lines with a golden file, or writes it.
pub(crate) fn golden(file: &str, lines: &[String]) {
    let path = crate::tests_folder().join("golden").join(file);
    let seen = lines.join("\n") + "\n";
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(&path, &seen).unwrap();
    }
    let known = std::fs::read_to_string(&path).unwrap();
    let first = known.lines().zip(seen.lines()).find(|(known, seen)| known != seen);
    assert!(known == seen, "{file} differs, so read ops/docs/dev/state-versions.md: {first:#?}");
}

/// Returns the start of a hash, in hexadecimal digits.
pub(crate) fn short(hash: Sha256) -> String {
    hex(hash.finalize().split_at(8).0)
}

#[test]
fn every_command_keeps_its_bytes() {
    let mut covered = BTreeMap::new();
    for entry in logs::all().into_iter().flat_map(|(_, log)| log) {
        let bytes = codec::encode_entry(&entry.stamp, &entry.proposal);
        assert_eq!(codec::decode_entry(entry.index, &bytes).as_ref(), Ok(&entry));
        let command = entry.proposal.command;
        let line = format!("{} {}", command.kind(), hex(&codec::encode_value(&command)));
        covered.entry(number(&command)).or_insert(line);
    }
    golden("commands.hex", &Vec::from_iter(covered.values().cloned()));

    assert_eq!(
        covered.len(),
        BEFORE_NOTIFICATIONS - UNUSED_NUMBERS
            + logs::notifications::COMMANDS
            + logs::nodes::COMMANDS
            + logs::broadcasts::COMMANDS
            + logs::profiles::COMMANDS
            + logs::tokens::COMMANDS
            + logs::moderation::COMMANDS
            + logs::approvers::COMMANDS
            + logs::plans::COMMANDS
            + logs::ownership::COMMANDS
            + logs::answers::COMMANDS
            + logs::reviews::COMMANDS
            + logs::placement::COMMANDS
            + logs::idle_runs::COMMANDS
            + logs::keys::COMMANDS
            + logs::votes::COMMANDS
            + logs::peers::COMMANDS
            + logs::pausing::COMMANDS,
        "a command is missing in the logs: {:?}",
        covered.keys()
    );
}

/// A refused command would pin its bytes, but not the rows and texts that it stands for.
#[test]
fn every_command_of_these_logs_succeeds() {
    for log in [
        logs::broadcasts::log(),
        logs::repos::log(),
        logs::repos::checks_log(),
        logs::profiles::log(),
        logs::own_meetings::log(),
        logs::changes::log(),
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
    let mut longest = BTreeMap::<u8, String>::new();
    let mut hashes = Vec::new();
    for (name, log) in logs::all() {
        let mut store = MemoryStore::default();
        let mut hash = Sha256::new();
        for batch in testing::batches(&log, 0) {
            let outcomes = testing::apply_batch(&mut store, batch).unwrap();
            for (entry, outcome) in batch.iter().zip(outcomes) {
                hash.update(codec::encode_entry(&entry.stamp, &entry.proposal));
                hash.update(outcome.as_ref().map_or_else(codec::encode_value, codec::encode_value));
                if let Err(refusal) = outcome {
                    hashes.push(format!("{name} {}: {refusal}", entry.proposal.command.kind()));
                }
            }
        }
        assert_eq!(invariants::check(&store).unwrap(), [""; 0], "{name}");

        for (key, value) in store.rows() {
            let line = format!("{} {}", hex(key), hex(value));
            hash.update(&line);
            let known = longest.entry(key[0]).or_default();
            if known.is_empty() || (known.len()..LINE_BYTES_MAX).contains(&line.len()) {
                *known = line;
            }
        }
        hashes.push(format!("{name} {}", short(hash)));
    }
    golden("rows.hex", &Vec::from_iter(longest.values().cloned()));
    golden("logs.txt", &hashes);

    // Only a conversion writes the tables 0x0a and 0xa6. No log nearly fills a store (0xf1).
    let tables: BTreeSet<u8> = longest.into_keys().collect();
    let first = [
        0x01, 0x02, 0x03, 0x04, 0x05, 0x06, 0x07, 0x08, 0x0e, 0x0f, 0x10, 0x11, 0x12, 0x13, 0x14,
        0x18, 0x19, 0x1a, 0x1b, 0x1c, 0x1d, 0x1e, 0x1f, 0x20, 0x21, 0x22, 0x23, 0x24, 0x25, 0x28,
        0x29, 0x2a,
    ];
    let all: BTreeSet<_> = first
        .into_iter()
        .chain(0x30..0x40)
        .chain(0x40..0x4c)
        .chain(0x50..0x5d)
        .chain(0x60..0x65)
        .chain(0x68..0x6f)
        .chain(0x70..0x80)
        .chain(0x80..0x85)
        .chain(0x90..0x93)
        .chain(0x9e..0xa6)
        .chain(0xb0..0xb3)
        .chain(0xc0..0xc3)
        .chain(0xc4..0xc8)
        .chain(0xd0..0xd6)
        .chain(0xd7..0xda)
        .chain(0xf2..0xf6)
        .chain([0x09, 0x5e, 0x98, 0x99, 0xac, 0xb8, 0xb9, 0xe0, 0xf0])
        .collect();
    assert_eq!(tables, all, "every table is filled");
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

/// Returns one of each reply about revisions.
fn second_replies() -> [Reply; 2] {
    let again = IdRange::default();
    let fresh = IdRange { after: 3, upto: 300 };
    [
        Reply::Replaced { at: 70_000, by: "x".into() },
        Reply::TakenWithGap { again, fresh, pruned: 7 },
    ]
}

/// Returns one of each refusal about revisions.
fn second_refusals() -> [Rejection; 2] {
    [Some(70_000), None].map(|updated_at| Rejection::TextChanged { updated_at, by: "x".into() })
}

/// Returns one of each refusal, and one for each kind of thing that may not exist.
fn refusals() -> Vec<Rejection> {
    let text = || String::from("x");
    let mut all = vec![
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
    let mut replies = Vec::from(replies());
    replies.extend(second_replies());
    replies.extend(logs::team::replies());
    replies.extend(logs::repos::replies());
    replies.push(Reply::Broadcast { id: 300, recipients: 7 });
    let mut refusals = refusals();
    refusals.extend(second_refusals());
    refusals.extend(logs::team::refusals());
    refusals.extend(logs::repos::refusals());

    let mut lines = Vec::new();
    for reply in &replies {
        let bytes = codec::encode_value(reply);
        assert_eq!(codec::decode_value::<Reply>(b"", &bytes).as_ref(), Ok(reply));
        lines.push(format!("{reply:?} = {}", hex(&bytes)));
    }
    for refusal in &refusals {
        let bytes = codec::encode_value(refusal);
        assert_eq!(codec::decode_value::<Rejection>(b"", &bytes).as_ref(), Ok(refusal));
        lines.push(format!("{refusal:?} = {}", hex(&bytes)));
    }
    golden("answers.hex", &lines);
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
    let entry = logs::all()[0].1[1].clone();
    let bytes = codec::encode_entry(&entry.stamp, &entry.proposal);
    let mut newer = bytes;
    newer[0] = 2;
    assert_eq!(codec::decode_entry(3, &newer), Err(codec::DecodeError::TooNew));
    let mut proposal = entry.proposal;
    proposal.version = nexus_domain::STATE_VERSION + 1;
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
