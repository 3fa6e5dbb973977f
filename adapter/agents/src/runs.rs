//! Runs: a message given to an agent, and what comes of it.
//!
//! There is one owner of all runs of a machine. In one session there is one run at a time, so that
//! it never becomes two; further messages wait for it. A run is written down before its program
//! starts: what a node leaves behind when it dies is found, and ended, by the next one.
//!
//! 1. `board`: who works, who waits behind whom, and who has ended.
//! 2. `record`: a run as others see it, with its events.
//! 3. `attempt`: one start of a program, and what comes of it.
//! 4. `conversation`: what it asks, and what it is told while it works.
//! 5. `process`: the life of a program; `family`: all that belongs to it; `shared`: a server that
//!    was there before; `typed`: a session in the background.
//! 6. `listening`: what is heard of either, and how long it is waited for more.

mod attempt;
mod board;
mod conversation;
mod environment;
mod fallback;
mod family;
mod file;
mod lines;
mod listening;
mod order;
mod process;
mod record;
mod shared;
mod terminal;
mod typed;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use nexus_contract::agents::{AgentKind, Run, RunEvent, RunStatus};
use nexus_rt::{Clock, Jobs, lock};
pub use nexus_vendors::driver::Decision;
use nexus_vendors::driver::ServerRequest;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

use crate::programs::Programs;
use board::{Board, Task};
use conversation::Word;
pub use conversation::{Answers, Asked};
use family::Family;
use file::RunsFile;
pub use order::{Order, Prior, RunError};
use record::Record;
use typed::Typed;

/// How long [`Runs::shutdown`] waits besides for processes that have to be killed.
const KILL_LIMIT: Duration = Duration::from_secs(5);
/// How much can be said to a program before it has taken the first word.
const WORDS_MAX: usize = 16;

/// How long a run may take, and how long it is waited for what its program does.
#[derive(Debug, Clone)]
pub struct Limits {
    /// For the whole run, all its attempts included.
    pub whole: Duration,
    /// Between two lines of a program that works.
    pub silence: Duration,
    /// For the end of a program whose turn is over.
    pub exit: Duration,
    /// For the end of a program that has closed its output without a result.
    pub closed: Duration,
    /// Between two lines that come after a program has ended.
    pub rest: Duration,
    /// For all such lines.
    pub rest_whole: Duration,
    /// For the end of a turn, after its program was asked to end it.
    pub interrupt: Duration,
    /// Between asking a program to end and killing it.
    pub polite: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            whole: Duration::from_secs(12 * 3_600),
            silence: Duration::from_secs(3_600),
            exit: Duration::from_secs(15),
            closed: Duration::from_secs(60),
            rest: Duration::from_millis(500),
            rest_whole: Duration::from_secs(5),
            interrupt: Duration::from_secs(3),
            polite: Duration::from_secs(5),
        }
    }
}

/// The runs of this machine; clones share them.
#[derive(Debug, Clone)]
pub struct Runs(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    board: Mutex<Board>,
    file: RunsFile,
    changes: watch::Sender<u64>,
    programs: Arc<Programs>,
    jobs: Jobs,
    clock: Arc<dyn Clock>,
    limits: Limits,
    answers: OnceLock<Arc<dyn Answers>>,
    /// The agents whose shared server is being watched for approval requests.
    watched: Mutex<BTreeSet<AgentKind>>,
}

impl Runs {
    /// Reads the runs that `folder` holds, and keeps the last 50 there.
    ///
    /// What was going on when the last node died is shown as stopped, and what is left of it is
    /// ended. It is called within a runtime.
    #[must_use]
    pub fn open(
        folder: PathBuf,
        programs: Arc<Programs>,
        jobs: Jobs,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self::with_limits(folder, programs, jobs, clock, Limits::default())
    }

    /// Does the same as [`Runs::open`], with other limits.
    #[must_use]
    pub fn with_limits(
        folder: PathBuf,
        programs: Arc<Programs>,
        jobs: Jobs,
        clock: Arc<dyn Clock>,
        limits: Limits,
    ) -> Self {
        let file = RunsFile::new(folder);
        let earlier = file.load();
        let board = Mutex::default();
        let (changes, answers) = (watch::Sender::new(0), OnceLock::new());
        let watched = Mutex::default();
        let shared =
            Shared { board, file, changes, programs, jobs, clock, limits, answers, watched };
        let runs = Self(Arc::new(shared));
        for run in earlier {
            runs.take_over(run);
        }
        runs
    }

    /// Has somebody answer what agents ask while they work; without that, it is refused. Called
    /// once.
    pub fn answer_with(&self, answers: Arc<dyn Answers>) {
        // Whoever answers first goes on.
        self.0.answers.set(answers).ok();
    }

