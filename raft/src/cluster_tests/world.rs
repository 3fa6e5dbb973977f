//! Whole nodes on the in-process network, whose links can be cut.

use std::sync::Arc;

use nexus_domain::command::{Category, ChatCommand, Client, ClusterCommand};
use nexus_domain::command::{ConversationCommand, Room};
use nexus_domain::{Actor, Command, Entry, NodeId, Reply, codec};
use nexus_rt::{Clock, Jobs, SystemClock};
use openraft::RaftLogReader as _;
use tempfile::TempDir;

use super::{config, wait_for};
use crate::calls::propose::{Committed, ProposeError, Request};
use crate::core::Core;
use crate::identity::{Fingerprint, InviteCode, InviteRole, NodeIdentity, NodeKey};
use crate::messages::JoinRequest;
use crate::messages::status::MemberRole;
use crate::start::open::{MemberFile, prepare, welcomed};
use crate::testing::start_in_memory;
use crate::transport::detour::Detours;
use crate::transport::memory::{MemoryNet, MemoryTransport};
use crate::types::Payload;
use crate::{Config, Role, Start, Timing};

/// A network, and the first node on it.
pub(super) struct World {
    pub(super) net: MemoryNet,
    pub(super) one: Node,
    /// The timing in the settings of its nodes.
    timing: Option<Timing>,
}

/// A node with its folder; it stops when this is dropped.
pub(super) struct Node {
    pub(super) core: Arc<Core>,
    pub(super) detours: Detours,
    pub(super) transport: MemoryTransport,
    jobs: Jobs,
    _folder: TempDir,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.jobs.token().cancel();
    }
}

async fn start(
    net: &MemoryNet,
    folder: TempDir,
    config: Config,
    member: MemberFile,
    identity: NodeIdentity,
) -> Node {
    let (core, detours, transport) =
        start_in_memory(net, &config, &member, &identity, nexus_domain::STATE_VERSION)
            .await
            .unwrap();
    Node { core, detours, transport, jobs: config.jobs, _folder: folder }
}

impl World {
    /// Founds a cluster and waits until it can write.
    pub(super) async fn found() -> Self {
        Self::found_with(Some(Timing::Wired)).await
    }

    async fn found_with(timing: Option<Timing>) -> Self {
        let net = MemoryNet::new(1);
        let folder = tempfile::tempdir().unwrap();
        let config = Config { timing, ..config(folder.path(), "one", Arc::new(SystemClock)) };
        let (member, identity) = prepare(&config, Start::Found).await.unwrap();
        let one = start(&net, folder, config, member, identity).await;
        // An invite needs the authority in the state, which the first node writes when it starts.
        let core = one.core.clone();
        let written = || core.state.view(|view| nexus_domain::cluster::info(view)).unwrap();
        wait_for("a founded cluster", written, Option::is_some).await;
        Self { net, one, timing }
    }

    /// Creates a cluster of three voters, led by the first one.
    pub(super) async fn of_three() -> (Self, Node, Node) {
        Self::of_three_with(Some(Timing::Wired)).await
    }

    /// Like [`Self::of_three`], with an optional timing in the nodes' settings.
    pub(super) async fn of_three_with(timing: Option<Timing>) -> (Self, Node, Node) {
        let world = Self::found_with(timing).await;
        let two = world.join("two", Role::Voter).await;
        let three = world.join("three", Role::Voter).await;
        for node in [&world.one, &two, &three] {
            node.wait_for_voters(3).await;
            node.wait_until_described().await;
            let voters =
                || node.core.state.view(|view| nexus_domain::cluster::voters(view)).unwrap();
            wait_for("noted voters", voters, |voters| voters.len() == 3).await;
        }
        (world, two, three)
    }

    /// Admits a node and starts it.
    pub(super) async fn join(&self, name: &str, role: Role) -> Node {
        let admitted = self.admit(name, role).await;
        self.start(admitted).await
    }

    /// Invites a machine, and returns its join request.
    pub(super) async fn invited(&self, name: &str, role: Role, key: &NodeKey) -> JoinRequest {
        let core = &self.one.core;
        let fingerprint = Fingerprint::of_certificate(&core.peers.this_node().authority).unwrap();
        let code = InviteCode::generate(InviteRole::Auto, fingerprint).unwrap();
        let invite = ClusterCommand::Invite {
            id: code.id().to_owned(),
            secret_hash: code.secret_hash().0.to_vec(),
            role,
            ttl: 600_000,
        };
        let command = Command::Cluster(invite);
        core.propose(Request { actor: Actor::Node, id: None, command }).await.unwrap();
        JoinRequest {
            invite: code.id().to_owned(),
            secret: code.secret().to_vec(),
            public_key: key.public_key(),
            proof: Vec::new(),
            name: name.to_owned(),
            host: name.to_owned(),
            addresses: Vec::new(),
        }
    }

