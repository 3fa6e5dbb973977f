//! Measures an existing node's time to its ready line, and its memory when idle.

use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use futures::future::try_join_all;
use tokio::time::Instant;

use super::report::StartReport;
use super::{Options, folder};
use crate::harness::client::Writer;
use crate::harness::driver::Call as _;
use crate::harness::full_node::FullNode;
use crate::harness::usage::resident_bytes;

/// The timeout for writing the messages.
const FILL_TIMEOUT: Duration = Duration::from_secs(900);
/// Clients that write them.
const FILL_CLIENTS: usize = 256;

/// Fills a folder, then starts a node on it as often as there are rounds.
///
/// # Errors
/// If a node does not start.
pub(crate) async fn measure(options: &Options) -> anyhow::Result<StartReport> {
    let data = folder::data(&options.folder).join("one");
    fill(options, &data).await?;
    let mut report = StartReport {
        messages: options.messages,
        idle_seconds: options.idle.as_secs(),
        whole_node: true,
        ..StartReport::default()
    };
    for round in 1..=options.rounds.max(1) {
        let begun = Instant::now();
        let mut running = FullNode::start(&options.up, &data, &[]).await?;
        report.ready_millis.push(begun.elapsed().as_secs_f64() * 1e3);
        if round == options.rounds.max(1) {
            tokio::time::sleep(options.idle).await;
            report.resident_bytes = resident_bytes(running.id()?)?;
        }
        // A start after a kill is the harder case, since nothing was cleaned up before.
        running.kill().await?;
    }
    folder::remove_data(&options.folder).await?;
    Ok(report)
}

async fn fill(options: &Options, data: &Path) -> anyhow::Result<()> {
    let mut node = FullNode::new(&options.up, data, &[]).await?;
    let messages_each = options.messages.div_ceil(u64::try_from(FILL_CLIENTS)?);
    let clients = Writer::connect(&node.caller(data)?, 0..FILL_CLIENTS).await?;
    let writes = try_join_all(clients.into_iter().map(|mut client| async move {
        for _ in 0..messages_each {
            client.call().await?;
        }
        anyhow::Ok(())
    }));
    tokio::time::timeout(FILL_TIMEOUT, writes)
        .await
        .context("cannot write the messages in time")??;
    node.kill().await
}
