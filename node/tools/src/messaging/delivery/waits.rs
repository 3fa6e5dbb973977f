//! Long polling for a conversation's news. A request is held until there is news or it times out.
//! The waiter then asks again, so a wait survives a restart of the node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use nexus_contract::hook::{WAIT_SECONDS, WaitAnswer, WaitCall, WaitKind};
use nexus_contract::{ApiError, ErrorCode, ids};
use nexus_domain::command::{Room, Status};
use nexus_domain::{Event, meetings};
use nexus_node_core::{caller, clients, hook};
use nexus_raft::Hint;
use nexus_rt::boxed;
use tokio::sync::Notify;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::state::OfferTerms;
use super::{Delivery, text};

/// The interval between checks for waiters that are gone.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// The longest that the local state may lag behind the log when news wakes an agent.
const LAG_MAX: Duration = Duration::from_secs(2);

/// A guard for a held request, which ends the wait if the request is dropped unanswered.
pub(super) struct WaitGuard<'a> {
    delivery: &'a Delivery,
    id: String,
    waiter: &'a str,
    is_answered: bool,
}

impl<'a> WaitGuard<'a> {
    pub(super) fn new(delivery: &'a Delivery, id: &str, waiter: &'a str) -> Self {
        Self { delivery, id: id.to_owned(), waiter, is_answered: false }
    }

    /// Ends the request with an answer, so that its waiter may ask again.
    pub(super) fn finish(mut self) {
        self.is_answered = true;
    }
}

impl Drop for WaitGuard<'_> {
    fn drop(&mut self) {
        let now = self.delivery.clock.boot_millis();
        let is_held = self.delivery.with_state(&self.id, |state| state.pause(self.waiter, now));
        self.delivery.presence.record_wait(&self.id, is_held);
        if !self.is_answered {
            // The connection closed, so the waiter has exited.
            self.delivery.end_wait(&self.id, self.waiter);
        }
    }
}

impl Delivery {
    /// Waits for news of a conversation, for as long as a request may be held.
    ///
    /// # Errors
    /// If a field is invalid. The error names the field.
    #[boxed]
    pub async fn wait(&self, call: WaitCall) -> Result<WaitAnswer, ApiError> {
        let agent = hook::hook_info(call.client)?.agent;
        let given = caller::conversation_id("sessionId", agent, &call.session_id)
            .and_then(|id| ids::check_request("waiter", &call.waiter).map(|()| id))
            .map_err(|what| {
                ApiError::new(ErrorCode::BadRequest, format!("body is invalid: {what}"))
            })?;
        let until = Instant::now() + Duration::from_secs(WAIT_SECONDS);
        let given = self.presence.conversation_of_session(&given);
        let mut id = self.conversation_of(&call, &given);

        self.settle(&id, &call);
        // A waiter that failed to deliver backs off before its next attempt.
        if call.failed.is_some() {
            return Ok(WaitAnswer::default());
        }
        if call.shown.is_some() && call.kind != WaitKind::Monitor {
            self.end_wait(&id, &call.waiter);
            return Ok(ended("its news was shown"));
        }

        loop {
            // After `/clear`, the same monitor serves another conversation.
            let current = self.conversation_of(&call, &given);
            if current != id {
                self.end_wait(&id, &call.waiter);
                id = current;
            }

            let news = self.news_of(&id);
            let mut arrival = std::pin::pin!(news.notified());
            // Subscribe before checking, or news that arrives in between would not end the wait.
            arrival.as_mut().enable();

            if self.is_replaced(&id, &call) {
                self.end_wait(&id, &call.waiter);
                return Ok(ended("its process has started another session"));
            }
            if !self.attach(&id, &call) {
                return Ok(ended(
                    "a turn has begun, or something else waits for this conversation",
                ));
            }

            let held = WaitGuard::new(self, &id, &call.waiter);
            self.catch_up_before_waking(&id).await;
            let answer = match self.offer(&id, call.kind) {
                Some(answer) => Some(answer),
                None => match tokio::time::timeout_at(until, arrival).await {
                    Ok(()) => None,
                    Err(_elapsed) => Some(WaitAnswer::default()),
                },
            };
            held.finish();
            if let Some(answer) = answer {
                return Ok(answer);
            }
        }
    }

