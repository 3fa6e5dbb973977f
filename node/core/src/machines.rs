//! The names and states of the cluster's machines.

use std::collections::{BTreeMap, BTreeSet};

use nexus_contract::conversations::Status;
use nexus_contract::{ApiError, Reason};
use nexus_domain::command::presence::NodeState;
use nexus_domain::conversations::{self, CallerRow};
use nexus_domain::{Fault, NodeId, Read, cluster, command};
use nexus_raft::{Cluster, MemberState, MemberStatus};

use crate::errors;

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

    /// Returns the status of a conversation, taking into account whether its machine is online.
    pub fn status(&self, row: &CallerRow) -> Status {
        self.status_of(row.status, row.home)
    }

    /// Like [`Self::status`], given the reported status and the home node.
    pub fn status_of(&self, own: command::Status, home: NodeId) -> Status {
        let own = match own {
            command::Status::Working => Status::Working,
            command::Status::Idle => Status::Idle,
            command::Status::Listening => Status::Listening,
            command::Status::Offline => Status::Offline,
        };
        match self.states.get(&home) {
            Some(NodeState::Asleep) if own != Status::Offline => Status::Asleep,
            Some(NodeState::Down) => Status::Offline,
            Some(NodeState::Up | NodeState::Asleep) | None => own,
        }
    }
}

/// Refuses an action on a temporary member, because its effect would outlast the membership.
///
/// # Errors
/// If this node is a temporary member, or the local state cannot be read.
pub fn require_permanent(handle: &Cluster, action: &str) -> Result<(), ApiError> {
    let node = handle.node();
    let own = handle.read_local(|view| cluster::member(view, node)).map_err(errors::read_failed)?;
    if own.is_some_and(|own| own.temporary.is_some()) {
        let text = format!("this machine is temporary, so it cannot {action}: use a permanent one");
        return Err(ApiError::because(Reason::NotAllowed, text));
    }
    Ok(())
}

/// Returns the members that joined with a reusable invite, and so may leave at any time.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn temporary_members(state: &dyn Read) -> Result<BTreeSet<NodeId>, Fault> {
    let members = cluster::members(state)?.into_iter();
    Ok(members.filter(|member| member.temporary.is_some()).map(|member| member.id).collect())
}
