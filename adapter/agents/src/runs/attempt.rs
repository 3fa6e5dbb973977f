//! One run: starts the agent, with fallbacks, and determines the outcome.

use std::ffi::OsString;
use std::mem;
use std::path::Path;
use std::sync::Arc;

use nexus_contract::agents::PermissionMode;
use nexus_vendors::VendorRef;
use nexus_vendors::driver::{self, Confinement, Driver, Event, ModelRelay, Protocol};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::Shared;
use super::background::BackgroundSession;
use super::container::{self, Place};
use super::exchange::{Exchange, Input};
use super::fallback::with_prior;
use super::gate::Gate;
use super::listening::{Controls, EndReason, Listener, TurnState};
use super::process::{Ended, Launch};
use super::record::Outcome;
use super::sandboxed::Sandboxed;
use super::table::Task;
use super::{preparation, read_only, shared};
use crate::confinement;
use crate::endpoints::Endpoint;
use crate::endpoints::relay::{ENV_TOKEN, Relay};

/// Number of characters of non-JSON output that are kept.
const PRINTED_CHARACTERS_MAX: usize = 300;

/// Shown when a run may fork a session.
const IN_TURN: &str = "this session has an unfinished turn: if an agent is still working on it, \
                       that agent and this run will not see each other's messages";

/// Shown when a run that keeps the owner's settings cannot be kept from the node's keys.
const NO_SANDBOX: &str = "no sandbox is available for this agent here: its commands can read the \
                          node's keys (Claude Code needs a working bubblewrap, which `nexus \
                          doctor` checks, and Codex a current version)";

/// Runs a task. Falls back to a new session if the agent does not have the requested one.
pub(super) async fn run(shared: &Shared, mut task: Task) -> Outcome {
    let (_, unused) = mpsc::channel(1);
    let mut work = Runner {
        shared,
        inputs: mem::replace(&mut task.inputs.1, unused),
        task: &task,
        until: Instant::now() + shared.limits.total,
    };
    let request = &task.request;
    if let Some(remark) = request.remark {
        shared.change(&task.run, |record| record.note(remark.to_owned()));
    }
    if let Some(parent) = request.fork_of.as_deref() {
        let driver = work.driver();
        if !driver.can_fork() {
            return Outcome::Failed(format!("{} cannot fork a session", request.agent));
        }
        return work.start(driver, Some(parent), &request.text).await.outcome();
    }
    let continued = || with_prior(request.prior.as_ref(), &request.text);
    let restart = |remark: &str| shared.change(&task.run, |record| record.restart(remark));
    let Some(session) = request.session_id.as_deref() else {
        return work.attempt(None, &request.text).await.outcome();
    };
    if let Some(background) = BackgroundSession::find(shared, request.agent, session) {
        if let Some(reason) = request.refuses_open() {
            return Outcome::Failed(reason);
        }
        // Further messages wait for the end of the turn.
        drop(work.inputs);
        return background.run(&task, work.until).await;
    }
    let is_known = work.driver().rejects_unknown_sessions();
    if !request.prior.as_ref().map_or(is_known, |prior| prior.resumable) {
        restart("the session cannot be resumed here, so a new one was started");
        return work.attempt(None, &continued()).await.outcome();
    }
    let first = work.attempt(Some(session), &request.text).await;
    if !first.is_unknown_session() {
        return first.outcome();
    }
    restart("the agent did not find the session, so a new one was started");
    work.attempt(None, &continued()).await.outcome()
}

/// A running task.
struct Runner<'a> {
    shared: &'a Shared,
    task: &'a Task,
    inputs: mpsc::Receiver<Input>,
    until: Instant,
}

