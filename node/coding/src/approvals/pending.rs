//! The open permission prompts and questions of this machine's agents.
//!
//! The log records that a prompt is pending and which answer came first; the prompt's details stay
//! on this machine. A client hook waits in [`Approvals::wait_for_answer`] for each dialog and
//! delivers the answer. A later hook reports an answer at the keyboard. If the dialog closes, its
//! hook exits.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nexus_adapter::hook::permission;
use nexus_agents::runs::Runs;
use nexus_agents::sessions::Sessions;
use nexus_contract::approvals::{AskAnswer, AskCall, QUESTION_TOOL};
use nexus_contract::hook::WAIT_SECONDS;
use nexus_contract::{ApiError, CallerId as _, ErrorCode};
use nexus_domain::command::agents::{AgentCommand, End, Level, Verdict};
use nexus_domain::{NodeId, agents};
use nexus_node_core::Context;
use nexus_node_core::hook::{Kind, ParsedHook};
use nexus_raft::ProposeError;
use serde_json::{Map, Value};
use tokio::sync::watch;
use tokio::time::Instant;

use super::session_rules::{Author, SessionRules};
use crate::log_entries;
use crate::sessions::terminals::Terminals;

/// The time for which a dialog stays open after its hook's last poll. A live hook polls at once.
const HOOK_TIMEOUT: Duration = Duration::from_secs(3);
/// The delay before retrying a failed write to the log.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// The keyboard idle time after which the user counts as away.
const AWAY_SECONDS: u64 = 300;
/// The interval for checking whether a dialog was handled at the keyboard.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of tracked dialogs. Further ones appear only in their own terminal.
const OPEN_MAX: usize = 64;

/// The dialogs that are open on this machine, by id.
#[derive(Debug, Default)]
pub struct Dialogs {
    open: std::sync::Mutex<BTreeMap<String, Dialog>>,
    changes: watch::Sender<u64>,
    /// Set if the user has declared that they are away.
    is_away: AtomicBool,
    /// Notices of remote answers, by session, that a hook has yet to display.
    notices: std::sync::Mutex<VecDeque<(String, String)>>,
    rules: SessionRules,
}

/// The part of a person's answer that stays out of the log.
#[derive(Debug, Clone)]
pub(crate) struct Reply {
    /// The machine on which the person answered.
    pub(crate) node: NodeId,
    /// The answers to questions, by question.
    pub(crate) answers: Map<String, Value>,
    /// True if an approval also covers the rest of the session.
    pub(crate) for_session: bool,
    /// The reason for a denial.
    pub(crate) reason: Option<String>,
}

/// An open permission prompt or question.
#[derive(Debug, Clone)]
struct Dialog {
    call: AskCall,
    /// The number of hook requests that are waiting.
    waiting_hooks: u32,
    /// The time at which the last hook request ended.
    last_poll: Instant,
    /// The replies, by person.
    replies: BTreeMap<String, Reply>,
    end: Option<End>,
}

/// A guard for a waiting hook request.
struct WaitingHook<'a> {
    dialogs: &'a Dialogs,
    id: &'a str,
}

impl Drop for WaitingHook<'_> {
    fn drop(&mut self) {
        self.dialogs.update(self.id, |dialog| {
            dialog.waiting_hooks = dialog.waiting_hooks.saturating_sub(1);
            dialog.last_poll = Instant::now();
        });
    }
}

impl Dialogs {
    /// Records whether the user of this machine is away.
    pub fn set_away(&self, is_away: bool) {
        self.is_away.store(is_away, Ordering::Relaxed);
    }

    /// Returns whether the user is away, given the keyboard idle time.
    fn is_user_away(&self, idle_seconds: u64) -> bool {
        idle_seconds >= AWAY_SECONDS || self.is_away.load(Ordering::Relaxed)
    }

    fn update(&self, id: &str, change: impl FnOnce(&mut Dialog)) {
        if let Some(dialog) = nexus_rt::lock(&self.open).get_mut(id) {
            change(dialog);
        }
        self.wake();
    }

    /// Marks a dialog as ended, unless it has ended already.
    pub fn end(&self, id: &str, end: End) {
        self.update(id, |dialog| dialog.end = dialog.end.or(Some(end)));
    }

