//! Records why a repository's forge cannot be used, as one Inbox item.
//!
//! Each machine has its own login, so only the machine that a problem names may end it, for as long
//! as that machine is online.

use std::collections::BTreeMap;
use std::sync::Mutex;

use nexus_domain::command::presence::NodeState;
use nexus_domain::command::repos::RepoCommand;
use nexus_domain::repos::Repository;
use nexus_domain::{Cause, Fault, NodeId, Problem, Read, RepoId, conversations};
use nexus_node_core::machines::Machines;
use nexus_raft::Cluster;
use nexus_rt::{Timings, lock};
use tokio::time::Instant;

use crate::error::RepoError;
use crate::forges::ForgeError;
use crate::log::{propose, repository};

/// The number of poll intervals for which a failure that may end by itself is not reported.
const QUIET_POLLS: u32 = 4;

/// A use of the forge. One may fail while the other works.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Use {
    Publishing,
    Polling,
}

/// A series of failed calls.
#[derive(Debug)]
struct Failure {
    since: Instant,
    /// The error, once people are to see it.
    problem: Option<Problem>,
}

/// This machine's failing calls of forges.
#[derive(Debug)]
pub(super) struct Problems {
    cluster: Cluster,
    failures: Mutex<BTreeMap<RepoId, BTreeMap<Use, Failure>>>,
}

impl Problems {
    pub(super) fn new(cluster: &Cluster) -> Self {
        Self { cluster: cluster.clone(), failures: Mutex::default() }
    }

    /// Notes the outcome of a call, and updates the repository's problem.
    pub(super) async fn record(&self, repo: &RepoId, of: Use, error: Option<&ForgeError>) {
        let result = match self.change(repo, of, error) {
            Ok(Some(command)) => propose(&self.cluster, command).await,
            other => other.map(drop),
        };
        if let Err(error) = result {
            tracing::debug!(%repo, %error, "cannot record the state of the forge");
        }
    }

    fn change(
        &self,
        repo: &RepoId,
        activity: Use,
        error: Option<&ForgeError>,
    ) -> Result<Option<RepoCommand>, RepoError> {
        let cluster = &self.cluster;
        let node = self.cluster.node();
        let found = repository(cluster, repo)?;
        let reporter = cluster.read_local(|view| reporter(view, &found))?;
        let machines = cluster.read_local(|view| Machines::load(view))?;
        let mut failures = lock(&self.failures);
        let failures = failures.entry(repo.clone()).or_default();
        if found.targets().iter().all(|target| target.queue.is_empty()) {
            failures.remove(&Use::Publishing);
        }
        if let Some(error) = error {
            let new = Failure { since: Instant::now(), problem: None };
            let failure = failures.entry(activity).or_insert(new);
            let has_lasted = failure.since.elapsed() >= Timings::get().forge_poll * QUIET_POLLS;
            // The words of a network error change from call to call, so the first ones stay.
            if matches!(error, ForgeError::Unknown(_) | ForgeError::Login(_))
                || (has_lasted && failure.problem.is_none())
            {
                let is_login = matches!(error, ForgeError::Login(_));
                let text = format!("{}{error}", prefix(&machines, node));
                let cause = Cause::Forge { node: Some(node), is_login };
                failure.problem = Some(Problem::new(cause, text));
            }
        } else {
            failures.remove(&activity);
        }
        let problem = failures.values().find_map(|failure| failure.problem.clone());
        let is_due = (problem.is_some() || failures.is_empty())
            && problem != found.forge_problem
            && reporter.is_none_or(|reporter| reporter == node);
        Ok(is_due.then(|| RepoCommand::SetStuck { repo: repo.clone(), branch: None, problem }))
    }
}

/// Returns the start of a machine's problem.
fn prefix(machines: &Machines, node: NodeId) -> String {
    format!("{} cannot open or follow pull requests: ", machines.name(node))
}

/// Returns the machine that has recorded a repository's problem, if it is online.
pub(super) fn reporter(state: &dyn Read, repo: &Repository) -> Result<Option<NodeId>, Fault> {
    let Some(problem) = &repo.forge_problem else { return Ok(None) };
    let Some(Cause::Forge { node: reporter, .. }) = problem.cause() else { return Ok(None) };
    let online = online_mergers(state, &repo.id)?;
    Ok(reporter.filter(|node| online.contains(node)))
}

/// Returns the online machines that may merge a repository's tasks.
pub(super) fn online_mergers(state: &dyn Read, repo: &RepoId) -> Result<Vec<NodeId>, Fault> {
    let mut found = nexus_domain::repos::origin_followers(state, repo)?;
    let nodes = conversations::nodes(state)?;
    found.retain(|node| nodes.iter().all(|it| it.node != *node || it.state == NodeState::Up));
    Ok(found)
}
