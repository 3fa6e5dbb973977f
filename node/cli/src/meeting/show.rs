//! Prints meetings, and the results of changing them.

use nexus_contract::chat::{Category, Message, ReadMessages, SendMessageOutput};
use nexus_contract::meetings::{
    Approver, Contribution, Delay, EndReason, JoinMeetingOutput, ListMeetingsOutput, Meeting,
    MeetingMember, MeetingStatus, Opinion, Proposal, StanceOutput, Waiting,
};
use nexus_node_format::join_names;
use nexus_node_format::names::{CLUSTER, shown_name};
use nexus_node_format::time::local_text;
use serde_json::json;

use super::drafts::Drafts;
use super::lookup::{self, is_full_id, short_id};
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, call, chat};

const TOO_FEW_MEMBERS: &str =
    "a decision needs two required members: add one with `nexus meeting invite`";

pub(super) fn list(found: &ListMeetingsOutput, all: bool, out: &mut Out) {
    // The tool lists rooms too, which `nexus room` shows.
    let meetings = found.meetings.iter().filter(|meeting| is_full_id(&meeting.id));
    let rows: Vec<_> = meetings.map(row).collect();
    if rows.is_empty() {
        out.line(if all { "No meetings yet." } else { "No active meetings." });
        out.hint("start one with `nexus meeting start TOPIC --with NAME,NAME`");
    } else {
        out.table(&["ID", "STATUS", "TOPIC", "MESSAGES", "MEMBERS", "WAITING FOR"], rows);
    }
    if found.more {
        out.hint("older meetings are not listed, but `nexus meeting show TOPIC` finds them");
    }
}

fn row(meeting: &Meeting) -> Vec<String> {
    let members: Vec<_> = meeting.members.iter().map(member_name).collect();
    let waiting: Vec<_> = meeting.waiting_for.iter().map(|member| member.name.as_str()).collect();
    vec![
        short_id(&meeting.id).to_owned(),
        status(meeting).to_owned(),
        meeting.topic.clone(),
        meeting.message_count.to_string(),
        members.join(", "),
        waiting.join(", "),
    ]
}

