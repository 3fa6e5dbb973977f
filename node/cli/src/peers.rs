//! `nexus peers`: lists the conversations on all machines. It only reads, so it needs no identity.

use std::path::Path;

use nexus_adapter::LocalNode;
use nexus_contract::conversations::{PeersOutput, Profile, Status};
use nexus_contract::http::PATH_PEERS;
use nexus_node_format::time::local_text;
use nexus_vendors::install::known_folders;
use serde_json::{Map, Value};

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, call};

/// Arguments of `nexus peers`.
#[derive(Debug, clap::Args)]
pub struct PeersArgs {
    #[command(flatten)]
    local: LocalArgs,
    /// Also show those that went offline in the last 24 hours
    #[arg(long)]
    all: bool,
    /// Print the answer as JSON
    #[arg(long)]
    pub json: bool,
}

/// Shows the conversations.
///
/// # Errors
/// If the node is unreachable or refuses the request.
pub async fn run(args: PeersArgs, out: &mut Out) -> Result<Exit, Failure> {
    let node = args.local.node()?;
    let result = query(&node, args.all).await?;
    if out.is_json() {
        out.value(&result);
        return Ok(Exit::Done);
    }
    let answer = read(&result)?;
    if answer.peers.is_empty() {
        let offline = if args.all { 0 } else { read(&query(&node, true).await?)?.peers.len() };
        if offline == 0 {
            out.line("no conversations");
            out.hint(if is_installed() {
                "conversations appear here by themselves: start one in a client of yours"
            } else {
                "connect Claude Code, Codex and Cursor: nexus install"
            });
        } else {
            out.line("no conversation is online");
            out.hint(&format!("{offline} went offline in the last 24 hours: nexus peers --all"));
        }
    } else {
        let rows = answer.peers.iter().map(row).collect();
        let header = ["NAME", "STATUS", "CLIENT", "NODE", "ACTIVE", "TITLE", "NOTE", "ID"];
        out.table(&header, rows);
    }
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

/// Returns whether this user has connected a client.
fn is_installed() -> bool {
    let noted =
        |home: &Path| nexus_vendors::all().any(|vendor| !known_folders(vendor, home).is_empty());
    nexus_node_config::home().is_ok_and(|home| noted(&home))
}

async fn query(node: &LocalNode, offline_too: bool) -> Result<Map<String, Value>, Failure> {
    Ok(node.get(&format!("{PATH_PEERS}?includeOffline={offline_too}")).await?)
}

fn read(answer: &Map<String, Value>) -> Result<PeersOutput, Failure> {
    let read = serde_json::from_value(Value::Object(answer.clone()));
    let unreadable =
        |error| anyhow::Error::new(error).context("the node's answer cannot be read").into();
    read.map_err(unreadable)
}

fn row(peer: &Profile) -> Vec<String> {
    let status = match peer.status {
        Status::Working => "working",
        Status::Idle => "idle",
        Status::Listening => "listening",
        Status::Asleep => "asleep",
        Status::Offline => "offline",
    };
    vec![
        peer.name.clone(),
        status.to_owned(),
        peer.client.as_str().to_owned(),
        peer.node.clone(),
        local_text(&peer.last_active_at),
        peer.title.clone(),
        peer.note.clone(),
        peer.id.clone(),
    ]
}
