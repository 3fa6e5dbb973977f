//! `nexus up --join CODE --discard` while a node runs in the folder.
//!
//! This process joins, so that its terminal shows the outcome. The node then continues in the new
//! cluster, or with its old data if the join has failed.

use nexus_node_cli::out::Out;
use nexus_node_cli::pause::Pause;
use nexus_node_cli::{Exit, Failure};
use nexus_node_config::{Config, Flags, Folder, Holder};
use tokio_util::sync::CancellationToken;

use crate::app::{Signals, StopReason};

/// Joins on behalf of the node that holds the folder.
pub(super) async fn run(
    folder: Folder,
    holder: &Holder,
    mut flags: Flags,
    out: &mut Out,
) -> Result<Exit, Failure> {
    holder.flag_settings.iter().for_each(|settings| flags.inherit(settings));
    let mut config = super::load(folder.clone(), flags)?;
    let pause = Pause::begin(&folder).await?;
    if !config.name_given
        && let Ok(summary) = nexus_raft::summarize_folder(folder.path()).await
    {
        config.name = summary.name;
    }
    let joined = join(config, out).await;
    pause.end().await?;
    if matches!(joined, Ok(Exit::Done)) {
        out.line("The node runs in the invite's cluster.");
    }
    joined
}

/// Runs a node until it has joined.
async fn join(config: Config, out: &mut Out) -> Result<Exit, Failure> {
    nexus_rt::secrets::Store::of(config.folder.path()).activate();
    let (stop, mut signals) = (CancellationToken::new(), Signals::listen());
    let running = match super::start(config, &stop, &mut signals, out).await? {
        Ok(running) => running,
        Err(exit) => return Ok(exit),
    };
    running.finish_join(out).await;
    stop.cancel();
    match running.wait(&mut signals).await {
        StopReason::Requested | StopReason::Restart => Ok(Exit::Done),
        StopReason::Fatal(message) => Err(anyhow::anyhow!(message).into()),
    }
}
