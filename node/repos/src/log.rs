//! Reads and writes of the replicated log that the components of this crate share.

use nexus_domain::command::repos::{RepoCommand, Report, TextPart};
use nexus_domain::repos::{self, Repository, Target};
use nexus_domain::tasks::Outcome;
use nexus_domain::{Actor, Command, Event, Fault, NodeId, Read, RepoId, TaskId};
use nexus_node_core::machines::Machines;
use nexus_raft::{Cluster, Hint, ProposeError, Request, View};
use nexus_rt::{boxed, secrets, terminal};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

use crate::error::RepoError;

/// Proposes a repository command as this node, and waits until it is applied here.
///
/// # Errors
/// [`RepoError::Conflict`] if a compare-and-set fails, and [`RepoError::Unavailable`] if there is
/// no quorum or the outcome is unknown.
#[boxed]
pub async fn propose(cluster: &Cluster, command: RepoCommand) -> Result<(), RepoError> {
    let step = if let RepoCommand::Report { task, report, .. } = &command {
        describe(report).map(|step| (step, subjects(*task, report)))
    } else {
        None
    };
    let mut command = command;
    keep_texts(cluster, command.split_long_texts()).await?;
    let command = Command::Repo(command.truncated());
    let request = Request { actor: Actor::Node, id: None, command };
    cluster.propose(request).await?;
    if let Some((step, tasks)) = step {
        for task in tasks {
            tracing::info!(task = task.0, "{step}");
        }
    }
    Ok(())
}

/// Stores the middles of a task's long texts, before the command that names them is proposed.
///
/// # Errors
/// If a part is refused, or there is no quorum. Storing a part again does no harm.
#[boxed]
pub async fn keep_texts(cluster: &Cluster, parts: Vec<TextPart>) -> Result<(), ProposeError> {
    for part in parts {
        let command = Command::Repo(RepoCommand::KeepText(part));
        cluster.propose(Request { actor: Actor::Node, id: None, command }).await?;
    }
    Ok(())
}

/// Returns the tasks that a report is about. A queue sends all of its reports to its first task.
fn subjects(recipient: TaskId, report: &Report) -> Vec<TaskId> {
    if let Report::Passed(batch) = report {
        return batch.candidates.iter().map(|candidate| candidate.task).collect();
    }
    if let Report::Decided { task, .. } | Report::Publishing { task, .. } = report {
        return vec![*task];
    }
    vec![recipient]
}

/// Describes a report for the diagnostic log. Of a reason, it has only the first line, because
/// further ones may quote a person or an agent.
fn describe(report: &Report) -> Option<String> {
    let why = if let Report::Blocked { why: Some(why) }
    | Report::Interrupted { why }
    | Report::NeedsPerson { why } = report
    {
        why.lines().next()
    } else if let Report::NotCommitted { why } = report {
        why.text.lines().next()
    } else {
        None
    };
    let why = why.map(|why| format!(": {:.300}", terminal::plain(&secrets::redact(why))));
    Some(format!("{}{}", step_of(report)?, why.unwrap_or_default()))
}

fn step_of(report: &Report) -> Option<&'static str> {
    Some(match report {
        Report::Checkpoint(_) | Report::Blocked { why: None } => return None,
        Report::Prepared { .. } => "workspace prepared",
        Report::Submitted(submission) => match submission.remarks.as_ref().map(|it| it.outcome) {
            Some(Outcome::Answer) => "answer submitted",
            Some(Outcome::Question) => "question asked",
            Some(Outcome::GaveUp) => "the agent gave up",
            Some(Outcome::Result) | None => "result submitted",
        },
        Report::NotCommitted { .. } => "commit refused",
        Report::Blocked { .. } => "blocked",
        Report::Interrupted { .. } => "interrupted",
        Report::AwaitsAnswer { .. } => "waits for an answer",
        Report::NeedsPerson { .. } => "needs a person",
        Report::Checked { .. } => "result checked",
        Report::FollowedUp { .. } => "work resumed in the workspace",
        Report::Passed(_) => "batch passed",
        Report::Publishing { branch: Some(_), .. } => "publishing the branch",
        Report::Publishing { branch: None, .. } => "branch refused",
        Report::Decided { .. } => "merge ended",
    })
}

