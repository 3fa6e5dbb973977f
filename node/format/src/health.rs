//! A one-sentence summary of the cluster's health, and which machines can go offline.

use nexus_contract::http::{ClusterView, MemberState, MemberView, Role};

use crate::join_names;

/// Returns the cluster's health, with a sentence that says whether writes are possible.
pub fn summary(view: &ClusterView) -> (HealthLevel, String) {
    let voters = |up: bool| {
        let of = view.members.iter().filter(move |member| {
            member.role == Role::Voter && (member.state == MemberState::Up) == up
        });
        names(of)
    };
    let (up, away) = (voters(true), voters(false));
    let quorum = usize::try_from(view.quorum).unwrap_or(usize::MAX);
    if !view.members.is_empty() && view.members.iter().all(|member| member.name != view.node) {
        return (HealthLevel::Bad, "This machine is no longer a member of the cluster.".to_owned());
    }
    let missing = quorum.saturating_sub(up.len());
    if missing > 0 && !away.is_empty() {
        let who = match missing {
            all if all >= away.len() => join_names(&away, "and"),
            1 => join_names(&away, "or"),
            some => format!("{some} of {}", join_names(&away, "and")),
        };
        return (
            HealthLevel::Bad,
            format!("Writing is blocked: wake {who}, or check the network."),
        );
    }
    if view.stale == Some(true) {
        return (
            HealthLevel::Bad,
            "Writing is blocked: no leader answers this machine.".to_owned(),
        );
    }
    if !away.is_empty() {
        return (HealthLevel::Fair, format!("Writing works without {}.", join_names(&away, "and")));
    }
    let (count, spare) = (view.members.len(), view.tolerance);
    let text = match spare {
        _ if count < 2 => format!("All is well: {} is the only machine.", view.node),
        0 => "All is well.".to_owned(),
        _ if count != up.len() => "All is well.".to_owned(),
        1 => format!("All is well: any one of {count} machines may go."),
        more => format!("All is well: any {more} of {count} machines may go."),
    };
    (HealthLevel::Good, text)
}

/// Returns whether the view is stale although a quorum is up, so an election should fix it.
pub fn is_electing(view: &ClusterView) -> bool {
    let is_up =
        |member: &&MemberView| member.role == Role::Voter && member.state == MemberState::Up;
    let up = view.members.iter().filter(is_up).count();
    view.stale == Some(true) && up >= usize::try_from(view.quorum).unwrap_or(usize::MAX)
}

fn names<'a>(members: impl Iterator<Item = &'a MemberView>) -> Vec<&'a str> {
    members.map(|member| member.name.as_str()).collect()
}

/// Describes which machines can go offline without blocking writes. Returns `None` if the cluster
/// has one machine, or already lacks a quorum.
///
/// "With notice" means `nexus down` or a sleep that the system announces: the sole vote then moves
/// to a machine that stays online.
pub fn describe_tolerance(view: &ClusterView) -> Option<String> {
    let up = |role: Role| {
        let up = view.members.iter().filter(|member| member.state == MemberState::Up);
        up.filter(|member| member.role == role).map(|it| it.name.as_str()).collect::<Vec<_>>()
    };
    let (voters, learners) = (up(Role::Voter), up(Role::Learner));
    let is_enough = voters.len() >= usize::try_from(view.quorum).unwrap_or(usize::MAX);
    if view.members.len() < 2 || view.stale == Some(true) || !is_enough {
        return None;
    }
    let named = join_names(&voters, "and");
    let spare = match view.tolerance {
        0 => None,
        1 => Some(format!("one of {named}")),
        more => Some(format!("{more} of {named}")),
    };
    let has_spare = spare.is_some();
    let has_heir = view.members.iter().any(|member| {
        member.state == MemberState::Up && member.role == Role::Learner && !member.never_votes
    });
    let free =
        (!learners.is_empty()).then(|| join_names(&learners, "and")).into_iter().chain(spare);
    let free = free.collect::<Vec<_>>().join(", and ");
    let free = if free.is_empty() { "nobody".to_owned() } else { free };
    Some(if has_spare {
        format!("may go at any time: {free}")
    } else if voters.len() == 1 && has_heir {
        format!("may go at any time: {free}; only with notice: {named}")
    } else {
        format!("may go at any time: {free}; must stay: {named}")
    })
}

