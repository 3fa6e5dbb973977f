//! The person who owns this machine, and the callers that it may act as.

use std::time::Duration;

use nexus_contract::browsers::PERSON;
use nexus_contract::{ApiError, CallerId as _};
use nexus_domain::command::ClusterCommand;
use nexus_domain::{Actor, Command, NodeId, cluster, senders};
use nexus_raft::{Cluster, Hint, ProposeError, Request};
use nexus_rt::{CancellationToken, boxed};

use crate::{Context, errors};

/// The delay before a failed claim is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The time for which a join waits to catch up, and again for its owner to be recorded.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the id of this machine's owner, or before that is recorded, of its account's person.
pub fn id(context: &Context) -> String {
    recorded(context, context.cluster.node())
        .unwrap_or_else(|| format!("{PERSON}{}", nexus_node_config::owner::person(&context.data)))
}

/// Returns the id of a machine's owner, if the log has one.
pub fn recorded(context: &Context, node: NodeId) -> Option<String> {
    context.cluster.read_local(|view| cluster::owner_of(view, node)).ok().flatten()
}

/// Checks that this machine may act and read as a caller. The log checks each write again, but a
/// read makes no entry.
///
/// # Errors
/// If the caller belongs to another owner, or the local state cannot be read.
pub fn check_caller(cluster: &Cluster, id: &str) -> Result<(), ApiError> {
    check_caller_on(cluster, cluster.node(), id)
}

/// Checks that a machine may act and read as a caller.
///
/// # Errors
/// If the caller belongs to another owner, or the local state cannot be read.
pub fn check_caller_on(cluster: &Cluster, node: NodeId, id: &str) -> Result<(), ApiError> {
    let refusal = cluster.read_local(|view| senders::refuse_caller(view, node, id));
    match refusal.map_err(errors::read_failed)? {
        Some(refusal) => Err(errors::write_failed("nexus", ProposeError::Rejected(refusal))),
        None => Ok(()),
    }
}

/// Returns a person if this machine may act as them, or else its owner.
pub fn own_or_owner(context: &Context, person: String) -> String {
    if check_caller(&context.cluster, &person).is_ok() { person } else { id(context) }
}

/// Asks for a person as the owner of a machine, or confirms that machine's request. A taken name
/// needs confirmation, so the owner may be unchanged afterwards.
///
/// # Errors
/// If that machine has not agreed, the name is not this owner's to give, or no quorum answers.
#[boxed]
pub async fn set(context: &Context, node: NodeId, person: String) -> Result<(), ApiError> {
    propose(context, ClusterCommand::SetOwner { node, person }).await?;
    save(context)
}

/// Waits briefly until a machine that has just joined knows its owner, and returns their name.
#[boxed]
pub async fn wait_after_join(context: &Context) -> Option<String> {
    context.cluster.ready(JOIN_TIMEOUT).await;
    tokio::time::timeout(JOIN_TIMEOUT, claim(context)).await.ok()?.ok()?;
    let owner = recorded(context, context.cluster.node())?;
    owner.caller_kind().person().map(str::to_owned)
}

/// Claims an owner, and keeps the data folder's copy current.
#[boxed]
pub async fn follow(context: Context, token: CancellationToken) {
    let work = async {
        let mut members = context.cluster.members_changed();
        let mut hints = context.cluster.background_hints();
        loop {
            members.mark_unchanged();
            if let Err(error) = claim(&context).await {
                tracing::debug!(%error, "the owner of this machine is not recorded yet");
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            if recorded(&context, context.cluster.node()).is_none() {
                // Only this machine's admission can change that.
                let _any_change: Result<Hint, _> = hints.recv().await;
            } else if members.changed().await.is_err() {
                return;
            }
        }
    };
    token.run_until_cancelled(work).await;
}

/// Records this machine's first owner, unless it has one.
pub(crate) async fn claim(context: &Context) -> Result<(), ApiError> {
    let is_due = context.cluster.read_local(|view| {
        let member = cluster::member(view, context.cluster.node())?;
        Ok(member.is_some_and(|member| member.owner.is_none()))
    });
    if is_due.map_err(errors::read_failed)? {
        propose(context, ClusterCommand::ClaimOwner { person: id(context) }).await?;
    }
    save(context)
}

async fn propose(context: &Context, command: ClusterCommand) -> Result<(), ApiError> {
    let request = Request { actor: Actor::Node, id: None, command: Command::Cluster(command) };
    let written = context.cluster.propose(request).await;
    written.map(drop).map_err(|error| errors::write_failed("nexus machine owner", error))
}

/// Copies the recorded owner to the data folder.
fn save(context: &Context) -> Result<(), ApiError> {
    let owner = recorded(context, context.cluster.node());
    let Some(name) = owner.as_deref().and_then(|id| id.caller_kind().person()) else {
        return Ok(());
    };
    nexus_node_config::owner::save(&context.data, name).map_err(ApiError::internal)
}
