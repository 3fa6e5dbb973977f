//! The public record of a run, with its latest events.

use std::collections::VecDeque;
use std::time::Duration;

use nexus_contract::agents::{Phase, Run, RunEvent, RunEventKind, RunStatus};
use nexus_rt::secrets::redact;
use nexus_text::{notes, shorten, truncate};
use nexus_vendors::driver::{Event, summary_of};
use serde_json::Value;
use tokio::sync::watch;

/// Number of tool steps that are shown.
const STEPS_MAX: usize = 12;
const OUTPUT_CHARACTERS_MAX: usize = 200_000;
/// The size up to which a final message is kept whole. A run has to fit a frame between nodes.
const ANSWER_BYTES_MAX: usize = 1_000_000;
/// The size at which a streamed message is shortened. A cut leaves at most four fifths of it.
const STREAMED_BYTES_MAX: usize = 5 * ANSWER_BYTES_MAX;
/// The growth of an output between two cuts, each of which reads all of it.
const CUT_INTERVAL_BYTES: usize = 50_000;
/// The way to a text that exceeds a limit.
const IN_SESSION: &str = "The agent's session has all of it.";
/// The source in the note of an answer that exceeds [`ANSWER_BYTES_MAX`].
const OVER_LIMIT: &str = "The limit is 1,000,000 bytes. The agent's session has all of it.";
const ERROR_CHARACTERS_MAX: usize = 300;
/// A reader that is further behind reads the run again.
const EVENTS_MAX: usize = 1_000;
const EVENT_BYTES_MAX: usize = 1024 * 1024;

/// The outcome of a run.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Done,
    Failed(String),
    Stopped,
}

/// A run with its events.
#[derive(Debug)]
pub(super) struct Record {
    pub(super) run: Run,
    /// The number of the last event.
    pub(super) last: watch::Sender<u64>,
    /// Signals the end of each tool call.
    pub(super) tool_ends: watch::Sender<()>,
    events: VecDeque<RunEvent>,
    event_bytes: usize,
    /// The size of the output above which it is shortened next.
    next_cut_bytes: usize,
    /// The start of the current message in the output, while it arrives as deltas.
    message: Option<usize>,
    /// The deltas of that message. It may become the answer, which has a higher limit than the
    /// output.
    streamed: String,
    /// The last complete message, or the agent's own report of its final one.
    last_message: String,
    /// True once the agent has reported the successful end of its turn.
    pub(super) is_finished: bool,
}

impl Record {
    pub(super) fn new(run: Run) -> Self {
        let last = watch::Sender::new(0);
        let tool_ends = watch::Sender::new(());
        Self {
            run,
            last,
            tool_ends,
            events: VecDeque::new(),
            event_bytes: 0,
            next_cut_bytes: OUTPUT_CHARACTERS_MAX,
            message: None,
            streamed: String::new(),
            last_message: String::new(),
            is_finished: false,
        }
    }

    /// Returns the events after number `seq`.
    pub(super) fn after(&self, seq: u64) -> Vec<RunEvent> {
        self.events.iter().filter(|event| event.seq > seq).cloned().collect()
    }

    /// Applies an event of the agent.
    pub(super) fn apply(&mut self, mut event: Event) {
        if let Event::Delta(text)
        | Event::Message(text)
        | Event::Answer(text)
        | Event::FinalMessage(text)
        | Event::Tool { text, .. }
        | Event::Warning(text)
        | Event::Finished(Ok(text)) = &mut event
        {
            *text = redact(text);
        }
        match event {
            Event::Session { id, model } => {
                self.run.resumed = !id.is_empty() && id == self.run.asked_session_id;
                if !id.is_empty() {
                    self.run.session_id.clone_from(&id);
                }
                let event = self.event(RunEventKind::Started, String::new());
                self.push(RunEvent { session_id: Some(id), model, ..event });
            }
            Event::Delta(text) => {
                self.append_delta(&text);
                let event = self.event(RunEventKind::Text, text);
                self.push(RunEvent { partial: true, ..event });
            }
            Event::Message(text) => self.message(text),
            // An agent may wake again before it exits, when a background command ends.
            Event::FinalMessage(_) | Event::Ending(_) | Event::StoppedWork(_)
                if self.is_finished => {}
            Event::FinalMessage(text) => self.last_message = text,
            Event::Ending(mut ending) => {
                redact_strings(&mut ending);
                self.message = None;
                self.message(summary_of(&ending).to_owned());
                self.run.ending = Some(ending);
            }
            Event::StoppedWork(all) => {
                self.run.stopped_work = all.iter().map(|it| redact(it)).collect();
            }
            Event::UnknownApiError => self.run.has_unknown_api_error = true,
            Event::CannotResume => self.run.cannot_resume = true,
            Event::Answer(text) => {
                let before = self.run.output.get(..self.message.unwrap_or(self.run.output.len()));
                match rest_after(&text, before.unwrap_or_default()) {
                    Some("") => {}
                    Some(rest) => self.message(rest.to_owned()),
                    None => self.message(text),
                }
            }
            Event::Tool { phase, text, counts } => {
                if phase == Phase::Started {
                    self.end_unfinished_message();
                    if !self.is_finished {
                        self.run.ending = None;
                    }
                }
                self.run.tools = self.run.tools.saturating_add(u32::from(counts));
                self.tool(phase, text);
                if phase == Phase::Completed {
                    self.tool_ends.send_replace(());
                }
            }
            Event::ApprovalRequested(request) => {
                self.tool(Phase::Note, format!("asks to use {}", request.tool));
            }
            Event::ApprovalWithdrawn(_) | Event::Send(_) | Event::UnknownSession => {}
            Event::Usage(more) => self.run.usage.get_or_insert_default().add(more),
            Event::Outage(outage) => self.run.outage = Some(outage),
            Event::Warning(text) => self.tool(Phase::Note, text),
            Event::Finished(Ok(text)) => {
                if !without_whitespace(&self.run.output).contains(&without_whitespace(&text)) {
                    self.message(text);
                }
                self.end_unfinished_message();
                self.is_finished = true;
            }
            Event::Finished(Err(_)) => {}
        }
        self.cut_output();
    }

