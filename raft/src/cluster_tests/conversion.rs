//! Upgrades to a release with a new state version. Today's code plays both releases.

use nexus_domain::{NodeId, STATE_VERSION, chat, digest, system};

use super::*;
use crate::ProposeError;
use crate::transport::memory::MemoryNet;

const NEXT_VERSION: u32 = STATE_VERSION + 1;

/// Machines on one network, each with a caller of its own name.
struct Machines {
    net: MemoryNet,
    nodes: Vec<Node>,
    _folders: Vec<TempDir>,
}

impl Machines {
    /// Creates a cluster of today's release, whose further machines have these roles.
    async fn start(roles: &[Role]) -> Self {
        let mut machines = Self { net: MemoryNet::new(1), nodes: Vec::new(), _folders: Vec::new() };
        machines.add(None, STATE_VERSION).await;
        for role in roles {
            machines.add(Some(*role), STATE_VERSION).await;
        }

        let wanted = 1 + roles.iter().filter(|role| **role == Role::Voter).count();
        for node in &machines.nodes {
            wait_for("the voters", || node.cluster.core.voters().len(), |it| *it == wanted).await;
        }
        machines
    }

    async fn add(&mut self, role: Option<Role>, version: u32) {
        let folder = tempfile::tempdir().unwrap();
        let name = format!("m{}", self.nodes.len());
        let config = config(folder.path(), &name, Arc::new(SystemClock));
        if let Some(role) = role {
            self.nodes[0].cluster.admit_in_memory(&config, role).await.unwrap();
        }
        let node = self.open(config, version).await;
        until_done(&node, registration(&format!("mcp-{name}"))).await;
        self.nodes.push(node);
        self._folders.push(folder);
    }

    async fn open(&self, config: Config, version: u32) -> Node {
        assert!(crate::wait_until_closed(&config.data, TIMEOUT).await);
        let config = Config { software: format!("0.{version}.0"), ..config };
        let cluster = Cluster::open_release_in_memory(&self.net, config.clone(), version).await;
        Node { cluster: cluster.unwrap(), config }
    }

    /// Restarts a machine with the next release.
    async fn upgrade(&mut self, machine: usize) {
        let node = self.nodes.remove(machine);
        let id = node.cluster.node();
        let config = node.stop().await;
        self.net.detach(id);
        let node = self.open(config, NEXT_VERSION).await;
        self.nodes.insert(machine, node);
    }

    fn id(&self, machine: usize) -> NodeId {
        self.nodes[machine].cluster.node()
    }

    fn posting(&self, machine: usize, text: &str) -> Request {
        let actor = Actor::Caller(format!("mcp-{}", self.nodes[machine].config.name));
        Request { actor, id: Some(text.to_owned()), command: world::posting(text) }
    }

    async fn post(&self, machine: usize, text: &str) {
        until_done(&self.nodes[machine], self.posting(machine, text)).await;
    }

    /// Returns why a machine certainly cannot write.
    async fn obstacle(&self, machine: usize) -> String {
        match self.nodes[machine].cluster.propose(self.posting(machine, "never")).await {
            Err(ProposeError::NoQuorum { missing, .. }) => missing,
            other => panic!("{other:?}"),
        }
    }

    /// Waits until these machines have one converted state, with this number of posts.
    async fn wait_until_equal(&self, machines: &[usize], posts: u64) {
        let state = |machine: &usize| {
            let cluster = &self.nodes[*machine].cluster;
            let seen = cluster.read_local(|view| {
                let last = chat::last_id(view, &Room::Global)?;
                Ok((system::state_version(view)?, last, digest::read(view)?))
            });
            (cluster.is_waiting(), seen.unwrap())
        };
        let states = || machines.iter().map(state).collect::<Vec<_>>();
        wait_for("one converted state", states, |states| {
            let (is_waiting, (version, last, _)) = states[0];
            let is_right = !is_waiting && version == NEXT_VERSION && last == posts;
            is_right && states.iter().all(|state| *state == states[0])
        })
        .await;
    }
}

