//! The reactions of tasks to changes on the floor of conversations. Each only sets a timer.

use crate::kernel::context::{Context, Trigger};
use crate::kernel::store::Fault;
use crate::work::tasks;

/// Handles a trigger; see [`Context::trigger`].
pub(crate) fn react(context: &mut Context<'_>, trigger: Trigger<'_>) -> Result<(), Fault> {
    match trigger {
        Trigger::CallerSaved { before, after } => tasks::on_status_change(context, before, after),
        // A task from a meeting goes only to a member of that meeting.
        Trigger::MeetingJoined => tasks::schedule_assignment(context),
        Trigger::WaitEnded => tasks::schedule_release(context),
        Trigger::NodeOnline => tasks::schedule_assignment(context),
        Trigger::NodeStateChanged => tasks::schedule_failover(context),
    }
}
