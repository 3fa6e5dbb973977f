//! Measures an existing node's time to its ready line, and its memory when idle.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "an answer that was not asked for fails in one way, whichever it is"
)]

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail};
use tokio::time::Instant;

use super::Options;
use super::folder;
use super::full_node::FullNode;
use super::process::Process;
use super::protocol::{Load, Request, Response};
use super::report::StartReport;
use super::usage::resident_bytes;

/// The timeout for writing the messages.
const FILL_TIMEOUT: Duration = Duration::from_secs(900);
/// Clients that write them.
const FILL_CLIENTS: usize = 256;

/// Fills a folder, then starts a node on it as often as there are rounds.
///
/// # Errors
/// If a node does not start.
pub(crate) async fn measure(options: &Options) -> anyhow::Result<StartReport> {
    let data = folder::data(&options.folder);
    fill(options, &data).await?;
    let mut report = StartReport {
        messages: options.messages,
        idle_seconds: options.idle.as_secs(),
        whole_node: options.up.is_some(),
        ..StartReport::default()
    };
    for round in 1..=options.rounds.max(1) {
        let begun = Instant::now();
        let mut running = match &options.up {
            Some(up) => Running::FullNode(FullNode::start(up, &data, &[]).await?),
            None => {
                Running::Log(Box::new(Process::start(&options.node, &data, "one", None).await?))
            }
        };
        report.ready_millis.push(begun.elapsed().as_secs_f64() * 1e3);
        if round == options.rounds.max(1) {
            tokio::time::sleep(options.idle).await;
            report.resident_bytes = resident_bytes(running.id()?)?;
        }
        running.stop().await?;
    }
    std::fs::remove_dir_all(&data).with_context(|| data.display().to_string())?;
    Ok(report)
}

async fn fill(options: &Options, data: &Path) -> anyhow::Result<()> {
    let mut node = Process::start(&options.node, data, "one", None).await?;
    let load = Load {
        clients: FILL_CLIENTS,
        bytes: super::MESSAGE_BYTES,
        warm_millis: 0,
        run_millis: u64::try_from(FILL_TIMEOUT.as_millis())?,
        messages: options.messages,
    };
    match node.ask(&Request::Load(load), FILL_TIMEOUT).await? {
        Response::Load(loaded) if loaded.sent >= options.messages => node.stop().await,
        other => bail!("filling the folder: {other:?}"),
    }
}

enum Running {
    FullNode(FullNode),
    Log(Box<Process>),
}

impl Running {
    fn id(&self) -> anyhow::Result<u32> {
        match self {
            Self::FullNode(node) => node.id(),
            Self::Log(process) => process.id().context("node: has ended"),
        }
    }

    async fn stop(&mut self) -> anyhow::Result<()> {
        // A start after a kill is the harder case, since nothing was cleaned up before.
        match self {
            Self::FullNode(node) => node.kill().await?,
            Self::Log(process) => process.kill().await?,
        }
        Ok(())
    }
}
