//! The error of this crate, and blocking git work that returns it.

use nexus_agents::GitError;
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::Rejection;
use nexus_raft::{ProposeError, ReadError};
use nexus_rt::{Jobs, error_chain};

/// A failed operation on a repository. Its text includes all causes.
#[derive(Debug, thiserror::Error)]
pub enum RepoError {
    /// git failed on this machine.
    #[error("{}", error_chain(.0))]
    Git(GitError),
    /// A machine or a quorum cannot be reached. A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The state has changed, for example because another machine moved the ref first.
    #[error("{0}")]
    Conflict(String),
    /// The request cannot succeed as it is.
    #[error("{0}")]
    Invalid(String),
    /// This machine's owner has not consented. That is a wait, and never a failure.
    #[error("{text}")]
    NeedsConsent {
        /// The missing consent, and how to give it.
        text: String,
        /// True if a task lacks the consent, rather than its repository.
        is_for_task: bool,
    },
}

impl RepoError {
    /// Returns whether the same operation may succeed later without anyone changing the request.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Git(error) => error.is_transient(),
            Self::Unavailable(_) | Self::NeedsConsent { .. } => true,
            Self::Conflict(_) | Self::Invalid(_) => false,
        }
    }
}

impl From<GitError> for RepoError {
    fn from(error: GitError) -> Self {
        Self::Git(error)
    }
}

impl From<ProposeError> for RepoError {
    fn from(error: ProposeError) -> Self {
        let text = error.to_string();
        match error {
            ProposeError::Rejected(Rejection::Conflict { .. } | Rejection::TaskChanged { .. }) => {
                Self::Conflict(text)
            }
            // The text would advise a retry with a request id that no caller has.
            ProposeError::Unknown { .. } | ProposeError::Abandoned { .. } => Self::Unavailable(
                "the cluster did not answer in time, so the change may or may not have been made"
                    .to_owned(),
            ),
            ProposeError::Rejected(
                Rejection::Busy { .. }
                | Rejection::RequestExpired
                | Rejection::TooManyRequests { .. }
                | Rejection::TooLate,
            )
            | ProposeError::NoQuorum { .. }
            | ProposeError::Busy { .. }
            | ProposeError::Stopping
            | ProposeError::DiskFull { .. }
            | ProposeError::Fatal(_) => Self::Unavailable(text),
            ProposeError::Rejected(_) | ProposeError::TooLarge { .. } => Self::Invalid(text),
        }
    }
}

impl From<ReadError> for RepoError {
    fn from(error: ReadError) -> Self {
        Self::Unavailable(format!("cannot read this machine's data: {}", error_chain(&error)))
    }
}

impl From<RepoError> for ApiError {
    fn from(error: RepoError) -> Self {
        match &error {
            RepoError::Git(git) if git.is_disk_full() => Self::new(ErrorCode::DiskFull, error),
            RepoError::Git(_) | RepoError::Unavailable(_) if error.is_transient() => {
                Self::busy(error)
            }
            RepoError::Git(_)
            | RepoError::Unavailable(_)
            | RepoError::Conflict(_)
            | RepoError::NeedsConsent { .. } => Self::new(ErrorCode::Conflict, error),
            RepoError::Invalid(_) => Self::invalid(error),
        }
    }
}

/// Runs git work on a thread of its own. The work runs to its end even if the future is dropped.
///
/// # Errors
/// If the work fails, or the node is stopping.
pub async fn blocking<T: Send + 'static>(
    jobs: &Jobs,
    work: impl FnOnce() -> Result<T, GitError> + Send + 'static,
) -> Result<T, RepoError> {
    let result = jobs.blocking("git", work).await;
    Ok(result.map_err(|error| RepoError::Unavailable(error.to_string()))??)
}
