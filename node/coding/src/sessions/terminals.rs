//! Tracks, interrupts and closes sessions that are open in a terminal.
//!
//! A terminal accepts no outside commands, but its agent calls a hook for each tool. To interrupt a
//! turn, nexus kills the running command if possible, and hooks end the turn or deny further tools.
//!
//! A run never resumes such a session beside the terminal. Claude Code would let both processes
//! write to one file, and the next resume would lose the turns of one of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_adapter::{hook as client, process};
use nexus_agents::runs::Runs;
use nexus_agents::sessions::Sessions;
use nexus_agents::terminals;
use nexus_contract::agents::{AgentKind, SessionStatus};
use nexus_contract::hook::{HookAnswer, POST_TOOL_USE_FAILURE, Process};
use nexus_contract::{ApiError, CallerId as _};
use nexus_node_core::Context;
use nexus_node_core::hook::{Kind, ParsedHook};
use nexus_rt::boxed;
use tokio::time::Instant;

use super::ids::session_key;
use super::owners::SessionOwners;
use super::store::SessionStore;

/// The time for which an interrupt stays in force: longer than most model responses take.
const INTERRUPT_TTL: Duration = Duration::from_secs(600);
/// The timeout for an agent's process to exit.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval for checking whether it has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of tracked sessions. Further ones count as closed.
const TRACKED_MAX: usize = 1_000;

/// The state of this machine's terminals, by session.
#[derive(Debug, Default)]
pub(crate) struct TerminalState {
    /// The interrupted turns.
    interrupts: Mutex<BTreeMap<String, Interrupt>>,
    /// The open sessions of agents whose hooks are the only source of their process.
    tracked: Mutex<BTreeMap<String, (AgentKind, Process)>>,
}

#[derive(Debug)]
struct Interrupt {
    by: String,
    until: Instant,
}

impl TerminalState {
    /// Clears a finished turn's interrupt, and tracks the session's process, from a hook event.
    pub(crate) fn on_hook(&self, event: &ParsedHook) {
        let session = event.session();
        match event.kind() {
            Kind::BeforeTool | Kind::AfterTool | Kind::AfterTools | Kind::Other => return,
            Kind::Start | Kind::Prompt | Kind::Stop | Kind::Interrupted | Kind::End => {}
        }
        nexus_rt::lock(&self.interrupts).remove(session);
        if !event.hooks().tracks_processes {
            return;
        }
        let mut tracked = nexus_rt::lock(&self.tracked);
        tracked.retain(|known, (_, process)| {
            known != session && process::is_running(process) == Some(true)
        });
        let process = event.process().and_then(|process| process.parse().ok());
        if let Some(process) = process
            && event.kind() != Kind::End
            && tracked.len() < TRACKED_MAX
        {
            tracked.insert(session.to_owned(), (event.agent(), process));
        }
    }

    /// Returns the tracked sessions whose process still runs.
    pub(crate) fn tracked(&self) -> BTreeMap<String, (AgentKind, Process)> {
        let mut all = nexus_rt::lock(&self.tracked).clone();
        all.retain(|_, (_, process)| process::is_running(process) == Some(true));
        all
    }

    /// Makes the session's next hooks end its turn.
    pub(crate) fn record_interrupt(&self, session: &str, by: &str) {
        let until = Instant::now() + INTERRUPT_TTL;
        nexus_rt::lock(&self.interrupts)
            .insert(session.to_owned(), Interrupt { by: by.to_owned(), until });
    }

    /// Lets a session's turn continue, if no hook has ended it yet.
    pub(crate) fn withdraw_interrupt(&self, session: &str) {
        nexus_rt::lock(&self.interrupts).remove(session);
    }

    /// Returns a message naming the caller that interrupted a session's turn, if any.
    fn interrupt_message(&self, session: &str) -> Option<String> {
        let mut interrupts = nexus_rt::lock(&self.interrupts);
        interrupts.retain(|_, interrupt| interrupt.until > Instant::now());
        let by = &interrupts.get(session)?.by;
        let name = by.caller_kind().conversation().map_or(by.as_str(), |(_, name)| name);
        Some(format!("{name} stopped this turn"))
    }
}

/// Controls the sessions that are open in a terminal.
#[derive(Debug)]
pub struct Terminals {
    context: Context,
    sessions: Arc<Sessions>,
    runs: Runs,
    store: Arc<SessionStore>,
    owners: Arc<SessionOwners>,
    pub(crate) state: TerminalState,
}

