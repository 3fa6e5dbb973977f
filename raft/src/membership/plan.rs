//! The membership planner: a pure function from the cluster's view to at most one step.
//!
//! Its rules: A joint configuration is finished first. Admitted machines become learners, and
//! removed ones leave. There is one voter for one or two machines, and three, in one change, when
//! two more are ready; never an even number for longer than a change takes. Machines on hosts of
//! their own are preferred. A member that has announced a sleep loses its vote until it is back, so
//! that another machine can sleep too, unless the settings forbid leaving a single voter.
//! Stationary machines are preferred over laptops, unless one takes the only vote on a trip.

use std::collections::BTreeSet;

use nexus_domain::NodeId;
use nexus_domain::command::Role;

/// The default number of voters.
pub const VOTERS: usize = 3;

/// The planner's view of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// The leader: the node that plans.
    pub leader: NodeId,
    /// Raft's voters; two sets while a change is under way.
    pub voters: Vec<BTreeSet<NodeId>>,
    /// Raft's learners.
    pub learners: BTreeSet<NodeId>,
    /// The members that the state records.
    pub members: Vec<Member>,
    /// True if sleeping machines keep their votes instead of leaving a single voter.
    pub keeps_votes: bool,
    /// The member that has asked for the only vote, because it is about to leave.
    pub traveller: Option<NodeId>,
}

/// A member as the planner sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its id.
    pub id: NodeId,
    /// The role that it was invited for.
    pub role: Role,
    /// Identifies its machine.
    pub host: String,
    /// True if the member is acknowledging and is at most a few entries behind.
    pub caught_up: bool,
    /// True if the member has been caught up for ten minutes.
    pub steady: bool,
    /// True if the member has announced a sleep and has not been heard since.
    pub asleep: bool,
    /// True if the machine is portable, and so may sleep at any time.
    pub portable: bool,
}

/// One step: one membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Finish an interrupted change by moving to this set of voters.
    Finish(BTreeSet<NodeId>),
    /// Replicate to a member that was admitted.
    AddLearner(NodeId),
    /// Make exactly these nodes the voters. Demoted voters stay as learners.
    SetVoters(BTreeSet<NodeId>),
    /// Stop replicating to a member that was removed.
    RemoveLearner(NodeId),
    /// Hand leadership to this node, because the leader itself was removed.
    HandOver(NodeId),
}

/// Returns the next step, if one is due.
#[must_use]
pub fn plan(view: &View) -> Option<Step> {
    if let [_, .., target] = view.voters.as_slice() {
        return Some(Step::Finish(target.clone()));
    }
    let voters = view.voters.first()?;
    let is_member = |id: &NodeId| view.members.iter().any(|member| member.id == *id);
    let removed: BTreeSet<NodeId> = voters.iter().copied().filter(|id| !is_member(id)).collect();
    if removed.contains(&view.leader) {
        let successor = voters.iter().copied().find(|id| is_member(id) && ready(view, *id))?;
        return Some(Step::HandOver(successor));
    }
    if !removed.is_empty() {
        let rest: BTreeSet<NodeId> = voters.difference(&removed).copied().collect();
        return Some(Step::SetVoters(make_odd(view, rest)));
    }
    if let Some(id) = view.learners.iter().copied().find(|id| !is_member(id)) {
        return Some(Step::RemoveLearner(id));
    }
    let known = |id: NodeId| voters.contains(&id) || view.learners.contains(&id);
    if let Some(member) = view.members.iter().find(|member| !known(member.id)) {
        return Some(Step::AddLearner(member.id));
    }
    let sleeps = |id: &NodeId| view.members.iter().any(|member| member.id == *id && member.asleep);
    let awake: BTreeSet<NodeId> =
        voters.iter().copied().filter(|id| *id == view.leader || !sleeps(id)).collect();
    let mut target = make_odd(view, awake);
    if view.keeps_votes && target.len() < 2 {
        target = make_odd(view, voters.clone());
    }
    if target != *voters {
        return Some(Step::SetVoters(target));
    }
    match view.traveller.filter(|_| voters.len() == 1) {
        Some(traveller) if voters.contains(&traveller) => None,
        Some(traveller) => find(view, traveller)
            .filter(|member| member.caught_up && !member.asleep)
            .map(|member| Step::SetVoters([member.id].into())),
        None => replace_portable(view, voters),
    }
}

/// Replaces a portable voter with a stationary machine, if both are available.
fn replace_portable(view: &View, voters: &BTreeSet<NodeId>) -> Option<Step> {
    let is_portable = |id: &NodeId| find(view, *id).is_some_and(|member| member.portable);
    // The leader last: it has to hand over first.
    let mut portable: Vec<NodeId> = voters.iter().copied().filter(is_portable).collect();
    portable.sort_by_key(|id| *id == view.leader);
    let leaves = *portable.first()?;
    let mut others = voters.clone();
    others.remove(&leaves);
    let is_host_free = |member: &Member| {
        others.iter().filter_map(|id| find(view, *id)).all(|other| other.host != member.host)
    };
    let comes = candidates(view, &others).into_iter().find(|id| {
        *id != leaves
            && find(view, *id).is_some_and(|member| !member.portable && is_host_free(member))
    })?;
    if leaves == view.leader && !others.is_empty() {
        return others.iter().copied().find(|id| ready(view, *id)).map(Step::HandOver);
    }
    others.insert(comes);
    Some(Step::SetVoters(others))
}

fn find(view: &View, id: NodeId) -> Option<&Member> {
    view.members.iter().find(|member| member.id == id)
}

/// Fills a voter set up to the default size if that makes it odd; otherwise takes one away for
/// that.
fn make_odd(view: &View, mut voters: BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    let candidates = candidates(view, &voters);
    let mut filled = voters.clone();
    filled.extend(candidates.iter().take(VOTERS.saturating_sub(voters.len())));
    if filled.len() % 2 == 1 {
        return filled;
    }
    if voters.len().is_multiple_of(2) {
        // Demote unready members first, then portable ones, then the highest id; never the leader.
        let spare = voters.iter().rev().copied().filter(|id| *id != view.leader).min_by_key(|id| {
            let is_portable = find(view, *id).is_some_and(|member| member.portable);
            (ready(view, *id), !is_portable)
        });
        if let Some(spare) = spare {
            voters.remove(&spare);
        }
    }
    voters
}

/// Returns the candidates for voter, best first: machines on their own hosts, then stationary ones,
/// then by id.
fn candidates(view: &View, voters: &BTreeSet<NodeId>) -> Vec<NodeId> {
    let mut hosts: BTreeSet<&str> = view
        .members
        .iter()
        .filter(|member| voters.contains(&member.id))
        .map(|member| member.host.as_str())
        .collect();
    let mut own = Vec::new();
    let mut shared = Vec::new();
    let mut members: Vec<&Member> = view.members.iter().collect();
    members.sort_by_key(|member| member.portable);
    for member in members {
        let eligible = member.caught_up
            && !member.asleep
            && match member.role {
                Role::Voter => true,
                Role::Auto => member.steady,
                Role::Learner => false,
            };
        if !eligible || voters.contains(&member.id) {
            continue;
        }
        if hosts.insert(member.host.as_str()) {
            own.push(member.id);
        } else {
            shared.push(member.id);
        }
    }
    own.extend(shared);
    own
}

fn ready(view: &View, id: NodeId) -> bool {
    id == view.leader || view.members.iter().any(|member| member.id == id && member.caught_up)
}
