//! Repeats the check of a head that holds tasks, because its failure may have been an outage.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use futures::FutureExt as _;
use nexus_domain::command::presence::NodeState;
use nexus_domain::command::repos::{RepoCommand, Report};
use nexus_domain::conversations::node_state;
use nexus_domain::tasks::{self, Hold};
use nexus_domain::{CommitId, Epoch, Event, Fault, NodeId, Read, RepoId, TaskId};
use nexus_rt::lock;
use tokio::time::{Instant, sleep};

use super::Checks;
use super::runner::Mode;
use crate::error::RepoError;
use crate::jobs::run_due;
use crate::log::{mergers, propose, target_of};

/// The bounds of the interval between two checks, which is half of the wait so far.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const RETRY_INTERVAL_MAX: Duration = Duration::from_secs(30 * 60);
/// The number of times that one head releases a task. A head that passes does not help a task
/// whose base fails because of a dependency.
const RELEASES_MAX: u32 = 3;

/// A repository, a target branch, and the head on which the check has failed.
type RedHead = (RepoId, Option<String>, CommitId);
/// The number of releases of each task on each head.
type Releases = Mutex<BTreeMap<(TaskId, CommitId), u32>>;

impl Checks {
    /// Resumes the tasks that are held on a red head once it passes. Never returns.
    pub(crate) async fn retry_red_bases(&self) {
        let releases = &Releases::default();
        let due = || -> Vec<_> {
            let heads = self.held_here(releases).into_keys();
            heads.map(|it| (it.clone(), self.retry_while_held(it, releases).boxed())).collect()
        };
        let is_relevant = |event: &Event| matches!(event, Event::Repo { .. } | Event::Task { .. });
        run_due(self.context.cluster.background_hints(), is_relevant, due).await;
    }

    async fn retry_while_held(&self, head: RedHead, releases: &Releases) {
        let since = Instant::now();
        while self.held_here(releases).contains_key(&head) {
            sleep((since.elapsed() / 2).clamp(RETRY_INTERVAL, RETRY_INTERVAL_MAX)).await;
            if let Err(error) = self.retry_head(&head, releases).boxed().await {
                tracing::debug!(repo = %head.0, %error, "cannot check a red head again");
            }
        }
    }

    async fn retry_head(&self, head: &RedHead, releases: &Releases) -> Result<(), RepoError> {
        let cluster = &self.context.cluster;
        let (repo, branch, commit) = head;
        let held = || self.held_here(releases).remove(head).unwrap_or_default();
        if held().is_empty() {
            return Ok(());
        }
        let slot = self.pool(repo).for_task().await;
        let target = target_of(cluster, repo, branch.as_deref())?;
        let runner = self.runner(repo, &target, &slot, None).await?;
        let check = runner.run(commit, Mode::Again).boxed().await?;
        if !check.passed() {
            return Ok(());
        }
        for (task, epoch) in held() {
            let report = Report::Checked { check: Some(check.clone()) };
            propose(
                cluster,
                RepoCommand::Report { task, epoch, tokens: None, millis: None, report },
            )
            .await?;
            *lock(releases).entry((task, commit.clone())).or_default() += 1;
        }
        Ok(())
    }

    /// Returns the red heads, each with the tasks that this machine releases. A head without such
    /// tasks stays listed, because another machine may go offline.
    fn held_here(&self, releases: &Releases) -> BTreeMap<RedHead, Vec<(TaskId, Epoch)>> {
        let cluster = &self.context.cluster;
        let releases = lock(releases);
        let found = cluster.read_local(|view| {
            let mut found = BTreeMap::<RedHead, Vec<_>>::new();
            for task in tasks::held(view) {
                let task = task?;
                let Some(work) = &task.workflow else { continue };
                let Some((repo, Hold::RedBase(commit))) = work.repo().zip(work.hold()) else {
                    continue;
                };
                let head = (repo.clone(), work.branch().map(str::to_owned), commit.clone());
                let count = releases.get(&(task.id, commit.clone())).copied().unwrap_or(0);
                let own = work.started.as_ref().map(|started| started.node);
                let is_due =
                    count < RELEASES_MAX && checker(view, repo, own)? == Some(cluster.node());
                found.entry(head).or_default().extend(is_due.then_some((task.id, work.epoch)));
            }
            Ok(found)
        });
        found.unwrap_or_default()
    }
}

/// Returns the machine that repeats the check: if possible the task's own, where the task resumes.
fn checker(state: &dyn Read, repo: &RepoId, own: Option<NodeId>) -> Result<Option<NodeId>, Fault> {
    let mut nodes = mergers(state, repo)?;
    nodes.sort_by_key(|node| Some(*node) != own);
    for node in nodes {
        if node_state(state, node)? == NodeState::Up {
            return Ok(Some(node));
        }
    }
    Ok(None)
}