impl Runner<'_> {
    fn vendor(&self) -> VendorRef {
        self.shared.programs.homes().vendor(self.task.request.agent)
    }

    fn driver(&self) -> &'static dyn Driver {
        self.vendor().driver().expect("a request for an agent without a driver is refused")
    }

    /// Uses the shared server if it has the session open. Otherwise starts the agent, and retries
    /// with the fallback driver if the agent does not support the protocol.
    async fn attempt(&mut self, session: Option<&str>, text: &str) -> Attempt {
        let agent = self.task.request.agent;
        let driver = self.driver();
        if let Some(session) = session
            && let Some(server) =
                shared::connect_if_open(&self.shared.programs, agent, session).await
        {
            if let Some(reason) = self.task.request.refuses_open() {
                return Attempt::refused(driver, reason);
            }
            if let Err(reason) = self.task.request.confine_open(&self.task.folder) {
                return Attempt::refused(driver, reason);
            }
            return self.run_shared(server, driver, session, text).await;
        }
        if session.and(self.task.request.prior.as_ref()).is_some_and(|prior| prior.is_in_turn) {
            self.shared.change(&self.task.run, |record| record.note(IN_TURN.to_owned()));
        }
        let first = self.start(driver, session, text).await;
        // Such an old version may ignore the endpoint, and use its own model.
        match driver
            .fallback()
            .filter(|_| !first.supports_protocol() && self.task.request.endpoint.is_none())
            .filter(|_| self.task.request.place.sandbox().is_none())
        {
            Some(other) => self.start(other, session, text).await,
            None => first,
        }
    }

    async fn run_shared(
        &mut self,
        server: shared::Server,
        driver: &'static dyn Driver,
        session: &str,
        text: &str,
    ) -> Attempt {
        let Self { shared, task, until, .. } = *self;
        let turn = turn(task, &task.folder, Some(session), text, true);
        let (mut listener, input) = RunListener::new(shared, task, driver.protocol(&turn));
        let controls = Controls { stop: &task.stop, inputs: &mut self.inputs };
        let limits = (&shared.limits, until);
        let ended = server
            .run(
                input.unwrap_or_else(|| mpsc::unbounded_channel().1),
                controls,
                limits,
                &mut listener,
            )
            .await;
        Attempt { driver, progress: listener.progress, ended: Ok(ended) }
    }

    async fn start(
        &mut self,
        driver: &'static dyn Driver,
        session: Option<&str>,
        text: &str,
    ) -> Attempt {
        let started = Box::pin(self.try_start(driver, session, text)).await;
        started.unwrap_or_else(|reason| Attempt::refused(driver, reason))
    }

    /// Runs the agent, or returns the reason why it is not started.
    async fn try_start(
        &mut self,
        driver: &'static dyn Driver,
        session: Option<&str>,
        text: &str,
    ) -> Result<Attempt, String> {
        let Self { shared, task, until, .. } = *self;
        let agent = task.request.agent;
        let vendor = self.vendor();
        let cannot_start = |error: std::io::Error| format!("cannot start {agent}: {error}");
        let (program, folder, mut environment) = preparation::locate(shared, task).await?;
        let sandboxed =
            Sandboxed::prepare(shared, task, driver, &program).await.map_err(cannot_start)?;
        let confinement = match sandboxed {
            Some(_) => None,
            None => self.confinement(driver, &program, &folder).await?,
        };
        let context = preparation::context(shared, task, driver).map_err(cannot_start)?;
        // Only the run of a task in a workspace gets a deadline.
        let is_task = crate::repos::borrowed_folder(&folder).is_some();
        let is_gated = is_task && driver.takes_gate();
        let turn = driver::Turn {
            confinement: confinement.as_ref(),
            sandbox: sandboxed.as_ref().map(|sandboxed| &sandboxed.facts),
            is_task,
            gate: is_gated.then_some(Gate::COMMAND),
            context: context.as_ref(),
            ..turn(task, &folder, session, text, false)
        };
        let mut arguments = preparation::arguments(shared, task, driver, &turn, &mut environment)
            .map_err(cannot_start)?;
        let mut protocol = driver.protocol(&turn);
        if task.request.place.container().is_none() && task.request.endpoint.is_none() {
            arguments.splice(..0, protocol.log_in(shared.programs.homes().of(agent), &environment));
        }
        let (mut listener, input) = RunListener::new(shared, task, protocol);
        let run = task.run.as_str();
        let fence = &*task.fence;
        let mut launch = Launch {
            run,
            fence,
            is_gated,
            arguments,
            folder,
            program,
            environment,
            place: None,
            input,
        };
        let scratch = context.as_ref().map(|context| context.scratch.path());
        let sandboxed = sandboxed.as_ref();
        let reported = listener.reported.subscribe();
        let place = Place { shared, task, sandboxed, session, scratch, reported };
        let controls = Controls { stop: &task.stop, inputs: &mut self.inputs };
        let limits = (&shared.limits, until);
        let process = async {
            let Some(endpoint) = &task.request.endpoint else {
                return Box::pin(place.run(launch, controls, limits, &mut listener)).await;
            };
            let relay = Relay::open(endpoint).await?;
            launch.arguments.splice(..0, relay_arguments(vendor, endpoint, relay.port)?);
            launch.environment.extend(relay.environment());
            relay.during(Box::pin(place.run(launch, controls, limits, &mut listener))).await
        };
        let ended = process.await;
        let ended = ended.map_err(|it| {
            if listener.progress.has_started { it.to_string() } else { cannot_start(it) }
        });
        let attempt = Attempt { driver, progress: listener.progress, ended };
        Ok(match task.request.place.container() {
            Some(container) => attempt.in_container(container.login_hint(agent)),
            None => attempt,
        })
    }

    /// Prepares the restrictions that the run needs, or explains why it is refused.
    async fn confinement(
        &self,
        driver: &dyn Driver,
        program: &Path,
        folder: &Path,
    ) -> Result<Option<Arc<Confinement>>, String> {
        let request = &self.task.request;
        let programs = &self.shared.programs;
        let agent = request.agent;
        let protected = request.protected.as_ref();
        let is_strict = match request.freedom {
            PermissionMode::ReadOnly => true,
            PermissionMode::Edit => protected.is_some_and(|protected| !protected.is_sender_trusted),
            PermissionMode::Full => false,
        };
        if !is_strict && protected.is_none() && request.place.container().is_none() {
            return Ok(None);
        }
        if is_strict && !driver.can_confine() {
            let can_confine =
                |vendor: VendorRef| vendor.driver().is_some_and(|it| it.can_confine());
            let able = nexus_vendors::names_with(can_confine, ", ");
            let name = request.acp_agent.as_ref().map_or(agent.name(), |added| added.name.as_str());
            return Err(format!(
                "{name} cannot be restricted, which read-only runs and runs for others require: \
                 use one of {able}"
            ));
        }
        let jobs = &self.shared.jobs;
        if request.place.container().is_some() {
            let prepared =
                confinement::in_container(self.vendor(), folder, protected, is_strict, jobs).await;
            return prepared.map(|it| Some(Arc::new(it))).map_err(|error| error.to_string());
        }
        let home = programs.homes().of(agent);
        let path = programs.path_for(program);
        let prepared =
            confinement::prepare((driver, home), folder, protected, is_strict, &path, jobs);
        let confinement =
            prepared.await.map_err(|error| format!("cannot start {agent}: {error}"))?;
        let is_sandboxed = confinement.has_sandbox && driver.can_confine();
        if !is_strict && !is_sandboxed {
            self.shared.change(&self.task.run, |record| record.note(NO_SANDBOX.to_owned()));
        }
        Ok(Some(Arc::new(confinement)))
    }
}

