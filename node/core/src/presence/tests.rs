//! Tests of presence on a one-node cluster: the contents and the number of its log entries.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use nexus_domain::cluster::{member, voters};
use nexus_domain::command::mail::MailCommand;
use nexus_domain::command::{ConversationCommand, Status};
use nexus_domain::conversations::{self, CallerRow};
use nexus_domain::notices::{self, Fact};
use nexus_domain::{Actor, Command, NodeId, Reply};
use nexus_raft::{Config, Request, Start, View};
use nexus_rt::{Jobs, ManualClock, SystemClock};
use tokio::time::Instant;

use super::bindings::{BINDINGS_MAX, INSTANCES_MAX};
use super::liveness::SILENCE_MILLIS_MAX;
use super::*;

const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A node whose presence has a clock that the test controls.
struct TestNode {
    cluster: Cluster,
    clock: Arc<ManualClock>,
    presence: Arc<Presence>,
    jobs: Jobs,
    folder: tempfile::TempDir,
}

impl TestNode {
    async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let config = Config {
            data: folder.path().to_owned(),
            name: "desk".to_owned(),
            host: "h".to_owned(),
            bind: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
            advertise: Vec::new(),
            portable: false,
            availability: nexus_domain::cluster::Availability::Late,
            timing: None,
            software: "0".to_owned(),
            clock: Arc::new(SystemClock),
            jobs: Jobs::new(),
        };
        let cluster = Cluster::open(config, Start::Found).await.unwrap();
        assert!(cluster.ready(TIMEOUT).await);
        // A new cluster writes entries about itself, which would be counted.
        let since = Instant::now();
        loop {
            let query = |view: &View<'_>| Ok((voters(view)?, member(view, NodeId(1))?));
            let (voters, own) = cluster.read_local(query).unwrap();
            let has_started = own.as_ref().is_some_and(|own| !own.software.is_empty());
            if voters == [NodeId(1)] && has_started {
                break;
            }
            assert!(since.elapsed() < TIMEOUT, "voters {voters:?}, {own:?}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let clock = Arc::new(ManualClock::new(0));
        let (presence, jobs) = Self::begin(&cluster, &clock, &folder);
        Self { cluster, clock, presence, jobs, folder }
    }

    fn begin(
        cluster: &Cluster,
        clock: &Arc<ManualClock>,
        folder: &tempfile::TempDir,
    ) -> (Arc<Presence>, Jobs) {
        let own: Arc<dyn Clock> = clock.clone();
        let presence = Arc::new(Presence::open(cluster.clone(), own, folder.path()));
        let jobs = Jobs::new();
        jobs.spawn("presence", Arc::clone(&presence).run(jobs.clone(), jobs.token()));
        (presence, jobs)
    }

    /// Stops presence and restarts it from the data folder. The log keeps running.
    async fn restart(&mut self) {
        assert!(self.jobs.shutdown(TIMEOUT).await.is_empty());
        (self.presence, self.jobs) = Self::begin(&self.cluster, &self.clock, &self.folder);
    }

    fn report(&self, id: &str, activity: Activity) {
        self.presence
            .record_event(HookEvent { starts_run: activity == IDLE, ..event(id, activity) });
    }

    fn row(&self, id: &str) -> Option<CallerRow> {
        self.cluster.read_local(|view| caller_row(view, id)).unwrap()
    }

    /// Waits until a conversation's row satisfies `expected`.
    async fn until(&self, what: &str, id: &str, expected: impl Fn(&CallerRow) -> bool) {
        let since = Instant::now();
        loop {
            let row = self.row(id);
            if row.as_ref().is_some_and(&expected) {
                return;
            }
            assert!(since.elapsed() < TIMEOUT, "timed out waiting for {what}; last seen: {row:?}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn status(&self, id: &str, status: Status) {
        self.until(&format!("{status:?}"), id, |row| row.status == status).await;
    }

    /// Waits until no report is pending.
    async fn written(&self) {
        let since = Instant::now();
        while !self.presence.lock().queue.is_empty() {
            let left = self.presence.lock().queue.pending();
            assert!(since.elapsed() < TIMEOUT, "never written: {left:?}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn propose(&self, id: &str, command: Command) -> Reply {
        let actor = Actor::Caller(id.to_owned());
        self.cluster.propose(Request { actor, id: None, command }).await.unwrap().reply
    }

    fn applied(&self) -> u64 {
        self.cluster.local_status().applied
    }
}

const IDLE: Activity = Activity::Status(Status::Idle);
const WORKING: Activity = Activity::Status(Status::Working);

fn event(id: &str, activity: Activity) -> HookEvent {
    let client = Client::Claude;
    let cwd = "/src/app".to_owned();
    let title = String::new();
    HookEvent { id: id.to_owned(), client, cwd, title, activity, starts_run: false }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_changes_are_written_to_the_log() {
    let node = TestNode::new().await;
    node.report("claude:a", IDLE);
    node.status("claude:a", Status::Idle).await;
    let row = node.row("claude:a").unwrap();
    assert_eq!(
        (row.name.as_str(), row.cwd.as_str(), row.home),
        ("claude@app", "/src/app", NodeId(1))
    );
    node.presence.record_event(HookEvent { title: "Fix it".into(), ..event("claude:a", WORKING) });
    node.until("a title", "claude:a", |row| row.title == "Fix it").await;
    node.status("claude:a", Status::Working).await;
    node.written().await;
    // Further tool uses change nothing.
    let before = node.applied();
    for _ in 0..100 {
        node.report("claude:a", WORKING);
    }
    node.written().await;
    assert_eq!(node.applied(), before, "an unchanged status was written");
    node.report("claude:a", Activity::Ended);
    node.status("claude:a", Status::Offline).await;
    // A call that was running when the conversation ended does not bring it back; a later one does.
    node.presence.record_call("claude:a", 7, true);
    node.written().await;
    assert!(!node.presence.is_watched("claude:a"));
    assert_eq!(node.row("claude:a").unwrap().status, Status::Offline);
    node.presence.record_call("claude:a", 7, false);
    node.status("claude:a", Status::Working).await;
    node.report("claude:a", Activity::Ended);
    node.status("claude:a", Status::Offline).await;
    // Any event brings it back. The end of an unknown conversation does not create one.
    node.report("claude:a", WORKING);
    node.status("claude:a", Status::Working).await;
    node.report("claude:never", Activity::Ended);
    node.written().await;
    assert_eq!(node.row("claude:never"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn events_are_batched_into_few_entries() {
    let node = TestNode::new().await;
    let ids: Vec<String> = (0..50).map(|number| format!("claude:{number}")).collect();
    for id in &ids {
        node.report(id, IDLE);
    }
    for id in &ids {
        node.status(id, Status::Idle).await;
    }
    node.written().await;
    let before = node.applied();
    let since = Instant::now();
    for activity in [WORKING, IDLE, WORKING] {
        for id in &ids {
            node.report(id, activity);
        }
    }
    for id in &ids {
        node.status(id, Status::Working).await;
    }
    node.written().await;
    let entries = node.applied() - before;
    let max = 2 + since.elapsed().as_secs();
    assert!(entries <= max, "{entries} entries of 150 events, at most {max} are right");
}

#[tokio::test(flavor = "multi_thread")]
async fn conversation_is_offline_after_thirty_silent_minutes() {
    let node = TestNode::new().await;
    let half = Duration::from_millis(SILENCE_MILLIS_MAX / 2);
    node.report("claude:a", WORKING);
    node.report("claude:b", WORKING);
    node.status("claude:b", Status::Working).await;
    let register = ConversationCommand::Register {
        client: Client::Instance,
        cwd: String::new(),
        incarnation: 0,
    };
    node.propose("mcp-c", Command::Conversation(register)).await;
    node.presence.record_call("mcp-c", 0, false);
    node.clock.advance(half);
    node.report("claude:b", WORKING);
    node.clock.advance(half - Duration::from_millis(1));
    node.presence.reports_added.notify_one();
    node.written().await;
    assert_eq!(node.row("claude:a").unwrap().status, Status::Working);
    node.clock.advance(Duration::from_millis(1));
    node.presence.reports_added.notify_one();
    node.status("claude:a", Status::Offline).await;
    node.status("mcp-c", Status::Offline).await;
    assert_eq!(node.row("claude:b").unwrap().status, Status::Working);
    // A call brings its caller back.
    node.presence.record_call("mcp-c", 0, false);
    node.status("mcp-c", Status::Working).await;
    node.clock.advance(half);
    node.presence.reports_added.notify_one();
    node.status("claude:b", Status::Offline).await;
    assert_eq!(node.row("mcp-c").unwrap().status, Status::Working);
}

#[tokio::test(flavor = "multi_thread")]
async fn silence_timeout_starts_over_after_a_restart() {
    let mut node = TestNode::new().await;
    node.report("claude:a", WORKING);
    node.status("claude:a", Status::Working).await;
    node.written().await;
    node.restart().await;
    // The timeout counts from the restart, regardless of earlier activity.
    let since = Instant::now();
    while node.row("claude:a").unwrap().status != Status::Offline {
        assert!(since.elapsed() < TIMEOUT, "the silence never timed out");
        node.clock.advance(Duration::from_millis(SILENCE_MILLIS_MAX));
        node.presence.reports_added.notify_one();
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_keeps_bindings_and_pending_reports() {
    let mut node = TestNode::new().await;
    node.presence.bind("toolu_1", None, "claude:a");
    node.presence.note_identified("mcp-a");
    // An event is reported, but the node goes down before it is written.
    node.jobs.shutdown(TIMEOUT).await;
    node.report("claude:a", WORKING);
    let state = Presence::saved_state(&node.presence.lock());
    node.presence.file.write(&state);
    assert_eq!(node.row("claude:a"), None);
    node.restart().await;
    assert_eq!(node.presence.conversation_of("toolu_1", None).as_deref(), Some("claude:a"));
    assert!(node.presence.was_identified("mcp-a"));
    node.status("claude:a", Status::Working).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn binding_expires_after_a_day_across_restarts() {
    let mut node = TestNode::new().await;
    node.presence.bind("toolu_1", None, "claude:a");
    let max = Duration::from_secs(24 * 60 * 60);
    node.clock.advance(max - Duration::from_millis(1));
    assert_eq!(node.presence.conversation_of("toolu_1", None).as_deref(), Some("claude:a"));
    // A restart in between does not extend it.
    node.restart().await;
    assert_eq!(node.presence.conversation_of("toolu_1", None).as_deref(), Some("claude:a"));
    node.clock.advance(Duration::from_millis(1));
    assert_eq!(node.presence.conversation_of("toolu_1", None), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn turn_end_is_notified_once() {
    let node = TestNode::new().await;
    node.report("claude:a", IDLE);
    node.report("claude:b", WORKING);
    node.status("claude:b", Status::Working).await;
    let send = MailCommand::Send {
        to: "claude:b".into(),
        text: "tell me".into(),
        expects_reply: false,
        wake: true,
        notify_when_idle: true,
        is_question: None,
    };
    node.propose("claude:a", Command::Mail(send)).await;
    let pending_notices =
        || node.cluster.read_local(|view| notices::pending(view, "claude:a", 0, 9)).unwrap();
    for activity in [WORKING, IDLE, WORKING, IDLE] {
        node.report("claude:b", activity);
        let Activity::Status(status) = activity else { continue };
        node.status("claude:b", status).await;
    }
    let since = Instant::now();
    while pending_notices().notices.is_empty() {
        assert!(since.elapsed() < TIMEOUT, "no notice arrived");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    node.written().await;
    let [notice] = &pending_notices().notices[..] else { panic!("{:?}", pending_notices()) };
    let fact = Fact::Turn { conversation: "claude:b".into(), status: Status::Idle };
    assert_eq!(notice.fact, fact);
}

#[tokio::test(flavor = "multi_thread")]
async fn later_event_of_the_same_run_confirms_delivery() {
    let node = TestNode::new().await;
    for id in ["claude:a", "claude:b"] {
        node.report(id, IDLE);
        node.status(id, Status::Idle).await;
    }
    let send = || MailCommand::Send {
        to: "claude:b".into(),
        text: "x".into(),
        expects_reply: false,
        wake: false,
        notify_when_idle: false,
        is_question: None,
    };
    let register = |incarnation| {
        let client = Client::Claude;
        let cwd = String::new();
        Command::Conversation(ConversationCommand::Register { client, cwd, incarnation })
    };
    let take = Command::Mail(MailCommand::Take { limit: 1, confirmation: None, is_late: None });
    let handed = || node.cluster.read_local(|view| mail::unconfirmed(view, "claude:b")).unwrap();
    for _ in 0..2 {
        node.propose("claude:a", Command::Mail(send())).await;
    }
    node.propose("claude:b", register(7)).await;
    node.propose("claude:b", take.clone()).await;
    node.presence.record_call("claude:b", 7, true);
    node.report("claude:b", WORKING);
    node.written().await;
    assert_eq!(handed(), None, "an event of the same run confirms delivery");

    node.propose("claude:b", take.clone()).await;
    node.presence.record_call("claude:b", 7, true);
    // The client died and was restarted: delivered messages may be lost.
    for activity in [Activity::Ended, IDLE, WORKING] {
        node.report("claude:b", activity);
        node.written().await;
    }
    let open = handed().unwrap();
    assert_eq!((open.upto, open.incarnation), (2, 7));
    node.propose("claude:b", register(8)).await;
    let Reply::Taken { again, .. } = node.propose("claude:b", take).await else { panic!() };
    assert_eq!((again.after, again.upto), (1, 2));
    node.presence.record_call("claude:b", 8, true);
    node.report("claude:b", WORKING);
    node.written().await;
    assert_eq!(handed(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_are_written_once_a_minute_at_most() {
    let node = TestNode::new().await;
    node.report("claude:a", IDLE);
    node.status("claude:a", Status::Idle).await;
    node.written().await;
    let before = (node.applied(), node.row("claude:a").unwrap());
    let minute = Duration::from_secs(60);
    for round in 0..4 {
        for _ in 0..20 {
            node.presence.record_call("claude:a", 7, true);
        }
        node.written().await;
        if round < 3 {
            node.clock.advance(minute);
        }
    }
    // As the minutes pass, the cluster may write an entry or two of its own.
    let entries = node.applied() - before.0;
    assert!((1..=5).contains(&entries), "{entries} entries in three minutes, for 80 calls");
    let after = node.row("claude:a").unwrap();
    assert_eq!(after.status, before.1.status, "a call does not change the status");
    // The log's own clock moves by itself, in milliseconds.
    assert!(after.last_active_at >= before.1.last_active_at);
    let all = node.cluster.read_local(|view| conversations::walk(view, "", 9)).unwrap();
    assert_eq!(all.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn token_cannot_evict_the_tool_uses_processes_and_instances_of_the_host() {
    let node = TestNode::new().await;
    let presence = &node.presence;
    let process = "host/7/1";
    let flooder = "claude:b~token.ci";
    presence.bind("toolu_1", Some(process), "claude:a");
    presence.note_process(process, "claude:a");
    presence.note_identified("mcp-a");
    let id = |number: usize| format!("{TOKEN_ID_PREFIX}{number}");
    for number in 0..=BINDINGS_MAX {
        presence.bind(&id(number), None, flooder);
    }
    for number in 0..=PROCESSES_MAX {
        presence.note_process(&id(number), flooder);
    }
    for number in 0..=INSTANCES_MAX {
        presence.note_identified(&format!("other-{number}~token.ci"));
    }
    assert_eq!(presence.conversation_of("toolu_1", Some(process)).unwrap(), "claude:a");
    assert_eq!(presence.conversation_of_process(process).unwrap(), "claude:a");
    assert!(presence.was_identified("mcp-a"));
    assert_eq!(presence.conversation_of(&id(0), None), None);
    assert_eq!(presence.conversation_of(&id(1), None).unwrap(), flooder);
    assert_eq!(presence.conversation_of_process(&id(0)), None);
    assert_eq!(presence.conversation_of_process(&id(1)).unwrap(), flooder);
}
