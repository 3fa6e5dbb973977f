//! Runs: prompts that nexus gives to an agent, and their results.
//!
//! One [`Runs`] owns all runs of a machine. A session has one active run at a time, so that it
//! never forks; further prompts are queued. A run is saved before its agent starts, so that the
//! next node can find and kill its processes if this one dies.
//!
//! 1. `table`: the active, queued and ended runs; `record`: the public view of one run.
//! 2. `attempt`: starts the agent, and determines the outcome; `preparation`: its command; `pause`:
//!    interrupts it, and starts it again.
//! 3. `exchange`: the vendor's protocol, further messages and approval requests.
//! 4. The three ways to reach an agent: `process` starts one, `shared` uses a shared server, and
//!    `background` types into a background session through `terminal`.
//! 5. `listening`: reads the output, with timeouts; `process_tree`: kills what a run leaves.
//! 6. `fence`, `gate` and `watchdog`: hold a run back once its deadline has passed.
//! 7. `container`: starts the agent in a container, with its login and its session. `read_only`
//!    answers its approval requests if it may only read a workspace.
//!
//! `command` runs a repository's setup and check with the same environment and cleanup, and `probe`
//! starts an agent without a prompt.

mod attempt;
mod background;
pub(crate) mod command;
pub mod command_rules;
mod container;
pub(crate) mod environment;
mod exchange;
mod fallback;
mod fence;
mod file;
mod gate;
mod lines;
mod listening;
mod outcome;
mod pause;
mod preparation;
mod probe;
mod process;
mod process_tree;
mod read_only;
mod record;
mod request;
mod sandboxed;
mod shared;
mod table;
mod terminal;
mod watchdog;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use background::BackgroundSession;
pub use container::{RunContainer, SOCKET_FOLDER};
use exchange::Input;
pub use exchange::{ApprovalHandler, ApprovalPrompt};
pub use fence::Fence;
use file::RunsFile;
use nexus_contract::agents::{AgentKind, Run, RunEvent, RunStatus};
use nexus_rt::{Clock, Jobs, boxed, lock};
use nexus_vendors::driver::ServerRequest;
pub use nexus_vendors::driver::{Decision, McpServer};
use process_tree::ProcessTree;
use record::Record;
pub use request::{
    HostRules, Place, PriorSession, RunError, RunRequest, TASK_CHARACTERS_MAX, TEXT_CHARACTERS_MAX,
};
pub use sandboxed::RunSandbox;
use table::{RunTable, Task};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;
use tracing::Instrument as _;

use crate::programs::Programs;

/// Extra time that [`Runs::shutdown`] waits for processes that have to be killed.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);
/// Capacity of a run's queue of inputs.
const INPUTS_MAX: usize = 16;

/// The timeouts of a run.
#[derive(Debug, Clone)]
pub struct Limits {
    /// For the whole run, all its attempts included.
    pub total: Duration,
    /// For the agent to open its session, if its protocol has a handshake.
    pub handshake: Duration,
    /// Between two lines of a working agent.
    pub idle: Duration,
    /// For the agent to exit after its turn.
    pub exit: Duration,
    /// For the agent to exit after it closed its output without a result.
    pub closed: Duration,
    /// Between two lines that arrive after the agent has exited.
    pub drain_idle: Duration,
    /// For all such lines.
    pub drain_total: Duration,
    /// For the turn to end after an interrupt.
    pub interrupt: Duration,
    /// Between `SIGTERM` and `SIGKILL`.
    pub kill_grace: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            total: Duration::from_secs(12 * 3_600),
            handshake: Duration::from_secs(120),
            idle: Duration::from_secs(3_600),
            exit: Duration::from_secs(15),
            closed: Duration::from_secs(60),
            drain_idle: Duration::from_millis(500),
            drain_total: Duration::from_secs(5),
            interrupt: Duration::from_secs(3),
            kill_grace: Duration::from_secs(5),
        }
    }
}

/// The runs of this machine; clones share them.
#[derive(Debug, Clone)]
pub struct Runs(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    table: Mutex<RunTable>,
    file: RunsFile,
    changes: watch::Sender<u64>,
    programs: Arc<Programs>,
    jobs: Jobs,
    clock: Arc<dyn Clock>,
    limits: Limits,
    approval_handler: OnceLock<Arc<dyn ApprovalHandler>>,
    mcp_server: OnceLock<McpServer>,
    /// The agents whose shared server is being watched for approval requests.
    watched: Mutex<BTreeSet<AgentKind>>,
}

