//! Reports to the log what a poll has found.

use nexus_agents::repos::is_object_id;
use nexus_domain::command::landing::PullRequestNews;
use nexus_domain::command::repos::RepoCommand;
use nexus_domain::limits::repos::{FEEDBACK_ROUNDS_MAX, WITHHELD_NAMES_MAX};
use nexus_domain::tasks::{self, PullRequestState, PullStatus, Task};
use nexus_domain::{CommitId, Problem, RepoId};

use super::activity::Activity;
use super::decision::Work;
use super::{PullRequests, branch_of, briefing, pull_of};
use crate::error::{RepoError, blocking};
use crate::forges::Pull;
use crate::log::{propose, read_confirmed};

impl PullRequests {
    /// Gives a task back to its agent.
    pub(super) async fn report_work(
        &self,
        task: &Task,
        work: &Work<'_>,
        activity: &Activity,
    ) -> Result<(), RepoError> {
        let text = briefing::digest(work, activity);
        let keys = Vec::from_iter(work.keys.clone());
        let is_counted = work.is_counted();
        self.report(task, PullRequestNews::Round { text, keys, is_counted }).await
    }

    /// Reports the state of a pull request that waits, if the log has another.
    pub(super) async fn report_status(
        &self,
        task: &Task,
        mut status: PullStatus,
        problem: Option<Problem>,
    ) -> Result<(), RepoError> {
        let Some(known) = pull_of(task) else { return Ok(()) };
        // The log keeps its own problem until a person reopens the task.
        let has_changed = known.problem != problem && known.rounds <= FEEDBACK_ROUNDS_MAX;
        status.withheld.truncate(WITHHELD_NAMES_MAX);
        if has_changed || known.status.as_ref() != Some(&status) {
            self.report(task, PullRequestNews::Status { status, problem }).await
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
