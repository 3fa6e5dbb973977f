//! The outcome of a moderated meeting, for its summary and the Inbox.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::CallerId as _;

use super::approvals::{self, Approvals, members_of};
use super::{Ending, Limit, Meeting, Member, short_id};
use crate::conversation::chat::{self, Message};
use crate::conversation::conversations;
use crate::conversation::conversations::tables::CALLERS;
use crate::conversation::mail::{self, Subject};
use crate::conversation::meetings::tables;
use crate::conversation::people::{PERSON, address_of, is_person};
use crate::kernel::context::Context;
use crate::kernel::due::Due;
use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::protocol::command::DueKind;
use crate::protocol::command::meetings::{Approver, Opinion};
use crate::protocol::limits::{STANCES_MAX, moderation as limits};
use crate::protocol::texts;

/// Sends the outcome of an ended meeting to its people, and makes it the summary if there is none.
/// `told` is the number of people who already have it.
pub(super) fn conclude(
    context: &mut Context<'_>,
    meeting: &mut Meeting,
    limit: Limit,
    told: usize,
) -> Result<(), Fault> {
    let state = &*context.state;
    let stances = approvals::of_draft(state, meeting)?.unwrap_or_default();
    let ender = meeting.ended_by.clone().unwrap_or_default();

    if let Ending::Consensus { decision } = meeting.ending {
        let text = chat::message(state, &meeting.room(), decision)?.map(|message| message.text);
        let text =
            texts::shorten(&text.unwrap_or_default(), limits::DRAFT_CHARS_MAX, &source(meeting));
        let summary = support(state, meeting, stances)?;
        let outcome = format!("has a decision:\n\n{text}\n\n{summary}");
        notify(context, meeting, &outcome, "", told, meeting.id.clone())?;
        meeting.summary = Some(summary);
        return Ok(());
    }

    let why = match limit {
        Limit::Time => String::from("the time ran out"),
        Limit::Turns => String::from("the agents reached the turn limit"),
        Limit::Drafts => format!("{} drafts found no agreement", limits::DRAFTS_MAX),
        Limit::None => format!("{} ended it", address_of(state, &ender)?),
    };
    let positions = positions(state, meeting, &stances)?;
    let own = format!("No decision: {why}.{positions}");
    let given = meeting.summary.as_ref().filter(|text| **text != own);
    let given = given.map(|text| format!("\n\n{text}")).unwrap_or_default();
    let outcome = format!("has no decision: {why}.{given}{positions}");
    notify(context, meeting, &outcome, &ender, told, meeting.id.clone())?;
    meeting.summary.get_or_insert(own);
    Ok(())
}

/// Lists the endorsers of a decision, their reservations, and the objections to all drafts.
fn support(state: &dyn Read, meeting: &Meeting, mut stances: Approvals) -> Result<String, Fault> {
    stances.endorsed.extend(stances.seat.map(|seat| seat.id));
    let mut lines = Vec::new();
    let range = tables::STANCES.prefix_range::<String>(&meeting.id);
    for row in tables::STANCES.rows(state, range, Direction::Forward).take(STANCES_MAX) {
        let ((_, draft, id), stance) = row?;
        let Some(note) = stance.note else { continue };
        let did = match stance.opinion {
            Opinion::Object => "objected to",
            Opinion::Endorse if draft == stances.message_id => "has a note on",
            Opinion::Withdraw if !tables::MEETING_MEMBERS.has(state, (&meeting.id, &id))? => {
                "is no longer a member, and had objected to"
            }
            Opinion::Endorse | Opinion::Withdraw => continue,
        };
        let note = quote(meeting, &note);
        lines.push(format!("{} {did} draft #{draft}: {note}", address_of(state, &id)?));
    }
    Ok(format!("Endorsed by {}.{}", names(state, &stances.endorsed)?, list(&lines)))
}

/// Lists the position of each required member, after the last draft.
fn positions(state: &dyn Read, meeting: &Meeting, stances: &Approvals) -> Result<String, Fault> {
    let messages = chat::latest(state, &meeting.room(), limits::SCANNED_MAX)?;
    let draft = messages.iter().find(|message| message.id == stances.message_id);
    let draft = draft.map(|draft| format!("\n\nThe last draft: {}", quote(meeting, &draft.text)));
    let mut lines = Vec::new();
    for member in members_of(state, &meeting.id)? {
        let objects = stances.objections.iter().any(|objection| objection.id == member.id);
        if objects || member.approver == Approver::Required {
            let name = address_of(state, &member.id)?;
            lines.push(format!("{name} {}", position(meeting, &member, stances, &messages)));
        }
    }
    Ok(format!("{}{}", draft.unwrap_or_default(), list(&lines)))
}

