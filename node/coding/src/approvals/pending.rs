//! What the agents of this machine ask their user, while the dialog is on the screen.
//!
//! The log says that one waits, and which answer came first; what exactly it wants is only here. A
//! hook of the client stands beside each dialog ([`Approvals::hold`]) and passes the answer on. If
//! somebody answers at the keyboard, a later hook tells so; if the dialog goes away, so does the
//! hook that stood beside it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nexus_adapter::hook::permission;
use nexus_agents::runs::Runs;
use nexus_agents::sessions::Sessions;
use nexus_contract::approvals::{AskAnswer, AskCall, QUESTION_TOOL};
use nexus_contract::hook::WAIT_SECONDS;
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::agents;
use nexus_domain::command::agents::{AgentCommand, End, Verdict};
use nexus_node_core::Context;
use nexus_node_core::hook::{Kind, ParsedHook};
use nexus_raft::ProposeError;
use serde_json::{Map, Value};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::log_entries;
use crate::sessions::terminals::Terminals;

/// How long a dialog counts as open after its hook was last heard: it asks again at once.
const GONE: Duration = Duration::from_secs(3);
/// The pause after the log did not take something.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// After how many seconds without a key somebody counts as away.
const AWAY_SECONDS: u64 = 300;
/// How often to look whether somebody at the keyboard has done something about a dialog.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How many dialogs are kept at most; others are only on their own screen.
const OPEN_MAX: usize = 64;

/// The dialogs that are open on this machine, by id.
#[derive(Debug, Default)]
pub struct Dialogs {
    open: std::sync::Mutex<BTreeMap<String, Dialog>>,
    changes: watch::Sender<u64>,
    /// Whether the user of this machine has said that they are away.
    is_away: AtomicBool,
    /// Who has answered in which session, until a hook has shown that there.
    untold: std::sync::Mutex<VecDeque<(String, String)>>,
}

/// A dialog.
#[derive(Debug, Clone)]
struct Dialog {
    call: AskCall,
    /// How many requests of its hook wait now.
    held: u32,
    /// When the last one ended.
    heard: Instant,
    /// What people have chosen for its questions, by who they are.
    answers: BTreeMap<String, Map<String, Value>>,
    end: Option<End>,
}

/// A request of a hook that waits.
struct Held<'a> {
    approvals: &'a Dialogs,
    id: &'a str,
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        self.approvals.change(self.id, |dialog| {
            dialog.held = dialog.held.saturating_sub(1);
            dialog.heard = Instant::now();
        });
    }
}

impl Dialogs {
    /// Notes whether the user of this machine is away.
    pub fn set_away(&self, is_away: bool) {
        self.is_away.store(is_away, Ordering::Relaxed);
    }

    /// Returns whether nobody sits at a keyboard whose last key was pressed so long ago.
    fn is_nobody_there(&self, idle_seconds: u64) -> bool {
        idle_seconds >= AWAY_SECONDS || self.is_away.load(Ordering::Relaxed)
    }

    fn change(&self, id: &str, change: impl FnOnce(&mut Dialog)) {
        if let Some(dialog) = nexus_rt::lock(&self.open).get_mut(id) {
            change(dialog);
        }
        self.wake();
    }

    /// Notes that a dialog has gone, unless that is known.
    pub fn end(&self, id: &str, end: End) {
        self.change(id, |dialog| dialog.end = dialog.end.or(Some(end)));
    }

    /// Has all who wait beside a dialog look again.
    pub fn wake(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }

    fn get(&self, id: &str) -> Option<Dialog> {
        nexus_rt::lock(&self.open).get(id).cloned()
    }

    /// Returns what a dialog is about: its folder, and with what the tool is to be used.
    pub(crate) fn contents(&self, id: &str) -> Option<(String, Value)> {
        self.get(id).map(|dialog| (dialog.call.cwd, dialog.call.input))
    }

