//! Delivery: tells conversations on this machine what is new for them, through their hooks and
//! through programs that wait for news.
//!
//! What is new follows from the state and from what was told. The home node remembers what it told
//! until the log has it, so that two hooks at the same time do not tell the same (decision 80).
//! Applied entries only wake whoever waits; each then looks at the state (decision 110). Hooks read
//! the local state and never wait for the log.

mod clients;
mod introduction;
mod marks;
mod news;
mod quoted;
mod text;
mod waits;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use marks::Memory;
use news::News;
use nexus_adapter::hook as client;
use nexus_contract::hook::{HeardConversation, HookAnswer, HookStatus, WaitKind};
use nexus_domain::agents;
use nexus_domain::command::Status;
use nexus_domain::conversations::caller_row;
use nexus_node_core::hook::{self, Kind, ParsedHook};
use nexus_node_core::outbox::Outbox;
use nexus_node_core::presence::Presence;
use nexus_node_core::with_note;
use nexus_raft::Cluster;
use nexus_rt::Clock;
use serde_json::{Map, Value};
use text::Frame;
use tokio::sync::Notify;

/// How often something is worked out again because somebody else told the same at that moment.
const ATTEMPTS_MAX: usize = 4;
/// How many conversations are remembered. Beyond that, those are forgotten for which nobody waits;
/// what they were told has long been written.
const REMEMBERED_MAX: usize = 4_096;

/// What this node tells its conversations.
#[derive(Debug)]
pub struct Delivery {
    cluster: Cluster,
    presence: Arc<Presence>,
    outbox: Outbox,
    clock: Arc<dyn Clock>,
    /// How many turns nexus may begin between two inputs of the user; 0 is no limit.
    turns_max: u32,
    inner: Mutex<Inner>,
    /// Signals that a program may have gone: another one starts, and may want its name.
    program_started: Notify,
}

#[derive(Debug, Default)]
struct Inner {
    conversations: BTreeMap<String, Conversation>,
}

/// What is remembered of one conversation, and how those who wait for its news are woken.
#[derive(Debug, Default)]
struct Conversation {
    memory: Memory,
    client: clients::Client,
    news: Arc<Notify>,
}

/// What an event of a hook leads to.
#[derive(Debug, Default)]
pub(crate) struct Reaction {
    /// What the hook does.
    pub(crate) answer: HookAnswer,
    /// What the conversation does now, if that is not what the event says by itself.
    pub(crate) status: Option<Status>,
}

impl Reaction {
    fn context(event: &ParsedHook, text: Option<String>) -> Self {
        let output = text.and_then(|text| client::context(event.name(), &text));
        Self { answer: HookAnswer { output, wait: None }, status: None }
    }
}

impl Delivery {
    /// Creates it.
    pub fn new(
        cluster: Cluster,
        presence: Arc<Presence>,
        outbox: Outbox,
        clock: Arc<dyn Clock>,
        turns_max: u32,
    ) -> Self {
        let (inner, program_started) = (Mutex::default(), Notify::new());
        Self { cluster, presence, outbox, clock, turns_max, inner, program_started }
    }

    /// Returns what the hooks of this machine have told.
    pub fn status(&self) -> HookStatus {
        let now = self.clock.boot_millis();
        let inner = self.lock();
        let conversations = inner.conversations.iter().filter_map(|(id, heard)| {
            let client = nexus_vendors::hooks_by_id(id.split_once(':')?.0)?.info().agent;
            Some(HeardConversation {
                id: id.clone(),
                client,
                is_working: heard.memory.is_working(),
                waits: heard.memory.waits(now),
            })
        });
        HookStatus { conversations: conversations.collect() }
    }

