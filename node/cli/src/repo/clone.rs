//! `nexus repo clone`: has the node fetch a repository, clones that copy, and adds the clone.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use nexus_agents::repos::remote::Remote;
use nexus_contract::repos::{AddRequest, Added, CloneSource};
use nexus_node_format::tasks::short_commit;
use serde_json::json;

use super::{add, parse_name, path_of, transfer};
use crate::Failure;
use crate::out::Out;
use crate::person::CallerArgs;

#[derive(Debug, clap::Args)]
pub(super) struct CloneArgs {
    /// The repository's name
    #[arg(value_name = "NAME", value_parser = parse_name)]
    repository: String,
    /// The folder to create [default: the repository's name]
    #[arg(value_name = "DIR")]
    folder: Option<PathBuf>,
}

pub(super) async fn run(
    args: CloneArgs,
    caller: &CallerArgs,
    out: &mut Out,
) -> Result<(), Failure> {
    let folder = add::absolute(args.folder.as_deref().unwrap_or(Path::new(&args.repository)))?;
    check_is_free(&folder)?;
    let node = caller.local.node()?;
    let path = format!("{}/clone", path_of(&args.repository));
    let request = async { transfer::patient(&node).post(&path, &json!({})).await };
    let CloneSource { repository, replica, is_idle, has_clone } =
        transfer::follow(&node, out, request).await?;
    Remote::new(Path::new(&replica))
        .and_then(|remote| remote.clone_to(Path::new(&folder), &repository.branch, is_idle))
        .map_err(anyhow::Error::new)?;
    let added = if has_clone {
        Added { repository, ..Added::default() }
    } else {
        let is_holder = repository.machines.iter().any(|machine| machine.is_local);
        let request = AddRequest {
            by: caller.by(),
            folder: folder.clone(),
            name: Some(repository.name),
            branch: Some(repository.branch),
            // A machine that replaces a lost clone keeps its agents.
            max_agents: (!is_holder).then_some(0),
            environment: Some(super::sandbox::SandboxArgs::default().request()?),
            ..AddRequest::default()
        };
        add::send(&node, &request, out).await.inspect_err(|_| {
            out.warning(&format!(
                "the clone is complete, but was not added: run `nexus repo add` in {folder}"
            ));
        })?
    };
    add::warn_of_incomplete_clone(Path::new(&folder), out);
    if out.is_json() {
        out.value(&added);
        return Ok(());
    }
    let name = &added.repository.name;
    let head = short_commit(&added.repository.head);
    out.line(&format!("Cloned {name} at {head} into {folder}"));
    if !has_clone {
        add::show(&added, add::has_colleagues(&node).await, out);
    }
    Ok(())
}

/// Refuses a folder that git would refuse, before the history is fetched.
fn check_is_free(folder: &str) -> Result<(), Failure> {
    let is_free = match std::fs::read_dir(folder) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) if error.kind() == ErrorKind::NotFound => true,
        Err(error) => Err(error).with_context(|| format!("cannot clone into {folder}"))?,
    };
    if is_free {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "{folder} is not empty: name another folder, or run `nexus repo add` in it if it is a clone"
    )))
}
