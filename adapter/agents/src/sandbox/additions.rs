//! The variables and services that a project adds to each of its sandboxes.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The folder inside a sandbox with a file `NAME.log` for each service.
pub const SERVICE_LOGS: &str = "/tmp/nexus-services";

/// The tables `env` and `services` of a project's file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Additions {
    /// The variables of all commands.
    pub variables: BTreeMap<String, String>,
    /// The services, which start in this order.
    pub services: Vec<Service>,
}

/// A program that runs as long as its sandbox, such as a database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// The name, which is safe in a path.
    pub name: String,
    /// The shell command that starts it.
    pub run: String,
    /// The sign that it is ready.
    pub ready: Readiness,
    /// The time in which it has to get ready.
    pub timeout: Duration,
}

/// The sign that a service is ready.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Readiness {
    /// This port of the loopback accepts a connection.
    Port(u16),
    /// This shell command passes.
    Command(String),
}