/// Returns a repository from the local state.
///
/// # Errors
/// [`RepoError::Invalid`] if the cluster has no repository with this id.
pub fn repository(cluster: &Cluster, repo: &RepoId) -> Result<Repository, RepoError> {
    cluster.read_local(|view| repos::repository(view, repo))?.ok_or_else(|| {
        RepoError::Invalid(format!(
            "repository {repo} is not in the cluster: add it with `nexus repo add`"
        ))
    })
}

/// Adds this machine's name to an error that people will read on other machines.
pub fn on_this_machine(cluster: &Cluster, error: &str) -> String {
    cluster.read_local(|view| Machines::load(view)).map_or_else(
        |_| error.to_owned(),
        |machines| format!("on {}, {error}", machines.name(cluster.node())),
    )
}

/// Waits for a matching event, and drops the events behind it: the caller reads the state next.
pub async fn wait_for_event(hints: &mut Receiver<Hint>, is_relevant: impl Fn(&Event) -> bool) {
    loop {
        match hints.recv().await {
            Ok(Hint::Applied { events, .. }) if !events.iter().any(&is_relevant) => {}
            Ok(_) | Err(RecvError::Lagged(_)) => break,
            // The node is stopping, and will cancel this future.
            Err(RecvError::Closed) => std::future::pending().await,
        }
    }
    *hints = hints.resubscribe();
}

/// Returns a repository's target branch from the local state.
pub(crate) fn target(cluster: &Cluster, repo: &RepoId) -> Result<Target, RepoError> {
    target_of(cluster, repo, None)
}

/// Returns a target branch from the local state; for `None`, the repository's own.
///
/// # Errors
/// [`RepoError::Invalid`] if the branch is no target. It becomes one when it is first followed.
pub fn target_of(
    cluster: &Cluster,
    repo: &RepoId,
    branch: Option<&str>,
) -> Result<Target, RepoError> {
    let found = repository(cluster, repo)?;
    let name = &found.name;
    found.target_for(branch).ok_or_else(|| {
        RepoError::Invalid(match branch {
            Some(branch) => format!(
                "{name} has no branch {branch}: push it to origin, or add the task again with \
                 another --branch"
            ),
            None => format!("{name} has no target branch: add it with `nexus repo add`"),
        })
    })
}

/// Waits until the head or the settings of a target branch differ from `before`.
pub(crate) async fn wait_for_new_target(cluster: &Cluster, repo: &RepoId, before: Option<&Target>) {
    let mut hints = cluster.background_hints();
    let branch = before.map(|it| it.branch.as_str());
    let before = before.map(|it| (it.head.commit.clone(), it.settings.clone()));
    while target_of(cluster, repo, branch).ok().map(|it| (it.head.commit, it.settings)) == before {
        wait_for_event(&mut hints, |event| matches!(event, Event::Repo { .. })).await;
    }
}

/// Runs a query on a state that a quorum has confirmed to be current.
pub(crate) async fn read_confirmed<T: Send>(
    cluster: &Cluster,
    query: impl FnOnce(&View<'_>) -> Result<T, Fault> + Send,
) -> Result<T, RepoError> {
    let fresh = cluster.read(query).await?;
    if fresh.stale.is_some() {
        return Err(RepoError::Unavailable(nexus_node_core::problems::stale_cause(cluster)));
    }
    Ok(fresh.value)
}

/// Returns the machines that work or merge in a repository, whether they are up or not.
pub(crate) fn mergers(state: &dyn Read, repo: &RepoId) -> Result<Vec<NodeId>, Fault> {
    let Some(found) = repos::repository(state, repo)? else { return Ok(Vec::new()) };
    let mut all = repos::workers(state, repo)?;
    all.extend(repos::landing_machines(state, &found)?);
    all.sort_unstable();
    all.dedup();
    Ok(all)
}
