//! The services that a node offers to a driver during one run.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;

use nexus_contract::agents::AgentKind;
use nexus_rt::Clock;
use tempfile::TempDir;

/// Names a file with the conversation id of a run, for the MCP server that its agent starts. The
/// agent names a new session only after it has started its servers.
pub const ENV_CONVERSATION_FILE: &str = "NEXUS_CONVERSATION_FILE";

/// The facts and folders of one run.
#[derive(Debug)]
pub struct RunContext {
    /// The agent.
    pub agent: AgentKind,
    /// The name of the agent, if it was added with `nexus agents add --acp`.
    pub added_name: Option<String>,
    /// The user's home.
    pub user_home: PathBuf,
    /// A folder for the driver's files, which a restricted run cannot change. The agent must see
    /// it under this path, because a missing file can lift a restriction.
    pub scratch: TempDir,
    /// The folder for the transcripts of this agent, if nexus records them.
    pub transcripts: Option<PathBuf>,
    /// The MCP server of nexus.
    pub mcp_server: Option<McpServer>,
    /// True if the agent runs in a container, where `scratch` is read-only.
    pub is_in_container: bool,
    /// The clock for the times in transcripts.
    pub clock: Arc<dyn Clock>,
}

/// The MCP server of nexus, as an agent starts it.
#[derive(Debug, Clone)]
pub struct McpServer {
    /// The binary, whose subcommand `mcp` is the server.
    pub program: PathBuf,
    /// The variables that lead the server to its node.
    pub variables: Vec<(String, String)>,
}

impl RunContext {
    /// Returns the file that [`ENV_CONVERSATION_FILE`] names.
    pub(crate) fn conversation_file(&self) -> PathBuf {
        self.scratch.path().join("conversation")
    }

    /// Returns the MCP server, with the variable that identifies the run.
    pub(crate) fn server_of_run(&self) -> Option<McpServer> {
        let mut server = self.mcp_server.clone()?;
        let file = self.conversation_file().display().to_string();
        server.variables.push((ENV_CONVERSATION_FILE.to_owned(), file));
        Some(server)
    }
}

/// The result of [`super::Driver::prepare`].
#[derive(Debug, Default)]
pub struct Preparation {
    /// Arguments after those of [`super::Driver::arguments`].
    pub arguments: Vec<OsString>,
    /// Variables that replace the inherited ones.
    pub variables: Vec<(&'static str, OsString)>,
    /// A remark that is shown as a step of the run.
    pub remark: Option<&'static str>,
}
