//! White-box tests of whole nodes: stalls, postponed snapshots, log retention, corruption and
//! broken links.

mod address_exchange;
mod aging;
mod clock;
mod compare;
mod conversion;
mod copied_folder;
mod detours;
mod disk;
mod forwarding;
mod joining;
mod outage;
mod portable;
mod quorum_loss;
mod reads;
mod recovery;
mod renewal;
mod retention;
mod scrubbing;
mod second_copy;
mod shutdown;
mod signers;
mod sleep;
mod slow_links;
mod snapshots;
mod staleness;
mod streams;
mod versions;
mod world;

use std::fmt::Debug;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use nexus_domain::command::{Category, ChatCommand, Client, ConversationCommand, Room};
use nexus_domain::{Actor, Command};
use nexus_rt::{Clock, Jobs, SystemClock};
use tempfile::TempDir;
use tokio::time::Instant;

use crate::{Cluster, Config, MemberRole, OpenError, Request, Role, Start, Timing};

/// The timeout of every wait in these tests.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Writes that arrive while the state machine is stalled.
const WRITES: usize = 4_000;

/// The machine's clock, shifted by a test.
#[derive(Debug, Default)]
struct ShiftedClock {
    wall_millis: AtomicU64,
    boot_millis: AtomicU64,
}

impl ShiftedClock {
    /// Moves both clocks forward, as if time had passed.
    fn advance(&self, by: Duration) {
        let by = u64::try_from(by.as_millis()).unwrap();
        self.wall_millis.fetch_add(by, Ordering::SeqCst);
        self.boot_millis.fetch_add(by, Ordering::SeqCst);
    }

    /// Sets the wall clock ahead of the real time.
    fn set_ahead(&self, by: Duration) {
        self.wall_millis.store(u64::try_from(by.as_millis()).unwrap(), Ordering::SeqCst);
    }
}

impl Clock for ShiftedClock {
    fn wall_millis(&self) -> u64 {
        SystemClock.wall_millis() + self.wall_millis.load(Ordering::SeqCst)
    }

    fn boot_millis(&self) -> u64 {
        SystemClock.boot_millis() + self.boot_millis.load(Ordering::SeqCst)
    }
}

/// Returns a node's configuration. With `NEXUS_LOG`, the test prints what the nodes log.
fn config(folder: &Path, name: &str, clock: Arc<dyn Clock>) -> Config {
    if let Some(filter) = std::env::var_os("NEXUS_LOG") {
        let filter = filter.to_string_lossy().into_owned();
        let _again = tracing_subscriber::fmt().with_env_filter(filter).try_init();
    }
    Config {
        data: folder.to_owned(),
        name: name.to_owned(),
        host: name.to_owned(),
        bind: SocketAddr::from(([127, 0, 0, 1], 0)),
        advertise: Vec::new(),
        portable: false,
        availability: nexus_domain::cluster::Availability::Late,
        timing: Some(Timing::Wired),
        software: "test".to_owned(),
        clock,
        jobs: Jobs::new(),
    }
}

/// A node that can be stopped and started again.
struct Node {
    cluster: Cluster,
    config: Config,
}

impl Node {
    async fn found(folder: &TempDir, clock: Arc<dyn Clock>) -> Self {
        let node = Self::open(config(folder.path(), "one", clock), Start::Found).await.unwrap();
        assert!(node.cluster.ready(TIMEOUT).await, "{:?}", node.cluster.local_status());
        // The node's description is the last thing that it writes by itself.
        let addresses = || {
            let own = node.cluster.node();
            let row =
                node.cluster.read_local(|view| nexus_domain::cluster::member(view, own)).unwrap();
            row.map(|row| row.addresses).unwrap_or_default()
        };
        wait_for("a node that has described itself", addresses, |it| !it.is_empty()).await;
        node
    }

    async fn join(folder: &TempDir, name: &str, other: &Self, role: Role) -> Self {
        let code = other.cluster.invite(role, TIMEOUT).await.unwrap().code;
        let seeds = vec![other.cluster.address()];
        let config = config(folder.path(), name, other.config.clock.clone());
        Self::open(config, Start::Join { code, seeds }).await.unwrap()
    }

    async fn open(config: Config, start: Start) -> Result<Self, OpenError> {
        let cluster = Cluster::open(config.clone(), start).await?;
        Ok(Self { cluster, config })
    }

