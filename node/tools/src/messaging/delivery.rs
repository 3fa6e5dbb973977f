//! Announces new messages to this machine's conversations, through hooks and waiters.
//!
//! A waiter is a process that long-polls the node for a conversation. News is computed from the
//! state and from marks of what was already announced. The home node keeps those marks until the
//! log has them, so concurrent hooks do not repeat an announcement. Applied entries only wake the
//! waiters, which then read the state. Hooks read the local state and never wait for the log.

mod clients;
mod introduction;
mod news;
mod pauses;
mod posts;
mod quoted;
mod read_history;
mod reads;
mod reminders;
mod reports;
mod state;
mod subagents;
mod successors;
mod text;
mod waits;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

use news::News;
use nexus_adapter::hook as client;
use nexus_contract::CallerId as _;
use nexus_contract::hook::{ConversationHookStatus, HookAnswer, HookStatus, WaitKind};
use nexus_domain::command::Status;
use nexus_domain::conversations::{CallerRow, caller_row};
use nexus_domain::pauses::Work;
use nexus_domain::questions::Question;
use nexus_domain::{Command, agents, mail, tasks, tokens};
use nexus_node_core::agent_tokens::LocalTokens;
use nexus_node_core::hook::{self, Kind, ParsedHook};
use nexus_node_core::outbox::Outbox;
use nexus_node_core::presence::{Marks, Presence};
use nexus_node_core::{Context, with_note};
use nexus_raft::Cluster;
use nexus_rt::{Clock, Jobs};
use serde_json::{Map, Value};
use state::DeliveryState;
use text::FormatOptions;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::local_mail::LocalInbox;

/// The maximum number of attempts when a concurrent hook announces the same news.
const ATTEMPTS_MAX: usize = 4;
/// The maximum number of tracked conversations. Beyond it, those without a waiter are dropped;
/// their marks have long been in the log.
const CONVERSATIONS_MAX: usize = 4_096;

/// Announces news to this node's conversations.
#[derive(Debug)]
pub struct Delivery {
    cluster: Cluster,
    presence: Arc<Presence>,
    outbox: Outbox,
    tokens: Arc<LocalTokens>,
    clock: Arc<dyn Clock>,
    jobs: Jobs,
    /// The setting for the number of turns to start between two user prompts; 0 means no limit.
    turns_max: Option<u32>,
    inner: Mutex<Inner>,
    /// Signals that a client has started. It may need the name of one that has exited.
    client_started: Notify,
    /// Signals that a report waits for the log.
    report_queued: Notify,
    /// Cancelled when the node begins to stop, which a waiting read must not delay.
    stopping: CancellationToken,
}

#[derive(Debug, Default)]
struct Inner {
    conversations: BTreeMap<String, Conversation>,
    /// The reports that wait for the log.
    reports: Vec<Command>,
    /// The conversations whose clients have exited, newest first, each with the time.
    exits: VecDeque<(String, u64)>,
}

/// The delivery state of one conversation, and the signal that wakes its waiters.
#[derive(Debug, Default)]
struct Conversation {
    state: DeliveryState,
    client: clients::Client,
    news: Arc<Notify>,
    /// The meeting turns that the conversation owed when it last tried to stop.
    owed: Vec<(String, u64)>,
    reads: read_history::ReadHistory,
    subagents: subagents::Subagents,
    /// The open questions of which the conversation was reminded.
    reminded: Vec<Question>,
}

/// The result of a hook event.
#[derive(Debug, Default)]
pub(crate) struct Reaction {
    /// The response to the hook.
    pub(crate) answer: HookAnswer,
    /// The conversation's new status, if it differs from the one that the event implies.
    pub(crate) status: Option<Status>,
}

impl Reaction {
    fn context(event: &ParsedHook, text: Option<String>) -> Self {
        let output = text.and_then(|text| client::context(event.name(), &text));
        Self { answer: HookAnswer { output, wait: None }, status: None }
    }
}

