//! The direct messages with one agent or person, and replies from the Inbox.

use maud::{Markup, html};
use nexus_contract::conversations::{Program, Status};
use nexus_contract::mail::{self, Receipt, Reply, ReplyInput, SendInput};
use nexus_contract::{ApiError, CallerId as _, ErrorCode, limits};
use nexus_domain::chat::CLUSTER;
use nexus_node_core::clients::has_hooks;
use nexus_node_format::names::shown_name;
use nexus_node_tools::people::{self, DirectMessageView, Direction};

use super::list::ChatList;
use super::stream::{self, Post};
use super::{meetings, note_marks, room_label, room_path};
use crate::address::{Form, link, query_link};
use crate::strings::{chat as strings, ui as words};
use crate::ui::{self, Load, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;
use crate::{markdown, pages};

/// The number of messages on a page. The newest page has up to twice as many.
const PAGE: usize = 25;
/// The length of the quote of a message that is being answered.
const QUOTE_CHARS_MAX: usize = 60;

/// Returns the person's direct messages and mentions, oldest first.
pub(super) async fn load(visit: &Visit<'_>) -> Result<Vec<DirectMessageView>, ApiError> {
    let (messages, marks) = people::direct_messages(&visit.node().context, visit.person).await?;
    note_marks(visit, marks);
    Ok(messages)
}

/// Returns whether a message belongs to a direct conversation, unlike a mention or a request that
/// has a card.
pub(super) fn is_direct(message: &DirectMessageView) -> bool {
    message.room.is_none() && !message.has_card()
}

fn is_with(message: &DirectMessageView, with: &str) -> bool {
    message.with == with && is_direct(message)
}

/// `/chat/with/{id}`. With `?before=`, the view has only the messages before that one.
pub(super) async fn view(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    let list = Box::pin(ChatList::load(visit)).await?;
    let peer = list.peers.iter().find(|peer| peer.id == id);
    let messages: Vec<_> = list.messages.iter().filter(|message| is_with(message, id)).collect();
    let known = peer.map(|peer| peer.shown_address().to_owned());
    let name =
        known.unwrap_or_else(|| nexus_node_core::caller::display_name(&visit.node().context, id));
    if peer.is_none() && messages.is_empty() && name == id && ![visit.person, CLUSTER].contains(&id)
    {
        return Err(ApiError::new(ErrorCode::NotFound, strings::no_such_peer(ui::isolated(id))));
    }
    let name = match messages.last() {
        Some(last) if name == id => last.name.as_str(),
        Some(_) | None => name.as_str(),
    };
    let title = shown_name(id, name);
    let path = link(&["chat", "with", id]);
    if let Some(before) = visit.address.get("before") {
        let earlier: Vec<_> = messages.iter().copied().take_while(|it| it.id != before).collect();
        let page = page(visit, &earlier, earlier.len().saturating_sub(PAGE), None);
        let body = html! { div.chat-earlier { (page) } };
        return Ok(View::new(strings::earlier(), body).parent(title, path));
    }
    let can_write = ![visit.person, CLUSTER].contains(&id);
    let answered = reply_target(visit, &messages);
    let body = html! {
        (log(visit, &messages, answered.map(|message| message.id.as_str())))
        @if can_write && peer.is_none_or(|peer| peer.status == Status::Offline) {
            p #chat-offline.muted.small.chat-offline { (strings::offline_hint()) }
        }
        @if can_write { (composer(id, title, answered, &list.names())) }
    };
    let readable = readable(&list.messages, |message| is_seen(message, id));
    let actions = html! {
        @if id.caller_kind().is_conversation() && Program::of(id) != Program::Person {
            a.button href=(ui::profile_link(id)) { (strings::open_agent()) }
        }
        @if let Some(last) = readable.last() { (ui::menu(&stream::read_form(&path, &last.id))) }
    };
    let view = View::new(title, body).symbol(ui::avatar(id, name)).actions(actions);
    let view = View { status: peer.map(|peer| meetings::presence(&peer.id, peer.status)), ..view };
    Ok(list.beside(visit, &path, view))
}

/// Renders the direct messages with one agent, without a composer.
pub(crate) async fn direct_messages(visit: &Visit<'_>, with: &str) -> Result<Markup, ApiError> {
    let all = load(visit).await?;
    let messages: Vec<_> = all.iter().filter(|message| is_with(message, with)).collect();
    Ok(log(visit, &messages, None))
}

/// Renders the newest messages. `answered` is the id of the message that the composer replies to.
fn log(visit: &Visit<'_>, messages: &[&DirectMessageView], answered: Option<&str>) -> Markup {
    html! {
        div #direct-log.chat-log role="log" {
            @if messages.is_empty() {
                (ui::empty(lucide::LuMessageSquare, strings::no_messages(), strings::direct_hint(),
                    &html! {}))
            }
            (page(visit, messages, messages.len().saturating_sub(PAGE) / PAGE * PAGE, answered))
        }
    }
}

