//! Waits for a remote answer to an agent's permission dialog.
//!
//! A user at the terminal never waits for this hook. If the agent shows its dialog meanwhile, it
//! ignores a late answer. If it shows the dialog only after its hooks, the hook waits only while
//! the user is away, and exits at their first key.

use std::io::{Read, Write};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use nexus_contract::approvals::{AskAnswer, AskCall, PATH_ASK};
use nexus_contract::hook::WAIT_SECONDS;
use nexus_rt::{Backoff, Clock as _, SystemClock, platform};
use serde::Deserialize;
use serde_json::Value;

use super::http::has_exited;
use super::{Hook, Outcome, TIMEOUT};
use crate::process;

/// Size limit of the event, which may include a file to be written.
const EVENT_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// Size limit of an input that is passed on for remote approval.
const INPUT_BYTES_MAX: usize = 256 * 1024;
/// Maximum wait: slightly less than the hook's timeout.
const ASK_TIMEOUT_MILLIS: u64 = 86_000_000;
/// Extra time beyond the node's longest answer.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(10);
/// Shortest and longest delay between attempts while the node is down.
const RECONNECT_DELAYS: (Duration, Duration) =
    (Duration::from_millis(200), Duration::from_secs(10));

/// The event, as both clients write it.
#[derive(Debug, Deserialize)]
struct Event {
    session_id: String,
    #[serde(default)]
    cwd: String,
    tool_name: String,
    #[serde(default)]
    tool_input: Value,
}

impl Hook {
    /// Polls the node until the dialog is answered or closed.
    pub(super) fn ask(&self, input: impl Read, output: &mut impl Write) -> Outcome {
        let info = self.hooks.info();
        let host = self.hooks.host(&self.environment);
        // An unattended agent has no user to see the dialog, and would block on this hook.
        if host.is_unattended {
            return Outcome::Done;
        }
        let mut text = Vec::new();
        let read = input.take(EVENT_BYTES_MAX).read_to_end(&mut text);
        let event = read.ok().and_then(|_| serde_json::from_slice::<Event>(&text).ok());
        let Some(event) = event else { return Outcome::Done };
        let call = AskCall {
            id: data_encoding::HEXLOWER.encode(&nexus_rt::unique_bytes::<8>()),
            agent: info.agent,
            session_id: event.session_id,
            cwd: event.cwd,
            tool: event.tool_name,
            input_hash: super::event::fingerprint(&event.tool_input),
            input: whole_or_null(event.tool_input),
            idle_seconds: None,
        };
        if info.delays_dialog {
            if let Some(text) = self.ask_while_away(call) {
                // A write fails only if the client has exited.
                writeln!(output, "{text}").and_then(|()| output.flush()).ok();
            }
            return Outcome::Done;
        }
        let client = host.process.and_then(process::find);
        let deadline = SystemClock.boot_millis().saturating_add(ASK_TIMEOUT_MILLIS);
        let timeout = Duration::from_secs(WAIT_SECONDS).saturating_add(TIMEOUT_MARGIN);
        let mut backoff = Backoff::new(RECONNECT_DELAYS.0, RECONNECT_DELAYS.1);
        while SystemClock.boot_millis() < deadline {
            let answer = match self.post::<AskAnswer>(PATH_ASK, &call, timeout, client.as_ref()) {
                Ok(answer) => answer,
                Err(_) if has_exited(client.as_ref()) => return Outcome::Done,
                // A node that refuses an agent token does so again.
                Err(error) if self.node.remote.is_some() && !error.code.is_retryable() => {
                    return Outcome::Done;
                }
                Err(_) => {
                    super::wait::sleep(backoff.next());
                    continue;
                }
            };
            backoff.reset();
            if let Some(text) = answer.output {
                // A write fails only if the client has exited.
                writeln!(output, "{text}").and_then(|()| output.flush()).ok();
                return Outcome::Done;
            }
            if answer.ended {
                return Outcome::Done;
            }
        }
        Outcome::Done
    }

    /// Polls for as long as the node considers the user away, and no key is pressed.
    fn ask_while_away(&self, mut call: AskCall) -> Option<Value> {
        let client = self.environment.parent?;
        let terminal = platform::process_terminal(client)?;
        // The terminal outlives the client, whose exit must end the wait too.
        let last_key = || platform::process_start(client).and_then(|_| last_read(&terminal));
        let pressed = last_key()?;
        call.idle_seconds = Some((SystemClock.wall_millis() / 1_000).saturating_sub(pressed));
        let deadline = SystemClock.boot_millis().saturating_add(ASK_TIMEOUT_MILLIS);
        while last_key()? == pressed && SystemClock.boot_millis() < deadline {
            let answer: AskAnswer = self.post(PATH_ASK, &call, TIMEOUT, None).ok()?;
            if answer.ended {
                return answer.output;
            }
        }
        None
    }
}

/// Returns when a terminal was last read from, in seconds since 1970. `w` uses the same time, which
/// Linux rounds to eight seconds.
fn last_read(terminal: &Path) -> Option<u64> {
    Some(terminal.metadata().ok()?.accessed().ok()?.duration_since(UNIX_EPOCH).ok()?.as_secs())
}

/// Returns the input unchanged, or null if it is too large to pass on. A partial input could hide
/// the harmful part, so such a request can only be approved in the agent's own terminal.
fn whole_or_null(input: Value) -> Value {
    if input.to_string().len() <= INPUT_BYTES_MAX { input } else { Value::Null }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_input_is_never_truncated() {
        let short = json!({"command": "touch a"});
        assert_eq!(whole_or_null(short.clone()), short);
        let long = json!({"command": format!("ls{}; rm a", " ".repeat(INPUT_BYTES_MAX))});
        assert_eq!(whole_or_null(long), Value::Null);
    }
}