    /// Keeps what somebody has chosen, until the log says whose answer counts.
    ///
    /// # Errors
    /// If the dialog has gone, or if only some of its questions are answered.
    pub fn keep(&self, id: &str, by: &str, answers: Map<String, Value>) -> Result<(), ApiError> {
        let Some(dialog) = self.get(id).filter(|dialog| dialog.end.is_none()) else {
            return Err(ApiError::invalid("the agent does not ask this any more"));
        };
        let questions = dialog.call.input.get("questions").and_then(Value::as_array);
        let mut texts =
            questions.into_iter().flatten().filter_map(|it| it.get("question")?.as_str());
        let is_open = |text: &&str| answers.get(*text).is_none_or(|answer| answer == "");
        if let Some(open) = texts.find(is_open).filter(|_| !answers.is_empty()) {
            let text = format!("{open:?} has none; give one for each question");
            return Err(ApiError::of_field(ErrorCode::InvalidArguments, "answers", text));
        }
        self.change(id, |dialog| drop(dialog.answers.insert(by.to_owned(), answers)));
        Ok(())
    }

    /// Returns who has answered from elsewhere, if this hook can show it to whoever sits there. The
    /// hook that brings an answer cannot.
    pub fn take_untold(&self, event: &ParsedHook) -> Option<String> {
        if !matches!(event.kind(), Kind::AfterTool | Kind::AfterTools | Kind::Stop) {
            return None;
        }
        let mut untold = nexus_rt::lock(&self.untold);
        let place = untold.iter().rposition(|(session, _)| session == event.session())?;
        untold.remove(place).map(|(_, line)| line)
    }

