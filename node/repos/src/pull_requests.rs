//! Opens a task's pull request, and follows it until it is merged. Also reads issues for new tasks.
//!
//! `polling` reads each pull request with its `activity`, and `decision` chooses the next step.
//! `briefing` gives the agent the threads and `logs`, and `answers` posts what a person has
//! approved. The description is written once, because people add to it. `updates` tracks the
//! branches that need their target, and `branch_update` brings it into one.

mod activity;
mod answers;
mod branch_update;
mod briefing;
mod decision;
mod logs;
mod polling;
mod problems;
mod rebase;
mod reports;
mod texts;
mod updates;

use std::sync::Arc;
use std::time::Duration;

pub use answers::Answer;
pub use briefing::Briefing;
use nexus_agents::repos::PullRequestRules;
use nexus_domain::command::repos::Check;
use nexus_domain::tasks::{PullRequest, PullRequestState, Task, Workflow};
use nexus_domain::{CommitId, RepoId};
use nexus_node_core::Context;
use nexus_rt::boxed;
use problems::{Problems, Use};

use crate::checks::{Checks, read_project_file};
use crate::error::{RepoError, blocking};
use crate::forges::{
    Connection, ForgeError, ForgeResult, Forges, Issue, Proposal, Pull, issue_number,
};
use crate::log::target_of;
use crate::origins::Origins;
use crate::replicas::Replicas;

/// The number of retries if a forge does not find a branch that was just pushed.
const NEW_BRANCH_RETRIES: u32 = 5;
/// The delay before each of them.
const NEW_BRANCH_DELAY: Duration = Duration::from_secs(2);

/// The folders in which forges look for a template, and its names there.
const TEMPLATE_FOLDERS: [&str; 5] = [".github/", ".gitea/", ".forgejo/", "docs/", ""];
const TEMPLATE_NAMES: [&str; 2] = ["pull_request_template.md", "PULL_REQUEST_TEMPLATE.md"];
const GITLAB_TEMPLATES: [&str; 2] =
    [".gitlab/merge_request_templates/Default.md", ".gitlab/merge_request_templates/default.md"];
const TEMPLATE_BYTES_MAX: u64 = 64 * 1024;