/// Renders the messages from the index `start` on, below the link to earlier ones.
fn page(
    visit: &Visit<'_>,
    messages: &[&DirectMessageView],
    start: usize,
    answered: Option<&str>,
) -> Markup {
    let posts: Vec<_> =
        messages.iter().skip(start).map(|message| post(visit, message, answered)).collect();
    html! {
        @if start > 0 && let Some(first) = messages.get(start) {
            @let url = query_link(&["chat", "with", &first.with], &[("before", &first.id)]);
            (ui::part(&format!("before-{}", first.id), &url, strings::earlier(), Load::Click))
        }
        (stream::render(&posts, None))
    }
}

fn post<'a>(visit: &Visit<'a>, message: &'a DirectMessageView, answered: Option<&str>) -> Post<'a> {
    let page = ["chat", "with", message.with.as_str()];
    let (from, name) = if message.is_received() {
        (message.with.as_str(), message.name.as_str())
    } else {
        (visit.person, visit.name())
    };
    let marks = html! {
        (delivery_status(message))
        @if message.is_received() && from != CLUSTER && answered != Some(message.id.as_str()) {
            a.chat-reply href=(query_link(&page, &[("reply", &message.id)])) { (strings::reply()) }
        }
    };
    Post {
        id: message.id.clone(),
        from,
        name,
        at: &message.at,
        page: link(&page),
        marks,
        body: text(shown_text(visit, message).as_deref()),
    }
}

/// Returns the text of a message. One from nexus is translated, and names drafts as their meeting's
/// page does.
pub(crate) fn shown_text(visit: &Visit<'_>, message: &DirectMessageView) -> Option<String> {
    let text = crate::reasons::message(message)?;
    let is_about_draft = message.with == CLUSTER && text.contains(" #");
    if is_about_draft && let Some(meeting) = &message.room {
        return Some(super::drafts::DraftNumbers::load(visit, meeting).rename(&text));
    }
    Some(text)
}

/// Renders the text of a message, or a note that it was deleted.
pub(super) fn text(text: Option<&str>) -> Markup {
    match text {
        Some(text) => markdown::render(text),
        None => html! { p.muted { (strings::text_deleted()) } },
    }
}

fn delivery_status(message: &DirectMessageView) -> Markup {
    let (state, note) = match &message.direction {
        Direction::Received { .. } if message.is_open => {
            return ui::badge(Tone::Attention, strings::expects_reply());
        }
        Direction::Received { .. } => return html! {},
        Direction::Sent { state, note } => {
            (state, note.as_deref().map(|it| ui::isolated(&crate::reasons::plain(it))))
        }
    };
    let (tone, label) = match state {
        Receipt::Queued => (Some(Tone::Active), strings::queued()),
        Receipt::Refused => (Some(Tone::Danger), strings::refused()),
        Receipt::Accepted => (None, strings::delivered()),
        Receipt::Announced => (None, strings::announced()),
        Receipt::Taken => (None, strings::fetched()),
        Receipt::Seen => (None, strings::seen()),
        Receipt::Answered => (None, strings::answered()),
    };
    html! {
        span.chat-receipt title=[note] {
            @if let Some(tone) = tone { (ui::badge(tone, label)) } @else { (label) }
        }
    }
}

/// Returns the message in `?reply=`, or else the newest question.
fn reply_target<'a>(
    visit: &Visit<'_>,
    messages: &[&'a DirectMessageView],
) -> Option<&'a DirectMessageView> {
    let wanted = visit.address.get("reply");
    let mut received = messages.iter().copied().filter(|message| message.is_received());
    received.rfind(|it| wanted.map_or(it.is_open, |wanted| it.id == wanted))
}

/// Renders the composer, which replies to `answered` if there is one.
fn composer(id: &str, name: &str, answered: Option<&DirectMessageView>, names: &[&str]) -> Markup {
    let page = ["chat", "with", id];
    let extra = html! {
        @if let Some(message) = answered {
            @let text = message.text.as_deref().unwrap_or_default();
            @let quote = markdown::plain(text, QUOTE_CHARS_MAX);
            (ui::hidden("message", &message.id))
            span.truncate { (strings::replying_to(ui::isolated(&quote))) }
            a href=(query_link(&page, &[("reply", "none")])) { (words::cancel()) }
        } @else {
            label.check {
                input type="checkbox" name="expects_reply"
                    checked[Program::of(id) != Program::Person];
                (strings::expect_reply())
            }
        }
    };
    let action = if answered.is_some() { "reply" } else { "send" };
    let to = link(&page);
    let label = strings::message_to(ui::isolated(name));
    html! { (ui::Composer { to: &to, action, label: &label, names, extra }) }
}

