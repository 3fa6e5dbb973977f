//! The commits of a task: its link to a repository, and the refs that others can fetch.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::card::Card;
use super::{
    Action, Approved, Commits, Hold, PullRequest, Remarks, Stage, StepKind, Task, Tracking, Work,
    leases, steps,
};
use crate::command::landing::Change;
use crate::command::repos::{Check, Checkpoint, Stored};
use crate::context::{CommandError, Context};
use crate::limits::repos::RESCUED_MAX;
use crate::limits::team;
use crate::rejection::Rejection;
use crate::reply::Reply;
use crate::store::{Fault, Read};
use crate::wording::RepoText;
use crate::{CommitId, NodeId, RepoId, Rule, TaskId, cluster, repos, tables, tasks};

/// The repository and commits of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Code {
    /// The repository's id.
    #[n(0)]
    pub repo: RepoId,
    /// True if the task runs under `task offer`, and so neither fails over nor lands.
    #[n(1)]
    pub is_offered: bool,
    /// The commit from which the work started, or which was last merged into it.
    #[n(2)]
    pub base: Option<Stored>,
    /// The latest checkpoint.
    #[n(3)]
    pub checkpoint: Option<Checkpoint>,
    /// The time of that checkpoint, in milliseconds since 1970.
    #[n(4)]
    pub checkpoint_at: Option<u64>,
    /// The latest result. A review is of the changes from the base to this commit.
    #[n(5)]
    pub result: Option<Stored>,
    /// The head that landing the task produced.
    #[n(6)]
    pub landed: Option<CommitId>,
    /// The address of the task's pull request.
    #[n(7)]
    pub pull_request: Option<String>,
    /// The machine that merges the task, if it is first in the queue. Each gets a new epoch.
    #[n(8)]
    pub merger: Option<NodeId>,
    /// True if the worker has to merge the head into the workspace before the agent starts.
    #[n(9)]
    pub must_merge_head: bool,
    /// The reason why an assignment was last cut off, until the next submission.
    #[n(10)]
    pub interruption: Option<String>,
    /// The error after which the worker, checker or merger is retrying.
    #[n(11)]
    pub blocked: Option<String>,
    /// The branches with work that no checkpoint has.
    #[n(12)]
    pub rescued: Vec<(String, Stored)>,
    /// True while the task waits because its own machine gave it up. Another one is then preferred.
    #[n(13)]
    pub is_handed_over: bool,
    /// In the merge queue: the approval, which becomes the task's reason once it has landed.
    #[n(14)]
    pub approval: Option<String>,
    /// The number of returns from the merge queue since a person was last asked.
    #[n(15)]
    pub queue_returns: u32,
    /// The number of mergers whose lease has ended since the task entered the queue.
    #[n(16)]
    pub merge_timeouts: u32,
    /// True if the checkpoint's files have changed since the latest result.
    #[n(17)]
    pub is_checkpoint_newer: bool,
    /// In review: true until a pushed result has been checked. State version 10.
    #[n(18)]
    pub is_check_pending: Option<bool>,
    /// The machine from which the result was pushed. State version 10.
    #[n(19)]
    pub pushed_from: Option<NodeId>,
    /// The worker's remarks on the latest result. State version 13.
    #[n(20)]
    pub remarks: Option<Remarks>,
    /// In progress: true if a person directs the work, so that the worker only waits for its end
    /// and submits it. State version 13.
    #[n(21)]
    pub is_follow_up: Option<bool>,
    /// The change that a worker submitted last. State version 15.
    #[n(22)]
    pub change: Option<Change>,
    /// The last approval, until a reviewer withdraws it or the task lands. State version 15.
    #[n(23)]
    pub approved: Option<Approved>,
    /// The reason why the task waits. State version 15.
    #[n(24)]
    pub hold: Option<Hold>,
    /// The task on whose result this one resolves its conflicts. State version 15.
    #[n(25)]
    pub stacked_on: Option<TaskId>,
    /// In progress: true if the agent is needed only for conflicts. State version 15.
    #[n(26)]
    pub is_recheck: Option<bool>,
    /// The state of the pull request. State version 15.
    #[n(27)]
    pub pull: Option<PullRequest>,
    /// The time at which its commits were erased. State version 15.
    #[n(28)]
    pub purged_at: Option<u64>,
    /// The state machine's own notes. State version 15.
    #[n(29)]
    pub tracking: Option<Box<Tracking>>,
    /// The branch that a merger may have pushed, until its pull request is recorded. State
    /// version 16.
    #[n(30)]
    pub unrecorded_branch: Option<String>,
}