    /// Adds a remark of the node as a step.
    pub(super) fn note(&mut self, text: String) {
        self.message = None;
        self.tool(Phase::Note, text);
    }

    /// Restarts the record, with a remark that gives the reason.
    pub(super) fn restart(&mut self, remark: &str) {
        self.run.output.clear();
        self.run.steps.clear();
        self.run.tools = 0;
        self.run.has_unknown_api_error = false;
        self.last_message.clear();
        self.note(remark.to_owned());
    }

    /// Marks the run as stopped. [`Self::end`] keeps the reason as the run's error.
    pub(super) fn mark_stopped(&mut self, reason: Option<&str>) {
        self.run.status = RunStatus::Stopped;
        self.run.error = reason.map(str::to_owned).unwrap_or_default();
    }

    /// Ends the run. The last event of a run is `done` or `error`.
    pub(super) fn end(&mut self, outcome: Outcome, now: f64) {
        self.run.ended_at = Some(now);
        let (status, error) = match outcome {
            Outcome::Done => (RunStatus::Done, String::new()),
            Outcome::Failed(error) => (RunStatus::Failed, error),
            Outcome::Stopped if self.run.error.is_empty() => {
                (RunStatus::Stopped, "stopped".to_owned())
            }
            Outcome::Stopped => (RunStatus::Stopped, self.run.error.clone()),
        };
        self.run.status = status;
        self.run.outage = if status == RunStatus::Failed { self.run.outage } else { None };
        self.run.has_unknown_api_error &= status == RunStatus::Failed;
        self.end_unfinished_message();
        let last = limit_answer(std::mem::take(&mut self.last_message));
        self.run.final_message = (status == RunStatus::Done).then_some(last);
        if status != RunStatus::Done {
            self.run.ending = None;
        }
        // A secret can span the deltas of an unfinished message.
        self.run.output = shorten(&redact(&self.run.output), OUTPUT_CHARACTERS_MAX, IN_SESSION);
        self.message = None;
        self.run.error = truncate(redact(&error).trim(), ERROR_CHARACTERS_MAX - 1);
        let kind = if status == RunStatus::Done { RunEventKind::Done } else { RunEventKind::Error };
        let driver = nexus_vendors::driver_of(self.run.agent);
        let has_answer =
            status == RunStatus::Done && driver.is_some_and(|it| it.repeats_answer_at_end());
        let text = if has_answer { &self.run.output } else { &self.run.error };
        let event = self.event(kind, text.clone());
        let took = Duration::try_from_secs_f64(now - self.run.started_at).unwrap_or_default();
        self.push(RunEvent {
            stopped: status == RunStatus::Stopped,
            is_final: true,
            session_id: Some(self.run.session_id.clone()).filter(|id| !id.is_empty()),
            duration_ms: took.as_millis().try_into().ok(),
            usage: self.run.usage,
            ..event
        });
    }

    fn append_delta(&mut self, text: &str) {
        self.begin_message();
        self.run.output.push_str(text);
        self.streamed.push_str(text);
        if self.streamed.len() > STREAMED_BYTES_MAX {
            // This counts characters, so it keeps all that `limit_answer` keeps.
            self.streamed = shorten(&redact(&self.streamed), ANSWER_BYTES_MAX, OVER_LIMIT);
        }
    }

