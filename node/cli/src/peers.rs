//! `nexus peers`: lists the agents and people on all machines. It needs no identity.

use std::collections::BTreeMap;
use std::path::Path;

use nexus_adapter::LocalNode;
use nexus_contract::Tool as _;
use nexus_contract::conversations::{NEEDS_APPROVAL, Peers, PeersOutput, Profile, Status};
use nexus_contract::http::{PATH_PEERS, ToolCall};
use nexus_node_format::names::{shown_name, token_of};
use nexus_rt::boxed;
use nexus_vendors::install::known_folders;
use serde_json::{Map, Value, json};

use crate::out::{Out, age_cell};
use crate::{Exit, Failure, LocalArgs, call};

const AFTER_HELP: &str = "\
Statuses:
  working          is busy, and sees a message at its next step
  waiting for you  needs an approval or an answer: see `nexus inbox`
  listening        is waiting, and reacts to a message at once
  idle             sees a message at its next prompt
  asleep           sees a message when its machine wakes
  offline          has ended, or its machine is down

An offline agent gets messages when it resumes. Address it by its id, which
`nexus peers --all` shows.";

/// Arguments of `nexus peers`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct PeersArgs {
    #[command(flatten)]
    local: LocalArgs,
    /// Also list those that went offline in the last 24 hours
    #[arg(long)]
    all: bool,
    /// Also show ids
    #[arg(long, short)]
    verbose: bool,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Lists the agents and people.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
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
            out.line("No agents yet.");
            out.hint(if is_installed() {
                "start Claude Code or Codex and type a prompt, and the agent appears here"
            } else {
                "connect your coding agents with `nexus setup`"
            });
        } else {
            out.line("No agent is online.");
            out.hint(&format!("{offline} went offline in the last 24 hours: `nexus peers --all`"));
        }
    } else {
        // An agent that is offline can only be addressed by its id.
        let with_id = args.verbose || args.all;
        let mut header = vec!["NAME", "STATUS", "CLIENT", "MACHINE", "ACTIVE", "TITLE", "NOTE"];
        header.extend(with_id.then_some("ID"));
        let rows =
            answer.peers.iter().map(|peer| row(peer, is_blocked(&result, &peer.id), with_id));
        out.table(&header, rows.collect());
    }
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

/// The names of the agents and people that were online in the last 24 hours, by id.
#[derive(Debug)]
pub(crate) struct Names(BTreeMap<String, String>);

impl Names {
    /// Asks the node for the names.
    pub(crate) async fn load(node: &LocalNode) -> Result<Self, Failure> {
        let peers = read(&query(node, true).await?)?.peers;
        Ok(Self(
            peers.into_iter().map(|peer| (peer.id, peer.address.unwrap_or(peer.name))).collect(),
        ))
    }

    /// Returns the name to show for an id.
    pub(crate) fn of<'a>(&'a self, id: &'a str) -> &'a str {
        shown_name(id, self.0.get(id).map_or("", String::as_str))
    }
}

/// Returns those of `ids` that wait for an approval.
pub(crate) async fn needing_approval<'a>(
    node: &LocalNode,
    ids: &'a [String],
) -> Result<Vec<&'a String>, Failure> {
    let result = query(node, false).await?;
    Ok(ids.iter().filter(|id| is_blocked(&result, id)).collect())
}

/// Returns whether the node's answer says that an agent waits for an approval.
fn is_blocked(answer: &Map<String, Value>, id: &str) -> bool {
    let ids = answer.get(NEEDS_APPROVAL).and_then(Value::as_array);
    ids.is_some_and(|ids| ids.iter().any(|it| it.as_str() == Some(id)))
}

/// Returns whether this user has connected a client.
fn is_installed() -> bool {
    let noted =
        |home: &Path| nexus_vendors::all().any(|vendor| !known_folders(vendor, home).is_empty());
    nexus_node_config::home().is_ok_and(|home| noted(&home))
}

async fn query(node: &LocalNode, offline_too: bool) -> Result<Map<String, Value>, Failure> {
    if node.source().remote.is_some() {
        let args = json!({"includeOffline": offline_too});
        let call = ToolCall { tool: Peers::NAME.to_owned(), args, ..ToolCall::default() };
        return Ok(node.call(&call).await?);
    }
    Ok(node.get(&format!("{PATH_PEERS}?includeOffline={offline_too}")).await?)
}

fn read(answer: &Map<String, Value>) -> Result<PeersOutput, Failure> {
    let read = serde_json::from_value(Value::Object(answer.clone()));
    let unreadable =
        |error| anyhow::Error::new(error).context("cannot read the node's response").into();
    read.map_err(unreadable)
}

fn row(peer: &Profile, needs_approval: bool, with_id: bool) -> Vec<String> {
    let status = match peer.status {
        Status::Working | Status::Idle | Status::Listening if needs_approval => "waiting for you",
        Status::Working => "working",
        Status::Idle => "idle",
        Status::Listening => "listening",
        Status::Asleep => "asleep",
        Status::Offline => "offline",
    };
    // A token's agent may run anywhere, and only connects through this machine.
    let machine = match token_of(&peer.id) {
        Some(_) => format!("token, via {}", peer.node),
        None => peer.node.clone(),
    };
    let mut row = vec![
        peer.shown_address().to_owned(),
        status.to_owned(),
        peer.client.as_str().to_owned(),
        machine,
        age_cell(&peer.last_active_at),
        peer.title.clone(),
        peer.note.clone(),
    ];
    row.extend(with_id.then(|| peer.id.clone()));
    row
}