fn turn<'a>(
    task: &'a Task,
    folder: &'a Path,
    session: Option<&'a str>,
    text: &'a str,
    is_shared: bool,
) -> driver::Turn<'a> {
    let freedom = task.request.freedom;
    let model = task.request.model.as_deref();
    let is_fork = task.request.fork_of.is_some();
    driver::Turn {
        session,
        is_fork,
        folder,
        freedom,
        text,
        model,
        is_shared,
        confinement: None,
        sandbox: None,
        is_task: false,
        gate: None,
        context: None,
    }
}

/// Returns the arguments that point an agent at the relay of an added model.
fn relay_arguments(
    vendor: VendorRef,
    endpoint: &Endpoint,
    port: u16,
) -> std::io::Result<Vec<OsString>> {
    let unsupported = || std::io::Error::other("it does not support added models");
    Ok(vendor.endpoints().ok_or_else(unsupported)?.arguments(&ModelRelay {
        name: &endpoint.view.name,
        model: &endpoint.view.model,
        port,
        token_variable: ENV_TOKEN,
        answer_timeout: endpoint.response_timeout(),
        context_tokens: endpoint.context_tokens,
    }))
}

/// Passes an agent's events to the run's record, and tracks its progress.
struct RunListener<'a> {
    shared: &'a Shared,
    task: &'a Task,
    exchange: Exchange,
    progress: Progress,
    /// The session that an agent in a container has named, which its [`Place`] checks.
    reported: watch::Sender<Option<Event>>,
}