    /// Replaces the deltas of a message with its complete text.
    fn message(&mut self, text: String) {
        self.begin_message();
        self.run.output.truncate(self.message.take().unwrap_or_default());
        self.run.output.push_str(&text);
        if !self.is_finished {
            self.last_message.clone_from(&text);
            self.run.ending = None;
        }
        let event = self.event(RunEventKind::Text, text);
        self.push(event);
    }

    /// Takes the deltas so far as the last message, because no complete one will follow.
    fn end_unfinished_message(&mut self) {
        let text = std::mem::take(&mut self.streamed);
        if self.message.take().is_some() && !self.is_finished {
            self.last_message = redact(&text);
        }
    }

    fn begin_message(&mut self) {
        if self.message.is_none() {
            if !self.run.output.is_empty() {
                self.run.output.push('\n');
            }
            self.message = Some(self.run.output.len());
            self.streamed.clear();
        }
    }

    fn tool(&mut self, phase: Phase, text: String) {
        if phase != Phase::Completed || self.run.steps.last() != Some(&text) {
            let excess = (self.run.steps.len() + 1).saturating_sub(STEPS_MAX);
            self.run.steps.drain(..excess);
            self.run.steps.push(text.clone());
        }
        let event = self.event(RunEventKind::Tool, text);
        self.push(RunEvent { phase: Some(phase), ..event });
    }

    fn event(&self, kind: RunEventKind, text: String) -> RunEvent {
        RunEvent {
            run: self.run.id.clone(),
            seq: *self.last.borrow() + 1,
            kind,
            text,
            partial: false,
            phase: None,
            session_id: None,
            model: None,
            stopped: false,
            is_final: false,
            duration_ms: None,
            usage: None,
        }
    }

    fn push(&mut self, mut event: RunEvent) {
        if event.text.len() > OUTPUT_CHARACTERS_MAX {
            event.text = shorten(&event.text, OUTPUT_CHARACTERS_MAX, IN_SESSION);
        }
        self.event_bytes += event.text.len();
        self.last.send_replace(event.seq);
        self.run.seq = event.seq;
        self.events.push_back(event);
        while self.events.len() > EVENTS_MAX
            || (self.event_bytes > EVENT_BYTES_MAX && self.events.len() > 1)
        {
            let oldest = self.events.pop_front();
            self.event_bytes -= oldest.map_or(0, |event| event.text.len());
        }
    }

    /// Replaces the middle of a long output with a note. An unfinished message keeps its own start,
    /// because its complete text replaces the output from there.
    fn cut_output(&mut self) {
        let output = &mut self.run.output;
        if output.len() <= self.next_cut_bytes {
            return;
        }
        let (earlier, current) = output.split_at(self.message.unwrap_or(output.len()));
        let earlier = shorten(earlier, OUTPUT_CHARACTERS_MAX, IN_SESSION);
        let current = shorten(current, OUTPUT_CHARACTERS_MAX, IN_SESSION);
        self.message = self.message.and(Some(earlier.len()));
        *output = earlier + &current;
        self.next_cut_bytes = output.len() + CUT_INTERVAL_BYTES;
    }
}

/// Drops the middle of an answer that exceeds [`ANSWER_BYTES_MAX`].
fn limit_answer(mut text: String) -> String {
    while text.len() > ANSWER_BYTES_MAX {
        let chars_max = text.chars().count().saturating_mul(ANSWER_BYTES_MAX) / text.len();
        text = shorten(&text, chars_max, OVER_LIMIT);
    }

    // A later cut adds the counts of the notes in its middle to its own, and says that the task's
    // history has them all. With another word of the same length, this line is no such note.
    let own = notes(&text).find(|note| note.source == OVER_LIMIT).map(|note| note.range);
    if let Some(range) = own {
        let line = text.get(range.clone()).unwrap_or_default().replacen("omitted", "dropped", 1);
        text.replace_range(range, &line);
    }
    text
}

fn redact_strings(value: &mut Value) {
    match value {
        Value::String(text) => *text = redact(text),
        Value::Array(items) => items.iter_mut().for_each(redact_strings),
        Value::Object(fields) => fields.values_mut().for_each(redact_strings),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Strips the prefix `before` from a text, ignoring white space; `None` if it does not match.
fn rest_after<'a>(text: &'a str, before: &str) -> Option<&'a str> {
    let mut letters = text.chars();
    for letter in before.chars().filter(|letter| !letter.is_whitespace()) {
        if letters.find(|other| !other.is_whitespace()) != Some(letter) {
            return None;
        }
    }
    Some(letters.as_str().trim_start())
}

fn without_whitespace(text: &str) -> String {
    text.split_whitespace().collect()
}

#[cfg(test)]
mod tests;
