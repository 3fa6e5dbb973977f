//! The target branches of a repository, and the commands with which they follow origin.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::RepoId;

use super::{
    Repository, RescuedHead, Target, check_branch, check_commit, check_holder, check_stored,
    existing, save,
};
use crate::cluster::events;
use crate::kernel::context::{CommandError, Context};
use crate::protocol::command::landing::{Batch, Follow};
use crate::protocol::limits::repos::{BATCH_MAX, BRANCHES_MAX, RESCUED_MAX};
use crate::protocol::problem::Problem;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::consent::{self, Mover};
use crate::work::tasks;

impl Repository {
    /// Returns a target with the repository's settings and reviewer; for `None`, its own branch.
    #[must_use]
    pub fn target_for(&self, branch: Option<&str>) -> Option<Target> {
        let own = self.target.as_ref()?;
        let found = self.stored_targets().find(|it| branch.is_none_or(|name| name == it.branch))?;
        let settings = own.settings.clone();
        let reviewer = own.reviewer.clone();
        let reviewer_chosen_on = own.reviewer_chosen_on.clone();
        Some(Target { settings, reviewer, reviewer_chosen_on, ..found.clone() })
    }

    /// Returns all targets with the repository's settings and reviewer, its own branch first.
    #[must_use]
    pub fn targets(&self) -> Vec<Target> {
        self.stored_targets().filter_map(|it| self.target_for(Some(&it.branch))).collect()
    }

    /// Returns all targets as they are stored: only the first has settings.
    pub(crate) fn stored_targets(&self) -> impl Iterator<Item = &Target> {
        self.target.iter().chain(self.branches.iter())
    }

    pub(super) fn targets_mut(&mut self) -> impl Iterator<Item = &mut Target> {
        self.target.iter_mut().chain(self.branches.iter_mut())
    }

    /// Returns a stored target, or the refusal if the branch is none.
    pub(crate) fn target_mut(&mut self, branch: Option<&str>) -> Result<&mut Target, Rejection> {
        let refusal = self.no_target(branch);
        self.targets_mut().find(|it| branch.is_none_or(|name| name == it.branch)).ok_or(refusal)
    }

    /// Returns the refusal for a branch that is no target.
    pub(crate) fn no_target(&self, branch: Option<&str>) -> Rejection {
        let name = &self.name;
        Rejection::conflict(match branch {
            Some(branch) if self.target.is_some() => format!(
                "branch: {name} does not follow {branch} yet; create that branch, then reassign \
                 the task"
            ),
            Some(_) | None => {
                format!("repo: {name} has no target branch; run `nexus repo add` in a clone of it")
            }
        })
    }
}

/// Checks the name of a branch on which tasks are to land.
pub(crate) fn check_target_branch(branch: &str) -> Result<(), Rejection> {
    check_branch(branch)?;
    if matches!(branch.split('/').next(), Some("task" | "rescued")) {
        let rule = "must not be task or rescued, or below them; nexus uses these branches";
        return Err(Rejection::invalid("branch", rule));
    }
    Ok(())
}

/// Moves a target by compare-and-set, and finishes the tasks whose push origin has accepted.
pub(super) fn follow(context: &mut Context<'_>, follow: &Follow) -> Result<Reply, CommandError> {
    let Follow { branch, from, to, origin_tip, .. } = follow;
    check_target_branch(branch)?;
    origin_tip.as_ref().map_or(Ok(()), |tip| check_commit("origin_tip", tip))?;
    let dropped = follow.dropped.as_deref().unwrap_or_default();
    if dropped.len() > BATCH_MAX || !(dropped.is_empty() || follow.accepted.is_empty()) {
        let rule = "must have at most 16 tasks, and none together with an accepted push";
        return Err(Rejection::invalid("dropped", rule).into());
    }
    let mut repo = existing(context.state, &follow.repo)?;
    check_holder(&repo, context.node)?;
    // Origin is the second copy of its own commits.
    let known: Vec<&str> =
        origin_tip.iter().chain(&follow.accepted).map(|it| it.as_str()).collect();
    check_stored(context.state, &repo, to, &known)?;
    let is_new = from.is_none() && repo.target_for(Some(branch)).is_none();
    if is_new {
        add_branch(&mut repo, follow)?;
    }
    let name = repo.name.clone();
    let target = repo.target_mut(Some(branch))?;
    if !is_new && from.as_ref() != Some(&target.head.commit) {
        return Err(target.has_moved().into());
    }
    if to.commit != target.head.commit {
        if let Some(why) = &follow.rescue {
            let rescued = rescue_head(target, why)?;
            events::record(context, "repo.rescue", Some(name), Some(rescued))?;
        }
        target.head = to.clone();
    }
    if !dropped.is_empty() {
        target.dropped_at = Some(context.now.at);
    }
    target.origin_tip = origin_tip.clone().or(target.origin_tip.take());
    let pushes = core::mem::take(&mut target.pushes).into_iter();
    let (accepted, mut pending): (Vec<Batch>, Vec<Batch>) =
        pushes.partition(|push| follow.accepted.contains(&push.tip.commit));
    pending.retain(|push| !follow.lost.contains(&push.tip.commit));
    target.pushes = pending;
    let landed = accepted.iter().flat_map(|batch| &batch.candidates);
    let mut movers: Vec<Mover> = landed.map(|candidate| Mover::Task(candidate.task)).collect();
    let is_batch = |it: &Batch| it.tip.commit == to.commit && from.as_ref() == Some(&it.onto);
    if !accepted.iter().any(is_batch) {
        movers.push(Mover::Machine(context.node));
    }
    consent::record_move(context, &mut repo, Some(branch.as_str()), &movers)?;
    save(context, &repo)?;
    for task in dropped {
        tasks::mark_dropped(context, &follow.repo, branch.as_str(), *task)?;
    }
    for batch in &accepted {
        tasks::finish_batch(context, branch, batch)?;
    }
    Ok(Reply::Done)
}