/// Renders a received message with a field for the reply, which returns to the current page. A
/// mention is answered in its room. If a reply is queued, a note replaces the field.
pub(crate) fn reply_form(
    visit: &Visit<'_>,
    message: &DirectMessageView,
    has_queued_reply: bool,
) -> Markup {
    let name = shown_name(&message.with, &message.name);
    let label = strings::reply_to(ui::isolated(name));
    let to = match &message.room {
        Some(room) => room_path(room),
        None => link(&["chat", "with", &message.with]),
    };
    html! {
        div.stack {
            (text(shown_text(visit, message).as_deref()))
            @if let Some((room, id)) = message.room.as_ref().zip(message.room_message) {
                p.small {
                    a href={ (to) "?message=" (id) "#message-" (id) } {
                        (strings::open_in(room_label(room)))
                    }
                }
            }
            @if has_queued_reply {
                p.muted.small { (crate::strings::inbox::answer_queued()) }
            } @else if message.with != CLUSTER {
                form.chat-quick-reply id={ "reply-" (message.id) } method="post" action=(to) {
                    (ui::hidden("back", &visit.address.url()))
                    @if message.room.is_some() {
                        (ui::hidden("mention", &message.id)) (ui::hidden("author", name))
                    } @else {
                        (ui::hidden("message", &message.id))
                    }
                    textarea name="text" rows="1" required dir="auto" aria-label=(label)
                        placeholder=(label) data-key="r" data-enter-sends {}
                    @let action = if message.room.is_some() { "say" } else { "reply" };
                    button.primary name="do" value=(action) { (words::send()) }
                }
            }
        }
    }
}

/// Sends a message or a reply, or marks the conversation as read, and returns its path.
pub(super) async fn submit(visit: &Visit<'_>, form: &Form, id: &str) -> Result<String, ApiError> {
    let text = form.get("text").to_owned();
    match form.get("do") {
        "send" | "" => {
            let to = id.to_owned();
            // The box is checked by default, and a hook already invites its agent to reply to a
            // person. A question would remind it even of thanks. Others answer only questions.
            let is_checked = form.is_checked("expects_reply");
            let expects_reply = if is_checked && has_hooks(id) { None } else { Some(is_checked) };
            let input = SendInput { to, text, notify_when_idle: false, expects_reply, wake: true };
            visit.call::<mail::Send>(form.request_id("send"), &input).await?;
        }
        "reply" => {
            let message_id = form.get("message").to_owned();
            let input = ReplyInput::of_person(message_id, text);
            visit.call::<Reply>(form.request_id("reply"), &input).await?;
        }
        "seen" => {
            let upto = form.get("upto");
            mark_read(visit, form, |it| is_seen(it, id) && it.id.as_str() <= upto).await?;
            return Ok(visit.address.path());
        }
        action => return Err(pages::unknown_action(action)),
    }
    mark_read(visit, form, |message| is_with(message, id)).await?;
    Ok(visit.address.path())
}

/// Returns whether opening a conversation settles a message. A question stays until it is answered.
fn is_seen(message: &DirectMessageView, with: &str) -> bool {
    is_with(message, with) && !message.is_open
}

/// Returns the unread messages that can be marked as read. Messages are read in order, so these end
/// before the first that is neither answered nor `is_settled`.
fn readable(
    messages: &[DirectMessageView],
    is_settled: impl Fn(&DirectMessageView) -> bool,
) -> Vec<&DirectMessageView> {
    let unread = messages.iter().filter(|message| message.is_unread());
    let mut found: Vec<_> = unread.take_while(|it| it.is_answered || is_settled(it)).collect();
    // A request that has a card is only passed on the way to a later message.
    while found.last().is_some_and(|last| last.has_card()) {
        found.pop();
    }
    found
}

/// Marks messages as read, as far as [`readable`] allows.
pub(super) async fn mark_read(
    visit: &Visit<'_>,
    form: &Form,
    is_settled: impl Fn(&DirectMessageView) -> bool,
) -> Result<(), ApiError> {
    let messages = load(visit).await?;
    let count = readable(&messages, is_settled).len();
    let count = u32::try_from(count).unwrap_or(u32::MAX).min(limits::MAIL_MAX);
    crate::inbox::read_next(visit, form, count).await
}
