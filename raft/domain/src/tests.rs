//! Limits that no test could reach by filling them up: the counters are set close to them.
//!
//! The modules below test private parts of lower floors through `apply`, which those cannot import.

mod bodies;
mod bus;
mod mail;
mod rebuild;

use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

use nexus_ids::NodeId;

use crate::apply::apply;
use crate::cluster::Member;
use crate::cluster::events::Window;
use crate::cluster::events::tables::{EVENT_WINDOW, EVENTS};
use crate::cluster::tables::MEMBERS;
use crate::content::bodies::Storage;
use crate::content::bodies::tables::STORAGE;
use crate::conversation::conversations::Totals;
use crate::conversation::conversations::tables::TOTALS;
use crate::conversation::mail::Inbox;
use crate::conversation::mail::tables::INBOXES;
use crate::conversation::meetings::tables::MEETING_READERS;
use crate::kernel::requests::{CLIENT_COUNTS, CLIENT_HOURS};
use crate::kernel::store::MemoryStore;
use crate::protocol::STATE_VERSION;
use crate::protocol::command::mail::MailCommand;
use crate::protocol::command::meetings::{Approver, MeetingCommand, Mode, Since};
use crate::protocol::command::projects::{Content, Manifest, UploadTarget};
use crate::protocol::command::tasks::TaskCommand;
use crate::protocol::command::{
    Category, ChatCommand, Client, ClusterCommand, Command, ConversationCommand, DocumentCommand,
    ProjectCommand, Role, Room,
};
use crate::protocol::entry::{Actor, Answered, Entry, Proposal, RequestId, Stamp};
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::tasks::TaskTotals;
use crate::work::tasks::tables::TASK_TOTALS;

fn run(
    state: &mut MemoryStore,
    index: u64,
    id: &str,
    command: Command,
) -> Result<Reply, Rejection> {
    let actor = if id.is_empty() { Actor::Node } else { Actor::Caller(id.into()) };
    let entry = Entry {
        index,
        stamp: Stamp { tick: index, at: index, node: NodeId(1) },
        proposal: Proposal {
            version: STATE_VERSION,
            request: RequestId::Node { node: NodeId(1), boot: 0, counter: index },
            actor,
            answered: Answered { boot: 0, below: 0 },
            not_after: u64::MAX,
            command,
        },
    };
    apply(state, &entry, &mut Vec::new()).unwrap()
}

/// Makes a cluster with two conversations.
fn cluster() -> MemoryStore {
    let mut state = MemoryStore::default();
    let found = ClusterCommand::Found {
        cluster: "c1".into(),
        authority: vec![1],
        public_key: vec![1],
        name: "alpha".into(),
        host: String::new(),
    };
    run(&mut state, 2, "", Command::Cluster(found)).unwrap();
    for (index, id) in [(3, "claude:a"), (4, "claude:b")] {
        let client = Client::Claude;
        let register = ConversationCommand::Register { client, cwd: "/x".into(), incarnation: 1 };
        run(&mut state, index, id, Command::Conversation(register)).unwrap();
    }
    state
}

fn send(state: &mut MemoryStore, index: u64) -> Result<Reply, Rejection> {
    let command = MailCommand::Send {
        to: "claude:b".into(),
        text: "hello".into(),
        expects_reply: true,
        wake: true,
        notify_when_idle: false,
        is_question: None,
    };
    run(state, index, "claude:a", Command::Mail(command))
}

fn is_full(outcome: &Result<Reply, Rejection>, word: &str) -> bool {
    matches!(outcome, Err(Rejection::Full { what }) if what.starts_with(word))
}

#[test]
fn meeting_reader_count_is_limited() {
    let mut state = cluster();
    let start = Command::Meeting(MeetingCommand::Start { topic: "plan".into() });
    let Ok(Reply::Meeting { id }) = run(&mut state, 5, "claude:a", start) else { panic!() };
    let room = Room::Meeting(id.clone());
    let text = "hello".into();
    let send = ChatCommand::Send { room: room.clone(), text, category: Category::None };
    run(&mut state, 6, "claude:a", Command::Chat(send)).unwrap();
    let take = Command::Chat(ChatCommand::Take { room, limit: 5, confirmation: None });
    let mode = Mode::Active;
    let approver = Approver::Required;
    let since = Since::Unspecified;
    let join =
        Command::Meeting(MeetingCommand::Join { meeting: id.clone(), mode, approver, since });
    MEETING_READERS.put(&mut state, &id, &limits::MEETING_READERS_MAX).unwrap();
    for (index, call) in [(7, take.clone()), (8, join.clone())] {
        let outcome = run(&mut state, index, "claude:b", call);
        let what = format!("meeting {id}: has 500,000 readers");
        assert!(is_full(&outcome, &what), "{outcome:?}");
    }
    MEETING_READERS.put(&mut state, &id, &(limits::MEETING_READERS_MAX - 1)).unwrap();
    assert!(run(&mut state, 9, "claude:b", take.clone()).is_ok());
    // An existing reader can continue.
    assert!(run(&mut state, 10, "claude:b", take).is_ok());
    assert!(run(&mut state, 11, "claude:b", join).is_ok());
    let places = MEETING_READERS.get(&state, &id).unwrap();
    assert_eq!(places, Some(limits::MEETING_READERS_MAX));
}

