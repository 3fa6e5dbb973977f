//! The git side of `--land pr`: puts one task's change on its branch of origin.
//!
//! Each push adds one commit to a history that origin has, and never replaces a commit. That
//! commit merges the target branch if the change needs it, as the resolution of a conflict does. A
//! merger that follows a crashed one finds the change on the branch, and arrives at the same pull
//! request. The branch is logged first, so that people are told if the task ends before that is
//! recorded.

use futures::FutureExt as _;
use nexus_agents::repos::{Merged, PushOutcome, TestMerge};
use nexus_domain::CommitId;
use nexus_domain::command::landing::Verdict;
use nexus_domain::command::repos::Report;
use nexus_domain::tasks::{self, Commits, PullRequestState};
use nexus_node_format::tasks::short_commit;

use super::chain::{Entry, Link};
use super::checking::Finding;
use super::landing::{moved, refusal};
use super::round::{Round, outdated};
use crate::error::RepoError;
use crate::origins::BranchName;

/// A task's branch on origin.
struct Branch {
    name: String,
    /// Absent if the branch does not exist.
    tip: Option<CommitId>,
}

impl Round<'_> {
    /// Returns the branch to which a change has to be added: that of an open pull request, or of a
    /// closed one on which the change builds. On the head, such a change would be incomplete.
    pub(super) async fn continued_branch(
        &mut self,
        entry: &Entry,
    ) -> Result<Option<String>, RepoError> {
        let Some(pull) = &entry.pull else { return Ok(None) };
        self.memory.involved = vec![entry.task];
        let is_continued = match pull.state {
            PullRequestState::Open => true,
            PullRequestState::Merged => false,
            PullRequestState::Closed => {
                let replicas = &self.queue.replicas;
                let repo = &self.job.repo;
                replicas.fetch_stored(repo, &entry.result).await?;
                replicas.fetch_stored(repo, &pull.tip).await?;
                let [head, base, tip] =
                    [&self.target.head.commit, &entry.base, &pull.tip.commit].map(CommitId::clone);
                self.git(move |replica| {
                    let Some(shared) = replica.merge_base(&base, &tip)? else { return Ok(false) };
                    Ok(!replica.is_ancestor(&shared, &head)?)
                })
                .await?
            }
        };
        Ok(is_continued.then(|| pull.branch.clone()))
    }

    /// Adds a change to its pull request's branch, on top of any commits of reviewers.
    pub(super) async fn continue_pull_request(
        &mut self,
        entry: Entry,
        name: String,
    ) -> Result<(), RepoError> {
        let Some(tip) = self.queue.origins.fetch_pull_branch(&self.job.repo, &name).await? else {
            let why = format!(
                "origin no longer has the branch {name}, on which this change builds: restore the \
                 branch, unless its pull request was merged"
            );
            let head = self.target.head.commit.clone();
            return self.decide(&entry, &head, Verdict::Refused(why.into())).await;
        };
        self.queue.replicas.fetch_stored(&self.job.repo, &entry.result).await?;
        let base = entry.base.clone();
        let link = match self.git(move |replica| replica.as_test_merge(&base)).await? {
            Some(merge) => self.apply_from_test_merge(&tip, entry, merge).boxed().await?,
            None => self.apply_or_return(&tip, entry).await?,
        };
        let Some(link) = link else { return Ok(()) };
        self.propose(&tip, &link, Branch { name, tip: Some(tip.clone()) }).boxed().await
    }

    /// Applies a change that was made on a test merge: alone if that passes the check, and
    /// otherwise as a merge of the target branch. Returns `None` after a verdict.
    async fn apply_from_test_merge(
        &mut self,
        tip: &CommitId,
        entry: Entry,
        merge: TestMerge,
    ) -> Result<Option<Link>, RepoError> {
        let checks = &self.queue.checks;
        let repo = &self.job.repo;
        let is_merged = checks.is_ancestor(repo, &merge.head, tip).await?;
        if merge.conflicts.is_empty()
            && let Merged::Commit(commit) = self.apply(tip, &entry).boxed().await?.merged
        {
            let link = Link { entry: entry.clone(), commit };
            if is_merged
                || matches!(
                    self.search(tip, std::slice::from_ref(&link)).await?,
                    Finding::Passed(_)
                )
            {
                return Ok(Some(link));
            }
        }
        // The merge must not bring back commits that the target branch has dropped since.
        let mut applied = Merged::Conflict(merge.conflicts);
        if checks.is_ancestor(repo, &merge.head, &self.target.head.commit).await? {
            let change = Commits { base: merge.tip, result: entry.result.commit.clone() };
            let message =
                format!("Merge branch '{}'\n\n{}", self.job.branch, self.message(&entry).await?);
            let merged = if is_merged { None } else { Some(&merge.head) };
            applied = checks.merge(repo, tip, &change, merged, &message).boxed().await?;
        }
        match applied {
            Merged::Commit(commit) => Ok(Some(Link { entry, commit })),
            Merged::Conflict(files) => {
                self.decide(&entry, tip, Verdict::Conflict(files)).await.map(|()| None)
            }
        }
    }

    /// Puts a commit on the head on a branch of its own, unless one has exactly this change.
    pub(super) async fn open_pull_request(&mut self, link: Link) -> Result<(), RepoError> {
        let head = self.target.head.commit.clone();
        let task = self.cluster.read_local(|view| tasks::task(view, link.entry.task))?;
        let task = task.ok_or_else(outdated)?;
        let rules = self.queue.pull_requests.rules(&self.job.repo, &task).await?;
        let named = rules.branch_of(task.id.0, task.title.as_deref().unwrap_or_default());
        // The title or the pattern may have changed since a crashed merger has pushed.
        let usual = task.workflow.and_then(|work| work.code?.unrecorded_branch).unwrap_or(named);
        let unique = format!("{usual}-{}", short_commit(&link.entry.result.commit));
        let taken = format!("origin's branches {usual} and {unique} have other work: delete one");
        for name in [usual, unique] {
            let Some(tip) = self.queue.origins.fetch_pull_branch(&self.job.repo, &name).await?
            else {
                return self.propose(&head, &link, Branch { name, tip: None }).boxed().await;
            };
            if let Some(onto) = self.parent_if_only_change(&link.entry, &tip).boxed().await? {
                let pushed = Link { entry: link.entry, commit: tip.clone() };
                return self.propose(&onto, &pushed, Branch { name, tip: Some(tip) }).boxed().await;
            }
        }
        self.decide(&link.entry, &head, Verdict::Refused(taken.into())).await
    }

    /// Returns the parent of `tip`, if `tip` adds only this change to the target branch.
    async fn parent_if_only_change(
        &mut self,
        entry: &Entry,
        tip: &CommitId,
    ) -> Result<Option<CommitId>, RepoError> {
        let head = self.target.head.commit.clone();
        let theirs = tip.clone();
        let parent = self.git(move |replica| {
            let parents = replica.parents(&theirs)?;
            let shared = replica.merge_base(&head, &theirs)?;
            Ok(shared.filter(|shared| parents == std::slice::from_ref(shared)))
        });
        let Some(parent) = parent.await? else { return Ok(None) };
        let Merged::Commit(ours) = self.apply(&parent, entry).await?.merged else {
            return Ok(None);
        };
        let theirs = tip.clone();
        let is_same = self.git(move |it| Ok(it.tree_at(&ours, "")? == it.tree_at(&theirs, "")?));
        Ok(is_same.await?.then_some(parent))
    }

    /// Checks and pushes a commit, opens or updates its pull request, and reports the outcome.
    async fn propose(
        &mut self,
        onto: &CommitId,
        link: &Link,
        branch: Branch,
    ) -> Result<(), RepoError> {
        let verdict = match self.search(onto, std::slice::from_ref(link)).await? {
            Finding::Failed(check) => Verdict::Failed(check),
            Finding::Passed(_) => match self.push_branch(onto, link, &branch).boxed().await? {
                Some(refusal) => refusal,
                None => self.publish(link, branch.name).boxed().await?,
            },
        };
        self.decide(&link.entry, onto, verdict).await
    }

    /// Pushes a commit unless the branch has it, or returns the refusal.
    async fn push_branch(
        &self,
        onto: &CommitId,
        link: &Link,
        branch: &Branch,
    ) -> Result<Option<Verdict>, RepoError> {
        let queue = self.queue;
        let job = self.job;
        let old = branch.tip.as_ref();
        if old == Some(&link.commit) {
            self.announce(&link.entry, Some(branch.name.clone())).await?;
            return Ok(None);
        }
        if let Some(failed) = self.pre_push(&branch.name, old, std::slice::from_ref(link)).await? {
            return Ok(Some(Verdict::Failed(failed)));
        }
        if old.is_none() {
            // A new branch would bring back the commits that origin has dropped during the check.
            let now = queue.origins.sync(&job.repo, Some(job.branch.as_str())).boxed().await?;
            if !queue.checks.is_ancestor(&job.repo, onto, &now.head.commit).await? {
                return Err(moved(&job.branch));
            }
        }
        self.require_current(std::slice::from_ref(link)).await?;
        let began = queue.context.clock.boot_millis();
        self.announce(&link.entry, Some(branch.name.clone())).await?;
        match queue
            .origins
            .push_since(
                began,
                &job.repo,
                BranchName::OfPullRequest(&branch.name),
                &link.commit,
                old,
            )
            .await?
        {
            PushOutcome::Pushed => Ok(None),
            PushOutcome::Moved => Err(moved(&branch.name)),
            PushOutcome::Rejected(why) => {
                if old.is_none() {
                    self.announce(&link.entry, None).await?;
                }
                Ok(Some(refusal(&branch.name, &why)))
            }
        }
    }

    /// Logs the branch of origin that may have a change from now on, or that none has it.
    async fn announce(&self, entry: &Entry, branch: Option<String>) -> Result<(), RepoError> {
        let task = entry.task;
        let result = entry.result.commit.clone();
        self.job.report(self.cluster, Report::Publishing { task, result, branch }).boxed().await
    }

    async fn publish(&self, link: &Link, branch: String) -> Result<Verdict, RepoError> {
        let forge = &self.queue.pull_requests;
        let repo = &self.job.repo;
        let base = &self.job.branch;
        let tip = self.queue.replicas.publish(repo, &link.commit, None).await?;
        let message = self.message(&link.entry).await?;
        let check = self.memory.check(&link.commit);
        self.require_current(std::slice::from_ref(link)).await?;
        let task = self.cluster.read_local(|view| tasks::task(view, link.entry.task))?;
        let task = task.ok_or_else(outdated)?;
        let published = forge.publish(repo, &task, &branch, base, &message, check.as_ref());
        let published = published.boxed().await;
        match published {
            Ok((number, url)) => Ok(Verdict::Proposed { url, number, branch, tip, check }),
            Err(RepoError::Invalid(why)) => Ok(Verdict::Refused(why.into())),
            Err(error) => Err(error),
        }
    }
}
