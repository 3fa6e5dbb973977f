//! Address lookups for direct messages and the command line, and advice for a task whose agent is
//! not running.

use nexus_contract::agents::AgentKind;
use nexus_contract::conversations::Status;
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Hint};
use nexus_domain::conversations::{self, CallerRow};
use nexus_domain::tasks::{self, Stage, Task};
use nexus_domain::{Actor, Fault, NodeId, Read, Reply, cluster, people, requests, tokens};
use nexus_node_core::caller::Caller;
use nexus_node_core::machines::Machines;
use nexus_node_core::outbox::Address;
use nexus_node_core::{Call, Context, errors};
use nexus_node_format::join_names;

use crate::suggestions::offline_with_name;

/// The maximum number of addresses that the error for an ambiguous name lists.
const LISTED_MAX: usize = 20;

/// Returns the error for a name that may mean each of these addresses.
pub(super) fn ambiguous(field: &'static str, name: &str, addresses: &[&str]) -> ApiError {
    ApiError::of_field(ErrorCode::Conflict, field, format!("{name:?} is ambiguous"))
        .with_hint(Hint::text(format!("use {}", join_names(addresses, "or"))))
}

/// The caller who uses a name, and the machine through which it acts.
#[derive(Clone, Copy)]
pub(super) struct Origin<'a> {
    pub(super) caller: &'a Caller,
    pub(super) node: NodeId,
}

impl Origin<'_> {
    /// Like [`Self::prefer_own`], for the agents that have a name. The first is stored without a
    /// number.
    pub(super) fn prefer_own_holder(
        self,
        state: &dyn Read,
        name: &str,
        rows: &mut Vec<CallerRow>,
    ) -> Result<(), Fault> {
        let name = name.trim().trim_start_matches('@');
        self.prefer_own(state, rows, |row| row.name.eq_ignore_ascii_case(name))
    }

    /// Adds an offline agent of this machine's owner that had a bare name, if the name now means
    /// only a colleague's agent. The name then stays ambiguous, so no message goes astray.
    fn add_own_offline(
        self,
        state: &dyn Read,
        name: &str,
        rows: &mut Vec<CallerRow>,
    ) -> Result<(), Fault> {
        let name = name.trim().trim_start_matches('@');
        let has_name = |row: &CallerRow| {
            let base = row.name.rsplit_once('#').map_or(row.name.as_str(), |(base, _)| base);
            base.eq_ignore_ascii_case(name)
                && !people::is_person(&row.id)
                && tokens::token_of(&row.id).is_none()
                && conversations::workspace_task(row).is_none()
        };
        let [only] = rows.as_slice() else { return Ok(()) };
        if only.home == self.node || !has_name(only) {
            return Ok(());
        }
        let owner = cluster::owner_of(state, self.node)?;
        let is_own = |home: NodeId| -> Result<bool, Fault> {
            Ok(home == self.node || (owner.is_some() && cluster::owner_of(state, home)? == owner))
        };
        if is_own(only.home)? {
            return Ok(());
        }

        let machines = Machines::load(state)?;
        for row in conversations::peers(state, Some(0), usize::MAX)? {
            let is_offline = machines.status(&row) == Status::Offline;
            if is_offline && row.id != self.caller.id && has_name(&row) && is_own(row.home)? {
                rows.push(row);
                break;
            }
        }
        Ok(())
    }

    /// Drops the agents of colleagues, if the caller's person has exactly one of these agents, and
    /// that one came first. If a colleague's came first, the caller may still mean that one.
    fn prefer_own(
        self,
        state: &dyn Read,
        rows: &mut Vec<CallerRow>,
        is_first: impl Fn(&CallerRow) -> bool,
    ) -> Result<(), Fault> {
        if rows.len() < 2 {
            return Ok(());
        }
        let owner = cluster::owner_of(state, self.node)?;
        let Caller { id, cwd, .. } = self.caller;
        // Other people, and the agents of tokens and tasks, need not work for the machine's owner.
        let acts_for_owner = if people::is_person(id) {
            owner.as_ref() == Some(id)
        } else {
            tokens::token_of(id).is_none() && conversations::folder_task(cwd).is_none()
        };
        if !acts_for_owner {
            return Ok(());
        }

        let mut own = Vec::new();
        for row in rows.iter() {
            let has_owner = owner.is_some() && cluster::owner_of(state, row.home)? == owner;
            if row.home == self.node || has_owner {
                own.push(row.clone());
            }
        }
        let [only] = own.as_slice() else { return Ok(()) };
        if is_first(only) && tokens::token_of(&only.id).is_none() {
            *rows = own;
        }
        Ok(())
    }
}

/// Checks that the recipient of a direct message is unambiguous. Returns the id of the one open
/// agent of a client, such as `claude`, if nothing else has that name.
pub(super) fn check_recipient(
    context: &Context,
    call: &Call<'_>,
    to: &str,
) -> Result<Option<String>, ApiError> {
    if to.caller_kind().is_conversation() {
        return Ok(None);
    }
    let caller = call.require_caller()?;
    let sender = caller.id.as_str();
    let origin = Origin { caller, node: context.cluster.node() };
    let query = |view: &nexus_raft::View<'_>| {
        let mut named = conversations::candidates(view, to)?;
        named.retain(|row| row.id != sender);
        let client = match to.parse::<AgentKind>() {
            Ok(client) if named.is_empty() && offline_with_name(view, to)?.is_empty() => {
                Some(client)
            }
            Ok(_) | Err(_) => None,
        };

        // A retry gets the first answer, although agents may have come or gone since.
        if let Some(earlier) = earlier_recipient(context, view, call, sender)? {
            return Ok((client.map(|_| earlier), Vec::new()));
        }

        let Some(client) = client else {
            origin.prefer_own_holder(view, to, &mut named)?;
            origin.add_own_offline(view, to, &mut named)?;
            return Ok((None, namesake_addresses(view, to, &named)?));
        };
        let mut open = open_agents(view, client, sender)?;
        let oldest = open.iter().map(|row| row.registered_at).min();
        origin.prefer_own(view, &mut open, |row| Some(row.registered_at) == oldest)?;
        let shown = open.iter().map(|row| conversations::shown_address(view, row));
        let shown = shown.take(LISTED_MAX).collect::<Result<Vec<_>, Fault>>()?;
        Ok((open.into_iter().next().map(|row| row.id), shown))
    };

    let (id, addresses) = context.cluster.read_local(query).map_err(errors::read_failed)?;
    if addresses.len() < 2 {
        return Ok(id);
    }
    let mut addresses: Vec<&str> = addresses.iter().map(String::as_str).collect();
    addresses.sort_unstable();
    Err(ambiguous("to", to, &addresses))
}

