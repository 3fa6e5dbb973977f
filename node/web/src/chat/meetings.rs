//! The list of meetings, and the members and life cycle of one.

use maud::{Markup, html};
use nexus_contract::conversations::Status;
use nexus_contract::directory::State;
use nexus_contract::mail::{self, SendInput};
use nexus_contract::meetings::{
    Approver, ArchiveMeeting, EndMeeting, EndMeetingInput, EndReason, Invite, InviteInput,
    JoinMeeting, JoinMeetingInput, LeaveMeeting, ListMeetings, ListMeetingsInput, Meeting,
    MeetingInput, MeetingStatus, Mode, Opinion, ReopenMeeting, Seat, Stance, StanceInput,
};
use nexus_contract::{ApiError, CallerId as _};
use nexus_domain::people::is_person;
use nexus_domain::rooms::is_named;

use super::list::ChatList;
use super::moderation::member_button;
use super::room_path;
use crate::address::{Form, query_link};
use crate::agents::badges;
use crate::pages;
use crate::strings::chat as strings;
use crate::ui::{self, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The number of meetings on a page.
const PAGE: u32 = 50;

/// `/chat?view=meetings`
pub(super) async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    let wanted = visit.address.get("status").unwrap_or_default();
    let status = match wanted {
        "active" => Some(MeetingStatus::Active),
        "closed" => Some(MeetingStatus::Closed),
        "archived" => Some(MeetingStatus::Archived),
        _ => None,
    };
    let before = visit.address.get("before").map(str::to_owned);
    let input = ListMeetingsInput { status, limit: PAGE, before, meeting_id: None };
    let (found, list) =
        tokio::try_join!(visit.query::<ListMeetings>(&input), Box::pin(ChatList::load(visit)))?;
    let filters = [
        ("", strings::all()),
        ("active", strings::active()),
        ("closed", strings::ended()),
        ("archived", strings::archived()),
    ]
    .map(|(status, title)| {
        (status, query_link(&["chat"], &[("view", "meetings"), ("status", status)]), title)
    });
    // The tool lists rooms too.
    let listed: Vec<_> = found.meetings.iter().filter(|it| !is_named(&it.id)).collect();
    let body = html! {
        div.chat-page {
            (ui::tabs(strings::filter(), wanted, &filters))
            @if !listed.is_empty() {
                ul #meetings.rows.boxed { @for meeting in &listed { (row(meeting)) } }
            } @else if !found.more {
                (ui::empty(lucide::LuPresentation, strings::no_meetings(), strings::meetings_hint(),
                    &html! {
                        button type="button" popovertarget="new-meeting" {
                            (strings::start_meeting())
                        }
                    }))
            }
            @if found.more && let Some(last) = found.meetings.last() {
                a.button.quiet href=(visit.address.with(&[("before", last.id.as_str())])) {
                    (strings::earlier_meetings())
                }
            }
        }
    };
    let view = View::new(strings::meetings(), body).actions(html! {
        button.primary type="button" popovertarget="new-meeting" data-key="c" {
            (strings::start_meeting()) (ui::key("c"))
        }
    });
    Ok(list.beside(visit, "/chat?view=meetings", view))
}

fn row(meeting: &Meeting) -> Markup {
    html! {
        li.row id={ "meeting-" (meeting.id) } data-row {
            (ui::icon(lucide::LuPresentation))
            a.row-title href=(room_path(&meeting.id)) { (ui::text(&meeting.topic)) }
            span.row-detail {
                (strings::member_count(meeting.members.len())) " · "
                (strings::message_count(meeting.message_count))
            }
            span.row-meta { (badge(meeting)) span.desktop-only { (ui::time(&meeting.start_time)) } }
        }
    }
}

