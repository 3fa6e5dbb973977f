//! Proposes the single commands of an upload, and repeats them while its time lasts.

use std::time::Duration;

use nexus_contract::ApiError;
use nexus_domain::{Command, Rejection};
use nexus_node_core::{Call, Context};
use nexus_raft::{Committed, ProposeError};
use tokio::time::Instant;

/// The pause before a command that found no leader is proposed again.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(250);
/// The maximum age of an upload, including suspends: half the life of its request ids.
const AGE_MAX_MILLIS: u64 = 12 * 3_600_000;

/// The log's answer to a command. The outer error means that the caller cannot be registered.
pub(super) type Outcome<T> = Result<Result<T, ProposeError>, ApiError>;

/// The proposer of one upload's commands. It borrows nothing, so it can outlive the call.
#[derive(Clone, Debug)]
pub(super) struct Steps {
    pub(super) context: Context,
    /// The call without its request id, which identifies the whole upload.
    pub(super) call: Call<'static>,
    deadline: Instant,
    /// The boot time at the start. Unlike the deadline, it counts a suspend.
    began_at: u64,
}

impl Steps {
    /// Starts the clock of an upload that may take up to `timeout`.
    pub(super) fn new(context: &Context, call: &Call<'_>, timeout: Duration) -> Self {
        Self {
            context: context.clone(),
            // No agent token may upload, so there is no scope to keep.
            call: Call { request_id: None, subagent: None, scope: None, ..call.clone() },
            deadline: Instant::now() + timeout,
            began_at: context.clock.boot_millis(),
        }
    }

    /// Returns true until the upload has timed out.
    pub(super) fn has_time(&self) -> bool {
        let age = self.context.clock.boot_millis().saturating_sub(self.began_at);
        Instant::now() < self.deadline && age < AGE_MAX_MILLIS
    }

    /// Proposes a command. Retries for `leader_timeout` while there is no leader, and as long as
    /// time remains while its outcome is unknown.
    pub(super) async fn propose(
        &self,
        mut id: Option<String>,
        command: &Command,
        leader_timeout: Duration,
    ) -> Outcome<Committed> {
        let since = Instant::now();
        loop {
            let error = match self.context.try_propose(&self.call, id.clone(), command).await? {
                Ok(committed) => return Ok(Ok(committed)),
                Err(error) => error,
            };
            let may_wait_for_leader = since.elapsed() < leader_timeout;
            match &error {
                // The same command under the same id takes effect only once.
                ProposeError::Unknown { request, .. } if self.has_time() => {
                    id = Some(request.clone());
                }
                ProposeError::NoQuorum { .. } | ProposeError::Busy { .. }
                    if may_wait_for_leader =>
                {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                // The caller also uses another node, and its home moves back and forth with each
                // step of both.
                ProposeError::Rejected(Rejection::NotHere { .. }) if self.has_time() => {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                ProposeError::Unknown { .. }
                | ProposeError::Abandoned { .. }
                | ProposeError::NoQuorum { .. }
                | ProposeError::Busy { .. }
                | ProposeError::Rejected(_)
                | ProposeError::TooLarge { .. }
                | ProposeError::Stopping
                | ProposeError::DiskFull { .. }
                | ProposeError::Fatal(_) => return Ok(Err(error)),
            }
        }
    }
}