impl<'a> RunListener<'a> {
    /// Starts the exchange. The receiver yields the agent's input, if it reads any.
    fn new(
        shared: &'a Shared,
        task: &'a Task,
        protocol: Box<dyn Protocol>,
    ) -> (Self, Option<mpsc::UnboundedReceiver<String>>) {
        let agent = task.request.agent;
        let inputs = task.inputs.0.clone();
        let (mut exchange, input) = Exchange::begin(agent, task.folder.clone(), protocol, inputs);
        exchange.read_only_workspace = read_only::workspace_of(&task.request);
        let progress = Progress { is_starting: exchange.is_starting(), ..Progress::default() };
        (Self { shared, task, exchange, progress, reported: watch::Sender::new(None) }, input)
    }
}

impl Listener for RunListener<'_> {
    fn line(&mut self, line: &str) -> TurnState {
        let mut waits = false;
        let object = driver::parse_line(line);
        if let Some(error) = self.exchange.check_volume(line, object.is_some()) {
            self.progress.note(&Event::Finished(Err(error)));
        }
        match object {
            Some(object) => {
                self.progress.is_json = true;
                if self.exchange.ends_tool_call(&object) {
                    self.shared.change(&self.task.run, |record| record.tool_ends.send_replace(()));
                }
                for event in self.exchange.on_line(&object, self.shared, &self.task.stop) {
                    self.progress.note(&event);
                    waits |= matches!(event, Event::ApprovalRequested(_));
                    let is_session = matches!(event, Event::Session { .. });
                    if is_session && self.task.request.place.container().is_some() {
                        self.reported.send_replace(Some(event));
                    } else {
                        self.shared.change(&self.task.run, |record| record.apply(event));
                    }
                }
            }
            None => self.progress.print(line),
        }
        self.progress.is_starting = self.exchange.is_starting();
        match (self.progress.result.is_some(), waits) {
            (true, _) if self.exchange.needs_signal() => TurnState::NeedsSignal,
            (true, _) => TurnState::Over,
            (false, true) => TurnState::Waiting,
            (false, false) if self.progress.is_starting => TurnState::Starting,
            (false, false) => TurnState::Running,
        }
    }

    fn input(&mut self, input: Input) {
        if let Some(text) = self.exchange.on_input(input) {
            self.shared
                .change(&self.task.run, |record| record.note(format!("added prompt: {text}")));
        }
    }

    fn stop(&mut self) -> bool {
        self.exchange.interrupt()
    }

    fn initial_state(&self) -> TurnState {
        if self.progress.is_starting { TurnState::Starting } else { TurnState::Running }
    }
}

/// The result of starting an agent once.
#[derive(Debug)]
struct Attempt {
    driver: &'static dyn Driver,
    progress: Progress,
    ended: Result<Ended, String>,
}

/// The events so far, as far as they decide the outcome.
#[derive(Debug, Default)]
struct Progress {
    is_json: bool,
    /// True until the agent has completed its handshake.
    is_starting: bool,
    has_started: bool,
    has_output: bool,
    lacks_session: bool,
    /// The result of the turn. A success is final, even if an error follows.
    result: Option<Result<(), String>>,
    warning: String,
    printed: String,
}

impl Progress {
    fn note(&mut self, event: &Event) {
        match event {
            Event::Session { .. } | Event::Tool { .. } | Event::ApprovalRequested(_) => {
                self.has_started = true;
            }
            Event::ApprovalWithdrawn(_) | Event::Send(_) | Event::Usage(_) | Event::Outage(_) => {}
            Event::Delta(_) | Event::Message(_) | Event::Answer(_) => self.has_output = true,
            Event::UnknownSession => self.lacks_session = true,
            Event::Warning(text) => self.warning.clone_from(text),
            Event::Finished(_) if self.result == Some(Ok(())) => {}
            Event::Finished(result) => {
                self.result = Some(result.as_ref().map(|_| ()).map_err(Clone::clone));
            }
        }
    }

    fn print(&mut self, line: &str) {
        let room = PRINTED_CHARACTERS_MAX.saturating_sub(self.printed.len());
        if room > 0 && !line.trim().is_empty() {
            self.printed.extend(line.trim().chars().take(room).chain([' ']));
        }
    }
}

