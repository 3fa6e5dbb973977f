//! `nexus leave`: takes this machine out of its cluster, and lets it continue alone.

use std::path::PathBuf;
use std::time::Duration;

use nexus_contract::http::{ClusterView, Done, PATH_CLUSTER, PATH_LEAVE};
use nexus_node_config::{Folder, Settings};
use nexus_node_format::time::file_timestamp;
use nexus_rt::{Clock as _, SystemClock, boxed};
use serde_json::{Value, json};

use crate::out::Out;
use crate::pause::Pause;
use crate::{Exit, Failure, LocalArgs, prompt};

/// Longer than the node's own waits, so that its account of a failure arrives.
const TIMEOUT: Duration = Duration::from_secs(90);

const AFTER_HELP: &str = "\
The other machines get this one's vote and its tasks, and keep all shared data. This machine then
continues as a new cluster of its own. Its old data is kept next to its data folder.

To remove another machine, use `nexus machine remove`.";

/// Arguments of `nexus leave`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct LeaveArgs {
    /// Data folder [default on Linux: ~/.local/share/n2n-nexus]
    #[arg(long, value_name = "DIR", env = "NEXUS_ROOT")]
    data: Option<PathBuf>,
    /// Do not ask for confirmation in a terminal
    #[arg(short, long)]
    yes: bool,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Runs the command. It can be repeated after any failure.
///
/// # Errors
/// If the node is unreachable, or the other machines could not continue.
#[boxed]
pub async fn run(args: LeaveArgs, out: &mut Out) -> Result<Exit, Failure> {
    let folder = Folder::find(args.data.as_deref())?;
    let node = LocalArgs::of(&folder).node()?.with_timeout(TIMEOUT);
    let cluster: ClusterView = node.get(PATH_CLUSTER).await?;
    let has_others = cluster.members.len() > 1;
    if has_others && !args.yes && prompt::is_interactive(out) {
        let question =
            format!("Take {} out of its cluster? Returning needs an invite.", cluster.node);
        if !prompt::confirm(&question, false, out)? {
            out.line("Nothing was changed.");
            return Ok(Exit::Failed);
        }
    }

    let left: Done = node.post(PATH_LEAVE, &json!({})).await?;

    let pause = Pause::begin(&folder).await?;
    let aside = set_data_aside(&folder)?;
    let name = cluster.members.iter().find(|member| member.name == cluster.node);
    resume(pause, &folder, name.map(|member| member.name.as_str())).await?;

    let message = format!(
        "{} Its node now runs alone, and its old data is kept in {}.",
        left.message,
        aside.display()
    );
    if out.is_json() {
        out.value(&json!({"ok": true, "message": message, "oldData": aside}));
    } else {
        out.line(&message);
    }
    Ok(Exit::Done)
}

/// Starts the node under its earlier name, instead of the host name. The setting lasts only for
/// this start, or it would undo every later rename.
async fn resume(pause: Pause, folder: &Folder, name: Option<&str>) -> Result<(), Failure> {
    let path = folder.settings();
    let Some(name) = name else { return pause.end().await };
    if Settings::read(&path).map_err(anyhow::Error::new)?.name.is_some() {
        return pause.end().await;
    }

    let set_name = |name| Settings::change(&path, &[("name", name)]).map_err(anyhow::Error::new);
    set_name(Value::from(name))?;
    let resumed = pause.end().await;
    set_name(Value::Null)?;
    resumed
}

/// Leaves an empty folder, in which the node creates a cluster. Returns the path of the old data.
fn set_data_aside(folder: &Folder) -> Result<PathBuf, Failure> {
    let now = SystemClock.wall_millis();
    let _lock = folder.lock(now)?;
    let aside = folder.set_aside("leave", &file_timestamp(now))?;

    let forgotten = [("clusterId", Value::Null), ("lan", Value::Null)];
    Settings::change(&folder.settings(), &forgotten).map_err(anyhow::Error::new)?;
    Ok(aside)
}