impl Code {
    /// Returns whether the result differs from the base.
    #[must_use]
    pub fn has_changes(&self) -> bool {
        let base = self.base.as_ref().map(|base| &base.commit);
        self.result.as_ref().is_some_and(|result| Some(&result.commit) != base)
    }

    /// Returns the base and the result, if they differ.
    #[must_use]
    pub fn commits(&self) -> Option<Commits> {
        let (base, result) = (&self.base.as_ref()?.commit, &self.result.as_ref()?.commit);
        (base != result).then(|| Commits { base: base.clone(), result: result.clone() })
    }

    /// Records a result and its base, which is an ancestor and so has the same copies.
    pub(super) fn set_result(&mut self, base: &CommitId, result: &Stored) {
        self.base = Some(Stored { commit: base.clone(), copies: result.copies.clone() });
        (self.result, self.is_checkpoint_newer) = (Some(result.clone()), false);
        (self.must_merge_head, self.interruption, self.pushed_from) = (false, None, None);
        (self.remarks, self.is_recheck) = (None, None);
    }

    /// Ends the checkpoint, from which a worker would otherwise resume instead of the result. The
    /// result need not contain its changes, so they stay under a rescued branch.
    fn retire_checkpoint(&mut self, task: TaskId) {
        self.checkpoint_at = None;
        let Some(Checkpoint { files, changed, .. }) = self.checkpoint.take() else { return };
        let branch = format!("rescued/{task}-checkpoint-{:.7}", files.commit);
        let is_kept = self.result.as_ref().is_some_and(|result| result.commit == files.commit)
            || self.rescued.iter().any(|(known, _)| *known == branch);
        if !is_kept && !changed.is_empty() && self.rescued.len() < RESCUED_MAX {
            self.rescued.push((branch, files));
        }
    }
}

impl Work {
    /// Returns the id of the added repository in which the task was assigned. Only such a task gets
    /// a workspace, fails over and lands.
    #[must_use]
    pub fn repo(&self) -> Option<&RepoId> {
        self.code.as_ref().filter(|code| !code.is_offered).map(|code| &code.repo)
    }

    /// Returns the added repository in which the task was assigned, or else that of its project.
    pub(crate) fn repository(&self, state: &dyn Read) -> Result<Option<repos::Repository>, Fault> {
        match self.repo() {
            Some(repo) => Ok(repos::repository(state, repo)?.filter(|it| it.target.is_some())),
            None if self.project.is_empty() => Ok(None),
            None => repos::by_name(state, &self.project),
        }
    }

    /// Returns the commit of the task's branch: its newest work, but from review on its result.
    #[must_use]
    pub fn branch_tip(&self) -> Option<&Stored> {
        let code = self.code.as_ref()?;
        let checkpoint = code.checkpoint.as_ref().map(|checkpoint| &checkpoint.files);
        let is_submitted = matches!(self.stage, Stage::Review | Stage::Merging | Stage::Done);
        let newer = checkpoint.filter(|_| code.is_checkpoint_newer && !is_submitted);
        newer.or(code.result.as_ref()).or(checkpoint)
    }

