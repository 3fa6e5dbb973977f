//! `nexus git-service`: the hidden command that git starts for the remote `nexus`.
//!
//! It finds the node only through its arguments: a user's `NEXUS_ROOT` or `NEXUS_ENDPOINT` may name
//! another node. Standard input and output belong to git's protocol.

use std::io;
use std::path::PathBuf;

use anyhow::Context as _;
use nexus_adapter::{ClientError, EndpointSource, LocalNode};
use nexus_agents::repos::remote::{Push, RefUpdate, Remote};
use nexus_contract::ApiError;
use nexus_contract::http::Done;
use nexus_contract::repos::PushRequest;
use nexus_rt::{boxed, disk, error_chain};
use serde_json::json;

use super::{path_of, transfer};
use crate::out::Out;
use crate::{Exit, Failure};

/// The maximum number of refs in one push. Each is a request to the cluster.
const REFS_MAX: usize = 32;
/// The usable disk space below which a push gets a warning.
const LOW_SPACE_BYTES: u64 = 1 << 30;

/// Arguments of `nexus git-service`.
#[derive(Debug, clap::Args)]
pub struct GitServiceArgs {
    /// The data folder
    data: PathBuf,
    /// The git service to run
    service: Service,
    /// The bare repository in the data folder
    replica: PathBuf,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Service {
    UploadPack,
    ReceivePack,
    ProcReceive,
}

/// Runs the command. For a fetch or a push, git's own program then replaces this process.
///
/// # Errors
/// If a push is impossible, or git cannot be started.
#[boxed]
pub async fn run(args: GitServiceArgs, out: &mut Out) -> Result<Exit, Failure> {
    let remote = Remote::new(&args.replica).map_err(anyhow::Error::new)?;
    // Between an installation and the restart, git runs the new binary for the old node's tasks.
    let node = LocalNode::new(EndpointSource::folder(args.data)).of_any_version();
    let not_started = match args.service {
        Service::UploadPack => {
            prepare_fetch(&node, &remote, out).await;
            remote.exec_upload_pack()
        }
        Service::ReceivePack => {
            sync(&node, &remote, out)
                .await
                .map_err(|error| explain(error, &remote, "nothing was pushed"))?;
            let bytes_max = remote.push_bytes_max().context("nothing was pushed")?;
            // git's own refusal of a larger pack does not name the disk.
            if let Some(bytes) = bytes_max.filter(|bytes| *bytes < LOW_SPACE_BYTES) {
                out.warning(&format!(
                    "the disk of the data folder has room for {} MiB: free some space for a larger \
                     push",
                    bytes >> 20
                ));
            }
            remote.exec_receive_pack(bytes_max)
        }
        Service::ProcReceive => return move_refs(&node, &remote, out).await,
    };
    Err(anyhow::Error::new(not_started).into())
}

/// Brings the replica up to date, as far as that is possible.
async fn prepare_fetch(node: &LocalNode, remote: &Remote, out: &mut Out) {
    if let Err(error) = sync(node, remote, out).await {
        let error = explain(error, remote, "using this machine's copy, which may be outdated");
        out.warning(&error.to_string());
    }
    // git starts this command in the clone that fetches.
    if let Err(error) = remote.share_lfs_with(".".as_ref()) {
        out.warning(&format!("cannot copy Git LFS content: {}", error_chain(&error)));
    }
}

async fn sync(node: &LocalNode, remote: &Remote, out: &mut Out) -> Result<(), ClientError> {
    let path = format!("{}/sync", path_of(remote.repo()));
    let request = async { transfer::patient(node).post::<_, Done>(&path, &json!({})).await };
    transfer::follow(node, out, request).await.map(drop)
}

/// Adds the consequence of a failed sync to its error.
fn explain(mut error: ClientError, remote: &Remote, consequence: &str) -> ApiError {
    match &mut error {
        ClientError::Refused(refusal) => {
            return refusal.wrap(format!("{refusal}; {consequence}{}", full_disk_note(remote)));
        }
        // A sync changes nothing in the cluster.
        ClientError::NotReachable { maybe_executed, .. } => *maybe_executed = false,
    }
    error.into_api_error_with(consequence, None)
}

/// Returns a sentence to append to an error if the replica's disk is full. git omits that cause
/// when it cannot write a ref.
fn full_disk_note(remote: &Remote) -> &'static str {
    let is_full = disk::check_space(remote.folder(), 0).is_err();
    if is_full { ". The disk of the data folder is full: free some space" } else { "" }
}

/// Hands each pushed ref to the node, and tells git the outcomes.
async fn move_refs(node: &LocalNode, remote: &Remote, out: &mut Out) -> Result<Exit, Failure> {
    let push = Push::read(&mut io::stdin(), &mut io::stdout()).context("cannot read the push")?;
    let count = push.updates.len();
    let mut outcomes = Vec::new();
    for update in &push.updates {
        outcomes.push(if count > REFS_MAX {
            Err(format!(
                "more than {REFS_MAX} refs: nexus takes only the target branch and task branches"
            ))
        } else if push.is_atomic && count > 1 {
            Err("nexus moves one branch at a time: push without --atomic".to_owned())
        } else {
            move_ref(node, remote, update, out).await
        });
    }
    push.report(&outcomes, &mut io::stdout()).context("cannot answer git")?;
    Ok(Exit::Done)
}

async fn move_ref(
    node: &LocalNode,
    remote: &Remote,
    RefUpdate { name, from, to }: &RefUpdate,
    out: &mut Out,
) -> Result<(), String> {
    let Ok(name) = str::from_utf8(name) else {
        return Err("the name is not UTF-8: push the target branch or a task's branch".to_owned());
    };
    let path = format!("{}/push", path_of(remote.repo()));
    let body = PushRequest {
        name: name.to_owned(),
        from: from.clone().map(String::from),
        to: to.clone().map(String::from),
    };
    let request = async { transfer::patient(node).post::<_, Done>(&path, &body).await };
    let result = transfer::follow(node, out, request).await;
    result
        .map(drop)
        .map_err(|error| format!("{}{}", error.into_api_error(None), full_disk_note(remote)))
}
