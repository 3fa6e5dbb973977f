//! A cluster that ages: everything that grows or expires must still let its machines connect.
//!
//! The nodes share a clock that the test moves forward by a day at a time. They use real QUIC,
//! certificates and databases.

use std::path::Path;

use nexus_domain::cluster;

use super::*;

const DAY: Duration = Duration::from_hours(24);
/// The timeout of each step before a sleep, as a node has it.
const SLEEP_TIMEOUT: Duration = Duration::from_millis(1_600);

/// The events of a cluster's life. Each kind is spread evenly over its days.
struct Life {
    days: u32,
    sleeps: u32,
    restarts: u32,
    /// The number of key holders that join and are removed, each of which replaces the authority.
    visitors: u32,
}

impl Life {
    fn is_due(&self, day: u32, count: u32) -> bool {
        (day + 1) * count / self.days > day * count / self.days
    }
}

fn generation(node: &Node) -> u32 {
    node.cluster.read_local(|view| cluster::signers(view)).unwrap().generation
}

/// Waits until a write through a node is acknowledged.
async fn write(node: &Node) {
    let deadline = Instant::now() + TIMEOUT;
    let id = format!("mcp-{}", node.config.name);
    while let Err(error) = node.cluster.propose(registration(&id)).await {
        assert!(Instant::now() < deadline, "{error}: {:?}", node.cluster.local_status());
    }
}

/// Lets a machine join, waits until it holds the authority's key, and removes it.
async fn host_visitor(desk: &Node) {
    let folder = tempfile::tempdir().unwrap();
    let before = generation(desk);
    let visitor = Node::join(&folder, "vm", desk, Role::Voter).await;
    let id = visitor.cluster.node();
    let holders = || desk.cluster.read_local(|view| cluster::signers(view)).unwrap().holders;
    wait_for("a new key holder", holders, |holders| holders.contains(&id)).await;

    visitor.stop().await;
    let deadline = Instant::now() + TIMEOUT;
    while let Err(error) = desk.cluster.remove_lost(id).await {
        assert!(Instant::now() < deadline, "{error}");
    }
    wait_for("a new authority", || generation(desk), |now| *now > before).await;
}

/// Restarts a node at the address that it had.
async fn restart(node: Node) -> Node {
    let bind = node.cluster.address();
    let config = Config { bind, ..node.stop().await };
    start_again(config).await
}

/// Starts a node, once the endpoint of its last start has freed the port.
async fn start_again(config: Config) -> Node {
    let is_free = || crate::transport::quic::check_address(config.bind).is_ok();
    wait_for("a free port", is_free, |is_free| *is_free).await;
    Node::start(config).await.unwrap()
}

fn count_files(folder: &Path) -> usize {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| 1 + count_files(&entry.path())).sum()
}

/// Lives through the events with a desktop and a small server, while a laptop is off.
async fn live(life: Life) {
    let folders = [(); 4].map(|()| tempfile::tempdir().unwrap());
    let clock = Arc::new(ShiftedClock::default());
    let mut desk = Node::found(&folders[0], clock.clone()).await;
    let lap = Node::join(&folders[1], "lap", &desk, Role::Learner).await;
    write(&lap).await;
    let lap = lap.stop().await;
    let mut pi = Node::join(&folders[2], "pi", &desk, Role::Voter).await;
    write(&pi).await;
    let files_at_first = count_files(folders[0].path());

    for day in 0..life.days {
        let sleeps = life.is_due(day, life.sleeps);
        if sleeps {
            pi.cluster.hand_over_before_sleep(SLEEP_TIMEOUT).await;
            pi.cluster.announce_sleep(SLEEP_TIMEOUT).await;
        }
        clock.advance(DAY);
        if sleeps {
            pi.cluster.reconnect();
            write(&pi).await;
        }

        if life.is_due(day, life.restarts) {
            // Only the desktop has the vote to hand over, which takes longer.
            if day % 10 == 9 {
                desk = restart(desk).await;
            } else {
                pi = restart(pi).await;
            }
            write(&desk).await;
            write(&pi).await;
        }
        if life.is_due(day, life.visitors) {
            host_visitor(&desk).await;
        }
    }
    assert_eq!(generation(&desk), life.visitors);

    // The laptop's certificate has expired, and it knows neither the leader nor its authority.
    desk.cluster.set_always_on(pi.cluster.node()).await.unwrap();
    wait_for("the server to lead", || pi.cluster.is_leader(), |leads| *leads).await;
    let lap = Node::start(lap).await.unwrap();
    write(&lap).await;
    let days_left = || lap.cluster.certificate().days_left;
    wait_for("the laptop's new certificate", days_left, |days| *days > 300).await;

    let newcomer = Node::join(&folders[3], "new", &lap, Role::Learner).await;
    write(&newcomer).await;
    for node in [&desk, &pi] {
        assert!(node.cluster.certificate().days_left > 150, "{:?}", node.cluster.certificate());
        let files = count_files(&node.config.data);
        assert!(files < files_at_first + 100, "{files} files, at first {files_at_first}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn laptop_returns_after_two_years_and_twenty_new_authorities() {
    live(Life { days: 730, sleeps: 10, restarts: 10, visitors: 20 }).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; ops/test --long runs it"]
async fn cluster_lives_for_three_years() {
    live(Life { days: 1_095, sleeps: 1_095, restarts: 1_000, visitors: 50 }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_learns_of_its_removal_although_its_authority_is_forgotten() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let desk = Node::found(&folders[0], Arc::new(SystemClock)).await;
    let lap = Node::join(&folders[1], "lap", &desk, Role::Learner).await;
    write(&lap).await;
    let id = lap.cluster.node();
    let lap = lap.stop().await;
    desk.cluster.remove_lost(id).await.unwrap();
    for _ in 0..5 {
        host_visitor(&desk).await;
    }

    let lap = Node::start(lap).await.unwrap();
    let deadline = Instant::now() + TIMEOUT;
    while !lap.cluster.status().await.is_removed {
        assert!(Instant::now() < deadline, "{:?}", lap.cluster.status().await);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
