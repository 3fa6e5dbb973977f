//! Generates a log from a seed.

mod agents;
mod changes;
mod consent;
mod keys;
mod meetings;
mod moderation;
mod notifications;
mod pauses;
mod peers;
mod plans;
mod profiles;
mod projects;
mod questions;
mod repos;
mod retention;
mod schedules;
mod team;
mod tokens;
mod work;

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};

use nexus_ids::NodeId;

use crate::apply::apply;
use crate::cluster;
use crate::kernel::clock::{self, Clock};
use crate::kernel::due;
use crate::kernel::store::{Fault, MemoryStore};
use crate::protocol::STATE_VERSION;
use crate::protocol::command::{
    Category, Change, ChatCommand, Client, ClusterCommand, Command, Confirmation,
    ConversationCommand, DueKind, Reuse, Role, Room, Status, SystemCommand, Timing,
};
use crate::protocol::entry::{Actor, Answered, Entry, Proposal, RequestId, Stamp};

/// The number of old proposals that a retry can choose from.
const PAST_MAX: usize = 300;

/// A small random number generator (`SplitMix64`), the same on every machine.
#[derive(Clone, Debug)]
pub struct Random(u64);

impl Random {
    /// Creates one from a seed.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Returns the next number.
    pub fn number(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number below a bound; 0 if the bound is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.number().checked_rem(bound).unwrap_or_default()
    }

    /// Returns `true` with this probability in percent.
    pub fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// Keeps a value with a probability in percent. Draws no number if there is no value.
    pub(super) fn keep<T>(&mut self, value: Option<T>, percent: u64) -> Option<T> {
        if value.is_some() && self.chance(percent) { value } else { None }
    }

    /// Returns one of several items.
    pub fn one<'a, T>(&mut self, of: &'a [T]) -> Option<&'a T> {
        let length = u64::try_from(of.len()).unwrap_or_default();
        of.get(usize::try_from(self.below(length)).unwrap_or_default())
    }
}

/// A node's record of its own requests.
#[derive(Clone, Debug)]
struct Node {
    id: NodeId,
    boot: u64,
    nonce: u64,
    counter: u64,
    below: u64,
}

/// An endless log. It applies its entries to a state of its own, to know what is due and who is a
/// member.
#[derive(Clone, Debug)]
pub struct Sequence {
    random: Random,
    index: u64,
    tick: u64,
    at: u64,
    clients: u64,
    nodes: Vec<Node>,
    past: Vec<(NodeId, Proposal)>,
    state: MemoryStore,
}

impl Iterator for Sequence {
    type Item = Entry;

    fn next(&mut self) -> Option<Entry> {
        self.advance_time();
        let (node, proposal) = self.proposal();
        let stamp = Stamp { tick: self.tick, at: self.at, node };
        let entry = Entry { index: self.index, stamp, proposal };
        let mut events = Vec::new();
        // If its own state fails, the sequence ends, and the test sees too few entries.
        let outcome = apply(&mut self.state, &entry, &mut events).ok()?;
        self.index = self.index.saturating_add(1);
        self.observe(&entry, outcome.is_ok());
        Some(entry)
    }
}

