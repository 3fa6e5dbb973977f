//! Applies hook reports, and the setting whether a conversation listens at the end of its turns.

use alloc::vec::Vec;

use super::presence::{bring_online, mark_active, save, touch};
use super::{CallerRow, caller_row, turns};
use crate::conversation::{mail, notices, questions, tokens};
use crate::kernel::context::{CommandError, Context, Trigger};
use crate::protocol::command::presence::Report;
use crate::protocol::command::{Client, Status};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

pub(super) fn report(context: &mut Context<'_>, reports: &[Report]) -> Result<Reply, CommandError> {
    if reports.len() > limits::REPORTS_MAX {
        return Err(Rejection::invalid("reports", "must be at most 120").into());
    }

    let mut turns = Vec::new();
    for report in reports {
        // A conversation that has moved away meanwhile does not block the others.
        let Some(before) = caller_row(context.state, &report.id)? else { continue };
        if before.home != context.node || !tokens::may_be_online(context, &before)? {
            continue;
        }

        let mut after = before.clone();
        set_status(context, report, &mut after)?;
        if report.is_resumed == Some(true) {
            // The session runs in a new process, which has not called yet, so forget the old one.
            after.incarnation = 0;
        }
        if !report.title.is_empty() {
            after.title = report.title.chars().take(limits::TITLE_CHARS_MAX).collect();
        }

        save(context.state, Some(&before), &after)?;
        turns::collect_end(context.state, &before, &after, &mut turns)?;
        context.trigger(Trigger::CallerSaved { before: &before, after: &after })?;
        if after.status == Status::Offline {
            questions::watch_ending(context, &after.id)?;
        }

        mail::report(context, &after, report.announced, report.arrived)?;
        notices::mark_shown(context.state, &after.id, report.noticed)?;

        let shown = |row: &CallerRow| (row.status, row.name.clone(), row.title.clone());
        if shown(&before) != shown(&after) {
            context.events.push(Event::Conversation { id: after.id });
        }
    }

    turns::announce_ends(context, turns)?;
    Ok(Reply::Done)
}

/// Sets a conversation's status. A report of inactivity is ignored if it was active in the
/// meantime.
fn set_status(
    context: &Context<'_>,
    report: &Report,
    conversation: &mut CallerRow,
) -> Result<(), CommandError> {
    if report.status != Status::Offline {
        if conversation.status == Status::Offline {
            bring_online(context.state, conversation, report.status)?;
        }
        conversation.status = report.status;
        touch(conversation, context.now);
    } else if report.ended {
        conversation.status = Status::Offline;
        conversation.listens = false;
    } else if conversation.last_active_tick <= report.silent_since {
        conversation.status = Status::Offline;
    }
    Ok(())
}

pub(super) fn listen(context: &mut Context<'_>, on: bool) -> Result<Reply, CommandError> {
    if matches!(context.caller()?.client, Client::Instance | Client::Other) {
        let what = "caller: cannot listen; that needs an agent with nexus hooks installed";
        return Err(Rejection::forbidden(what).into());
    }
    let before = mark_active(context)?;
    let listens = on;
    if before.listens != listens {
        let after = CallerRow { listens, ..before.clone().into_owned() };
        save(context.state, Some(&before), &after)?;
        context.events.push(Event::Conversation { id: after.id });
    }
    Ok(Reply::Done)
}
