//! The commands that are clients of a running node, one module for each.
//!
//! Each command's `run` returns an [`Exit`] or a [`Failure`], which [`report`] prints. The parser,
//! and the commands that open a data folder, are in `node/src/cli.rs`, so this crate does not
//! depend on RocksDB.
//!
//! To add a command, write a module with its `Args` and `run`. Add it to `Verb`, `dispatch` and
//! `Verb::json` in `node/src/cli.rs`, and to `GROUPS` in `node/src/cli/help.rs`. A subcommand, such
//! as `nexus meeting archive`, needs only a variant in its module's own `Verb`, and an arm in that
//! module's `run`.
//!
//! A command with a required argument needs an example in `node/src/cli/help/examples.rs`. Rewrite
//! the help snapshot with `INSTA_UPDATE=always ops/test cli::tests::help`, and the reference with
//! `cargo run -p nexus-xtask -- fix`.

pub mod access;
mod access_request;
mod address;
pub mod agents;
pub mod attach;
pub mod backup;
pub mod call;
pub mod chat;
pub mod completions;
pub mod conflict;
pub mod consent;
pub mod decide;
pub mod detach;
pub mod doc;
pub mod doctor;
pub mod down;
mod earlier_messages;
pub mod error;
pub mod hook;
pub mod inbox;
pub mod install;
pub mod invite;
pub mod keys;
pub mod leave;
pub mod log_file;
pub mod machine;
pub mod machines;
pub mod mcp;
pub mod meeting;
pub mod move_session;
pub mod notify;
pub mod open;
pub mod out;
mod outbox;
pub mod pause;
pub mod peers;
pub mod person;
pub mod principles;
pub mod profile;
pub mod progress;
mod prompt;
pub mod quota;
pub mod receipts;
pub mod remind;
pub mod repo;
pub mod restart;
pub mod retention;
pub mod room;
pub mod runs;
pub mod search;
pub mod secret;
pub mod send;
pub mod service;
mod session_labels;
pub mod sessions;
pub mod setup;
mod sleep_script;
pub mod status;
pub mod task;
pub mod token;
pub mod upgrade;
pub mod usage;
pub mod version;
pub mod words;
pub mod work_pause;
mod workers;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use error::Invocation;
use nexus_adapter::{ClientError, EndpointSource, LocalNode, environment};
pub use nexus_agents::sandbox::helper as sandbox_helper;
use nexus_contract::{ApiError, ErrorCode, Reason};
use nexus_node_config::{Folder, FolderError, Holder, value};
use out::Out;

/// The options with which a command finds this machine's node.
#[derive(Debug, Clone, Args)]
pub struct LocalArgs {
    /// Use this data folder [default on Linux: ~/.local/share/n2n-nexus]
    #[arg(long, value_name = "DIR", env = "NEXUS_ROOT")]
    pub data: Option<PathBuf>,
    /// Use the node at this URL instead of the data folder's node
    #[arg(long, value_name = "URL", env = "NEXUS_ENDPOINT", value_parser = value::endpoint)]
    pub(crate) endpoint: Option<String>,
}

impl LocalArgs {
    /// Returns the options for the node of a data folder.
    pub(crate) fn of(folder: &Folder) -> Self {
        Self { data: Some(folder.path().to_owned()), endpoint: None }
    }

    /// Returns the data folder.
    ///
    /// # Errors
    /// If no folder is given and the platform has no data folder.
    pub fn folder(&self) -> Result<Folder, FolderError> {
        Folder::find(self.data.as_deref())
    }

    /// Returns the node's address, if one was given.
    pub(crate) fn given_endpoint(&self) -> Option<String> {
        self.endpoint.clone().filter(|given| !given.is_empty())
    }

    /// Returns the process that holds the data folder, if a call failed because it does not answer.
    pub(crate) fn unresponsive_holder(&self, error: &ClientError) -> Option<Holder> {
        let is_silent = matches!(error, ClientError::NotReachable { address_given: false, .. });
        if is_silent { self.folder().ok()?.holder() } else { None }
    }

