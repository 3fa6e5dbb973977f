//! Keeps news from an agent that waits in `read` while its machine's owner has paused their work.
//!
//! Such a wait takes nothing and ends empty, so the client calls again and loses no message.

use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::conversations::{caller_row, workspace_task};
use nexus_domain::people;
use nexus_node_core::{Call, Context, errors};
use tokio::time::Instant;

use super::Delivery;
use crate::messaging::waiting;

impl Delivery {
    /// Holds a waiting read that is about to return, until the work is resumed. Returns the note
    /// for its result if the work is still paused at `until`.
    pub(crate) async fn hold_during_pause(
        &self,
        context: &Context,
        call: &Call<'_>,
        until: Instant,
    ) -> Result<Option<String>, ApiError> {
        let caller = call.require_caller()?;
        let id = &caller.id;
        if people::is_person(id) {
            return Ok(None);
        }
        if self.cluster.unavailable_reason().is_none() {
            self.catch_up_before_waking(id).await;
        }
        if !self.is_paused() {
            return Ok(None);
        }

        // A retry returns what it has taken, and a task pauses only with its own person's work.
        let is_exempt = self.cluster.read_local(|view| {
            let task = caller_row(view, id)?.and_then(|row| workspace_task(&row));
            Ok(task.is_some() || context.is_repeated(view, call, caller)?)
        });
        if is_exempt.map_err(errors::read_failed)? || self.is_started_for_task(id) {
            return Ok(None);
        }

        let listening = self.begin_listening(id);
        let waited = tokio::time::timeout_at(until, self.wait_for_resume(id));
        let Some(waited) = self.stopping.run_until_cancelled(waited).await else {
            let text = "the node is stopping; nothing was read, so call again";
            return Err(ApiError::new(ErrorCode::Stopping, text).with_retry_after(1));
        };
        if let Some(listening) = listening {
            listening.finish();
        }
        if waited.is_ok() {
            return Ok(None);
        }

        self.presence.skip_activity_report(id);
        self.with_state(id, |state| state.is_held_by_pause = true);
        let again = waiting::call_read();
        Ok(Some(format!(
            "Your user has paused all work, so messages and turns wait until `nexus resume`. Do \
             nothing else, and {again} again."
        )))
    }

    /// Returns whether a pause has held a conversation's wait since its user's last prompt. Hooks
    /// and tool results must then not announce the news either, or the agent would act on it.
    pub(super) fn is_held_by_pause(&self, id: &str) -> bool {
        if !self.with_state(id, |state| state.is_held_by_pause) {
            return false;
        }
        let is_paused = self.is_paused();
        self.with_state(id, |state| state.is_held_by_pause &= is_paused);
        is_paused
    }

    async fn wait_for_resume(&self, id: &str) {
        loop {
            let news = self.news_of(id);
            let mut change = std::pin::pin!(news.notified());
            // Subscribe before checking, or a resume in between would not end the wait.
            change.as_mut().enable();
            if !self.is_paused() {
                return;
            }
            change.await;
        }
    }
}
