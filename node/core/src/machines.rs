//! The names and states of the cluster's machines.

use std::collections::{BTreeMap, BTreeSet};

use nexus_contract::conversations::Status;
use nexus_contract::{ApiError, ErrorCode, Hint};
use nexus_domain::command::presence::NodeState;
use nexus_domain::conversations::{self, CallerRow};
use nexus_domain::{Fault, NodeId, Read, cluster, command};
use nexus_raft::{MemberState, MemberStatus};

/// The names and states of the machines, which are part of a conversation's profile.
#[derive(Debug, Default)]
pub struct Machines {
    names: BTreeMap<NodeId, String>,
    states: BTreeMap<NodeId, NodeState>,
}

impl Machines {
    /// Creates the list from names and states.
    pub fn new(names: BTreeMap<NodeId, String>, states: BTreeMap<NodeId, NodeState>) -> Self {
        Self { names, states }
    }

    /// Loads the names and states that the leader recorded, which are the same on every node.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn load(view: &dyn Read) -> Result<Self, Fault> {
        let members = cluster::members(view)?.into_iter();
        let names = members.map(|member| (member.id, member.name)).collect();
        let noted = conversations::nodes(view)?.into_iter();
        Ok(Self::new(names, noted.map(|noted| (noted.node, noted.state)).collect()))
    }

    /// Marks members that this node sees as down. Without a quorum, the log cannot record that.
    pub fn mark_down(&mut self, members: &[MemberStatus]) {
        for member in members.iter().filter(|member| member.state == MemberState::Down) {
            let state = self.states.entry(member.id).or_default();
            if *state == NodeState::Up {
                *state = NodeState::Down;
            }
        }
    }

    /// Returns a machine's name.
    pub fn name(&self, node: NodeId) -> String {
        self.names.get(&node).cloned().unwrap_or_else(|| format!("node {node}"))
    }

    /// Returns the names of several machines.
    pub fn names(&self, nodes: &[NodeId]) -> Vec<String> {
        nodes.iter().map(|node| self.name(*node)).collect()
    }

    /// Finds a machine by its name, preferring the exact case.
    ///
    /// # Errors
    /// If no machine has the name.
    pub fn find(&self, name: &str) -> Result<NodeId, ApiError> {
        let alike = self.names.iter().filter(|(_, known)| known.eq_ignore_ascii_case(name));
        let found = alike.min_by_key(|(_, known)| known.as_str() != name);
        found.map(|(node, _)| *node).ok_or_else(|| {
            let known: Vec<&str> = self.names.values().map(String::as_str).collect();
            ApiError::new(ErrorCode::NotFound, format!("machine \"{name:.64}\" does not exist"))
                .with_hint(Hint::text(format!("the machines are {}", known.join(", "))))
        })
    }

    /// Returns the status of a conversation, taking into account whether its machine is online.
    pub fn status(&self, row: &CallerRow) -> Status {
        self.status_of(row.status, row.home)
    }

    /// Like [`Self::status`], given the reported status and the home node.
    pub fn status_of(&self, own: command::Status, home: NodeId) -> Status {
        status_on(self.states.get(&home).copied().unwrap_or_default(), own)
    }
}

/// Like [`Machines::status`], without loading the other machines.
///
/// # Errors
/// If the local state cannot be read.
pub fn status(view: &dyn Read, row: &CallerRow) -> Result<Status, Fault> {
    Ok(status_on(conversations::node_state(view, row.home)?, row.status))
}

/// Returns the status of a conversation that has reported `own` from a machine in this state.
fn status_on(machine: NodeState, own: command::Status) -> Status {
    let own = match own {
        command::Status::Working => Status::Working,
        command::Status::Idle => Status::Idle,
        command::Status::Listening => Status::Listening,
        command::Status::Offline => Status::Offline,
    };
    match machine {
        NodeState::Asleep if own != Status::Offline => Status::Asleep,
        NodeState::Down => Status::Offline,
        NodeState::Up | NodeState::Asleep => own,
    }
}

/// Returns the members that joined with a reusable invite, and so may leave at any time.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn temporary_members(state: &dyn Read) -> Result<BTreeSet<NodeId>, Fault> {
    let members = cluster::members(state)?.into_iter();
    Ok(members.filter(|member| member.temporary.is_some()).map(|member| member.id).collect())
}
