//! A run in a background session: the prompt is typed into a terminal, and the answer is read from
//! the session's file.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use nexus_contract::agents::{AgentKind, Phase, Role, SessionMessage, SessionStatus, Transcript};
use nexus_vendors::driver::Event;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::Shared;
use super::record::Outcome;
use super::table::Task;
use super::terminal::{Background, is_command};
use crate::sessions::{Page, Sessions};

/// Interval for checking the session.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for the agent to accept a message, or to end a turn.
const INPUT_TIMEOUT: Duration = Duration::from_secs(20);
/// Time after a turn in which the answer may still be written.
const ANSWER_WRITE_TIMEOUT: Duration = Duration::from_secs(3);
/// Number of messages read per poll; more never arrive between two polls.
const POLL_MESSAGES: usize = 20;

/// A background session.
pub(super) struct BackgroundSession<'a> {
    shared: &'a Shared,
    sessions: Arc<Sessions>,
    agent: AgentKind,
    id: &'a str,
    background: Background,
}

/// The part of a session that the run's record has.
struct Position {
    /// The index of the last message, which may still grow.
    index: u32,
    words: String,
    steps: usize,
}

impl<'a> BackgroundSession<'a> {
    /// Finds a session, if it is in the background.
    pub(super) fn find(shared: &'a Shared, agent: AgentKind, id: &'a str) -> Option<Self> {
        let ui = shared.programs.homes().vendor(agent).driver()?.background()?;
        let sessions = Arc::new(Sessions::new(shared.programs.homes().clone()));
        let job = sessions.in_background().remove(id)?;
        let program = shared.programs.cli(agent)?;
        let environment = shared.environment(agent, &program);
        let background = Background { ui, program, environment, job };
        Some(Self { shared, sessions, agent, id, background })
    }

    /// Sends the prompt once the session is idle, and follows the turn.
    pub(super) async fn run(&self, task: &Task, until: Instant) -> Outcome {
        let agent = self.agent;
        let ui = self.background.ui;
        if is_command(ui, &task.request.text) {
            let prefixes: Vec<_> = ui.command_prefixes.iter().map(char::to_string).collect();
            let prefixes = prefixes.join(" or ");
            return Outcome::Failed(format!(
                "{agent} would treat this prompt as a command: do not start it with {prefixes}"
            ));
        }
        self.emit(task, Event::Session { id: self.id.to_owned(), model: None });
        let work = async {
            if task.stop.run_until_cancelled(self.wait_until_idle()).await.is_none() {
                return Ok(Outcome::Stopped);
            }
            if let Err(reason) = task.request.confine_open(&task.folder) {
                return Ok(Outcome::Failed(reason));
            }
            let first = self.send_prompt(&task.request.text).await?;
            if let Some(outcome) = task.stop.run_until_cancelled(self.follow(task, first)).await {
                return outcome;
            }
            self.interrupt().await;
            Ok(Outcome::Stopped)
        };
        let outcome = timeout_at(until, work).await.map_err(io::Error::from).flatten();
        outcome.unwrap_or_else(|error| {
            let binary = self.sessions.homes().vendor(agent).info().binary;
            let attach = ui.attach;
            let job = &self.background.job;
            Outcome::Failed(format!(
                "{error}: open the session on its machine with `{binary} {attach} {job}`"
            ))
        })
    }

    /// Interrupts the current turn; returns true if there was one and it has ended.
    pub(super) async fn interrupt(&self) -> bool {
        let pressed = async {
            let mut attached = self.background.attach().await?;
            attached.interrupt().await?;
            io::Result::Ok(timeout(INPUT_TIMEOUT, self.wait_until_idle()).await?)
        };
        self.is_busy() && pressed.await.is_ok()
    }

    /// Stops the background job; returns true on success.
    pub(super) async fn close(&self) -> bool {
        self.background.close().await.is_ok()
    }

    /// Types a message, and returns its index in the session.
    async fn send_prompt(&self, text: &str) -> io::Result<u32> {
        let mut attached = self.background.attach().await?;
        // A new background session gets its file, with all earlier history, only with this message.
        let before = self.read().await.ok().map(|found| found.session.messages);
        attached.write(text).await?;
        // A turn may open a dialog at any moment, which the next key would answer.
        if self.is_busy() {
            return Err(io::Error::other(
                "another turn started, so the prompt was typed but not sent",
            ));
        }
        attached.send().await?;
        let until = Instant::now() + INPUT_TIMEOUT;
        let is_prompt = |message: &SessionMessage| {
            message.role == Role::User
                && message.text.split_whitespace().eq(text.split_whitespace())
        };
        while Instant::now() < until {
            let index = self.read().await.ok().and_then(|found| match before {
                Some(before) => {
                    (self.is_busy() || found.session.messages > before).then_some(before)
                }
                None => (found.first..)
                    .zip(&found.transcript)
                    .filter(|(_, it)| is_prompt(it))
                    .map(|(at, _)| at)
                    .max(),
            });
            if let Some(index) = index {
                return Ok(index);
            }
            attached.pause().await;
        }
        Err(io::Error::other(format!("cannot confirm that {} received the prompt", self.agent)))
    }

    async fn follow(&self, task: &Task, first: u32) -> io::Result<Outcome> {
        let mut position = Position { index: first, words: String::new(), steps: 0 };
        let mut worked = Instant::now();
        loop {
            let is_busy = self.is_busy();
            let found = self.read().await?;
            for (message, index) in found.transcript.iter().zip(found.first..) {
                position.add(index, message).into_iter().for_each(|event| self.emit(task, event));
            }
            if position.index > first && found.last_turn.is_some() {
                self.shared.change(&task.run, |record| record.run.usage = found.last_turn);
            }
            if is_busy {
                worked = Instant::now();
            } else if position.index > first && found.session.status != SessionStatus::Running {
                return Ok(Outcome::Done);
            } else if worked.elapsed() >= ANSWER_WRITE_TIMEOUT {
                return Err(io::Error::other("the turn ended without an answer"));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn wait_until_idle(&self) {
        while self.is_busy() {
            sleep(POLL_INTERVAL).await;
        }
    }

    fn is_busy(&self) -> bool {
        self.sessions.is_busy(self.agent, self.id) == Some(true)
    }

    async fn read(&self) -> io::Result<Transcript> {
        let sessions = Arc::clone(&self.sessions);
        let agent = self.agent;
        let id = self.id.to_owned();
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(self.shared.clock.wall_millis());
        let read =
            move || sessions.read(agent, &id, Page { before: None, limit: POLL_MESSAGES }, now);
        let found = self.shared.jobs.blocking("read sessions", read).await;
        found
            .map_err(io::Error::other)?
            .ok_or_else(|| io::Error::other("the session's file is missing"))
    }

    fn emit(&self, task: &Task, event: Event) {
        self.shared.change(&task.run, |record| record.apply(event));
    }
}

impl Position {
    /// Returns what is new in a message.
    fn add(&mut self, index: u32, message: &SessionMessage) -> Vec<Event> {
        if index < self.index || message.role == Role::User {
            return Vec::new();
        }
        if index > self.index {
            *self = Self { index, words: String::new(), steps: 0 };
        }
        let words = message.plain_text();
        let new = words.strip_prefix(&self.words).unwrap_or(&words).trim();
        let text = (!new.is_empty()).then(|| Event::Message(new.to_owned()));
        let steps = message.steps.iter().skip(self.steps).cloned();
        let steps = steps.map(|text| Event::Tool { phase: Phase::Started, text, counts: true });
        self.words = words;
        self.steps = message.steps.len();
        text.into_iter().chain(steps).collect()
    }
}
