//! The gate that every agent and every command of a repository passes just before it starts.
//!
//! It decides from this machine's own settings whether the work is confined, never from the log.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use nexus_agents::Executor;
use nexus_agents::repos::Isolation;
use nexus_contract::agents::AgentKind;
use nexus_contract::repos::WorkerRules;
use nexus_domain::command::consent::Subject;
use nexus_domain::repos::Target;
use nexus_domain::{RepoId, TaskId, profiles, tasks};
use nexus_raft::Cluster;
use tokio::sync::watch;

use crate::consent::{head_subject, require, require_head};
use crate::containers::Containers;
use crate::environments::{Environments, Local};
use crate::error::RepoError;
use crate::log::{repository, target_of};

/// The file that lists the ignored files, such as `.env`, which workspaces get from the clone.
const INCLUDE_FILE: &str = ".worktreeinclude";

/// Refuses work to which this machine's owner has not consented.
#[derive(Debug)]
pub struct ConsentGate {
    cluster: Cluster,
    containers: Arc<Containers>,
    environments: Arc<Environments>,
    /// The target branches whose heads were refused, about which the owner has to be asked.
    pub(crate) refused_heads: watch::Sender<BTreeSet<(RepoId, String)>>,
}

/// The consent to a target branch at the time when commands were read from it.
#[derive(Debug)]
pub struct Admission<'a> {
    gate: &'a ConsentGate,
    repo: &'a RepoId,
    target: &'a Target,
    /// True if the head's code was allowed to run without confinement.
    pub(crate) has_head: bool,
}

impl ConsentGate {
    pub(crate) fn new(
        cluster: &Cluster,
        containers: &Arc<Containers>,
        environments: &Arc<Environments>,
    ) -> Arc<Self> {
        Arc::new(Self {
            cluster: cluster.clone(),
            containers: Arc::clone(containers),
            environments: Arc::clone(environments),
            refused_heads: watch::channel(BTreeSet::new()).0,
        })
    }

    /// Begins work on a target branch that was just read from the log.
    ///
    /// # Errors
    /// [`RepoError::NeedsConsent`] if the settings lack consent, or the head does and this machine
    /// is not confined.
    pub fn admit<'a>(
        &'a self,
        repo: &'a RepoId,
        target: &'a Target,
    ) -> Result<Admission<'a>, RepoError> {
        let has_head = self.has_head(repo, &target.branch);
        let admission = Admission { gate: self, repo, target, has_head };
        admission.require_all(&[], self.is_confined(repo)).map(|()| admission)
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

    /// Requires consent for a task's agent or commit hooks. `repo` is `None` for an offer, and
    /// `image` is that of a profile.
    ///
    /// # Errors
    /// [`RepoError::NeedsConsent`] if the task or the settings lack consent.
    pub fn require_task(
        &self,
        repo: Option<&RepoId>,
        task: TaskId,
        agent: &str,
        image: Option<&str>,
    ) -> Result<(), RepoError> {
        let subject = Subject::Task(task);
        let unconfined = require(&self.cluster, &subject, false);
        let Some(repo) = repo else { return unconfined };
        if unconfined.is_err() {
            let is_confined =
                self.is_confined(repo) && self.confines(repo, image, &[agent]).unwrap_or(false);
            self.require(&subject, is_confined)?;
        }
        require(&self.cluster, &Subject::Settings(repo.clone()), false)
    }

    /// Returns whether the current head of a target branch may run without confinement.
    pub(crate) fn has_head(&self, repo: &RepoId, branch: &str) -> bool {
        let subject = head_subject(&self.cluster, repo, branch);
        subject.and_then(|subject| require(&self.cluster, &subject, false)).is_ok()
    }

    /// Returns whether the last trial was left unfinished for lack of a consent that exists now, or
    /// has missed something that a new head may not need.
    pub(crate) fn is_trial_due(&self, repo: &RepoId) -> Result<bool, RepoError> {
        let local = self.environments.read(repo)?;
        let target = || target_of(&self.cluster, repo, None);
        let blocked =
            local.baseline.filter(|(_, it)| !it.missing_rules.is_empty() || it.hook_stops_tasks);
        if let Some(failed) = blocked.and_then(|(_, it)| it.result) {
            return Ok(failed.commit != target()?.head.commit.0);
        }
        Ok(local.trial_lacked_consent && self.has_head(repo, &target()?.branch))
    }

    /// Returns whether all of a repository's work runs in a sandbox or a container, and without
    /// credentials. Settings that cannot be read confine nothing.
    pub fn is_confined(&self, repo: &RepoId) -> bool {
        self.confines_all(repo).unwrap_or(false)
    }

    fn confines_all(&self, repo: &RepoId) -> Result<bool, RepoError> {
        let row = repository(&self.cluster, repo)?;
        let node = self.cluster.node();
        if row.holder(node).is_none_or(|it| Path::new(&it.folder).join(INCLUDE_FILE).exists()) {
            return Ok(false);
        }
        let configs = self.cluster.read_local(|view| tasks::worker_configs(view))?;
        let mut agents = Vec::new();
        if let Some(offer) = configs.get(&node).and_then(|config| config.offer_in(repo)) {
            agents.push(offer.agent.as_str());
            agents.extend(offer.other_agents.iter().map(String::as_str));
        }
        // Any task may name a profile, whose image replaces the sandbox.
        for profile in self.cluster.read_local(|view| profiles::all(view))? {
            let image = profile.settings.image.as_deref();
            let agent = &*profile.settings.agent;
            if image.is_some() && !self.confines(repo, image, &[agent])? {
                return Ok(false);
            }
        }
        self.confines(repo, None, &agents)
    }

    fn confines(
        &self,
        repo: &RepoId,
        image: Option<&str>,
        agents: &[&str],
    ) -> Result<bool, RepoError> {
        // A name that is no agent's belongs to an added model. A container gets its API key.
        let mut kinds = agents.iter().map(|name| name.parse::<AgentKind>().ok());
        Ok(match self.environments.isolation(repo, image)? {
            Isolation::Host => false,
            Isolation::Sandbox => {
                kinds.flatten().all(nexus_vendors::takes_sandbox)
                    && sandbox_confines(&self.environments.read(repo)?)
            }
            Isolation::Container { .. } => {
                kinds.all(|kind| kind.is_some()) && !self.containers.rules()?.exposes_credentials()
            }
        })
    }

    /// Applies the rule. After a refusal, the log may need to learn of this machine's exposure.
    fn require(&self, subject: &Subject, is_confined: bool) -> Result<(), RepoError> {
        require(&self.cluster, subject, is_confined)
            .inspect_err(|_| self.environments.exposure_changed.notify_one())
    }
}

