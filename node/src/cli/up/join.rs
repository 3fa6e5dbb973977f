//! `nexus join`, and `nexus up --join CODE --discard` while a node runs in the folder.
//!
//! This process joins, so that its terminal shows the outcome. The node then continues in the new
//! cluster, or with its old data if the join has failed.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;

use nexus_discovery::Seed;
use nexus_node_cli::out::Out;
use nexus_node_cli::pause::Pause;
use nexus_node_cli::{Exit, Failure, detach};
use nexus_node_config::{Config, Flags, Folder, Holder, value};
use tokio_util::sync::CancellationToken;

use crate::app::{Signals, StopReason};

const AFTER_HELP: &str = "\
Run `nexus invite` on a machine of the cluster, and then the command that it prints here.

A running node or service continues in the new cluster. Otherwise a node starts in the background.
This machine's earlier data is kept next to its data folder.";

/// Arguments of `nexus join`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct JoinArgs {
    /// The code from `nexus invite`
    code: String,
    /// Let your other machines control this machine's agents, and so run any command as you (needs
    /// a code from `nexus invite --mine`)
    #[arg(long)]
    mine: bool,
    /// Address of a machine in the cluster, for a VPN or a LAN without multicast (repeatable)
    #[arg(long = "seed", value_name = "HOST:PORT", env = "NEXUS_SEEDS", value_delimiter = ',')]
    seeds: Vec<Seed>,
    /// Set this machine's name [default: its current name, or the host name]
    #[arg(long, value_parser = value::node_name)]
    name: Option<String>,
    /// Also leave a cluster that has other machines
    #[arg(long)]
    discard: bool,
    /// Address of the API and the web UI, if no node is running [default: 127.0.0.1:5688]
    #[arg(long, value_name = "ADDR:PORT", value_parser = value::http)]
    http: Option<SocketAddr>,
    /// UDP address for other machines, if no node is running [default: port 5689]
    #[arg(long, value_name = "ADDR:PORT", value_parser = value::cluster)]
    cluster: Option<SocketAddr>,
    /// Do not announce this machine or search for others with multicast DNS
    #[arg(long)]
    no_mdns: bool,
    /// Data folder [default on Linux: ~/.local/share/n2n-nexus]
    #[arg(long, value_name = "DIR", env = "NEXUS_ROOT")]
    data: Option<PathBuf>,
}

/// `nexus join`.
pub(crate) async fn run(args: JoinArgs, out: &mut Out) -> Result<Exit, Failure> {
    let JoinArgs { code, mine, seeds, name, discard, http, cluster, no_mdns, data } = args;
    let folder = Folder::find(data.as_deref())?;
    let join = Some(code);
    let flags =
        Flags { name, http, cluster, join, seeds, no_mdns, discard, mine, ..Flags::default() };
    if let Some(holder) = folder.holder().filter(|holder| holder.http.is_some()) {
        return for_running_node(folder, &holder, (flags, true), out).await;
    }
    let mut up = vec![OsString::from("up"), "--data".into(), folder.path().into()];
    for (flag, address) in [("--http", http), ("--cluster", cluster)] {
        up.extend(address.map(|address| format!("{flag}={address}").into()));
    }
    up.extend(no_mdns.then(|| "--no-mdns".into()));
    let config = Config { is_attended: true, ..super::load(folder.clone(), flags)? };
    let exit = join_once(config, out).await?;
    if matches!(exit, Exit::Done) { detach::run_with(&folder, up, out).await } else { Ok(exit) }
}

/// Joins on behalf of the node that holds the folder.
pub(super) async fn for_running_node(
    folder: Folder,
    holder: &Holder,
    (mut flags, is_attended): (Flags, bool),
    out: &mut Out,
) -> Result<Exit, Failure> {
    holder.flag_settings.iter().for_each(|settings| flags.inherit(settings));
    let config = Config { is_attended, ..super::load(folder.clone(), flags)? };
    let pause = Pause::begin(&folder).await?;
    let joined = join_once(config, out).await;
    pause.end().await?;
    if matches!(joined, Ok(Exit::Done)) {
        out.line("The node runs in the invite's cluster.");
    }
    joined
}

/// Runs a node until it has joined. It keeps its name.
async fn join_once(mut config: Config, out: &mut Out) -> Result<Exit, Failure> {
    if !config.name_given
        && let Ok(summary) = nexus_raft::summarize_folder(config.folder.path()).await
    {
        config.name = summary.name;
    }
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
