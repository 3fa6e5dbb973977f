//! One run: what its program is told, and what comes of it.

use std::ffi::OsString;
use std::mem;
use std::path::Path;
use std::sync::Arc;

use nexus_contract::agents::Freedom;
use nexus_vendors::VendorRef;
use nexus_vendors::driver::{self, Confinement, Driver, Event, ModelRelay, Protocol};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::Shared;
use super::board::Task;
use super::conversation::{Conversation, Word};
use super::fallback::with_prior;
use super::listening::{Listener, Others, Turn, Why};
use super::process::{Ended, Launch, live};
use super::record::Outcome;
use super::shared;
use super::typed::Typed;
use crate::confinement;
use crate::endpoints::Endpoint;
use crate::endpoints::relay::{ENV_TOKEN, Relay};

/// How much of a program's output that is no JSON is kept.
const PRINTED_CHARACTERS_MAX: usize = 300;

/// What is noted where a session may get two ends.
const IN_TURN: &str = "a turn in this session had not ended: if a program still works there, \
                       neither sees what the other says";

/// Shown when a run that keeps the owner's settings cannot be kept from the node's keys.
const NO_SANDBOX: &str = "no sandbox is available for this agent here: its commands can read the \
                          node's keys (on Linux, install bubblewrap)";

/// Gives an agent its message, in a new session if it does not know the one that was asked for.
pub(super) async fn run(shared: &Shared, mut task: Task) -> Outcome {
    let (_, unused) = mpsc::channel(1);
    let mut work = Work {
        shared,
        words: mem::replace(&mut task.words.1, unused),
        task: &task,
        until: Instant::now() + shared.limits.whole,
    };
    let order = &task.order;
    if let Some(remark) = order.remark {
        shared.change(&task.run, |record| record.note(remark.to_owned()));
    }
    let continued = || with_prior(order.prior.as_ref(), &order.text);
    let again = |remark: &str| shared.change(&task.run, |record| record.begin_again(remark));
    let Some(session) = order.session_id.as_deref() else {
        return work.attempt(None, &order.text).await.outcome();
    };
    if let Some(typed) = Typed::find(shared, order.agent, session) {
        if let Some(reason) = order.refuses_open() {
            return Outcome::Failed(reason);
        }
        // Further messages wait for the end of the turn.
        drop(work.words);
        return typed.run(&task, work.until).await;
    }
    let is_known = work.vendor().driver().rejects_unknown_sessions();
    if !order.prior.as_ref().map_or(is_known, |prior| prior.resumable) {
        again("the chat cannot be continued from here: this is a new one");
        return work.attempt(None, &continued()).await.outcome();
    }
    let first = work.attempt(Some(session), &order.text).await;
    if !first.knew_no_session() {
        return first.outcome();
    }
    again("the program does not know the chat: this is a new one");
    work.attempt(None, &continued()).await.outcome()
}

/// A task at work.
struct Work<'a> {
    shared: &'a Shared,
    task: &'a Task,
    words: mpsc::Receiver<Word>,
    until: Instant,
}

