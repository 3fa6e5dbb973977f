//! The pages of meetings: the list, their messages, and the stances on drafts.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::chat::{ReadMessages, ReadMessagesInput};
use nexus_contract::meetings::{
    Approver, EndReason, ListMeetings, ListMeetingsInput, Meeting, MeetingStatus, Proposal, Remark,
};
use nexus_domain::rooms::is_named;
use nexus_node_format::to_u64;
use nexus_node_tools::messaging::meetings;

use crate::address::{link, query_link};
use crate::layout::View;
use crate::visit::Visit;
use crate::{chat, conversations, ui};

/// The number of meetings on a page.
const PAGE: u32 = 50;

/// `/meetings`
pub(crate) async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    let wanted = visit.address.get("status").unwrap_or_default();
    let status = match wanted {
        "active" => Some(MeetingStatus::Active),
        "closed" => Some(MeetingStatus::Closed),
        "archived" => Some(MeetingStatus::Archived),
        _ => None,
    };
    let before = visit.address.get("before").map(str::to_owned);
    let input = ListMeetingsInput { status, limit: PAGE, before };
    let found = visit.query::<ListMeetings>(&input).await?;
    let section = ["meetings"];
    let of = |status: &str| query_link(&section, &[("status", status)]);
    let choices = [
        ("", link(&section), "All"),
        ("active", of("active"), "Active"),
        ("closed", of("closed"), "Ended"),
        ("archived", of("archived"), "Archived"),
    ];
    let last = found.meetings.last().filter(|_| found.more);
    // The tool lists rooms too, which the Chat page shows.
    let listed: Vec<_> = found.meetings.iter().filter(|it| !is_named(&it.id)).collect();
    let body = html! {
        div.head { h1 { "Meetings" } (ui::filter_links("Filter", wanted, &choices)) }
        @if listed.is_empty() && !found.more {
            p.empty {
                "No meetings yet. Start one below to discuss a topic and agree on a draft."
            }
        }
        ul.cards {
            @for meeting in &listed {
                li id=(meeting.id) {
                    a.title href=(link(&["meetings", &meeting.id])) { bdi { (meeting.topic) } }
                    " " (status_badge(meeting))
                    div.quiet {
                        (ui::time(&meeting.start_time)) " · "
                        (ui::count(to_u64(meeting.members.len()), "member")) " · "
                        (ui::count(meeting.message_count, "message")) " · "
                        (ui::count(meeting.decision_count, "decision"))
                    }
                }
            }
        }
        @if let Some(last) = last {
            @let earlier = [("status", wanted), ("before", &last.id)];
            p { a href=(query_link(&section, &earlier)) { "Earlier meetings" } }
        }
        form.say #start method="post" action="/meetings" {
            (ui::line_field("topic", "Topic of a new meeting", true))
            div.row { button.main name="do" value="start" { "Start" } }
        }
    };
    Ok(View::new("Meetings", body))
}

fn status_badge(meeting: &Meeting) -> Markup {
    match (meeting.status, &meeting.proposal) {
        (MeetingStatus::Active, Some(_)) => ui::badge("fair", "a draft is open"),
        (MeetingStatus::Active, None) => ui::badge("good", "active"),
        (MeetingStatus::Closed, _) if meeting.end_reason == Some(EndReason::Consensus) => {
            ui::badge("good", "decided")
        }
        (MeetingStatus::Closed, _) => ui::badge("away", "ended"),
        (MeetingStatus::Archived, _) => ui::badge("away", "archived"),
    }
}

/// `/meetings/{id}`
pub(crate) async fn one(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    if is_named(id) {
        return chat::view(visit, id).await;
    }
    let (meeting, marks) = meetings::meeting(&visit.node().context, id).await?;
    visit.note_stale(marks.as_of.filter(|_| marks.stale == Some(true)));
    let messages = chat::room(visit, id).await?;
    let draft = draft(visit, &meeting, false).await?;
    let is_member = meeting.members.iter().any(|member| member.id == visit.person);
    let is_active = meeting.status == MeetingStatus::Active;
    let to = link(&["meetings", id]);
    let body = html! {
        h1 { bdi { (meeting.topic) } }
        p {
            (status_badge(&meeting)) ", started " (ui::time(&meeting.start_time))
            @if let Some(end) = &meeting.end_time { ", ended " (ui::time(end)) }
        }
        (members(&meeting))
        @if let Some(summary) = &meeting.summary {
            section.card { h2 { "Outcome" } (ui::user_text(summary)) }
        }
        (draft)
        (chat::messages(visit, &messages, Some(id)))
        @if is_active && is_member {
            form.say #say method="post" action=(to) {
                (ui::text_field("text", "Message to the meeting", ""))
                div.row {
                    label.box { input type="checkbox" name="draft"; " as a draft for approval" }
                    button.main name="do" value="say" { "Post" }
                }
            }
        }
        @if is_active && is_member { (invite_form(visit, &meeting, &to).await?) }
        @if is_active { (chat::gates(visit, id)?) }
        (actions(&meeting, &to, is_member))
    };
    Ok(View::new(meeting.topic.clone(), body))
}

