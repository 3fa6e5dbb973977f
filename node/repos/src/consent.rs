//! Applies the rule of [`nexus_domain::consent`] to this machine, and words its refusals.
//!
//! The log routes work by the same rule, so a refusal here means that something has just changed.

use nexus_domain::command::consent::Subject;
use nexus_domain::repos::Target;
use nexus_domain::{NodeId, RepoId, TaskId, consent, ownership, tasks};
use nexus_node_core::machines::Machines;
use nexus_raft::Cluster;

use crate::error::RepoError;
use crate::log::target_of;

/// Fails with [`RepoError::NeedsConsent`] unless this machine's owner has consented to a subject.
pub(crate) fn require(cluster: &Cluster, subject: &Subject) -> Result<(), RepoError> {
    let missing = cluster.read_local(|view| consent::missing(view, cluster.node(), subject))?;
    if missing.is_empty() {
        return Ok(());
    }
    let machines = cluster.read_local(|view| Machines::load(view))?;
    let names: Vec<_> = missing.into_iter().map(|node| machines.name(node)).collect();
    let what = match subject {
        Subject::Task(task) => format!("task {task}"),
        Subject::Push(task) => format!("the approval of task {task}"),
        Subject::Settings(_) => "the repository's settings".to_owned(),
        Subject::Head(..) => "the target branch's commits".to_owned(),
    };
    Err(RepoError::NeedsConsent {
        text: format!(
            "the owner has not consented to {what} from {}: run `nexus access consent` on {}",
            names.join(", "),
            machines.name(cluster.node())
        ),
        is_for_task: matches!(subject, Subject::Task(_)),
    })
}

/// Requires consent to run or publish exactly this state of a target branch.
pub(crate) fn require_head(
    cluster: &Cluster,
    repo: &RepoId,
    target: &Target,
) -> Result<(), RepoError> {
    let branch = target.branch.as_str();
    require(cluster, &Subject::Settings(repo.clone()))?;
    require(cluster, &head_subject(cluster, repo, branch)?)?;
    // The consent is for the current head, which may have replaced one that had none.
    if target_of(cluster, repo, Some(branch))?.head.commit != target.head.commit {
        return Err(RepoError::Conflict(format!("{branch} has moved in the meantime: try again")));
    }
    Ok(())
}

/// Requires consent to publish these tasks, if any, with this machine's credentials.
pub(crate) fn require_push(
    cluster: &Cluster,
    repo: &RepoId,
    tasks: &[TaskId],
) -> Result<(), RepoError> {
    require(cluster, &Subject::Settings(repo.clone()))?;
    tasks.iter().try_for_each(|task| require(cluster, &Subject::Push(*task)))
}

/// Returns whether another person has instructed or worked on one of these tasks, or on an unlanded
/// task below it. Consent lets such code run, but not with the owner's caches.
pub(crate) fn has_colleagues_work(cluster: &Cluster, ids: &[TaskId]) -> Result<bool, RepoError> {
    let sources = cluster.read_local(|view| {
        let mut sources = Vec::new();
        for id in ids {
            let Some(work) = tasks::task(view, *id)?.and_then(|task| task.workflow) else {
                continue;
            };
            let below = tasks::unlanded_below(view, &work)?.into_iter();
            for ledger in below.filter_map(|task| task.workflow?.consent).chain(work.consent) {
                sources.extend(ledger.sources());
            }
        }
        Ok(sources)
    })?;
    has_colleagues_machine(cluster, &sources)
}

/// Returns whether one of these machines belongs to someone other than this machine's owner.
pub(crate) fn has_colleagues_machine(
    cluster: &Cluster,
    nodes: &[NodeId],
) -> Result<bool, RepoError> {
    let own = cluster.node();
    Ok(cluster.read_local(|view| {
        for node in nodes {
            if *node != own && !ownership::have_same_owner(view, own, *node)? {
                return Ok(true);
            }
        }
        Ok(false)
    })?)
}

/// Returns whether the owner has declined the current head of a target branch.
pub(crate) fn is_head_declined(
    cluster: &Cluster,
    repo: &RepoId,
    branch: &str,
) -> Result<bool, RepoError> {
    let subject = head_subject(cluster, repo, branch)?;
    Ok(cluster.read_local(|view| consent::is_declined(view, cluster.node(), &subject))?)
}

/// Returns the subject for a target branch. The repository's own branch has no name in it.
pub(crate) fn head_subject(
    cluster: &Cluster,
    repo: &RepoId,
    branch: &str,
) -> Result<Subject, RepoError> {
    let is_own = target_of(cluster, repo, None)?.branch == branch;
    Ok(Subject::Head(repo.clone(), (!is_own).then(|| branch.to_owned())))
}
