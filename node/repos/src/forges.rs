//! Pull requests and issues on GitHub, GitLab, Gitea and Forgejo, with the owner's login.
//!
//! Each [`Forge`] translates one REST API. Its requests go through `gh api`, `glab api` or HTTP.
//! Functions block unless they are `async`.

mod address;
mod api;
mod connection;
mod gitea;
mod github;
mod gitlab;
mod transport;

use std::fmt::Debug;
use std::time::Duration;

pub(crate) use address::{issue_number, origin_address};
pub(crate) use connection::{Connection, Forges, check_login, ssh_host};
use nexus_agents::GitError;
use nexus_domain::tasks::PullRequestState;

/// A failed call of a forge.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ForgeError {
    /// The clone does not lead to a supported forge.
    #[error("{0}")]
    Unknown(String),
    /// The forge's program or the login is missing, or the login has no access.
    #[error("{0}")]
    Login(String),
    /// No request may be sent for this long.
    #[error("the forge's rate limit is used up: nexus continues when the limit resets")]
    RateLimited(Duration),
    /// The forge has refused this request.
    #[error("{text}")]
    Refused { status: u16, text: String },
    /// A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
}

impl From<GitError> for ForgeError {
    fn from(error: GitError) -> Self {
        Self::Unavailable(nexus_rt::error_chain(&error))
    }
}

pub(crate) type ForgeResult<T> = Result<T, ForgeError>;

/// A pull request, as its forge describes it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pull {
    pub(crate) number: u64,
    pub(crate) url: String,
    pub(crate) state: PullRequestState,
    pub(crate) branch: String,
    /// The commit at the tip of the branch.
    pub(crate) head: String,
    /// Once merged: the commit on the target branch, or an empty string.
    pub(crate) merge_commit: String,
    /// Absent while the forge does not know.
    pub(crate) has_conflict: Option<bool>,
    /// On GitLab: the latest pipeline, if it has failed.
    pub(crate) failed_pipeline: Option<u64>,
}

/// The content of a pull request.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) branch: String,
    pub(crate) base: String,
    pub(crate) title: String,
    pub(crate) body: String,
}

/// A failed CI job, or a published comment.
#[derive(Clone, Debug)]
pub(crate) struct Feedback {
    /// An id that is unique in the pull request.
    pub(crate) key: String,
    /// The commenter, as [`Forge::can_write`] needs it; absent for CI.
    pub(crate) author: Option<String>,
    pub(crate) heading: String,
    pub(crate) text: String,
}

impl Feedback {
    fn of_failure(key: String, job: &str, details: &[&str]) -> Self {
        let details: Vec<_> = details.iter().copied().filter(|it| !it.is_empty()).collect();
        Self { key, author: None, heading: format!("CI failed: {job}"), text: details.join("\n") }
    }

    /// Returns a comment's heading. `file` is empty for a comment on the whole pull request.
    fn comment_heading(name: &str, file: &str, line: Option<u64>) -> String {
        match (file, line) {
            ("", _) => format!("{name} commented"),
            (_, None) => format!("{name} commented on {file}"),
            (_, Some(line)) => format!("{name} commented on {file}:{line}"),
        }
    }
}

/// An issue of a repository's forge.
#[derive(Clone, Debug)]
pub struct Issue {
    /// The title.
    pub title: String,
    /// The description.
    pub text: String,
    /// The address of its page.
    pub url: String,
}

/// One repository on a forge.
pub(crate) trait Forge: Debug + Send + Sync {
    /// Checks that the login can use the repository, and returns the address of its page.
    fn check_access(&self) -> ForgeResult<String>;

    /// Returns a pull request, unless the forge does not find it.
    fn pull(&self, number: u64) -> ForgeResult<Option<Pull>>;

    /// Returns the open pull request between the proposal's branches. Those of forks do not count.
    fn find(&self, proposal: &Proposal) -> ForgeResult<Option<Pull>>;

    /// Opens a pull request.
    fn open(&self, proposal: &Proposal) -> ForgeResult<Pull>;

    /// Replaces a pull request's description, and reopens the pull request if it is closed.
    fn update(&self, pull: &Pull, body: &str) -> ForgeResult<Pull>;

    /// Returns the failed CI jobs of the latest commit, and the published comments of all people.
    fn feedback(&self, pull: &Pull) -> ForgeResult<Vec<Feedback>>;

    /// Returns whether the author of a comment has write access; `None` if the login cannot tell.
    fn can_write(&self, author: &str) -> ForgeResult<Option<bool>>;

    /// Returns an issue, unless the forge does not find it.
    fn issue(&self, number: u64) -> ForgeResult<Option<Issue>>;
}
