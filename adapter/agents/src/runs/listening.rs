//! Reads an agent's output until it ends or times out.
//!
//! The turn, the output and the process can end in any order, or never. Each state therefore has
//! one deadline.

use std::pin::pin;

use nexus_rt::CancellationToken;
use tokio::io::{AsyncRead, AsyncReadExt as _, BufReader};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::Limits;
use super::exchange::Input;
use super::lines::{Lines, Oversized};

/// Number of characters of standard error that are kept.
const ERRORS_CHARACTERS_MAX: usize = 2_000;
const ERRORS_BYTES_MAX: usize = ERRORS_CHARACTERS_MAX * char::MAX.len_utf8();
const OUTPUT_BUFFER_BYTES: usize = 64 * 1024;

/// The consumer of an agent's output.
pub(super) trait Listener {
    /// Handles a line of output, and returns the state of the turn.
    fn line(&mut self, line: &str) -> TurnState;
    /// Handles an input for the agent.
    fn input(&mut self, input: Input);
    /// Asks the agent to end its turn; returns false if that is not possible.
    fn stop(&mut self) -> bool;
    /// Returns the state of the turn before the first line.
    fn initial_state(&self) -> TurnState {
        TurnState::Running
    }
}

/// The state of a turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TurnState {
    /// In the handshake before the prompt.
    Starting,
    /// In progress.
    Running,
    /// Waiting for an approval.
    Waiting,
    /// Ended.
    Over,
    /// Ended, and the agent will not exit by itself.
    NeedsSignal,
}

/// The reason why listening ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EndReason {
    /// The agent exited.
    Exited,
    /// The run was stopped.
    Stopped,
    /// The agent was silent for too long.
    Silent,
    /// The run exceeded its time limit.
    TooLong,
    /// A message that the run needs was too large to read.
    Oversized,
}

/// The outputs of an agent.
pub(super) struct Sources<O, E, X> {
    pub(super) output: O,
    pub(super) errors: E,
    /// Completes when the agent exits.
    pub(super) exited: X,
}

/// The controls of a run: its stop signal, and its queue of inputs.
pub(super) struct Controls<'a> {
    pub(super) stop: &'a CancellationToken,
    pub(super) inputs: &'a mut mpsc::Receiver<Input>,
}

/// Passes output lines and inputs to a listener. Returns the reason for the end, and the tail of
/// standard error.
///
/// On a stop, the agent is first asked to end its turn, so that its session stays consistent.
pub(super) async fn listen<O: AsyncRead + Unpin, E: AsyncRead + Unpin, X: Future>(
    mut from: Sources<O, E, X>,
    controls: Controls<'_>,
    (limits, until): (&Limits, Instant),
    listener: &mut impl Listener,
) -> (EndReason, String) {
    let mut state =
        ListenState { turn: listener.initial_state(), ..ListenState::new(limits, until) };
    let mut lines = Lines::new(BufReader::with_capacity(OUTPUT_BUFFER_BYTES, from.output));
    let mut exited = pin!(from.exited);
    let mut errors = Vec::new();
    let mut chunk = [0; 4_096];
    let mut has_errors = true;
    let why = loop {
        let has_exited = state.exited.is_some();
        if has_exited && (state.stopped.is_some() || !(state.has_output || has_errors)) {
            break if state.stopped.is_some() { EndReason::Stopped } else { EndReason::Exited };
        }
        if state.turn == TurnState::NeedsSignal {
            break if state.stopped.is_some() { EndReason::Stopped } else { EndReason::Silent };
        }
        let (deadline, why) = state.next();
        tokio::select! {
            biased;
            () = controls.stop.cancelled(), if state.stopped.is_none() => {
                if state.turn == TurnState::Over || has_exited || !listener.stop() {
                    break EndReason::Stopped;
                }
                state.stopped = Some(Instant::now());
            }
            () = sleep_until(deadline) => break why,
            _ended = &mut exited, if !has_exited => state.exited = Some(Instant::now()),
            Some(input) = controls.inputs.recv() => {
                state.last_activity = Instant::now();
                listener.input(input);
            }
            line = lines.next(), if state.has_output => {
                let was_over = state.turn == TurnState::Over;
                match line {
                    Some(Ok(line)) if !was_over => state.turn = listener.line(&line),
                    Some(Ok(line)) => drop(listener.line(&line)),
                    Some(Err(Oversized)) => break EndReason::Oversized,
                    None => state.has_output = false,
                }
                // Output before the prompt and after the turn does not extend the deadline.
                if !was_over && state.turn != TurnState::Starting {
                    state.last_activity = Instant::now();
                }
            }
            read = from.errors.read(&mut chunk), if has_errors => {
                let part = chunk.get(..read.unwrap_or_default()).unwrap_or_default();
                has_errors = !part.is_empty();
                errors.extend_from_slice(part);
                errors.drain(..errors.len().saturating_sub(ERRORS_BYTES_MAX));
            }
        }
    };
    let errors = String::from_utf8_lossy(&errors);
    let excess = errors.chars().count().saturating_sub(ERRORS_CHARACTERS_MAX);
    (why, errors.chars().skip(excess).collect())
}

