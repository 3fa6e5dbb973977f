//! The labels that work needs, and the machines that have them.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use crate::kernel::store::{Fault, Read};
use crate::work::repos::Repository;
use crate::work::tasks::model::Workflow;
use crate::work::tasks::tables::WORKER_CONFIGS;

/// Returns the labels that a task needs in a repository, each once.
pub(crate) fn needs(work: &Workflow, repo: Option<&Repository>) -> Vec<String> {
    let mut all = Vec::from(work.needed_labels());
    all.extend(repo.iter().flat_map(|it| it.needed_labels()).cloned());
    all.sort();
    all.dedup();
    all
}

/// Returns whether a machine has all of these labels.
pub fn has_labels(state: &dyn Read, node: NodeId, needs: &[String]) -> Result<bool, Fault> {
    Ok(needs.is_empty() || WORKER_CONFIGS.get(state, node)?.is_some_and(|it| it.has_labels(needs)))
}

/// Returns the machines that may run a task's commands, stationary ones first.
pub(crate) fn fitting(
    state: &dyn Read,
    nodes: Vec<NodeId>,
    work: &Workflow,
    repo: &Repository,
) -> Result<Vec<NodeId>, Fault> {
    let needs = needs(work, Some(repo));
    let mut found = Vec::new();
    for node in nodes {
        let config = WORKER_CONFIGS.get(state, node)?.unwrap_or_default();
        found.extend(config.has_labels(&needs).then(|| (config.power(), node)));
    }
    found.sort_unstable();
    Ok(found.into_iter().map(|(_, node)| node).collect())
}