    /// Gives an agent a message, and returns at once. If a run is going on in the session, this one
    /// begins after it.
    ///
    /// # Errors
    ///
    /// [`RunError`] says what to do; then there is no run.
    pub fn start(&self, order: Order) -> Result<Run, RunError> {
        let shared = &self.0;
        let folder = order.check(&shared.programs)?;
        let id = format!("run_{:08x}", u32::from_ne_bytes(nexus_rt::unique_bytes()));
        let session = order.session_id.clone().unwrap_or_default();
        let run = Run {
            id: id.clone(),
            agent: order.agent,
            endpoint: order.endpoint.as_ref().map(|endpoint| endpoint.view.name.clone()),
            session_id: session.clone(),
            asked_session_id: session,
            workspace: folder.to_string_lossy().into_owned(),
            text: order.text.clone(),
            started_at: shared.now(),
            ended_at: None,
            status: RunStatus::Running,
            output: String::new(),
            resumed: false,
            error: String::new(),
            tools: 0,
            by: order.by.clone(),
            from_node: order.from_node,
            device: None,
            steps: Vec::new(),
            seq: 0,
            freedom: order.freedom,
            usage: None,
        };
        tracing::info!(run = id, agent = order.agent.id(), by = order.by, "a message for an agent");
        let stop = shared.jobs.token().child_token();
        let task = Task { run: id, order, folder, stop, words: mpsc::channel(WORDS_MAX) };
        // The run may continue in a shared server, which reports approval requests separately.
        self.watch_approvals(run.agent);
        let mut begun = run.clone();
        let task = lock(&shared.board).add(run, task)?;
        match task {
            Some(task) => shared.jobs.spawn("agent run", work(Arc::clone(shared), task)),
            None => {
                begun.status = RunStatus::Queued;
                self.save_soon();
            }
        }
        shared.tell_change();
        Ok(begun)
    }

    /// Gives an agent a message for the turn that it works on in a session; returns that run. There
    /// is none if nothing goes on there, or if the program takes no message during a turn: then the
    /// message can wait, with [`Runs::start`].
    pub async fn add(&self, agent: AgentKind, session: &str, text: &str) -> Option<Run> {
        let (run, words) = {
            let board = lock(&self.0.board);
            let (run, words) = board.at_work(agent, session)?;
            (run.id.clone(), words)
        };
        let (taken, is_taken) = oneshot::channel();
        words.send(Word::Add { text: text.to_owned(), taken }).await.ok()?;
        is_taken.await.ok()?;
        self.get(&run)
    }

    /// Returns whether a run may still write into a session, also one that was stopped.
    pub fn is_live(&self, agent: AgentKind, session: &str) -> bool {
        let is_there = |run: &Run| run.agent == agent && run.session_id == session;
        lock(&self.0.board).runs().any(|run| is_there(run) && run.ended_at.is_none())
    }

    /// Returns the sessions that are open in the server which the terminals of a program share.
    pub async fn shared(&self, agent: AgentKind) -> BTreeSet<String> {
        shared::sessions(&self.0.programs, agent).await.unwrap_or_default()
    }

    /// Ends the turn that goes on in a session, whoever has begun it; returns whether something was
    /// asked to end.
    ///
    /// That is a run of this node, or a terminal whose program lets others do that.
    pub async fn interrupt(&self, agent: AgentKind, session: &str) -> bool {
        let run = lock(&self.0.board).at_work(agent, session).map(|(run, _)| run.id.clone());
        match (run, Typed::find(&self.0, agent, session)) {
            (Some(run), _) => self.stop(&run),
            (None, Some(typed)) => typed.interrupt().await,
            (None, None) => {
                shared::order(&self.0.programs, agent, session, ServerRequest::Interrupt(session))
                    .await
            }
        }
    }

    /// Ends the commands that a session has left running in a server that terminals share.
    pub async fn end_commands(&self, agent: AgentKind, session: &str) {
        shared::order(&self.0.programs, agent, session, ServerRequest::EndCommands(session)).await;
    }

    /// Ends the program of a session that runs in the background; returns whether there was one.
    pub async fn close_background(&self, agent: AgentKind, session: &str) -> bool {
        match Typed::find(&self.0, agent, session) {
            Some(typed) => typed.close().await,
            None => false,
        }
    }

    /// Has a server that terminals share let go of a session during some work on its files.
    pub async fn while_let_go<T>(
        &self,
        agent: AgentKind,
        session: &str,
        work: impl Future<Output = T>,
    ) -> T {
        let programs = &self.0.programs;
        let was_open =
            shared::order(programs, agent, session, ServerRequest::Archive(session)).await;
        let done = work.await;
        if was_open {
            shared::take_up(programs, agent, session).await;
        }
        done
    }

    /// Forwards the approval requests of the terminals that share the agent's server. Does nothing
    /// if the agent has no such server, or if it is being watched already.
    pub fn watch_approvals(&self, agent: AgentKind) {
        let shared = Arc::clone(&self.0);
        let has_server = shared.programs.homes().vendor(agent).driver().server().is_some();
        if has_server && lock(&shared.watched).insert(agent) {
            self.0.jobs.spawn("questions in terminals", async move {
                shared::forward_approvals(&shared, agent).await;
                lock(&shared.watched).remove(&agent);
            });
        }
    }

    /// Stops a run, or takes it out of the queue; returns whether there was something to stop.
    ///
    /// The session is free once its processes have ended.
    pub fn stop(&self, run: &str) -> bool {
        let is_stopped = lock(&self.0.board).stop(run, self.0.now());
        if is_stopped {
            self.0.tell_change();
            self.save_soon();
        }
        is_stopped
    }