fn members(meeting: &Meeting) -> Markup {
    html! {
        @if !meeting.members.is_empty() {
            ul.people aria-label="Members" {
                @for member in &meeting.members {
                    li id=(format!("member-{}", member.id)) {
                        (ui::name(&member.id, member.name.as_deref().unwrap_or_default()))
                        @if let Some(status) = member.status { " " (ui::status(status)) }
                        @if member.approver == Approver::Required {
                            " " span.quiet { "must approve" }
                        }
                    }
                }
            }
        }
    }
}

/// Renders the form that invites an online non-member to the meeting.
async fn invite_form(visit: &Visit<'_>, meeting: &Meeting, to: &str) -> Result<Markup, ApiError> {
    let is_member = |id: &str| meeting.members.iter().any(|member| member.id == id);
    let mut present = conversations::list_others(visit, false).await?;
    present.retain(|peer| !is_member(&peer.id));
    let names: Vec<&str> = present.iter().map(|peer| peer.name.as_str()).collect();
    Ok(html! {
        @if !names.is_empty() {
            details #guests {
                summary { "Invite to the meeting" }
                form.say method="post" action=(to) {
                    (ui::name_field("who", "Agent or person", &names))
                    div.row { button.main name="do" value="ask" { "Invite" } }
                }
            }
        }
    })
}

/// Renders the other actions on a meeting.
fn actions(meeting: &Meeting, to: &str, is_member: bool) -> Markup {
    html! {
        div.row #rest {
            @match meeting.status {
                MeetingStatus::Active => {
                    @if is_member { (ui::button(to, "leave", "Leave")) }
                    @else { (ui::button(to, "join", "Join to post and approve")) }
                    details {
                        summary { "End the meeting" }
                        form.say method="post" action=(to) {
                            (ui::text_field("summary", "Outcome", ""))
                            div.row { button name="do" value="end" { "End for everyone" } }
                        }
                    }
                }
                MeetingStatus::Closed => {
                    (ui::button(to, "reopen", "Reopen"))
                    (ui::button(to, "archive", "Archive"))
                }
                MeetingStatus::Archived => (ui::button(to, "reopen", "Reopen")),
            }
        }
    }
}

/// Shows a meeting's draft, if it has one, with the stances and the person's own choice.
pub(crate) async fn draft(
    visit: &Visit<'_>,
    meeting: &Meeting,
    with_topic: bool,
) -> Result<Markup, ApiError> {
    let Some(draft) = &meeting.proposal else { return Ok(html! {}) };
    let input = ReadMessagesInput {
        count: 1,
        meeting_id: Some(meeting.id.clone()),
        after_id: Some(draft.message_id.saturating_sub(1)),
        ..ReadMessagesInput::default()
    };
    let found = visit.query::<ReadMessages>(&input).await?;
    let text = found.messages.into_iter().find(|message| message.id == draft.message_id);
    let is_open = meeting.status == MeetingStatus::Active;
    let is_asked = is_open && draft.approvals.required.iter().any(|id| id == visit.person);
    let waits = is_open && draft.approvals.waiting.iter().any(|id| id == visit.person);
    let to = link(&["meetings", &meeting.id]);
    let name = |id: &str| {
        let member = meeting.members.iter().find(|member| member.id == id);
        member.and_then(|member| member.name.clone()).unwrap_or_default()
    };
    Ok(html! {
        section.card.draft id=(format!("draft-{}-{}", meeting.id, draft.message_id)) {
            h2 {
                @if with_topic { a href=(to) { bdi { (meeting.topic) } } }
                @else if is_open { "Draft" } @else { "Last draft" }
                @if waits { " " (ui::badge("fair", "waits for you")) }
            }
            @if let Some(message) = text { (ui::user_text(&message.text)) }
            (stances(draft, name))
            @if is_asked {
                div.row {
                    form method="post" action=(to) {
                        input type="hidden" name="message" value=(draft.message_id);
                        @if with_topic { input type="hidden" name="stays" value="yes"; }
                        button.main name="do" value="endorse" { "Endorse" }
                    }
                    details {
                        summary { "Object" }
                        form.say method="post" action=(to) {
                            input type="hidden" name="message" value=(draft.message_id);
                            @if with_topic { input type="hidden" name="stays" value="yes"; }
                            (ui::text_field("note", "Reason", ""))
                            div.row { button name="do" value="object" { "Object" } }
                        }
                    }
                }
            }
        }
    })
}

fn stances(draft: &Proposal, name: impl Fn(&str) -> String) -> Markup {
    let approvals = &draft.approvals;
    let remarks = |word: &str, all: &[Remark]| {
        html! {
            @for remark in all {
                li {
                    (ui::name(&remark.id, &name(&remark.id))) " " (ui::badge("bad", word)) ": "
                    bdi { (remark.note) }
                }
            }
        }
    };
    html! {
        ul.stances {
            @for id in &approvals.endorsed {
                li { (ui::name(id, &name(id))) " " (ui::badge("good", "endorses")) }
            }
            (remarks("objects", &approvals.objections))
            (remarks("has doubts", &approvals.reservations))
            @for id in &approvals.waiting {
                li { (ui::name(id, &name(id))) " " (ui::badge("away", "has not responded")) }
            }
        }
        // Otherwise the list says it.
        @if approvals.waiting.is_empty() && approvals.objections.is_empty() {
            @if let Some(why) = &approvals.undecided { p.quiet { (why) } }
        }
    }
}