/// Renders the status of a meeting.
pub(super) fn badge(meeting: &Meeting) -> Markup {
    match (meeting.status, &meeting.proposal) {
        (MeetingStatus::Active, Some(_)) => ui::badge(Tone::Active, strings::draft_open()),
        (MeetingStatus::Active, None) => ui::badge(Tone::Active, strings::active()),
        (MeetingStatus::Closed, _) if meeting.end_reason == Some(EndReason::Consensus) => {
            ui::badge(Tone::Success, strings::decided())
        }
        (MeetingStatus::Closed, _) if meeting.agenda.is_some() => {
            ui::badge(Tone::Neutral, strings::meetings::no_decision())
        }
        (MeetingStatus::Closed, _) => ui::badge(Tone::Neutral, strings::ended()),
        (MeetingStatus::Archived, _) => ui::badge(Tone::Neutral, strings::archived()),
    }
}

/// Renders the presence of an agent or person.
pub(super) fn presence(id: &str, status: Status) -> Markup {
    match State::from(status) {
        state if !is_person(id) => badges::state(state),
        State::Asleep | State::Ended => ui::badge(Tone::Neutral, strings::offline()),
        State::Waiting | State::Working | State::Idle => {
            html! { span.chat-presence { (strings::online()) } }
        }
    }
}

/// Renders the dialog that lists the members of a room or meeting, and invites others.
pub(super) fn members_dialog(meeting: &Meeting, list: &ChatList) -> Markup {
    let is_member = |id: &str| meeting.members.iter().any(|member| member.id == id);
    let is_room = is_named(&meeting.id);
    let may_join = |id: &str| !(is_member(id) || is_room && id.caller_kind().is_profile());
    let guests: Vec<_> = list.invitees().filter(|(id, _)| may_join(id)).collect();
    let guests: Vec<_> = guests.iter().map(|(id, name)| (id.as_str(), *name)).collect();
    let body = html! {
        div.stack {
            @if meeting.members.is_empty() {
                p.muted { (strings::no_members()) }
            } @else {
                ul.rows.boxed {
                    @for member in &meeting.members {
                        @let name = member.name.as_deref().unwrap_or_default();
                        li.row id={ "member-" (member.id) } {
                            (ui::avatar(&member.id, name))
                            span.row-title { (ui::name(&member.id, name)) }
                            span.row-meta {
                                @if let Some(machine) = list.machine_of(&member.id) {
                                    (ui::chip(lucide::LuServer, machine))
                                }
                                @if meeting.seat.as_ref() == Some(&member.id) {
                                    (ui::badge(Tone::Active, strings::seat()))
                                } @else if member.approver == Approver::Required {
                                    (strings::must_approve())
                                }
                                @if let Some(now) = member.status { (presence(&member.id, now)) }
                            }
                            @if meeting.status == MeetingStatus::Active && !is_room {
                                @let label = strings::meetings::remove();
                                (member_button(meeting, &member.id, "remove", label))
                            }
                        }
                    }
                }
            }
            @if !is_room {
                p.muted.small { (strings::started()) " " (ui::time(&meeting.start_time)) }
            }
            @if meeting.status == MeetingStatus::Active && !guests.is_empty() {
                form #guests.chat-invite method="post" action=(room_path(&meeting.id)) {
                    (ui::select_field("who", strings::invite_whom(), "", &guests))
                    button.primary name="do" value="ask" { (strings::invite()) }
                }
            }
        }
    };
    ui::dialog("members", strings::members(), &body)
}

/// Renders the agents of a meeting with their machines, if it has any.
pub(super) fn machines(meeting: &Meeting, list: &ChatList) -> Option<Markup> {
    let members = meeting.members.iter();
    let placed: Vec<_> = members.filter_map(|it| Some((it, list.machine_of(&it.id)?))).collect();
    (!placed.is_empty()).then(|| {
        html! {
            @for (member, machine) in placed {
                span.muted.small.desktop-only {
                    (ui::text(member.name.as_deref().unwrap_or(&member.id))) " "
                    (crate::strings::layout::on_machine(ui::isolated(machine)))
                }
            }
        }
    })
}

