//! An upload that is open in the log.

use std::time::Duration;

use nexus_domain::Reply;
use nexus_domain::command::{Command, ProjectCommand};
use nexus_node_core::caller::CallerState;
use nexus_node_core::{Call, Context, errors};
use nexus_raft::{Committed, ProposeError};
use tokio::sync::oneshot;

use super::steps::{Outcome, Steps};

/// A guard for an open upload. Dropping it early, as when the caller disconnects, aborts the upload
/// and frees its slot and space.
#[derive(Debug)]
pub(super) struct OpenUpload {
    number: u64,
    context: Context,
    tool: &'static str,
    caller: CallerState,
    /// Set once the upload is committed or gone, so there is nothing to abort.
    is_settled: bool,
}

impl OpenUpload {
    /// Proposes the command that begins an upload, and returns the upload's guard.
    ///
    /// A job waits for the reply, because only the reply has the upload's number. If this future is
    /// dropped meanwhile, the job drops the guard, which aborts the upload.
    pub(super) async fn begin(
        steps: &Steps,
        id: Option<String>,
        command: Command,
    ) -> Outcome<Self> {
        let (sender, receiver) = oneshot::channel();
        let jobs = &steps.context.jobs;
        let steps = steps.clone();
        let stop = jobs.token();
        jobs.spawn("begin upload", async move {
            let proposal = steps.propose(id, &command, Duration::ZERO);
            let Some(outcome) = stop.run_until_cancelled(proposal).await else { return };
            drop(sender.send(outcome.and_then(|outcome| Self::from_reply(steps, outcome))));
        });
        receiver.await.unwrap_or(Ok(Err(ProposeError::Stopping)))
    }

    fn from_reply(steps: Steps, outcome: Result<Committed, ProposeError>) -> Outcome<Self> {
        let Steps { context, call: Call { tool, caller, .. }, .. } = steps;
        match outcome.map(|committed| committed.reply) {
            Ok(Reply::Uploading { upload, .. }) => {
                Ok(Ok(Self { number: upload, context, tool, caller, is_settled: false }))
            }
            Ok(_) => Err(errors::unexpected_reply(tool)),
            Err(error) => Ok(Err(error)),
        }
    }

    /// Returns the upload's number.
    pub(super) fn number(&self) -> u64 {
        self.number
    }

    /// Disarms the guard, because the upload was committed or is gone.
    pub(super) fn mark_settled(&mut self) {
        self.is_settled = true;
    }
}

impl Drop for OpenUpload {
    fn drop(&mut self) {
        if self.is_settled {
            return;
        }
        let upload = self.number;
        let context = self.context.clone();
        let call = Call::new(self.tool, self.caller.clone());
        self.context.jobs.spawn("abandon upload", async move {
            let command = Command::Project(ProjectCommand::AbandonUpload { upload });
            // If this fails, the upload expires an hour after it began.
            if let Err(failed) = context.propose(&call, command).await {
                let error = &failed.error;
                tracing::debug!(upload, %error, "an abandoned upload stays open until it expires");
            }
        });
    }
}
