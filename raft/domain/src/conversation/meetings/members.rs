//! Meeting members: joining, leaving, and the news delivered to them.
//!
//! The table `NEWS_INDEX` lists the meetings that may have news for a conversation: as an active
//! meeting's member, as a member that was not yet told about the end or the last messages, or as
//! the author of the draft. Hooks only look at those meetings, so their number is bounded: by a
//! limit on active meetings, and by dropping the ended ones that ended first when another meeting
//! needs room.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use nexus_ids::CallerId as _;

use super::approvals::{is_required_approver, stances_on};
use super::{
    Meeting, Member, Phase, active, check_reader, drafts, existing, joined, lifecycle, seat,
};
use crate::conversation::meetings::tables;
use crate::conversation::wording::ApproverChange;
use crate::conversation::{chat, conversations};
use crate::kernel::context::{CommandError, Context, Trigger};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::meetings::{Approver, DeliveredNews, Mode, Since};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::rejection::parts::MeetingConflict;
use crate::protocol::reply::Reply;

/// A conversation's requested participation settings.
pub(super) struct Participation {
    pub(super) mode: Mode,
    pub(super) approver: Approver,
    pub(super) since: Since,
}

pub(super) fn join(
    context: &mut Context<'_>,
    id: &str,
    part: &Participation,
) -> Result<Reply, CommandError> {
    let mut meeting = active(context.state, id)?;
    let last = chat::last_id(context.state, &meeting.room())?;
    if let Since::After(number) = part.since
        && number > last
    {
        let rule = format!("must be at most {last}, the newest message's number");
        return Err(Rejection::invalid("since", rule).into());
    }

    let key = (id, context.caller()?.id.as_str());
    let before = tables::MEETING_MEMBERS.get(context.state, key)?;
    let mut displaced = Vec::new();
    if before.is_none() {
        check_capacity(context.state, id)?;
        displaced = plan_join(context.state, id, key.1)?;
    }
    check_reader(context.state, &meeting, key.1)?;

    let caller = conversations::mark_active(context)?;
    drop_news(context.state, key.1, &displaced)?;
    let mut member = match &before {
        Some(before) => before.clone(),
        None => new(context, &caller.id, !caller.is_peer(), last),
    };
    // An instance may have become a peer since it joined.
    member.instance &= !caller.is_peer();
    member.mode = part.mode;
    member.approver = part.approver;

    let start = match (part.since, &before) {
        (Since::Unspecified, Some(_)) => None,
        (Since::Unspecified, None) | (Since::Latest, _) => Some(last),
        (Since::After(number), _) => Some(number),
    };
    if let Some(start) = start {
        chat::move_reader(context.state, &meeting.room(), &caller, start)?;
    }

    if before.is_none() {
        add(context.state, &meeting, &member)?;
        let detail = format!("{}, {}", mode_label(part.mode), approver_label(part.approver));
        lifecycle::record(context, "meeting.join", &meeting, Some(detail))?;
        context.trigger(Trigger::MeetingJoined)?;
    } else if before.as_ref() != Some(&member) {
        add(context.state, &meeting, &member)?;
        context.events.push(Event::Meeting { id: id.to_string() });
    }

    // A change of the required approvers may complete a consensus, so it follows the saved member.
    let was = before.as_ref().is_some_and(|before| is_required_approver(before, &meeting));
    let is = is_required_approver(&member, &meeting);
    let mut decision = 0;
    if was != is {
        let change = if is { ApproverChange::Required } else { ApproverChange::Optional };
        decision = drafts::approvers_changed(context, &mut meeting, &caller, change)?;
    }
    let again = before.is_some();
    Ok(Reply::Joined { mode: part.mode, approver: part.approver, again, decision })
}

pub(super) fn leave(context: &mut Context<'_>, id: &str) -> Result<Reply, CommandError> {
    let mut meeting = existing(context.state, id)?;
    let key = (id, context.caller()?.id.as_str());
    let Some(member) = tables::MEETING_MEMBERS.get(context.state, key)? else {
        return Err(MeetingConflict::NotJoined.refusal(id).into());
    };
    let caller = conversations::mark_active(context)?;
    remove(context.state, &meeting, key.1)?;
    lifecycle::record(context, "meeting.leave", &meeting, None)?;
    let was_in_seat = seat::release(context, &mut meeting, &drafts::named(&caller))?;
    if meeting.phase == Phase::Active && (was_in_seat || is_required_approver(&member, &meeting)) {
        drafts::approvers_changed(context, &mut meeting, &caller, ApproverChange::Left)?;
    }
    Ok(Reply::Meeting { id: id.to_string() })
}

