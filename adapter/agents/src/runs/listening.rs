//! Listening to a program until there is nothing more to hear.
//!
//! The end of its turn, of its output and of its process are three things, which may come in any
//! order or never. So at each moment there is one deadline.

use std::pin::pin;

use nexus_rt::CancellationToken;
use tokio::io::{AsyncRead, AsyncReadExt as _, BufReader};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::Limits;
use super::conversation::Word;
use super::lines::{Lines, Oversized};

/// How much of what a program writes to its standard error is kept.
const ERRORS_CHARACTERS_MAX: usize = 2_000;
const ERRORS_BYTES_MAX: usize = ERRORS_CHARACTERS_MAX * char::MAX.len_utf8();
const OUTPUT_BUFFER_BYTES: usize = 64 * 1024;

/// Who listens to a program.
pub(super) trait Listener {
    /// Takes in a line of its output; returns where the turn is.
    fn line(&mut self, line: &str) -> Turn;
    /// Takes in what somebody says to it.
    fn word(&mut self, word: Word);
    /// Asks it to end its turn; returns whether that can be asked.
    fn stop(&mut self) -> bool;
}

/// Where a turn is after a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    /// It goes on.
    Goes,
    /// It goes on when somebody has answered.
    Waits,
    /// It is over.
    Over,
}

/// Why nobody listens to a program any longer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Why {
    /// It has ended by itself.
    Exited,
    /// Somebody has stopped the run.
    Stopped,
    /// Nothing came from it for too long.
    Silent,
    /// It has taken longer than a run may take.
    TooLong,
    /// A message that the run needs was too large to read.
    Oversized,
}

/// What is heard of a program.
pub(super) struct Sources<O, E, X> {
    pub(super) output: O,
    pub(super) errors: E,
    /// Its end.
    pub(super) exited: X,
}

/// Somebody else who has something to say.
pub(super) struct Others<'a> {
    pub(super) stop: &'a CancellationToken,
    pub(super) words: &'a mut mpsc::Receiver<Word>,
}

/// Passes on each line of a program, and what others say to it; returns why that is over, and the
/// end of what the program wrote to its standard error.
///
/// One that is to stop is first asked to end its turn, so that its session stays whole.
pub(super) async fn listen<O: AsyncRead + Unpin, E: AsyncRead + Unpin, X: Future>(
    mut from: Sources<O, E, X>,
    others: Others<'_>,
    (limits, until): (&Limits, Instant),
    listener: &mut impl Listener,
) -> (Why, String) {
    let mut watch = Watch::new(limits, until);
    let mut lines = Lines::new(BufReader::with_capacity(OUTPUT_BUFFER_BYTES, from.output));
    let mut exited = pin!(from.exited);
    let (mut errors, mut chunk, mut has_errors) = (Vec::new(), [0; 4_096], true);
    let why = loop {
        let has_exited = watch.exited.is_some();
        if has_exited && (watch.stopped.is_some() || !(watch.has_output || has_errors)) {
            break if watch.stopped.is_some() { Why::Stopped } else { Why::Exited };
        }
        let (deadline, why) = watch.next();
        tokio::select! {
            biased;
            () = others.stop.cancelled(), if watch.stopped.is_none() => {
                if watch.turn == Turn::Over || has_exited || !listener.stop() {
                    break Why::Stopped;
                }
                watch.stopped = Some(Instant::now());
            }
            () = sleep_until(deadline) => break why,
            _ended = &mut exited, if !has_exited => watch.exited = Some(Instant::now()),
            Some(word) = others.words.recv() => {
                watch.heard = Instant::now();
                listener.word(word);
            }
            line = lines.next(), if watch.has_output => {
                // What it says after its turn gives it no more time.
                if watch.turn != Turn::Over {
                    watch.heard = Instant::now();
                }
                match line {
                    Some(Ok(line)) if watch.turn != Turn::Over => watch.turn = listener.line(&line),
                    Some(Ok(line)) => drop(listener.line(&line)),
                    Some(Err(Oversized)) => break Why::Oversized,
                    None => watch.has_output = false,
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

/// What is known of a program that is listened to.
#[derive(Debug)]
struct Watch<'a> {
    limits: &'a Limits,
    until: Instant,
    /// When something last came from it.
    heard: Instant,
    turn: Turn,
    has_output: bool,
    exited: Option<Instant>,
    /// When it was asked to end its turn.
    stopped: Option<Instant>,
}

impl<'a> Watch<'a> {
    fn new(limits: &'a Limits, until: Instant) -> Self {
        let heard = Instant::now();
        let turn = Turn::Goes;
        Self { limits, until, heard, turn, has_output: true, exited: None, stopped: None }
    }

    /// Returns how long it is waited for the next thing to happen, and what it means if nothing
    /// does.
    fn next(&self) -> (Instant, Why) {
        let limits = self.limits;
        if let Some(stopped) = self.stopped {
            return (stopped + limits.interrupt, Why::Stopped);
        }
        if let Some(exited) = self.exited {
            // A child that it left behind may hold its output open, and even write to it.
            let quiet = self.heard.max(exited) + limits.rest;
            return (quiet.min(exited + limits.rest_whole), Why::Exited);
        }
        let quiet = match (self.turn, self.has_output) {
            (Turn::Over, _) => limits.exit,
            (_, false) => limits.closed,
            (Turn::Waits, true) => limits.whole,
            (Turn::Goes, true) => limits.silence,
        };
        let silent = self.heard + quiet;
        if silent < self.until { (silent, Why::Silent) } else { (self.until, Why::TooLong) }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn each_state_of_a_program_has_its_deadline() {
        let (limits, now) = (Limits::default(), Instant::now());
        let new = || Watch { heard: now, ..Watch::new(&limits, now + limits.whole) };
        let later = |seconds| now + Duration::from_secs(seconds);
        for (watch, seconds, why) in [
            (new(), 3_600.0, Why::Silent),
            (Watch { turn: Turn::Waits, ..new() }, 12.0 * 3_600.0, Why::TooLong),
            (Watch { heard: later(12 * 3_600 - 1), ..new() }, 12.0 * 3_600.0, Why::TooLong),
            (Watch { turn: Turn::Over, ..new() }, 15.0, Why::Silent),
            (Watch { has_output: false, ..new() }, 60.0, Why::Silent),
            (Watch { exited: Some(now), ..new() }, 0.5, Why::Exited),
            (Watch { exited: Some(now), heard: later(2), ..new() }, 2.5, Why::Exited),
            (Watch { exited: Some(now), heard: later(5), ..new() }, 5.0, Why::Exited),
            (Watch { stopped: Some(now), ..new() }, 3.0, Why::Stopped),
        ] {
            assert_eq!(watch.next(), (now + Duration::from_secs_f64(seconds), why), "{watch:?}");
        }
        assert_eq!(limits.polite, Duration::from_secs(5));
    }
}