/// Returns the recipient of the message that a call with this request id has queued or sent.
fn earlier_recipient(
    context: &Context,
    state: &dyn Read,
    call: &Call<'_>,
    sender: &str,
) -> Result<Option<String>, Fault> {
    let Some(id) = call.request_id else { return Ok(None) };
    if let Some(queued) = context.outbox.find_by_request_id(sender, id)
        && let Address::Conversation(to) = queued.post.to
    {
        return Ok(Some(to));
    }
    let actor = Actor::Caller(sender.to_owned());
    let id = nexus_raft::request_id(id);
    let reply = requests::reply(state, &actor, context.cluster.node(), &id)?;
    let Some(Reply::Sent { to, .. }) = reply else { return Ok(None) };
    Ok(Some(to))
}

/// Returns the addresses of the agents that have a name, unless lists show that name as the address
/// of one of them. They do so for the agents of a token, which have no machine of their own.
fn namesake_addresses(
    state: &dyn Read,
    name: &str,
    named: &[CallerRow],
) -> Result<Vec<String>, Fault> {
    // An offline agent has freed its name, so lists do not tell it apart from its namesake.
    let has_offline = named.iter().any(|row| row.status == nexus_domain::command::Status::Offline);
    let mut addresses = Vec::new();
    for row in named.iter().take(LISTED_MAX) {
        if !has_offline && conversations::shown_address(state, row)? == name {
            return Ok(Vec::new());
        }
        addresses.push(conversations::full_address(state, row)?);
    }
    Ok(addresses)
}

/// Returns the online agents of a client, apart from the sender and the agents of tasks.
fn open_agents(state: &dyn Read, client: AgentKind, sender: &str) -> Result<Vec<CallerRow>, Fault> {
    let machines = Machines::load(state)?;
    let mut rows = conversations::peers(state, None, usize::MAX)?;
    rows.retain(|row| {
        row.id.caller_kind().program() == Some(client.id())
            && row.id != sender
            && conversations::workspace_task(row).is_none()
            && machines.status(row) != Status::Offline
    });
    Ok(rows)
}

/// Returns the ids of the agents or people that have or had an address, the current one first.
///
/// # Errors
/// If the address is that of a task without an agent, or the local state cannot be read.
pub fn holders(context: &Context, address: &str) -> Result<Vec<String>, ApiError> {
    let read = context
        .cluster
        .read_local(|view| Ok((conversations::holders(view, address)?, task_at(view, address)?)));
    let (ids, task) = read.map_err(errors::read_failed)?;
    let Some(task) = task else { return Ok(ids) };
    if !ids.is_empty() {
        return Ok(ids);
    }
    // An agent without hooks has a session, although it never registers.
    let owner = task.workflow.as_ref().and_then(|work| work.owner.clone());
    owner.map(|id| vec![id]).ok_or_else(|| no_agent(&task))
}

/// Returns the task that an address names.
pub(super) fn task_at(state: &dyn Read, address: &str) -> Result<Option<Task>, Fault> {
    conversations::task_number(address).map_or(Ok(None), |id| tasks::task(state, id))
}

/// Returns the error for a task that has no agent to address.
pub(super) fn no_agent(task: &Task) -> ApiError {
    let text = format!("task {} has no agent that can receive messages", task.id);
    ApiError::new(ErrorCode::NotFound, text).with_hint(Hint::text(next_step(task)))
}

/// Describes when a task's agent gets a message, if its task is not in progress.
pub(super) fn delayed_delivery(
    state: &dyn Read,
    reader: &CallerRow,
) -> Result<Option<String>, Fault> {
    let Some(id) = conversations::workspace_task(reader) else { return Ok(None) };
    let stopped = tasks::task(state, id)?.filter(|task| task.stage() != Stage::InProgress);
    Ok(stopped
        .map(|task| format!("only when the agent of task {id} runs again: {}", next_step(&task))))
}

/// Returns the command with which a person gives instructions for a task in its current stage.
fn next_step(task: &Task) -> String {
    let id = task.id;
    if task.workflow.is_none() {
        return format!("to see the task, run `nexus task show {id}`");
    }
    match task.stage() {
        Stage::Review => format!("to resume the task, run `nexus task reply {id} TEXT`"),
        Stage::Escalated => {
            format!("to retry the task, run `nexus task reassign {id} --comment TEXT`")
        }
        Stage::Unconfirmed | Stage::Waiting | Stage::Ready | Stage::InProgress => {
            format!("to leave instructions, run `nexus task comment {id} TEXT`")
        }
        Stage::Merging | Stage::Done | Stage::Failed | Stage::Cancelled => {
            "work on the task has ended, so create a new one with `nexus task add TEXT`".to_owned()
        }
    }
}
