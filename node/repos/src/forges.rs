//! Pull requests and issues on GitHub, GitLab, Gitea and Forgejo, with the owner's login.
//!
//! Each [`Forge`] translates one API into the types of `model`. Its requests go through `gh api`,
//! `glab api` or HTTP. Functions block unless they are `async`.

mod address;
mod api;
mod connection;
mod fitting;
mod gitea;
mod github;
mod gitlab;
mod merge_rules;
mod model;
mod rest;
mod transport;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

pub(crate) use address::{issue_number, origin_address};
use api::Api;
pub(crate) use connection::{Connection, Forges, ssh_host};
pub(crate) use fitting::fit_clone;
pub(crate) use merge_rules::MergeRules;
pub use model::Issue;
pub(crate) use model::{
    Author, CheckRun, CheckState, Comment, Discussion, Obstacle, Place, Proposal, Pull, Repository,
    Thread,
};
use nexus_agents::GitError;
pub(crate) use transport::Download;

/// The requests in one poll interval on a forge without an hourly limit: five a second.
const REQUESTS_PER_POLL: u32 = 150;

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
    /// The repository was renamed or transferred. The next connection finds it.
    #[error("the repository has moved on its forge")]
    Moved,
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

/// One repository on a forge.
pub(crate) trait Forge: Debug + Send + Sync {
    /// Checks the login, and describes the repository.
    fn repository(&self) -> ForgeResult<Repository>;

    /// Addresses the repository in a way that its rename or transfer has not outdated.
    fn adopt(&mut self, repository: &Repository);

    /// Returns the API, for the errors that depend on its login.
    fn api(&self) -> &Api;

    /// Returns the requests that one machine may send in one poll interval, on average.
    fn requests_per_poll(&self) -> u32 {
        REQUESTS_PER_POLL
    }

    /// Returns a pull request, unless the forge does not find it.
    fn pull(&self, number: u64) -> ForgeResult<Option<Pull>>;

    /// Returns those of several pull requests that the forge can read at once.
    fn pulls(&self, _numbers: &[u64]) -> ForgeResult<BTreeMap<u64, Pull>> {
        Ok(BTreeMap::new())
    }

    /// Returns the open pull request between the proposal's branches.
    fn find(&self, proposal: &Proposal) -> ForgeResult<Option<Pull>>;

    /// Opens a pull request.
    fn open(&self, proposal: &Proposal) -> ForgeResult<Pull>;

    /// Reopens a closed pull request.
    fn reopen(&self, pull: &Pull) -> ForgeResult<Pull>;

    /// Returns the latest result of each check of a pull request's last commit.
    fn checks(&self, pull: &Pull) -> ForgeResult<Vec<CheckRun>>;

    /// Returns the conditions for a merge into a branch, as far as the login can read them.
    fn rules(&self, branch: &str) -> ForgeResult<MergeRules>;

    /// Returns the log of a check, if the forge keeps one.
    fn log(&self, check: &CheckRun) -> ForgeResult<Option<Download>>;

    /// Returns the published comments and reviews of all authors.
    fn discussion(&self, pull: &Pull) -> ForgeResult<Discussion>;

    /// Comments on the whole pull request.
    fn comment(&self, pull: &Pull, text: &str) -> ForgeResult<()>;

    /// Adds a comment to a thread. Returns false if that thread takes none.
    fn reply(&self, pull: &Pull, thread: &Thread, text: &str) -> ForgeResult<bool>;

    /// Returns whether the author of a comment has write access; `None` if the login cannot tell.
    fn can_write(&self, author: &Author) -> ForgeResult<Option<bool>>;

    /// Returns an issue, unless the forge does not find it.
    fn issue(&self, number: u64) -> ForgeResult<Option<Issue>>;
}