impl Work<'_> {
    fn vendor(&self) -> VendorRef {
        self.shared.programs.homes().vendor(self.task.order.agent)
    }

    /// Goes on where a terminal has the session open, if that can be shared; else starts the
    /// program, and once more in another way if it does not understand the first one.
    async fn attempt(&mut self, session: Option<&str>, text: &str) -> Attempt {
        let (agent, driver) = (self.task.order.agent, self.vendor().driver());
        if let Some(session) = session
            && let Some(server) = shared::holding(&self.shared.programs, agent, session).await
        {
            if let Some(reason) = self.task.order.refuses_open() {
                return Attempt::refused(driver, reason);
            }
            if let Err(reason) = self.task.order.confine_open(&self.task.folder) {
                return Attempt::refused(driver, reason);
            }
            return self.share(server, driver, session, text).await;
        }
        if session.and(self.task.order.prior.as_ref()).is_some_and(|prior| prior.is_in_turn) {
            self.shared.change(&self.task.run, |record| record.note(IN_TURN.to_owned()));
        }
        let first = self.start(driver, session, text).await;
        // A version that old may pass over an endpoint, and ask its own model.
        match driver
            .fallback()
            .filter(|_| !first.understood() && self.task.order.endpoint.is_none())
        {
            Some(other) => self.start(other, session, text).await,
            None => first,
        }
    }

    async fn share(
        &mut self,
        server: shared::Server,
        driver: &'static dyn Driver,
        session: &str,
        text: &str,
    ) -> Attempt {
        let Self { shared, task, until, .. } = *self;
        let turn = self.turn(&task.folder, Some(session), text, true);
        let (mut ear, input) = Ear::new(shared, task, driver.protocol(&turn));
        let others = Others { stop: &task.stop, words: &mut self.words };
        let limits = (&shared.limits, until);
        let ended = server
            .live(input.unwrap_or_else(|| mpsc::unbounded_channel().1), others, limits, &mut ear)
            .await;
        Attempt { driver, heard: ear.heard, ended: Ok(ended) }
    }

    async fn start(
        &mut self,
        driver: &'static dyn Driver,
        session: Option<&str>,
        text: &str,
    ) -> Attempt {
        let Self { shared, task, until, .. } = *self;
        let (agent, vendor) = (task.order.agent, self.vendor());
        let Some(program) = shared.programs.find(agent).await else {
            return Attempt::refused(driver, format!("{agent} is not installed on this machine"));
        };
        // The run may have waited for hours, while an agent changed its folder.
        let folder = match task.order.confine(&task.folder) {
            Ok(folder) => folder,
            Err(error) => return Attempt::refused(driver, error.to_string()),
        };
        let environment = shared.environment(agent, &program);
        let confinement = match self.confinement(driver, &program, &folder).await {
            Ok(confinement) => confinement,
            Err(reason) => return Attempt::refused(driver, reason),
        };
        let turn = self.turn(&folder, session, text, false);
        let turn = driver::Turn { confinement: confinement.as_ref(), ..turn };
        let arguments = driver.arguments(&turn);
        let (mut ear, input) = Ear::new(shared, task, driver.protocol(&turn));
        let mut launch = Launch { run: &task.run, arguments, folder, program, environment, input };
        let others = Others { stop: &task.stop, words: &mut self.words };
        let limits = (&shared.limits, until);
        let life = async {
            let Some(endpoint) = &task.order.endpoint else {
                return live(launch, others, limits, &mut ear).await;
            };
            let relay = Relay::open(endpoint).await?;
            launch.arguments.splice(..0, relay_arguments(vendor, endpoint, relay.port)?);
            launch.environment.extend(relay.environment());
            relay.during(Box::pin(live(launch, others, limits, &mut ear))).await
        };
        let ended = life.await;
        let ended = ended.map_err(|error| format!("{agent} cannot be started: {error}"));
        Attempt { driver, heard: ear.heard, ended }
    }

    /// Prepares the restrictions that the run needs, or explains why it is refused.
    async fn confinement(
        &self,
        driver: &dyn Driver,
        program: &Path,
        folder: &Path,
    ) -> Result<Option<Arc<Confinement>>, String> {
        let (order, programs) = (&self.task.order, &self.shared.programs);
        let (agent, protected) = (order.agent, order.protected.as_ref());
        let is_strict = match order.freedom {
            Freedom::ReadOnly => true,
            Freedom::Edit => protected.is_some_and(|protected| !protected.is_sender_trusted),
            Freedom::Full => false,
        };
        if !is_strict && protected.is_none() {
            return Ok(None);
        }
        if is_strict && !driver.can_confine() {
            let able = nexus_vendors::names_with(|vendor| vendor.driver().can_confine(), " or ");
            return Err(format!(
                "this version of {agent} cannot be restricted, which read-only runs and runs for \
                 others require: use a current version of {able}"
            ));
        }
        let (home, path) = (programs.homes().of(agent), programs.path_for(program));
        let prepared = confinement::prepare((driver, home), folder, protected, is_strict, &path);
        let confinement =
            prepared.await.map_err(|error| format!("{agent} cannot be started: {error}"))?;
        let is_sandboxed = confinement.has_sandbox && driver.can_confine();
        if !is_strict && !is_sandboxed {
            self.shared.change(&self.task.run, |record| record.note(NO_SANDBOX.to_owned()));
        }
        Ok(Some(Arc::new(confinement)))
    }

    fn turn<'a>(
        &self,
        folder: &'a Path,
        session: Option<&'a str>,
        text: &'a str,
        is_shared: bool,
    ) -> driver::Turn<'a> {
        let freedom = self.task.order.freedom;
        driver::Turn { session, folder, freedom, text, is_shared, confinement: None }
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
        answer_timeout: endpoint.answer_limit(),
        context_tokens: endpoint.context_tokens,
    }))
}

/// Listens to a program, for the run's record and its outcome.
struct Ear<'a> {
    shared: &'a Shared,
    task: &'a Task,
    conversation: Conversation,
    heard: Heard,
}

impl<'a> Ear<'a> {
    /// Begins to listen; the receiver has what the program is to read, if it reads anything.
    fn new(
        shared: &'a Shared,
        task: &'a Task,
        protocol: Box<dyn Protocol>,
    ) -> (Self, Option<mpsc::UnboundedReceiver<String>>) {
        let (agent, words) = (task.order.agent, task.words.0.clone());
        let (conversation, input) =
            Conversation::begin(agent, task.folder.clone(), protocol, words);
        (Self { shared, task, conversation, heard: Heard::default() }, input)
    }
}

