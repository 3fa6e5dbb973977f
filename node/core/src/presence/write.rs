//! Writes pending reports to the log: one entry a second at most.

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::command::presence::Report;
use nexus_domain::command::{Client, ConversationCommand, MeetingCommand, Status};
use nexus_domain::conversations::{self, CallerRow, caller_row};
use nexus_domain::{Actor, Command, Fault, limits, mail};
use nexus_raft::{ProposeError, Request, View};
use nexus_rt::{Backoff, Jobs, boxed};
use tokio_util::sync::CancellationToken;

use super::Presence;
use super::queue::{PendingReport, REPORTS_PER_CONVERSATION_MAX};

/// The minimum interval between writes to the log, and to the file (decision 57).
const WRITE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between checks for silent conversations.
const EXPIRE_INTERVAL: Duration = Duration::from_secs(30);
/// The interval between scans of the state for local conversations that are not watched.
const WATCH_INTERVAL: Duration = Duration::from_secs(30 * 60);
/// The longest pause after a failed try. Pending reports are safe in the file meanwhile.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// The maximum number of registrations in one round. Each takes a log entry.
const REGISTERED_MAX: usize = 16;
/// The timeout of one attempt at the first linearizable read.
const READY_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for which a message or a stance waits for its sender's marks.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval at which a message looks whether the log has those marks.
const FLUSH_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The number of conversations to read from the state at once.
const PAGE_SIZE: usize = 1_000;

/// The next step for a pending report.
enum Step {
    /// No write: the report changes nothing, or the conversation's home is another node.
    Nothing,
    /// Register the conversation here first: it is unknown, has another home, or has no working
    /// directory.
    Register { client: Client, cwd: String },
    /// Write these reports, in order.
    Report(Vec<Report>),
}

impl Presence {
    /// Writes pending reports and expires silent conversations, until the node stops.
    #[boxed]
    pub async fn run(self: Arc<Self>, jobs: Jobs, token: CancellationToken) {
        let work = async { tokio::join!(self.watch_loop(), self.write_loop()) };
        tokio::join!(token.run_until_cancelled(work), self.save_loop(&jobs, &token));
    }

    async fn write_loop(&self) {
        let mut pause = Backoff::new(WRITE_INTERVAL, RETRY_DELAY_MAX);
        loop {
            let _notified =
                tokio::time::timeout(EXPIRE_INTERVAL, self.reports_added.notified()).await;
            self.expire_silent();
            match self.write().await {
                Ok(false) => {}
                Ok(true) => {
                    pause.reset();
                    // A new conversation can be messaged as soon as its hook returns, so it is
                    // registered without the usual delay.
                    let write_now = self.write_now.notified();
                    let _notified = tokio::time::timeout(WRITE_INTERVAL, write_now).await;
                    self.reports_added.notify_one();
                }
                // Usually there is no majority. If the proposal is committed after all, repeating
                // its reports does no harm.
                Err(error) => {
                    tracing::debug!("presence: not written: {error}");
                    // An outage must not delay the reports for long after the network returns.
                    if matches!(error, ProposeError::NoQuorum { .. }) {
                        pause.reset();
                    }
                    tokio::time::sleep(pause.next()).await;
                    self.reports_added.notify_one();
                }
            }
        }
    }

    /// Periodically watches all local conversations that are not offline, so that they can time
    /// out. Some never send another event: those from before this node's restart, and those that an
    /// aborted call registered.
    async fn watch_loop(&self) {
        while !self.cluster.ready(READY_TIMEOUT).await {
            tokio::time::sleep(WRITE_INTERVAL).await;
        }
        loop {
            self.watch_online().await;
            tokio::time::sleep(WATCH_INTERVAL).await;
        }
    }