    /// Returns the last runs, newest first.
    pub fn list(&self, limit: usize) -> Vec<Run> {
        lock(&self.0.board).runs().rev().take(limit).cloned().collect()
    }

    /// Returns a run.
    pub fn get(&self, run: &str) -> Option<Run> {
        lock(&self.0.board).record(run).map(|record| record.run.clone())
    }

    /// Returns what happened in a run after an event: at once if there is something, or if the run
    /// has ended; else when something happens, or nothing after `limit`.
    ///
    /// Events are numbered from 1 on. Only the last ones are kept: whoever misses some reads the
    /// run again. There is none for a run that is not known.
    pub async fn follow(&self, run: &str, after: u64, limit: Duration) -> Option<Vec<RunEvent>> {
        let mut last = lock(&self.0.board).record(run)?.last.subscribe();
        let something = async {
            loop {
                let (events, has_ended) = {
                    let board = lock(&self.0.board);
                    let record = board.record(run)?;
                    (record.after(after), record.run.ended_at.is_some())
                };
                if !events.is_empty() || has_ended || last.changed().await.is_err() {
                    return Some(events);
                }
            }
        };
        timeout(limit, something).await.unwrap_or_else(|_elapsed| Some(Vec::new()))
    }

    /// Returns a number that rises whenever a run begins, changes its status or ends.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.0.changes.subscribe()
    }

    /// Stops all runs, and returns when their processes have ended. No other run begins.
    pub async fn shutdown(&self) {
        let mut changes = self.changes();
        lock(&self.0.board).close(self.0.now());
        let quiet =
            async { while !lock(&self.0.board).is_quiet() && changes.changed().await.is_ok() {} };
        if timeout(self.0.limits.polite + KILL_LIMIT, quiet).await.is_err() {
            tracing::warn!("some processes of agents do not end");
        }
        self.0.save().await;
    }

    /// Takes over a run of an earlier process of the node.
    fn take_over(&self, mut run: Run) {
        let shared = &self.0;
        // With an end and such a status, it would else seem to go on for ever.
        let was_live =
            run.ended_at.is_none() || matches!(run.status, RunStatus::Running | RunStatus::Queued);
        if !was_live {
            lock(&shared.board).add_earlier(run, None);
            return;
        }
        let moment =
            if run.status == RunStatus::Queued { "before this began" } else { "meanwhile" };
        run.status = RunStatus::Stopped;
        run.error = format!("the node of this machine ended {moment}");
        // Nobody knows when it really ended.
        run.ended_at.get_or_insert(run.started_at);
        let id = run.id.clone();
        lock(&shared.board).add_earlier(run, Some(shared.jobs.token().child_token()));
        let shared = Arc::clone(shared);
        self.0.jobs.spawn("end of an earlier agent run", async move {
            Family { run: &id, group: None }.end(shared.limits.polite).await;
            let next = shared.finish(&id, None);
            shared.save().await;
            if let Some(next) = next {
                work(shared, next).await;
            }
        });
    }

    fn save_soon(&self) {
        let shared = Arc::clone(&self.0);
        self.0.jobs.spawn("save agent runs", async move { shared.save().await });
    }
}

/// Does one task, and then those that have waited for it.
async fn work(shared: Arc<Shared>, first: Task) {
    let mut next = Some(first);
    while let Some(task) = next {
        // Before the program starts: if the node dies, the next one finds what is left of it.
        shared.save().await;
        let run = task.run.clone();
        let outcome = attempt::run(&shared, task).await;
        next = shared.finish(&run, Some(outcome));
    }
    shared.save().await;
}

impl Shared {
    fn now(&self) -> f64 {
        Duration::from_millis(self.clock.wall_millis()).as_secs_f64()
    }

    fn environment(&self, agent: AgentKind, program: &Path) -> Vec<(OsString, OsString)> {
        let mut environment =
            environment::of_agent(self.programs.homes(), agent, std::env::vars_os());
        environment.push(("PATH".into(), self.programs.path_for(program)));
        environment
    }

    fn change(&self, run: &str, change: impl FnOnce(&mut Record)) {
        if let Some(record) = lock(&self.board).record_mut(run) {
            change(record);
        }
    }

    fn finish(&self, run: &str, outcome: Option<record::Outcome>) -> Option<Task> {
        let next = lock(&self.board).finish(run, outcome, self.now());
        self.tell_change();
        next
    }

    fn tell_change(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }

    /// Writes all runs down. If that fails, they go on: only what is shown after a restart is lost.
    async fn save(self: &Arc<Self>) {
        let shared = Arc::clone(self);
        let saved = self.jobs.blocking("write agent runs", move || {
            shared.file.save(|| lock(&shared.board).runs().cloned().collect())
        });
        let error = match saved.await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => nexus_rt::error_chain(&error),
            Err(error) => nexus_rt::error_chain(&error),
        };
        tracing::warn!("agent runs cannot be written down: {error}");
    }
}
