//! Recognizes the tasks in which an agent works out a repository's commands.
//!
//! They are ordinary tasks with one fixed criterion, so every release can store and show them.

use nexus_contract::CallerId as _;
use nexus_contract::repos::CONFIGURE_CRITERION;
use nexus_domain::tasks::{self, Stage, Task};
use nexus_domain::{RepoId, TaskId};
use nexus_raft::Cluster;

use crate::error::RepoError;
use crate::log::repository;

/// The stages in which such a task needs its worker.
const OPEN: [Stage; 4] = [Stage::Ready, Stage::InProgress, Stage::Review, Stage::Merging];

/// Returns whether a task works out the commands. Only a person can ask for that.
pub fn is_configuring(task: &Task) -> bool {
    let has_criterion =
        task.workflow.as_ref().is_some_and(|it| it.criteria == [CONFIGURE_CRITERION]);
    has_criterion && task.created_by.caller_kind().is_person()
}

/// Returns whether one of these tasks does.
pub(crate) fn any_is_configuring(cluster: &Cluster, ids: &[TaskId]) -> Result<bool, RepoError> {
    Ok(cluster.read_local(|view| {
        for id in ids {
            if tasks::task(view, *id)?.as_ref().is_some_and(is_configuring) {
                return Ok(true);
            }
        }
        Ok(false)
    })?)
}

/// Returns whether a repository has such a task that is not finished.
pub(crate) fn is_being_configured(cluster: &Cluster, repo: &RepoId) -> Result<bool, RepoError> {
    let name = repository(cluster, repo)?.name;
    let is_in_repository = |task: &Task| {
        task.workflow.as_ref().is_some_and(|work| work.project.eq_ignore_ascii_case(&name))
    };
    Ok(cluster.read_local(|view| {
        for task in OPEN.into_iter().flat_map(|stage| tasks::in_stage(view, stage)) {
            let task = task?;
            if is_configuring(&task) && is_in_repository(&task) {
                return Ok(true);
            }
        }
        Ok(false)
    })?)
}