impl Terminals {
    pub(crate) fn new(
        context: &Context,
        sessions: &Arc<Sessions>,
        runs: &Runs,
        store: &Arc<SessionStore>,
        owners: &Arc<SessionOwners>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            sessions: Arc::clone(sessions),
            runs: runs.clone(),
            store: Arc::clone(store),
            owners: Arc::clone(owners),
            state: TerminalState::default(),
        })
    }

    /// Returns a response that overrides a hook's normal one if its session has moved or its turn
    /// was interrupted.
    pub fn override_hook(&self, event: &ParsedHook) -> Option<HookAnswer> {
        let agent = event.agent();
        let session = event.session();
        let why = self.block_reason(agent, session)?;
        let output = match event.kind() {
            Kind::Prompt => Some(client::block(&why)),
            Kind::BeforeTool => Some(client::deny_tool(&why)),
            // After a failed tool the answer is ignored; another hook follows after the batch.
            Kind::AfterTool if event.name() == POST_TOOL_USE_FAILURE => None,
            Kind::AfterTool if !event.hooks().can_end_turn_after_tool => None,
            Kind::AfterTool | Kind::AfterTools => Some(client::end_turn(&why)),
            Kind::Start | Kind::Stop | Kind::Interrupted | Kind::End | Kind::Other => None,
        };
        Some(HookAnswer { output, wait: None })
    }

    /// Returns the reason why a session's turn must not continue, if any.
    pub(crate) fn block_reason(&self, agent: AgentKind, session: &str) -> Option<String> {
        self.owners.closed_reason(agent, session).or_else(|| self.state.interrupt_message(session))
    }

    /// Returns the sessions that are open in a terminal and accept no prompts from outside.
    pub(crate) async fn open_sessions(&self) -> Result<BTreeSet<String>, ApiError> {
        let (mut open, shared) =
            self.store.read(|all, _| (all.open(), all.in_background())).await?;
        open.retain(|session| !shared.contains_key(session));
        let mut by_agent = BTreeMap::<_, BTreeSet<_>>::new();
        for (session, (agent, _)) in self.state.tracked() {
            by_agent.entry(agent).or_default().insert(session);
        }
        for (agent, sessions) in by_agent {
            open.extend(&sessions - &self.runs.shared(agent).await);
        }
        Ok(open)
    }

    /// Returns whether a session has a turn in progress.
    pub(crate) async fn has_active_turn(
        &self,
        agent: AgentKind,
        id: &str,
    ) -> Result<bool, ApiError> {
        if self.runs.is_live(agent, id) || self.sessions.is_busy(agent, id) == Some(true) {
            return Ok(true);
        }
        // The file of a closed session may end mid-turn, so the session must also be open.
        Ok(nexus_vendors::hooks_of(agent).is_some_and(|hooks| hooks.info().tracks_processes)
            && self.store.origin_of(agent, id).await?.session.status == SessionStatus::Running
            && (self.state.tracked().contains_key(id)
                || self.runs.shared(agent).await.contains(id)))
    }

    /// Ends the process that has a session open, unless it is a server. Returns whether it was
    /// asked to exit.
    #[boxed]
    pub async fn close(&self, agent: AgentKind, id: &str) -> bool {
        let tracked = self.state.tracked().remove(id).map(|(_, process)| process);
        let published = self.sessions.processes(id).into_keys();
        let published = published.filter_map(|process| process::find(process.try_into().ok()?));
        let programs: Vec<_> = published.chain(tracked.clone()).collect();
        let is_closing = match tracked {
            Some(process) => terminals::close_process(&self.sessions, agent, process.id).await,
            None => {
                self.runs.close_background(agent, id).await
                    || terminals::close(&self.sessions, agent, id).await
            }
        };
        // An agent may still write after it has reported the session as closed.
        let is_open = || {
            self.sessions.open().contains(id)
                || programs.iter().any(|program| process::is_running(program) == Some(true))
        };
        let until = Instant::now() + CLOSE_TIMEOUT;
        while is_closing && is_open() && Instant::now() < until {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        is_closing
    }

    /// Before a move, closes an unused background successor and takes the agent id back from it.
    pub(crate) async fn reclaim_from_successor(
        &self,
        agent: AgentKind,
        id: &str,
    ) -> Result<(), ApiError> {
        let Some(next) = self.store.successor(agent, id) else { return Ok(()) };
        if self.store.has_file(&next) {
            let text = format!(
                "this session continues in the background as {next}: move that session instead"
            );
            return Err(ApiError::invalid(text));
        }
        self.context.presence.assign(&session_key(agent, id), &session_key(agent, id));
        self.close(agent, &next).await;
        Ok(())
    }
}
