//! A log with every command that came with it, and the rows and answers that older
//! commands have since then.

use nexus_domain::command::meetings::{Approver, MeetingCommand, Mode, Since};
use nexus_domain::command::presence::Report;
use nexus_domain::command::projects::{Content, Manifest, UploadTarget};
use nexus_domain::command::revisions::{Expected, Revise, Revision};
use nexus_domain::command::tasks::{Expected as ExpectedTask, TaskChange, TaskCommand};
use nexus_domain::command::{
    Category, ChatCommand, Client, ClusterCommand, Command, ConversationCommand, DocumentCommand,
    ProjectCommand, Room, Status, SystemCommand,
};
use nexus_domain::{Entry, TaskId};
use sha2::{Digest as _, Sha256};

use super::{Call, base};

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let all = [begin(), texts(), files(), chat(), tasks(), programs()].concat();
    base::entries((3u64..).zip(all), u64::MAX)
}

fn begin() -> Vec<Call> {
    let found = ClusterCommand::Found {
        cluster: "c0ffee".into(),
        authority: vec![0xca; 40],
        public_key: vec![1; 44],
        name: "alpha".into(),
        host: "machine-1".into(),
    };
    let boot = 1;
    let nonce = 7;
    let software = "0.1.0".into();
    let started = SystemCommand::Started { boot, nonce, supports: 2, software };
    let register = |client| {
        let cwd = "/home/user/shop".into();
        Command::Conversation(ConversationCommand::Register { client, cwd, incarnation: 77 })
    };
    vec![
        ("", Command::Cluster(found)),
        ("", Command::System(started)),
        ("claude:1", register(Client::Claude)),
        ("codex:2", register(Client::Codex)),
    ]
}

fn inline(text: &str) -> Content {
    Content::Inline(text.into())
}

/// Documents, the strategy and a project's notes: replaced unseen, and with each expectation.
fn texts() -> Vec<Call> {
    let sync = |text: &str| DocumentCommand::Sync {
        id: "plan".into(),
        title: "Plan".into(),
        content: inline(text),
    };
    let revise =
        |expected, change| Command::Revise(Revise { expected, change: Revision::Document(change) });
    let project = |name: &str| ProjectCommand::Sync {
        manifest: Manifest { id: "web_shop".into(), name: name.into(), ..Manifest::default() }
            .into(),
        docs: inline("# Notes"),
    };
    let strategy = |text: &str| DocumentCommand::SetStrategy { content: inline(text) };
    vec![
        ("claude:1", revise(Expected::Nothing, sync("first"))),
        ("codex:2", Command::Document(sync("second"))),
        // The times of the log are those of its entries.
        ("claude:1", revise(Expected::WrittenAt(1_700_000_000_070), sync("third"))),
        ("claude:1", revise(Expected::WrittenAt(1_700_000_000_080), sync("third"))),
        ("codex:2", revise(Expected::Something, strategy("win"))),
        ("codex:2", Command::Document(strategy("win"))),
        ("claude:1", Command::Document(strategy("win more"))),
        ("claude:1", Command::Project(project("Der Laden"))),
        ("codex:2", Command::Project(project("The shop"))),
    ]
}

/// Files whose names become the same, and one that is uploaded.
fn files() -> Vec<Call> {
    let put = |name: &str, text: &str| ProjectCommand::PutAsset {
        project: "web_shop".into(),
        name: name.into(),
        bytes: text.into(),
    };
    let sha256 = |text: &str| Sha256::digest(text).to_vec();
    let target = UploadTarget::Asset { project: "web_shop".into(), name: "c:d".into() };
    let change = Revision::Project(put("a|b", "two"));
    vec![
        ("claude:1", Command::Project(put("a|b", "one"))),
        ("claude:1", Command::Project(put("a<b", "other"))),
        ("codex:2", Command::Revise(Revise { expected: Expected::Hash(sha256("one")), change })),
        (
            "codex:2",
            Command::Project(ProjectCommand::BeginUpload {
                target,
                size: 4,
                sha256: sha256("long"),
            }),
        ),
    ]
}

/// A conversation of a program without hooks, and one that is run anew.
fn programs() -> Vec<Call> {
    let client = Client::Other;
    let cwd = "/home/user/shop".into();
    let register = ConversationCommand::Register { client, cwd, incarnation: 78 };
    let report = Report {
        id: "claude:1".into(),
        status: Status::Idle,
        title: String::new(),
        ended: false,
        silent_since: 0,
        announced: 0,
        noticed: 0,
        arrived: 0,
        is_resumed: Some(true),
    };
    let reports = ConversationCommand::Report { reports: vec![report] };
    vec![("opencode:ses_1", Command::Conversation(register)), ("", Command::Conversation(reports))]
}

/// A chat that is pruned before it was read, and messages beside a meeting and in it.
fn chat() -> Vec<Call> {
    let take =
        || Command::Chat(ChatCommand::Take { room: Room::Global, limit: 10, confirmation: None });
    let post = |text: &str| {
        Command::Meeting(MeetingCommand::Post { text: text.into(), category: Category::None })
    };
    let join = |meeting: &str| MeetingCommand::Join {
        meeting: meeting.into(),
        mode: Mode::Active,
        approver: Approver::Required,
        since: Since::Unspecified,
    };
    vec![
        ("codex:2", take()),
        ("claude:1", post("hello")),
        ("claude:1", Command::Chat(ChatCommand::Clear)),
        ("codex:2", take()),
        ("claude:1", Command::Meeting(MeetingCommand::Start { topic: "plan".into() })),
        ("claude:1", post("in the meeting")),
        ("codex:2", post("beside it")),
        ("codex:2", Command::Meeting(join("none"))),
    ]
}

fn tasks() -> Vec<Call> {
    let create = TaskCommand::Create {
        source_meeting: None,
        metadata: None,
        ttl: None,
        title: Some("Write it down".into()),
        text: Some("All of it.".into()),
    };
    let change = TaskChange {
        title: Some("Schreib es auf".into()),
        text: Some("Alles, schön.".into()),
        ..TaskChange::default()
    };
    let update = TaskCommand::Update { task: TaskId(1), expected: ExpectedTask::default(), change };
    vec![("claude:1", Command::Task(create)), ("codex:2", Command::Task(update))]
}