    /// Returns what an event of a conversation leads to. Events of agents that it started itself
    /// lead to nothing: what is new is for the conversation's own model.
    pub(crate) fn react(&self, event: &ParsedHook) -> Reaction {
        if event.is_of_inner_agent() {
            return Reaction::default();
        }
        let (id, now) = (event.id.as_str(), self.clock.boot_millis());
        if event.kind() != Kind::Other {
            self.remember(id, |_| ());
            if let Some(known) = self.lock().conversations.get_mut(id) {
                known.client.hear(event, now);
            }
        }
        match event.kind() {
            Kind::Start => {
                self.program_started.notify_one();
                self.note_process(event);
                if event.starts_run() {
                    self.remember(id, |memory| memory.set_working(false));
                }
                Reaction::context(event, self.introduce(event))
            }
            Kind::Prompt => {
                self.note_process(event);
                let automatic = event.automatic();
                let (is_users, woke) = self.remember(id, |memory| {
                    let woke = automatic.unwrap_or(false).then(|| memory.confirm(None)).flatten();
                    (memory.note_prompt(automatic, now), woke)
                });
                if let Some(marks) = woke {
                    self.presence.record_told(id, marks);
                }
                self.wake(id);
                let frame = Frame { counts_earlier: is_users, turn: None };
                let mut reaction = Reaction::context(event, self.tell(id, frame));
                // If the turn does not end by itself, no hook can start a program that waits.
                reaction.answer.wait = waits_by_hook(event).then_some(WaitKind::Idle);
                reaction
            }
            Kind::AfterTool => {
                self.remember(id, |memory| memory.set_working(true));
                Reaction::context(event, self.tell(id, Frame::default()))
            }
            Kind::Stop => self.stop(event),
            Kind::Interrupted => {
                let waits = waits_by_hook(event);
                self.remember(id, |memory| {
                    memory.set_working(false);
                    // Whether anything can wake it now, its hook finds out: then a new one waits.
                    if waits {
                        memory.dismiss();
                    }
                });
                self.wake(id);
                let answer = HookAnswer { output: None, wait: waits.then_some(WaitKind::Idle) };
                Reaction { answer, status: Some(self.resting(id)) }
            }
            Kind::End => {
                self.forget(id);
                Reaction::default()
            }
            Kind::BeforeTool | Kind::AfterTools | Kind::Other => Reaction::default(),
        }
    }

    /// Decides how a turn ends: it goes on with what is new, or waits for that, or ends.
    fn stop(&self, event: &ParsedHook) -> Reaction {
        let (id, now) = (event.id.as_str(), self.clock.boot_millis());
        let ended = |status, wait| Reaction {
            answer: HookAnswer { output: None, wait },
            status: Some(status),
        };
        let has_monitor = self.remember(id, |memory| memory.has_monitor(now));
        if !has_monitor
            && !event.is_unattended()
            && let Some(text) = self.hold(id)
        {
            let answer = HookAnswer { output: Some(client::hold(&text)), wait: None };
            return Reaction { answer, status: Some(Status::Working) };
        }
        self.remember(id, |memory| memory.set_working(false));
        // Whoever waits for the end of the turn may speak now.
        self.wake(id);
        if has_monitor {
            return ended(Status::Listening, None);
        }
        if event.is_unattended() {
            return ended(Status::Idle, None);
        }
        let row = self.cluster.read_local(|view| caller_row(view, id)).ok().flatten();
        if row.is_some_and(|row| row.listens == Some(true)) {
            return ended(Status::Listening, Some(WaitKind::Listen));
        }
        ended(self.resting(id), waits_by_hook(event).then_some(WaitKind::Idle))
    }

    /// Returns the text with which a turn goes on, if there is news that may hold it.
    fn hold(&self, id: &str) -> Option<String> {
        for _ in 0..ATTEMPTS_MAX {
            let (news, revision, turns) = self.look_for_turn(id)?;
            let (marks, counts, now) = (news.marks(true), news.counts(), self.clock.boot_millis());
            let told = self.remember(id, |memory| {
                let told = memory.tell(&marks, revision);
                if told {
                    memory.note_turn(counts, now);
                }
                told
            });
            if told {
                self.presence.record_told(id, marks);
                return Some(text::news(&news, self.frame(turns, counts)));
            }
        }
        None
    }

    /// Adds what is new for a conversation to the result of a call that it made. Its program has no
    /// hooks that could tell it.
    pub fn add_news(&self, id: &str, result: Map<String, Value>) -> Map<String, Value> {
        with_note(result, self.tell(id, Frame::default()))
    }

    /// Records a hook event, and returns its answer.
    pub fn handle_hook(&self, event: ParsedHook) -> HookAnswer {
        hook::handle(&self.presence, event, |event| {
            let reaction = self.react(event);
            (reaction.answer, reaction.status)
        })
    }

    /// Returns the text about what is new, for an event that is on its way to the model anyway.
    fn tell(&self, id: &str, frame: Frame) -> Option<String> {
        let unsent = text::unsent(&self.outbox.take_untold(id));
        let news = self.tell_news(id, frame);
        let texts: Vec<String> = unsent.into_iter().chain(news).collect();
        (!texts.is_empty()).then(|| texts.join("\n"))
    }

