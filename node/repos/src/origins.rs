//! Keeps the cluster's branch in step with origin, the remote of the owner's clone.
//!
//! The head only ever moves forward: it fast-forwards to origin's tip, or merges it and passes the
//! check. Anything else is recorded as the repository's problem, and changes nothing. `fetches`
//! reads origin, `relation` compares it with the head, and `upkeep` pushes to it.

mod fetches;
mod relation;
mod upkeep;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use fetches::{Fetched, Fetches};
use nexus_domain::command::repos::{LandMode, RepoCommand};
use nexus_domain::limits::team::NOTE_CHARS_MAX;
use nexus_domain::repos::Target;
use nexus_domain::{CommitId, RepoId};
use nexus_node_core::Context;
use nexus_node_format::tasks::short_commit;
use nexus_rt::{boxed, lock};
use relation::Relation;
pub(crate) use upkeep::is_push_due;

use crate::checks::{Checks, Commands, Trial};
use crate::error::{RepoError, blocking};
use crate::log::{mergers, propose, repository, target};
use crate::replicas::Replicas;
use crate::text::{clipped, git_command};

/// The time for which a new workspace waits for origin.
const WORKSPACE_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for which a merge waits for origin. Commits that it misses are merged before the push.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of attempts while other machines keep moving the head.
const ATTEMPTS_MAX: u32 = 3;
/// The maximum number of conflicting files that a problem names.
const FILES_SHOWN_MAX: usize = 5;

/// Follows the origins of repositories, and pushes to them.
#[derive(Debug)]
pub struct Origins {
    context: Context,
    replicas: Arc<Replicas>,
    checks: Arc<Checks>,
    origins: Mutex<BTreeMap<RepoId, Arc<Origin>>>,
}

/// This machine's knowledge of one repository's origin.
#[derive(Debug, Default)]
struct Origin {
    fetches: Fetches,
    /// The last merge that failed. Locked while the head is being moved.
    failed_merge: tokio::sync::Mutex<Option<FailedMerge>>,
    /// The last problem that this machine recorded.
    recorded: Mutex<Option<String>>,
}

/// A merge of origin that is not repeated until one of its inputs changes.
#[derive(Debug)]
struct FailedMerge {
    /// The head, origin's tip and the commands.
    inputs: (CommitId, CommitId, Commands),
    problem: String,
}