impl Listener for Ear<'_> {
    fn line(&mut self, line: &str) -> Turn {
        let mut waits = false;
        match driver::parse_line(line) {
            Some(object) => {
                self.heard.is_json = true;
                for said in self.conversation.hear(&object, self.shared, &self.task.stop) {
                    self.heard.note(&said);
                    waits |= matches!(said, Event::ApprovalRequested(_));
                    self.shared.change(&self.task.run, |record| record.hear(said));
                }
            }
            None => self.heard.print(line),
        }
        match (self.heard.over.is_some(), waits) {
            (true, _) => Turn::Over,
            (false, true) => Turn::Waits,
            (false, false) => Turn::Goes,
        }
    }

    fn word(&mut self, word: Word) {
        if let Some(text) = self.conversation.say(word) {
            self.shared.change(&self.task.run, |record| record.note(format!("told: {text}")));
        }
    }

    fn stop(&mut self) -> bool {
        self.conversation.interrupt()
    }
}

/// What one start of a program has come to.
#[derive(Debug)]
struct Attempt {
    driver: &'static dyn Driver,
    heard: Heard,
    ended: Result<Ended, String>,
}

/// What a program has said, as far as it matters for the outcome.
#[derive(Debug, Default)]
struct Heard {
    is_json: bool,
    has_begun: bool,
    has_spoken: bool,
    /// How the turn ended. A success counts, whatever error comes after it.
    over: Option<Result<(), String>>,
    trouble: String,
    printed: String,
}

impl Heard {
    fn note(&mut self, said: &Event) {
        match said {
            Event::Session { .. } | Event::Tool { .. } | Event::ApprovalRequested(_) => {
                self.has_begun = true;
            }
            Event::ApprovalWithdrawn(_) | Event::Send(_) | Event::Usage(_) => {}
            Event::Delta(_) | Event::Message(_) | Event::Answer(_) => self.has_spoken = true,
            Event::Warning(text) => self.trouble.clone_from(text),
            Event::Finished(_) if self.over == Some(Ok(())) => {}
            Event::Finished(result) => {
                self.over = Some(result.as_ref().map(|_| ()).map_err(Clone::clone));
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
    /// One in which no program was told anything.
    fn refused(driver: &'static dyn Driver, reason: String) -> Self {
        Self { driver, heard: Heard::default(), ended: Err(reason) }
    }

    /// Returns whether nothing was done because the program does not know the session: only then
    /// can it be done in another one.
    fn knew_no_session(&self) -> bool {
        let Ok(ended) = &self.ended else { return false };
        let said = match &self.heard.over {
            Some(Err(error)) => error.as_str(),
            Some(Ok(())) => return false,
            None if ended.code == Some(0) => return false,
            None => &ended.errors,
        };
        self.did_nothing() && self.driver.is_unknown_session(said)
    }

    /// Returns whether the program knows this way of being spoken to.
    fn understood(&self) -> bool {
        let is_foreign = match &self.heard.over {
            Some(Err(error)) => self.driver.is_unsupported(error),
            Some(Ok(())) => false,
            None => self.ended.as_ref().is_ok_and(|ended| ended.why == Why::Exited),
        };
        !(is_foreign && self.did_nothing())
    }

    fn did_nothing(&self) -> bool {
        let was_stopped = self.ended.as_ref().is_ok_and(|ended| ended.why == Why::Stopped);
        !was_stopped && !self.heard.has_begun && !self.heard.has_spoken
    }

    fn outcome(self) -> Outcome {
        let (heard, ended) = match self.ended {
            Ok(ended) => (self.heard, ended),
            Err(error) => return Outcome::Failed(error),
        };
        match (ended.why, heard.over) {
            (Why::Stopped, _) => Outcome::Stopped,
            (_, Some(Ok(()))) => Outcome::Done,
            (_, Some(Err(error))) => Outcome::Failed(error),
            (Why::TooLong, None) => Outcome::Failed("the agent took too long".to_owned()),
            (Why::Oversized, None) => Outcome::Failed(format!(
                "the agent sent a message over the limit of {} MiB: update the agent, or continue \
                 the session in a terminal",
                super::lines::LINE_BYTES_MAX >> 20
            )),
            (Why::Silent, None) => {
                Outcome::Failed("nothing came from the agent any longer".to_owned())
            }
            (Why::Exited, None) if ended.code == Some(0) && heard.has_spoken => Outcome::Done,
            (Why::Exited, None) => {
                let last_error = ended.errors.trim().lines().last().unwrap_or_default().to_owned();
                let code = ended.code.map_or("a signal".to_owned(), |code| format!("exit {code}"));
                // One that first asks for something prints that, and ends as if all were well.
                let told = if heard.is_json { String::new() } else { heard.printed };
                let reasons = if ended.code == Some(0) {
                    [heard.trouble, told, last_error, code]
                } else {
                    [heard.trouble, last_error, told, code]
                };
                let reason = reasons.into_iter().find(|reason| !reason.trim().is_empty());
                Outcome::Failed(reason.unwrap_or_default())
            }
        }
    }
}
