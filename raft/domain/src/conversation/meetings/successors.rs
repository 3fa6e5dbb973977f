//! Passes a session's places in meetings on to the session that replaces it.

use alloc::string::String;
use alloc::vec::Vec;

use super::{Meeting, Member, Phase, drafts, members, seat};
use crate::conversation::meetings::tables::{MEETING_MEMBERS, MEETINGS, NEWS_INDEX};
use crate::conversation::wording::Named;
use crate::conversation::{people, rooms};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Direction;
use crate::protocol::event::Event;
use crate::protocol::limits;

/// Makes the successor a member of the previous session's newest active meetings, in its place.
pub(crate) fn replace_member(
    context: &mut Context<'_>,
    previous: &str,
    successor: &str,
) -> Result<(), CommandError> {
    let mut places = Vec::new();
    let range = NEWS_INDEX.prefix_range::<String>(previous);
    for key in NEWS_INDEX.keys(context.state, range, Direction::Reverse) {
        let (_, id) = key?;
        let meeting = super::meeting(context.state, &id)?;
        let meeting = meeting.filter(|it| it.phase == Phase::Active && !rooms::is_named(&id));
        places.extend(meeting.zip(MEETING_MEMBERS.get(context.state, (&id, previous))?));
        if places.len() >= limits::PASSED_MEETINGS_MAX {
            break;
        }
    }

    for (meeting, member) in places {
        match members::plan_join(context.state, &meeting.id, successor) {
            Ok(displaced) => members::drop_news(context.state, successor, &displaced)?,
            Err(CommandError::Refused(_has_too_many_meetings)) => continue,
            Err(fault @ CommandError::Fault(_)) => return Err(fault),
        }
        replace(context, meeting, member, successor)?;
    }
    Ok(())
}

/// Replaces one member. The successor has not seen the meeting, so it is told of everything, and
/// takes a stance of its own.
fn replace(
    context: &mut Context<'_>,
    mut meeting: Meeting,
    previous: Member,
    successor: &str,
) -> Result<(), CommandError> {
    drafts::withdraw_objection(context.state, &meeting, &previous.id)?;
    members::remove(context.state, &meeting, &previous.id)?;

    let Member { id, mode, approver, joined, invitation, .. } = previous;
    let new = members::new(context, successor, false, 0);
    let member = Member { mode, approver, joined, invitation, ..new };
    if !MEETING_MEMBERS.has(context.state, (&meeting.id, successor))? {
        members::add(context.state, &meeting, &member)?;
    }

    // The user's seat is a permission, which the new session has to ask for.
    let name = people::name_of(context.state, &id)?;
    seat::release(context, &mut meeting, &Named { id, name })?;

    if let Some(draft) = &mut meeting.draft {
        draft.approvers_version = draft.approvers_version.saturating_add(1);
    }
    MEETINGS.put(context.state, &meeting.id, &meeting)?;
    context.events.push(Event::Meeting { id: meeting.id });
    Ok(())
}