/// Renders the line that names the holder of the user's seat.
pub(super) fn seat_notice(visit: &Visit<'_>, meeting: &Meeting) -> Markup {
    let holder =
        if meeting.status == MeetingStatus::Active { meeting.seat.as_deref() } else { None };
    html! {
        @if let Some(holder) = holder {
            p #seat.muted.small {
                (ui::badge(Tone::Active, strings::seat())) " " (visit.name_of(holder)) " · "
                (strings::seat_hint())
            }
        }
    }
}

/// Renders the dialog that ends a meeting.
pub(super) fn end_dialog(meeting: &Meeting) -> Markup {
    let body = html! {
        form.stack method="post" action=(room_path(&meeting.id)) {
            (ui::text_field("summary", strings::outcome(), "", false))
            p.muted.small { (strings::end_hint()) }
            div.actions.end { button.primary name="do" value="end" { (strings::end_for_all()) } }
        }
    };
    html! {
        @if meeting.status == MeetingStatus::Active {
            (ui::dialog("end-meeting", strings::end_meeting(), &body))
        }
    }
}

/// Renders the buttons in place of the composer, for a person who cannot post in a meeting.
pub(super) fn footer(meeting: &Meeting) -> Markup {
    html! {
        form #chat-closed.chat-closed method="post" action=(room_path(&meeting.id)) {
            @if meeting.status == MeetingStatus::Active {
                p.muted { (strings::not_member()) }
                button.primary name="do" value="join" { (strings::join_meeting()) }
            } @else {
                p.muted {
                    (strings::meeting_ended())
                    @if let Some(end) = &meeting.end_time { " " (ui::time(end)) }
                }
                button name="do" value="reopen" data-confirm=(strings::confirm_reopening()) {
                    (strings::reopen())
                }
                @if meeting.status == MeetingStatus::Closed {
                    button name="do" value="archive" { (strings::archive()) }
                }
            }
        }
    }
}

/// Performs an action on a meeting, or invites to a room.
pub(super) async fn submit(visit: &Visit<'_>, form: &Form, id: &str) -> Result<(), ApiError> {
    let meeting_id = id.to_owned();
    let input = MeetingInput { meeting_id: meeting_id.clone() };
    let action = form.get("do");
    let request = form.request_id(action);
    match action {
        "join" | "seat" => {
            let approver = Some(Approver::Required);
            let seat = (action == "seat").then_some(Seat::User);
            let input =
                JoinMeetingInput { meeting_id, mode: Mode::Active, approver, since: None, seat };
            visit.call::<JoinMeeting>(request, &input).await.map(drop)
        }
        "ask" | "remove" if !is_named(id) => {
            let who = vec![form.get("who").to_owned()];
            let (with, remove) =
                if action == "ask" { (who, Vec::new()) } else { (Vec::new(), who) };
            visit.call::<Invite>(request, &InviteInput { meeting_id, with, remove }).await.map(drop)
        }
        "ask" => {
            // Models read it, so it is in English.
            let text = format!(
                "Please join the room {id}.\nCall room with action join and name {id:?}, or open \
                 it in the web UI."
            );
            let to = form.get("who").trim().to_owned();
            let input = SendInput {
                to,
                text,
                notify_when_idle: false,
                expects_reply: Some(false),
                wake: true,
            };
            visit.call::<mail::Send>(request, &input).await.map(drop)
        }
        "leave" => visit.call::<LeaveMeeting>(request, &input).await.map(drop),
        "archive" => visit.call::<ArchiveMeeting>(request, &input).await.map(drop),
        "reopen" => visit.call::<ReopenMeeting>(request, &input).await.map(drop),
        "end" => {
            let summary = form.optional("summary");
            let input = EndMeetingInput { meeting_id: Some(meeting_id), summary };
            visit.call::<EndMeeting>(request, &input).await.map(drop)
        }
        "endorse" | "object" => {
            let stance = if action == "endorse" { Opinion::Endorse } else { Opinion::Object };
            let message_id =
                form.number("message")?.ok_or_else(|| pages::unknown_action(action))?;
            let input = StanceInput { meeting_id, message_id, stance, note: form.optional("note") };
            visit.call::<Stance>(request, &input).await.map(drop)
        }
        _ => Err(pages::unknown_action(action)),
    }
}
