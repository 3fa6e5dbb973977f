//! The job that keeps this machine's replicas up to date with the log.
//!
//! Every holder fetches every commit that the log names. So a commit that was stored while no other
//! holder was up gets its second copy as soon as one returns. After the first pass, the job looks
//! only at the tasks that events name, and it does nothing while there are no events.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_agents::repos::Replica;
use nexus_domain::{CommitId, Event, RepoId, TaskId, clock, repos, tasks};
use nexus_raft::Hint;
use nexus_rt::{Backoff, boxed, lock};
use tokio::sync::Notify;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{Instant, sleep, sleep_until};

use super::Replicas;
use super::plan::{Drops, Plan, Scope, code_in, drops_of};
use super::sessions::Reader;
use crate::error::{RepoError, blocking};
use crate::log::{repository, wait_for_event};

/// The first delay before a failed pass is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The longest delay. A machine that returns ends it early.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(300);
/// The time from a change to the maintenance that it may make necessary.
const MAINTENANCE_DELAY: Duration = Duration::from_secs(10);
/// The pause after maintenance has failed.
const MAINTENANCE_RETRY_DELAY: Duration = Duration::from_secs(600);

/// The facts that concern the refs of all tasks: a machine's permissions, and dropped commits.
pub(super) type Basis = (Reader, Drops);

/// The reason for the next pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wake {
    /// Refs may have moved.
    Change,
    /// The commits that were unavailable may be available.
    Retry,
}

impl Replicas {
    /// Keeps the replicas of the repositories that this machine holds up to date. Never returns.
    #[boxed]
    pub async fn run(&self) {
        let follow = Box::pin(self.follow_held());
        let facts = Box::pin(self.keep_clone_facts());
        futures::future::join3(follow, facts, self.keep_witness_copies()).await;
    }

    async fn follow_held(&self) {
        let mut hints = self.context.cluster.background_hints();
        let mut followed = BTreeSet::new();
        let mut followers = FuturesUnordered::new();
        loop {
            for repo in self.held() {
                if followed.insert(repo.clone()) {
                    followers.push(self.keep_up(repo));
                }
            }
            tokio::select! {
                () = wait_for_event(&mut hints, |event| matches!(event, Event::Repo { .. })) => {}
                Some(repo) = followers.next() => {
                    followed.remove(&repo);
                }
            }
        }
    }

    /// Brings a replica up to date with all writes that were acknowledged before this call; without
    /// a quorum, with the local state. This machine need not hold the repository.
    ///
    /// # Errors
    /// If the head of the target branch is unavailable. A task's branch whose commit is unavailable
    /// only stays as it is.
    #[boxed]
    pub async fn sync(&self, repo: &RepoId) -> Result<(), RepoError> {
        self.sync_since(repo, None).await
    }

    /// Like [`Self::sync`], but leaves out the finished tasks that have not changed since the last
    /// call of either.
    #[boxed]
    pub(crate) async fn catch_up(&self, repo: &RepoId) -> Result<(), RepoError> {
        let last = lock(&self.locks(repo).caught_up).clone();
        self.sync_since(repo, last).await
    }

    async fn sync_since(&self, repo: &RepoId, last: Option<(u64, Basis)>) -> Result<(), RepoError> {
        let cluster = &self.context.cluster;
        cluster.read(|_| Ok(())).await?;
        let now = cluster.read_local(|view| clock::clock(view))?.at;
        let basis = self.basis(repo)?;

        let mut scope = Scope::all();
        if let Some((since, _)) = last.filter(|(_, known)| *known == basis) {
            let changed = cluster.read_local(|view| tasks::changed_since(view, since))?;
            let tasks = changed.into_iter().filter(|id| self.concerns(*id, repo)).collect();
            scope = Scope { has_all_tasks: false, tasks };
        }
        if self.reconcile(repo, scope).await?.is_none() {
            *lock(&self.locks(repo).caught_up) = Some((now, basis));
        }
        Ok(())
    }

    fn basis(&self, repo: &RepoId) -> Result<Basis, RepoError> {
        let cluster = &self.context.cluster;
        let drops = drops_of(&repository(cluster, repo)?);
        Ok((self.reader(repo, cluster.node())?, drops))
    }

    fn held(&self) -> Vec<RepoId> {
        let cluster = &self.context.cluster;
        let rows = cluster.read_local(|view| repos::all(view)).unwrap_or_default().into_iter();
        rows.filter(|row| row.holder(cluster.node()).is_some()).map(|row| row.id).collect()
    }