impl Delivery {
    /// Creates the delivery service.
    pub fn new(context: &Context, turns_max: Option<u32>, stopping: CancellationToken) -> Self {
        Self {
            cluster: context.cluster.clone(),
            presence: Arc::clone(&context.presence),
            outbox: context.outbox.clone(),
            tokens: Arc::clone(&context.tokens),
            clock: Arc::clone(&context.clock),
            jobs: context.jobs.clone(),
            turns_max,
            inner: Mutex::default(),
            client_started: Notify::new(),
            report_queued: Notify::new(),
            stopping,
        }
    }

    /// Returns the conversations that this machine's hooks have reported.
    pub fn status(&self) -> HookStatus {
        let now = self.clock.boot_millis();
        let inner = self.lock();
        let conversations = inner.conversations.iter().filter_map(|(id, conversation)| {
            let client = nexus_node_core::clients::agent_with_hooks(id)?;
            Some(ConversationHookStatus {
                id: id.clone(),
                client,
                is_working: conversation.state.is_working(),
                waits: conversation.state.waits(now),
            })
        });
        HookStatus { conversations: conversations.collect() }
    }

    /// Handles a hook event. Events of subagents are ignored, since news is for the conversation's
    /// own model.
    pub(crate) fn react(&self, event: &ParsedHook) -> Reaction {
        if event.is_from_subagent() {
            self.note_subagent_event(event);
            return Reaction::default();
        }

        let id = event.id.as_str();
        let now = self.clock.boot_millis();
        if event.kind() != Kind::Other {
            // Create the entry if it is missing.
            self.with_state(id, |_| ());
            if let Some(known) = self.lock().conversations.get_mut(id) {
                known.client.record_event(event, now);
            }
        }
        let lost = self.judge_last_wait(event);
        if matches!(event.kind(), Kind::AfterTool | Kind::Stop) {
            let presence = &self.presence;
            self.outbox
                .confirm_reads(id, |_, read| presence.confirms_delivery(id, read.incarnation));
        }

        match event.kind() {
            Kind::Start => self.start(event),
            Kind::Prompt => self.prompt(event, lost),
            Kind::AfterTool => {
                self.with_state(id, |state| state.set_working(true));
                Reaction::context(event, joined(lost, self.announce(id, FormatOptions::default())))
            }
            Kind::Stop => self.stop(event),
            Kind::Interrupted => {
                self.abort_turn(id);
                let waits = must_spawn_waiter(event);
                // The hook checks whether the conversation can be woken now, and starts a new
                // waiter if so.
                if waits {
                    self.with_state(id, DeliveryState::dismiss);
                }
                self.wake(id);
                let answer = HookAnswer { output: None, wait: waits.then_some(WaitKind::Idle) };
                Reaction { answer, status: Some(self.idle_status(id)) }
            }
            Kind::End => {
                // Copilot CLI names its process only in other events.
                let has_process = event.process().is_some() || self.knows_process(id);
                if has_process && self.presence.is_watched(id) {
                    self.note_exit(id);
                }
                self.mark_ended(id);
                Reaction::default()
            }
            Kind::BeforeTool | Kind::AfterTools | Kind::Other => Reaction::default(),
        }
    }

    /// Handles the start of a session: introduces it, unless the model would not get that.
    fn start(&self, event: &ParsedHook) -> Reaction {
        self.client_started.notify_one();
        let previous = self.note_process(event);
        let is_shown = event.shows_start_context();
        self.with_state(&event.id, |state| {
            state.needs_introduction = !is_shown;
            if event.starts_run() {
                state.set_working(false);
            }
        });

        let introduction = is_shown.then(|| self.introduce(event, previous.as_ref())).flatten();
        let mut reaction = Reaction::context(event, introduction);
        let waits = event.starts_run() && must_spawn_waiter(event);
        reaction.answer.wait = waits.then_some(WaitKind::Idle);
        reaction
    }

