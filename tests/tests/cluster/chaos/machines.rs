//! The machines of the cluster, each with its own network namespace and system bus. The first ones
//! are permanent members; on the others, guests join and leave.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use nexus_tests::call::Http;
use nexus_tests::network::Network;
use nexus_tests::process::{Node, Setup, TIMEOUT};
use nexus_tests::{SystemBus, command, skip, wait};

/// The number of machines for guests.
const GUESTS: usize = 2;

/// The HTTP client of each machine that has a node. Clones share one list.
#[derive(Clone)]
pub(super) struct Endpoints {
    /// The number of permanent members.
    pub(super) permanent: usize,
    clients: Rc<RefCell<Vec<Option<Http>>>>,
}

impl Endpoints {
    pub(super) fn machines(&self) -> usize {
        self.permanent + GUESTS
    }

    pub(super) fn get(&self, at: usize) -> Option<Http> {
        self.clients.borrow()[at].clone()
    }
}

struct Machine {
    node: Option<Node>,
    setup: Setup,
    bus: SystemBus,
}

/// All machines, and the network between them.
pub(super) struct Machines {
    all: Vec<Machine>,
    endpoints: Endpoints,
    /// The blocked links, as sender and receiver.
    blocked: BTreeSet<(usize, usize)>,
    network: Network,
    _buses: tempfile::TempDir,
}

/// Returns the number of a machine in the network.
fn host(at: usize) -> u8 {
    u8::try_from(at + 1).unwrap()
}

impl Machines {
    /// Starts a cluster of the permanent members. Returns `None` if the test has to be skipped.
    pub(super) async fn start(permanent: usize) -> Option<Self> {
        assert!(permanent >= 2, "NEXUS_TEST_NODES is {permanent}: use 2 or more");
        let network = Network::new('x');
        let mut network = network
            .inspect_err(|why| skip("network namespaces, which need root and ip", why))
            .ok()?;
        let buses = tempfile::tempdir_in(command::scratch()).unwrap();
        let mut all = Vec::new();
        for number in (0..permanent + GUESTS).map(host) {
            let folder = buses.path().join(number.to_string());
            std::fs::create_dir(&folder).unwrap();
            let Some(bus) = Box::pin(SystemBus::start(&folder)).await else {
                skip("machines that sleep", "dbus-daemon is missing");
                return None;
            };
            let namespace = Some(network.host(number).unwrap());
            let http = network.client_link(number).unwrap();
            let cluster = format!("10.78.0.{number}:5689");
            let arguments = ["--no-mdns", "--http", &http, "--cluster", &cluster];
            let arguments = arguments.map(str::to_owned).to_vec();
            let variables = vec![bus.variable()];
            let setup = Setup { namespace, arguments, variables, ..Setup::default() };
            all.push(Machine { node: None, setup, bus });
        }
        let clients = Rc::new(RefCell::new(vec![None; all.len()]));
        let endpoints = Endpoints { permanent, clients };
        let mut machines =
            Self { all, endpoints, blocked: BTreeSet::new(), network, _buses: buses };
        let mut first = Node::with("desk-0", machines.all[0].setup.clone());
        first.start(&[]).await;
        machines.set_node(0, Some(first));
        for at in 1..permanent {
            Box::pin(machines.join(at, &format!("desk-{at}"))).await;
        }
        Some(machines)
    }

    fn set_node(&mut self, at: usize, node: Option<Node>) {
        self.endpoints.clients.borrow_mut()[at] = node.as_ref().map(|node| node.http().clone());
        self.all[at].node = node;
    }

    pub(super) fn endpoints(&self) -> Endpoints {
        self.endpoints.clone()
    }

    /// Returns the guest machine whose turn it is to join or leave.
    pub(super) fn guest(&self, turn: usize) -> usize {
        self.endpoints.permanent + turn % GUESTS
    }

    /// Returns the machines that have a node.
    pub(super) fn members(&self) -> Vec<usize> {
        (0..self.all.len()).filter(|at| self.all[*at].node.is_some()).collect()
    }

