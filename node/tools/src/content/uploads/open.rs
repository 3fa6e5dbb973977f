//! An upload that is open in the log.

use nexus_domain::command::{Command, ProjectCommand};
use nexus_node_core::caller::CallerState;
use nexus_node_core::{Call, Context};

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
    /// Creates the guard for an upload that this caller has begun.
    pub(super) fn new(context: &Context, call: &Call<'_>, number: u64) -> Self {
        let (context, caller) = (context.clone(), call.caller.clone());
        Self { number, context, tool: call.tool, caller, is_settled: false }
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
        let (upload, context) = (self.number, self.context.clone());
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