/// The pull requests of all repositories.
#[derive(Debug)]
pub struct PullRequests {
    context: Context,
    replicas: Arc<Replicas>,
    checks: Arc<Checks>,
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
    pub fn new(
        context: &Context,
        replicas: &Arc<Replicas>,
        checks: &Arc<Checks>,
        origins: &Arc<Origins>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            replicas: Arc::clone(replicas),
            checks: Arc::clone(checks),
            origins: Arc::clone(origins),
            forges: Forges::new(context, replicas),
            problems: Problems::new(&context.cluster),
        })
    }

    /// Finds or opens the pull request of a pushed branch, and returns its number and address.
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
        let template = self.template(repo, task).await?.map(|(_, text)| text);
        let body =
            cluster.read_local(|view| texts::description(view, task, message, check, template))?;
        let is_draft = self.rules(repo, task).await?.is_draft;
        let branch = branch.to_owned();
        let base = base.to_owned();
        let proposal = Arc::new(Proposal {
            branch,
            base,
            title: texts::title(message),
            body,
            is_draft,
            fork: None,
        });
        let mut retries = 0..NEW_BRANCH_RETRIES;
        let result = loop {
            let proposal = Arc::clone(&proposal);
            let known = pull_of(task).cloned();
            let work = move |it: &Connection| find_or_open(it, &proposal, known);
            match self.forges.call(repo, work).await {
                // Gitea processes a push in the background.
                Err(ForgeError::Refused { status: 404, .. }) if retries.next().is_some() => {
                    tokio::time::sleep(NEW_BRANCH_DELAY).await;
                }
                result => break result,
            }
        };
        let failure = result.as_ref().err().filter(|it| !matches!(it, ForgeError::Refused { .. }));
        Box::pin(self.problems.record(repo, Use::Publishing, failure)).await;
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

    /// Returns the conventions on a task's target branch. An invalid project file has none, and
    /// stops the queue by itself.
    pub(crate) async fn rules(
        &self,
        repo: &RepoId,
        task: &Task,
    ) -> Result<PullRequestRules, RepoError> {
        let replica = self.replicas.open(repo).await?;
        let head = self.head(repo, task).await?;
        let file = blocking(&self.context.jobs, move || read_project_file(&replica, &head)).await?;
        Ok(file.map(|file| file.pull_requests).unwrap_or_default())
    }

    /// Returns the path and the text of the pull request template on a task's target branch.
    ///
    /// # Errors
    /// If the branch cannot be fetched.
    #[boxed]
    pub async fn template(
        &self,
        repo: &RepoId,
        task: &Task,
    ) -> Result<Option<(String, String)>, RepoError> {
        let replica = self.replicas.open(repo).await?;
        let head = self.head(repo, task).await?;
        let read = move || {
            let paths =
                TEMPLATE_FOLDERS.map(|folder| TEMPLATE_NAMES.map(|it| format!("{folder}{it}")));
            let paths =
                Vec::from_iter(paths.iter().flatten().map(String::as_str).chain(GITLAB_TEMPLATES));
            let Some(path) = replica.files_in(&head, &paths)?.into_iter().next() else {
                return Ok(None);
            };
            let text = replica.read_file(&head, &path, TEMPLATE_BYTES_MAX).ok().flatten();
            Ok(text.map(|text| (path, String::from_utf8_lossy(&text).into_owned())))
        };
        blocking(&self.context.jobs, read).await
    }

    async fn head(&self, repo: &RepoId, task: &Task) -> Result<CommitId, RepoError> {
        let head = target_of(&self.context.cluster, repo, branch_of(task))?.head;
        self.replicas.fetch_stored(repo, &head).await.map(|()| head.commit)
    }

    /// Reads an issue for a new task. The text is quoted, and marked as untrusted.
    ///
    /// Only the number is taken from the URL, so the owner's login reads no other repository.
    ///
    /// # Errors
    /// If the URL names no issue of this repository, the issue is too long, or this machine cannot
    /// use the forge.
    #[boxed]
    pub async fn issue(&self, repo: &RepoId, url: &str) -> Result<Issue, RepoError> {
        let url = url.to_owned();
        let read = move |connection: &Connection| -> ForgeResult<Result<Issue, String>> {
            let page = &connection.repository.page;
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
        found.and_then(texts::untrusted_issue).map_err(RepoError::Invalid)
    }
}

/// Returns the stored state of a task's pull request.
fn pull_of(task: &Task) -> Option<&PullRequest> {
    task.workflow.as_ref()?.code.as_ref()?.pull.as_ref()
}

/// Returns the target branch that a task names.
fn branch_of(task: &Task) -> Option<&str> {
    task.workflow.as_ref().and_then(Workflow::branch)
}

/// Reads a task's pull request from the forge; `None` if it was deleted.
fn read_pull(connection: &Connection, known: &PullRequest) -> ForgeResult<Option<Pull>> {
    let forge = &connection.forge;
    // After a move to another forge, the number may belong to another pull request.
    let pull = forge.pull(known.number)?.filter(|pull| pull.branch == known.branch);
    if pull.is_none() {
        // A login that has lost its access gets "not found" too.
        forge.repository()?;
    }
    Ok(pull)
}

fn find_or_open(
    connection: &Connection,
    proposal: &Proposal,
    known: Option<PullRequest>,
) -> ForgeResult<Published> {
    let forge = &connection.forge;
    let proposal = &Proposal { fork: connection.fork.clone(), ..proposal.clone() };
    if let Some(known) = known.filter(|known| known.branch == proposal.branch) {
        match read_pull(connection, &known)? {
            Some(pull) if pull.state == PullRequestState::Open => return Ok(Published::Open(pull)),
            pull if known.state == PullRequestState::Open => return Ok(Published::Ended(pull)),
            Some(pull) if pull.state == PullRequestState::Closed => {
                match forge.reopen(&pull).map(Published::Open) {
                    // GitHub reopens no pull request whose branch was replaced.
                    Err(ForgeError::Refused { .. }) => {}
                    result => return result,
                }
            }
            Some(_) | None => {}
        }
    }
    match forge.find(proposal)? {
        Some(pull) => Ok(Published::Open(pull)),
        None => forge.open(proposal).map(Published::Open),
    }
}