impl Sequence {
    /// Begins the log of a seed. Its first entry has index 2; the first one belongs to the Raft
    /// layer.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let first = Node { id: cluster::FIRST_NODE, boot: 1, nonce: 1, counter: 0, below: 0 };
        Self {
            random: Random::new(seed),
            index: 2,
            tick: 0,
            at: 1_700_000_000_000,
            clients: 0,
            nodes: vec![first],
            past: Vec::new(),
            state: MemoryStore::default(),
        }
    }

    /// Continues a founded cluster's log at an index. Its requests count as those of later boots.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn resume(seed: u64, state: MemoryStore, index: u64) -> Result<Self, Fault> {
        let Clock { tick, at } = clock::clock(&state)?;
        let node = |member: cluster::Member| {
            let boot = member.boot.saturating_add(1);
            Node { id: member.id, boot, nonce: member.nonce, counter: 0, below: 0 }
        };
        let nodes = cluster::members(&state)?.into_iter().map(node).collect();
        Ok(Self { index, tick, at, clients: index, nodes, state, ..Self::new(seed) })
    }

    /// Returns the state that the log has made so far; it is never sealed.
    #[must_use]
    pub fn state(&self) -> &MemoryStore {
        &self.state
    }

    /// Lets time pass: mostly a little, sometimes a minute, rarely a day, a month or a year.
    fn advance_time(&mut self) {
        const HOUR: u64 = 60 * 60 * 1000;
        let passed = match self.random.below(200) {
            0 => match self.random.below(10) {
                0 => 400 * 24 * HOUR,
                1 => 31 * 24 * HOUR,
                2 => 8 * 24 * HOUR,
                _ => 25 * HOUR,
            },
            1..=3 => HOUR + 60 * 1000,
            4..=20 => 61 * 1000,
            _ => self.random.below(50),
        };
        self.tick = self.tick.saturating_add(passed);
        self.at = self.at.saturating_add(passed);
    }

    /// Records new members and boots, and proposals that may be retried.
    fn observe(&mut self, entry: &Entry, done: bool) {
        if done && let Command::Cluster(ClusterCommand::Admit { .. }) = entry.proposal.command {
            let members = cluster::members(&self.state).unwrap_or_default();
            if members.iter().any(|member| member.id == NodeId(entry.index)) {
                let id = entry.index;
                self.nodes.push(Node { id: NodeId(id), boot: 1, nonce: id, counter: 0, below: 0 });
            }
        }
        if done
            && let Command::Cluster(
                ClusterCommand::Remove { node }
                | ClusterCommand::RemoveLost { node }
                | ClusterCommand::Expire { node },
            ) = entry.proposal.command
        {
            // A removed node occasionally keeps proposing.
            let silent = self.random.chance(80);
            self.nodes.retain(|known| known.id != node || !silent);
        }
        self.past.push((entry.stamp.node, entry.proposal.clone()));
        if self.past.len() > PAST_MAX {
            self.past.remove(0);
        }
    }

    fn proposal(&mut self) -> (NodeId, Proposal) {
        if !matches!(cluster::info(&self.state), Ok(Some(_))) {
            return self.wrap(0, Actor::Node, found());
        }
        if self.is_due() && self.random.chance(20) {
            let member = self.some_member();
            let command = self.fire();
            return self.wrap(member, Actor::Node, command);
        }
        if let Some(proposal) = self.retention_proposal() {
            return proposal;
        }
        if let Some(proposal) = self.consent_proposal().or_else(|| self.schedule_proposal()) {
            return proposal;
        }
        if let Some(proposal) = self.token_proposal().or_else(|| self.moderation_proposal()) {
            return proposal;
        }
        if let Some(proposal) = self.peer_proposal().or_else(|| self.pause_proposal()) {
            return proposal;
        }
        if let Some(proposal) = self.local_read_proposal().or_else(|| self.question_proposal()) {
            return proposal;
        }
        if let Some(proposal) = self.notification_proposal().or_else(|| self.profile_proposal()) {
            return proposal;
        }
        if let Some(proposal) = self.repo_proposal().or_else(|| self.team_proposal()) {
            return proposal;
        }
        let follow_up = match self.random.below(100) {
            // The same call again, with or without other contents.
            0..=9 => return self.retry(),
            10..=11 => {
                let (node, mut proposal) = self.retry();
                proposal.command = self.chat();
                return (node, proposal);
            }
            12..=31 => {
                let node = self.some_node();
                let command = self.node_command(node);
                return self.wrap(node, Actor::Node, command);
            }
            32..=33 => return self.hostile(),
            34..=41 => self.continue_upload(),
            42..=48 => self.consensus_step(),
            _ => None,
        };
        match follow_up {
            Some((id, command)) => self.as_caller(id, command),
            None => self.caller_proposal(),
        }
    }

    /// Makes a command of a caller.
    fn caller_proposal(&mut self) -> (NodeId, Proposal) {
        let (client, id) = self.some_caller();
        let known = crate::conversation::conversations::caller_row(&self.state, &id);
        let command = match known {
            Ok(None) if self.random.chance(80) => self.register(client),
            _ => self.conversation_command(client, &id),
        };
        self.as_caller(id, command)
    }

    /// Wraps a caller's command, mostly as its home node would.
    fn as_caller(&mut self, id: String, command: Command) -> (NodeId, Proposal) {
        let row = crate::conversation::conversations::caller_row(&self.state, &id).ok().flatten();
        let home = row.and_then(|row| self.position_of(row.home));
        let node = match home {
            Some(home) if self.random.chance(95) => home,
            _ => self.some_node(),
        };
        self.wrap(node, Actor::Caller(id), command)
    }

    fn position_of(&self, node: NodeId) -> Option<usize> {
        self.nodes.iter().position(|known| known.id == node)
    }

    fn some_node(&mut self) -> usize {
        let length = u64::try_from(self.nodes.len()).unwrap_or_default();
        usize::try_from(self.random.below(length)).unwrap_or_default()
    }

    fn retry(&mut self) -> (NodeId, Proposal) {
        match self.random.one(&self.past) {
            Some(old) => old.clone(),
            None => self.wrap(0, Actor::Node, found()),
        }
    }

    /// Wraps a command as the node at this position would.
    fn wrap(&mut self, position: usize, actor: Actor, command: Command) -> (NodeId, Proposal) {
        let by_client = self.random.chance(20);
        let lag = self.random.below(4);
        let mut id = cluster::FIRST_NODE;
        let mut answered = Answered { boot: 0, below: 0 };
        let mut request = RequestId::Client(String::new());
        if let Some(node) = self.nodes.get_mut(position) {
            if let Command::System(SystemCommand::Started { boot, nonce, .. }) = &command
                && *boot > node.boot
            {
                node.boot = *boot;
                node.nonce = *nonce;
                node.counter = 0;
                node.below = 0;
            }
            node.counter = node.counter.saturating_add(1);
            node.below = node.below.max(node.counter.saturating_sub(lag));
            id = node.id;
            answered = Answered { boot: node.boot, below: node.below };
            request = RequestId::Node { node: id, boot: node.boot, counter: node.counter };
        }
        if by_client {
            self.clients = self.clients.saturating_add(1);
            request = RequestId::Client(format!("call-{}", self.clients));
        }
        let not_after =
            if self.random.chance(97) { u64::MAX } else { self.random.below(self.tick) };
        let version = STATE_VERSION;
        (id, Proposal { version, request, actor, answered, not_after, command })
    }

    fn some_caller(&mut self) -> (Client, String) {
        let number = self.random.below(6);
        match self.random.below(10) {
            0..=4 => (Client::Claude, format!("claude:{number}")),
            5..=7 => (Client::Codex, format!("codex:{number}")),
            8 if number < 3 => (Client::Other, format!("person:{number}")),
            8 => (Client::Other, format!("opencode:{number}")),
            _ => (Client::Instance, format!("mcp-{number}")),
        }
    }

    fn conversation_command(&mut self, client: Client, id: &str) -> Command {
        // Occasionally a caller that is not a person sends a command reserved for people.
        let decides = if id.starts_with("person:") { 50 } else { 1 };
        if self.random.chance(decides) {
            return Command::Agents(self.decision());
        }
        match self.random.below(100) {
            0..=7 => self.register(client),
            8..=13 => {
                let name = self.random.chance(60).then(|| format!("name{}", self.random.below(5)));
                let note = self.random.chance(50).then(|| "busy with ünïcode".to_string());
                let title = self.random.chance(30).then(|| "t".repeat(self.length(90)));
                Command::Conversation(ConversationCommand::SetProfile { name, note, title })
            }
            14..=29 => self.chat(),
            30..=51 => self.project_command(),
            52..=75 => self.meeting(),
            _ => self.work(id),
        }
    }

    fn register(&mut self, client: Client) -> Command {
        let cwd = format!("/home/user/project-{}", self.random.below(3));
        let incarnation = self.random.below(3);
        Command::Conversation(ConversationCommand::Register { client, cwd, incarnation })
    }

    fn length(&mut self, bound: u64) -> usize {
        usize::try_from(self.random.below(bound)).unwrap_or_default()
    }

    fn chat(&mut self) -> Command {
        let room = Room::Global;
        if self.random.chance(70) {
            let text = "message ".repeat(self.length(40));
            let categories = [Category::None, Category::Proposal, Category::Update];
            let category = self.random.one(&categories).copied().unwrap_or(Category::Chat);
            Command::Chat(ChatCommand::Send { room, text, category })
        } else {
            let limit = u32::try_from(self.random.below(8)).unwrap_or_default();
            Command::Chat(ChatCommand::Take { room, limit, confirmation: self.confirmation() })
        }
    }

    /// Returns any confirmation, of a message that may be another reader's or none at all.
    fn confirmation(&mut self) -> Option<Confirmation> {
        match self.random.below(4) {
            0 => Some(Confirmation::Missing),
            1 => Some(Confirmation::Upto(self.random.below(40))),
            _ => None,
        }
    }

    fn node_command(&mut self, position: usize) -> Command {
        match self.random.below(100) {
            0..=19 => self.fire(),
            20..=27 => self.started(position),
            28..=33 => self.transition(),
            34..=40 => self.report(),
            41..=43 => self.node_states(),
            44..=47 => {
                let at = self.at.saturating_add(self.random.below(100_000));
                Command::System(SystemCommand::ClockStep { at })
            }
            48..=52 => self.quota(),
            53..=58 => self.delivered_news(),
            59..=64 => Command::Agents(self.agent(position)),
            _ => Command::Cluster(self.cluster()),
        }
    }

    fn fire(&mut self) -> Command {
        let stale = self.random.chance(10);
        let first = match self.random.chance(80) {
            true => due::first(&self.state).ok().flatten(),
            false => self.any_timer(),
        };
        let first = first.unwrap_or(due::Due {
            due: 0,
            kind: DueKind::Invite,
            id: "none".into(),
            generation: 0,
        });
        let generation = first.generation.saturating_add(u64::from(stale));
        let due = first.due;
        let kind = first.kind;
        let id = first.id;
        Command::System(SystemCommand::Fire { due, kind, id, generation })
    }

    /// Makes a start: mostly the next boot, sometimes the same or an older one.
    fn started(&mut self, position: usize) -> Command {
        let known = self.nodes.get(position).map_or((0, 0), |node| (node.boot, node.nonce));
        let (boot, nonce) = match self.random.below(10) {
            0 => (known.0.saturating_sub(1), known.1),
            1 => (known.0, known.1.saturating_add(1)),
            2..=3 => known,
            _ => (known.0.saturating_add(1), self.random.number()),
        };
        let supports = if self.random.chance(90) { STATE_VERSION } else { 0 };
        Command::System(SystemCommand::Started { boot, nonce, supports, software: "0.1.0".into() })
    }

    fn transition(&mut self) -> Command {
        let statuses = [Status::Working, Status::Idle, Status::Listening, Status::Offline];
        let mut changes = Vec::new();
        for _ in 0..self.random.below(5) {
            let (_, id) = self.some_caller();
            let status = self.random.one(&statuses).copied().unwrap_or(Status::Idle);
            changes.push(Change { id, status, title: "title".repeat(self.length(20)) });
        }
        Command::Conversation(ConversationCommand::Transition { changes })
    }

    fn cluster(&mut self) -> ClusterCommand {
        let id = format!("code{}", self.random.below(5));
        let name = format!("host{}", self.random.below(4));
        let host = format!("machine-{}", self.random.below(3));
        match self.random.below(100) {
            0..=34 => {
                let role = *self.random.one(&[Role::Auto, Role::Voter]).unwrap_or(&Role::Learner);
                let secret_hash = vec![7; self.length(2).saturating_add(31)];
                let ttl = self.random.below(30 * 60 * 60 * 1000);
                if ttl.is_multiple_of(4) {
                    let uses_max = ttl.is_multiple_of(8).then_some(2);
                    let reuse = Reuse { absence_ticks_max: 60_000, uses_max };
                    return ClusterCommand::InviteReusable { id, secret_hash, ttl, reuse };
                }
                ClusterCommand::Invite { id, secret_hash, role, ttl }
            }
            35..=59 => {
                let key = u8::try_from(self.random.below(12)).unwrap_or_default();
                ClusterCommand::Admit { invite: id, public_key: vec![key; 44], name, host }
            }
            60..=66 => ClusterCommand::Withdraw { id },
            67..=75 => ClusterCommand::Burn { id },
            76..=85 => {
                let addresses = vec!["192.0.2.1:5689".into(); self.length(18)];
                ClusterCommand::Describe { name, host, addresses }
            }
            86..=88 => {
                let ids = self.nodes.iter().map(|node| node.id);
                let mut voters: Vec<_> =
                    ids.take(usize::from(self.random.chance(80)).saturating_add(1)).collect();
                voters.sort_unstable();
                ClusterCommand::Voters { voters }
            }
            89..=93 => {
                let position = self.some_node();
                let node = self.nodes.get(position).map_or(NodeId(0), |node| node.id);
                let expired = cluster::expired_members(&self.state, self.tick).unwrap_or_default();
                if expired.contains(&node) {
                    return ClusterCommand::Expire { node };
                }
                if self.random.chance(30) {
                    return match self.random.below(2) {
                        0 => ClusterCommand::BeginTrip { millis: 60_000 },
                        _ => ClusterCommand::SetAlwaysOn { node },
                    };
                }
                if self.random.chance(40) {
                    let trip = ClusterCommand::BeginTrip { millis: 1_000 };
                    return if self.random.chance(70) { trip } else { ClusterCommand::EndTrip };
                }
                let person = "person:owner".into();
                match self.random.below(8) {
                    0 => ClusterCommand::ClaimOwner { person },
                    1 => ClusterCommand::SetOwner { node, person },
                    2 | 3 => ClusterCommand::RemoveLost { node },
                    _ => ClusterCommand::Remove { node },
                }
            }
            94 => {
                let position = self.some_node();
                let node = self.nodes.get(position).map_or(NodeId(0), |node| node.id);
                ClusterCommand::Appoint { node }
            }
            95..=97 => {
                let known = cluster::signers(&self.state).unwrap_or_default().generation;
                let generation = known.saturating_add(u32::from(self.random.chance(10)));
                if self.random.chance(50) {
                    ClusterCommand::HoldKey { generation }
                } else {
                    let [authority, link] = [vec![2; 400], vec![3; 400]];
                    ClusterCommand::ReplaceAuthority { generation, authority, link }
                }
            }
            _ => {
                let all = [Timing::Wifi, Timing::Wired, Timing::Relaxed];
                let timing = self.random.one(&all).copied().unwrap_or(Timing::Wired);
                ClusterCommand::SetTiming { timing }
            }
        }
    }

    /// Makes a command that no honest node sends.
    fn hostile(&mut self) -> (NodeId, Proposal) {
        let position = self.some_node();
        let command = self.chat();
        let long = "\0ü".repeat(self.length(300));
        let (node, mut proposal) = self.wrap(position, Actor::Caller(long.clone()), command);
        match self.random.below(7) {
            0 => proposal.not_after = 0,
            1 => proposal.request = RequestId::Client(long),
            2 => proposal.request = RequestId::Node { node: NodeId(u64::MAX), boot: 1, counter: 1 },
            3 => {
                let counter = u64::MAX;
                proposal.request = RequestId::Node { node, boot: u64::MAX, counter };
            }
            4 => proposal.answered = Answered { boot: u64::MAX, below: u64::MAX },
            5 => proposal.actor = Actor::Node,
            _ => return (NodeId(u64::MAX), proposal),
        }
        (node, proposal)
    }
}

fn found() -> Command {
    Command::Cluster(ClusterCommand::Found {
        cluster: "c0ffee".into(),
        authority: vec![1; 400],
        public_key: vec![255; 44],
        name: "host0".into(),
        host: "machine-0".into(),
    })
}