    /// Handles a prompt: starts a turn, and announces the news after the notice `lost`.
    fn prompt(&self, event: &ParsedHook, lost: Option<String>) -> Reaction {
        let id = event.id.as_str();
        let now = self.clock.boot_millis();
        let previous = self.note_process(event);
        let automatic = event.automatic();
        let (is_from_user, woke, is_new) = self.with_state(id, |state| {
            let woke = automatic.unwrap_or(false).then(|| state.confirm(None)).flatten();
            let is_new = std::mem::take(&mut state.needs_introduction);
            state.is_held_by_pause = false;
            (state.note_prompt(automatic, now), woke, is_new)
        });

        if let Some(marks) = woke {
            self.record_announced(id, marks);
        }
        if is_from_user {
            self.report_prompt(id);
        }
        self.wake(id);

        let introduction = is_new.then(|| self.introduce(event, previous.as_ref())).flatten();
        let options = FormatOptions { counts_earlier: is_from_user, turn: None };
        let text = joined(joined(introduction, lost), self.announce(id, options));
        let mut reaction = Reaction::context(event, text);
        // If the turn is interrupted, no later hook can start a waiter.
        reaction.answer.wait = must_spawn_waiter(event).then_some(WaitKind::Idle);
        reaction
    }

    /// Handles the end of a turn: continues it with news, waits for news, or lets it end.
    fn stop(&self, event: &ParsedHook) -> Reaction {
        let id = event.id.as_str();
        let now = self.clock.boot_millis();
        let ended = |status, wait| Reaction {
            answer: HookAnswer { output: None, wait },
            status: Some(status),
        };

        let has_monitor = self.with_state(id, |state| state.has_monitor(now));
        let news = || if has_monitor { None } else { self.continuation_text(id) };
        // The worker reminds and resumes the agent of a task.
        let is_task = self.is_started_for_task(id);
        // Skip the reminder if a monitor is about to deliver news, which starts a turn anyway.
        let reminder = || {
            let has_news = self.with_state(id, |state| state.has_headline())
                || self.load_waking_news(id).is_some();
            if has_monitor && has_news { None } else { self.reminder(id, is_task) }
        };

        if !event.is_unattended()
            && (is_task || !self.is_paused())
            && let Some(text) = news().or_else(reminder)
        {
            let answer = HookAnswer { output: Some(client::block(&text)), wait: None };
            return Reaction { answer, status: Some(Status::Working) };
        }

        self.with_state(id, |state| state.set_working(false));
        self.report_quoted(id);
        // Waiters may deliver now that the turn has ended.
        self.wake(id);

        if has_monitor {
            return ended(Status::Listening, None);
        }
        if event.is_unattended() || is_task {
            return ended(Status::Idle, None);
        }

        let row = self.cluster.read_local(|view| caller_row(view, id)).ok().flatten();
        if row.is_some_and(|row| row.listens) {
            return ended(Status::Listening, Some(WaitKind::Listen));
        }
        ended(self.idle_status(id), must_spawn_waiter(event).then_some(WaitKind::Idle))
    }

    /// Returns whether this machine's owner has paused their work, so that no news starts a turn.
    fn is_paused(&self) -> bool {
        let machine = Work::Machine(self.cluster.node());
        self.cluster.read_local(|view| machine.is_paused(view)).unwrap_or(false)
    }

    fn is_started_for_task(&self, id: &str) -> bool {
        let (agent, session) = id.caller_kind().conversation().unwrap_or_default();
        let task = self.cluster.read_local(|view| tasks::started_for(view, agent, session));
        task.is_ok_and(|task| task.is_some())
    }

    /// Returns the text that continues a turn, if there is news that justifies it.
    fn continuation_text(&self, id: &str) -> Option<String> {
        // The news is loaded without the lock. If another hook announces it first, `announce` fails
        // on the revision, and the news is loaded again.
        for _ in 0..ATTEMPTS_MAX {
            let (news, revision, turns) = self.load_waking_news(id)?;
            let marks = news.marks(true);
            let counts = news.counts();
            let now = self.clock.boot_millis();
            let announced = self.with_state(id, |state| {
                let announced = state.announce(&marks, revision);
                if announced {
                    state.note_turn(counts, now);
                }
                announced
            });
            if announced {
                self.record_announced(id, marks);
                return Some(self.format_news(id, &news, self.options(turns, counts)));
            }
        }
        None
    }

    /// Adds a conversation's news to a tool result, unless hooks have reported the turn and so
    /// deliver them. An agent that can have hooks may be connected without them.
    pub fn add_news(&self, id: &str, result: Map<String, Value>) -> Map<String, Value> {
        if self.with_state(id, |state| state.is_working()) {
            return result;
        }
        with_note(result, self.announce(id, FormatOptions::default()))
    }