    /// Stops the node and returns the configuration to start it again.
    async fn stop(self) -> Config {
        let Self { cluster, mut config } = self;
        cluster.shutdown().await;
        let _late = config.jobs.shutdown(Duration::from_secs(5)).await;
        drop(cluster);
        config.jobs = Jobs::new();
        config
    }

    /// Starts a node again from its disk, as soon as the instance before has closed it.
    async fn start(config: Config) -> Result<Self, OpenError> {
        assert!(
            crate::wait_until_closed(&config.data, TIMEOUT).await,
            "the databases are still open"
        );
        Self::open(config, Start::Resume).await
    }

    async fn register(&self, id: &str) {
        self.cluster.propose(registration(id)).await.unwrap();
    }

    /// Posts `count` messages of `length` characters, all at once.
    async fn post(&self, id: &str, count: usize, length: usize) {
        let posts = (0..count).map(|_| {
            let text = "x".repeat(length);
            let send = ChatCommand::Send { room: Room::Global, text, category: Category::None };
            let actor = Actor::Caller(id.to_owned());
            self.cluster.propose(Request { actor, id: None, command: Command::Chat(send) })
        });
        for posted in futures::future::join_all(posts).await {
            posted.unwrap();
        }
    }

    fn voters(&self) -> usize {
        voters(&self.cluster)
    }
}

/// Returns the request that registers a conversation.
fn registration(id: &str) -> Request {
    let register = ConversationCommand::Register {
        client: Client::Instance,
        cwd: String::new(),
        incarnation: 1,
    };
    let actor = Actor::Caller(id.to_owned());
    Request { actor, id: None, command: Command::Conversation(register) }
}

/// Waits for a state, and fails with the last one seen if it does not come.
async fn wait_for<T: Debug>(
    what: &str,
    mut probe: impl FnMut() -> T,
    good: impl Fn(&T) -> bool,
) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let seen = probe();
        if good(&seen) {
            return seen;
        }
        assert!(Instant::now() < deadline, "{what}: not within {TIMEOUT:?}; last seen: {seen:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn request(command: Command) -> Request {
    Request { actor: Actor::Caller("mcp-a".to_owned()), id: None, command }
}

fn voters(cluster: &Cluster) -> usize {
    let status = cluster.local_status();
    status.members.iter().filter(|member| member.role == MemberRole::Voter).count()
}

/// A stalled `apply` fills openraft's queue. If that were full, Raft's core would block, heartbeats
/// would stop, and leadership would be lost. The queue is four times the bound on waiting writes,
/// so it is never full (decision 121).
#[tokio::test(flavor = "multi_thread")]
async fn stalled_state_machine_keeps_leadership() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let node = Node::found(&folders[0], Arc::new(SystemClock)).await;
    let _two = Node::join(&folders[1], "two", &node, Role::Voter).await;
    let _three = Node::join(&folders[2], "three", &node, Role::Voter).await;
    wait_for("three voters", || node.voters(), |voters| *voters == 3).await;
    node.register("mcp-a").await;
    let one = &node.cluster;
    let before = one.local_status();
    assert_eq!(before.leader, Some(one.node()));

    one.core.progress.stalled.send_replace(true);
    let writes = (0..WRITES).map(|number| {
        let send = ChatCommand::Send {
            room: Room::Global,
            text: format!("message {number}"),
            category: Category::None,
        };
        let writing = one.propose(request(Command::Chat(send)));
        // Staggered, so that the state machine gets them a few at a time.
        let turn = Duration::from_micros(250) * u32::try_from(number).unwrap();
        async move {
            tokio::time::sleep(turn).await;
            writing.await
        }
    });
    let release = async {
        // Three election periods of the profile: the last write comes after one.
        let stall = Duration::from_millis(3 * one.core.profile().election_max_millis);
        tokio::time::sleep(stall).await;
        one.core.progress.stalled.send_replace(false);
    };
    let (answers, ()) = futures::future::join(futures::future::join_all(writes), release).await;
    let done = answers.iter().filter(|answer| answer.is_ok()).count();
    assert_eq!(done, WRITES, "{:?}", answers.iter().find(|answer| answer.is_err()));
    let after = one.local_status();
    assert_eq!((after.leader, after.term), (before.leader, before.term));
}
