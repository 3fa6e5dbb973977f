//! The parts of a moderated meeting: its start, the members that it waits for, and the task for its
//! decision.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::directory::State;
use nexus_contract::meetings::{
    Contribution, Delay, EndReason, Meeting, StartMeeting, StartMeetingInput, Waiting,
};
use nexus_contract::tasks::CreateTask;
use nexus_domain::chat::CLUSTER;
use nexus_domain::tasks;
use nexus_node_core::errors;
use nexus_node_format::meetings::{is_metadata_for, task_for};
use nexus_node_tools::messaging::meetings;
use nexus_node_tools::people::DirectMessageView;
use nexus_node_tools::work::tasks::overview;

use super::list::ChatList;
use super::{drafts, room_path};
use crate::address::{Form, link};
use crate::agents::badges;
use crate::pages;
use crate::strings::chat::{self, meetings as strings};
use crate::ui::{self, Tone};
use crate::visit::Visit;

/// The number of invitees that have a checkbox. Others are typed.
const OFFERED_MAX: usize = 12;
/// The number of newest tasks among which those of a decision are looked for.
const RECENT_TASKS: usize = 50;
/// The start of such a checkbox's name, which the invitee's id follows.
const INVITEE: &str = "with-";

/// Renders the form that starts a meeting.
pub(super) fn start_form(visit: &Visit<'_>, list: &ChatList) -> Markup {
    html! {
        form.stack method="post" action="/chat?view=meetings" {
            (ui::line_field("topic", chat::topic(), "", true))
            (ui::text_field("question", chat::question(), "", false))
            fieldset.chat-invitees {
                legend { (strings::invitees()) }
                label.check #invitee-self {
                    input type="checkbox" name={ (INVITEE) (visit.person) };
                    (strings::invite_self())
                }
                @for (id, name) in list.invitees().take(OFFERED_MAX) {
                    label.check id={ "invitee-" (id) } {
                        input type="checkbox" name={ (INVITEE) (id) }; (ui::text(name))
                    }
                }
            }
            (ui::line_field("with", strings::other_invitees(), "", false))
            p.muted.small { (strings::invitees_hint()) }
            (ui::line_field("within", strings::time_limit(), "", false))
            div.actions.end { button.primary name="do" value="start" { (chat::start()) } }
        }
    }
}

/// Starts a meeting, and returns its path.
pub(super) async fn start(visit: &Visit<'_>, form: &Form) -> Result<String, ApiError> {
    let checked = form.names().filter_map(|name| name.strip_prefix(INVITEE)).map(str::to_owned);
    let input = StartMeetingInput {
        topic: form.get("topic").trim().to_owned(),
        seat: None,
        with: checked.chain(form.optional("with")).collect(),
        question: form.optional("question"),
        within: form.optional("within"),
    };
    let started = visit.call::<StartMeeting>(form.request_id("start"), &input).await?;
    Ok(room_path(&started.meeting_id))
}

/// Renders the members that a meeting waits for, each with the reason.
pub(super) fn waiting(meeting: &Meeting) -> Markup {
    html! {
        @if !meeting.waiting_for.is_empty() {
            section #waiting.card.chat-card {
                h2 { (strings::waiting_for()) }
                ul.chat-stances.chat-responses {
                    @for member in &meeting.waiting_for { (waiting_row(meeting, member)) }
                }
                @if let Some(agenda) = &meeting.agenda {
                    p.muted.small { (strings::deadline()) " " (ui::time(&agenda.deadline)) }
                }
            }
        }
    }
}

