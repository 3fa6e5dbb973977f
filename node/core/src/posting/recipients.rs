//! Resolves the recipients of queued messages, without a quorum.

use nexus_contract::CallerId as _;
use nexus_domain::conversations::{self, CallerRow, caller_row};
use nexus_domain::{Fault, cluster, mail, meetings, people};
use nexus_raft::View;

use crate::context::Context;
use crate::outbox::Address;

/// Returns the address under which to queue a message, and the reader who may get it from the
/// outbox. Returns `None` if the message cannot be queued.
pub(super) fn resolve_for_queue(
    context: &Context,
    view: &View<'_>,
    sender: &str,
    to: &Address,
) -> Result<Option<(Address, Option<String>)>, Fault> {
    // A removed machine could never send the message.
    if cluster::member(view, context.cluster.node())?.is_none() {
        return Ok(None);
    }

    let unregistered = || {
        matches!(to, Address::Conversation(id) if is_active_here(context, id)).then(|| to.clone())
    };
    let Some(address) = recipient(view, sender, to)?.or_else(unregistered) else { return Ok(None) };

    let reader = match &address {
        Address::Conversation(id) => Some(id.clone()),
        Address::Answer(id) => {
            let envelope = mail::message(view, sender, *id)?.map(|message| message.envelope);
            envelope.filter(|it| it.subject.is_none()).map(|it| it.from)
        }
        Address::Global | Address::Meeting(_) | Address::Default => None,
    };

    // Deliver locally only what the log would accept: it refuses messages to oneself, and to an
    // instance that is not a peer. Bus agents poll only the log.
    let is_peer = reader.as_ref().map_or(Ok(false), |id| conversations::is_peer(view, id))?;
    let can_read = |id: &String| is_peer && id != sender && !id.caller_kind().is_bus();
    Ok(Some((address, reader.filter(can_read))))
}

/// Returns whether an agent or person has acted on this machine since the log last answered.
pub fn is_active_here(context: &Context, id: &str) -> bool {
    context.outbox.has_waiting(id) || context.presence.unreported().iter().any(|it| it.0 == id)
}

/// Resolves an address in the local state; `None` if the recipient is unknown.
pub(super) fn recipient(
    view: &View<'_>,
    sender: &str,
    to: &Address,
) -> Result<Option<Address>, Fault> {
    Ok(match to {
        Address::Conversation(id) if people::unregistered_owner(view, id)?.is_some() => {
            Some(to.clone())
        }
        Address::Conversation(name) => {
            named_or_id(view, name)?.map(|row| Address::Conversation(row.id))
        }
        Address::Answer(message) => mail::message(view, sender, *message)?.map(|_| to.clone()),
        Address::Global => Some(Address::Global),
        Address::Meeting(id) => meetings::meeting(view, id)?.map(|_| to.clone()),
        Address::Default => {
            Some(meetings::own_meeting(view, sender)?.map_or(Address::Global, Address::Meeting))
        }
    })
}

/// Returns the conversation with this address, else the one with this id.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn named_or_id(view: &View<'_>, to: &str) -> Result<Option<CallerRow>, Fault> {
    let named = conversations::by_address(view, to)?;
    if named.is_some() { Ok(named) } else { caller_row(view, to) }
}
