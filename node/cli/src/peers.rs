//! `nexus peers`: lists the agents and people on all machines. It needs no identity.

use std::collections::BTreeMap;

use nexus_adapter::LocalNode;
use nexus_contract::Tool as _;
use nexus_contract::conversations::{NEEDS_APPROVAL, Peers, PeersOutput, Profile, Program};
use nexus_contract::directory::{AgentList, ListedAgent, PATH_DIRECTORY, State};
use nexus_contract::http::{PATH_PEERS, ToolCall};
use nexus_node_format::names::{shown_name, token_of};
use nexus_rt::boxed;
use nexus_vendors::install::is_connected;
use serde_json::{Map, Value, json};

use crate::out::{Out, age_cell};
use crate::person::PersonArgs;
use crate::{Exit, Failure, LocalArgs, call, percent_encoded};

const AFTER_HELP: &str = "\
Statuses:
  waiting for you  needs an approval or an answer: see `nexus inbox`
  working          is busy, and sees a message at its next step
  idle             is open, and has finished its turn
  asleep           sees a message when its machine wakes
  ended            has exited, or its machine is offline

The web UI's Agents page has the same list. People follow the agents.

An ended agent gets messages when it resumes. Address it by its id, which
`nexus peers --all` shows.";

/// Arguments of `nexus peers`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct PeersArgs {
    #[command(flatten)]
    local: LocalArgs,
    /// Also list ended agents, and people who are offline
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
    // An empty table gets a hint if there are ended agents.
    let mut result = query(&node, args.all || !out.is_json()).await?;
    // The directory asks every machine, which scripts that poll should not pay for.
    if out.is_json() && !args.verbose {
        out.value(&result);
        return Ok(Exit::Done);
    }
    let registered = read(&result)?.peers.into_iter().map(|peer| listed(peer, &result));
    let (people, mut agents): (Vec<_>, Vec<_>) = registered.partition(is_person);
    agents.sort_by_key(|agent| agent.state);
    let AgentList { mut agents, incomplete } = directory(&node, &args.local)
        .await?
        .unwrap_or(AgentList { agents, incomplete: Vec::new() });
    let has_agents = !agents.is_empty();
    let is_shown = |agent: &ListedAgent| args.all || agent.state != State::Ended;
    agents.retain(is_shown);
    if out.is_json() {
        result.insert("agents".to_owned(), json!(agents));
        out.value(&result);
        return Ok(Exit::Done);
    }
    agents.extend(people.into_iter().filter(is_shown));
    if !agents.is_empty() {
        // An ended or unregistered agent can only be addressed by its id.
        let has_only_id = |agent: &ListedAgent| !agent.is_registered && agent.needs.is_none();
        let with_id = args.verbose || args.all || agents.iter().any(has_only_id);
        let mut header = vec!["NAME", "STATUS", "CLIENT", "MACHINE", "ACTIVE", "TITLE", "NOTE"];
        header.extend(with_id.then_some("ID"));
        out.table(&header, agents.into_iter().map(|agent| row(agent, with_id)).collect());
    } else if has_agents {
        out.line("No agent is running.");
        out.hint("`nexus peers --all` lists the agents that have ended");
    } else {
        out.line("No agents yet.");
        out.hint(if is_installed() {
            "start Claude Code or Codex and type a prompt, and the agent appears here"
        } else {
            "connect your coding agents with `nexus setup`"
        });
    }
    if args.all && !incomplete.is_empty() {
        let machines = incomplete.join(", ");
        out.hint(&format!("sessions on {machines} may be missing: `nexus sessions` shows why"));
    }
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

/// Returns the list of the Agents page; `None` with an agent token.
async fn directory(node: &LocalNode, local: &LocalArgs) -> Result<Option<AgentList>, Failure> {
    if node.source().remote.is_some() {
        return Ok(None);
    }
    let path = format!("{PATH_DIRECTORY}?by={}", percent_encoded(&PersonArgs::default().id(local)));
    Ok(Some(node.get(&path).await?))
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
    let Ok(home) = nexus_node_config::home() else { return false };
    nexus_vendors::all().any(|vendor| is_connected(vendor, &home))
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

/// Describes an agent or a person from the registration alone.
fn listed(peer: Profile, answer: &Map<String, Value>) -> ListedAgent {
    let state = State::from(peer.status);
    let is_waiting = state <= State::Idle && is_blocked(answer, &peer.id);
    ListedAgent {
        name: peer.shown_address().to_owned(),
        id: peer.id,
        kind: peer.client.as_str().to_owned(),
        state: if is_waiting { State::Waiting } else { state },
        is_registered: true,
        machine: peer.node,
        title: if peer.note.is_empty() { peer.title } else { peer.note },
        last_active_at: peer.last_active_at,
        needs: None,
    }
}

fn is_person(listed: &ListedAgent) -> bool {
    listed.kind == Program::Person.as_str()
}

fn row(agent: ListedAgent, with_id: bool) -> Vec<String> {
    let status = match (is_person(&agent), agent.state <= State::Idle) {
        (true, true) => "online",
        (true, false) => "offline",
        (false, _) => agent.state.label(),
    };
    // A token's agent may run anywhere, and only connects through this machine.
    let machine = match token_of(&agent.id) {
        Some(_) => format!("token, via {}", agent.machine),
        None => agent.machine,
    };
    let note = match agent.needs {
        Some(step) => format!("gets no messages yet: {step}"),
        None if agent.is_registered => String::new(),
        None => "gets no messages".to_owned(),
    };
    let mut row = vec![
        agent.name,
        status.to_owned(),
        agent.kind,
        machine,
        age_cell(&agent.last_active_at),
        agent.title,
        note,
    ];
    row.extend(with_id.then_some(agent.id));
    row
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statuses_of_an_older_node_are_shown_as_the_web_uis_states() {
        let answer = Map::from_iter([(NEEDS_APPROVAL.to_owned(), json!(["codex:blocked"]))]);
        for (id, status, expected) in [
            ("codex:a", "listening", "idle"),
            ("codex:a", "asleep", "asleep"),
            ("codex:blocked", "working", "waiting for you"),
            ("codex:blocked", "offline", "ended"),
            ("person:ann", "idle", "online"),
            ("person:ann", "offline", "offline"),
        ] {
            let peer = json!({
                "id": id, "name": "a", "title": "", "client": Program::of(id), "node": "desk",
                "cwd": "", "note": "", "status": status, "lastActiveAt": "",
            });
            let agent = listed(serde_json::from_value(peer).unwrap(), &answer);
            assert_eq!(row(agent, false)[1], expected, "{id} {status}");
        }
    }
}