fn waiting_row(meeting: &Meeting, member: &Waiting) -> Markup {
    let owes = match member.owes {
        Contribution::Position => strings::owes_position(),
        Contribution::Draft => strings::owes_draft(),
        Contribution::Stance => strings::owes_stance(),
    };
    let why = match member.why {
        Delay::Thinking if member.retrying => ui::badge(Tone::Attention, strings::retrying()),
        Delay::Thinking => badges::state(State::Working),
        Delay::Approval => badges::state(State::Waiting),
        Delay::Asleep => badges::state(State::Asleep),
        Delay::Ended => badges::state(State::Ended),
        Delay::Offline => ui::badge(Tone::Neutral, chat::offline()),
        Delay::NoAnswer => ui::badge(Tone::Neutral, strings::no_answer()),
        Delay::NextPrompt => ui::badge(Tone::Attention, strings::next_prompt()),
        Delay::Failed => ui::badge(Tone::Danger, strings::failed()),
    };
    html! {
        li id={ "waiting-" (member.id) } {
            (ui::avatar(&member.id, &member.name)) (ui::name(&member.id, &member.name))
            span.muted { (owes) } (why)
            @if member.why == Delay::Failed {
                (member_button(meeting, &member.id, "ask", strings::ask_again()))
            }
        }
    }
}

/// Renders a button that acts on one member.
pub(super) fn member_button(meeting: &Meeting, member: &str, action: &str, label: &str) -> Markup {
    html! {
        form method="post" action=(room_path(&meeting.id)) {
            (ui::hidden("who", member)) button.quiet.small name="do" value=(action) { (label) }
        }
    }
}

/// Renders the form that turns a meeting's decision into a task.
pub(super) fn task_form(visit: &Visit<'_>, meeting: &Meeting) -> Result<Markup, ApiError> {
    if meeting.end_reason != Some(EndReason::Consensus) {
        return Ok(html! {});
    }
    let choices = visit.node().cluster.read_local(|view| overview::choices(view));
    let projects = choices.map_err(errors::read_failed)?.projects;
    let projects: Vec<_> = projects.iter().map(|name| (name.as_str(), name.as_str())).collect();
    let recent =
        visit.node().cluster.read_local(|view| tasks::list(view, None, None, RECENT_TASKS));
    let created = recent.map_err(errors::read_failed)?.tasks.into_iter().find(|task| {
        task.metadata.as_ref().is_some_and(|metadata| is_metadata_for(meeting, metadata))
    });
    Ok(html! {
        form.chat-card.chat-invite method="post" action=(room_path(&meeting.id)) {
            @if !projects.is_empty() {
                (ui::select_field("project", strings::repository(), "", &projects))
            }
            @if let Some(id) = created.map(|task| task.id.to_string()) {
                button name="do" value="task" { (strings::create_another_task()) }
                a.button.primary href=(link(&["tasks", &id])) { (strings::open_task(&id)) }
            } @else {
                button.primary name="do" value="task" { (strings::create_task()) }
            }
        }
    })
}

/// Renders that form below the Inbox message about a meeting's decision.
pub(crate) async fn inbox_task_form(
    visit: &Visit<'_>,
    message: &DirectMessageView,
) -> Result<Markup, ApiError> {
    let Some(id) = message.room.as_ref() else {
        return Ok(html! {});
    };
    if message.with != CLUSTER {
        return Ok(html! {});
    }
    match meetings::meeting(&visit.node().context, id).await {
        Ok((meeting, _marks)) => task_form(visit, &meeting),
        Err(_deleted) => Ok(html! {}),
    }
}

/// Creates the task for a meeting's decision, and returns its path.
pub(super) async fn create_task(
    visit: &Visit<'_>,
    form: &Form,
    id: &str,
) -> Result<String, ApiError> {
    let (meeting, _marks) = meetings::meeting(&visit.node().context, id).await?;
    let is_decided = meeting.end_reason == Some(EndReason::Consensus);
    let decision = match drafts::text(visit, &meeting).await? {
        Some(draft) if is_decided => draft,
        Some(_) | None => return Err(pages::unknown_action("task")),
    };
    let input = task_for(&meeting, &decision, form.optional("project"));
    let created = visit.call::<CreateTask>(form.request_id("task"), &input).await?;
    Ok(link(&["tasks", &created.task_id]))
}