    /// Records that a conversation's waiter has come from another node. A turn that this node saw
    /// begin may have ended there, and must not keep the waiter from delivering.
    pub fn note_arrival(&self, id: &str) {
        self.with_state(id, |state| state.set_working(false));
        if self.idle_status(id) == Status::Listening {
            self.presence.record_status(id, Status::Listening);
        }
    }

    /// Records a hook event, and returns its answer.
    pub fn handle_hook(&self, event: ParsedHook) -> HookAnswer {
        hook::handle(&self.presence, event, |event| {
            let reaction = self.react(event);
            (reaction.answer, reaction.status)
        })
    }

    /// Returns the announcement to attach to an event that reaches the model anyway.
    fn announce(&self, id: &str, options: FormatOptions) -> Option<String> {
        if self.is_held_by_pause(id) {
            return None;
        }
        let unsent = text::unsent(&self.outbox.take_unnotified(id));
        joined(unsent, self.announce_news(id, options))
    }

    fn announce_news(&self, id: &str, options: FormatOptions) -> Option<String> {
        let now = self.clock.boot_millis();
        for _ in 0..ATTEMPTS_MAX {
            let (news, revision, turns) = self.load_news(id, DeliveryState::delivered)?;
            let has_headline = self.with_state(id, |state| state.has_headline());
            // A monitor has announced it, or is about to.
            let is_for_monitor = !has_headline
                && !text::needs_hook(&news, options, true)
                && news.wakes(self.is_at_limit(turns))
                && !self.is_paused()
                && self.with_state(id, |state| state.has_monitor(now));
            if is_for_monitor {
                return None;
            }

            if news.is_empty() && !has_headline {
                return Some(text::news(&news, options)).filter(|text| !text.is_empty());
            }
            let marks = news.marks(has_headline);
            if self.with_state(id, |state| state.announce(&marks, revision)) {
                self.record_announced(id, marks);
                return Some(self.format_news(id, &news, options)).filter(|text| !text.is_empty());
            }
        }
        None
    }

    /// Formats news that is being announced, and remembers the messages that it quotes whole.
    fn format_news(&self, id: &str, news: &News, options: FormatOptions) -> String {
        self.with_state(id, |state| state.note_quoted(text::quoted_messages(news)));
        text::news(news, options)
    }

    /// Returns a conversation's news, the revision of its marks, and the number of automatic turns.
    /// Returns `None` on a read error, which other readers of the state report.
    fn load_news(
        &self,
        id: &str,
        marks_of: fn(&mut DeliveryState, u64) -> (Marks, u64),
    ) -> Option<(News, u64, u32)> {
        let now = self.clock.boot_millis();
        let ((announced, revision), turns) =
            self.with_state(id, |state| (marks_of(state, now), state.turns()));

        let session = self.presence.session_of(id);
        let (agent, session) = session.caller_kind().conversation().unwrap_or_default();
        let news = self.cluster.read_local(|view| {
            // The copy that a moved session left behind must not consume its news.
            let holder = agents::session_owner(view, agent, session)?;
            let moved_at = holder.as_ref().map_or(0, |holder| holder.at);
            let is_here = holder.is_none_or(|holder| holder.node == self.cluster.node());
            let outbox = &self.outbox;
            let node = self.cluster.node();
            let news = is_here.then(|| News::load(view, outbox, node, id, &announced, moved_at));
            // Messages and notices wait for a machine that can decrypt them.
            let is_foreign = tokens::is_foreign(view, id, node)?;
            Ok(news.transpose()?.map(|news| if is_foreign { news.of_meetings() } else { news }))
        });
        Some((news.ok()??, revision, turns))
    }

    /// Like [`Self::load_news`], but only for news that may start or continue a turn. At the
    /// automatic turn limit, messages and notices are left for the next prompt or tool use.
    fn load_waking_news(&self, id: &str) -> Option<(News, u64, u32)> {
        // Without a monitor, the news behind an earlier headline still has to be delivered.
        let has_monitor = self.with_state(id, |state| state.has_monitor(self.clock.boot_millis()));
        let marks_of =
            if has_monitor { DeliveryState::announced } else { DeliveryState::delivered };
        let (news, revision, turns) = self.load_news(id, marks_of)?;
        let news = if self.is_at_limit(turns) { news.of_meetings() } else { news };
        news.wakes(false).then_some((news, revision, turns))
    }