impl Attempt {
    /// Returns an attempt in which no agent was started.
    fn refused(driver: &'static dyn Driver, reason: String) -> Self {
        Self { driver, progress: Progress::default(), ended: Err(reason) }
    }

    /// Adds what the container knows about a failure: its own, or a hint about the login.
    fn in_container(mut self, login_hint: Option<String>) -> Self {
        let was_stopped = self.ended.as_ref().is_ok_and(|ended| ended.why == EndReason::Stopped);
        match (&mut self.progress.result, login_hint) {
            (None, _) if !was_stopped => self.ended = self.ended.and_then(container::check_end),
            (Some(Err(error)), Some(hint)) if !self.driver.is_unsupported(error) => {
                *error = format!("{hint}: {error}");
            }
            _ => {}
        }
        self
    }

    /// Returns true if the agent did nothing because it lacks the session. Only then is a retry in
    /// a new session safe.
    fn is_unknown_session(&self) -> bool {
        let Ok(ended) = &self.ended else { return false };
        let event = match &self.progress.result {
            Some(Err(error)) => error.as_str(),
            Some(Ok(())) => return false,
            None if ended.code == Some(0) => return false,
            None => &ended.errors,
        };
        self.did_nothing() && (self.progress.lacks_session || self.driver.is_unknown_session(event))
    }

    /// Returns true if the agent supports the driver's protocol.
    fn supports_protocol(&self) -> bool {
        let is_foreign = match &self.progress.result {
            Some(Err(error)) => self.driver.is_unsupported(error),
            Some(Ok(())) => false,
            None => self.ended.as_ref().is_ok_and(|ended| ended.why == EndReason::Exited),
        };
        !(is_foreign && self.did_nothing())
    }

    fn did_nothing(&self) -> bool {
        let was_stopped = self.ended.as_ref().is_ok_and(|ended| ended.why == EndReason::Stopped);
        !was_stopped && !self.progress.has_started && !self.progress.has_output
    }

    fn outcome(self) -> Outcome {
        let (progress, ended) = match self.ended {
            Ok(ended) => (self.progress, ended),
            Err(error) => return Outcome::Failed(error),
        };
        let must_report = self.driver.always_reports_end();
        match (ended.why, progress.result) {
            (EndReason::Stopped, _) => Outcome::Stopped,
            (_, Some(Ok(()))) => Outcome::Done,
            (_, Some(Err(error))) => Outcome::Failed(error),
            (EndReason::TooLong, None) => {
                Outcome::Failed("the run reached its time limit".to_owned())
            }
            (EndReason::Oversized, None) => Outcome::Failed(format!(
                "the agent sent a message over the limit of {} MiB: update the agent, or continue \
                 the session in a terminal",
                super::lines::LINE_BYTES_MAX >> 20
            )),
            (EndReason::Silent, None) if progress.is_starting => {
                let words =
                    [progress.printed.as_str(), ended.errors.trim().lines().last().unwrap_or("")];
                let words = words.into_iter().map(str::trim).find(|words| !words.is_empty());
                Outcome::Failed(format!(
                    "the agent did not complete its handshake in time: run it in a terminal to see \
                     what it waits for{}",
                    words.map(|words| format!(". It printed: {words}")).unwrap_or_default()
                ))
            }
            (EndReason::Silent, None) => Outcome::Failed("the agent stopped responding".to_owned()),
            (EndReason::Exited, None)
                if ended.code == Some(0) && progress.has_output && !must_report =>
            {
                Outcome::Done
            }
            (EndReason::Exited, None) => {
                let last_error = ended.errors.trim().lines().last().unwrap_or_default().to_owned();
                let code = ended.code.map_or("a signal".to_owned(), |code| format!("exit {code}"));
                // An agent that needs setup first prints a notice, and exits with code 0.
                let printed = if progress.is_json { String::new() } else { progress.printed };
                let reasons = if ended.code == Some(0) {
                    [progress.warning, printed, last_error, code]
                } else {
                    [progress.warning, last_error, printed, code]
                };
                let reason = reasons.into_iter().find(|reason| !reason.trim().is_empty());
                let context =
                    if must_report { "the agent exited before the end of its turn: " } else { "" };
                Outcome::Failed(format!("{context}{}", reason.unwrap_or_default()))
            }
        }
    }
}
