//! One run: starts the agent, with fallbacks.

use std::ffi::OsString;
use std::mem;
use std::path::Path;
use std::sync::Arc;

use nexus_contract::agents::PermissionMode;
use nexus_vendors::VendorRef;
use nexus_vendors::driver::{self, Confinement, Driver, Event, ModelRelay, Protocol};
use nexus_vendors::hooks::ENV_PROBE;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::Shared;
use super::background::BackgroundSession;
use super::container::Place;
use super::exchange::{Exchange, Input};
use super::fallback::with_prior;
use super::gate::Gate;
use super::listening::{Controls, Listener, TurnState};
use super::outcome::{Attempt, Progress};
use super::probe::{self, WithoutPrompt};
use super::process::Launch;
use super::read_only::ReadOnly;
use super::record::Outcome;
use super::sandboxed::Sandboxed;
use super::table::Task;
use super::{preparation, shared};
use crate::confinement;
use crate::endpoints::Endpoint;
use crate::endpoints::relay::{ENV_TOKEN, Relay};

/// Shown when a run may fork a session.
const IN_TURN: &str = "this session has an unfinished turn: if an agent is still working on it, \
                       that agent and this run will not see each other's messages";

/// Shown when a run that keeps the owner's settings cannot be kept from the node's keys.
const NO_SANDBOX: &str = "no sandbox is available for this agent here: its commands can read the \
                          node's keys (Claude Code needs a working bubblewrap, which `nexus \
                          doctor` checks, and Codex a current version)";

/// Shown when a run starts again, to end with a text.
const NO_SCHEMA: &str = "the first request failed, so it is repeated without structured output";

/// Runs a task. Falls back to a new session if the agent does not have the requested one.
pub(super) async fn run(shared: &Shared, task: &mut Task) -> Outcome {
    let (_, unused) = mpsc::channel(1);
    let inputs = mem::replace(&mut task.inputs.1, unused);
    let task = &*task;
    let mut work = Runner {
        shared,
        inputs,
        task,
        until: Instant::now() + shared.limits.total,
        // The relay of an added model has no structured output.
        schema: if task.request.endpoint.is_none() { task.request.schema.as_ref() } else { None },
        is_probe: false,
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
        return background.run(task, work.until).await;
    }
    let continued = || with_prior(session, request.prior.as_ref(), &request.text);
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

/// Starts a task's agent once, and withholds the prompt.
pub(super) async fn probe(shared: &Shared, task: Task) -> Outcome {
    let (_sender, inputs) = mpsc::channel(1);
    let until = Instant::now() + probe::TIMEOUT;
    let mut work = Runner { shared, task: &task, inputs, until, schema: None, is_probe: true };
    work.start(work.driver(), None, &task.request.text).await.outcome()
}

/// A running task.
struct Runner<'a> {
    shared: &'a Shared,
    task: &'a Task,
    inputs: mpsc::Receiver<Input>,
    until: Instant,
    /// The schema of the result, until the agent or its provider refuses it.
    schema: Option<&'a serde_json::Value>,
    /// True if the agent is only tried.
    is_probe: bool,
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
        let mut first = self.start(driver, session, text).await;
        if first.may_have_refused_schema() && self.schema.take().is_some() {
            self.shared.change(&self.task.run, |record| record.restart(NO_SCHEMA));
            first = self.start(driver, session, text).await;
        }
        // Such an old version may ignore the endpoint, and use its own model.
        if let Some(other) = driver.fallback()
            && !first.supports_protocol()
            && self.task.request.endpoint.is_none()
            && self.task.request.place.sandbox().is_none()
        {
            return self.start(other, session, text).await;
        }
        first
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
            schema: if driver.takes_schema() { self.schema } else { None },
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
        if self.is_probe {
            protocol = Box::new(WithoutPrompt(protocol));
            // No file can have this path, and the agent's hooks register no session.
            environment.push((ENV_PROBE.into(), "/".into()));
        }
        let (mut listener, input) = RunListener::new(shared, task, protocol);
        listener.exchange.read_only = ReadOnly::of(&task.request, confinement.as_deref());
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
        let is_strict = match request.permission_mode {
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
            confinement::prepare((driver, home), folder, request, is_strict, &path, jobs);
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
    let permission_mode = task.request.permission_mode;
    let model = task.request.model.as_deref();
    let is_fork = task.request.fork_of.is_some();
    driver::Turn {
        session,
        is_fork,
        folder,
        permission_mode,
        text,
        model,
        is_shared,
        confinement: None,
        sandbox: None,
        is_task: false,
        schema: None,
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
        let (exchange, input) = Exchange::begin(agent, task.folder.clone(), protocol, inputs);
        let progress = Progress::new(exchange.is_starting());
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
