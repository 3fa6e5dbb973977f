//! Reports to the log what a poll has found.

use nexus_agents::repos::is_object_id;
use nexus_domain::command::landing::PullRequestNews;
use nexus_domain::command::repos::RepoCommand;
use nexus_domain::limits::repos::{FEEDBACK_ROUNDS_MAX, WITHHELD_NAMES_MAX};
use nexus_domain::tasks::{self, PullRequestState, PullStatus, Task};
use nexus_domain::{CommitId, Problem, RepoId, Rule};

use super::activity::Activity;
use super::decision::Work;
use super::{PullRequests, branch_of, briefing, pull_of};
use crate::error::{RepoError, blocking};
use crate::forges::Pull;
use crate::log::{answers_pull_requests, has_consent_version, has_rule, propose, read_confirmed};

impl PullRequests {
    /// Returns whether all machines know the news of state version 22.
    pub(super) fn has_rounds(&self) -> bool {
        answers_pull_requests(&self.context.cluster)
    }

    /// Gives a task back to its agent.
    pub(super) async fn report_work(
        &self,
        task: &Task,
        work: &Work<'_>,
        activity: &Activity,
    ) -> Result<(), RepoError> {
        let text = briefing::digest(work, activity);
        let keys = Vec::from_iter(work.keys.clone());
        if self.has_rounds() {
            let is_counted = work.is_counted();
            return self.report(task, PullRequestNews::Round { text, keys, is_counted }).await;
        }
        // An older worker reads nothing but the digest, so the rest waits for the next round.
        let shown =
            work.threads.iter().filter(|it| text.contains(&format!("\nThread {}", it.key())));
        let shown = Vec::from_iter(
            shown
                .flat_map(|it| &it.comments)
                .map(|it| &it.key)
                .chain(work.checks.iter().map(|it| &it.key)),
        );
        let keys =
            keys.into_iter().filter(|key| shown.is_empty() || shown.contains(&key)).collect();
        self.report(task, PullRequestNews::Feedback { text, keys }).await
    }

    /// Reports the state of a pull request that waits, if the log has another.
    pub(super) async fn report_status(
        &self,
        task: &Task,
        mut status: PullStatus,
        problem: Option<Problem>,
    ) -> Result<(), RepoError> {
        let Some(known) = pull_of(task) else { return Ok(()) };
        let problem = if has_consent_version(&self.context.cluster) { problem } else { None };
        // The log keeps its own problem until a person reopens the task.
        let has_changed = known.problem != problem && known.rounds <= FEEDBACK_ROUNDS_MAX;
        status.withheld.truncate(WITHHELD_NAMES_MAX);
        if !has_rule(&self.context.cluster, Rule::MergesFinishTasks) {
            status.awaited = None;
        }
        if self.has_rounds() && (has_changed || known.status.as_ref() != Some(&status)) {
            self.report(task, PullRequestNews::Status { status, problem }).await
        } else if has_changed {
            self.report(task, PullRequestNews::Open(problem)).await
        } else {
            Ok(())
        }
    }

    /// Reports that a task's pull request was merged, closed or deleted.
    pub(super) async fn report_end(
        &self,
        repo: &RepoId,
        task: &Task,
        pull: Option<Pull>,
    ) -> Result<(), RepoError> {
        let news = match pull {
            Some(pull) if pull.state == PullRequestState::Merged => {
                // Dependent tasks start on the head, which therefore needs the merge first.
                let target = self.origins.sync(repo, branch_of(task)).await?;
                let commit = Some(CommitId(pull.merge_commit)).filter(|it| is_object_id(it));
                let merged = commit.clone().unwrap_or(CommitId(pull.head));
                if self.origins.has_commit(repo, &target, merged).await? {
                    PullRequestNews::Merged(commit)
                } else if pull_of(task).is_some_and(|known| known.state == PullRequestState::Open) {
                    // Polling goes on, so the task lands if the branch gets the commit later.
                    PullRequestNews::Closed(format!(
                        "the pull request was merged, but origin's branch {} does not have it. It \
                         may have been merged into another branch",
                        target.branch
                    ))
                } else {
                    return Ok(());
                }
            }
            _ if self.report_if_landed(repo, task).await? => return Ok(()),
            Some(_) => PullRequestNews::Closed("the pull request was closed unmerged".into()),
            None => PullRequestNews::Closed("the pull request was deleted".into()),
        };
        self.report(task, news).await
    }

    /// Reports a pull request that was not merged as merged, if the target branch has its change
    /// all the same. Some bots land a change, and then close its pull request.
    pub(super) async fn report_if_landed(
        &self,
        repo: &RepoId,
        task: &Task,
    ) -> Result<bool, RepoError> {
        let Some(known) = pull_of(task) else { return Ok(false) };
        let head = self.origins.sync(repo, branch_of(task)).await?.head.commit;
        self.replicas.fetch_stored(repo, &known.tip).await?;
        let edited = self.origins.fetch_pull_branch(repo, &known.branch).await?;
        let tip = known.tip.commit.clone();
        let replica = self.replicas.open(repo).await?;
        let search = move || {
            let mut tips = vec![tip.clone()];
            // A reviewer's edit counts, but not a branch that someone has reset or replaced.
            if let Some(edited) = edited.filter(|edited| *edited != tip)
                && replica.is_ancestor(&tip, &edited)?
            {
                tips.insert(0, edited);
            }
            for tip in tips {
                if replica.has_change_of(&tip, &head)? {
                    // The head itself may be a colleague's commit, which a revert must not undo.
                    return Ok(Some(PullRequestNews::Merged(replica.squash_of(&tip, &head)?)));
                }
            }
            Ok(None)
        };

        let Some(news) = blocking(&self.context.jobs, search).await? else { return Ok(false) };
        self.report(task, news).await.map(|()| true)
    }

    /// Proposes an observation, unless the task has changed since the forge was asked.
    pub(super) async fn report(&self, task: &Task, news: PullRequestNews) -> Result<(), RepoError> {
        let cluster = &self.context.cluster;
        let id = task.id;
        let now = read_confirmed(cluster, |view| tasks::task(view, id)).await?;
        let is_current =
            now.is_some_and(|now| now.stage() == task.stage() && pull_of(&now) == pull_of(task));
        if !is_current {
            return Ok(());
        }
        let Some(known) = pull_of(task) else { return Ok(()) };
        propose(cluster, RepoCommand::PullRequest { task: id, number: known.number, news }).await
    }
}