    /// Wakes all tasks that wait on a dialog.
    pub fn wake(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }

    fn get(&self, id: &str) -> Option<Dialog> {
        nexus_rt::lock(&self.open).get(id).cloned()
    }

    pub(super) fn call(&self, id: &str) -> Option<AskCall> {
        self.get(id).map(|dialog| dialog.call)
    }

    /// Returns a request for which a session waits.
    pub(crate) fn waiting_in(&self, session: &str) -> Option<AskCall> {
        let open = nexus_rt::lock(&self.open);
        let mut waiting = open.values().filter(|dialog| dialog.end.is_none());
        waiting.find(|dialog| dialog.call.session_id == session).map(|dialog| dialog.call.clone())
    }

    /// Returns a dialog's folder and tool input, without secrets.
    pub(crate) fn details(&self, id: &str) -> Option<(String, Value)> {
        let mut call = self.get(id)?.call;
        nexus_rt::secrets::redact_json(&mut call.input);
        Some((call.cwd, call.input))
    }

    /// Stores a person's reply until the log decides which answer came first.
    ///
    /// # Errors
    /// If the dialog has gone, or if only some of its questions are answered.
    pub(crate) fn store_reply(&self, id: &str, by: &str, mut reply: Reply) -> Result<(), ApiError> {
        let answers = &mut reply.answers;
        let Some(dialog) = self.get(id).filter(|dialog| dialog.end.is_none()) else {
            return Err(ApiError::invalid("the agent is no longer waiting for this answer"));
        };
        let questions = dialog.call.input.get("questions").and_then(Value::as_array);
        for asked in questions.into_iter().flatten().filter_map(|it| it.get("question")?.as_str()) {
            // The person saw the redacted question, and the agent expects its own text.
            let shown = nexus_rt::secrets::redact(asked);
            if shown != asked
                && let Some(answer) = answers.remove(&shown)
            {
                answers.insert(asked.to_owned(), answer);
            }
            if !answers.is_empty() && answers.get(asked).is_none_or(|answer| answer == "") {
                let text = format!("{shown:?} has no answer: give one for each question");
                return Err(ApiError::of_field(ErrorCode::InvalidArguments, "answers", text));
            }
        }
        self.update(id, |dialog| drop(dialog.replies.insert(by.to_owned(), reply)));
        Ok(())
    }

    /// Takes the notice of a remote answer, if this hook can display it. The hook that delivers the
    /// answer cannot.
    pub fn take_notice(&self, event: &ParsedHook) -> Option<String> {
        if !matches!(event.kind(), Kind::AfterTool | Kind::AfterTools | Kind::Stop) {
            return None;
        }
        let mut notices = nexus_rt::lock(&self.notices);
        let index = notices.iter().rposition(|(session, _)| session == event.session())?;
        notices.remove(index).map(|(_, line)| line)
    }

    /// Ends the dialogs that a hook event shows to have been answered at the keyboard.
    pub fn on_hook(&self, event: &ParsedHook) {
        if matches!(event.kind(), Kind::End) {
            self.rules.end_session(event.session());
        }
        let is_over = |call: &AskCall| match event.kind() {
            Kind::AfterTool => event.is_use_of(&call.tool, &call.input_hash),
            Kind::Stop | Kind::Interrupted | Kind::Prompt | Kind::Start | Kind::End => true,
            Kind::BeforeTool | Kind::AfterTools | Kind::Other => false,
        };
        let mut open = nexus_rt::lock(&self.open);
        // Skip prompts that came without a hook: their agent reports the end itself.
        let of_session = open.values_mut().filter(|dialog| {
            dialog.call.session_id == event.session() && !dialog.call.input_hash.is_empty()
        });
        let mut found = false;
        for dialog in of_session.filter(|dialog| is_over(&dialog.call)) {
            dialog.end.get_or_insert(End::Keyboard);
            found = true;
        }
        drop(open);
        if found {
            self.wake();
        }
    }
}

/// Holds the permission prompts of this machine's agents until they are answered.
#[derive(Debug)]
pub struct Approvals {
    context: Context,
    sessions: Arc<Sessions>,
    pub(super) runs: Runs,
    terminals: Arc<Terminals>,
    /// The open prompts.
    pub dialogs: Dialogs,
}

