//! The health of a cluster whose machines run releases with different rules.

use nexus_contract::http::{ClusterView, MemberState, MemberView, Role};

use super::{names, quorum};
use crate::join_names;

/// Returns why the answering machine cannot write, if the machines' versions are the cause.
pub(super) fn obstacle(view: &ClusterView) -> Option<String> {
    if is_outdated(view, &view.node) && has_moved_on(view) {
        let text = "Writes are blocked: the cluster runs a newer nexus. Run `nexus upgrade` here.";
        return Some(text.to_owned());
    }
    if !view.is_waiting && view.stale != Some(true) {
        return None;
    }

    let voters = || view.members.iter().filter(|member| member.role == Role::Voter);
    let is_up = |member: &&MemberView| member.state == MemberState::Up;
    let needs_upgrade = |member: &&MemberView| is_outdated(view, &member.name);
    let ready = voters().filter(is_up).filter(|member| !needs_upgrade(member)).count();
    if ready >= quorum(view) {
        let text = "Writes are paused: the cluster's data is being converted for this nexus.";
        return view.is_waiting.then(|| text.to_owned());
    }

    // A machine that is offline has to be woken first, as in any outage.
    let outdated = names(voters().filter(is_up).filter(needs_upgrade));
    if outdated.is_empty() || is_outdated(view, &view.node) {
        return None;
    }
    Some(format!(
        "Writes are blocked: too few machines run this nexus. Run `nexus upgrade` on {}.",
        join_names(&outdated, "and")
    ))
}

/// Returns the summary of a cluster that writes, while some of its machines cannot.
pub(super) fn summary(view: &ClusterView) -> Option<String> {
    if view.outdated.is_empty() {
        return None;
    }
    let cannot_write = |member: &&MemberView| is_outdated(view, &member.name) == has_moved_on(view);
    let blocked = join_names(&names(view.members.iter().filter(cannot_write)), "and");
    let outdated: Vec<&str> = view.outdated.iter().map(String::as_str).collect();
    let outdated = join_names(&outdated, "and");
    Some(format!("Writes work, but not on {blocked}. Run `nexus upgrade` on {outdated}."))
}

fn is_outdated(view: &ClusterView, name: &str) -> bool {
    view.outdated.iter().any(|outdated| outdated == name)
}

/// Returns whether the leader has the newest rules.
fn has_moved_on(view: &ClusterView) -> bool {
    view.leader.as_deref().is_some_and(|leader| !is_outdated(view, leader))
}