/// Shows a meeting and its latest messages.
pub(super) async fn meeting(
    caller: &CallerArgs,
    given: &str,
    count: u32,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let meeting = lookup::find(&caller.person, &caller.local, given).await?;
    let input = chat::latest(&meeting.id, count);
    let (read, mut result) = caller.person.call::<ReadMessages>(&caller.local, &input).await?;
    if out.is_json() {
        result.insert("meeting".to_owned(), json!(meeting));
        out.value(&result);
        return Ok(Exit::Done);
    }
    let drafts = Drafts::load(&caller.person, &caller.local, &meeting.id).await;
    out.line(&format!("{} ({})", meeting.topic, status(&meeting)));
    out.line(&format!("Id: {}", meeting.id));
    let initiator = name_in(&meeting, &drafts, &meeting.initiator);
    out.line(&format!("Started: {} by {initiator}", local_text(&meeting.start_time)));
    if !meeting.members.is_empty() {
        let members: Vec<_> = meeting.members.iter().map(member_with_role).collect();
        out.line(&format!("Members: {}", members.join(", ")));
    }
    if let Some(holder) = &meeting.seat {
        out.line(&format!("User's seat: {}", name_in(&meeting, &drafts, holder)));
    }
    if let Some(agenda) = meeting.agenda.as_ref()
        && meeting.end_time.is_none()
    {
        let limit = if agenda.paused { "paused".to_owned() } else { local_text(&agenda.deadline) };
        out.line(&format!("Time limit: {limit}"));
    }
    out.line("");
    show_messages(&meeting, &read.messages, &drafts, out);
    if let Some(draft) = meeting.proposal.as_ref()
        && (meeting.status == MeetingStatus::Active || is_decided(&meeting))
    {
        show_draft(caller, &meeting, draft, &drafts, out).await?;
    }
    if let Some(summary) = &meeting.summary {
        drafts.rename(&format!("\nSummary: {summary}")).lines().for_each(|line| out.line(line));
    }
    meeting.waiting_for.iter().for_each(|member| out.line(&waiting(member)));
    if is_decided(&meeting) {
        let id = short_id(&meeting.id);
        out.hint(&format!("turn it into a task with `nexus meeting task {id}`"));
    }
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

/// Shows messages with the numbers of drafts. Leaves out the announcement of the final decision,
/// which [`show_draft`] prints.
fn show_messages(meeting: &Meeting, messages: &[Message], drafts: &Drafts, out: &mut Out) {
    if messages.is_empty() {
        out.line("No messages yet.");
    }
    let announcement =
        messages.iter().rfind(|it| it.from == CLUSTER && it.category == Some(Category::Decision));
    let hidden = if is_decided(meeting) { announcement.map(|message| message.id) } else { None };
    for message in messages.iter().filter(|message| Some(message.id) != hidden) {
        let author = author_label(message, drafts);
        out.line(&format!("{author}, {}", local_text(&message.timestamp)));
        drafts.text_of(message).lines().for_each(|line| out.line(&format!("  {line}")));
    }
}

/// Returns the name of a message's author, followed by the number of a draft.
pub(super) fn author_label(message: &Message, drafts: &Drafts) -> String {
    let name = shown_name(&message.from, message.sender_name.as_deref().unwrap_or_default());
    if message.category == Some(Category::Proposal) {
        format!("{name}, draft {}", drafts.label(message.id))
    } else {
        name.to_owned()
    }
}

/// Shows the text of a draft or decision, which may be older than the latest messages, and the
/// stances on it.
pub(super) async fn show_draft(
    caller: &CallerArgs,
    meeting: &Meeting,
    draft: &Proposal,
    drafts: &Drafts,
    out: &mut Out,
) -> Result<(), Failure> {
    let id = draft.message_id;
    let author = name_in(meeting, drafts, &draft.author);
    out.line(&if is_decided(meeting) {
        format!("\nDecision, drafted by {author}:")
    } else {
        format!("\nDraft {} (id {id}), by {author}:", drafts.label(id))
    });
    let text = draft_text(caller, meeting).await?.unwrap_or_default();
    text.lines().for_each(|line| out.line(&format!("  {line}")));
    if is_decided(meeting) && meeting.summary.is_some() {
        return Ok(());
    }
    let approvals = &draft.approvals;
    // The reasons for waiting, if there are any, name the same members.
    let waiting = if meeting.waiting_for.is_empty() { approvals.waiting.as_slice() } else { &[] };
    let lists = [("Endorsed by", approvals.endorsed.as_slice()), ("Waiting for", waiting)];
    for (label, ids) in lists.into_iter().filter(|(_, ids)| !ids.is_empty()) {
        let names: Vec<_> = ids.iter().map(|id| name_in(meeting, drafts, id)).collect();
        out.line(&format!("{label} {}.", join_names(&names, "and")));
    }
    for (label, remarks) in
        [("Objection", &approvals.objections), ("Note", &approvals.reservations)]
    {
        for remark in remarks {
            out.line(&format!(
                "{label} from {}: {}",
                name_in(meeting, drafts, &remark.id),
                remark.note
            ));
        }
    }
    if is_decided(meeting) {
        return Ok(());
    }
    if approvals.required.len() < 2 && approvals.seat.is_none() && meeting.agenda.is_none() {
        out.warning(TOO_FEW_MEMBERS);
    } else if !approvals.endorsed.contains(&caller.by()) {
        let command = |opinion| stance_command(&meeting.id, id, opinion);
        out.hint(&format!("`{}` or `{}`", command(Opinion::Endorse), command(Opinion::Object)));
    }
    Ok(())
}

/// Returns the command that takes a stance on the draft with this id.
pub(super) fn stance_command(meeting_id: &str, id: u64, opinion: Opinion) -> String {
    let meeting = short_id(meeting_id);
    if opinion == Opinion::Object {
        format!("nexus meeting object {meeting} {id} REASON")
    } else {
        format!("nexus meeting endorse {meeting} {id}")
    }
}

/// Returns the text of the decision in which a meeting has ended.
pub(super) async fn decision(
    caller: &CallerArgs,
    meeting: &Meeting,
) -> Result<Option<String>, Failure> {
    if is_decided(meeting) { draft_text(caller, meeting).await } else { Ok(None) }
}

async fn draft_text(caller: &CallerArgs, meeting: &Meeting) -> Result<Option<String>, Failure> {
    let number = meeting.proposal.as_ref().map_or(0, |draft| draft.message_id);
    let input = chat::after(&meeting.id, number.saturating_sub(1), 1);
    let (read, _) = caller.person.call::<ReadMessages>(&caller.local, &input).await?;
    Ok(read.messages.into_iter().find(|message| message.id == number).map(|message| message.text))
}

/// Says what a meeting needs from a member, and why it is missing.
pub(super) fn waiting(member: &Waiting) -> String {
    let what = match member.owes {
        Contribution::Position => "to state a position",
        Contribution::Draft => "to write the draft",
        Contribution::Stance => "to endorse or object",
    };
    let why = match member.why {
        Delay::Thinking if member.retrying => "its model has failed, and nexus retries",
        Delay::Thinking => "working",
        Delay::Approval => "it needs approval to continue; see `nexus inbox`",
        Delay::NoAnswer => "no answer yet",
        Delay::NextPrompt => "idle until its next prompt",
        Delay::Asleep => "its machine is asleep",
        Delay::Offline => "its machine is offline",
        Delay::Ended => "it has ended; resume it, or use `nexus meeting remove`",
        Delay::Failed => member.failure.as_deref().unwrap_or("it has failed"),
    };
    format!("Waiting for {} {what}: {}.", member.name, why.trim_end_matches('.'))
}

pub(super) fn joined(done: &JoinMeetingOutput, is_in_seat: bool, out: &mut Out) {
    let role = match done.approver {
        _ if is_in_seat => "You hold the user's seat, and decide drafts.",
        Approver::Required => "New drafts need your endorsement.",
        Approver::Optional => "Drafts do not need your endorsement.",
    };
    out.line(&format!("Joined meeting {}. {role}", short_id(&done.meeting_id)));
    if done.decision_id.is_some() {
        out.line("The draft is decided.");
    }
}

pub(super) fn posted(
    meeting_id: &str,
    is_moderated: bool,
    done: &SendMessageOutput,
    drafts: &Drafts,
    out: &mut Out,
) {
    if let Some(id) = done.current_proposal_id {
        out.line(&format!("Posted draft {}.", drafts.label(id)));
        if !is_moderated {
            let command = stance_command(meeting_id, id, Opinion::Endorse);
            out.hint(&format!("endorse it yourself with `{command}`"));
        }
    } else {
        out.line(&done.message);
    }
    if done.undecided.is_some() {
        out.warning(TOO_FEW_MEMBERS);
    }
}

pub(super) fn stance(done: &StanceOutput, drafts: &Drafts, out: &mut Out) {
    let did = if done.stance == Opinion::Object { "Objected to" } else { "Endorsed" };
    let label = drafts.label(done.message_id);
    out.line(&format!("{did} draft {label}."));
    if done.decided {
        out.line("The draft is decided, and the meeting has ended.");
    } else if done.decision_id.is_some() {
        out.line("The draft is decided, and the meeting continues.");
    } else if let Some(current) = done.current_proposal_id.filter(|it| *it != done.message_id) {
        let number = drafts.label(current);
        let meeting = short_id(&done.meeting_id);
        out.warning(&format!(
            "the current draft is draft {number} (id {current}): see `nexus meeting show {meeting}`"
        ));
    } else if let Some(reason) = &done.uncounted {
        // The reason for a member who joined late starts with the draft's id, without a `#`.
        let rest = reason.strip_prefix(&format!("Draft {} ", done.message_id));
        out.warning(&rest.map_or_else(|| reason.clone(), |rest| format!("Draft {label} {rest}")));
    }
}

fn status(meeting: &Meeting) -> &'static str {
    match meeting.status {
        MeetingStatus::Active if meeting.agenda.as_ref().is_some_and(|it| it.paused) => "paused",
        MeetingStatus::Active => "active",
        MeetingStatus::Closed if is_decided(meeting) => "decided",
        MeetingStatus::Closed => "ended",
        MeetingStatus::Archived => "archived",
    }
}

fn is_decided(meeting: &Meeting) -> bool {
    meeting.end_reason == Some(EndReason::Consensus)
}

fn member_name(member: &MeetingMember) -> &str {
    shown_name(&member.id, member.name.as_deref().unwrap_or_default())
}

fn member_with_role(member: &MeetingMember) -> String {
    let role = if member.approver == Approver::Optional { " (optional)" } else { "" };
    format!("{}{role}", member_name(member))
}

/// Returns the name for the id of a member, or of an author who has left, as after `/clear`.
fn name_in<'a>(meeting: &'a Meeting, drafts: &'a Drafts, id: &'a str) -> &'a str {
    let member = meeting.members.iter().find(|member| member.id == id);
    member.map_or_else(|| shown_name(id, drafts.author_name(id)), member_name)
}