    /// Makes the task one of an added repository, unless it already is.
    pub(super) fn bind(&mut self, repo: &RepoId, name: &str) {
        if self.repo().is_none() {
            self.code = Some(Code { repo: repo.clone(), ..Code::default() });
            (self.project, self.base) = (name.into(), None);
        }
    }
}

/// Returns a task's latest check.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn last_check(state: &dyn Read, task: TaskId) -> Result<Option<Check>, Fault> {
    steps(state, task).find_map(|step| step.map(|step| step.check).transpose()).transpose()
}

/// Returns the other unfinished tasks of a repository whose checkpoints change the same files as
/// this task's, each with those files.
///
/// # Errors
/// A fault if the state cannot be read, or an index refers to a missing row.
pub fn overlaps(state: &dyn Read, task: &Task) -> Result<Vec<(TaskId, Vec<String>)>, Fault> {
    let mut found = Vec::new();
    let own = changed_files(task);
    let repo = task.work.as_ref().and_then(Work::repo);
    let Some(repo) = repo.filter(|_| !own.is_empty() && !task.status.is_finished()) else {
        return Ok(found);
    };
    for id in repos::active_tasks(state, repo).take(team::SCAN_MAX) {
        let other = tables::TASKS.require(state, id?)?;
        let shared: Vec<String> =
            changed_files(&other).iter().filter(|file| own.contains(file)).cloned().collect();
        if other.id != task.id && !shared.is_empty() {
            found.push((other.id, shared));
        }
    }
    Ok(found)
}

fn changed_files(task: &Task) -> &[String] {
    let checkpoint = task.work.as_ref().and_then(|work| work.code.as_ref()?.checkpoint.as_ref());
    checkpoint.map(|checkpoint| checkpoint.changed.as_slice()).unwrap_or_default()
}

/// Links a task that a person or open agent takes to the added repository of its project. The
/// commits of an offer's agent are dropped, because they are not the new owner's work.
pub(super) fn bind_by_project(state: &dyn Read, work: &mut Work) -> Result<(), Fault> {
    if work.repo().is_some() {
        return Ok(());
    }
    work.code = None;
    if !work.project.is_empty()
        && let Some(repo) = repos::by_name(state, &work.project)?
    {
        work.bind(&repo.id, &repo.name);
    }
    Ok(())
}

/// Returns the project for a task without one: that of its first dependency in a repository, from
/// whose work it has to start.
pub(super) fn inherited_project(state: &dyn Read, work: &Work) -> Result<Option<String>, Fault> {
    if !work.project.is_empty() || work.started.is_some() {
        return Ok(None);
    }
    for needed in &work.needs {
        let needed = tasks::task(state, *needed)?.and_then(|task| task.work);
        if let Some(needed) = needed.filter(|needed| needed.repo().is_some()) {
            return Ok(Some(needed.project));
        }
    }
    Ok(None)
}

/// Prepares a finished task for more work. A result that has landed never lands again.
pub(super) fn reopen(context: &Context<'_>, work: &mut Work) -> Result<(), Fault> {
    let Some(code) = work.code.as_mut().filter(|code| !code.is_offered) else { return Ok(()) };
    if repos::repository(context.state, &code.repo)?.is_none_or(|repo| repo.target.is_none()) {
        (work.code, work.base) = (None, None);
        return Ok(());
    }
    if code.is_dropped() {
        // The base and the result stay, so that the same change lands again.
        code.landed = None;
    }
    if context.has(Rule::TasksLandAsChanges)
        && (code.landed.is_some() || code.has_open_pull_request())
    {
        // The published result is the base of further work, so no worker applies it again.
        code.base = code.result.take().or(code.base.take());
    }
    if code.landed.take().is_some() {
        (code.result, code.change) = (None, None);
    }
    code.approved = None;
    (code.must_merge_head, code.queue_returns) = (true, 0);
    Ok(())
}

