//! The APIs of GitHub and GitHub Enterprise.
//!
//! One `GraphQL` query reads many pull requests (`pulls`). Their `checks` and `threads` cost
//! several requests each, and are read only after a change.

mod checks;
mod pulls;
mod rules;
mod threads;

use std::collections::BTreeMap;

use serde_json::json;

use super::api::{Api, encoded};
use super::rest::Rest;
use super::{
    Author, CheckRun, Discussion, Download, Forge, ForgeError, ForgeResult, Issue, MergeRules,
    Proposal, Pull, Repository, Thread,
};

/// The requests in one poll interval: 1,800 an hour, of the 5,000 that GitHub allows a user.
const REQUESTS_PER_POLL: u32 = 15;

/// A repository on GitHub.
#[derive(Debug)]
pub(super) struct GitHub(pub(super) Rest);

impl GitHub {
    /// Returns the owner and the name.
    fn names(&self) -> (&str, &str) {
        self.0.path.trim_start_matches("repos/").split_once('/').unwrap_or_default()
    }
}

impl Forge for GitHub {
    fn repository(&self) -> ForgeResult<Repository> {
        self.0.repository()
    }

    fn adopt(&mut self, repository: &Repository) {
        self.0.adopt(repository);
    }

    fn api(&self) -> &Api {
        &self.0.api
    }

    fn requests_per_poll(&self) -> u32 {
        REQUESTS_PER_POLL
    }

    fn pull(&self, number: u64) -> ForgeResult<Option<Pull>> {
        self.read_pull(number)
    }

    fn pulls(&self, numbers: &[u64]) -> ForgeResult<BTreeMap<u64, Pull>> {
        self.read_pulls(numbers)
    }

    fn find(&self, proposal: &Proposal) -> ForgeResult<Option<Pull>> {
        // The repository may have been transferred since the connection was made.
        let source = proposal.fork.clone().map_or_else(|| self.repository(), Ok)?;
        let head = encoded(&format!("{}:{}", source.owner(), proposal.branch));
        self.0.find_in(&format!("pulls?state=open&head={head}"), proposal)
    }

    fn open(&self, proposal: &Proposal) -> ForgeResult<Pull> {
        self.0.open(proposal, json!({"title": proposal.title, "draft": proposal.is_draft}))
    }

    fn reopen(&self, pull: &Pull) -> ForgeResult<Pull> {
        self.0.reopen(pull)
    }

    fn checks(&self, pull: &Pull) -> ForgeResult<Vec<CheckRun>> {
        self.read_checks(&pull.head)
    }

    fn rules(&self, branch: &str) -> ForgeResult<MergeRules> {
        self.read_rules(branch)
    }

    fn log(&self, check: &CheckRun) -> ForgeResult<Option<Download>> {
        let Some(job) = &check.log else { return Ok(None) };
        self.0.api.download(&format!("{}/actions/jobs/{job}/logs", self.0.path))
    }

    fn discussion(&self, pull: &Pull) -> ForgeResult<Discussion> {
        self.read_discussion(pull)
    }

    fn comment(&self, pull: &Pull, text: &str) -> ForgeResult<()> {
        self.0.comment(pull, text)
    }

    fn reply(&self, pull: &Pull, thread: &Thread, text: &str) -> ForgeResult<bool> {
        let path = format!("pulls/{}/comments/{}/replies", pull.number, thread.id);
        match self.0.post(&path, &json!({"body": text})) {
            // The thread is gone, or the login has a pending review.
            Err(ForgeError::Refused { status: 404 | 422, .. }) => Ok(false),
            result => result.map(|_| true),
        }
    }

    fn can_write(&self, author: &Author) -> ForgeResult<Option<bool>> {
        match self.0.can_write(&author.name) {
            // A contributor may not ask for the permissions of others.
            Err(ForgeError::Refused { status: 403, .. })
                if self.repository()?.can_push == Some(false) =>
            {
                Ok(Some(author.is_associated))
            }
            result => result.map(Some),
        }
    }

    fn issue(&self, number: u64) -> ForgeResult<Option<Issue>> {
        self.0.issue(number)
    }
}
