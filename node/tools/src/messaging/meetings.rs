//! Tools that start, end, archive, reopen, join and leave meetings. The chat tools handle their
//! messages.

pub(crate) mod guidance;
pub(crate) mod invitations;
pub(crate) mod reasons;
pub(crate) mod short_ids;
pub(crate) mod stances;
pub mod view;

use nexus_contract::meetings::{
    Approver, Delivery, EndMeetingInput, JoinMeetingInput, JoinMeetingOutput, LeaveMeetingOutput,
    ListMeetings, ListMeetingsInput, ListMeetingsOutput, Meeting, MeetingChangedOutput,
    MeetingInput, MeetingStatus, Mode, Place, Seat, Since, StartMeetingInput, StartMeetingOutput,
};
use nexus_contract::tool::Tool as _;
use nexus_contract::{ApiError, Listing, ReadMarks};
use nexus_domain::command::{Client, meetings as command};
use nexus_domain::limits::moderation::DEFAULT_TICKS;
use nexus_domain::meetings::{self, Phase};
use nexus_domain::rejection::EntityKind;
use nexus_domain::{Command, Fault, MeetingCommand, Read, Reply};
use nexus_node_coding::Replies;
use nexus_node_core::caller::CallerState;
use nexus_node_core::errors::WriteError;
use nexus_node_core::machines::Machines;
use nexus_node_core::{Call, Context, ToolResult, errors, write_marks};
use nexus_raft::{Committed, View};
use nexus_rt::boxed;

use super::waiting::Wakeup;
use crate::deadlines::parse_duration;

/// The hint for an id that does not exist.
pub(crate) const LISTING: Listing = Listing::Meetings;

/// The maximum size of a list of meetings. The first meeting is always returned, even with hundreds
/// of members and objections.
const LIST_BYTES_MAX: usize = 1024 * 1024;

/// `list_meetings`: a read.
pub(crate) async fn list_meetings(
    context: &Context,
    call: &Call<'_>,
    input: ListMeetingsInput,
) -> ToolResult {
    let query = |view: &View<'_>| Ok((page(&call.visible(view), &input)?, Machines::load(view)?));
    let fresh = context.read(query).await?;
    let marks = context.marks(call, &fresh);
    let is_stale = fresh.stale.is_some();
    let (page, mut machines) = fresh.value;
    let page = page.as_ref().ok_or_else(|| {
        let (field, id) = match &input.meeting_id {
            Some(id) => ("meetingId", id.as_str()),
            None => ("before", input.before.as_deref().unwrap_or_default()),
        };
        errors::not_found_as_of(&marks, field, &format!("meeting {id}"), LISTING)
    })?;

    if is_stale {
        machines.mark_down(&context.cluster.local_status().members);
    }
    let list: Vec<_> = page.meetings.iter().map(|found| view::meeting(found, &machines)).collect();
    marks.stamp(&ListMeetingsOutput {
        count: u32::try_from(list.len()).unwrap_or(u32::MAX),
        active_meeting_id: page.default.clone(),
        meetings: list,
        more: page.more,
    })
}

/// Returns one meeting, for people.
///
/// # Errors
/// If there is none with this id, or the local state cannot be read.
#[boxed]
pub async fn meeting(context: &Context, id: &str) -> Result<(Meeting, ReadMarks), ApiError> {
    let call = Call::new(ListMeetings::NAME, CallerState::Anonymous);
    let fresh = context.read(|view| Ok((meetings::view(view, id)?, Machines::load(view)?))).await?;
    let marks = context.marks(&call, &fresh);
    let (found, machines) = fresh.value;
    let found = found.ok_or_else(|| {
        errors::not_found_as_of(&marks, "meetingId", &format!("meeting {id}"), LISTING)
    })?;
    Ok((view::meeting(&found, &machines), marks))
}

/// One page of meetings.
struct Page {
    default: Option<String>,
    meetings: Vec<meetings::View>,
    more: bool,
}

/// Loads a page. Returns `None` if a meeting that the input names does not exist.
fn page(view: &dyn Read, input: &ListMeetingsInput) -> Result<Option<Page>, Fault> {
    let default = meetings::default_meeting(view)?;
    if let Some(id) = &input.meeting_id {
        let found = meetings::view(view, id)?;
        return Ok(found.map(|only| Page { default, meetings: vec![only], more: false }));
    }
    if let Some(id) = &input.before
        && meetings::meeting(view, id)?.is_none()
    {
        return Ok(None);
    }

    let phase = input.status.map(|status| match status {
        MeetingStatus::Active => Phase::Active,
        MeetingStatus::Closed => Phase::Closed,
        MeetingStatus::Archived => Phase::Archived,
    });
    let limit = usize::try_from(input.limit).unwrap_or(usize::MAX);
    let mut found = Vec::new();
    let mut bytes = 0_usize;
    let mut more = false;
    // Loaded one at a time, so at most one more meeting is in memory than the result holds.
    for next in meetings::newest(view, phase, input.before.as_deref())? {
        let next = next?;
        bytes = bytes.saturating_add(view::bytes(&next));
        let is_long = !found.is_empty() && bytes > LIST_BYTES_MAX;
        more = is_long || found.len() >= limit;
        if more {
            break;
        }
        found.push(next);
    }
    Ok(Some(Page { default, meetings: found, more }))
}

