//! Discovery over a LAN inside the process.

use nexus_rt::ManualClock;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(20);
/// The time that a test waits to show that nothing is seen.
const QUIET_PERIOD: Duration = Duration::from_millis(200);

fn announcement(node: u64, boot: u64, invites: &[&str]) -> Announcement {
    let invites = invites.iter().map(|id| id.parse().unwrap()).collect();
    let cluster = ClusterHint::of("ours");
    let record = Record { cluster, node, role: Role::Voter, boot, invites };
    Announcement { record, port: 7000, addresses: vec!["10.0.0.7".parse().unwrap()] }
}

struct Fixture {
    jobs: Jobs,
    lan: memory::Lan,
}

impl Fixture {
    fn new() -> Self {
        Self { jobs: Jobs::new(), lan: memory::Lan::new() }
    }

    fn start(&self, announce: Option<Announcement>, seeds: &[&str]) -> Discovery {
        Discovery::start(Config {
            announce,
            seeds: seeds.iter().map(|seed| seed.parse().unwrap()).collect(),
            lan: Lan::Memory(self.lan.clone()),
            clock: Arc::new(ManualClock::new(0)),
            jobs: self.jobs.clone(),
        })
    }
}

fn inviter() -> Hint {
    Hint::Invite("abc123".parse().unwrap())
}

#[tokio::test]
async fn a_joiner_finds_its_inviter_by_the_code_alone() {
    let fixture = Fixture::new();
    let _stranger = fixture.start(Some(announcement(2, 1, &["zzz999"])), &[]);
    let node = fixture.start(None, &[]);
    let joiner = fixture.start(None, &[]);
    let mut search = joiner.search(inviter());
    assert_eq!(search.next(QUIET_PERIOD).await, None);
    node.announce(announcement(1, 1, &["abc123"]));
    let found = search.next(TIMEOUT).await.expect("the inviter is announced now");
    assert_eq!(found.node, Some((ClusterHint::of("ours"), 1)));
    assert_eq!(found.addresses, ["10.0.0.7:7000".parse().unwrap()]);
    assert_eq!(search.next(QUIET_PERIOD).await, None, "nothing is given twice");
    search.restart();
    assert_eq!(search.next(TIMEOUT).await, Some(found));
}

#[tokio::test]
async fn withdrawing_says_goodbye_and_an_invite_can_be_withdrawn() {
    let fixture = Fixture::new();
    let node = fixture.start(Some(announcement(1, 1, &["abc123"])), &[]);
    let joiner = fixture.start(None, &[]);
    let search = joiner.search(inviter());
    let mut changes = joiner.changes();
    changes.wait_for(|_| !search.candidates().is_empty()).await.unwrap();
    node.announce(announcement(1, 1, &[]));
    let gone = changes.wait_for(|known| known.candidates(&inviter(), 0).is_empty());
    tokio::time::timeout(TIMEOUT, gone).await.expect("the invite is announced no more").unwrap();
    assert!(node.withdraw(TIMEOUT).await);
    assert_eq!(node.status().activity, Activity::Silent);
    let cluster = Hint::Cluster(ClusterHint::of("ours"));
    let gone = changes.wait_for(|known| known.candidates(&cluster, 0).is_empty());
    tokio::time::timeout(TIMEOUT, gone).await.expect("the node is announced no more").unwrap();
}

#[tokio::test]
async fn nothing_is_browsed_or_resolved_before_a_search() {
    let fixture = Fixture::new();
    let _node = fixture.start(Some(announcement(1, 1, &["abc123"])), &[]);
    let silent = fixture.start(None, &["10.0.0.9:1", "[fe80::1%nowhere0]:1"]);
    let mut changes = silent.changes();
    changes.mark_unchanged();
    assert!(tokio::time::timeout(QUIET_PERIOD, changes.changed()).await.is_err());

    let mut search = silent.search(inviter());
    let mut seed = None;
    let mut node = None;
    while seed.is_none() || node.is_none() {
        let found = search.next(TIMEOUT).await.expect("a seed and a node are there");
        let slot = if found.node.is_some() { &mut node } else { &mut seed };
        *slot = Some(found);
    }
    assert_eq!(seed.map(|found| found.provenance), Some(Provenance::Seed));
    let errors = silent.status().seed_errors;
    assert!(errors.len() == 1 && errors[0].contains("nowhere0"), "{errors:?}");
}

#[tokio::test]
async fn find_returns_immediately_or_on_timeout() {
    let fixture = Fixture::new();
    let joiner = fixture.start(None, &[]);
    assert!(joiner.find(inviter(), QUIET_PERIOD).await.is_empty());
    let _node = fixture.start(Some(announcement(1, 1, &["abc123"])), &[]);
    assert_eq!(joiner.find(inviter(), TIMEOUT).await.len(), 1);
}

#[tokio::test]
async fn search_limits_addresses_per_target() {
    let fixture = Fixture::new();
    let node = fixture.start(None, &[]);
    let joiner = fixture.start(None, &[]);
    let mut search = joiner.search(inviter());
    let mut returned = 0;
    for turn in 0..=255_u8 {
        let mut forged = announcement(1, 1, &["abc123"]);
        forged.addresses = vec![[10, 1, 1, turn].into()];
        forged.port = 7000 + u16::from(turn);
        node.announce(forged);
        let timeout = if returned < ADDRESSES_PER_TARGET_MAX { TIMEOUT } else { Duration::ZERO };
        match search.next(timeout).await {
            Some(_) => returned += 1,
            None => break,
        }
    }
    assert_eq!(returned, ADDRESSES_PER_TARGET_MAX);
}

#[tokio::test]
async fn the_jobs_end_with_the_last_handle_and_at_shutdown() {
    let fixture = Fixture::new();
    let node = fixture.start(Some(announcement(1, 1, &[])), &["10.0.0.9:1"]);
    let other = fixture.start(Some(announcement(2, 1, &[])), &["10.0.0.9:1"]);
    let _search = other.search(inviter());
    drop(node);
    assert_eq!(fixture.jobs.shutdown(TIMEOUT).await, Vec::<&str>::new());
}