/// Drops the checkpoint's session if the task has lost the owner whose session it is.
pub(super) fn forget_old_session(card: &mut Card) {
    let before = card.task.work.as_ref().and_then(|work| work.owner.as_ref());
    if before.is_some()
        && before != card.work.owner.as_ref()
        && let Some(Code { checkpoint: Some(checkpoint), .. }) = &mut card.work.code
    {
        checkpoint.session = None;
    }
}

/// Returns a task's commits, or the refusal if it has no repository.
pub(super) fn of(card: &mut Card) -> Result<&mut Code, Rejection> {
    let id = card.task.id;
    card.work.code.as_mut().ok_or_else(|| {
        Rejection::conflict(format!("task {id}: belongs to no repository, so it has no commits"))
    })
}

/// Checks that one of a task's refs may move to a commit.
pub(super) fn check_stored(
    state: &dyn Read,
    code: &Code,
    stored: &Stored,
) -> Result<(), CommandError> {
    let files = code.checkpoint.iter().map(|checkpoint| &checkpoint.files);
    let refs = code.base.iter().chain(&code.result).chain(files);
    let known: Vec<&str> = refs.map(|known| known.commit.as_str()).collect();
    repos::check_stored(state, &repos::existing(state, &code.repo)?, stored, &known)
}

/// Sets the result of a task that a person or open agent has in progress.
pub(crate) fn push_result(
    context: &mut Context<'_>,
    task: TaskId,
    from: Option<&CommitId>,
    base: &CommitId,
    result: &Stored,
    token: Option<&str>,
) -> Result<Reply, CommandError> {
    repos::check_commit("base", base)?;
    let mut card = Card::load(context, task)?;
    card.check_stage(Action::Submit, "only the branch of a task in progress can be pushed")?;
    if card.work.started.is_some() {
        let why = "a started agent works on it, so reassign it before you push";
        return Err(card.conflict(why).into());
    }
    // The repository may have been added after the task was assigned.
    bind_by_project(context.state, &mut card.work)?;
    let pusher = match token {
        Some(name) => crate::tokens::check_push(context, name, &card.work)?,
        None => context.node,
    };
    // No machine runs a token's code for a task that no person has seen.
    let may_check = token.is_none() || card.work.is_confirmed;
    // A push need not continue a checkpoint, which is kept as a rescued branch.
    let is_from_result = from == of(&mut card)?.result.as_ref().map(|it| &it.commit);
    if !is_from_result && from != card.work.branch_tip().map(|tip| &tip.commit) {
        return Err(card.conflict("its branch has moved, so fetch it and push again").into());
    }
    let code = of(&mut card)?;
    let repo = repos::existing(context.state, &code.repo)?;
    // A token's client may use any node, which passes the commit on to a holder.
    if token.is_none() {
        repos::check_holder(&repo, context.node)?;
    } else if result.copies.iter().chain([&context.node]).all(|it| repo.holder(*it).is_none()) {
        let what = "push: no machine that has the repository is online; bring one online, and \
                    push again";
        return Err(Rejection::conflict(what).into());
    }
    check_stored(context.state, code, result)?;
    code.set_result(base, result);
    code.change = None;
    code.pushed_from = (context.has(Rule::PushedResultsAreChecked) && may_check).then_some(pusher);
    code.retire_checkpoint(task);
    crate::consent::record_work(context, &mut card.work, pusher);
    leases::renew(&mut card, context.now.tick);
    card.save(context)
}

/// Returns whether a diff of a person or open agent is in no commit of its repository's task.
fn is_unpushed(context: &Context<'_>, work: &Work, diff: &str) -> Result<bool, Fault> {
    Ok(context.has(Rule::DiffsMustBePushed)
        && work.started.is_none()
        && !diff.trim().is_empty()
        && !work.code.as_ref().is_some_and(Code::has_changes)
        && work.repository(context.state)?.is_some())
}

