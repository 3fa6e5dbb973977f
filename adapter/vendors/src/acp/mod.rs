//! The driver for agents that speak the Agent Client Protocol (ACP), version 1.
//!
//! Each run starts the agent, opens a session, sends one prompt, and ends the agent. Agents differ
//! in what a second prompt does to the first, so the engine queues further prompts.
//!
//! 1. `turn`: the JSON-RPC exchange, with its limits; `handshake`: the requests before the prompt.
//! 2. `output`: messages and usage; `calls`: tool calls; `errors`: error responses.
//! 3. `permissions`: the agent's permission requests; `policy`: those that need no person.
//! 4. `transcript`: records the sessions of agents whose own nexus cannot read.
//! 5. `added`: the vendor of the agents that were added with `nexus agents add --acp`.
//!
//! # Permission modes
//!
//! nexus never switches an agent into a mode that stops asking. It answers the requests itself:
//! all of them in a run with full access, and otherwise those that `policy` allows.
//!
//! The protocol cannot make an agent ask. So a restricted run needs [`Restrictions`] from the
//! agent's vendor folder, and is refused without them.

pub(crate) mod added;
mod calls;
mod errors;
mod handshake;
mod output;
mod permissions;
mod policy;
pub(crate) mod transcript;
mod turn;

#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::io;

use crate::driver::{Driver, Preparation, Protocol, RunContext, Turn};
pub(crate) use permissions::write_guarded_shell;

/// A vendor's part of [`Driver::prepare`].
type Prepare = fn(&Turn<'_>, &RunContext, &[(OsString, OsString)]) -> io::Result<Preparation>;

/// Runs an agent that speaks ACP on its standard input and output.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Acp {
    arguments: &'static [&'static str],
    prepare: Option<Prepare>,
    settings: &'static [(&'static str, &'static str)],
    restrictions: Option<Restrictions>,
    takes_servers: bool,
    exits_at_end_of_input: bool,
    sums_usage: bool,
    reports_in_messages: bool,
}

/// The facts about an agent that asks before every tool call once its vendor has prepared it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Restrictions {
    /// The oldest major and minor version of the agent that is known to obey.
    pub(crate) since: (u32, u32),
    /// The session mode in which the agent obeys.
    pub(crate) mode: &'static str,
    /// True if the agent runs its commands in the shell of [`write_guarded_shell`].
    pub(crate) has_guarded_shell: bool,
    /// Text after the first prompt, in place of the folder's instructions.
    pub(crate) instructions: Option<&'static str>,
}

impl Acp {
    /// Returns the driver of an agent that these arguments start as an ACP server.
    pub(crate) const fn new(arguments: &'static [&'static str]) -> Self {
        Self {
            arguments,
            prepare: None,
            settings: &[],
            restrictions: None,
            takes_servers: true,
            exits_at_end_of_input: true,
            sums_usage: false,
            reports_in_messages: false,
        }
    }

    /// Adds arguments and variables that depend on the turn.
    pub(crate) const fn prepared_by(self, prepare: Prepare) -> Self {
        Self { prepare: Some(prepare), ..self }
    }

    /// Sets session options, by id and value, if the agent offers them. They make the agent ask,
    /// whatever mode is its default or was saved with the session.
    pub(crate) const fn with_settings(
        self,
        settings: &'static [(&'static str, &'static str)],
    ) -> Self {
        Self { settings, ..self }
    }

    /// Allows restricted runs.
    pub(crate) const fn with_restrictions(self, restrictions: Restrictions) -> Self {
        Self { restrictions: Some(restrictions), ..self }
    }

    /// Leaves the MCP server out of the session's parameters: [`Self::prepared_by`] passes it.
    pub(crate) const fn without_session_servers(self) -> Self {
        Self { takes_servers: false, ..self }
    }

    /// Ends the agent with a signal, because it keeps running after its input has closed.
    pub(crate) const fn ended_by_signal(self) -> Self {
        Self { exits_at_end_of_input: false, ..self }
    }

    /// Reads the usage of a prompt as the sum of all prompts of the process.
    pub(crate) const fn with_summed_usage(self) -> Self {
        Self { sums_usage: true, ..self }
    }

    /// Reads a message that starts with `Error: `, `Warning: ` or `Info: ` as the agent's own.
    pub(crate) const fn with_reports_in_messages(self) -> Self {
        Self { reports_in_messages: true, ..self }
    }
}

impl Driver for Acp {
    fn arguments(&self, _turn: &Turn<'_>) -> Vec<OsString> {
        self.arguments.iter().map(OsString::from).collect()
    }

    fn protocol(&self, turn: &Turn<'_>) -> Box<dyn Protocol> {
        Box::new(turn::AcpTurn::new(*self, turn))
    }

    fn needs_context(&self) -> bool {
        true
    }

    fn prepare(
        &self,
        turn: &Turn<'_>,
        environment: &[(OsString, OsString)],
    ) -> io::Result<Preparation> {
        let Some(prepare) = self.prepare else { return Ok(Preparation::default()) };
        let context = turn.context.ok_or_else(|| io::Error::other("the run has no context"))?;
        prepare(turn, context, environment)
    }

    fn always_reports_end(&self) -> bool {
        true
    }

    fn can_confine(&self) -> bool {
        self.restrictions.is_some()
    }

    fn rejects_unknown_sessions(&self) -> bool {
        true
    }
}
