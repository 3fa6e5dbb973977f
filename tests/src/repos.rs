//! Three machines that share a git repository and run its tasks, driven through the command line
//! and plain git.
//!
//! [`Team::with_project`] starts all of it. For other agents, networks or projects, change a
//! [`TeamSetup`] and take the steps one by one. A failing test prints its latest tasks, and the end
//! of each node's log.

mod agent;
mod machine;
mod tasks;

use std::path::{Path, PathBuf};
use std::sync::Mutex;

pub use agent::{ScriptedAgent, Turn};
pub use machine::{Machine, is_alive, write_file, write_script};
use nexus_rt::Timings;
pub use tasks::Task;

use crate::command;
use crate::network::Network;
use crate::process::{Node, Setup, start_voters, wait_upgraded};
use crate::udp_proxy::UdpProxy;

/// The names of the machines. The first one leads at the start.
pub const NAMES: [&str; 3] = ["desk", "lap", "mini"];
/// The name of the repository, and of each clone's folder.
pub const PROJECT: &str = "shop";

/// The network between the machines.
#[derive(Debug)]
pub enum Link {
    /// Loopback, which cannot be cut.
    Loopback,
    /// A proxy, which can be cut without root.
    Proxy(UdpProxy),
    /// A namespace for each machine.
    Namespaces(Network),
}

impl Link {
    /// Starts a proxy for the machines.
    pub fn proxy() -> Self {
        Self::Proxy(UdpProxy::new(NAMES.len()))
    }

    fn setup(&mut self, at: usize) -> Setup {
        match self {
            Self::Loopback => Setup::default(),
            Self::Proxy(proxy) => proxy.setup(at),
            Self::Namespaces(network) => {
                let host = network.host(host_number(at)).expect("a host can be added");
                Setup { namespace: Some(host), ..Setup::default() }
            }
        }
    }
}

fn host_number(at: usize) -> u8 {
    u8::try_from(at + 1).expect("there are three machines")
}

/// A team before its start.
#[derive(Debug)]
pub struct TeamSetup {
    /// The setup of each node. A variable that is appended overrides an earlier one.
    pub nodes: [Setup; 3],
    agent: ScriptedAgent,
    link: Link,
    folder: tempfile::TempDir,
}

impl TeamSetup {
    /// Creates a home for each machine, with a git identity and the scripted agent.
    ///
    /// # Panics
    /// When a home cannot be written.
    pub fn new(mut link: Link) -> Self {
        let folder = tempfile::Builder::new().prefix("team-").tempdir_in(command::scratch());
        let folder = folder.expect("a folder can be made");
        let agent = ScriptedAgent::install(folder.path(), &NAMES);
        let nodes = std::array::from_fn(|at| {
            let variables = machine::prepare_home(&folder.path().join(NAMES[at]), NAMES[at]);
            Setup { variables, ..link.setup(at) }
        });
        Self { nodes, agent, link, folder }
    }

    /// Halves the [`Timings`] of all nodes. With less, a busy machine would count as lost.
    pub fn halve_timers(&mut self) {
        for node in &mut self.nodes {
            node.variables.push((Timings::SPEED_VARIABLE.into(), "2".into()));
        }
    }

    /// Returns the folder that has a home under the name of each machine.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Starts three voters that trust each other and may read each other's sessions.
    pub async fn start(self) -> Team {
        let team = Box::pin(self.start_without_grants()).await;
        team.share_sessions().await;
        team
    }

    /// Starts three voters that trust each other.
    pub async fn start_without_grants(self) -> Team {
        let team = self.start_mixed().await;
        if team.machines[0].node.is_old_release() {
            wait_upgraded(&team.machines[0].node).await;
        }
        for machine in &team.machines {
            machine.node.trust_all().await;
        }
        team
    }

    /// Starts the machines of anna and bert, and cleo's temporary one. Nobody has given consent.
    pub async fn start_colleagues(self) -> Team {
        let [mut desk, mut lap, mut temporary] = self.create_nodes();
        desk.start(&[]).await;
        lap.join_as_colleague(&desk, &["--learner"]).await;
        temporary.join_as_colleague(&desk, &["--reusable", "--for", "1d"]).await;
        let mut team = self.into_team([desk, lap, temporary]);
        team.machines[1].person = "bert";
        team.machines[2].person = "cleo";
        team
    }

    /// Starts the desk and the lap of one owner, joined with `--mine`, and a colleague's machine.
    pub async fn start_owner_and_colleague(self) -> Team {
        let [mut desk, mut lap, mut colleague] = self.create_nodes();
        desk.start(&[]).await;
        lap.join_via(&desk, &["--learner", "--mine"]).await;
        colleague.join_as_colleague(&desk, &["--learner"]).await;
        let mut team = self.into_team([desk, lap, colleague]);
        team.machines[2].person = "bert";
        team
    }

    /// Starts only the desk, which votes, and the lap. They trust each other.
    pub async fn start_pair(self) -> Team {
        let [mut desk, mut lap, _] = self.create_nodes();
        desk.start(&[]).await;
        desk.trust_all().await;
        lap.join_via(&desk, &["--learner"]).await;
        lap.trust_all().await;
        let team = self.into_team([desk, lap]);
        team.share_sessions().await;
        team
    }