/// Returns whether a caller gets a meeting's news, and its stance counts. That needs a peer, which
/// has not joined while it was none.
pub(super) fn takes_part(
    state: &dyn Read,
    meeting: &str,
    caller: &conversations::CallerRow,
) -> Result<bool, Fault> {
    if caller.id.caller_kind().is_conversation() || !caller.is_peer() {
        return Ok(caller.is_peer());
    }
    Ok(tables::MEETING_MEMBERS.get(state, (meeting, &caller.id))?.is_none_or(|it| !it.instance))
}

/// Deletes a member with its index rows.
pub(super) fn remove(state: &mut dyn Store, meeting: &Meeting, member: &str) -> Result<(), Fault> {
    tables::MEETING_MEMBERS.delete(state, (&meeting.id, member))?;
    joined::remove(state, meeting, member)?;
    if is_author(meeting, member) {
        release(state, meeting, member)
    } else {
        tables::NEWS_INDEX.delete(state, (member, &meeting.id))
    }
}

fn mode_label(mode: Mode) -> &'static str {
    match mode {
        Mode::Active => "active",
        Mode::Async => "async",
    }
}

fn approver_label(approver: Approver) -> &'static str {
    match approver {
        Approver::Required => "required",
        Approver::Optional => "optional",
    }
}

/// Checks that there is room for another member.
pub(super) fn check_capacity(state: &dyn Read, id: &str) -> Result<(), CommandError> {
    let range = tables::MEETING_MEMBERS.prefix_range::<String>(id);
    let most = limits::MEETING_MEMBERS_MAX;
    if tables::MEETING_MEMBERS.count(state, range, most)? < most {
        return Ok(());
    }
    let what =
        format!("meeting {id}: has 200 members, which is the limit; you can post without joining");
    Err(Rejection::full(what).into())
}

/// Checks that a conversation may take part in one more meeting. Returns the ended meetings to drop
/// for that ([`drop_news`]): ending a meeting must not block its members from joining another.
pub(super) fn plan_join(
    state: &dyn Read,
    id: &str,
    conversation: &str,
) -> Result<Vec<String>, CommandError> {
    if tables::NEWS_INDEX.has(state, (conversation, id))? {
        return Ok(Vec::new());
    }
    let what = "caller: is in 128 active meetings, which is the limit; leave some (leave_meeting) \
        or end them (end_meeting)";
    let displaced = meetings_to_drop(state, conversation, limits::MEETINGS_JOINED_MAX)?;
    Ok(displaced.ok_or_else(|| Rejection::full(what))?)
}

/// Checks that a meeting may be reopened, since it may then have news for all its members again.
/// Returns, for each member, the ended meetings to drop for that.
pub(super) fn plan_reopen(
    state: &dyn Read,
    id: &str,
    members: &[Member],
) -> Result<Vec<(String, Vec<String>)>, CommandError> {
    let mut all = Vec::new();
    for Member { id: member, .. } in members.iter().filter(|member| !member.instance) {
        if tables::NEWS_INDEX.has(state, (member, id))? {
            continue;
        }
        // A reopened meeting keeps all its members, so this limit is higher than that for joining.
        // It is the number of meetings that one query for news scans.
        let Some(displaced) = meetings_to_drop(state, member, limits::NEWS_MEETINGS_MAX)? else {
            let what = format!(
                "meeting {id}: a member is in 512 active meetings, which is the limit; end some \
                 (end_meeting), or start another"
            );
            return Err(Rejection::full(what).into());
        };
        if !displaced.is_empty() {
            all.push((member.clone(), displaced));
        }
    }
    Ok(all)
}

