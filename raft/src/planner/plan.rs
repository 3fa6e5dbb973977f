//! The membership planner: pure functions from the cluster's view to its voters.
//!
//! Its rules:
//!
//! - A joint configuration is finished first. Admitted machines become learners, and removed ones
//!   leave.
//! - One or two machines have one voter. Three have three, in one change, once all are ready. There
//!   is never an even number for longer than a change takes.
//! - A voter that is away keeps its vote unless another machine can take its place, so that any two
//!   of three machines can write. Only when a second one leaves does the last get the only vote.
//! - Machines on hosts of their own are preferred, and stationary ones over laptops.
//! - The only vote belongs to a machine on a trip, or else to the one that is always on.

use std::collections::BTreeSet;

use nexus_domain::NodeId;
use nexus_domain::cluster::Availability;
use nexus_domain::command::Role;
use nexus_rt::KnownBug;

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
    /// The leader's setting.
    pub availability: Availability,
    /// The member that has asked for the only vote, because it is about to leave.
    pub traveller: Option<NodeId>,
    /// The member that a person has chosen to be always on.
    pub chosen: Option<NodeId>,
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
    /// True if the member has been one of several voters.
    pub has_voted: bool,
    /// True if the member has announced a sleep and has not been heard since.
    pub asleep: bool,
    /// True if the member is recorded as offline.
    pub down: bool,
    /// True if the machine is portable, and so may sleep at any time.
    pub portable: bool,
}

impl Member {
    /// Returns whether the log records that the member is asleep or offline.
    pub(crate) fn is_away(&self) -> bool {
        self.asleep || self.down
    }

    /// Returns whether the member could take a vote now.
    pub(crate) fn is_online(&self) -> bool {
        self.caught_up && !self.is_away()
    }

    /// Overrides the recorded state with a newer observation.
    pub(crate) fn set_online(&mut self, is_online: bool) {
        self.caught_up = is_online;
        self.asleep = false;
        self.down = !is_online;
    }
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
        return Some(Step::SetVoters(wanted_voters(view, &rest)));
    }

    if let Some(id) = view.learners.iter().copied().find(|id| !is_member(id)) {
        return Some(Step::RemoveLearner(id));
    }
    let known = |id: NodeId| voters.contains(&id) || view.learners.contains(&id);
    if let Some(member) = view.members.iter().find(|member| !known(member.id)) {
        return Some(Step::AddLearner(member.id));
    }

    if let Some(traveller) = view.traveller {
        if voters.iter().eq([&traveller]) {
            return None;
        }
        if is_online(view, traveller) {
            return Some(Step::SetVoters([traveller].into()));
        }
    }

    let wanted = wanted_voters(view, voters);
    if wanted != *voters {
        return Some(Step::SetVoters(wanted));
    }

    let home = if voters.len() == 1 { always_on(view) } else { None };
    match home {
        Some(home) if voters.contains(&home) => None,
        Some(home) => is_online(view, home).then(|| Step::SetVoters([home].into())),
        None => replace_portable(view, voters),
    }
}

/// Returns the candidates for the only vote, before a voter's announced sleep or shutdown. There
/// are none if the others can write without that voter, or if nobody can take the vote.
#[must_use]
pub fn successors(view: &View, leaver: NodeId) -> Vec<NodeId> {
    let [voters] = view.voters.as_slice() else { return Vec::new() };
    if !voters.contains(&leaver) {
        return Vec::new();
    }
    let staying = view.members.iter().filter(|member| member.id != leaver && member.is_online());

    if voters.len() == 1 {
        let is_on_trip = view.traveller == Some(leaver);
        let willing = staying.filter(|member| member.role != Role::Learner && !is_on_trip);
        return willing.map(|member| member.id).collect();
    }

    // The vote has to move only if the voters that stay are exactly one short of a majority. With
    // more, they can write anyway. With fewer, the change itself would find no majority.
    let staying: Vec<NodeId> =
        staying.map(|member| member.id).filter(|id| voters.contains(id)).collect();
    let needs_leaver = staying.len() == voters.len() / 2;
    let is_allowed = view.availability != Availability::Keep && !KnownBug::EarlyReduction.is_on();
    if needs_leaver && is_allowed { staying } else { Vec::new() }
}

/// Returns the member that has the only vote whenever it is online. Unless a person has chosen, it
/// is the stationary one of two machines, or else the older one.
#[must_use]
pub fn always_on(view: &View) -> Option<NodeId> {
    let willing: Vec<&Member> =
        view.members.iter().filter(|member| member.role != Role::Learner).collect();
    if view.chosen.is_some() || willing.len() != 2 {
        return view.chosen;
    }
    let best = willing.iter().min_by_key(|member| (member.portable, member.id));
    best.map(|member| member.id)
}

/// Returns the voters that the machines allow now, with as few changes as possible.
fn wanted_voters(view: &View, voters: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    let is_there =
        |id: &NodeId| *id == view.leader || !find(view, *id).is_some_and(Member::is_away);
    let present: BTreeSet<NodeId> = voters.iter().copied().filter(is_there).collect();
    if present.is_empty() {
        return voters.clone();
    }

    let mut wanted = present.clone();
    fill(&mut wanted, candidates(view, &present));
    // One machine alone cannot add voters, because the change needs two.
    if wanted.len() > 1 || voters.len() > 1 {
        let absent = absent_voters(view, voters, &wanted);
        fill(&mut wanted, absent);
    }
    if wanted.len() % 2 == 1 { wanted } else { make_odd(view, present) }
}

/// Adds members, up to the default number of voters.
fn fill(voters: &mut BTreeSet<NodeId>, members: Vec<NodeId>) {
    let missing = VOTERS.saturating_sub(voters.len());
    voters.extend(members.into_iter().take(missing));
}

/// Returns the members that may vote although they are away, the present voters first.
fn absent_voters(view: &View, voters: &BTreeSet<NodeId>, taken: &BTreeSet<NodeId>) -> Vec<NodeId> {
    let drops_sleepers =
        view.availability == Availability::Prefer || KnownBug::EarlyReduction.is_on();
    let mut absent: Vec<NodeId> = view
        .members
        .iter()
        .filter(|member| member.has_voted || voters.contains(&member.id))
        .filter(|member| !taken.contains(&member.id))
        .filter(|member| !(member.asleep && drops_sleepers))
        .map(|member| member.id)
        .collect();
    absent.sort_by_key(|id| !voters.contains(id));
    absent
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

fn is_online(view: &View, id: NodeId) -> bool {
    find(view, id).is_some_and(Member::is_online)
}

/// Takes one voter away from an even number.
fn make_odd(view: &View, mut voters: BTreeSet<NodeId>) -> BTreeSet<NodeId> {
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
        let eligible = member.is_online()
            && match member.role {
                Role::Voter => true,
                Role::Auto => member.steady || member.has_voted,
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

/// Returns whether a member is the leader, or has caught up with it.
fn ready(view: &View, id: NodeId) -> bool {
    id == view.leader || view.members.iter().any(|member| member.id == id && member.caught_up)
}
