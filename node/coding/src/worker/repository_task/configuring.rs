//! The turns of a task that works out a repository's `.nexus.toml`.
//!
//! The agent lists the hosts and paths that it needs in that file, and the owner gets one question
//! about all of them. `nexus_node_repos` judges the result.

use nexus_domain::RepoId;
use nexus_domain::tasks::Outcome;
use nexus_node_repos::{RepoError, blocking};
use nexus_vendors::install::quoted;

use super::RepositoryTasks;
use crate::worker::attempt::{Attempt, TaskError};
use crate::worker::ending::{Claim, Ending};

/// The paragraphs that describe the file, and the way in which it is judged.
pub(super) const INSTRUCTIONS: [&str; 3] = [
    include_str!("configuring/file.txt"),
    include_str!("configuring/sandbox.txt"),
    include_str!("configuring/trial.txt"),
];

impl RepositoryTasks {
    /// Ends the turn with a question, if the file asks for access that the owner has not given.
    /// Returns whether the turn has ended.
    pub(super) async fn ask_for_access(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        ending: &Ending,
    ) -> Result<bool, TaskError> {
        let workspace = self.workspace(attempt, repo).await?;
        let clone = workspace.clone_folder().display().to_string();
        let environments = std::sync::Arc::clone(&self.repos.environments);
        let own = repo.clone();
        let read = move || Ok(environments.requested_access(&own, &workspace));
        let access = match blocking(&self.context.jobs, read).await? {
            Ok(access) if access.is_empty() => return Ok(false),
            Ok(access) => access,
            Err(RepoError::Invalid(why)) => {
                return self.refuse(attempt, &why, ending).await.map(|()| true);
            }
            Err(error) => return Err(error.into()),
        };

        let id = attempt.assignment.task.id;
        let words = format!(
            "{}\n\nThe commands need more than the sandbox allows. To allow it, run `nexus repo \
             add {} {}` on the worker, and then `nexus task reply {id} allowed`.",
            ending.words,
            quoted(&clone),
            access.flags()
        );
        let words = words.trim_start().to_owned();
        let question = Ending { claim: Some(Claim::Question), words, ..ending.clone() };
        self.submit_words(attempt, repo, Outcome::Question, &question).await.map(|()| true)
    }
}