impl Admission<'_> {
    /// Requires consent to run the target's commands in a place, with the code of these tasks.
    ///
    /// # Errors
    /// [`RepoError::NeedsConsent`], or [`RepoError::Conflict`] if the head was replaced before it
    /// had consent. [`RepoError::Unavailable`] for the host, if the owner has not chosen it.
    pub fn require(&self, tasks: &[TaskId], executor: &Executor) -> Result<(), RepoError> {
        let is_isolated = match executor {
            Executor::Host { .. } => {
                self.gate.environments.require_place_for_checks(self.repo)?;
                false
            }
            Executor::Sandbox(_) => true,
            Executor::Container(_) => !self.gate.containers.rules()?.exposes_credentials(),
        };
        self.require_all(tasks, is_isolated && self.gate.is_confined(self.repo))
    }

    /// Requires consent to push the head's commits to origin.
    pub(crate) fn require_push(&self) -> Result<(), RepoError> {
        self.require_all(&[], false)
    }

    fn require_all(&self, tasks: &[TaskId], is_confined: bool) -> Result<(), RepoError> {
        let Self { gate, repo, target, has_head } = *self;
        require(&gate.cluster, &Subject::Settings(repo.clone()), false)?;
        tasks.iter().try_for_each(|task| gate.require(&Subject::Task(*task), is_confined))?;
        if is_confined {
            return Ok(());
        }
        let head = head_subject(&gate.cluster, repo, &target.branch)?;
        gate.require(&head, false).inspect_err(|_| {
            let key = (repo.clone(), target.branch.clone());
            gate.refused_heads.send_if_modified(|all| all.insert(key));
        })?;
        if has_head { Ok(()) } else { require_head(&gate.cluster, repo, target) }
    }
}

/// Returns whether all commands stay in the sandbox, and get nothing that may be a credential.
fn sandbox_confines(local: &Local) -> bool {
    let WorkerRules { paths, variables, mcp_servers, hosts: _, commands: _ } = &local.allow;
    [paths, variables, mcp_servers].iter().all(|list| list.is_empty())
        && local.baseline.as_ref().is_none_or(|(_, it)| it.failed_in_sandbox.is_none())
}

#[cfg(test)]
mod tests {
    use nexus_contract::board::Check;
    use nexus_contract::repos::Baseline;

    use super::*;

    #[test]
    fn sandbox_with_credentials_or_a_check_on_the_host_is_not_confined() {
        let confines = |change: fn(&mut Local)| {
            let mut local = Local::default();
            change(&mut local);
            sandbox_confines(&local)
        };
        assert!(confines(|it| it.allow.hosts.push("example.com".into())));
        assert!(!confines(|it| it.allow.variables.push("NPM_TOKEN".into())));
        assert!(!confines(|it| it.allow.paths.push("/home/anna/.npmrc".into())));
        assert!(!confines(|it| it.allow.mcp_servers.push("github".into())));
        assert!(!confines(|it| {
            let failed_in_sandbox = Some(Check::default());
            it.baseline =
                Some(([None, None], Baseline { failed_in_sandbox, ..Baseline::default() }));
        }));
    }
}