    /// Admits a node without starting it.
    pub(super) async fn admit(&self, name: &str, role: Role) -> Admitted {
        let key = NodeKey::generate().unwrap();
        let request = self.invited(name, role, &key).await;
        let answer = self.one.core.join_machine(request).await;
        let (member, identity) = welcomed(answer, key, name).unwrap();
        Admitted { member, identity }
    }

    /// Starts an admitted node.
    pub(super) async fn start(&self, admitted: Admitted) -> Node {
        self.start_with_clock(admitted, Arc::new(SystemClock)).await
    }

    /// Like [`Self::start`], with the node's own clock.
    pub(super) async fn start_with_clock(&self, admitted: Admitted, clock: Arc<dyn Clock>) -> Node {
        let folder = tempfile::tempdir().unwrap();
        let config = config(folder.path(), &admitted.member.name, clock);
        let config = Config { timing: self.timing, ..config };
        start(&self.net, folder, config, admitted.member, admitted.identity).await
    }

    /// Waits until a node has applied all that the leader has in its log.
    pub(super) async fn wait_until_applied(&self, node: &Node) {
        let both = || (self.one.core.log.last().map_or(0, |id| id.index), node.core.applied());
        wait_for("an equal log", both, |(last, applied)| last == applied).await;
    }

    /// Cuts a node off from another one, both ways.
    pub(super) fn cut(&self, one: &Node, other: &Node) {
        self.net.partition(&[one.id()], &[other.id()]);
    }
}

/// A member that has not been started.
pub(super) struct Admitted {
    pub(super) member: MemberFile,
    identity: NodeIdentity,
}

impl Node {
    pub(super) fn id(&self) -> NodeId {
        self.core.node
    }

    async fn wait_for_voters(&self, count: usize) {
        let voters = || {
            let members = self.core.local_status().members;
            members.iter().filter(|member| member.role == MemberRole::Voter).count()
        };
        wait_for("voters", voters, |voters| *voters == count).await;
    }

    /// Waits until the description that a node publishes at its start is in its own state.
    async fn wait_until_described(&self) {
        let addresses = || {
            let row = self.core.state.view(|view| nexus_domain::cluster::member(view, self.id()));
            row.unwrap().map(|row| row.addresses).unwrap_or_default()
        };
        wait_for("a node that has described itself", addresses, |it| !it.is_empty()).await;
    }

    /// Proposes as a conversation.
    pub(super) async fn propose(
        &self,
        who: &str,
        command: Command,
    ) -> Result<Committed, ProposeError> {
        let actor = Actor::Caller(who.to_owned());
        self.core.propose(Request { actor, id: None, command }).await
    }

    /// Registers a conversation here.
    pub(super) async fn register(&self, who: &str) -> Result<Committed, ProposeError> {
        let register = ConversationCommand::Register {
            client: Client::Instance,
            cwd: String::new(),
            incarnation: 1,
        };
        self.propose(who, Command::Conversation(register)).await
    }

    /// Posts a message.
    pub(super) async fn post(&self, who: &str, text: &str) -> Result<Committed, ProposeError> {
        self.propose(who, posting(text)).await
    }

    /// Reads the number of the last message.
    pub(super) async fn last_message(&self) -> crate::Fresh<u64> {
        self.core.read(|view| nexus_domain::chat::last_id(view, &Room::Global)).await.unwrap()
    }

    /// Returns the entries in this node's log that post a message.
    pub(super) async fn posts(&self, text: &str) -> Vec<Entry> {
        let entries = self.core.log.clone().try_get_log_entries(1..u64::MAX).await.unwrap();
        let entries = entries.into_iter().filter_map(|entry| match entry.payload {
            Payload::Normal(data) => {
                Some(codec::decode_entry(entry.log_id.index, &data.0).unwrap())
            }
            Payload::Blank | Payload::Membership(_) => None,
        });
        entries.filter(|entry| entry.proposal.command == posting(text)).collect()
    }
}

pub(super) fn posting(text: &str) -> Command {
    Command::Chat(ChatCommand::Send {
        room: Room::Global,
        text: text.to_owned(),
        category: Category::None,
    })
}

/// Returns the number that a post was given.
pub(super) fn number(posted: &Committed) -> u64 {
    let Reply::Posted { id } = posted.reply else { panic!("a post was answered {posted:?}") };
    id
}
