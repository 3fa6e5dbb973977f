//! Clusters of nodes that run inside the test's process.
//!
//! Each node has a real log and state in a folder of its own, and serves HTTP on a loopback port.
//! The nodes reach each other over the in-memory network. A cluster is returned once it has written
//! all entries about itself, so only a test's own calls change its digests.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nexus_contract::outbox::QueuedAction;
use nexus_domain::command::{Role, Status};
use nexus_domain::{MemoryStore, Read as _, cluster, conversations};
use nexus_node::InMemoryNode;
use nexus_raft::Cluster;
use nexus_tests::api::{self, Endpoint};
use nexus_tests::call::Http;
use nexus_tests::process::{Setup, TIMEOUT};
use nexus_tests::{command, wait};
use nexus_transport::memory::LinkRule;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::log;

/// A running node. Dropping it stops the node and deletes its folder.
#[derive(Debug)]
pub(crate) struct Node {
    endpoint: Endpoint,
    running: InMemoryNode,
    data: PathBuf,
    _folder: TempDir,
}

impl Node {
    /// Starts a cluster of one.
    pub(crate) async fn bootstrap(name: &str) -> Self {
        Self::with_settings(name, &Setup::default().settings).await
    }

    /// Starts a cluster of one with this `settings.json`.
    pub(crate) async fn with_settings(name: &str, settings: &Value) -> Self {
        let node = Self::start(name, settings, None).await;
        wait_until_settled(&[&node], 1).await;
        node
    }

    async fn join(name: &str, inviter: &Self, role: Role) -> Self {
        Self::start(name, &Setup::default().settings, Some((&inviter.running, role))).await
    }

    async fn join_as_colleague(name: &str, inviter: &Self, role: Role) -> Self {
        let start = async |data: &Path, home: &Path| {
            let started =
                InMemoryNode::start_as_colleague(name, data, home, (&inviter.running, role));
            Box::pin(started).await.unwrap_or_else(|error| panic!("{name} cannot start: {error:#}"))
        };
        Self::start_with(name, &Setup::default().settings, start).await
    }

    async fn start(name: &str, settings: &Value, invite: Option<(&InMemoryNode, Role)>) -> Self {
        let start = async |data: &Path, home: &Path| {
            let started = Box::pin(InMemoryNode::start(name, data, home, invite)).await;
            started.unwrap_or_else(|error| panic!("{name} cannot start: {error:#}"))
        };
        Self::start_with(name, settings, start).await
    }

    /// Starts a node that does nothing by itself, for [`Self::show`].
    pub(crate) async fn without_jobs(name: &str) -> Self {
        Self::with_queued_actions(name, &[]).await
    }

    /// Like [`Self::without_jobs`], with these actions in its outbox. It never sends them.
    pub(crate) async fn with_queued_actions(name: &str, actions: &[QueuedAction]) -> Self {
        let start = async |data: &Path, home: &Path| {
            let outbox = data.join("local/outbox");
            for action in actions {
                let id = action.id;
                let file = json!({"shown": action, "requestId": format!("r-{id}"), "command": ""});
                std::fs::create_dir_all(&outbox).unwrap();
                std::fs::write(outbox.join(format!("action-{id}.json")), file.to_string()).unwrap();
            }
            Box::pin(InMemoryNode::start_without_jobs(name, data, home)).await.unwrap()
        };
        let node = Self::start_with(name, &Setup::default().settings, start).await;
        node.ignore_activity();
        node
    }

    /// Makes all reads see this state.
    pub(crate) fn show(&self, state: &MemoryStore) {
        let rows = state.rows().map(|(key, value)| (key.clone(), value.clone()));
        self.running.cluster().show_state(rows.collect()).unwrap();
    }

    async fn start_with(
        name: &str,
        settings: &Value,
        start: impl AsyncFnOnce(&Path, &Path) -> InMemoryNode,
    ) -> Self {
        log::capture();
        let folder = tempfile::tempdir_in(command::scratch()).unwrap();
        let data = folder.path().join("data");
        let home = folder.path().join("home");
        std::fs::create_dir(&data).unwrap();
        std::fs::write(data.join("settings.json"), settings.to_string()).unwrap();
        let running = start(&data, &home).await;
        let endpoint = Endpoint::new(name, Http::at(running.url(), &data, true));
        Self { endpoint, running, data, _folder: folder }
    }

    /// Returns the status that the log has for a caller.
    pub(crate) fn status_of(&self, caller: &str) -> Option<Status> {
        let read =
            self.running.cluster().read_local(|view| conversations::caller_row(view, caller));
        read.unwrap().map(|row| row.status)
    }

    /// Returns the node's handle of the log, for a command that no tool proposes.
    pub(crate) fn cluster(&self) -> &Cluster {
        self.running.cluster()
    }

    /// Returns the data folder.
    pub(crate) fn data(&self) -> &Path {
        &self.data
    }

    /// Issues the token of a run in a container, and returns its name and secret.
    pub(crate) async fn issue_run_token(&self, resumes: Option<&str>) -> (String, String) {
        self.issue_run_token_in("/src/test", resumes).await
    }

