//! Opens a task's pull request, and follows it until it is merged. Also reads issues for new tasks.

mod polling;
mod problems;
mod texts;

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::RepoId;
use nexus_domain::command::repos::Check;
use nexus_domain::tasks::{PullRequest, PullRequestState, Task};
use nexus_node_core::Context;
use nexus_rt::boxed;
use problems::{Activity, Problems};

use crate::error::RepoError;
use crate::forges::{
    Connection, Forge, ForgeError, ForgeResult, Forges, Issue, Proposal, Pull, issue_number,
};
use crate::origins::Origins;
use crate::replicas::Replicas;

/// The number of retries if a forge does not find a branch that was just pushed.
const NEW_BRANCH_RETRIES: u32 = 5;
/// The delay before each of them.
const NEW_BRANCH_DELAY: Duration = Duration::from_secs(2);

/// The pull requests of all repositories.
#[derive(Debug)]
pub struct PullRequests {
    context: Context,
    origins: Arc<Origins>,
    forges: Forges,
    problems: Problems,
}

/// The outcome of publishing a change.
enum Published {
    /// This pull request has the change.
    Open(Pull),
    /// The task's pull request was merged, closed or deleted since the last poll.
    Ended(Option<Pull>),
}

impl PullRequests {
    /// Creates the component.
    pub fn new(context: &Context, replicas: &Arc<Replicas>, origins: &Arc<Origins>) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            origins: Arc::clone(origins),
            forges: Forges::new(context, replicas),
            problems: Problems::new(&context.cluster),
        })
    }

    /// Updates or opens the pull request of a pushed branch, and returns its number and address.
    /// Any machine can repeat this after a crash.
    ///
    /// Fails with [`RepoError::Invalid`] if the forge refuses this pull request, and with
    /// [`RepoError::Conflict`] if the task's pull request has ended meanwhile.
    pub(crate) async fn publish(
        &self,
        repo: &RepoId,
        task: &Task,
        branch: &str,
        base: &str,
        message: &str,
        check: Option<&Check>,
    ) -> Result<(u64, String), RepoError> {
        let cluster = &self.context.cluster;
        let body = cluster.read_local(|view| texts::description(view, task, message, check))?;
        let (branch, base) = (branch.to_owned(), base.to_owned());
        let proposal = Arc::new(Proposal { branch, base, title: texts::title(message), body });
        let mut retries = 0..NEW_BRANCH_RETRIES;
        let result = loop {
            let (proposal, known) = (Arc::clone(&proposal), pull_of(task).cloned());
            let work = move |it: &Connection| update_or_open(&*it.forge, &proposal, known);
            match self.forges.call(repo, work).await {
                // Gitea processes a push in the background.
                Err(ForgeError::Refused { status: 404, .. }) if retries.next().is_some() => {
                    tokio::time::sleep(NEW_BRANCH_DELAY).await;
                }
                result => break result,
            }
        };
        let failure = result.as_ref().err().filter(|it| !matches!(it, ForgeError::Refused { .. }));
        Box::pin(self.problems.record(repo, Activity::Publishing, failure)).await;
        match result {
            Ok(Published::Open(pull)) => Ok((pull.number, pull.url)),
            Ok(Published::Ended(pull)) => {
                Box::pin(self.report_end(repo, task, pull)).await?;
                Err(RepoError::Conflict(format!("the pull request of task {} has ended", task.id)))
            }
            Err(ForgeError::Refused { text, .. }) => Err(RepoError::Invalid(text)),
            Err(error) => Err(RepoError::Unavailable(error.to_string())),
        }
    }

    /// Reads an issue for a new task. The text is quoted, and marked as untrusted.
    ///
    /// Only the number is taken from the URL, so the owner's login reads no other repository.
    ///
    /// # Errors
    /// If the URL names no issue of this repository, or this machine cannot use the forge.
    #[boxed]
    pub async fn issue(&self, repo: &RepoId, url: &str) -> Result<Issue, RepoError> {
        let url = url.to_owned();
        let read = move |connection: &Connection| -> ForgeResult<Result<Issue, String>> {
            let page = &connection.page;
            let Some(number) = issue_number(page, &url) else {
                return Ok(Err(format!(
                    "invalid issue URL {url:?}: use an issue of this repository, such as \
                     {page}/issues/1"
                )));
            };
            let found = connection.forge.issue(number)?;
            Ok(found.ok_or_else(|| format!("{page} has no issue {number}: check the URL")))
        };
        let found = self.forges.call(repo, read).await;
        let found = found.unwrap_or_else(|error| Err(format!("cannot read the issue: {error}")));
        found.map(texts::untrusted_issue).map_err(RepoError::Invalid)
    }
}

/// Returns the stored state of a task's pull request.
fn pull_of(task: &Task) -> Option<&PullRequest> {
    task.work.as_ref()?.code.as_ref()?.pull.as_ref()
}

/// Reads a task's pull request from the forge; `None` if it was deleted.
fn read_pull(forge: &dyn Forge, known: &PullRequest) -> ForgeResult<Option<Pull>> {
    // After a move to another forge, the number may belong to another pull request.
    let pull = forge.pull(known.number)?.filter(|pull| pull.branch == known.branch);
    if pull.is_none() {
        // A login that has lost its access gets "not found" too.
        forge.check_access()?;
    }
    Ok(pull)
}

fn update_or_open(
    forge: &dyn Forge,
    proposal: &Proposal,
    known: Option<PullRequest>,
) -> ForgeResult<Published> {
    let update = |pull: &Pull| forge.update(pull, &proposal.body).map(Published::Open);
    if let Some(known) = known.filter(|known| known.branch == proposal.branch) {
        match read_pull(forge, &known)? {
            Some(pull) if pull.state == PullRequestState::Open => return update(&pull),
            pull if known.state == PullRequestState::Open => return Ok(Published::Ended(pull)),
            Some(pull) if pull.state == PullRequestState::Closed => match update(&pull) {
                // GitHub reopens no pull request whose branch was replaced.
                Err(ForgeError::Refused { .. }) => {}
                result => return result,
            },
            Some(_) | None => {}
        }
    }
    match forge.find(proposal)? {
        Some(pull) => update(&pull),
        None => forge.open(proposal).map(Published::Open),
    }
}