    /// Returns the conversation that a waiter currently serves.
    fn conversation_of(&self, call: &WaitCall, given: &str) -> String {
        let process = if call.kind == WaitKind::Monitor { call.process.as_ref() } else { None };
        let current = process.and_then(|process| self.presence.conversation_of_process(process));
        current.unwrap_or_else(|| given.to_owned())
    }

    /// Returns whether the waiter's agent has left this conversation for another one.
    fn is_replaced(&self, id: &str, call: &WaitCall) -> bool {
        let is_single = clients::has_one_session_per_process(call.client);
        let process = if is_single { call.process.as_deref() } else { None };
        let current = process.and_then(|process| self.presence.conversation_of_process(process));
        current.is_some_and(|current| current != id)
    }

    /// Records the waiter's report on the previous offer.
    fn settle(&self, id: &str, call: &WaitCall) {
        if let Some(failed) = call.failed {
            self.with_state(id, |state| state.fail(failed));
        }
        let Some(shown) = call.shown else { return };
        let now = self.clock.boot_millis();
        let announced = self.with_state(id, |state| {
            if call.kind == WaitKind::Monitor {
                state.show(shown, now);
                return None;
            }
            state.confirm(Some(shown))
        });
        if let Some(marks) = announced {
            self.record_announced(id, marks);
        }
    }

    /// Starts or resumes a wait. Returns `false` if the waiter should exit.
    fn attach(&self, id: &str, call: &WaitCall) -> bool {
        let now = self.clock.boot_millis();
        let (may_wait, begins, is_working) = self.with_state(id, |state| {
            let had = state.has_waiter(now);
            let may_wait = state.attach(&call.waiter, call.kind, now);
            (may_wait, !had, state.is_working())
        });
        if may_wait && begins && !is_working {
            self.presence.record_status(id, Status::Listening);
        }
        if may_wait {
            self.presence.record_wait(id, true);
        }
        may_wait
    }

    /// Ends a wait. Without a waiter or a turn, the conversation becomes idle.
    fn end_wait(&self, id: &str, waiter: &str) {
        let is_idle = self.with_state(id, |state| state.detach(waiter) && !state.is_working());
        if is_idle {
            self.presence.record_status(id, Status::Idle);
        }
    }

    pub(super) fn news_of(&self, id: &str) -> Arc<Notify> {
        Arc::clone(&self.lock().conversations.entry(id.to_owned()).or_default().news)
    }

    /// Lets a machine that was offline apply the rest of the log before news wakes an agent,
    /// because a later entry may have paused the owner's work.
    pub(super) async fn catch_up_before_waking(&self, id: &str) {
        if !self.cluster.is_current_within(LAG_MAX) && self.load_waking_news(id).is_some() {
            // A linearizable read waits for the log. Without a quorum, the local state is used.
            Box::pin(self.cluster.read(|_| Ok(()))).await.ok();
        }
    }