/// The health of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealthLevel {
    /// Healthy.
    Good,
    /// Working, but degraded.
    Fair,
    /// Not working.
    Bad,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(tolerance: u32, members: &[(&str, Role, MemberState)]) -> ClusterView {
        let member = |&(name, role, state): &(&str, Role, MemberState)| MemberView {
            id: 1,
            name: name.to_owned(),
            role,
            state,
            addresses: Vec::new(),
            version: String::new(),
            lag: None,
            since: None,
            clock_ahead_millis: None,
            never_votes: name == "copy",
        };
        let voters = members.iter().filter(|(_, role, _)| *role == Role::Voter).count();
        ClusterView {
            cluster: String::new(),
            node: "desk".to_owned(),
            leader: None,
            term: 1,
            applied: 1,
            quorum: u32::try_from(voters / 2 + 1).unwrap(),
            tolerance,
            members: members.iter().map(member).collect(),
            founder: None,
            signers: Vec::new(),
            moved_on: Vec::new(),
            stale: None,
            as_of: None,
            time_ahead_millis: 0,
            differs: None,
            queued: 0,
            warnings: Vec::new(),
        }
    }

    #[test]
    fn summary_names_machines_that_can_go_offline() {
        use MemberState::{Asleep, Down, Up};
        use Role::{Learner, Voter};
        let (desk, lap, bx) = (("desk", Voter, Up), ("lap", Voter, Up), ("box", Voter, Up));
        let (far, copy, d) = (("lap", Learner, Up), ("copy", Learner, Up), ("d", Learner, Up));
        let gone = |name| (name, Voter, Down);
        let three = "All is well: any one of 3 machines may go.";
        for (tolerance, members, level, text, may_go) in [
            (0, vec![desk], HealthLevel::Good, "All is well: desk is the only machine.", ""),
            (0, vec![desk, far], HealthLevel::Good, "All is well.", "lap; only with notice: desk"),
            (0, vec![desk, copy], HealthLevel::Good, "All is well.", "copy; must stay: desk"),
            (
                0,
                vec![desk, ("lap", Learner, Asleep)],
                HealthLevel::Good,
                "All is well.",
                "nobody; must stay: desk",
            ),
            (1, vec![desk, bx, lap], HealthLevel::Good, three, "one of desk, box and lap"),
            (
                1,
                vec![desk, bx, lap, d],
                HealthLevel::Good,
                "All is well.",
                "d, and one of desk, box and lap",
            ),
            (
                0,
                vec![desk, bx, gone("lap")],
                HealthLevel::Fair,
                "Writing works without lap.",
                "nobody; must stay: desk and box",
            ),
        ] {
            let view = cluster(tolerance, &members);
            assert_eq!(summary(&view), (level, text.to_owned()));
            let may_go = (!may_go.is_empty()).then(|| format!("may go at any time: {may_go}"));
            assert_eq!(describe_tolerance(&view), may_go, "{text}");
        }
    }

    #[test]
    fn blocked_cluster_names_machines_to_wake() {
        use MemberState::{Asleep, Down, Up};
        use Role::Voter;
        let (desk, lap, bx) = (("desk", Voter, Up), ("lap", Voter, Up), ("box", Voter, Up));
        let gone = |name| (name, Voter, Down);
        for (members, text) in [
            (
                vec![desk, gone("box"), ("lap", Voter, Asleep)],
                "Writing is blocked: wake box or lap, or check the network.",
            ),
            (vec![desk, gone("box")], "Writing is blocked: wake box, or check the network."),
            (
                vec![desk, bx, gone("a"), gone("b"), gone("c")],
                "Writing is blocked: wake a, b or c, or check the network.",
            ),
            (vec![bx], "This machine is no longer a member of the cluster."),
        ] {
            let view = cluster(0, &members);
            assert_eq!(summary(&view), (HealthLevel::Bad, text.to_owned()));
        }
        let cut_off = ClusterView { stale: Some(true), ..cluster(1, &[desk, bx, lap]) };
        let (level, text) = summary(&cut_off);
        assert_eq!((level, text.contains("no leader answers")), (HealthLevel::Bad, true), "{text}");
        assert!(is_electing(&cut_off) && !is_electing(&cluster(1, &[desk, bx, lap])));
    }
}
