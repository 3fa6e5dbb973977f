//! The session that replaces another one in its terminal.
//!
//! People mean the terminal when they use an address. So the new session takes the name, and with
//! it the unread messages, the open questions and the turns in meetings. Ids stay with their
//! sessions, and so do tasks and whatever is later sent to an id.

use nexus_ids::CallerId as _;

use super::presence::{bring_online, default_name, save, set_offline};
use super::{CallerRow, caller_row, check_id_in, workspace_task};
use crate::conversation::{mail, meetings, people, questions, tokens};
use crate::kernel::context::{CommandError, Context, Trigger};
use crate::kernel::names;
use crate::protocol::command::Status;
use crate::protocol::event::Event;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;

/// Ends a session, and passes what waits for it on to its successor.
pub(super) fn replace(
    context: &mut Context<'_>,
    previous: &str,
    successor: &str,
) -> Result<Reply, CommandError> {
    let previous = own_session(context, "previous", previous)?;
    let successor = own_session(context, "successor", successor)?;
    if previous.id == successor.id
        || tokens::token_of(&previous.id) != tokens::token_of(&successor.id)
    {
        let rule = "must be another session, of the same agent token if there is one";
        return Err(Rejection::invalid("successor", rule).into());
    }
    if successor.status == Status::Offline {
        return Err(Rejection::conflict("successor: has ended").into());
    }

    if previous.status != Status::Offline {
        set_offline(context, core::slice::from_ref(&previous))?;
        let ended = CallerRow { status: Status::Offline, ..previous.clone() };
        context.trigger(Trigger::CallerSaved { before: &previous, after: &ended })?;
    }
    let named = take_name(context, &previous, successor)?;
    let successor = CallerRow { first_session: Some(previous.terminal().into()), ..named.clone() };
    save(context.state, Some(&named), &successor)?;

    // The seats move first, so that a question in a meeting finds its new member.
    meetings::replace_member(context, &previous.id, &successor.id)?;
    let copies = mail::forward_waiting(context, &previous, &successor)?;
    questions::pass_on(context, &previous.id, &successor.id, &copies)?;
    Ok(Reply::Named { name: successor.name })
}

/// Returns a peer that the proposing node runs in a terminal.
fn own_session(context: &Context<'_>, field: &str, id: &str) -> Result<CallerRow, CommandError> {
    check_id_in(field, id)?;
    let row = caller_row(context.state, id)?.filter(CallerRow::is_peer);
    let row = row.ok_or_else(|| Rejection::not_found(EntityKind::Conversation, id))?;
    if row.home != context.node
        || people::is_person(id)
        || id.caller_kind().is_bus()
        || workspace_task(&row).is_some()
    {
        let rule = "must be an agent in a terminal of this machine";
        return Err(Rejection::invalid(field, rule).into());
    }
    Ok(row)
}

/// Returns whether a session takes the name of the one that it replaces. One that was resumed may
/// have chosen another name, which it keeps.
#[must_use]
pub fn takes_name(row: &CallerRow, previous: &CallerRow) -> bool {
    let default = default_name(row.client, &row.id, &row.cwd);
    let own = names::base(&row.name, '#');
    tokens::token_of(&row.id).is_some() || own == default || own == previous.name
}

/// Gives the successor the name of the session that has ended.
fn take_name(
    context: &mut Context<'_>,
    previous: &CallerRow,
    before: CallerRow,
) -> Result<CallerRow, CommandError> {
    if !takes_name(&before, previous) || before.name == previous.name {
        return Ok(before);
    }

    // Release the successor's present name first. If the wanted name is taken, the search for a
    // free one can then return the present name.
    let unnamed = CallerRow { status: Status::Offline, ..before.clone() };
    save(context.state, Some(&before), &unnamed)?;
    let mut after = CallerRow { name: previous.name.clone(), ..before.clone() };
    bring_online(context.state, &mut after, before.status)?;
    save(context.state, Some(&unnamed), &after)?;

    context.events.push(Event::Conversation { id: after.id.clone() });
    Ok(after)
}
