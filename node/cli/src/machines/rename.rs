//! `nexus machine rename`: gives this machine another name.

use nexus_contract::http::{ClusterView, Done, PATH_CLUSTER, PATH_NAME, RenameRequest};
use nexus_node_config::{Settings, value};
use serde_json::Value;

use crate::out::Out;
use crate::{Failure, LocalArgs};

const AFTER_HELP: &str = "\
Run this on the machine that you want to rename. Its permissions, tasks and agents stay as they are.
Tasks and schedules with --on OLD-NAME still run on it, until another machine takes that name.";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct RenameArgs {
    /// The new name
    #[arg(value_parser = value::member)]
    name: String,
    /// The new name, if the first argument is the old one
    #[arg(hide = true, value_parser = value::member)]
    second: Option<String>,
    #[command(flatten)]
    local: LocalArgs,
}

/// Refuses to rename another machine, whose settings may have its name.
async fn require_this_machine(local: &LocalArgs, old: &str, new: &str) -> Result<(), Failure> {
    let cluster: ClusterView = local.node()?.get(PATH_CLUSTER).await?;
    if cluster.node.eq_ignore_ascii_case(old) {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "this machine is {}, and can rename only itself: run `nexus machine rename {new}` on {old}",
        cluster.node
    )))
}

pub(super) async fn run(args: RenameArgs, out: &mut Out) -> Result<(), Failure> {
    let RenameArgs { name, second, local } = args;
    let name = match second {
        Some(new) => {
            require_this_machine(&local, &name, &new).await?;
            new
        }
        None => name,
    };

    let request = RenameRequest { name: name.clone() };
    let renamed = local.node()?.post(PATH_NAME, &request).await;
    let done: Done = renamed?;
    super::show(&done, out);
    if local.given_endpoint().is_some() {
        return Ok(());
    }

    // A name in the settings or in a flag would return at the next start.
    let folder = local.folder()?;
    let path = folder.settings();
    if Settings::read(&path).map_err(anyhow::Error::new)?.name.is_some() {
        Settings::change(&path, &[("name", Value::from(name))]).map_err(anyhow::Error::new)?;
    }
    let flags = folder.holder().and_then(|holder| holder.flag_settings);
    if flags.is_some_and(|flags| flags.contains_key("name")) {
        out.warning("the node was started with --name: change or drop that for its next start");
    }
    Ok(())
}