/// The state that determines the next deadline.
#[derive(Debug)]
struct ListenState<'a> {
    limits: &'a Limits,
    until: Instant,
    /// The time of the last activity.
    last_activity: Instant,
    turn: TurnState,
    has_output: bool,
    exited: Option<Instant>,
    /// The time of the interrupt.
    stopped: Option<Instant>,
}

impl<'a> ListenState<'a> {
    fn new(limits: &'a Limits, until: Instant) -> Self {
        let last_activity = Instant::now();
        let turn = TurnState::Running;
        Self { limits, until, last_activity, turn, has_output: true, exited: None, stopped: None }
    }

    /// Returns the next deadline, and the reason to report if it passes.
    fn next(&self) -> (Instant, EndReason) {
        let limits = self.limits;
        if let Some(stopped) = self.stopped {
            return (stopped + limits.interrupt, EndReason::Stopped);
        }
        if let Some(exited) = self.exited {
            // A child that it left behind may hold its output open, and even write to it.
            let quiet = self.last_activity.max(exited) + limits.drain_idle;
            return (quiet.min(exited + limits.drain_total), EndReason::Exited);
        }
        let quiet = match (self.turn, self.has_output) {
            (TurnState::Over | TurnState::NeedsSignal, _) => limits.exit,
            (TurnState::Starting, _) => limits.handshake.min(limits.idle),
            (_, false) => limits.closed,
            (TurnState::Waiting, true) => limits.total,
            (TurnState::Running, true) => limits.idle,
        };
        let silent = self.last_activity + quiet;
        if silent < self.until {
            (silent, EndReason::Silent)
        } else {
            (self.until, EndReason::TooLong)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn each_state_has_its_deadline() {
        let limits = Limits::default();
        let now = Instant::now();
        let new =
            || ListenState { last_activity: now, ..ListenState::new(&limits, now + limits.total) };
        let later = |seconds| now + Duration::from_secs(seconds);
        for (state, seconds, why) in [
            (new(), 3_600.0, EndReason::Silent),
            (ListenState { turn: TurnState::Starting, ..new() }, 120.0, EndReason::Silent),
            (ListenState { turn: TurnState::Waiting, ..new() }, 12.0 * 3_600.0, EndReason::TooLong),
            (
                ListenState { last_activity: later(12 * 3_600 - 1), ..new() },
                12.0 * 3_600.0,
                EndReason::TooLong,
            ),
            (ListenState { turn: TurnState::Over, ..new() }, 15.0, EndReason::Silent),
            (ListenState { has_output: false, ..new() }, 60.0, EndReason::Silent),
            (ListenState { exited: Some(now), ..new() }, 0.5, EndReason::Exited),
            (
                ListenState { exited: Some(now), last_activity: later(2), ..new() },
                2.5,
                EndReason::Exited,
            ),
            (
                ListenState { exited: Some(now), last_activity: later(5), ..new() },
                5.0,
                EndReason::Exited,
            ),
            (ListenState { stopped: Some(now), ..new() }, 3.0, EndReason::Stopped),
        ] {
            assert_eq!(state.next(), (now + Duration::from_secs_f64(seconds), why), "{state:?}");
        }
        assert_eq!(limits.kill_grace, Duration::from_secs(5));
    }
}