/// Returns the ended meetings to drop, oldest end first, so that a conversation has at most `most`
/// meetings with news after the next one; `None` if that many are active. Reads the meetings only
/// when the limit is reached.
fn meetings_to_drop(
    state: &dyn Read,
    conversation: &str,
    most: usize,
) -> Result<Option<Vec<String>>, Fault> {
    let range = || tables::NEWS_INDEX.prefix_range::<String>(conversation);
    if tables::NEWS_INDEX.count(state, range(), most)? < most {
        return Ok(Some(Vec::new()));
    }

    let keys = tables::NEWS_INDEX.keys(state, range(), Direction::Forward);
    let mut active: usize = 0;
    let mut ended: Vec<_> = Vec::new();
    for key in keys.take(limits::NEWS_MEETINGS_MAX) {
        let (_, id) = key?;
        match super::meeting(state, &id)? {
            Some(meeting) if meeting.phase == Phase::Active => active = active.saturating_add(1),
            Some(meeting) => ended.push((meeting.ended, id)),
            // The meeting has expired, and its rows are being deleted.
            None => ended.push((0, id)),
        }
    }
    if active >= most {
        return Ok(None);
    }

    ended.sort_unstable();
    let over = active.saturating_add(ended.len()).saturating_sub(most).saturating_add(1);
    Ok(Some(ended.into_iter().take(over).map(|(_, id)| id).collect()))
}

/// Drops a conversation's pending news of ended meetings.
pub(super) fn drop_news(
    state: &mut dyn Store,
    conversation: &str,
    meetings: &[String],
) -> Result<(), Fault> {
    for id in meetings {
        tables::NEWS_INDEX.delete(state, (conversation, id))?;
    }
    Ok(())
}

/// Returns the row of a new member, which is active and required.
pub(super) fn new(context: &Context<'_>, id: &str, instance: bool, last: u64) -> Member {
    Member {
        id: id.into(),
        instance,
        mode: Mode::Active,
        approver: Approver::Required,
        joined: context.index,
        joined_at: context.now.at,
        wakes: 0,
        last_woken_at: None,
        // A new member is not notified of earlier messages.
        delivered_messages: last,
        delivered_end: 0,
        reminded: 0,
        delivered_reminder: 0,
        invitation: None,
        answered: None,
        failure: None,
        session: None,
        runs: None,
        asked: None,
        shown: None,
        paused: None,
        host: None,
    }
}

/// Writes a member.
pub(super) fn add(state: &mut dyn Store, meeting: &Meeting, member: &Member) -> Result<(), Fault> {
    let id = meeting.id.as_str();
    tables::MEETING_MEMBERS.put(state, (id, &member.id), member)?;
    joined::add(state, meeting, &member.id)?;
    // An instance never receives news.
    if member.instance { Ok(()) } else { add_to_news_index(state, id, &member.id) }
}

/// Records that a meeting may have news for a conversation.
pub(super) fn add_to_news_index(
    state: &mut dyn Store,
    id: &str,
    conversation: &str,
) -> Result<(), Fault> {
    if tables::NEWS_INDEX.has(state, (conversation, id))? {
        return Ok(());
    }
    tables::NEWS_INDEX.put(state, (conversation, id), &())
}

/// Releases the author of a draft that is no longer current, unless it is a member.
pub(super) fn release_non_member(
    state: &mut dyn Store,
    id: &str,
    author: &str,
) -> Result<(), Fault> {
    if tables::MEETING_MEMBERS.has(state, (id, author))? {
        return Ok(());
    }
    tables::NEWS_INDEX.delete(state, (author, id))
}

fn is_author(meeting: &Meeting, conversation: &str) -> bool {
    meeting.draft.as_ref().is_some_and(|draft| draft.author == conversation)
}

/// Releases the conversations for which a meeting that just ended may have no news: the caller that
/// ended it, and the author of its draft.
pub(super) fn release_after_end(
    state: &mut dyn Store,
    meeting: &Meeting,
    by: &str,
) -> Result<(), Fault> {
    release(state, meeting, by)?;
    match meeting.draft.as_ref().filter(|draft| draft.author != by) {
        Some(draft) => release(state, meeting, &draft.author),
        None => Ok(()),
    }
}

