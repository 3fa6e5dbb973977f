//! Passes each timer and alarm that fires to its family.

use nexus_ids::{NodeId, TaskId};

use super::membership;
use crate::cluster;
use crate::content::bodies;
use crate::conversation::{
    chat, conversations, decisions, mail, meetings, profiles, questions, reminders, tokens,
};
use crate::kernel::alarms::{self, ALARMS, Alarm};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::{self, Due};
use crate::kernel::requests;
use crate::protocol::command::DueKind;
use crate::protocol::event::Event;
use crate::protocol::reply::Reply;
use crate::storage::retention;
use crate::work::{agents, tasks};

/// Deletes a timer that is due, and calls the family that has set it.
pub(super) fn fire(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    due::take(context.state, context.now, due)?;
    context.events.push(Event::Due);

    match due.kind {
        DueKind::Invite => cluster::expire_invite(context, due),
        DueKind::Requests => requests::fire(context, due),
        DueKind::Removal => membership::continue_removal(context, due),
        DueKind::Upload => bodies::expire_upload(context, due),
        DueKind::Sweep => bodies::sweep(context, due),
        DueKind::Reminder => meetings::remind(context, due),
        DueKind::MeetingCleanup => meetings::sweep(context, due),
        DueKind::Task => tasks::expire(context, due),
        DueKind::Unread => mail::report_unread(context, due),
        DueKind::Mail => mail::evict(context, due),
        DueKind::Watch => conversations::turns::expire_watch(context.state, due),
        DueKind::Turns => conversations::turns::notify_watchers(context, due),
        DueKind::Chat => chat::sweep(context, due),
        DueKind::Closed => conversations::remove_inactive(context, due),
        DueKind::NodeDown => conversations::turns::end_turns_of_node(context, due),
        DueKind::Approval => agents::expire(context, due),
        DueKind::AssignTasks => tasks::assign_ready(context, due),
        DueKind::Decision => decisions::expire(context, due),
        DueKind::Alarm => fire_alarm(context),
        DueKind::Failover => tasks::fire_timer(context, due),
        DueKind::Retention => retention::step(context),
        DueKind::Mention => profiles::expire(context, due),
        DueKind::Agenda => meetings::check_time(context, due),
        DueKind::Question => questions::fire(context, due),
        DueKind::Pause => meetings::check_pauses(context, due),
    }
}

/// Handles the first alarm, if its time has come.
fn fire_alarm(context: &mut Context<'_>) -> Result<Reply, CommandError> {
    let due = alarms::first(context.state)?.filter(|(at, ..)| *at <= context.now.at);
    if let Some(key @ (_, kind, id)) = due {
        ALARMS.delete(context.state, key)?;

        if kind == Alarm::Reminder.number() {
            reminders::deliver(context, id)?;
        } else if kind == Alarm::Grant.number() {
            agents::expire_grant(context, NodeId(id))?;
        } else if kind == Alarm::Token.number() {
            tokens::fire_alarm(context, id)?;
        } else {
            tasks::fire_promise_alarm(context, TaskId(id))?;
        }
    }

    // One entry handles one alarm. If the next one is due too, its timer fires at once.
    alarms::arm_timer(context)?;
    Ok(Reply::fired(due.iter().count()))
}