    /// Follows and maintains a repository until this machine stops holding it; returns its id.
    async fn keep_up(&self, repo: RepoId) -> RepoId {
        let changed = Notify::new();
        tokio::select! {
            () = self.follow(&repo, &changed) => {}
            () = self.maintain(&repo, &changed) => {}
        }
        repo
    }

    async fn follow(&self, repo: &RepoId, changed: &Notify) {
        let mut hints = self.context.cluster.background_hints();
        let mut backoff = Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX);
        let mut scope = Scope::all();
        // Failed tasks wait here, so that events of other tasks do not repeat their transfers.
        let mut retry: Option<(Instant, Scope)> = None;
        let mut is_reported = false;
        let mut basis = None;
        while self.held().iter().any(|held| held == repo) {
            // A grant or a revocation can change the session refs of any task, and deleting a
            // rescued head can hide its branch.
            let current = self.basis(repo).ok();
            scope.has_all_tasks |= current != basis;
            basis = current;

            let outcome = self.reconcile(repo, scope.clone()).await;
            changed.notify_one();
            let compared = std::mem::take(&mut scope);
            if let Some(error) = outcome.unwrap_or_else(Some) {
                if !std::mem::replace(&mut is_reported, true) {
                    tracing::warn!(%repo, "the replica is behind the log, retrying: {error}");
                }
                let first = || (Instant::now() + backoff.next(), Scope::default());
                retry.get_or_insert_with(first).1.add(compared);
            } else if retry.is_none() {
                backoff.reset();
                is_reported = false;
            }
            let due = retry.as_ref().map(|(due, _)| *due);
            let reader = basis.as_ref().map(|(reader, _)| reader);
            let change = self.next_change(repo, reader, &mut hints, &mut scope, due.is_some());
            let wake = tokio::select! {
                wake = change => wake,
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => Wake::Retry,
            };
            if wake == Wake::Retry
                && let Some((_, failed)) = retry.take()
            {
                scope.add(failed);
            }
        }
    }

    /// Waits for events that concern a repository, and adds their tasks to the scope.
    async fn next_change(
        &self,
        repo: &RepoId,
        reader: Option<&Reader>,
        hints: &mut Receiver<Hint>,
        scope: &mut Scope,
        has_failed: bool,
    ) -> Wake {
        let mut wake = None;
        loop {
            let events = match hints.recv().await {
                Ok(Hint::Applied { events, .. }) => events,
                Ok(Hint::Reset) | Err(RecvError::Lagged(_)) => {
                    *hints = hints.resubscribe();
                    scope.has_all_tasks = true;
                    return Wake::Retry;
                }
                // The node is stopping, and will cancel this future.
                Err(RecvError::Closed) => std::future::pending().await,
            };
            for event in events.iter() {
                if has_failed && matches!(event, Event::Members { .. }) {
                    wake = Some(Wake::Retry);
                } else if matches!(event, Event::Repo { id } if id == repo)
                    || (matches!(event, Event::Agents { .. })
                        && self.reader(repo, self.context.cluster.node()).ok().as_ref() != reader)
                {
                    wake.get_or_insert(Wake::Change);
                } else if let Event::Task { id } = event
                    && self.concerns(*id, repo)
                {
                    scope.tasks.insert(*id);
                    wake.get_or_insert(Wake::Change);
                }
            }
            // One pass covers all the events that arrived during the previous one.
            if let Some(wake) = wake
                && hints.is_empty()
            {
                return wake;
            }
        }
    }

    /// Returns whether a task belongs to a repository, or may have before it was deleted.
    fn concerns(&self, task: TaskId, repo: &RepoId) -> bool {
        let task = self.context.cluster.read_local(|view| tasks::task(view, task));
        task.ok().flatten().is_none_or(|task| code_in(task, repo).is_some())
    }

    /// Fetches the commits in a scope, and moves their refs. It fails if the head is unavailable,
    /// and returns the error for tasks' commits that are.
    async fn reconcile(&self, repo: &RepoId, scope: Scope) -> Result<Option<RepoError>, RepoError> {
        let mut tracked = self.locks(repo).sync.lock_owned().await;
        let Some(plan) = self.plan(repo, scope).await? else { return Ok(None) };
        let replica = self.open(repo).await?;
        self.adopt_relay_copy(repo)?;
        let failure = self.fetch_and_move_refs(repo, &replica, &plan).await?;

        // `git fetch nexus` waits for this pass, so the two do not compete for the clone's ref.
        if let Some((branch, head)) = &plan.refs.target
            && tracked.as_ref() != Some(head)
        {
            match self.update_clone(repo, replica, branch, head).await {
                Ok(()) => *tracked = Some(head.clone()),
                Err(error) => tracing::debug!(%repo, "cannot update the owner's clone: {error}"),
            }
        }
        Ok(failure)
    }

    /// Brings the target branch's head into the owner's clone. Merged work then exists outside the
    /// data folder.
    async fn update_clone(
        &self,
        repo: &RepoId,
        replica: Replica,
        branch: &str,
        head: &CommitId,
    ) -> Result<(), RepoError> {
        let clone = self.owner_clone(repo).await?;
        let branch = branch.to_owned();
        let head = head.clone();
        blocking(&self.context.jobs, move || clone.track(&replica, &branch, &head)).await
    }

    async fn fetch_and_move_refs(
        &self,
        repo: &RepoId,
        replica: &Replica,
        plan: &Plan,
    ) -> Result<Option<RepoError>, RepoError> {
        let mut missing = self.move_refs(replica, plan).await?;
        missing.retain(|commit| !plan.unserved.contains(commit));
        if missing.is_empty() {
            return Ok(None);
        }
        // The head travels alone, so that a task's commit cannot make it fail.
        let logged_head = plan.refs.target.as_ref().map(|(_, head)| head);
        let (head, others): (Vec<_>, Vec<_>) =
            missing.into_iter().partition(|commit| Some(commit) == logged_head);
        let head = self.fetch_planned(repo, plan, &head).await;
        let others = self.fetch_planned(repo, plan, &others).await;
        self.move_refs(replica, plan).await?;
        head.map(|()| others.err())
    }

    /// Moves and deletes refs as the local state says, without fetching a commit.
    pub(super) async fn move_all_refs(
        &self,
        repo: &RepoId,
        replica: &Replica,
    ) -> Result<(), RepoError> {
        let _syncing = self.locks(repo).sync.lock_owned().await;
        let Some(plan) = self.plan(repo, Scope::all()).await? else { return Ok(()) };
        self.move_refs(replica, &plan).await.map(drop)
    }

    async fn plan(&self, repo: &RepoId, scope: Scope) -> Result<Option<Plan>, RepoError> {
        let cluster = self.context.cluster.clone();
        let id = repo.to_owned();
        let reader = self.reader(repo, cluster.node())?;
        // A repository may have thousands of tasks.
        let read = move || cluster.read_local(|view| Plan::read(view, &id, &reader, &scope));
        let plan = self.context.jobs.blocking("repository refs", read).await;
        Ok(plan.map_err(|error| RepoError::Unavailable(error.to_string()))??)
    }

    async fn fetch_planned(
        &self,
        repo: &RepoId,
        plan: &Plan,
        commits: &[CommitId],
    ) -> Result<(), RepoError> {
        if commits.is_empty() {
            return Ok(());
        }
        let peers = self.peers(repo, &plan.copies_of(commits))?.online();
        self.fetch_from(repo, commits, &peers).await
    }

    /// Moves the refs whose commits are here, and returns the other commits.
    async fn move_refs(&self, replica: &Replica, plan: &Plan) -> Result<Vec<CommitId>, RepoError> {
        let replica = replica.clone();
        let refs = plan.refs.clone();
        blocking(&self.context.jobs, move || replica.follow(&refs)).await
    }

    /// Repacks a replica and collects its garbage after changes, if that is due. Never returns.
    async fn maintain(&self, repo: &RepoId, changed: &Notify) {
        loop {
            changed.notified().await;
            sleep(MAINTENANCE_DELAY).await;
            if let Err(error) = self.maintain_now(repo).await {
                tracing::warn!(%repo, "cannot repack the replica: {error}");
                sleep(MAINTENANCE_RETRY_DELAY).await;
            }
        }
    }

    async fn maintain_now(&self, repo: &RepoId) -> Result<(), RepoError> {
        let _only_one = self.maintenance.lock().await;
        let Some(replica) = Replica::existing(&self.folder(repo)?) else { return Ok(()) };
        let token = self.context.jobs.token().child_token();
        let _cancel = token.clone().drop_guard();
        let workspaces = self.context.data.join(tasks::WORKTREES);
        let now = self.context.clock.wall_millis() / 1000;
        blocking(&self.context.jobs, move || replica.until(token).maintain(&workspaces, now)).await
    }
}