fn position(
    meeting: &Meeting,
    member: &Member,
    stances: &Approvals,
    messages: &[Message],
) -> String {
    if stances.endorsed.contains(&member.id) {
        "endorses the draft.".into()
    } else if let Some(objection) = stances.objections.iter().find(|it| it.id == member.id) {
        format!("objects: {}", quote(meeting, &objection.note))
    } else if let Some(why) = &member.failure {
        format!("could not answer: {}", quote(meeting, why))
    } else if let Some(last) = messages.iter().rfind(|message| message.from == member.id) {
        format!("last said: {}", quote(meeting, &last.text))
    } else {
        "did not answer.".into()
    }
}

/// Shortens a text to one line, so that it cannot pass for another member's.
fn quote(meeting: &Meeting, text: &str) -> String {
    one_line(&texts::shorten(&one_line(text), limits::QUOTE_CHARS_MAX, &source(meeting)))
}

/// Returns the sentence that says how to read the whole of a quoted message.
fn source(meeting: &Meeting) -> String {
    format!("To read them, run `nexus meeting show {}`.", short_id(&meeting.id))
}

pub(super) fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn list(lines: &[String]) -> String {
    let mut text = String::from(if lines.is_empty() { "" } else { "\n" });
    text.extend(lines.iter().take(limits::LISTED_MAX).map(|line| format!("\n- {line}")));
    if let more @ 1.. = lines.len().saturating_sub(limits::LISTED_MAX) {
        text.push_str(&format!("\n- and {more} more"));
    }
    text
}

/// Returns the names of members, as in "a, b and c".
pub(super) fn names(state: &dyn Read, ids: &[String]) -> Result<String, Fault> {
    let listed = ids.iter().take(limits::LISTED_MAX).map(|id| address_of(state, id));
    let mut names = listed.collect::<Result<Vec<_>, _>>()?;
    if let more @ 1.. = ids.len().saturating_sub(limits::LISTED_MAX) {
        names.push(format!("{more} more"));
    }
    let last = names.pop().unwrap_or_default();
    Ok(if names.is_empty() { last } else { format!("{} and {last}", names.join(", ")) })
}

/// Sends a sentence about a meeting to the people after the first `told`, other than `except`. One
/// entry cannot reach all, so the timer named `timer` continues, with the number of those who have
/// the sentence as its generation.
pub(super) fn notify(
    context: &mut Context<'_>,
    meeting: &Meeting,
    predicate: &str,
    except: &str,
    told: usize,
    timer: String,
) -> Result<(), Fault> {
    let text = format!("Meeting {} ({}) {predicate}", short_id(&meeting.id), meeting.topic);
    let subject = Subject::Meeting(meeting.id.clone());
    let people = people_of(context.state, meeting)?;
    for person in people.iter().skip(told).take(limits::NOTIFIED_MAX) {
        if person != except {
            mail::notify(context, person, &subject, &text, true)?;
        }
    }

    let told = told.saturating_add(limits::NOTIFIED_MAX);
    if told >= people.len() {
        return Ok(());
    }
    let generation = u64::try_from(told).unwrap_or(u64::MAX);
    let due = Due { due: context.now.tick, kind: DueKind::Agenda, id: timer, generation };
    context.arm(&due)
}

/// Returns the people who take part in a meeting. If agents meet alone, those are the people at the
/// initiator's machine, or else all people.
fn people_of(state: &dyn Read, meeting: &Meeting) -> Result<Vec<String>, Fault> {
    let members = members_of(state, &meeting.id)?.into_iter().map(|member| member.id);
    let others = members.filter(|id| *id != meeting.initiator);
    let all = [meeting.initiator.clone()].into_iter().chain(others);
    let found: Vec<_> = all.filter(|id| is_person(id)).collect();
    if !found.is_empty() {
        return Ok(found);
    }
    let home = conversations::caller_row(state, &meeting.initiator)?.map(|row| row.home);
    let range = KeyRange { start: CALLERS.key(PERSON), ..CALLERS.all() };
    let mut near = Vec::new();
    let mut far = Vec::new();
    for row in CALLERS.rows(state, range, Direction::Forward).take(limits::SCANNED_MAX) {
        match row? {
            (id, _) if !id.caller_kind().is_person() => break,
            (id, row) if Some(row.home) == home => near.push(id),
            (id, _) => far.push(id),
        }
    }
    Ok(if near.is_empty() { far } else { near })
}