    async fn watch_online(&self) {
        let node = self.cluster.node();
        let now = self.clock.boot_millis();
        let mut after = String::new();
        loop {
            let found = match self
                .cluster
                .read_local(|view| conversations::walk(view, &after, PAGE_SIZE))
            {
                Ok(found) => found,
                Err(error) => {
                    tracing::error!(
                        error = &error as &dyn std::error::Error,
                        "presence: conversations cannot be read"
                    );
                    return;
                }
            };

            let Some(last) = found.last() else { return };
            after.clone_from(&last.id);
            let here = |row: &&CallerRow| row.home == node && row.status != Status::Offline;
            for row in found.iter().filter(here) {
                self.lock().liveness.watch(&row.id, now);
            }
            tokio::task::yield_now().await;
        }
    }

    /// Saves the file after each change. Runs concurrently with the log writes, which may wait long
    /// for a quorum.
    async fn save_loop(&self, jobs: &Jobs, token: &CancellationToken) {
        while token.run_until_cancelled(self.unsaved.notified()).await.is_some() {
            let file = self.file.clone();
            let state = Self::saved_state(&self.lock());
            // Do not cancel this write: the final one below would run concurrently with it.
            if let Err(error) = jobs.blocking("save presence", move || file.write(&state)).await {
                tracing::warn!(%error, "presence: not saved");
            }

            // A tool use is bound just before its call arrives, so bindings are saved at once.
            // Otherwise a crash in between would attribute the call to the wrong caller.
            let pause = tokio::time::timeout(WRITE_INTERVAL, self.save_now.notified());
            token.run_until_cancelled(pause).await;
        }

        // Save once more, so that the latest reports reach the log after the next start.
        let state = Self::saved_state(&self.lock());
        self.file.write(&state);
    }

    /// Writes pending reports and meeting marks. Returns whether anything was written.
    async fn write(&self) -> Result<bool, ProposeError> {
        let reported = self.write_reports().await?;
        Ok(self.write_meeting_marks().await? || reported)
    }

    /// Writes the meeting marks now, so that the log knows which posts the author of the next post
    /// or stance has seen. After an error, that command counts as written without having seen them.
    #[boxed]
    pub async fn flush_meeting_marks(&self) {
        let told = self.lock().meeting_marks.take();
        if told.is_empty() {
            return;
        }
        // Keep the marks queued, because this call may be cancelled. Repeating them is harmless.
        self.lock().meeting_marks.requeue(told.clone());
        let command = Command::Meeting(MeetingCommand::MarkDelivered { told });
        let proposal = self.cluster.propose(Request { actor: Actor::Node, id: None, command });
        tokio::time::timeout(FLUSH_TIMEOUT, proposal).await.ok();
    }