fn add_branch(repo: &mut Repository, follow: &Follow) -> Result<(), Rejection> {
    let branch = follow.branch.clone();
    if repo.target.is_none() {
        return Err(repo.no_target(None));
    }
    let is_below = |one: &str, other: &str| one.starts_with(&format!("{other}/"));
    let clashes = |it: &&Target| is_below(&it.branch, &branch) || is_below(&branch, &it.branch);
    if let Some(other) = repo.stored_targets().find(clashes) {
        let rule = format!("cannot exist in git beside {}; choose another branch", other.branch);
        return Err(Rejection::invalid("branch", rule));
    }
    let branches = &mut repo.branches;
    if branches.len() >= BRANCHES_MAX {
        return Err(Rejection::full(
            "branch: the repository has 100 other target branches, which is the limit; use one of \
             them, or remove the repository and add it again",
        ));
    }
    branches.push(Target { branch, head: follow.to.clone(), ..Target::default() });
    Ok(())
}

/// Keeps the head under a branch, and returns that branch.
fn rescue_head(target: &mut Target, why: &Problem) -> Result<String, Rejection> {
    let head = target.head.clone();
    let rescued = &mut target.rescued;
    if let Some(known) = rescued.iter().find(|known| known.head.commit == head.commit) {
        return Ok(known.branch.clone());
    }
    if rescued.len() >= RESCUED_MAX {
        return Err(Rejection::full(
            "branch: has 32 rescued heads, which is the limit; delete one with `git push nexus \
             --delete BRANCH`",
        ));
    }
    let mut branch = format!("rescued/head-{:.7}", head.commit);
    if rescued.iter().any(|known| known.branch == branch) {
        branch = format!("rescued/head-{}", head.commit);
    }
    rescued.push(RescuedHead { branch: branch.clone(), head, why: why.clone() });
    Ok(branch)
}

/// Deletes the branch of a rescued head. Repeating this changes nothing.
pub(super) fn drop_rescued(
    context: &mut Context<'_>,
    id: &RepoId,
    branch: &str,
) -> Result<Reply, CommandError> {
    let before = existing(context.state, id)?;
    check_holder(&before, context.node)?;
    let mut repo = before.clone();
    for target in repo.targets_mut() {
        target.rescued.retain(|head| head.branch != branch);
    }
    if repo != before {
        save(context, &repo)?;
        events::record(context, "repo.drop_rescued", Some(repo.name), Some(branch.into()))?;
    }
    Ok(Reply::Done)
}

/// Records the problem of a target, or without a branch, that of the forge.
pub(super) fn set_stuck(
    context: &mut Context<'_>,
    id: &RepoId,
    branch: Option<&str>,
    problem: Option<Problem>,
) -> Result<Reply, CommandError> {
    let mut repo = existing(context.state, id)?;
    check_holder(&repo, context.node)?;
    let target = repo.target_mut(branch)?;
    let (stored, index) = if branch.is_some() {
        (&mut target.problem, &mut target.problem_index)
    } else {
        (&mut repo.forge_problem, &mut repo.forge_problem_index)
    };
    if stored.is_none() && problem.is_some() {
        *index = Some(context.index);
    }
    *stored = problem;
    save(context, &repo)?;
    Ok(Reply::Done)
}
