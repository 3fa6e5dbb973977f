//! The handle with which the measuring process controls a node.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "an answer that was not asked for fails in one way, whichever it is"
)]

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::protocol::{NodeStart, Request, Response};

/// The timeout for a node's response, in addition to the duration of the request itself.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The command that starts a node.
#[derive(Clone, Debug)]
pub struct Program {
    /// The program to run.
    pub path: PathBuf,
    /// The arguments before the node's own: the hidden subcommand.
    pub arguments: Vec<String>,
}

/// A running node.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    requests: ChildStdin,
    responses: Lines<BufReader<ChildStdout>>,
    /// Its QUIC address.
    pub(crate) address: String,
}

impl Process {
    /// Starts a node and waits until it is ready; it is killed when this is dropped.
    ///
    /// # Errors
    /// If it does not become ready.
    pub(crate) async fn start(
        program: &Program,
        data: &Path,
        name: &str,
        join: Option<(String, String)>,
    ) -> anyhow::Result<Self> {
        let start = NodeStart { data: data.to_owned(), name: name.to_owned(), join };
        let mut child = Command::new(&program.path)
            .args(&program.arguments)
            .arg(serde_json::to_string(&start)?)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("{}: cannot be started", program.path.display()))?;
        let (Some(requests), Some(responses)) = (child.stdin.take(), child.stdout.take()) else {
            bail!("node {name}: has no pipes");
        };
        let responses = BufReader::new(responses).lines();
        let mut process = Self { child, requests, responses, address: String::new() };
        match process.answer(Duration::ZERO).await.with_context(|| format!("node {name}"))? {
            Response::Ready { address } => process.address = address,
            other => bail!("node {name}: said {other:?} instead of being ready"),
        }
        Ok(process)
    }

    /// Returns its process id, while it runs.
    pub(crate) fn id(&self) -> Option<u32> {
        self.child.id()
    }

    /// Sends a request and waits for the response. `busy` is the duration of the request itself.
    ///
    /// # Errors
    /// If the node reports a failure, times out, or has exited.
    pub(crate) async fn ask(
        &mut self,
        request: &Request,
        busy: Duration,
    ) -> anyhow::Result<Response> {
        let mut line = serde_json::to_vec(request)?;
        line.push(b'\n');
        self.requests.write_all(&line).await.context("cannot send a request to the node")?;
        match self.answer(busy).await? {
            Response::Failed { text } => bail!("node: {text}"),
            answer => Ok(answer),
        }
    }

    async fn answer(&mut self, busy: Duration) -> anyhow::Result<Response> {
        let timeout = RESPONSE_TIMEOUT.saturating_add(busy);
        let line = tokio::time::timeout(timeout, self.responses.next_line()).await;
        let line =
            line.with_context(|| format!("node: no answer within {} s", timeout.as_secs()))??;
        let line = line.context("the node has exited: see its standard error")?;
        Ok(serde_json::from_str(&line)?)
    }

    /// Kills the process.
    ///
    /// # Errors
    /// If the process cannot be killed.
    pub(crate) async fn kill(&mut self) -> anyhow::Result<()> {
        Ok(self.child.kill().await?)
    }

    /// Stops the node gracefully.
    ///
    /// # Errors
    /// If it does not stop.
    pub(crate) async fn stop(mut self) -> anyhow::Result<()> {
        self.ask(&Request::Stop, Duration::ZERO).await?;
        drop(self.requests);
        let ended = tokio::time::timeout(RESPONSE_TIMEOUT, self.child.wait()).await;
        ended.context("the node does not exit")??;
        Ok(())
    }
}