#[test]
fn maximum_message_number_does_not_panic() {
    let mut state = cluster();
    let inbox = Inbox { last: u64::MAX, ..Inbox::default() };
    INBOXES.put(&mut state, "claude:b", &inbox).unwrap();
    assert!(matches!(send(&mut state, 5), Err(Rejection::Impossible { .. })));
}

#[test]
fn task_count_is_limited() {
    let mut state = cluster();
    let create = || {
        Command::Task(TaskCommand::Create {
            source_meeting: None,
            metadata: None,
            ttl: None,
            title: None,
            text: None,
        })
    };
    let totals = TaskTotals {
        last: limits::TASKS_MAX + 7,
        count: limits::TASKS_MAX,
        ..TaskTotals::default()
    };
    TASK_TOTALS.put(&mut state, (), &totals).unwrap();
    let outcome = run(&mut state, 5, "claude:a", create());
    assert!(is_full(&outcome, "tasks: the cluster has"), "{outcome:?}");
    let totals = TaskTotals { last: u64::MAX, count: 1, ..TaskTotals::default() };
    TASK_TOTALS.put(&mut state, (), &totals).unwrap();
    let outcome = run(&mut state, 6, "claude:a", create());
    assert!(matches!(outcome, Err(Rejection::Impossible { .. })), "{outcome:?}");
}

/// All families report in the same way that they are full. This covers the limits that a counter
/// keeps; scripts fill up the others.
#[test]
fn all_storage_limits_give_the_same_refusal() {
    let mut state = cluster();
    let manifest = Manifest { id: "web_shop".into(), name: "shop".into(), ..Manifest::default() };
    let docs = || Content::Inline("x".into());
    let sync = ProjectCommand::Sync { manifest: manifest.into(), docs: docs() };
    run(&mut state, 5, "claude:a", Command::Project(sync)).unwrap();
    let secret_hash = vec![7; 32];
    let invite =
        ClusterCommand::Invite { id: "abc".into(), secret_hash, role: Role::Auto, ttl: 9_000 };
    run(&mut state, 6, "", Command::Cluster(invite)).unwrap();

    TOTALS.put(&mut state, (), &Totals { count: limits::CONVERSATIONS_MAX }).unwrap();
    let storage = Storage {
        assets: limits::ASSETS_MAX,
        asset_bytes: limits::ASSETS_QUOTA,
        text_bytes: limits::TEXTS_QUOTA,
        ..STORAGE.get(&state, ()).unwrap().unwrap()
    };
    STORAGE.put(&mut state, (), &storage).unwrap();
    let first = MEMBERS.get(&state, NodeId(1)).unwrap().unwrap();
    for number in 1..limits::MEMBERS_MAX {
        let id = NodeId(100 + u64::try_from(number).unwrap());
        let member = Member { id, name: format!("m-{number}"), ..first.clone() };
        MEMBERS.put(&mut state, id, &member).unwrap();
    }

    let register =
        ConversationCommand::Register { client: Client::Claude, cwd: "/x".into(), incarnation: 1 };
    let admit = ClusterCommand::Admit {
        invite: "abc".into(),
        public_key: vec![9],
        name: "box".into(),
        host: String::new(),
    };
    let asset = |name: &str| ("web_shop".into(), name.into());
    let (project, name) = asset("a.png");
    let put = ProjectCommand::PutAsset { project, name, bytes: vec![1] };
    let begin = |target| {
        let sha256 = vec![0; 32];
        Command::Project(ProjectCommand::BeginUpload { target, size: 1, sha256 })
    };
    let document =
        DocumentCommand::Sync { id: "plan".into(), title: "plan".into(), content: docs() };
    let strategy = DocumentCommand::SetStrategy { content: docs() };
    for (index, (actor, command, word)) in (7..).zip([
        ("claude:c", Command::Conversation(register), "conversations: the cluster has"),
        ("", Command::Cluster(admit), "cluster: has 128 members"),
        ("claude:a", Command::Project(put), "fileName: the cluster has 20,000 assets"),
        ("claude:a", begin(UploadTarget::Text), "size: texts are limited to 256 MiB"),
        ("claude:a", Command::Document(document), "content: texts are limited to 256 MiB"),
        ("claude:a", Command::Document(strategy), "content: texts are limited to 256 MiB"),
    ]) {
        let outcome = run(&mut state, index, actor, command);
        assert!(is_full(&outcome, word), "{word}: {outcome:?}");
    }
    STORAGE.put(&mut state, (), &Storage { assets: 0, ..storage }).unwrap();
    let (project, name) = asset("a.png");
    let outcome = run(&mut state, 20, "claude:a", begin(UploadTarget::Asset { project, name }));
    assert!(is_full(&outcome, "size: assets are limited to"), "{outcome:?}");
}

