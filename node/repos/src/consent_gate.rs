//! The gate that every agent and every command of a repository passes just before it starts.

use std::collections::BTreeSet;
use std::sync::Arc;

use nexus_agents::Executor;
use nexus_domain::command::consent::Subject;
use nexus_domain::repos::Target;
use nexus_domain::{RepoId, TaskId};
use nexus_raft::Cluster;
use tokio::sync::watch;

use crate::consent::{head_subject, require};
use crate::environments::Environments;
use crate::error::RepoError;
use crate::log::{repository, target_of};

/// Refuses work to which this machine's owner has not consented.
#[derive(Debug)]
pub struct ConsentGate {
    cluster: Cluster,
    environments: Arc<Environments>,
    /// The target branches whose heads were refused, about which the owner has to be asked.
    pub(crate) refused_heads: watch::Sender<BTreeSet<(RepoId, String)>>,
}

/// A target branch whose settings and head had consent when commands were read from it.
#[derive(Debug)]
pub struct Admission<'a> {
    gate: &'a ConsentGate,
    repo: &'a RepoId,
    target: &'a Target,
}

impl ConsentGate {
    pub(crate) fn new(cluster: &Cluster, environments: &Arc<Environments>) -> Arc<Self> {
        Arc::new(Self {
            cluster: cluster.clone(),
            environments: Arc::clone(environments),
            refused_heads: watch::channel(BTreeSet::new()).0,
        })
    }

    /// Begins work on a target branch that was just read from the log.
    ///
    /// # Errors
    /// [`RepoError::NeedsConsent`] if the settings or the head lack consent.
    pub fn admit<'a>(
        &'a self,
        repo: &'a RepoId,
        target: &'a Target,
    ) -> Result<Admission<'a>, RepoError> {
        let admission = Admission { gate: self, repo, target };
        admission.require_all(&[]).map(|()| admission)
    }

    /// As [`Self::admit`], for the current state of a target branch.
    ///
    /// # Errors
    /// As [`Self::admit`]. A branch that is no target yet counts as the repository's own.
    pub fn require_target(&self, repo: &RepoId, branch: Option<&str>) -> Result<(), RepoError> {
        let row = repository(&self.cluster, repo)?;
        let target = row.target_for(branch).or(row.target);
        target.map_or(Ok(()), |target| self.admit(repo, &target).map(drop))
    }

    /// Requires consent for a task's agent or commit hooks. `repo` is `None` for an offer.
    ///
    /// # Errors
    /// [`RepoError::NeedsConsent`] if the task or the settings lack consent.
    pub fn require_task(&self, repo: Option<&RepoId>, task: TaskId) -> Result<(), RepoError> {
        require(&self.cluster, &Subject::Task(task))?;
        repo.map_or(Ok(()), |repo| require(&self.cluster, &Subject::Settings(repo.clone())))
    }

    /// Returns whether the current head of a target branch has consent.
    pub(crate) fn has_head(&self, repo: &RepoId, branch: &str) -> bool {
        let subject = head_subject(&self.cluster, repo, branch);
        subject.and_then(|subject| require(&self.cluster, &subject)).is_ok()
    }

    /// Returns whether the last trial has missed something that a new head may not need.
    pub(crate) fn is_trial_due(&self, repo: &RepoId) -> Result<bool, RepoError> {
        let local = self.environments.read(repo)?;
        let blocked =
            local.baseline.filter(|(_, it)| !it.missing_rules.is_empty() || it.hook_stops_tasks);
        let Some(failed) = blocked.and_then(|(_, it)| it.result) else { return Ok(false) };
        Ok(failed.commit != target_of(&self.cluster, repo, None)?.head.commit.0)
    }
}

impl Admission<'_> {
    /// Requires consent to run the target's commands in a place, with the code of these tasks.
    ///
    /// # Errors
    /// [`RepoError::NeedsConsent`]. [`RepoError::Unavailable`] for the host, if the owner has not
    /// chosen it.
    pub fn require(&self, tasks: &[TaskId], executor: &Executor) -> Result<(), RepoError> {
        if matches!(executor, Executor::Host { .. }) {
            self.gate.environments.require_place_for_checks(self.repo)?;
        }
        self.require_all(tasks)
    }

    /// Requires consent to push the head's commits to origin.
    pub(crate) fn require_push(&self) -> Result<(), RepoError> {
        self.require_all(&[])
    }

    fn require_all(&self, tasks: &[TaskId]) -> Result<(), RepoError> {
        let Self { gate, repo, target } = *self;
        require(&gate.cluster, &Subject::Settings(repo.clone()))?;
        tasks.iter().try_for_each(|task| require(&gate.cluster, &Subject::Task(*task)))?;

        let head = head_subject(&gate.cluster, repo, &target.branch)?;
        require(&gate.cluster, &head).inspect_err(|_| {
            let key = (repo.clone(), target.branch.clone());
            gate.refused_heads.send_if_modified(|all| all.insert(key));
        })
    }
}
