//! Determines the outcome of one start of an agent, from its events and its exit.

use nexus_vendors::driver::{Driver, Event};

use super::container;
use super::listening::EndReason;
use super::process::Ended;
use super::record::Outcome;
use crate::error_line;

/// Number of characters of non-JSON output that are kept.
const PRINTED_CHARACTERS_MAX: usize = 300;

/// The result of starting an agent once.
#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) driver: &'static dyn Driver,
    pub(super) progress: Progress,
    pub(super) ended: Result<Ended, String>,
}

/// The events so far, as far as they decide the outcome.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) is_json: bool,
    /// True until the agent has completed its handshake.
    pub(super) is_starting: bool,
    pub(super) has_started: bool,
    has_output: bool,
    has_used_tool: bool,
    has_unknown_api_error: bool,
    lacks_session: bool,
    /// The result of the turn. A success is final, even if an error follows.
    pub(super) result: Option<Result<(), String>>,
    warning: String,
    printed: String,
}

impl Progress {
    pub(super) fn new(is_starting: bool) -> Self {
        Self { is_starting, ..Self::default() }
    }

    pub(super) fn note(&mut self, event: &Event) {
        match event {
            Event::Session { .. } => self.has_started = true,
            Event::Tool { .. } | Event::ApprovalRequested(_) => {
                self.has_started = true;
                self.has_used_tool = true;
            }
            Event::ApprovalWithdrawn(_)
            | Event::Send(_)
            | Event::Usage(_)
            | Event::Outage(_)
            | Event::CannotResume
            | Event::FinalMessage(_)
            | Event::StoppedWork(_) => {}
            Event::Delta(_) | Event::Message(_) | Event::Answer(_) | Event::Ending(_) => {
                self.has_output = true;
            }
            Event::UnknownApiError => self.has_unknown_api_error = true,
            Event::UnknownSession => self.lacks_session = true,
            Event::Warning(text) => self.warning.clone_from(text),
            Event::Finished(_) if self.result == Some(Ok(())) => {}
            Event::Finished(result) => {
                self.result = Some(result.as_ref().map(|_| ()).map_err(Clone::clone));
            }
        }
    }

    pub(super) fn print(&mut self, line: &str) {
        let room = PRINTED_CHARACTERS_MAX.saturating_sub(self.printed.len());
        if room > 0 && !line.trim().is_empty() {
            self.printed.extend(line.trim().chars().take(room).chain([' ']));
        }
    }
}

impl Attempt {
    /// Returns an attempt in which no agent was started.
    pub(super) fn refused(driver: &'static dyn Driver, reason: String) -> Self {
        Self { driver, progress: Progress::default(), ended: Err(reason) }
    }

    /// Adds what the container knows about a failure: its own, or a hint about the login.
    pub(super) fn in_container(mut self, login_hint: Option<String>) -> Self {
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
    pub(super) fn is_unknown_session(&self) -> bool {
        let Ok(ended) = &self.ended else { return false };
        let event = match &self.progress.result {
            Some(Err(error)) => error.as_str(),
            Some(Ok(())) => return false,
            None if ended.code == Some(0) => return false,
            None => &ended.errors,
        };
        self.did_nothing() && (self.progress.lacks_session || self.driver.is_unknown_session(event))
    }

    /// Returns true if the turn failed before any tool call, in a way that a schema can cause.
    /// Providers word that error freely.
    pub(super) fn may_have_refused_schema(&self) -> bool {
        let Ok(ended) = &self.ended else { return false };
        let is_refused = match &self.progress.result {
            Some(result) => result.is_err() && self.progress.has_unknown_api_error,
            None => self.driver.is_schema_unsupported(&ended.errors),
        };
        is_refused
            && self.driver.takes_schema()
            && ended.why != EndReason::Stopped
            && !self.progress.has_used_tool
    }

    /// Returns true if the agent supports the driver's protocol.
    pub(super) fn supports_protocol(&self) -> bool {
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

    pub(super) fn outcome(self) -> Outcome {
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
                let last_error = error_line::of(&ended.errors).to_owned();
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