impl Origins {
    pub(crate) fn new(
        context: &Context,
        replicas: &Arc<Replicas>,
        checks: &Arc<Checks>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            replicas: Arc::clone(replicas),
            checks: Arc::clone(checks),
            origins: Mutex::default(),
        })
    }

    /// Brings origin's new commits into the head. If the head may lack some, returns a note that
    /// says why. Does nothing without a target branch or an origin.
    #[boxed]
    pub async fn follow(&self, repo: &RepoId) -> Option<String> {
        if repository(&self.context.cluster, repo).is_ok_and(|repo| repo.target.is_none()) {
            return None;
        }
        let note = match Box::pin(self.try_follow(repo, WORKSPACE_TIMEOUT)).await {
            Ok(problem) => problem?,
            Err(error) => format!("origin's latest commits may be missing: {error}"),
        };
        Some(clipped(&note, NOTE_CHARS_MAX))
    }

    /// Like [`Self::follow`], but hardly waits for a slow origin.
    pub(crate) async fn follow_briefly(&self, repo: &RepoId) {
        if let Err(error) = self.try_follow(repo, QUEUE_TIMEOUT).await {
            tracing::debug!(%repo, %error, "merging without origin's latest commits");
        }
    }

    /// Follows origin, and returns the problem that prevents it, if any.
    async fn try_follow(
        &self,
        repo: &RepoId,
        timeout: Duration,
    ) -> Result<Option<String>, RepoError> {
        let origin = self.origin(repo);
        let Fetched { recorded_tip, tip } = self.fetch(repo, &origin, timeout).await?;
        let Some(tip) = tip else { return self.forget_problem(repo, &origin).await.map(|()| None) };
        let mut failed_merge = origin.failed_merge.lock().await;
        let mut attempts = 1;
        let problem = loop {
            let advance = self.advance(repo, &tip, recorded_tip.as_ref(), &mut failed_merge);
            match Box::pin(advance).await {
                Err(RepoError::Conflict(_)) if attempts < ATTEMPTS_MAX => attempts += 1,
                result => break result?,
            }
        };
        let now = target(&self.context.cluster, repo)?;
        if now.origin_tip != recorded_tip && now.origin_tip.as_ref() != Some(&tip) {
            // Another machine has seen origin since this fetch began.
            return Ok(problem);
        }
        if problem.is_some() {
            self.record(repo, None, problem.clone()).await?;
        } else {
            // While a push is due, only that push can show that a problem is over.
            let is_push_due = now.settings.land == LandMode::Push && now.head.commit != tip;
            self.record(repo, Some(tip), now.problem.filter(|_| is_push_due)).await?;
        }
        Ok(problem)
    }

    /// Fetches origin's branch into the replica.
    async fn fetch(
        &self,
        repo: &RepoId,
        origin: &Origin,
        timeout: Duration,
    ) -> Result<Fetched, RepoError> {
        let replica = self.replicas.open(repo).await?.until(self.context.jobs.token());
        let owner = self.replicas.owner_clone(repo).await?;
        let (cluster, repo) = (self.context.cluster.clone(), repo.to_owned());
        let fetch = move || {
            let Target { branch, origin_tip, .. } = target(&cluster, &repo)?;
            Ok(Fetched { recorded_tip: origin_tip, tip: owner.fetch_origin(&replica, &branch)? })
        };
        origin.fetches.fetch(&self.context.jobs, timeout, fetch).await
    }

    /// Makes the head contain origin's tip, or returns the problem that prevents it.
    async fn advance(
        &self,
        repo: &RepoId,
        tip: &CommitId,
        recorded_tip: Option<&CommitId>,
        failed_merge: &mut Option<FailedMerge>,
    ) -> Result<Option<String>, RepoError> {
        let Target { branch, head, .. } = target(&self.context.cluster, repo)?;
        if head.commit == *tip {
            return Ok(None);
        }
        self.replicas.fetch_stored(repo, &head).await?;
        let replica = self.replicas.open(repo).await?;
        let (ours, theirs) = (head.commit.clone(), tip.to_owned());
        let recorded_tip = recorded_tip.cloned();
        let compare = move || Relation::of(&replica, &ours, &theirs, recorded_tip.as_ref());
        match blocking(&self.context.jobs, compare).await? {
            Relation::Contained => Ok(None),
            Relation::Ahead => self.move_head(repo, head.commit, tip).await.map(|()| None),
            Relation::Diverged => self.merge(repo, tip, failed_merge).await,
            Relation::Rewritten => Ok(Some(format!(
                "the history of origin/{branch} was rewritten (it is at {}), and nexus never \
                 forces a branch. To keep both histories, run {}, merge origin/{branch}, and push \
                 to nexus and to origin. To keep only origin's, run `nexus repo remove` on every \
                 machine, and add the repository again",
                short_commit(tip),
                git_command("pull", &branch)
            ))),
        }
    }

    async fn merge(
        &self,
        repo: &RepoId,
        tip: &CommitId,
        failed_merge: &mut Option<FailedMerge>,
    ) -> Result<Option<String>, RepoError> {
        let slot = self.checks.queue_slot(repo).await;
        let target = target(&self.context.cluster, repo)?;
        let commands = self.checks.commands_at(repo, &target).await?;
        let (branch, head) = (&target.branch, &target.head.commit);
        let inputs = (head.to_owned(), tip.to_owned(), commands);
        if let Some(failed) = failed_merge.as_ref().filter(|failed| failed.inputs == inputs) {
            return Ok(Some(failed.problem.clone()));
        }
        if self.checks.is_ancestor(repo, tip, head).await? {
            return Ok(None);
        }
        let message = format!("Merge origin/{branch} into {branch}");
        let trial =
            self.checks.try_merge(repo, &slot, [head, tip], &message, (&inputs.2, None)).await?;
        let cause = match trial {
            Trial::Passed { commit, .. } => {
                return self.move_head(repo, head.to_owned(), &commit).await.map(|()| None);
            }
            Trial::Conflict(files) => {
                let shown = files.get(..FILES_SHOWN_MAX).unwrap_or(&files).join(", ");
                let more = if files.len() > FILES_SHOWN_MAX { " and more" } else { "" };
                format!("it conflicts with the cluster's branch in {shown}{more}")
            }
            Trial::Failed(check) => format!("`{}` fails on the result", check.command),
        };
        let problem = format!(
            "cannot merge origin/{branch} (at {}), because {cause}: in a clone, run {}, merge \
             origin/{branch}, fix the result, and run {}",
            short_commit(tip),
            git_command("pull", branch),
            git_command("push", branch)
        );
        *failed_merge = Some(FailedMerge { inputs, problem: problem.clone() });
        Ok(Some(problem))
    }

    async fn move_head(
        &self,
        repo: &RepoId,
        from: CommitId,
        commit: &CommitId,
    ) -> Result<(), RepoError> {
        let to = self.replicas.publish(repo, commit, None).await?;
        propose(&self.context.cluster, RepoCommand::MoveHead { repo: repo.clone(), from, to }).await
    }

    /// Clears the problem of an origin that is gone. Another machine's clone may still have that
    /// origin, so the problem must be this machine's own.
    async fn forget_problem(&self, repo: &RepoId, origin: &Origin) -> Result<(), RepoError> {
        let cluster = &self.context.cluster;
        let now = target(cluster, repo)?;
        if now.problem.is_none() || now.settings.land == LandMode::Push {
            return Ok(());
        }
        let is_own = *lock(&origin.recorded) == now.problem;
        if is_own || cluster.read_local(|view| mergers(view, repo))? == [cluster.node()] {
            self.record(repo, None, None).await?;
        }
        Ok(())
    }

    /// Writes origin's state to the log, unless the log already has it.
    async fn record(
        &self,
        repo: &RepoId,
        tip: Option<CommitId>,
        problem: Option<String>,
    ) -> Result<(), RepoError> {
        let now = target(&self.context.cluster, repo)?;
        let problem = problem.map(|problem| clipped(&problem, NOTE_CHARS_MAX));
        let tip = tip.filter(|tip| now.origin_tip.as_ref() != Some(tip));
        if now.problem != problem {
            lock(&self.origin(repo).recorded).clone_from(&problem);
        } else if tip.is_none() {
            return Ok(());
        }
        let command = RepoCommand::SetOrigin { repo: repo.to_owned(), tip, problem };
        propose(&self.context.cluster, command).await
    }

    fn origin(&self, repo: &RepoId) -> Arc<Origin> {
        Arc::clone(lock(&self.origins).entry(repo.to_owned()).or_default())
    }
}
