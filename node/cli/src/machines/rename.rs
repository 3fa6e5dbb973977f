//! `nexus machine rename`: gives this machine another name.

use nexus_contract::http::{Done, PATH_NAME, RenameRequest};
use nexus_node_config::{Settings, value};
use serde_json::Value;

use crate::out::Out;
use crate::{Failure, LocalArgs, hint_restart_if_outdated};

const AFTER_HELP: &str = "\
Run this on the machine that you want to rename. Its permissions, tasks and agents stay as they are.
A task or schedule that names the machine with --on needs `nexus task edit --on`.";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct RenameArgs {
    /// The new name
    #[arg(value_parser = value::member)]
    name: String,
    #[command(flatten)]
    local: LocalArgs,
}

pub(super) async fn run(args: RenameArgs, out: &mut Out) -> Result<(), Failure> {
    let RenameArgs { name, local } = args;
    let request = RenameRequest { name: name.clone() };
    let renamed = local.node()?.post(PATH_NAME, &request).await;
    let done: Done = renamed.map_err(hint_restart_if_outdated)?;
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
