//! The driver for agents that speak the Agent Client Protocol (ACP), version 1.

use std::ffi::OsString;

use serde_json::Value;

use crate::driver::{Driver, Event, Protocol, Turn};

/// Runs an agent that speaks ACP on its standard input and output.
#[derive(Debug)]
pub(crate) struct Acp {
    arguments: &'static [&'static str],
}

impl Acp {
    /// Returns the driver of an agent that these arguments start as an ACP server.
    pub(crate) const fn new(arguments: &'static [&'static str]) -> Self {
        Self { arguments }
    }
}

impl Driver for Acp {
    fn arguments(&self, _turn: &Turn<'_>) -> Vec<OsString> {
        self.arguments.iter().map(OsString::from).collect()
    }

    fn protocol(&self, _turn: &Turn<'_>) -> Box<dyn Protocol> {
        Box::new(AcpTurn)
    }
}

#[derive(Debug)]
struct AcpTurn;

impl Protocol for AcpTurn {
    fn on_line(&mut self, _line: &Value) -> Vec<Event> {
        Vec::new()
    }
}
