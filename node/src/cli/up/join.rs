//! `nexus join`, and `nexus up --join CODE --discard` while a node runs in the folder.
//!
//! A child of this process joins, so that this terminal shows the outcome. The node then continues
//! in the new cluster, or with its old data if the join has failed.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Stdio;

use nexus_discovery::Seed;
use nexus_node_cli::out::Out;
use nexus_node_cli::pause::Pause;
use nexus_node_cli::{Exit, Failure, detach};
use nexus_node_config::{Flags, Folder, Holder, value};

use super::join_process::Join;

const AFTER_HELP: &str = "\
Run `nexus invite` on a machine of the cluster, and then the command that it prints here.

A running node or service continues in the new cluster. Otherwise a node starts in the background.
This machine's earlier data is kept next to its data folder.";

/// The warning after a join that has succeeded. An error would make people use up another invite.
const NOT_RUNNING: &str = "this machine has joined, but its node is not running: check `nexus \
                           logs`, and start it with `nexus up --detach`";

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
    let join = Join { folder, flags, is_attended: true };
    match join.folder.holder().filter(|holder| holder.http.is_some()) {
        Some(holder) => for_running_node(join, &holder, out).await,
        None => and_start_node(join, out).await,
    }
}

/// Joins, and then starts a node in the background.
async fn and_start_node(join: Join, out: &mut Out) -> Result<Exit, Failure> {
    let exit = join.run(Stdio::null(), out).await?;
    if exit != Exit::Done {
        return Ok(exit);
    }

    let Join { folder, flags, .. } = join;
    let mut up = vec![OsString::from("up"), "--data".into(), folder.path().into()];
    for (flag, address) in [("--http", flags.http), ("--cluster", flags.cluster)] {
        up.extend(address.map(|address| format!("{flag}={address}").into()));
    }
    up.extend(flags.no_mdns.then(|| "--no-mdns".into()));
    if !matches!(detach::run_with(&folder, up, out).await, Ok(Exit::Done)) {
        out.warning(NOT_RUNNING);
    }
    Ok(Exit::Done)
}

/// Joins on behalf of the node that holds the folder.
pub(super) async fn for_running_node(
    mut join: Join,
    holder: &Holder,
    out: &mut Out,
) -> Result<Exit, Failure> {
    holder.flag_settings.iter().for_each(|settings| join.flags.inherit(settings));
    // A mistyped code must not interrupt the node.
    super::load(join.folder.clone(), join.flags.clone())?;

    let pause = Pause::begin(&join.folder).await?;
    let joined = join.run(pause.share()?.into(), out).await;
    let resumed = pause.end().await;
    if !matches!(joined, Ok(Exit::Done)) {
        return resumed.and(joined);
    }

    match resumed {
        Ok(()) => out.line("The node runs in the invite's cluster."),
        Err(_not_started) => out.warning(NOT_RUNNING),
    }
    Ok(Exit::Done)
}