    /// Returns the news that a waiter may deliver now, if any.
    fn offer(&self, id: &str, kind: WaitKind) -> Option<WaitAnswer> {
        if self.is_paused() {
            return None;
        }
        for _ in 0..super::ATTEMPTS_MAX {
            let is_working = self.with_state(id, |state| state.is_working());
            // During a turn, the conversation's hooks deliver the news.
            if is_working && kind != WaitKind::Monitor {
                return None;
            }

            let (news, revision, turns) = self.load_waking_news(id)?;
            // A monitor's output during a turn does not start a new one.
            let counts = news.counts() && !is_working;
            let number = u64::from(u32::from_le_bytes(nexus_rt::unique_bytes()));
            let marks = news.marks(!is_working);
            let now = self.clock.boot_millis();

            let options = self.options(turns, counts);
            let is_headline = kind == WaitKind::Monitor
                && (text::needs_hook(&news, options, is_working)
                    || self.with_state(id, |state| state.has_headline()));
            if is_headline && is_working && self.expects_hook(id, now) {
                return None;
            }

            let terms = OfferTerms { number, counts, is_headline };
            if self.with_state(id, |state| state.offer(marks, revision, terms, now)) {
                let text = if is_headline {
                    text::headline(&news, is_working)
                } else {
                    self.format_news(id, &news, options)
                };
                return Some(WaitAnswer { text: Some(text), number: Some(number), ended: None });
            }
        }
        None
    }

    /// Wakes waiters when the state changes for them, until the node stops.
    #[boxed]
    pub async fn run(self: Arc<Self>, token: CancellationToken) {
        let mut hints = self.cluster.hints();
        let mut queued = self.outbox.changes();
        let mut sweep = tokio::time::interval(SWEEP_INTERVAL);
        self.restore_clients();
        self.expect_interrupted_reads();

        let work = async {
            loop {
                tokio::select! {
                    hint = hints.recv() => match hint {
                        Ok(Hint::Applied { events, .. }) => self.wake_for_events(&events),
                        Ok(Hint::Reset) | Err(RecvError::Lagged(_)) => self.wake_all(),
                        Err(RecvError::Closed) => return,
                    },
                    Ok(()) = queued.changed() => self.wake_all(),
                    () = self.client_started.notified() => self.check_clients().await,
                    _ = sweep.tick() => {
                        self.sweep();
                        self.report_turn_limit();
                        self.check_clients().await;
                    }
                }
            }
        };
        token.run_until_cancelled(async { tokio::join!(work, self.write_reports()) }).await;
    }

    /// Wakes the waiters that these events may concern.
    fn wake_for_events(&self, events: &[Event]) {
        let mut rooms = BTreeSet::new();
        for event in events {
            match event {
                Event::Inbox { conversation } => self.wake(conversation),
                // Each waiter checks for itself whether its session has moved, or may be woken.
                Event::Agents { .. } | Event::Pause => return self.wake_all(),
                Event::Meeting { id } | Event::Posted { room: Room::Meeting(id), .. } => {
                    rooms.insert(id);
                }
                Event::Posted { room: Room::Global, .. }
                | Event::Conversation { .. }
                | Event::Members { .. }
                | Event::Due
                | Event::Timing
                | Event::Project { .. }
                | Event::Document { .. }
                | Event::Strategy
                | Event::Team
                | Event::Repo { .. }
                | Event::Task { .. } => {}
            }
        }

        for room in rooms {
            match self.cluster.read_local(|view| meetings::listeners(view, room)) {
                Ok(listeners) => listeners.iter().for_each(|id| self.wake(id)),
                Err(_unreadable) => return self.wake_all(),
            }
        }
    }

    fn wake_all(&self) {
        for conversation in self.lock().conversations.values() {
            conversation.news.notify_waiters();
        }
    }

    /// Removes waiters that timed out, and confirms offers that monitors printed a while ago.
    fn sweep(&self) {
        let now = self.clock.boot_millis();
        let mut idle = Vec::new();
        let mut announced = Vec::new();
        for (id, conversation) in &mut self.lock().conversations {
            if let Some(marks) = conversation.state.settle(now) {
                announced.push((id.clone(), marks));
            }
            if conversation.state.drop_lost_waiter(now) && !conversation.state.is_working() {
                idle.push(id.clone());
            }
        }

        for (id, marks) in announced {
            self.record_announced(&id, marks);
        }
        for id in idle {
            self.presence.record_status(&id, Status::Idle);
        }
    }
}

fn ended(why: &str) -> WaitAnswer {
    WaitAnswer { ended: Some(why.to_owned()), ..WaitAnswer::default() }
}