    /// Waits until the log knows which direct messages were announced to a conversation. After a
    /// timeout, its next message counts as written without having seen them.
    #[boxed]
    pub async fn flush_announced(&self, id: &str) {
        let shown = self.lock().queue.announced(id);
        let is_behind = || {
            let fresh =
                |view: &View<'_>, shown| mail::waiting(view, id, shown, 0).map(|it| it.fresh);
            self.cluster.read_local(|view| Ok(fresh(view, 0)? > fresh(view, shown)?))
        };
        if shown == 0 || !matches!(is_behind(), Ok(true)) {
            return;
        }

        // The write loop does it, so that the conversation's reports stay in order.
        self.write_now.notify_one();
        let written = async {
            while matches!(is_behind(), Ok(true)) {
                tokio::time::sleep(FLUSH_POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(FLUSH_TIMEOUT, written).await.ok();
    }

    /// Writes as many meeting marks as fit into one entry.
    async fn write_meeting_marks(&self) -> Result<bool, ProposeError> {
        let told = self.lock().meeting_marks.take();
        if told.is_empty() {
            return Ok(false);
        }
        let command = Command::Meeting(MeetingCommand::MarkDelivered { told: told.clone() });
        match self.cluster.propose(Request { actor: Actor::Node, id: None, command }).await {
            Ok(_) => Ok(true),
            // A retry would be rejected too, and a repeated announcement does little harm.
            Err(ProposeError::Rejected(rejection)) => {
                tracing::error!("presence: {rejection}");
                Ok(true)
            }
            Err(error) => {
                self.lock().meeting_marks.requeue(told);
                Err(error)
            }
        }
    }

    /// Writes as many pending reports as fit into one entry. Returns whether anything was written.
    async fn write_reports(&self) -> Result<bool, ProposeError> {
        let pending_reports = self.lock().queue.pending();
        let mut reports = Vec::new();
        let mut registered = 0;
        let mut written = Vec::new();
        for (id, revision, pending) in pending_reports {
            let is_full = reports.len() + REPORTS_PER_CONVERSATION_MAX > limits::REPORTS_MAX;
            if is_full || registered >= REGISTERED_MAX {
                break;
            }

            let mut step = self.step(&id, &pending)?;
            if let Step::Register { client, cwd } = step {
                let accepted = self.register(&id, client, cwd).await?;
                registered += 1;
                step = if accepted { self.step(&id, &pending)? } else { Step::Nothing };
            }
            match step {
                Step::Nothing => self.lock().queue.mark_written(&id, revision),
                // Another node took the conversation meanwhile, or this node is behind: try again
                // in the next round.
                Step::Register { .. } => {}
                Step::Report(own) => {
                    reports.extend(own);
                    written.push((id, revision));
                }
            }
        }

        if reports.is_empty() {
            return Ok(registered > 0);
        }

        let count = reports.len();
        let command = Command::Conversation(ConversationCommand::Report { reports });
        let request = Request { actor: Actor::Node, id: None, command };
        match self.cluster.propose(request).await {
            Ok(_) => {}
            // The log would refuse it again. These reports are lost, but later ones are not.
            Err(ProposeError::Rejected(rejection)) => {
                tracing::error!("presence: {rejection}");
            }
            Err(error) => return Err(error),
        }
        tracing::debug!(count, "presence: written");

        // Remove reports only now, and by revision: one that changed during the write stays queued.
        let mut inner = self.lock();
        for (id, revision) in written {
            inner.queue.mark_written(&id, revision);
        }
        drop(inner);
        self.unsaved.notify_one();
        Ok(true)
    }

    /// Returns the next step for a pending report, given the local state.
    fn step(&self, id: &str, pending: &PendingReport) -> Result<Step, ProposeError> {
        let node = self.cluster.node();
        let now = self.clock.boot_millis();
        let query = |view: &View<'_>| -> Result<Step, Fault> {
            let row = caller_row(view, id)?;
            let is_here = row.as_ref().is_some_and(|row| row.home == node);
            if !is_here || row.as_ref().is_some_and(|row| pending.adds_cwd(row)) {
                let registration = pending.registration(row.is_some() && !is_here);
                if let Some((client, cwd)) = registration {
                    return Ok(Step::Register { client, cwd: cwd.to_owned() });
                }
            }
            if !is_here {
                return Ok(Step::Nothing);
            }
            let Some(row) = row else { return Ok(Step::Nothing) };

            let (is_stale, has_no_calls) = {
                let liveness = &mut self.lock().liveness;
                let is_stale = liveness.is_activity_stale(id, now, row.last_active_tick);
                (is_stale, liveness.has_no_calls(id))
            };
            let mut pending = pending.clone();
            pending.is_resumed &= has_no_calls;
            let has_unconfirmed_mail = mail::unconfirmed(view, id)?.is_some();
            let reports = pending.to_reports(&row, is_stale, has_unconfirmed_mail);
            Ok(if reports.is_empty() { Step::Nothing } else { Step::Report(reports) })
        };

        self.cluster
            .read_local(query)
            .map_err(|error| ProposeError::Fatal(nexus_rt::error_chain(&error)))
    }

    /// Registers a conversation here. Returns whether the log accepted it. Hooks do not run in the
    /// client's process, so its incarnation is unknown.
    async fn register(&self, id: &str, client: Client, cwd: String) -> Result<bool, ProposeError> {
        let command = ConversationCommand::Register { client, cwd, incarnation: 0 };
        let actor = Actor::Caller(id.to_owned());
        let command = Command::Conversation(command);
        match self.cluster.propose(Request { actor, id: None, command }).await {
            Ok(_) => Ok(true),
            Err(ProposeError::Rejected(rejection)) => {
                tracing::warn!(id, "presence: not registered: {rejection}");
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }
}