#[test]
fn client_ids_are_limited_and_never_dropped() {
    let mut state = cluster();
    let post = |state: &mut MemoryStore, index: u64, id: &str| {
        let room = Room::Global;
        let category = Category::None;
        let proposal = Proposal {
            version: STATE_VERSION,
            request: RequestId::Client(id.into()),
            actor: Actor::Caller("claude:a".into()),
            answered: Answered { boot: 0, below: 0 },
            not_after: u64::MAX,
            command: Command::Chat(ChatCommand::Send { room, text: "hello".into(), category }),
        };
        let stamp = Stamp { tick: index, at: index, node: NodeId(1) };
        apply(state, &Entry { index, stamp, proposal }, &mut Vec::new()).unwrap()
    };
    CLIENT_COUNTS.put(&mut state, "claude:a", &(limits::CLIENT_IDS_MAX - 1)).unwrap();
    let last = post(&mut state, 6, "last").unwrap();
    assert!(is_full(&post(&mut state, 7, "more"), "requestId"));
    assert_eq!(post(&mut state, 8, "last"), Ok(last));
}

#[test]
fn local_read_marks_only_its_own_message() {
    use crate::conversation::mail::ReceiptState::{Accepted, Seen, Taken};

    let mut state = cluster();
    send(&mut state, 5).unwrap();
    send(&mut state, 6).unwrap();
    let mark =
        |message, is_confirmed| Command::Mail(MailCommand::MarkRead { message, is_confirmed });
    let by_agent = run(&mut state, 8, "claude:a", mark(2, true));
    assert!(matches!(by_agent, Err(Rejection::Forbidden { .. })));
    assert!(matches!(run(&mut state, 9, "", mark(3, true)), Err(Rejection::NotFound { .. })));
    for (index, is_confirmed, expected) in [(10, false, Taken), (11, true, Seen), (12, false, Seen)]
    {
        run(&mut state, index, "", mark(2, is_confirmed)).unwrap();
        let receipt =
            |id| crate::conversation::mail::receipt(&state, "claude:a", id).unwrap().unwrap().state;
        assert_eq!((receipt(1), receipt(2)), (Accepted, expected));
    }
    run(&mut state, 13, "", mark(1, true)).unwrap();
    assert_eq!(
        crate::conversation::mail::next(&state, "claude:b", 1, None).unwrap().again.after,
        1
    );
}

#[test]
fn expiry_of_client_ids_lets_other_timers_run() {
    use crate::kernel::due::{self, Due};
    use crate::protocol::command::{DueKind, SystemCommand};

    let mut state = cluster();
    for number in 0..=limits::FIRE_IDS_MAX {
        let id = format!("id-{number}");
        CLIENT_HOURS.put(&mut state, (0, "claude:a", id.as_str()), &()).unwrap();
    }
    let kind = DueKind::Requests;
    let first = Due { due: 1, kind, id: "0".into(), generation: 1 };
    due::arm(&mut state, &first, &mut Vec::new()).unwrap();
    let fire = SystemCommand::Fire { due: 1, kind, id: "0".into(), generation: 1 };
    run(&mut state, 5, "", Command::System(fire)).unwrap();
    assert!(due::is_armed(&state, &Due { due: 105, ..first.again() }).unwrap());
}

#[test]
fn oldest_event_makes_room_only_in_a_full_table() {
    let mut state = cluster();
    let change = |text: &str| {
        Command::Document(DocumentCommand::SetStrategy { content: Content::Inline(text.into()) })
    };
    run(&mut state, 5, "claude:a", change("one")).unwrap();
    EVENT_WINDOW.put(&mut state, (), &Window { before: 0, last: limits::EVENTS_MAX - 1 }).unwrap();

    run(&mut state, 6, "claude:a", change("two")).unwrap();
    assert!(EVENTS.has(&state, 1).unwrap());

    run(&mut state, 7, "claude:a", change("three")).unwrap();
    assert!(!EVENTS.has(&state, 1).unwrap());
    assert!(EVENTS.has(&state, limits::EVENTS_MAX + 1).unwrap());
}