/// `start_meeting`.
pub(crate) async fn start_meeting(
    context: &Context,
    replies: &Replies,
    call: &Call<'_>,
    input: StartMeetingInput,
) -> ToolResult {
    let topic = input.topic.clone();
    let in_seat = input.seat.is_some();
    let start = if input.is_moderated() {
        let question = input.question.as_deref().unwrap_or_default().trim().to_owned();
        let within = input.within.as_deref().map(|time| parse_duration(call, "within", time));
        let ticks = within.transpose()?.unwrap_or(DEFAULT_TICKS);
        let invitees = invitations::invitees(context, replies, call, "", &input.with).await?;
        MeetingCommand::Convene { topic, question, ticks, invitees, in_seat }
    } else if in_seat {
        MeetingCommand::StartInSeat { topic }
    } else {
        MeetingCommand::Start { topic }
    };

    let (meeting_id, committed) = propose(context, call, "", start).await?;
    let caller = &call.require_caller()?.id;
    let next_step = guidance::next_if_moderated(context, &meeting_id, caller)?;
    let topic = input.topic;
    let status = MeetingStatus::Active;
    write_marks(&committed).stamp(&StartMeetingOutput {
        ok: true,
        meeting_id,
        topic,
        status,
        next_step,
    })
}

/// `end_meeting`: ends the given meeting, else the default one.
pub(crate) async fn end_meeting(
    context: &Context,
    call: &Call<'_>,
    input: EndMeetingInput,
) -> ToolResult {
    let meeting = input.meeting_id.unwrap_or_default();
    let summary = input.summary.filter(|summary| !summary.is_empty());
    let end = MeetingCommand::End {
        meeting: meeting.clone(),
        summary: summary.clone().unwrap_or_default(),
    };
    let (meeting_id, committed) = propose(context, call, &meeting, end).await?;
    let status = MeetingStatus::Closed;
    write_marks(&committed).stamp(&MeetingChangedOutput { ok: true, meeting_id, status, summary })
}

/// `archive_meeting`.
pub(crate) async fn archive_meeting(
    context: &Context,
    call: &Call<'_>,
    input: MeetingInput,
) -> ToolResult {
    let meeting = input.meeting_id;
    let archive = MeetingCommand::Archive { meeting: meeting.clone() };
    let (meeting_id, committed) = propose(context, call, &meeting, archive).await?;
    let status = MeetingStatus::Archived;
    write_marks(&committed).stamp(&MeetingChangedOutput {
        ok: true,
        meeting_id,
        status,
        summary: None,
    })
}

/// `reopen_meeting`.
pub(crate) async fn reopen_meeting(
    context: &Context,
    call: &Call<'_>,
    input: MeetingInput,
) -> ToolResult {
    let meeting = input.meeting_id;
    let reopen = MeetingCommand::Reopen { meeting: meeting.clone() };
    let (meeting_id, committed) = propose(context, call, &meeting, reopen).await?;
    let status = MeetingStatus::Active;
    write_marks(&committed).stamp(&MeetingChangedOutput {
        ok: true,
        meeting_id,
        status,
        summary: None,
    })
}

/// `leave_meeting`.
pub(crate) async fn leave_meeting(
    context: &Context,
    call: &Call<'_>,
    input: MeetingInput,
) -> ToolResult {
    let meeting = input.meeting_id;
    let leave = MeetingCommand::Leave { meeting: meeting.clone() };
    let (meeting_id, committed) = propose(context, call, &meeting, leave).await?;
    write_marks(&committed).stamp(&LeaveMeetingOutput { ok: true, meeting_id })
}

/// Proposes a command about a meeting. Returns the id of the meeting too.
async fn propose(
    context: &Context,
    call: &Call<'_>,
    meeting: &str,
    command: MeetingCommand,
) -> Result<(String, Committed), ApiError> {
    let committed = context.propose(call, Command::Meeting(command)).await;
    let committed = committed.map_err(|error| explain_error(error, meeting))?;
    let Reply::Meeting { id } = &committed.reply else {
        return Err(errors::unexpected_reply(call.tool));
    };
    Ok((id.clone(), committed))
}