    /// Starts the desk and a portable lap, which may both vote, and trust each other.
    pub async fn start_with_laptop(mut self) -> Team {
        self.nodes[1].settings["portable"] = true.into();
        let [mut desk, mut lap, _] = self.create_nodes();
        desk.start(&[]).await;
        desk.trust_all().await;
        lap.join_via(&desk, &["--voter"]).await;
        lap.trust_all().await;
        let team = self.into_team([desk, lap]);
        team.share_sessions().await;
        team
    }

    /// Starts the desk and a portable lap, each in a cluster of its own.
    pub async fn start_apart(mut self) -> Team {
        self.nodes[1].settings["portable"] = true.into();
        let [mut desk, mut lap, _] = self.create_nodes();
        tokio::join!(desk.start(&[]), lap.start(&[]));
        self.into_team([desk, lap])
    }

    /// Starts three voters, of which some may run an earlier release.
    pub async fn start_mixed(self) -> Team {
        let nodes = Box::pin(start_voters(self.create_nodes())).await;
        self.into_team(nodes)
    }

    fn create_nodes(&self) -> [Node; 3] {
        std::array::from_fn(|at| Node::with(NAMES[at], self.nodes[at].clone()))
    }

    fn into_team(self, nodes: impl IntoIterator<Item = Node>) -> Team {
        let Self { agent, link, folder, .. } = self;
        let machines = nodes.into_iter().map(|node| Machine::new(node, folder.path())).collect();
        Team { machines, agent, watched: Mutex::default(), cut_off: None, link, folder }
    }
}

/// A running cluster of three machines.
#[derive(Debug)]
pub struct Team {
    /// The machines, in the order of [`NAMES`].
    pub machines: Vec<Machine>,
    /// The agent that all machines have.
    pub agent: ScriptedAgent,
    /// The tasks that the test has looked at, the latest last.
    watched: Mutex<Vec<String>>,
    cut_off: Option<usize>,
    link: Link,
    folder: tempfile::TempDir,
}

impl Team {
    /// Starts a team on loopback, in which each machine has added a project with these files.
    /// `arguments` are those of `nexus repo add`.
    pub async fn with_project(files: &[(&str, &str)], arguments: &[&str]) -> Self {
        let team = Box::pin(TeamSetup::new(Link::Loopback).start()).await;
        team.create_project(files).await;
        team.add_repository(arguments).await;
        team
    }

    /// Lets all machines read each other's sessions, so that a task's session moves with it.
    async fn share_sessions(&self) {
        for machine in self.machines.iter().filter(|it| !it.node.is_old_release()) {
            machine.nexus(&["access", "allow", "all", "read"]).await;
        }
    }

    /// Returns the folder of the homes and of origin.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the bare repository that is the remote `origin` of all clones.
    pub fn origin(&self) -> PathBuf {
        self.folder().join("origin.git")
    }

    /// Creates origin and a clone on each machine. The branch `main` has two commits, which add a
    /// `README.md` and then these files.
    pub async fn create_project(&self, files: &[(&str, &str)]) {
        let first = &self.machines[0];
        let origin = self.origin().display().to_string();
        first.git_in(first.home(), &["init", "--bare", &origin]).await;
        first.git_in(first.home(), &["init", PROJECT]).await;
        first.commit("Start the shop", &[("README.md", "# Shop\n")]).await;
        first.commit("Add the files", files).await;
        first.git(&["remote", "add", "origin", &origin]).await;
        first.git(&["push", "--set-upstream", "origin", "main"]).await;
        for machine in &self.machines[1..] {
            machine.git_in(machine.home(), &["clone", &origin, PROJECT]).await;
        }
    }

    /// Runs `nexus repo add` on all machines.
    pub async fn add_repository(&self, arguments: &[&str]) {
        for machine in &self.machines {
            machine.add_repository(arguments).await;
        }
    }

    /// Returns the position of a machine in [`Self::machines`].
    ///
    /// # Panics
    /// When no machine has that name.
    pub fn position(name: &str) -> usize {
        let found = NAMES.iter().position(|known| *known == name);
        found.unwrap_or_else(|| panic!("there is no machine {name:?}"))
    }

    /// Returns the first machine that runs and is connected.
    ///
    /// # Panics
    /// When there is none.
    pub fn available(&self) -> &Machine {
        self.find_available().expect("a machine is available")
    }

    fn find_available(&self) -> Option<&Machine> {
        let mut machines = self.machines.iter().enumerate();
        let found = machines.find(|(at, machine)| machine.is_awake() && self.cut_off != Some(*at));
        found.map(|(_, machine)| machine)
    }

    /// Disconnects one machine from the others, until [`Self::reconnect`].
    ///
    /// # Panics
    /// On loopback.
    pub fn cut_off(&mut self, at: usize) {
        self.reconnect();
        match &self.link {
            Link::Loopback => panic!("loopback cannot be cut: use another link"),
            Link::Proxy(proxy) => proxy.isolate(at),
            Link::Namespaces(network) => network.unplug(host_number(at)),
        }
        self.cut_off = Some(at);
    }

    /// Reconnects the machine that was cut off, if any.
    pub fn reconnect(&mut self) {
        let Some(at) = self.cut_off.take() else { return };
        match &self.link {
            Link::Loopback => {}
            Link::Proxy(proxy) => proxy.heal(),
            Link::Namespaces(network) => network.plug_in(host_number(at)),
        }
    }
}

impl Drop for Team {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.folder.disable_cleanup(true);
            self.print_state();
        }
    }
}
