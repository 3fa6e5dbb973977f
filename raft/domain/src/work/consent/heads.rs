//! Consent to the head of a target branch, which includes `.nexus.toml` and the dev container.
//!
//! A holder accepts a move by a machine that it trusts at once. Other moves go to its backlog. The
//! log has no commits, so the holder's node reads them, and then accepts them or asks its owner.

use alloc::vec::Vec;

use nexus_ids::{CommitId, NodeId, RepoId, TaskId};

use super::backlog::follow_inviters;
use super::{Backlog, Trust, reroute, sources_of};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::limits::consent::CHANGE_CHARS_MAX;
use crate::protocol::texts;
use crate::work::repos::{self, Holder, Repository, Target};

/// The cause of a head's move.
#[derive(Clone, Copy)]
pub(crate) enum Mover {
    /// A machine has pushed, or followed its origin.
    Machine(NodeId),
    /// A machine has merged approved tasks.
    Merger(NodeId),
    /// An approved task has landed.
    Task(TaskId),
}

fn target<'a>(repo: &'a Repository, branch: Option<&str>) -> Option<&'a Target> {
    repo.stored_targets().find(|it| branch.is_none_or(|name| name == it.branch))
}

pub(super) fn backlog<'a>(
    repo: &'a Repository,
    branch: Option<&str>,
    machine: NodeId,
) -> Option<&'a Backlog<CommitId>> {
    repo.holder(machine)?.unaccepted_heads.get(&target(repo, branch)?.branch)
}

/// Replaces or deletes a holder's backlog for a branch.
fn store(holder: &mut Holder, branch: &str, backlog: Option<Backlog<CommitId>>) {
    holder.unaccepted_heads.remove(branch);
    holder.unaccepted_heads.extend(backlog.map(|backlog| (branch.into(), backlog)));
}

/// Returns the head that a machine last accepted; `None` if the branch is no target. A new branch
/// starts from the accepted head of the repository's own branch.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn accepted_head(
    state: &dyn Read,
    machine: NodeId,
    repo: &RepoId,
    branch: Option<&str>,
) -> Result<Option<CommitId>, Fault> {
    let repo = repos::repository(state, repo)?.unwrap_or_default();
    Ok(accepted(&Trust::load(state)?, &repo, branch, machine))
}

fn accepted(
    trust: &Trust,
    repo: &Repository,
    branch: Option<&str>,
    machine: NodeId,
) -> Option<CommitId> {
    let head = &target(repo, branch)?.head.commit;
    let open = backlog(repo, branch, machine).filter(|it| it.block(trust, machine).is_some());
    Some(open.map_or(head, |it| &it.accepted).clone())
}

/// Records the sources of a head's move in a repository that is about to be saved.
pub(crate) fn record_move(
    context: &mut Context<'_>,
    repo: &mut Repository,
    branch: Option<&str>,
    movers: &[Mover],
) -> Result<(), CommandError> {
    let before = repos::existing(context.state, &repo.id)?;
    let moved = repo.target_mut(branch)?;
    let name = moved.branch.clone();
    let head = moved.head.commit.clone();
    let old = target(&before, branch);
    if old.is_some_and(|old| old.head.commit == head) {
        return Ok(());
    }
    // A new branch may contain the unaccepted commits of the repository's own.
    let trust = Trust::load(context.state)?;
    let start = old.and(branch);
    for holder in repo.holders.iter_mut().filter(|holder| holder.is_added) {
        let node = holder.node;
        let mut open = backlog(&before, start, node).cloned().unwrap_or_default();
        open.accepted = accepted(&trust, &before, start, node).unwrap_or_default();
        open.sources.retain(|source| !trust.trusts(node, *source));
        let new = untrusted(context.state, &trust, node, movers)?;
        if !new.is_empty() || open.is_declined || old.is_none() {
            open.revise(context);
            open.text = None;
        }
        for source in new {
            open.add(source);
        }
        let is_open = !open.sources.is_empty() && open.accepted != head;
        store(holder, &name, is_open.then_some(open));
    }
    follow_inviters(&trust, repo);
    if repo.holders != before.holders {
        reroute(context)?;
    }
    Ok(())
}

/// Returns the sources of a move that lack a holder's consent.
fn untrusted(
    state: &dyn Read,
    trust: &Trust,
    holder: NodeId,
    movers: &[Mover],
) -> Result<Vec<NodeId>, Fault> {
    let mut found = Vec::new();
    for mover in movers {
        match *mover {
            // A merger chooses the commit, so a temporary one needs the consent of permanent
            // holders, unless they accept its results.
            Mover::Merger(node) if trust.is_permanent(node) || !trust.is_permanent(holder) => {}
            Mover::Merger(node) => {
                found.extend((!trust.accepts_results(holder, node)).then_some(node));
            }
            Mover::Machine(node) => {
                found.extend((!trust.trusts(holder, node)).then_some(node));
            }
            Mover::Task(id) => {
                let sources = sources_of(state, id)?;
                match sources.missing_approval(trust, holder) {
                    Some(approver) => found.push(approver),
                    // An agent's approval does not cover the task's sources.
                    None => found.extend(sources.missing(trust, holder, None)),
                }
            }
        }
    }
    Ok(found)
}

/// Applies a node's finding about a head: it asks with a text, and accepts without one.
pub(super) fn report(
    context: &mut Context<'_>,
    id: &RepoId,
    branch: Option<&str>,
    commit: &CommitId,
    text: Option<&str>,
) -> Result<(), CommandError> {
    let mut repo = repos::existing(context.state, id)?;
    let node = context.node;
    repos::check_holder(&repo, node)?;
    let current = repo.target_mut(branch)?;
    if current.head.commit != *commit {
        return Err(current.has_moved().into());
    }
    let text = text.map(|text| texts::truncate(text, CHANGE_CHARS_MAX));
    let mut open = if text.is_some() { backlog(&repo, branch, node).cloned() } else { None };
    if let Some(open) = open.as_mut().filter(|it| !it.is_declined && it.text != text) {
        open.revise(context);
        open.text = text;
    }
    replace(&mut repo, branch, node, open);
    Ok(repos::save(context, &repo)?)
}

/// Accepts or declines a head for some holders.
pub(super) fn answer(
    context: &mut Context<'_>,
    id: &RepoId,
    branch: Option<&str>,
    machines: &[NodeId],
    is_declined: bool,
) -> Result<(), CommandError> {
    let mut repo = repos::existing(context.state, id)?;
    for machine in machines {
        let kept = if is_declined { backlog(&repo, branch, *machine).cloned() } else { None };
        replace(&mut repo, branch, *machine, kept.map(|it| Backlog { is_declined, ..it }));
    }
    Ok(repos::save(context, &repo)?)
}

fn replace(
    repo: &mut Repository,
    branch: Option<&str>,
    machine: NodeId,
    backlog: Option<Backlog<CommitId>>,
) {
    let Some(name) = target(repo, branch).map(|it| it.branch.clone()) else { return };
    if let Some(holder) = repo.holders.iter_mut().find(|holder| holder.node == machine) {
        store(holder, &name, backlog);
    }
}