/// `join_meeting`.
pub(crate) async fn join_meeting(
    context: &Context,
    call: &Call<'_>,
    input: JoinMeetingInput,
) -> ToolResult {
    let who = call.require_caller()?;
    let join = join_command(&input);
    let JoinMeetingInput { meeting_id, seat, .. } = input;
    let committed = context.propose(call, Command::Meeting(join)).await;
    let committed = committed.map_err(|error| explain_error(error, &meeting_id))?;
    let Reply::Joined { mode, approver, decision, .. } = committed.reply else {
        return Err(errors::unexpected_reply(call.tool));
    };

    let mode = view::mode(mode);
    let is_peer = who.client != Client::Instance || call.is_from_instance_peer;
    let uncounted = match reasons::not_required(is_peer, approver) {
        _ if seat.is_some() => None,
        None if decision == 0 => {
            let joined_late =
                context.cluster.read_local(|view| draft_without(view, &meeting_id, &who.id));
            joined_late.map_err(errors::read_failed)?.map(reasons::joined_late)
        }
        reason => reason,
    };

    let wakeup = Wakeup::of(context, &who.id);
    let briefing = |view: &View<'_>| guidance::briefing(view, &meeting_id, &who.id, wakeup);
    let meeting = context.cluster.read_local(briefing).map_err(errors::read_failed)?;
    write_marks(&committed).stamp(&JoinMeetingOutput {
        ok: true,
        meeting_id,
        mode,
        approver: view::approver(approver),
        identity: who.identity(),
        delivery: delivery(is_peer, wakeup, mode),
        decision_id: (decision != 0).then_some(decision),
        uncounted,
        meeting,
    })
}

fn join_command(input: &JoinMeetingInput) -> MeetingCommand {
    let meeting = input.meeting_id.clone();
    let mode = match input.mode {
        Mode::Active => command::Mode::Active,
        Mode::Async => command::Mode::Async,
    };
    let approver = match input.approver() {
        Approver::Required => command::Approver::Required,
        Approver::Optional => command::Approver::Optional,
    };
    let since = match input.since {
        None => command::Since::Unspecified,
        Some(Since::Place(Place::Latest)) => command::Since::Latest,
        Some(Since::Place(Place::Beginning)) => command::Since::After(0),
        Some(Since::After(number)) => command::Since::After(number),
    };
    match input.seat {
        Some(Seat::User) => MeetingCommand::JoinInSeat { meeting, mode, approver, since },
        None => MeetingCommand::Join { meeting, mode, approver, since },
    }
}

/// Returns the number of a meeting's draft, unless `member` takes part in deciding it.
fn draft_without(view: &View<'_>, meeting: &str, member: &str) -> Result<Option<u64>, Fault> {
    let draft = meetings::meeting(view, meeting)?.map_or(0, |meeting| meeting.draft_number());
    let Some(found) = meetings::approvals(view, meeting, draft)? else { return Ok(None) };
    let is_in_seat = found.seat.is_some_and(|seat| seat.id == member);
    Ok((!is_in_seat && !found.required.iter().any(|id| id == member)).then_some(draft))
}

/// Returns how a member gets news.
fn delivery(is_peer: bool, wakeup: Wakeup, mode: Mode) -> Delivery {
    match mode {
        _ if !is_peer => Delivery::Unavailable,
        Mode::Active if matches!(wakeup, Wakeup::Woken | Wakeup::Resumed) => Delivery::Wake,
        Mode::Active | Mode::Async => Delivery::NextHook,
    }
}

/// Adds the field and the hint to an error about a meeting. With an empty id, the meeting is the
/// default one, and the error itself names it.
pub(crate) fn explain_error(error: WriteError, meeting: &str) -> ApiError {
    let error = error.with_field_if_about(EntityKind::Meeting, "meetingId");
    errors::explain_not_found(error, "meetingId", &format!("meeting {meeting}"), LISTING)
}

#[cfg(test)]
mod tests {
    use nexus_domain::Rejection;
    use nexus_raft::ProposeError;

    use super::*;

    #[test]
    fn only_a_member_that_can_be_woken_is_promised_that() {
        for (is_peer, wakeup, mode, expected) in [
            (true, Wakeup::Woken, Mode::Active, Delivery::Wake),
            (true, Wakeup::Woken, Mode::Async, Delivery::NextHook),
            (true, Wakeup::Resumed, Mode::Active, Delivery::Wake),
            (true, Wakeup::WaitsInRead, Mode::Active, Delivery::NextHook),
            (false, Wakeup::Never, Mode::Active, Delivery::Unavailable),
            (false, Wakeup::Never, Mode::Async, Delivery::Unavailable),
        ] {
            assert_eq!(delivery(is_peer, wakeup, mode), expected);
        }
    }

    #[test]
    fn a_refusal_names_the_field_once() {
        let refusal = |rejection| {
            let error = WriteError::new("t", ProposeError::Rejected(rejection));
            explain_error(error, "m-1").to_string()
        };
        for (text, expected) in [
            ("meeting m-1: has ended; reopen it", "meetingId: meeting m-1: has ended; reopen it"),
            ("meetingId: no meeting is active", "meetingId: no meeting is active"),
            ("meetings: the cluster keeps 10,000", "meetings: the cluster keeps 10,000"),
            ("caller: takes part in 128", "caller: takes part in 128"),
        ] {
            assert_eq!(refusal(Rejection::Conflict { what: text.to_owned() }), expected);
        }
        assert_eq!(
            refusal(Rejection::NotFound { thing: Some(EntityKind::Meeting), id: "m-1".to_owned() }),
            "meetingId: meeting m-1 does not exist; list_meetings shows the existing meetings"
        );
    }
}