    /// Learns from a hook that a dialog was answered at the keyboard.
    pub fn hear(&self, event: &ParsedHook) {
        let is_over = |call: &AskCall| match event.kind() {
            Kind::AfterTool => event.is_use_of(&call.tool, &call.input_hash),
            Kind::Stop | Kind::Interrupted | Kind::Prompt | Kind::Start | Kind::End => true,
            Kind::BeforeTool | Kind::AfterTools | Kind::Other => false,
        };
        let mut open = nexus_rt::lock(&self.open);
        // A program that asks the node itself, without a hook, also says when that is over.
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

    /// Holds a hook beside its dialog until there is an answer, or for a while.
    pub async fn hold(self: &Arc<Self>, call: AskCall) -> AskAnswer {
        let ended = AskAnswer { output: None, ended: true };
        let limit = match call.idle_seconds {
            None => Duration::from_secs(WAIT_SECONDS),
            Some(idle) if self.may_hold_back(&call, idle).await => POLL_INTERVAL,
            Some(_) => return ended,
        };
        let id = call.id.clone();
        let is_new = {
            let mut open = nexus_rt::lock(&self.dialogs.open);
            if open.len() >= OPEN_MAX && !open.contains_key(&id) {
                return ended;
            }
            let (heard, answers) = (Instant::now(), BTreeMap::new());
            let dialog = Dialog { call, held: 0, heard, answers, end: None };
            let is_new = !open.contains_key(&id);
            open.entry(id.clone()).or_insert(dialog).held += 1;
            is_new
        };
        let _held = Held { approvals: &self.dialogs, id: &id };
        if is_new {
            let (this, token, id) = (Arc::clone(self), self.context.jobs.token(), id.clone());
            self.context.jobs.spawn("approval", async move {
                token.run_until_cancelled(this.follow_dialog(&id)).await;
            });
        }
        let answered = async {
            let mut changes = self.dialogs.changes.subscribe();
            let mut hints = self.context.cluster.hints();
            loop {
                let Some(dialog) = self.dialogs.get(&id) else { return ended };
                if let Some(output) = self.output(&dialog) {
                    self.dialogs.change(&id, |dialog| dialog.end = Some(End::Gone));
                    return AskAnswer { output: Some(output), ended: true };
                }
                if dialog.end.is_some() {
                    return ended;
                }
                // An end of these channels is the end of the node.
                tokio::select! {
                    _ = changes.changed() => {}
                    _ = hints.recv() => {}
                }
            }
        };
        tokio::time::timeout(limit, answered).await.unwrap_or_default()
    }

    /// Returns whether a dialog may wait for its hook: nobody sits there, and no server tells it.
    async fn may_hold_back(&self, call: &AskCall, idle_seconds: u64) -> bool {
        self.dialogs.is_nobody_there(idle_seconds)
            && !self.runs.shared(call.agent).await.contains(&call.session_id)
    }

    /// Returns what the hook prints, if the log has an answer, or the turn is to end.
    fn output(&self, dialog: &Dialog) -> Option<Value> {
        if let Some(why) = self.terminals.held_back(dialog.call.agent, &dialog.call.session_id) {
            return Some(permission::deny(&why));
        }
        let (id, node) = (&dialog.call.id, self.context.cluster.node());
        let approval =
            self.context.cluster.read_local(|view| agents::approval(view, node, id)).ok()??;
        let answer = approval.answer?;
        let name = answer.by.split_once(':').map_or(answer.by.as_str(), |(_, name)| name);
        let decision = match answer.verdict {
            Verdict::Allow => permission::allow(None),
            Verdict::Deny => permission::deny(&format!("{name} says no.")),
            Verdict::Answered => {
                let mut input = dialog.call.input.clone();
                let answers = dialog.answers.get(&answer.by).cloned().unwrap_or_default();
                if let Some(fields) = input.as_object_mut() {
                    fields.insert("answers".to_owned(), Value::Object(answers));
                }
                permission::allow(Some(input))
            }
        };
        let line = format!("{name} has answered this through nexus: {}", dialog.call.tool);
        let mut untold = nexus_rt::lock(&self.dialogs.untold);
        untold.push_front((dialog.call.session_id.clone(), line));
        untold.truncate(OPEN_MAX);
        Some(decision)
    }

    /// Tells the log that a dialog is open, and when it is not any more.
    async fn follow_dialog(&self, id: &str) {
        let Some(Dialog { call, .. }) = self.dialogs.get(id) else { return };
        let asked = AgentCommand::Ask {
            id: id.to_owned(),
            agent: call.agent.id().to_owned(),
            session: call.session_id,
            tool: call.tool,
        };
        let mut changes = self.dialogs.changes.subscribe();
        let (mut tries, mut may_be_there) = (true, false);
        let mut was_shown = false;
        let end = loop {
            if tries {
                let noted = log_entries::note(&self.context.cluster, asked.clone()).await;
                // In a cluster with an older member, only its own screen has it.
                let is_refused = matches!(noted, Err(ProposeError::Rejected(_)));
                let is_lost = matches!(noted, Err(ProposeError::NoQuorum { .. }));
                tries = noted.is_err() && !is_refused;
                may_be_there |= !is_refused && !is_lost;
            }
            changes.mark_unchanged();
            let Some(dialog) = self.dialogs.get(id) else { return };
            if let Some(end) = dialog.end {
                break end;
            }
            if dialog.held == 0 && dialog.heard.elapsed() >= GONE {
                break End::Gone;
            }
            // The next hook comes only when the tool has run, which may take long.
            let is_shown = !dialog.call.input_hash.is_empty()
                && self.sessions.shows_dialog(&dialog.call.session_id);
            if std::mem::replace(&mut was_shown, is_shown) && !is_shown {
                break End::Keyboard;
            }
            let pause = if tries { RETRY_DELAY } else { POLL_INTERVAL };
            // Without a change, it is time to look whether the hook is still there.
            tokio::time::timeout(pause, changes.changed()).await.ok();
        };
        let close = AgentCommand::Close { id: id.to_owned(), end };
        nexus_rt::lock(&self.dialogs.open).remove(id);
        self.dialogs.wake();
        while may_be_there {
            let closed = log_entries::note(&self.context.cluster, close.clone()).await;
            may_be_there = closed.is_err_and(|error| !matches!(error, ProposeError::Rejected(_)));
            if may_be_there {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// Returns how an answer is noted in the log.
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
    fn somebody_is_away_after_five_minutes_without_a_key_or_by_their_word() {
        let approvals = Dialogs::default();
        let away = || [0, 299, 300].map(|seconds| approvals.is_nobody_there(seconds));
        assert_eq!(away(), [false, false, true]);
        approvals.set_away(true);
        assert_eq!(away(), [true; 3]);
        approvals.set_away(false);
        assert_eq!(away(), [false, false, true]);
    }
}
