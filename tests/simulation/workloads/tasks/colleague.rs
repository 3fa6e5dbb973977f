//! Colleagues without nexus: they push, squash, revert and force-push, and review pull requests.

use nexus_domain::command::landing::PullRequestNews;

use super::machine::{Machine, World};

/// Changes origin's branch in one random way.
pub(super) fn change_branch(machine: &Machine) {
    let World { commits, origin, .. } = &mut *machine.world();
    let host = &machine.host;
    let tip = origin.tip.clone();
    let parent = commits.parent(&tip);
    let edit = commits.edit(None);
    let (what, new) = if host.chance(50) {
        ("colleague pushed", commits.apply(&tip, &edit))
    } else if host.chance(25) {
        ("colleague squashed", commits.create(&commits.parent(&parent), commits.content(&tip)))
    } else if host.chance(33) {
        ("colleague reverted", commits.create(&tip, commits.content(&parent)))
    } else if host.chance(50) {
        ("colleague replaced a commit", commits.apply(&parent, &edit))
    } else {
        ("colleague dropped a commit", parent)
    };
    host.node.trace.count(what);
    origin.move_to(&new);
}

/// Reviews, closes or squashes the oldest open pull request.
pub(super) fn review(machine: &Machine) {
    let comments = machine.has_setback(40);
    let closes = machine.has_setback(15);
    let World { commits, origin, .. } = &mut *machine.world();
    let Some(proposal) = origin.proposals.values_mut().find(|it| it.end.is_none()) else { return };
    if comments {
        proposal.reviews += 1;
    } else if closes {
        proposal.end = Some(PullRequestNews::Closed("a colleague closed it".to_owned()));
    } else {
        let merged = commits.apply(&origin.tip, &commits.change(&proposal.base, &proposal.tip));
        proposal.end = Some(PullRequestNews::Merged(Some(merged.clone())));
        origin.move_to(&merged);
        machine.host.node.trace.count("pull request merged");
    }
}
