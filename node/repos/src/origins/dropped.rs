//! Finds the landed tasks whose changes a move of the head drops, and records them.

use std::collections::BTreeSet;

use nexus_domain::command::landing::Follow;
use nexus_domain::limits::repos::BATCH_MAX;
use nexus_domain::limits::team::NOTE_CHARS_MAX;
use nexus_domain::repos::{self, Target};
use nexus_domain::{CommitId, Fault, Problem, Read, RepoId, TaskId};
use nexus_node_format::tasks::short_commit;
use nexus_rt::boxed;
use nexus_text::shorten;

use super::relation::lost_commits;
use super::{Origins, staying};
use crate::error::{RepoError, blocking};

/// The number of tasks that an alert names.
const NAMES_MAX: usize = 16;

/// The reason for keeping an old head, and the landed tasks that only this head has.
#[derive(Debug)]
pub(crate) struct Rescue {
    pub(crate) why: Problem,
    pub(crate) tasks: Vec<(TaskId, CommitId)>,
}

impl Rescue {
    fn problem(&self) -> Problem {
        let mut problem = self.why.clone();
        problem.text = self.text();
        problem
    }

    /// Returns the text of the alert. A long cause is cut before the tasks and the advice are.
    fn text(&self) -> String {
        if self.tasks.is_empty() {
            return shorten(&self.why, NOTE_CHARS_MAX, "");
        }
        let named = self.tasks.iter().take(NAMES_MAX);
        let names: Vec<_> =
            named.map(|(id, it)| format!("task {id} ({})", short_commit(it))).collect();
        let more = if self.tasks.len() > NAMES_MAX { " and others" } else { "" };
        let advice = format!(
            ". The branch has dropped {}{more}. To land a task again, use `nexus task reopen`. To \
             remove a secret, revoke it, delete the rescued branch, and then run `nexus task purge \
             ID`. You may still need other commits",
            names.join(", ")
        );
        let why = shorten(&self.why, NOTE_CHARS_MAX.saturating_sub(advice.len()), "");
        format!("{why}{advice}")
    }
}

impl Origins {
    /// Returns the tasks whose changes the head has and `tip` lacks, apart from `kept` commits.
    #[boxed]
    pub(crate) async fn lost_tasks(
        &self,
        repo: &RepoId,
        target: &Target,
        tip: &CommitId,
        kept: Vec<CommitId>,
    ) -> Result<Vec<(TaskId, CommitId)>, RepoError> {
        let mut tasks = self.context.cluster.read_local(|it| landed(it, repo, &target.branch))?;
        if tasks.is_empty() {
            return Ok(tasks);
        }
        let commits: BTreeSet<_> = tasks.iter().map(|(_, commit)| commit.clone()).collect();
        let replica = self.replicas.open(repo).await?;
        let owner = self.replicas.owner_clone(repo).await?;
        let head = target.head.commit.clone();
        let tip = tip.clone();
        let find = move || lost_commits(&owner, &replica, [&head, &tip], &commits, &kept);
        let lost = blocking(&self.context.jobs, find).await?;
        tasks.retain(|(_, commit)| lost.contains(commit));
        Ok(tasks)
    }

    /// Moves a head, and rescues the old one. Tasks that do not fit the log entry follow in others.
    #[boxed]
    pub(crate) async fn record_rescue(
        &self,
        mut follow: Follow,
        rescue: Option<Rescue>,
    ) -> Result<(), RepoError> {
        follow.rescue = rescue.as_ref().map(Rescue::problem);
        let ids: Vec<_> = rescue.iter().flat_map(|it| &it.tasks).map(|(id, _)| *id).collect();
        let mut parts = ids.chunks(BATCH_MAX);
        if follow.accepted.is_empty() {
            follow.dropped = parts.next().map(<[TaskId]>::to_vec);
        }
        let repo = follow.repo.clone();
        let branch = follow.branch.clone();
        self.record_move(follow).await?;
        for part in parts {
            let unmoved = staying(&repo, &self.target(&repo, &branch)?);
            self.record_move(Follow { dropped: Some(part.to_vec()), ..unmoved }).await?;
        }
        Ok(())
    }
}

/// Returns the tasks that have landed on a branch, with their commits.
fn landed(state: &dyn Read, repo: &RepoId, branch: &str) -> Result<Vec<(TaskId, CommitId)>, Fault> {
    let own = repos::repository(state, repo)?.and_then(|it| it.target).map(|it| it.branch);
    let mut found = Vec::new();
    for task in repos::tasks_of(state, repo) {
        let task = task?;
        let id = task.id;
        let work = task.workflow.filter(|work| work.branch().or(own.as_deref()) == Some(branch));
        found.extend(work.and_then(|work| work.code?.landed).map(|commit| (id, commit)));
    }
    Ok(found)
}