impl Approvals {
    pub(crate) fn new(
        context: &Context,
        sessions: &Arc<Sessions>,
        runs: &Runs,
        terminals: &Arc<Terminals>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            sessions: Arc::clone(sessions),
            runs: runs.clone(),
            terminals: Arc::clone(terminals),
            dialogs: Dialogs::default(),
        })
    }

    /// Holds a hook request until its dialog is answered or ends, or the poll times out.
    pub async fn wait_for_answer(self: &Arc<Self>, call: AskCall) -> AskAnswer {
        let ended = AskAnswer { ended: true, ..AskAnswer::default() };
        if self.is_allowed_for_session(&call) {
            return AskAnswer { output: Some(permission::allow(None)), ..ended };
        }
        let limit = match call.idle_seconds {
            None => Duration::from_secs(WAIT_SECONDS),
            Some(idle) if self.may_delay_dialog(&call, idle).await => POLL_INTERVAL,
            Some(_) => return ended,
        };
        let id = call.id.clone();
        let is_new = {
            let mut open = nexus_rt::lock(&self.dialogs.open);
            if open.len() >= OPEN_MAX && !open.contains_key(&id) {
                return ended;
            }
            let last_poll = Instant::now();
            let replies = BTreeMap::new();
            let dialog = Dialog { call, waiting_hooks: 0, last_poll, replies, end: None };
            let is_new = !open.contains_key(&id);
            open.entry(id.clone()).or_insert(dialog).waiting_hooks += 1;
            is_new
        };
        let _waiting = WaitingHook { dialogs: &self.dialogs, id: &id };
        if is_new {
            let this = Arc::clone(self);
            let token = self.context.jobs.token();
            let id = id.clone();
            self.context.jobs.spawn("approval", async move {
                token.run_until_cancelled(this.log_dialog(&id)).await;
            });
        }
        let answered = async {
            let mut changes = self.dialogs.changes.subscribe();
            let mut hints = self.context.cluster.hints();
            loop {
                let Some(dialog) = self.dialogs.get(&id) else { return ended };
                if let Some((output, explained)) = self.hook_output(&dialog) {
                    self.dialogs.update(&id, |dialog| dialog.end = Some(End::Gone));
                    return AskAnswer { output: Some(output), ended: true, explained };
                }
                if dialog.end.is_some() {
                    return ended;
                }
                // These channels close only when the node stops.
                tokio::select! {
                    _ = changes.changed() => {}
                    _ = hints.recv() => {}
                }
            }
        };
        tokio::time::timeout(limit, answered).await.unwrap_or_default()
    }

    /// Returns whether a person who may still steer has allowed such a call for its session.
    fn is_allowed_for_session(&self, call: &AskCall) -> bool {
        let cluster = &self.context.cluster;
        let own = cluster.node();
        let now = self.context.clock.wall_millis();
        let may_steer = |author: &Author| {
            let person = Some(author.person.as_str());
            let level =
                cluster.read_local(|view| agents::level_at(view, own, author.node, person, now));
            level.is_ok_and(|level| level == Some(Level::Steer))
        };
        self.dialogs.rules.covers(call, may_steer)
            && self.terminals.block_reason(call.agent, &call.session_id).is_none()
    }

    /// Returns whether a hook may delay its dialog: the user is away, and no shared server reports
    /// the session's prompts.
    async fn may_delay_dialog(&self, call: &AskCall, idle_seconds: u64) -> bool {
        self.dialogs.is_user_away(idle_seconds)
            && !self.runs.shared(call.agent).await.contains(&call.session_id)
    }

    /// Returns the hook's output, if the log has an answer or the turn must end, and whether it has
    /// a person's reason.
    fn hook_output(&self, dialog: &Dialog) -> Option<(Value, bool)> {
        if let Some(why) = self.terminals.block_reason(dialog.call.agent, &dialog.call.session_id) {
            return Some((permission::deny(&why), false));
        }
        let id = &dialog.call.id;
        let node = self.context.cluster.node();
        let approval =
            self.context.cluster.read_local(|view| agents::approval(view, node, id)).ok()??;
        let answer = approval.answer?;
        let name =
            answer.by.caller_kind().conversation().map_or(answer.by.as_str(), |(_, name)| name);
        let reply = dialog.replies.get(&answer.by);
        let reason = reply.and_then(|reply| reply.reason.as_deref());
        let decision = match answer.verdict {
            Verdict::Allow => {
                if let Some(reply) = reply.filter(|reply| reply.for_session) {
                    let author = Author { person: answer.by.clone(), node: reply.node };
                    self.dialogs.rules.add(&dialog.call, author);
                }
                permission::allow(None)
            }
            Verdict::Deny => permission::deny(&match reason {
                Some(reason) => format!("{name} denied this request: {reason}"),
                None => format!("{name} denied this request."),
            }),
            Verdict::Answered => {
                let mut input = dialog.call.input.clone();
                let answers = reply.map(|reply| reply.answers.clone()).unwrap_or_default();
                if let Some(fields) = input.as_object_mut() {
                    fields.insert("answers".to_owned(), Value::Object(answers));
                }
                permission::allow(Some(input))
            }
        };
        let line = format!("{name} answered this request through nexus: {}", dialog.call.tool);
        let mut notices = nexus_rt::lock(&self.dialogs.notices);
        notices.push_front((dialog.call.session_id.clone(), line));
        notices.truncate(OPEN_MAX);
        Some((decision, reason.is_some()))
    }

    /// Records the opening and closing of a dialog in the log.
    async fn log_dialog(&self, id: &str) {
        let Some(Dialog { call, .. }) = self.dialogs.get(id) else { return };
        let ask = AgentCommand::Ask {
            id: id.to_owned(),
            agent: call.agent.id().to_owned(),
            session: call.session_id,
            tool: call.tool,
        };
        let mut changes = self.dialogs.changes.subscribe();
        let mut should_write = true;
        let mut may_be_logged = false;
        let mut was_shown = false;
        let end = loop {
            if should_write {
                let written = log_entries::propose(&self.context.cluster, ask.clone()).await;
                // If the log refuses this, the dialog stays local.
                let is_refused = matches!(written, Err(ProposeError::Rejected(_)));
                let is_lost = matches!(written, Err(ProposeError::NoQuorum { .. }));
                should_write = written.is_err() && !is_refused;
                may_be_logged |= !is_refused && !is_lost;
            }
            changes.mark_unchanged();
            let Some(dialog) = self.dialogs.get(id) else { return };
            if let Some(end) = dialog.end {
                break end;
            }
            if dialog.waiting_hooks == 0 && dialog.last_poll.elapsed() >= HOOK_TIMEOUT {
                break End::Gone;
            }
            // Check the session's status: the next hook fires only after the tool has finished.
            let is_shown = !dialog.call.input_hash.is_empty()
                && self.sessions.shows_dialog(&dialog.call.session_id);
            if std::mem::replace(&mut was_shown, is_shown) && !is_shown {
                break End::Keyboard;
            }
            let pause = if should_write { RETRY_DELAY } else { POLL_INTERVAL };
            // On a timeout, check whether the hook is still alive.
            tokio::time::timeout(pause, changes.changed()).await.ok();
        };
        let close = AgentCommand::Close { id: id.to_owned(), end };
        nexus_rt::lock(&self.dialogs.open).remove(id);
        self.dialogs.wake();
        while may_be_logged {
            let closed = log_entries::propose(&self.context.cluster, close.clone()).await;
            may_be_logged = closed.is_err_and(|error| !matches!(error, ProposeError::Rejected(_)));
            if may_be_logged {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// Converts an answer to its verdict in the log.
pub(crate) fn verdict(tool: &str, allow: bool) -> Verdict {
    match allow {
        true if tool == QUESTION_TOOL => Verdict::Answered,
        true => Verdict::Allow,
        false => Verdict::Deny,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_is_away_after_five_idle_minutes_or_when_declared() {
        let dialogs = Dialogs::default();
        let away = || [0, 299, 300].map(|seconds| dialogs.is_user_away(seconds));
        assert_eq!(away(), [false, false, true]);
        dialogs.set_away(true);
        assert_eq!(away(), [true; 3]);
        dialogs.set_away(false);
        assert_eq!(away(), [false, false, true]);
    }
}