    /// Like [`Self::issue_run_token`], for a run in a given folder.
    pub(crate) async fn issue_run_token_in(
        &self,
        folder: &str,
        resumes: Option<&str>,
    ) -> (String, String) {
        self.running.issue_run_token(Path::new(folder), resumes, None).await.unwrap()
    }

    /// Returns the secret of a token for a run that answers in a room or meeting.
    pub(crate) async fn issue_reply_token(&self, room: &str) -> String {
        self.running.issue_run_token(Path::new("/src/test"), None, Some(room)).await.unwrap().1
    }

    /// Returns the time of a person's last recorded visit to their Inbox.
    pub(crate) fn last_visit(&self, person: &str) -> Option<u64> {
        let cluster = self.running.cluster();
        let read = cluster.read_local(|view| nexus_domain::visits::summary(view, person, u64::MAX));
        read.unwrap().since
    }

    /// Stops writing the activity of callers, which any call may do once a minute.
    pub(crate) fn ignore_activity(&self) {
        self.running.ignore_activity();
    }

    /// Cuts the node off from all other members. It still answers HTTP.
    pub(crate) fn disconnect(&self) {
        let own = self.running.cluster().node();
        let members = self.running.cluster().local_status().members;
        let others: Vec<_> = members.iter().map(|it| it.id).filter(|id| *id != own).collect();
        self.running.net().partition(&[own], &others);
    }

    /// Delays everything that other members send to the node. What it sends arrives at once.
    pub(crate) fn delay_incoming(&self, delay: Duration) {
        let own = self.running.cluster().node();
        let members = self.running.cluster().local_status().members;
        for other in members.iter().map(|it| it.id).filter(|id| *id != own) {
            self.running.net().set_link_rule(other, own, LinkRule::delayed(delay, delay));
        }
    }

    /// Reconnects all nodes of this node's cluster.
    pub(crate) fn reconnect_all(&self) {
        self.running.net().heal();
    }
}

impl Deref for Node {
    type Target = Endpoint;

    fn deref(&self) -> &Endpoint {
        &self.endpoint
    }
}

/// Starts three voters of one owner, who has granted nothing. The first one leads.
pub(crate) async fn three_voters([first, second, third]: [&str; 3]) -> [Node; 3] {
    let first = Node::bootstrap(first).await;
    let second = Node::join(second, &first, Role::Voter).await;
    let third = Node::join(third, &first, Role::Voter).await;
    wait_until_settled(&[&first, &second, &third], 3).await;
    [first, second, third]
}

/// Starts three voters, each with an owner of its own. The first one leads.
pub(crate) async fn three_colleagues([first, second, third]: [&str; 3]) -> [Node; 3] {
    let first = Node::bootstrap(first).await;
    let second = Node::join_as_colleague(second, &first, Role::Voter).await;
    let third = Node::join_as_colleague(third, &first, Role::Voter).await;
    wait_until_settled(&[&first, &second, &third], 3).await;
    [first, second, third]
}

/// Starts a leader, two followers and a learner.
pub(crate) async fn every_role([first, second, third, learner]: [&str; 4]) -> [Node; 4] {
    let [first, second, third] = three_voters([first, second, third]).await;
    let learner = Node::join(learner, &first, Role::Learner).await;
    wait_until_settled(&[&first, &second, &third, &learner], 3).await;
    [first, second, third, learner]
}

/// Waits until all nodes have the same digests, and returns that of the content.
pub(crate) async fn converge(nodes: &[&Node], limit: Duration) -> String {
    let endpoints: Vec<&Endpoint> = nodes.iter().map(|node| &node.endpoint).collect();
    api::converge(&endpoints, limit).await
}

/// Waits until each node's state has the newest version, all members with their addresses and
/// owners, and this many voters and signers, and until each node has its owner's key.
async fn wait_until_settled(nodes: &[&Node], voter_count: usize) {
    for node in nodes {
        wait::until(&format!("a settled cluster on {}", node.name()), TIMEOUT, async || {
            let seen = node.running.cluster().read_local(|view| {
                let members = cluster::members(view)?;
                let owned = members.iter().filter(|it| it.owner.is_some());
                let started = owned.filter(|it| !it.addresses.is_empty()).count();
                let voters = cluster::voters(view)?.len();
                let signers = cluster::signers(view)?.holders.len();
                Ok((started, voters, signers))
            });
            let seen = seen.unwrap();
            let is_settled = seen == (nodes.len(), voter_count, voter_count);
            is_settled.then_some(()).ok_or(format!("members, voters, signers: {seen:?}"))
        })
        .await;
    }

    // A key is passed on through the log, and a node that is cut off before that cannot send.
    for node in nodes {
        wait::until(&format!("the keys on {}", node.name()), TIMEOUT, async || {
            has_keys(node).then_some(()).ok_or("a key is missing")
        })
        .await;
    }
}

/// Returns whether a node knows a key of every member's owner, and has the secret of its own.
fn has_keys(node: &Node) -> bool {
    let found = node.cluster().read_local(|view| {
        for member in cluster::members(view)? {
            if !cluster::keys::has_copy(view, member.id)? {
                return Ok(false);
            }
        }
        let owner = cluster::owner_of(view, node.cluster().node())?.unwrap_or_default();
        Ok(cluster::keys::current_key(view, &owner)?.is_some_and(|key| view.has_secret(&key)))
    });
    found.unwrap()
}