/// Refuses the submission of a diff that an approval would neither check nor merge.
pub(super) fn check_diff_is_pushed(
    context: &Context<'_>,
    card: &Card,
    diff: &str,
) -> Result<(), CommandError> {
    if !is_unpushed(context, &card.work, diff)? {
        return Ok(());
    }
    let push = match crate::tokens::token_of(&card.by) {
        Some(_) => format!("nexus-client push {}", card.task.id),
        None => format!("git push nexus HEAD:refs/heads/task/{}", card.task.id),
    };
    let why = format!("a diff is never merged, so commit the change, run `{push}`, and submit");
    Err(card.conflict(&why).into())
}

/// Refuses the approval of such a diff, which can be from before state version 16.
pub(super) fn check_submission_is_pushed(
    context: &Context<'_>,
    card: &Card,
) -> Result<(), CommandError> {
    if !context.has(Rule::DiffsMustBePushed) {
        return Ok(());
    }
    let step = tasks::last_submission(context.state, card.task.id)?;
    let evidence = step.filter(|step| step.commits.is_none()).and_then(|step| step.evidence);
    if is_unpushed(context, &card.work, &evidence.unwrap_or_default().diff)? {
        let why = "its diff is in no pushed commit, so request changes or cancel the task";
        return Err(card.conflict(why).into());
    }
    Ok(())
}

/// Keeps work that no checkpoint has under a branch. Repeating this changes nothing.
pub(crate) fn keep_rescued(
    context: &mut Context<'_>,
    task: TaskId,
    branch: String,
    commit: Stored,
) -> Result<Reply, CommandError> {
    repos::check_branch(&branch)?;
    // Git cannot store one branch below another, so all are in one folder.
    if branch.strip_prefix("rescued/").is_none_or(|name| name.contains('/')) {
        return Err(Rejection::invalid("branch", "must have the form rescued/NAME").into());
    }
    let mut card = Card::load(context, task)?;
    let code = of(&mut card)?;
    if code.purged_at.is_some() {
        return Err(card.conflict("its work was purged, so none is kept").into());
    }
    if let Some((_, known)) = code.rescued.iter().find(|(known, _)| *known == branch) {
        if known.commit == commit.commit {
            return Ok(Reply::Moved { stage: card.work.stage, epoch: card.work.epoch });
        }
        return Err(Rejection::conflict("branch: already holds other work; choose another").into());
    }
    if code.rescued.len() >= RESCUED_MAX {
        let what = format!("task {task}: has 32 rescued branches, which is the limit");
        return Err(Rejection::full(what).into());
    }
    check_stored(context.state, code, &commit)?;
    let machine = cluster::display_name(context.state, context.node)?;
    let text = context.render(&RepoText::Rescued { machine: &machine, branch: &branch });
    code.rescued.push((branch, commit));
    card.add_step(context, StepKind::Rescued, &text, None)?;
    card.save(context)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn branch_shows_a_newer_checkpoint_until_review() {
        let stored = |commit: &CommitId| Stored { commit: commit.clone(), copies: Vec::new() };
        let tip = |code: &Code, stage| {
            let work = Work { stage, code: Some(code.clone()), ..Work::default() };
            work.branch_tip().unwrap().commit.clone()
        };
        let checkpoint =
            Checkpoint { files: stored(&"files".into()), session: None, changed: Vec::new() };
        let mut code = Code { checkpoint: Some(checkpoint), ..Code::default() };
        assert_eq!(tip(&code, Stage::InProgress).0, "files");
        code.set_result(&"base".into(), &stored(&"first".into()));
        assert_eq!(tip(&code, Stage::InProgress).0, "first");
        code.is_checkpoint_newer = true;
        assert_eq!(tip(&code, Stage::InProgress).0, "files");
        for stage in [Stage::Review, Stage::Merging, Stage::Done] {
            assert_eq!(tip(&code, stage).0, "first");
        }
        code.set_result(&"base".into(), &stored(&"second".into()));
        assert_eq!(tip(&code, Stage::InProgress).0, "second");
    }
}