impl Runs {
    /// Loads the runs from `folder`, which keeps the last 50. Must be called within a runtime.
    ///
    /// Runs that were active when the node died are marked as stopped, and their processes are
    /// killed.
    #[must_use]
    pub fn open(
        folder: PathBuf,
        programs: Arc<Programs>,
        jobs: Jobs,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self::with_limits(folder, programs, jobs, clock, Limits::default())
    }

    /// Like [`Runs::open`], with other timeouts.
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
        let table = Mutex::default();
        let changes = watch::Sender::new(0);
        let approval_handler = OnceLock::new();
        let watched = Mutex::default();
        let shared = Shared {
            table,
            file,
            changes,
            programs,
            jobs,
            clock,
            limits,
            approval_handler,
            mcp_server: OnceLock::new(),
            watched,
        };
        let runs = Self(Arc::new(shared));
        for run in earlier {
            runs.recover(run);
        }
        runs
    }

    /// Sets the handler of approval requests. Without one, they are denied.
    pub fn set_approval_handler(&self, approval_handler: Arc<dyn ApprovalHandler>) {
        // The first handler stays.
        self.0.approval_handler.set(approval_handler).ok();
    }

    /// Sets the MCP server for agents that get theirs with each run. The first one stays.
    pub fn set_mcp_server(&self, server: McpServer) {
        self.0.mcp_server.set(server).ok();
    }

    /// Starts a run, and returns at once. If the session has an active run, the new one is queued.
    ///
    /// # Errors
    /// If the request is refused. No run is created.
    pub fn start(&self, request: RunRequest) -> Result<Run, RunError> {
        let shared = &self.0;
        let folder = request.check(&shared.programs)?;
        let id = format!("run_{:08x}", u32::from_ne_bytes(nexus_rt::unique_bytes()));
        let session = request.session_id.clone().unwrap_or_default();
        let run = Run {
            id: id.clone(),
            agent: request.agent,
            endpoint: request.added_name().map(str::to_owned),
            session_id: session.clone(),
            asked_session_id: session,
            workspace: folder.to_string_lossy().into_owned(),
            text: request.text.clone(),
            started_at: shared.now(),
            ended_at: None,
            status: RunStatus::Running,
            output: String::new(),
            resumed: false,
            error: String::new(),
            tools: 0,
            by: request.by.clone(),
            from_node: request.from_node,
            device: None,
            steps: Vec::new(),
            seq: 0,
            permission_mode: request.permission_mode,
            usage: None,
            outage: None,
            final_message: None,
            ending: None,
            stopped_work: Vec::new(),
            has_unknown_api_error: false,
            cannot_resume: false,
            paused: false,
            purpose: Some(request.purpose.clone()),
        };
        tracing::info!(run = id, agent = request.agent.id(), by = request.by, "run requested");
        let stop = shared.jobs.token().child_token();
        let inputs = mpsc::channel(INPUTS_MAX);
        let fence = Fence::of_run(&shared.clock, &inputs.0);
        let paused = watch::Sender::new(false);
        let task = Task { run: id, request, folder, stop, inputs, fence, paused };
        // The run may continue in a shared server, which reports approval requests separately.
        self.watch_approvals(run.agent);
        let mut begun = run.clone();
        let task = lock(&shared.table).add(run, task)?;
        match task {
            Some(task) => {
                shared.jobs.spawn("agent run", work(Arc::clone(shared), task).in_current_span());
            }
            None => {
                begun.status = RunStatus::Queued;
                self.save_soon();
            }
        }
        shared.notify_change();
        Ok(begun)
    }

    /// Adds a message to the current turn of a session, and returns that turn's run. `None` if
    /// there is no such run, or the agent takes no messages during a turn; use [`Runs::start`]
    /// then.
    #[boxed]
    pub async fn add(&self, agent: AgentKind, session: &str, text: &str) -> Option<Run> {
        let (run, inputs) = {
            let table = lock(&self.0.table);
            let (run, inputs) = table.active_run(agent, session)?;
            (run.id.clone(), inputs)
        };
        let (taken, is_taken) = oneshot::channel();
        inputs.send(Input::Add { text: text.to_owned(), taken }).await.ok()?;
        is_taken.await.ok()?;
        self.get(&run)
    }

    /// Returns whether a run may still write into a session, also one that was stopped.
    pub fn is_live(&self, agent: AgentKind, session: &str) -> bool {
        let is_there = |run: &Run| run.agent == agent && run.session_id == session;
        lock(&self.0.table).runs().any(|run| is_there(run) && run.ended_at.is_none())
    }

    /// Returns the sessions that are open in the agent's shared server.
    #[boxed]
    pub async fn shared(&self, agent: AgentKind) -> BTreeSet<String> {
        shared::sessions(&self.0.programs, agent).await.unwrap_or_default()
    }

    /// Interrupts the current turn of a session: a run of this node, a background session, or a
    /// turn in the shared server. Returns true if there was one. A run records the reason.
    #[boxed]
    pub async fn interrupt(&self, agent: AgentKind, session: &str, reason: Option<&str>) -> bool {
        let run = lock(&self.0.table).active_run(agent, session).map(|(run, _)| run.id.clone());
        match (run, BackgroundSession::find(&self.0, agent, session)) {
            (Some(run), _) => self.stop_with_reason(&run, reason),
            (None, Some(background)) => background.interrupt().await,
            (None, None) => {
                shared::send_request(
                    &self.0.programs,
                    agent,
                    session,
                    ServerRequest::Interrupt(session),
                )
                .await
            }
        }
    }

    /// Kills the commands that a session left running in the shared server.
    #[boxed]
    pub async fn end_commands(&self, agent: AgentKind, session: &str) {
        shared::send_request(&self.0.programs, agent, session, ServerRequest::EndCommands(session))
            .await;
    }

    /// Stops a background session; returns true if there was one.
    #[boxed]
    pub async fn close_background(&self, agent: AgentKind, session: &str) -> bool {
        match BackgroundSession::find(&self.0, agent, session) {
            Some(background) => background.close().await,
            None => false,
        }
    }

    /// Makes the shared server release a session while `work` changes the session's files.
    pub async fn while_released<T>(
        &self,
        agent: AgentKind,
        session: &str,
        work: impl Future<Output = T>,
    ) -> T {
        let programs = &self.0.programs;
        let was_open =
            shared::send_request(programs, agent, session, ServerRequest::Archive(session)).await;
        let done = work.await;
        if was_open {
            shared::reopen(programs, agent, session).await;
        }
        done
    }

    /// Forwards the approval requests of the terminals that share the agent's server. Does nothing
    /// if the agent has no such server, or if it is being watched already.
    pub fn watch_approvals(&self, agent: AgentKind) {
        let shared = Arc::clone(&self.0);
        let has_server = nexus_vendors::driver_of(agent).is_some_and(|it| it.server().is_some());
        if has_server && lock(&shared.watched).insert(agent) {
            self.0.jobs.spawn("questions in terminals", async move {
                shared::forward_approvals(&shared, agent).await;
                lock(&shared.watched).remove(&agent);
            });
        }
    }

    /// Stops an active or queued run; returns false if there is no such run.
    ///
    /// The session is free once its processes have ended.
    pub fn stop(&self, run: &str) -> bool {
        self.stop_with_reason(run, None)
    }

    /// Like [`Runs::stop`], and records a reason as the run's error.
    pub fn stop_with_reason(&self, run: &str, reason: Option<&str>) -> bool {
        let is_stopped = lock(&self.0.table).stop(run, reason, self.0.now());
        if is_stopped {
            self.0.notify_change();
            self.save_soon();
        }
        is_stopped
    }

    /// Returns the last runs, newest first.
    pub fn list(&self, limit: usize) -> Vec<Run> {
        lock(&self.0.table).runs().rev().take(limit).cloned().collect()
    }

    /// Returns a run.
    pub fn get(&self, run: &str) -> Option<Run> {
        lock(&self.0.table).record(run).map(|record| record.run.clone())
    }

    /// Returns the events of a run after number `after`; `None` for an unknown run. Waits up to
    /// `limit` if there are none yet and the run is active.
    ///
    /// Events are numbered from 1. Only the latest are kept: a caller that misses some reads the
    /// run again.
    #[boxed]
    pub async fn follow(&self, run: &str, after: u64, limit: Duration) -> Option<Vec<RunEvent>> {
        let mut last = lock(&self.0.table).record(run)?.last.subscribe();
        let something = async {
            loop {
                let (events, has_ended) = {
                    let table = lock(&self.0.table);
                    let record = table.record(run)?;
                    (record.after(after), record.run.ended_at.is_some())
                };
                if !events.is_empty() || has_ended || last.changed().await.is_err() {
                    return Some(events);
                }
            }
        };
        timeout(limit, something).await.unwrap_or_else(|_elapsed| Some(Vec::new()))
    }

    /// Returns a signal for the end of each of a run's tool calls; `None` for an unknown run.
    pub fn tool_ends(&self, run: &str) -> Option<watch::Receiver<()>> {
        lock(&self.0.table).record(run).map(|record| record.tool_ends.subscribe())
    }

    /// Returns a number that rises whenever a run begins, changes its status or ends.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.0.changes.subscribe()
    }

    /// Stops all runs, refuses new ones, and waits for their processes to exit.
    #[boxed]
    pub async fn shutdown(&self) {
        let mut changes = self.changes();
        lock(&self.0.table).close(self.0.now());
        let quiet =
            async { while !lock(&self.0.table).is_idle() && changes.changed().await.is_ok() {} };
        if timeout(self.0.limits.kill_grace + KILL_TIMEOUT, quiet).await.is_err() {
            tracing::warn!("some agent processes did not exit");
        }
        self.0.save().await;
    }

    /// Recovers a run of an earlier node process.
    fn recover(&self, mut run: Run) {
        let shared = &self.0;
        // A record with an end time and an active status would otherwise look active forever.
        let was_live =
            run.ended_at.is_none() || matches!(run.status, RunStatus::Running | RunStatus::Queued);
        if !was_live {
            lock(&shared.table).add_earlier(run, None);
            return;
        }
        let moment = if run.status == RunStatus::Queued {
            "before this run started"
        } else {
            "during this run"
        };
        run.status = RunStatus::Stopped;
        run.paused = false;
        run.error = format!("the node stopped {moment}");
        // The real end time is unknown.
        run.ended_at.get_or_insert(run.started_at);
        let id = run.id.clone();
        lock(&shared.table).add_earlier(run, Some(shared.jobs.token().child_token()));
        let shared = Arc::clone(shared);
        self.0.jobs.spawn("end of an earlier agent run", async move {
            ProcessTree { run: &id, group: None }.end(shared.limits.kill_grace).await;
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

/// Runs a task, and then those that are queued behind it.
async fn work(shared: Arc<Shared>, first: Task) {
    let mut next = Some(first);
    while let Some(task) = next {
        // Saved before the agent starts, so that the next node can clean up if this one dies.
        shared.save().await;
        let run = task.run.clone();
        let span = tracing::error_span!("run", run);
        let outcome = pause::run(&shared, task).instrument(span.clone()).await;
        span.in_scope(|| tracing::info!("run ended"));
        next = shared.finish(&run, Some(outcome));
    }
    shared.save().await;
}

impl Shared {
    fn now(&self) -> f64 {
        Duration::from_millis(self.clock.wall_millis()).as_secs_f64()
    }

    fn environment(&self, agent: AgentKind, program: &Path) -> Vec<(OsString, OsString)> {
        let mut environment = environment::on_host(self.programs.homes(), agent);
        environment.push(("PATH".into(), self.programs.path_for(program)));
        environment
    }

    fn change(&self, run: &str, change: impl FnOnce(&mut Record)) {
        if let Some(record) = lock(&self.table).record_mut(run) {
            change(record);
        }
    }

    fn finish(&self, run: &str, outcome: Option<record::Outcome>) -> Option<Task> {
        let next = lock(&self.table).finish(run, outcome, self.now());
        self.notify_change();
        next
    }

    fn notify_change(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }

    /// Saves all runs. A failure only loses the history after a restart.
    async fn save(self: &Arc<Self>) {
        let shared = Arc::clone(self);
        let saved = self.jobs.blocking("write agent runs", move || {
            shared.file.save(|| lock(&shared.table).runs().cloned().collect())
        });
        let error = match saved.await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => nexus_rt::error_chain(&error),
            Err(error) => nexus_rt::error_chain(&error),
        };
        tracing::warn!("cannot save agent runs: {error}");
    }
}
