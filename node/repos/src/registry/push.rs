//! Moves a branch that git has pushed: replicates its commit, and then updates the log.
//!
//! The log decides, not the replica's refs, which may lag. With `--land push`, a target branch goes
//! to origin first. No push loses a commit: a forced one keeps the old head under a branch.

use nexus_agents::repos::PushOutcome;
use nexus_contract::ApiError;
use nexus_contract::repos::PushRequest;
use nexus_domain::command::landing::Follow;
use nexus_domain::command::repos::{LandMode, RepoCommand};
use nexus_domain::rejection::EntityKind;
use nexus_domain::repos::Target;
use nexus_domain::{CommitId, Rejection, RepoId, TaskId, tasks};
use nexus_node_format::tasks::short_commit;
use nexus_rt::boxed;

use super::{Entry, Registry};
use crate::consent::require_push;
use crate::error::{RepoError, blocking};
use crate::log::propose;
use crate::origins::{Rescue, dropped_heads, origin_decides, staying};
use crate::text::git_command;

/// A push that may be accepted.
#[derive(Debug, PartialEq, Eq)]
enum Update<'a> {
    Head(&'a Target, CommitId),
    Task(TaskId, CommitId),
    DropRescued(&'a str),
}

impl Registry {
    /// Moves a branch to a commit that git has stored in this machine's replica.
    ///
    /// # Errors
    /// If the push is refused, with the reason, or no quorum answers.
    #[boxed]
    pub async fn push(&self, name: &str, request: PushRequest) -> Result<(), ApiError> {
        let entry = self.current_entry(name).await?;
        let update = update_of(&request, &entry.targets).map_err(ApiError::invalid)?;
        if entry.holder_on(self.context.cluster.node()).is_none() {
            let text = format!("this machine does not have {}: run `nexus repo add`", entry.name);
            return Err(RepoError::Conflict(text).into());
        }
        let cluster = &self.context.cluster;
        let repo = &entry.id;
        if let Update::Head(_, to) | Update::Task(_, to) = &update {
            self.check_pushed(repo, to).await?;
        }
        // A push without permission must not reach origin. The log refuses and audits it.
        let node = cluster.node();
        let may_push = cluster.read_local(|view| nexus_domain::senders::may_push(view, node, repo));
        let may_push = may_push.map_err(RepoError::from)?;
        let pushed = match &update {
            Update::Head(target, to) if may_push && origin_decides(target.settings.land) => {
                Box::pin(self.push_through_origin(repo, &target.branch, to)).await
            }
            Update::Head(target, to) => {
                Box::pin(self.push_head(repo, target, request.from.as_deref(), to)).await
            }
            Update::Task(task, to) => {
                let command = Box::pin(self.result_command(&entry, *task, to, None)).await?;
                propose(cluster, command).await
            }
            Update::DropRescued(branch) => {
                let repo = repo.clone();
                let branch = (*branch).to_owned();
                propose(cluster, RepoCommand::DropRescued { repo, branch }).await
            }
        };
        match pushed {
            Err(RepoError::Conflict(text)) => {
                return Err(RepoError::Conflict(reworded(&text, &update)).into());
            }
            result => result?,
        }
        if let Err(error) = self.replicas.catch_up(&entry.id).await {
            tracing::warn!(%error, "a push was accepted, but the replica does not show it yet");
        }
        Ok(())
    }

    /// Checks that an id names a commit with its whole history.
    pub(super) async fn check_pushed(&self, repo: &RepoId, to: &CommitId) -> Result<(), RepoError> {
        let replica = self.replicas.open(repo).await?;
        let commit = to.to_owned();
        if blocking(&self.context.jobs, move || replica.has(&commit)).await? {
            return Ok(());
        }
        Err(RepoError::Invalid(format!(
            "{} is not a commit with its whole history: push a branch from a complete clone",
            short_commit(to)
        )))
    }

    /// Moves a head over which the cluster decides. `seen` is the head that the pusher saw.
    async fn push_head(
        &self,
        repo: &RepoId,
        target: &Target,
        seen: Option<&str>,
        to: &CommitId,
    ) -> Result<(), RepoError> {
        let branch = &target.branch;
        let head = &target.head.commit;
        self.replicas.fetch_stored(repo, &target.head).await?;
        let mut follow = staying(repo, target);
        let mut rescue = None;
        if !self.checks.is_ancestor(repo, head, to).await? {
            // git drops commits of the head that it has seen only with `--force`.
            if seen != Some(head.as_str()) {
                return Err(RepoError::Conflict(has_moved(branch)));
            }
            let why = format!("a force push has reset {branch} to {}", short_commit(to));
            let tasks = self.origins.lost_tasks(repo, target, to, Vec::new()).await?;
            rescue = Some(Rescue { why: why.into(), tasks });
        }
        follow.to = self.replicas.publish(repo, to, None).await?;
        self.origins.record_rescue(follow, rescue).await
    }

    /// Moves a head that is a copy of origin's branch, by pushing to origin.
    async fn push_through_origin(
        &self,
        repo: &RepoId,
        branch: &str,
        to: &CommitId,
    ) -> Result<(), RepoError> {
        let unpublished = self.origins.unpublished_target(repo, branch).await?;
        let is_on_origin = unpublished.is_none();
        let target = match unpublished {
            Some(target) => target,
            None => self.origins.sync(repo, Some(branch)).await?,
        };
        let head = &target.head.commit;
        if head == to && is_on_origin {
            return Ok(());
        }
        if target.settings.land != LandMode::Push {
            return Err(RepoError::Invalid(format!(
                "with --land pr, {branch} only follows origin: open a pull request, or push to \
                 origin"
            )));
        }
        if !self.checks.is_ancestor(repo, head, to).await? {
            return Err(RepoError::Conflict(format!(
                "this would drop commits of origin/{branch}, and nexus refuses force pushes to \
                 origin: run {}, and push again",
                git_command("pull --rebase", branch)
            )));
        }
        self.check_none_dropped(repo, &target, to).await?;
        let mut follow = staying(repo, &target);
        follow.to = self.replicas.publish(repo, to, None).await?;
        follow.origin_tip = Some(to.clone());
        follow.pushed = Some(to.clone());
        require_push(&self.context.cluster, repo, &[])?;
        match self.origins.push(repo, branch, to, is_on_origin.then_some(head)).await? {
            PushOutcome::Pushed => match self.origins.record_move(follow).await {
                // Another machine has followed origin since the push.
                Err(RepoError::Conflict(_)) => {
                    let target = self.origins.sync(repo, Some(branch)).await?;
                    let audited = Follow { pushed: Some(to.clone()), ..staying(repo, &target) };
                    if let Err(error) = self.origins.record_move(audited).await {
                        tracing::warn!(%error, "origin accepted a push that the audit log lacks");
                    }
                    Ok(())
                }
                recorded => recorded,
            },
            PushOutcome::Moved => {
                self.origins.sync(repo, Some(branch)).await?;
                Err(RepoError::Conflict(has_moved(branch)))
            }
            PushOutcome::Rejected(why) => {
                Err(RepoError::Invalid(format!("origin refused the push: {why}")))
            }
        }
    }

    /// Refuses a push that would publish a commit again which origin has dropped.
    async fn check_none_dropped(
        &self,
        repo: &RepoId,
        target: &Target,
        to: &CommitId,
    ) -> Result<(), RepoError> {
        let replica = self.replicas.open(repo).await?;
        let owner = self.replicas.owner_clone(repo).await?;
        let branch = target.branch.clone();
        let to = to.clone();
        let mut known = vec![target.head.commit.clone()];
        let rescued = dropped_heads(target);
        let find = move || {
            let pushed = owner.commits_beyond(&replica, &to, &known)?;
            known.extend(owner.seen_on_origin(&branch)?.into_iter().chain(rescued));
            let new = owner.commits_beyond(&replica, &to, &known)?;
            Ok(pushed.into_iter().rfind(|commit| !new.contains(commit)))
        };
        let Some((dropped, _)) = blocking(&self.context.jobs, find).await? else { return Ok(()) };
        Err(RepoError::Invalid(format!(
            "origin has dropped commit {0}, and this push would publish it again: run `git fetch \
             origin` and `git rebase --onto {1} {0}`, and push again",
            short_commit(&dropped),
            short_commit(&target.head.commit)
        )))
    }

    /// Returns the command that sets a task's result. The log checks the task's stage and owner.
    pub(super) async fn result_command(
        &self,
        entry: &Entry,
        task: TaskId,
        to: &CommitId,
        token: Option<String>,
    ) -> Result<RepoCommand, RepoError> {
        let found = self.context.cluster.read_local(|view| tasks::task(view, task))?;
        let is_here = |work: &tasks::Workflow| {
            work.repo().map_or_else(|| entry.is_named(&work.project), |repo| *repo == entry.id)
        };
        let Some(work) = found.and_then(|task| task.workflow).filter(is_here) else {
            return Err(RepoError::Invalid(format!(
                "{} has no task {task}: push the branch of a task that you have claimed",
                entry.name
            )));
        };
        let target = self.origins.ensure_target(&entry.id, work.branch()).await?;
        let base = self.base_of(&entry.id, &target, to).await?;
        let previous = work.code.filter(|code| !code.is_offered).and_then(|code| code.result);
        if let Some(previous) = &previous {
            self.replicas.fetch_stored(&entry.id, previous).await?;
            if !self.checks.is_ancestor(&entry.id, &previous.commit, to).await? {
                return Err(RepoError::Conflict(format!(
                    "nexus refuses force pushes, and this one would drop commits of task/{task}: \
                     run `git pull --no-rebase nexus task/{task}`, and push again"
                )));
            }
        }
        let result = self.replicas.publish(&entry.id, to, None).await?;
        let from = previous.map(|it| it.commit);
        Ok(RepoCommand::PushResult { task, from, base, result, token })
    }

    /// Returns the commit from which a pushed result has started. Commits that came from origin are
    /// no part of its change, even if the head lacks them or origin has dropped them.
    async fn base_of(
        &self,
        repo: &RepoId,
        target: &Target,
        to: &CommitId,
    ) -> Result<CommitId, RepoError> {
        self.replicas.fetch_stored(repo, &target.head).await?;
        let replica = self.replicas.open(repo).await?;
        let owner = self.replicas.owner_clone(repo).await.ok();
        let owner = if origin_decides(target.settings.land) { owner } else { None };
        let branch = target.branch.clone();
        let head = target.head.commit.clone();
        let commit = to.clone();
        let mut known = dropped_heads(target);
        let find = move || {
            let Some(mut base) = replica.merge_base(&head, &commit)? else { return Ok(None) };
            let Some(owner) = owner else { return Ok(Some(base)) };
            known.extend(owner.seen_on_origin(&branch)?);
            known.push(head);
            let own = owner.commits_beyond(&replica, &commit, &known)?;
            for parent in own.iter().flat_map(|(_, parents)| parents) {
                if own.iter().all(|(id, _)| id != parent) && replica.is_ancestor(&base, parent)? {
                    base.clone_from(parent);
                }
            }
            Ok(Some(base))
        };
        blocking(&self.context.jobs, find).await?.ok_or_else(|| {
            let commit = short_commit(to);
            let branch = &target.branch;
            RepoError::Invalid(format!("{commit} shares no history with {branch}: start from it"))
        })
    }
}

fn has_moved(branch: &str) -> String {
    let pull = git_command("pull --no-rebase", branch);
    format!("{branch} has moved in the meantime: run {pull}, and push again")
}

/// Turns the log's refusal of a push, which starts with a field or a task, into a sentence.
fn reworded(refusal: &str, update: &Update<'_>) -> String {
    let parts = Rejection::Conflict { what: refusal.to_owned() }.parts();
    match update {
        Update::Head(target, _) if parts.field.as_deref() == Some("head") => {
            has_moved(&target.branch)
        }
        Update::Task(..) if parts.subject == Some(EntityKind::Task) => parts.message,
        Update::Head(..) | Update::Task(..) | Update::DropRescued(_) => refusal.to_owned(),
    }
}

/// Returns the meaning of a push, or the reason why no such push is accepted.
fn update_of<'a>(request: &'a PushRequest, targets: &'a [Target]) -> Result<Update<'a>, String> {
    let branch = request.name.strip_prefix("refs/heads/").unwrap_or_default();
    let Some(to) = request.to.as_deref().map(CommitId::from) else {
        let mut rescued = targets.iter().flat_map(|target| target.rescued.iter());
        if rescued.any(|head| head.branch == branch) {
            return Ok(Update::DropRescued(branch));
        }
        let why = "this branch cannot be deleted: nexus removes those of merged tasks, and `nexus \
                   task purge` those of other tasks";
        return Err(why.to_owned());
    };
    if request.name.starts_with("refs/tags/") {
        return Err("nexus keeps no tags: push them to origin".to_owned());
    }
    if let Some(target) = targets.iter().find(|target| target.branch == branch) {
        return Ok(Update::Head(target, to));
    }
    let digits = branch.strip_prefix("task/");
    let task = digits.and_then(|digits| digits.parse::<TaskId>().ok());
    if let Some(task) = task.filter(|task| digits == Some(task.to_string().as_str())) {
        return Ok(Update::Task(task, to));
    }
    let names: Vec<_> = targets.iter().map(|target| target.branch.as_str()).collect();
    Err(format!(
        "nexus keeps no other branches: push {}, or task/N of a task that you have claimed",
        names.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use nexus_domain::repos::RescuedHead;

    use super::*;

    fn target(branch: &str) -> Target {
        let rescued = RescuedHead { branch: "rescued/head-1".into(), ..RescuedHead::default() };
        Target { branch: branch.into(), rescued: vec![rescued], ..Target::default() }
    }

    fn parse(name: &str, to: Option<&str>) -> Result<String, String> {
        let request = PushRequest { name: name.into(), from: None, to: to.map(str::to_owned) };
        let targets = [target("trunk"), target("release/1")];
        Ok(match update_of(&request, &targets)? {
            Update::Head(target, _) => target.branch.clone(),
            Update::Task(task, _) => format!("task {task}"),
            Update::DropRescued(branch) => format!("drop {branch}"),
        })
    }

    #[test]
    fn refusals_of_the_log_become_sentences() {
        let moved = "head: has moved to 2222222; fetch main and try again";
        let expected =
            "main has moved in the meantime: run `git pull --no-rebase nexus main`, and push again";
        assert_eq!(reworded(moved, &Update::Head(&target("main"), "a".into())), expected);
        let update = Update::Task(TaskId(4), "a".into());
        assert_eq!(reworded("task 4: is done", &update), "task 4 is done");
    }

    #[test]
    fn only_the_target_and_task_branches_can_be_pushed() {
        let commit = Some("a");
        assert_eq!(parse("refs/heads/release/1", commit).unwrap(), "release/1");
        assert_eq!(parse("refs/heads/task/12", commit).unwrap(), "task 12");
        for branch in ["main", "task/012", "task/+12", "task/12/x", "task/", "rescued/head-1"] {
            let error = parse(&format!("refs/heads/{branch}"), commit).unwrap_err();
            assert!(error.contains("no other branches"), "{branch}: {error}");
        }
        assert!(parse("refs/notes/release/1", commit).unwrap_err().contains("no other branches"));
        assert!(parse("refs/tags/release/1", commit).unwrap_err().contains("no tags"));
    }

    #[test]
    fn only_a_rescued_head_can_be_deleted() {
        assert_eq!(parse("refs/heads/rescued/head-1", None).unwrap(), "drop rescued/head-1");
        for branch in ["release/1", "task/12", "rescued/12-a-b"] {
            assert!(parse(&format!("refs/heads/{branch}"), None).unwrap_err().contains("deleted"));
        }
    }
}