    /// Saves the marks of an announcement that has reached the model.
    fn record_announced(&self, id: &str, marks: Marks) {
        self.outbox.set_announced(id, marks.queued);
        self.presence.record_announced(id, marks);
    }

    /// Returns whether the automatic turn limit is reached.
    fn is_at_limit(&self, turns: u32) -> bool {
        self.turns_max.is_some_and(|most| most > 0 && turns >= most)
    }

    /// Returns the format options for an announcement after `turns` automatic turns.
    fn options(&self, turns: u32, counts: bool) -> FormatOptions {
        let most = self.turns_max.filter(|most| *most > 0 && counts);
        let turn = most.map(|most| (turns.saturating_add(1), most));
        FormatOptions { counts_earlier: false, turn }
    }

    /// Returns the status of a conversation between turns: listening or idle.
    fn idle_status(&self, id: &str) -> Status {
        let now = self.clock.boot_millis();
        let is_listening = self.with_state(id, |state| state.has_waiter(now));
        if is_listening { Status::Listening } else { Status::Idle }
    }

    /// Returns the introduction for a conversation that starts or resumes.
    fn introduce(&self, event: &ParsedHook, previous: Option<&CallerRow>) -> Option<String> {
        let own = introduction::NewConversation {
            id: &event.id,
            client: event.client(),
            cwd: event.cwd().unwrap_or_default(),
            node: self.cluster.node(),
            is_known: event.is_resumed(),
            previous,
        };
        let text = self.cluster.read_local(|view| {
            let inbox = LocalInbox::load(view, &self.outbox, own.node, own.id)?;
            let unread = if own.is_known && inbox.is_empty() {
                let unshown = mail::unshown(view, own.id, 0, news::LISTED_MAX)?;
                unshown.saturating_add(mail::waiting(view, own.id, 0, 0)?.fresh)
            } else {
                inbox.unread(view)?
            };
            let scope = self.tokens.scope_of(view, own.id)?;
            introduction::text(view, &own, scope.as_ref(), unread)
        });
        text.ok()
    }

    /// Updates the delivery state of a conversation.
    fn with_state<T>(&self, id: &str, change: impl FnOnce(&mut DeliveryState) -> T) -> T {
        self.with_conversation(id, |conversation| change(&mut conversation.state))
    }

    /// Updates the entry of a conversation, which is created if it is missing.
    fn with_conversation<T>(&self, id: &str, change: impl FnOnce(&mut Conversation) -> T) -> T {
        let now = self.clock.boot_millis();
        let mut inner = self.lock();
        if !inner.conversations.contains_key(id) && inner.conversations.len() >= CONVERSATIONS_MAX {
            inner.conversations.retain(|_, conversation| conversation.state.has_waiter(now));
        }
        change(inner.conversations.entry(id.to_owned()).or_default())
    }

    /// Marks an ended conversation as not working, and ends its wait: its client may run on.
    fn mark_ended(&self, id: &str) {
        let mut inner = self.lock();
        let ended = inner.conversations.get_mut(id);
        if let Some(ended) = ended {
            ended.state.set_working(false);
            ended.state.dismiss_unless_monitor();
            ended.news.notify_waiters();
        }
    }

    /// Wakes all waiters of a conversation.
    fn wake(&self, id: &str) {
        if let Some(conversation) = self.lock().conversations.get(id) {
            conversation.news.notify_waiters();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        // Nothing panics while holding the lock, so the data is consistent.
        nexus_rt::lock(&self.inner)
    }
}

/// Returns the texts that exist, one below the other.
fn joined(first: Option<String>, second: Option<String>) -> Option<String> {
    let texts: Vec<String> = first.into_iter().chain(second).collect();
    (!texts.is_empty()).then(|| texts.join("\n"))
}

/// Returns whether the hook must spawn a process that waits for news.
fn must_spawn_waiter(event: &ParsedHook) -> bool {
    event.hooks().needs_waiter && !event.is_unattended()
}
