//! The Chat section: rooms, meetings, votes and direct messages, beside the list of all of them.

mod conversations;
mod direct;
mod drafts;
mod list;
mod meetings;
mod moderation;
mod room;
mod settings;
mod stream;
mod threads;
mod votes;

pub(crate) use direct::{direct_messages, message_path, reply_form, shown_text};
pub(crate) use drafts::draft_form;
use list::ChatList;
pub(crate) use moderation::inbox_task_form;
use nexus_contract::chat::GLOBAL;
use nexus_contract::{ApiError, ReadMarks};
use nexus_domain::rooms::is_named;
pub(crate) use votes::vote_form;

use crate::address::{Form, link};
use crate::pages::{self, Outcome};
use crate::strings::chat as strings;
use crate::ui;
use crate::view::View;
use crate::visit::Visit;

/// Renders a page below `/chat`.
pub(crate) async fn view(visit: &Visit<'_>, rest: &[&str]) -> Result<View, ApiError> {
    match (rest, visit.address.get("view")) {
        ([], Some("list")) => Ok(Box::pin(ChatList::load(visit)).await?.view(visit)),
        ([], Some("meetings")) => Box::pin(meetings::list(visit)).await,
        ([], Some("votes")) => Box::pin(votes::list(visit)).await,
        ([], Some("direct")) => Box::pin(conversations::list(visit)).await,
        ([], Some("threads")) => Box::pin(threads::list(visit)).await,
        ([], _) => Box::pin(room::view(visit, GLOBAL)).await,
        ([id] | ["meetings", id], _) => Box::pin(room::view(visit, id)).await,
        (["with", id], _) => Box::pin(direct::view(visit, id)).await,
        (["threads", id], _) => Box::pin(threads::view(visit, id)).await,
        _ => Err(pages::not_found()),
    }
}

/// Performs the action of a form below `/chat`.
pub(crate) async fn submit(
    visit: &Visit<'_>,
    form: &Form,
    rest: &[&str],
) -> Result<Outcome, ApiError> {
    let is_votes = visit.address.get("view") == Some("votes");
    let to = match (rest, form.get("do")) {
        ([], _) if is_votes => Box::pin(votes::submit(visit, form)).await?,
        ([], "open") => Box::pin(room::create(visit, form)).await?,
        ([], "start") => Box::pin(moderation::start(visit, form)).await?,
        ([], "direct") => link(&["chat", "with", form.get("with")]),
        ([], _) => Box::pin(room::submit(visit, form, GLOBAL)).await?,
        (["meetings", id], "task") => Box::pin(moderation::create_task(visit, form, id)).await?,
        ([id] | ["meetings", id], _) => Box::pin(room::submit(visit, form, id)).await?,
        (["with", id], _) => Box::pin(direct::submit(visit, form, id)).await?,
        _ => return Err(pages::not_found()),
    };
    Ok(Outcome::Redirect(to))
}

/// Returns the label of the control that fills a tool's argument.
pub(crate) fn field_label(rest: &[&str], field: &str) -> Option<&'static str> {
    Some(match (rest, field) {
        (_, "message") | (["with", _], "text") => strings::message(),
        (_, "name") => strings::room_name(),
        (_, "topic") => strings::topic(),
        (_, "with") => strings::meetings::invitees(),
        (_, "summary") => strings::outcome(),
        (_, "note") => strings::reason(),
        (_, "to") => strings::agent_or_person(),
        (_, "question") => strings::question(),
        (_, "options") => strings::options(),
        (_, "room") => strings::room(),
        (_, "within") => strings::meetings::limit_field(),
        (_, "percent") => strings::percent(),
        _ => return None,
    })
}

/// Returns the path of the global chat, a room or a meeting.
fn room_path(id: &str) -> String {
    if id == GLOBAL {
        link(&["chat"])
    } else if is_named(id) {
        link(&["chat", id])
    } else {
        link(&["chat", "meetings", id])
    }
}

/// Returns the name of the global chat, a room or a meeting, for use in a sentence.
fn room_label(id: &str) -> String {
    if id == GLOBAL {
        strings::global_chat().to_owned()
    } else if is_named(id) {
        format!("#{}", ui::isolated(id))
    } else {
        strings::a_meeting().to_owned()
    }
}

/// Notes on the page if a read was stale.
fn note_marks(visit: &Visit<'_>, marks: ReadMarks) {
    if marks.stale == Some(true) {
        visit.note_stale(marks.as_of);
    }
}