/// Removes a meeting from a conversation's news index, if it has ended and has no pending news.
pub(crate) fn release(
    state: &mut dyn Store,
    meeting: &Meeting,
    conversation: &str,
) -> Result<(), Fault> {
    let key = (conversation, meeting.id.as_str());
    if meeting.phase == Phase::Active
        || !tables::NEWS_INDEX.has(state, key)?
        || has_news(state, meeting, conversation)?
    {
        return Ok(());
    }
    tables::NEWS_INDEX.delete(state, key)
}

/// Returns whether an ended meeting still has news for a conversation: its end, earlier messages of
/// others, or stances on its draft.
fn has_news(state: &dyn Read, meeting: &Meeting, conversation: &str) -> Result<bool, Fault> {
    if has_stance_news(state, meeting, conversation)? {
        return Ok(true);
    }
    let member = tables::MEETING_MEMBERS.get(state, (&meeting.id, conversation))?;
    let Some(member) = member.filter(|member| !member.instance) else { return Ok(false) };
    let ender = meeting.ended_by.as_deref() == Some(conversation);
    if !ender && member.delivered_end < meeting.ended {
        return Ok(true);
    }
    let room = meeting.room();
    let read = chat::read_up_to(state, &room, conversation)?;
    chat::has_news(state, &room, member.delivered_messages.max(read), conversation)
}

/// Returns whether a conversation is the draft's author and was not told about a stance on it.
fn has_stance_news(state: &dyn Read, meeting: &Meeting, conversation: &str) -> Result<bool, Fault> {
    let Some(draft) = meeting.draft.as_ref().filter(|draft| draft.author == conversation) else {
        return Ok(false);
    };
    let stances = stances_on(state, &meeting.id, draft.number)?;
    Ok(stances
        .iter()
        .any(|stance| stance.id != conversation && stance.taken > draft.delivered_stances))
}

/// Records the news that the node delivered to its conversations.
pub(super) fn mark_delivered(
    context: &mut Context<'_>,
    marks: &[DeliveredNews],
) -> Result<Reply, CommandError> {
    if marks.len() > limits::DELIVERED_NEWS_MAX {
        return Err(Rejection::invalid("told", "must be at most 240").into());
    }
    for mark in marks {
        // A conversation that moved away, or a deleted meeting, does not block the others.
        let Some(meeting) = super::meeting(context.state, &mark.meeting)? else { continue };
        let row = conversations::caller_row(context.state, &mark.conversation)?;
        if row.is_none_or(|row| row.home != context.node) {
            continue;
        }
        apply_mark(context, &meeting, mark)?;
    }
    Ok(Reply::Done)
}

fn apply_mark(
    context: &mut Context<'_>,
    before: &Meeting,
    mark: &DeliveredNews,
) -> Result<(), Fault> {
    let mut meeting = before.clone();
    let key = (meeting.id.as_str(), mark.conversation.as_str());
    let member = tables::MEETING_MEMBERS.get(context.state, key)?.filter(|member| !member.instance);
    let author = is_author(&meeting, &mark.conversation);
    if member.is_none() && !author {
        return Ok(());
    }

    // Marks only rise, and never beyond what exists, so a repeated or late report is harmless.
    let number = meeting.draft_number();
    if let Some(before) = member {
        let mut after = before.clone();
        let last = chat::last_id(context.state, &meeting.room())?;
        after.delivered_messages = before.delivered_messages.max(mark.messages.min(last));
        after.delivered_end = before.delivered_end.max(mark.ended.min(meeting.ended));
        after.delivered_reminder =
            before.delivered_reminder.max(mark.reminder.min(before.reminded));
        if mark.woke {
            after.wakes = before.wakes.saturating_add(1);
            after.last_woken_at = Some(context.now.at);
        }
        if after != before {
            tables::MEETING_MEMBERS.put(context.state, key, &after)?;
        }
    }

    if author && let Some(draft) = meeting.draft.as_mut() {
        draft.delivered_stances = draft.delivered_stances.max(mark.stances.min(context.index));
        draft.delivered_missing |= draft.reminded_at.is_some() && mark.reminder == number;
    }
    if mark.woke {
        meeting.wakes = meeting.wakes.saturating_add(1);
    }

    release(context.state, &meeting, &mark.conversation)?;
    if meeting != *before {
        tables::MEETINGS.put(context.state, &meeting.id, &meeting)?;
    }
    Ok(())
}
