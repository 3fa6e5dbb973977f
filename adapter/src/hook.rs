//! `nexus hook`: reports an agent's events to the local node, prints the node's answers, and waits
//! for notifications.
//!
//! An agent runs it at every step of a turn, so it must be fast and must never block the agent. It
//! has no async runtime, every wait has a deadline, and after any failure the agent continues as if
//! there were no hook (decision 11). It keeps no state, except the cache of [`crate::remote`];
//! only [`closed`] reads a file of the node.

mod ask;
pub mod closed;
mod entry;
mod event;
mod http;
mod output;
pub mod permission;
mod wait;

use std::io::{Read, Write};
use std::time::Duration;

use nexus_contract::hook::{HookAnswer, HookCall, SESSION_END, SESSION_START, WaitKind};
use nexus_contract::http::PATH_HOOK;
use nexus_vendors::hooks::ENV_PROBE;
use nexus_vendors::hooks::{Environment, Hooks};

use crate::endpoint::EndpointSource;
pub use entry::{Invocation, main};
pub use event::read as read_event;
pub use output::{block, context, deny_tool, end_turn, with_system_message};

/// Prefix of every text that nexus gives a model, which identifies such prompts.
pub const NOTICE: &str = "[nexus]";

/// Timeout for the node's answer to an event.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout at the end of a conversation: Claude Code gives all of its hooks 1.5 s together.
const SESSION_END_TIMEOUT: Duration = Duration::from_millis(1_200);

/// The task of a hook process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Report the event on standard input.
    Event,
    /// Wait for a notification after the end of a turn, and start the next turn with it.
    Wait,
    /// Print notifications for as long as the client runs.
    Monitor,
    /// Wait for an answer to the dialog that the client shows.
    Ask,
}

/// The hook's result, which determines its exit code.
pub use wait::Outcome;

/// A run of `nexus hook`.
#[derive(Debug)]
pub struct Hook {
    /// The hooks of the agent that started this process.
    pub hooks: &'static dyn Hooks,
    /// The location of the node.
    pub node: EndpointSource,
    /// This process's environment.
    pub environment: Environment,
}

impl Hook {
    /// Runs until there is nothing more to do. Never fails: without a node, nothing happens.
    pub fn run(&self, mode: Mode, input: impl Read, output: &mut impl Write) -> Outcome {
        if let Some(file) = (self.environment.variable)(ENV_PROBE) {
            // This is only a probe. Its caller checks for the file to see whether the hook runs.
            std::fs::File::create_new(file).ok();
            return Outcome::Done;
        }
        match mode {
            Mode::Event => self.event(input, output),
            Mode::Wait => self.wait_idle(input),
            Mode::Monitor => self.monitor(output),
            Mode::Ask => self.ask(input, output),
        }
    }

    /// Reports one event, prints the answer, and waits if the answer says so.
    fn event(&self, input: impl Read, output: &mut impl Write) -> Outcome {
        let Some(input) = event::read(input, self.hooks, &self.environment) else {
            return Outcome::Done;
        };

        let timeout =
            if input.hook_event_name == SESSION_END { SESSION_END_TIMEOUT } else { TIMEOUT };
        let call = HookCall { client: self.hooks.info().agent, input };
        let Some(answer) = self.report(&call, timeout) else { return Outcome::Done };
        if let Some(text) = answer.output.map(|shared| self.hooks.translate_output(shared)) {
            // A write fails only if the client has exited.
            writeln!(output, "{text}").and_then(|()| output.flush()).ok();
        }

        // Wait only after the answer is printed and flushed, because a wait may last long.
        let event = &call.input.hook_event_name;
        let session = &call.input.session_id;
        match answer.wait {
            Some(WaitKind::Listen) => self.listen(&call.input, output),
            Some(WaitKind::Idle)
                if self.hooks.wants_waiter_after(&self.environment, event, session) =>
            {
                wait::spawn_waiter(&call.input)
            }
            Some(WaitKind::Idle | WaitKind::Monitor) | None => Outcome::Done,
        }
    }

    /// Reports an event, and returns the node's answer or a substitute for it.
    fn report(&self, call: &HookCall, timeout: Duration) -> Option<HookAnswer> {
        let post = || self.post::<HookAnswer>(PATH_HOOK, call, timeout, None);
        let Some(remote) = &self.node.remote else {
            return post().ok().or_else(|| closed::answer(&self.node.data, &call.input));
        };

        if call.input.hook_event_name != SESSION_START {
            return post().ok();
        }
        // A session that was compacted starts again in the middle of a turn.
        if call.input.source.as_deref() != Some("compact") {
            remote.return_to_socket();
        }

        // Show the error, because nothing else would tell the user that the agent gets no messages.
        Some(post().unwrap_or_else(|error| HookAnswer {
            output: Some(with_system_message(None, format!("nexus: {error}"))),
            wait: None,
        }))
    }
}
