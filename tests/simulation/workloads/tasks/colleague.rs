//! Colleagues without nexus: they push, squash, revert and force-push, and review pull requests.

use nexus_domain::TaskId;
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
    let is_patient = machine.has_setback(85);
    let world = &mut *machine.world();
    let mut proposals = world.origin.proposals.iter_mut();
    let Some((&number, proposal)) = proposals.find(|(_, it)| it.end.is_none()) else { return };
    // Otherwise, few pull requests would stay open until their fix begins.
    if proposal.reviews > 0 && is_patient {
        return;
    }

    if comments {
        proposal.reviews += 1;
    } else if closes {
        proposal.end = Some(PullRequestNews::Closed("a colleague closed it".to_owned()));
    } else {
        squash(machine, world, number);
    }
}

/// Sometimes squashes the pull request of a task whose fix is unfinished, and returns true then.
pub(super) fn overtake(machine: &Machine, task: TaskId) -> bool {
    let open = machine.world().origin.open_proposal(task);
    if let Some((number, _)) = open
        && machine.has_setback(40)
    {
        squash(machine, &mut machine.world(), number);
        machine.host.node.trace.count("fix overtaken by a merge");
        return true;
    }
    false
}

fn squash(machine: &Machine, World { commits, origin, .. }: &mut World, number: u64) {
    let proposal = origin.proposals.get_mut(&number).unwrap();
    let merged = commits.apply(&origin.tip, &commits.change(&proposal.base, &proposal.tip));
    proposal.end = Some(PullRequestNews::Merged(Some(merged.clone())));
    origin.move_to(&merged);
    machine.host.node.trace.count("pull request merged");
}