    pub(super) fn nodes(&self) -> Vec<&Node> {
        self.all.iter().filter_map(|machine| machine.node.as_ref()).collect()
    }

    pub(super) fn node(&self, at: usize) -> &Node {
        self.all[at].node.as_ref().unwrap()
    }

    pub(super) fn node_mut(&mut self, at: usize) -> &mut Node {
        self.all[at].node.as_mut().unwrap()
    }

    pub(super) fn bus(&self, at: usize) -> &SystemBus {
        &self.all[at].bus
    }

    /// Blocks or unblocks the packets from one machine to another.
    pub(super) fn set_blocked(&mut self, (from, to): (usize, usize), is_blocked: bool) {
        if is_blocked {
            self.blocked.insert((from, to));
            self.network.block(host(from), host(to));
        } else if self.blocked.remove(&(from, to)) {
            self.network.unblock(host(from), host(to));
        }
    }

    pub(super) fn degrade_link(&self, at: usize) {
        let queue = self.network.degrade(host(at));
        eprintln!("         link of {at}: {}", queue.unwrap_or("this kernel cannot degrade it"));
    }

    pub(super) fn restore_link(&self, at: usize) {
        self.network.restore(host(at));
    }

    /// Checks that no node has exited, and waits until the cluster has a leader. Returns its
    /// machine, unless it is a guest that has just been removed.
    pub(super) async fn wait_for_leader(&mut self) -> Option<usize> {
        for node in self.all.iter_mut().filter_map(|machine| machine.node.as_mut()) {
            if let Some(output) = node.try_wait() {
                panic!("{} exited by itself: {output}", node.name());
            }
        }
        let leader = wait::until("a leader", TIMEOUT, async || {
            let status = self.node(0).http().get("/api/cluster").await;
            let status = status.map_err(|error| error.to_string())?;
            let leader = if status["stale"] != true { status["leader"].as_str() } else { None };
            leader.map(str::to_owned).ok_or_else(|| format!("{status:#}"))
        })
        .await;
        self.members().into_iter().find(|at| self.node(*at).name() == leader)
    }

    /// Joins a new node as a voter, once the cluster has recovered from earlier faults.
    pub(super) async fn join(&mut self, at: usize, name: &str) {
        let inviter = self.node(0);
        // A cluster keeps at most 64 invites that have not expired, and an hour takes more.
        let ttl = "--ttl=5m";
        wait::until("a cluster that can admit a machine", TIMEOUT, async || {
            let status = inviter.http().get("/api/cluster").await.unwrap_or_default();
            let is_healthy = status["members"].as_array().is_some_and(|members| {
                status["stale"] != true && members.iter().all(|member| member["state"] == "up")
            });
            if !is_healthy {
                return Err(format!("{status:#}"));
            }
            // The removal of a machine can make the others replace the key that admits machines.
            let invite = inviter.nexus(&["invite", ttl, "--json"]).await;
            if invite.code() == 0 { Ok(()) } else { Err(invite.to_string()) }
        })
        .await;
        let mut node = Node::with(name, self.all[at].setup.clone());
        node.join_via(inviter, &["--voter", ttl]).await;
        // Any permanent member may be asked to remove it.
        node.trust_all().await;
        self.set_node(at, Some(node));
    }

    /// Asks a permanent member to remove a guest. Succeeds if the guest is gone.
    pub(super) async fn request_removal(&self, guest: usize, via: usize) -> Result<(), String> {
        let http = self.node(via % self.endpoints.permanent).http();
        let url = format!("{}/api/members/{}", http.url(), self.node(guest).name());
        match http.send(http.client().delete(url).bearer_auth(http.token())).await {
            Err(error) if error.code() != "not_found" => Err(error.to_string()),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Completes the removal of a guest, and kills its node.
    pub(super) async fn remove(&mut self, guest: usize) {
        wait::until("a removal", TIMEOUT, async || self.request_removal(guest, 0).await).await;
        self.set_node(guest, None);
    }
}
