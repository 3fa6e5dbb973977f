//! `nexus mcp`: the MCP server on standard input and output.
//!
//! Standard output carries only JSON-RPC: nothing here prints, and logs must go to standard error.
//! The server ends when its input ends.

use std::path::PathBuf;
use std::time::Duration;

use nexus_contract::catalog::ToolSet;
use nexus_rt::boxed;
use nexus_vendors::hooks::Environment;
use rmcp::serve_server;
use rmcp::service::{QuitReason, ServerInitializeError};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::client::RETRY_FOR;
use crate::endpoint::EndpointSource;
use crate::server::Server;
use crate::stdio_backend::StdioBackend;
use crate::wire;

/// The configuration of the server.
#[derive(Debug, Clone)]
pub struct Options {
    /// The source of the local node's endpoint.
    pub endpoint: EndpointSource,
    /// The instance id that the user chose with `--id` or `NEXUS_INSTANCE_ID`.
    pub id: Option<String>,
    /// The working directory. Clients start the server in the project's directory.
    pub cwd: PathBuf,
    /// The time for which a call is retried while the node is down: [`RETRY_FOR`], except in tests.
    pub retry_for: Duration,
    /// The tools that are listed and may be called.
    pub tool_set: ToolSet,
    /// The environment, from which the client's process and session are read.
    pub environment: Environment,
}

impl Options {
    /// Returns the options for this process, with its working directory.
    ///
    /// # Errors
    /// Fails if the working directory does not exist.
    pub fn for_this_process(
        endpoint: EndpointSource,
        id: Option<String>,
        tool_set: ToolSet,
        environment: Environment,
    ) -> std::io::Result<Self> {
        // The node would refuse the other tools, which only take up the model's context.
        let is_limited = endpoint.remote.is_some() && tool_set == ToolSet::All;
        let tool_set = if is_limited { ToolSet::AgentToken } else { tool_set };
        Ok(Self {
            endpoint,
            id: id.map(|id| id.trim().to_owned()).filter(|id| !id.is_empty()),
            cwd: std::env::current_dir()?,
            retry_for: RETRY_FOR,
            tool_set,
            environment,
        })
    }
}

/// A failure that ended the server before the end of its input.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The client did not start the session as MCP requires.
    #[error("the client did not follow the MCP protocol")]
    Protocol(#[source] Box<ServerInitializeError>),
    /// The server's own task failed.
    #[error("mcp server stopped unexpectedly")]
    Stopped(#[source] tokio::task::JoinError),
}

/// Serves on standard input and output until the input ends.
///
/// # Errors
/// Fails if the client does not speak MCP, or the server's task fails.
#[boxed]
pub async fn serve(options: Options) -> Result<(), ServeError> {
    let (input, output) = rmcp::transport::stdio_pipes();
    serve_on(options, input, output).await
}

/// Serves on any pair of streams until the input ends.
///
/// # Errors
/// As [`serve`].
pub async fn serve_on<R, W>(options: Options, input: R, output: W) -> Result<(), ServeError>
where
    R: AsyncRead + Send + Unpin + 'static,
    W: AsyncWrite + Send + Unpin + 'static,
{
    let tool_set = options.tool_set;
    let (transport, writer) = wire::open(input, output, tool_set);
    let server =
        Server::new(StdioBackend::new(options), tool_set).with_input(transport.watch_end());
    let served = async {
        let running = match serve_server(server, transport).await {
            Ok(running) => running,
            // A client that connects and leaves at once is not a failure.
            Err(ServerInitializeError::ConnectionClosed(_)) => return Ok(()),
            Err(error) => return Err(ServeError::Protocol(Box::new(error))),
        };
        match running.waiting().await {
            Ok(QuitReason::JoinError(error)) | Err(error) => Err(ServeError::Stopped(error)),
            Ok(_) => Ok(()),
        }
    };
    let (served, written) = tokio::join!(served, writer.run());
    if let Err(error) = written {
        // The client has closed its end of the pipe.
        tracing::debug!(%error, "standard output is closed");
    }
    served
}