    fn tell_news(&self, id: &str, frame: Frame) -> Option<String> {
        let now = self.clock.boot_millis();
        for _ in 0..ATTEMPTS_MAX {
            let (news, revision, turns) = self.look(id)?;
            // A monitor has told it, or is about to.
            let is_monitors = news.wakes(self.is_limit(turns))
                && self.remember(id, |memory| memory.has_monitor(now));
            if is_monitors {
                return None;
            }
            if news.is_empty() {
                return Some(text::news(&news, frame)).filter(|text| !text.is_empty());
            }
            let marks = news.marks(false);
            if self.remember(id, |memory| memory.tell(&marks, revision)) {
                self.presence.record_told(id, marks);
                return Some(text::news(&news, frame)).filter(|text| !text.is_empty());
            }
        }
        None
    }

    /// Returns what is new for a conversation, the revision of what it was told, and how many turns
    /// nexus has begun. If the state cannot be read, whatever needs it more will report that.
    fn look(&self, id: &str) -> Option<(News, u64, u32)> {
        let now = self.clock.boot_millis();
        let ((told, revision), turns) =
            self.remember(id, |memory| (memory.told(now), memory.turns()));
        let session = self.presence.session_of(id);
        let (agent, session) = session.split_once(':').unwrap_or_default();
        let news = self.cluster.read_local(|view| {
            // What stayed behind of one that has moved must not take its news away.
            let holder = agents::holder(view, agent, session)?;
            let is_here = holder.is_none_or(|holder| holder.node == self.cluster.node());
            is_here.then(|| News::load(view, id, &told)).transpose()
        });
        Some((news.ok()??, revision, turns))
    }

    /// Returns as [`Self::look`] what may begin a turn or hold one now; `None` if there is nothing
    /// that does. Once nexus has begun as many as the user allows, mail and notices are left out:
    /// the next prompt or use of a tool brings them.
    fn look_for_turn(&self, id: &str) -> Option<(News, u64, u32)> {
        let (news, revision, turns) = self.look(id)?;
        let news = if self.is_limit(turns) { news.of_meetings() } else { news };
        news.wakes(false).then_some((news, revision, turns))
    }

    /// Returns whether nexus has begun as many turns as the user allows.
    fn is_limit(&self, turns: u32) -> bool {
        self.turns_max > 0 && turns >= self.turns_max
    }

    /// Returns what to say about the turn that follows so many others.
    fn frame(&self, turns: u32, counts: bool) -> Frame {
        let turn =
            (self.turns_max > 0 && counts).then(|| (turns.saturating_add(1), self.turns_max));
        Frame { counts_earlier: false, turn }
    }

    /// Returns what a conversation does that is not working.
    fn resting(&self, id: &str) -> Status {
        let now = self.clock.boot_millis();
        let is_heard = self.remember(id, |memory| memory.has_waiter(now));
        if is_heard { Status::Listening } else { Status::Idle }
    }

    /// Returns what to tell a conversation when its client starts to run it.
    fn introduce(&self, event: &ParsedHook) -> Option<String> {
        let own = introduction::Own {
            id: &event.id,
            client: event.client(),
            cwd: event.cwd().unwrap_or_default(),
            node: self.cluster.node(),
            is_known: event.continues(),
        };
        self.cluster.read_local(|view| introduction::text(view, &own)).ok()
    }

    /// Notes which conversation a process of a client runs now.
    fn note_process(&self, event: &ParsedHook) {
        let before =
            event.process().and_then(|process| self.presence.note_process(process, &event.id));
        // A monitor that waited for the conversation before this one waits for this one now.
        if let Some(before) = before {
            self.wake(&before);
        }
    }

    /// Changes what is remembered of a conversation.
    fn remember<T>(&self, id: &str, change: impl FnOnce(&mut Memory) -> T) -> T {
        let now = self.clock.boot_millis();
        let mut inner = self.lock();
        if !inner.conversations.contains_key(id) && inner.conversations.len() >= REMEMBERED_MAX {
            inner.conversations.retain(|_, conversation| conversation.memory.has_waiter(now));
        }
        change(&mut inner.conversations.entry(id.to_owned()).or_default().memory)
    }

    /// Forgets a conversation that has ended. Its log has what it was told, or will in a second.
    fn forget(&self, id: &str) {
        let mut inner = self.lock();
        let ended = inner.conversations.get_mut(id);
        if let Some(ended) = ended {
            ended.memory.set_working(false);
            ended.news.notify_waiters();
        }
    }

    /// Has everybody who waits for news of a conversation look again.
    fn wake(&self, id: &str) {
        if let Some(conversation) = self.lock().conversations.get(id) {
            conversation.news.notify_waiters();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        // Nothing panics while it holds the lock, so the data is consistent.
        nexus_rt::lock(&self.inner)
    }
}

/// Returns true if the hook must spawn a process that waits for news.
fn waits_by_hook(event: &ParsedHook) -> bool {
    event.hooks().needs_waiter && !event.is_unattended()
}