    /// Returns the source of the node's address and token.
    ///
    /// # Errors
    /// If there is no data folder, or `NEXUS_TOKEN` or `NEXUS_URL` is malformed.
    pub fn source(&self) -> Result<EndpointSource, Failure> {
        let remote = environment::remote().map_err(|error| Failure::Usage(error.to_string()))?;
        if let Some(remote) = remote {
            return Ok(EndpointSource::with_agent_token(remote));
        }
        let endpoint = self.given_endpoint();
        let data = self.folder()?.path().to_owned();
        let token = nexus_node_config::token_given();
        // It goes into a header, which carries no other characters.
        if token.as_ref().is_some_and(|token| !nexus_adapter::endpoint::is_token(token)) {
            return Err(Failure::Usage(
                "NEXUS_TOKEN contains invalid characters: copy the token from the file `token` in \
                 the data folder"
                    .to_owned(),
            ));
        }
        Ok(EndpointSource { data, endpoint, token, remote: None })
    }

    /// Returns the client of the node. It refuses a node that is older than this binary.
    ///
    /// # Errors
    /// See [`Self::source`].
    pub fn node(&self) -> Result<LocalNode, Failure> {
        Ok(LocalNode::new(self.source()?))
    }
}

/// The error of a command.
#[derive(Debug)]
pub enum Failure {
    /// An API or connection error. Its code determines the exit code.
    Refused(Box<ApiError>),
    /// The command line is wrong in a way that its parser cannot see.
    Usage(String),
    /// Something on this machine failed.
    Failed(anyhow::Error),
    /// The change waits in the outbox, which ends the command early but is no error. This is the
    /// call's result.
    Queued(serde_json::Map<String, serde_json::Value>),
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        Self::Refused(Box::new(error))
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        error.into_api_error(None).into()
    }
}

impl From<FolderError> for Failure {
    fn from(error: FolderError) -> Self {
        Self::Failed(error.into())
    }
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Self::Failed(error)
    }
}

/// Returns instructions for ending a process that does not answer.
pub fn kill_hint(holder: &Holder) -> String {
    if holder.pid == 0 {
        // The process id is unknown, and `kill 0` would end the user's shell.
        return "find the process that has the folder open, and stop it".to_owned();
    }
    format!("stop it with: kill -9 {} (no acknowledged write is lost)", holder.pid)
}

/// The exit code of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// Success.
    Done = 0,
    /// The command was refused or failed.
    Failed = 1,
    /// The command line is invalid.
    Usage = 2,
    /// No node answers on this machine.
    NotReachable = 3,
    /// No quorum answers, or the outcome is unknown.
    Unavailable = 4,
    /// The task that was followed waits for a person's answer, or a change of settings is pending.
    NeedsPerson = 5,
    /// The time of `--timeout` has run out, and the task or the question is still open.
    TimedOut = 6,
}

impl Exit {
    /// Returns the exit code for an error.
    pub fn of(code: ErrorCode) -> Self {
        if matches!(code, ErrorCode::NodeUnreachable | ErrorCode::Starting | ErrorCode::Stopping) {
            Self::NotReachable
        } else if matches!(code, ErrorCode::NoQuorum | ErrorCode::UnknownOutcome) {
            Self::Unavailable
        } else {
            Self::Failed
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(match exit {
            Exit::Done => 0,
            Exit::Failed => 1,
            Exit::Usage => 2,
            Exit::NotReachable => 3,
            Exit::Unavailable => 4,
            Exit::NeedsPerson => 5,
            Exit::TimedOut => 6,
        })
    }
}

/// Prints a failure, and returns its exit code.
pub fn report(failure: Failure, invocation: &Invocation, out: &mut Out) -> Exit {
    let (exit, error) = match failure {
        Failure::Queued(result) => {
            outbox::show_queued(&result, out);
            return Exit::Done;
        }
        Failure::Refused(error) => {
            let exit = Exit::of(error.code);
            // An outage keeps its own code, which says more than the timeout.
            let is_timeout = matches!(exit, Exit::Failed) && error.is(Reason::TimedOut);
            (if is_timeout { Exit::TimedOut } else { exit }, *error)
        }
        Failure::Usage(text) => (Exit::Usage, ApiError::new(ErrorCode::BadRequest, text)),
        Failure::Failed(error) => {
            (Exit::Failed, ApiError::internal(nexus_rt::error_chain(error.as_ref())))
        }
    };
    invocation.print(&error, out);
    exit
}

/// Returns a text as one segment of a URL's path.
pub fn percent_encoded(text: &str) -> String {
    let mut encoded = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            encoded.push_str(&format!("%{byte:02X}"));
        }
    }
    encoded
}