/// Proposes a request until it is applied, also across elections.
async fn until_done(node: &Node, request: Request) {
    let deadline = Instant::now() + TIMEOUT;
    while let Err(error) = node.cluster.propose(request.clone()).await {
        assert!(!matches!(error, ProposeError::Rejected(_)), "{error}");
        assert!(Instant::now() < deadline, "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn machines_upgrade_one_by_one() {
    let mut machines = Machines::start(&[Role::Voter, Role::Voter]).await;
    machines.post(0, "before").await;

    // The older majority continues, and the upgraded machine says what it waits for.
    machines.upgrade(0).await;
    machines.post(1, "beside a waiting machine").await;
    let waiting = machines.nodes[0].cluster.clone();
    assert_eq!(waiting.read_local(|view| chat::last_id(view, &Room::Global)).unwrap(), 1);
    assert!(machines.obstacle(0).await.ends_with("run `nexus upgrade` on m1, m2"));
    let status = waiting.status().await;
    assert!(status.is_waiting);
    assert_eq!(status.outdated, [machines.id(1), machines.id(2)]);
    drop(waiting);

    // The last machine stays up, but cannot write.
    machines.upgrade(1).await;
    machines.post(0, "after the conversion").await;
    machines.wait_until_equal(&[0, 1], 3).await;
    assert!(machines.obstacle(2).await.ends_with("run `nexus upgrade` here"));
    assert_eq!(*machines.nodes[2].cluster.fatal().borrow(), None);
    for machine in [0, 2] {
        let status = machines.nodes[machine].cluster.status().await;
        assert_eq!((status.outdated, status.stale), (vec![machines.id(2)], false));
        assert_eq!(status.members[1].version, format!("0.{NEXT_VERSION}.0"));
    }

    machines.upgrade(2).await;
    machines.post(2, "from the last machine").await;
    machines.wait_until_equal(&[0, 1, 2], 4).await;
    assert_eq!(machines.nodes[2].cluster.status().await.outdated, []);
    for node in &machines.nodes {
        assert!(node.config.data.join(format!("state/before-{NEXT_VERSION}/CURRENT")).exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn voter_that_has_applied_most_is_the_source() {
    let mut machines = Machines::start(&[Role::Voter, Role::Voter]).await;
    machines.upgrade(2).await;
    machines.post(0, "not applied by the waiting machine").await;
    machines.upgrade(0).await;
    machines.wait_until_equal(&[0, 2], 1).await;

    let log = &machines.nodes[2].cluster.core.log;
    let entries = (0..=log.last().unwrap().index).filter_map(|index| log.entry(index).unwrap());
    let converts = entries.filter(|entry| crate::conversion::converts_to(entry).is_some());
    let sources: Vec<NodeId> = converts.map(|entry| entry.log_id.leader_id.node_id).collect();
    assert_eq!(sources, [machines.id(0)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_machine_passes_the_leadership_back_to_an_older_one() {
    let mut machines = Machines::start(&[Role::Voter, Role::Voter]).await;
    machines.upgrade(2).await;
    machines.post(0, "first").await;

    let leader = machines.nodes.iter().find(|node| node.cluster.is_leader()).unwrap();
    assert!(leader.cluster.transfer_leadership(Some(machines.id(2)), TIMEOUT).await);
    machines.post(0, "second").await;
    assert!(machines.nodes[2].cluster.is_waiting() && !machines.nodes[2].cluster.is_leader());
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_source_is_replaced_and_follows_when_it_returns() {
    let mut machines = Machines::start(&[Role::Voter, Role::Voter]).await;
    machines.upgrade(1).await;
    machines.post(0, "in the tail").await;

    // A snapshot that the leader seems to be sending keeps the machine from fetching a copy.
    let waiting = machines.nodes[1].cluster.clone();
    let blocking = async {
        loop {
            waiting.core.snapshots.receiver().record_offer();
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let converting = async {
        machines.upgrade(0).await;
        machines.post(0, "acknowledged by the source").await;
        machines.net.partition(&[machines.id(0)], &[machines.id(1), machines.id(2)]);
    };
    tokio::select! {
        () = converting => {}
        () = blocking => {}
    }
    assert!(waiting.is_waiting());

    machines.upgrade(2).await;
    machines.wait_until_equal(&[1, 2], 2).await;
    machines.post(1, "without the source").await;
    machines.net.heal();
    machines.wait_until_equal(&[0, 1, 2], 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_that_joins_later_copies_the_converted_state() {
    let mut machines = Machines::start(&[]).await;
    machines.post(0, "before").await;
    machines.upgrade(0).await;
    machines.post(0, "after").await;
    machines.add(Some(Role::Learner), NEXT_VERSION).await;
    machines.wait_until_equal(&[0, 1], 2).await;
}
