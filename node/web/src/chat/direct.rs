//! The direct messages with one agent or person, and replies from the Inbox.

use maud::{Markup, html};
use nexus_contract::conversations::{Program, Status};
use nexus_contract::mail::{self, Receipt, Reply, ReplyInput, SendInput};
use nexus_contract::{ApiError, CallerId as _, ErrorCode};
use nexus_domain::chat::CLUSTER;
use nexus_node_core::clients::has_hooks;
use nexus_node_format::names::{message_id, shown_name};
use nexus_node_tools::people::earlier::{self, Scope};
use nexus_node_tools::people::read_marks::{self, Selection};
use nexus_node_tools::people::rooms::Window;
use nexus_node_tools::people::{self, ConversationPage, DirectMessageView, Direction};

use super::list::ChatList;
use super::stream::{self, Post};
use super::{meetings, note_marks, room_label, room_path};
use crate::address::{Form, link, query_link};
use crate::strings::{chat as strings, ui as words};
use crate::ui::{self, Load, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;
use crate::{markdown, pages};

/// The number of messages on a page.
const PAGE: usize = 50;
/// The length of the quote of a message that is being answered.
const QUOTE_CHARS_MAX: usize = 60;

/// Returns the path of a conversation's page, scrolled to a message.
pub(crate) fn message_path(with: &str, id: u64) -> String {
    let id = message_id(id);
    format!("{}#message-{id}", query_link(&["chat", "with", with], &[("message", &id)]))
}

/// Returns the messages that the query asks for: those `before` one, or around the `message` to
/// show or to `reply` to.
pub(super) fn window(visit: &Visit<'_>) -> Window {
    let id = |name| visit.address.get(name).and_then(earlier::parse_id);
    let around = id("message").or(id("reply")).map_or(Window::Latest, Window::Around);
    id("before").map_or(around, Window::Before)
}

async fn load(visit: &Visit<'_>, with: &str, window: Window) -> Result<ConversationPage, ApiError> {
    let context = &visit.node().context;
    let (page, marks) = people::conversation(context, visit.person, with, window, PAGE).await?;
    note_marks(visit, marks);
    Ok(page)
}

/// `/chat/with/{id}`. With `?before=`, the view has only the messages before that one.
pub(super) async fn view(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    let window = window(visit);
    let (page, list) =
        tokio::try_join!(Box::pin(load(visit, id, window)), Box::pin(ChatList::load(visit)))?;
    let peer = list.peers.iter().find(|peer| peer.id == id);
    let known = peer.map(|peer| peer.shown_address().to_owned()).or_else(|| page.name.clone());
    let known = known.or_else(|| page.messages.last().map(|last| last.name.clone()));
    let is_known = known.is_some() || [visit.person, CLUSTER].contains(&id);
    let name =
        known.unwrap_or_else(|| nexus_node_core::caller::display_name(&visit.node().context, id));
    if !is_known && name == id {
        return Err(ApiError::new(ErrorCode::NotFound, strings::no_such_peer(ui::isolated(id))));
    }
    let title = shown_name(id, &name);
    let path = link(&["chat", "with", id]);
    if let Window::Before(_) = window {
        let body = html! { div.chat-earlier { (messages(visit, id, &page, None)) } };
        return Ok(View::new(strings::earlier(), body).parent(title, path));
    }

    let can_write = ![visit.person, CLUSTER].contains(&id);
    let shown: Vec<_> = page.messages.iter().collect();
    let answered = reply_target(visit, &shown);
    // A log opens at its end, and follows new messages.
    let is_log = page.newer.is_none() && visit.address.get("message").is_none();
    let body = html! {
        (log(visit, id, &page, answered.map(|message| message.id.as_str()), is_log))
        @if can_write && peer.is_none_or(|peer| peer.status == Status::Offline) {
            p #chat-offline.muted.small.chat-offline { (strings::offline_hint()) }
        }
        @if can_write { (composer(id, title, answered, &list.names())) }
    };
    let actions = actions(id, title, &page);
    let view = View::new(title, body).symbol(ui::avatar(id, &name)).actions(actions);
    let view = View { status: peer.map(|peer| meetings::presence(&peer.id, peer.status)), ..view };
    Ok(list.beside(visit, &path, view))
}

/// Renders the buttons of the header. An old page can neither mark nor delete the conversation.
fn actions(id: &str, title: &str, page: &ConversationPage) -> Markup {
    let path = link(&["chat", "with", id]);
    let unread: Vec<_> = page.messages.iter().filter(|message| message.is_unread()).collect();
    // A question stays unread until it is answered.
    let has_unread = unread.iter().any(|message| !message.is_open)
        || page.unread > nexus_node_format::to_u64(unread.len());
    let newest = page.messages.iter().rev().find_map(DirectMessageView::logged_id);
    let menu = html! {
        @if has_unread { (stream::read_form(&path, &read_marks::newest_shown(&page.messages))) }
        @if let Some(newest) = newest {
            form #delete-conversation method="post" action=(path) {
                (ui::hidden("newest", &newest.to_string()))
                button.danger name="do" value="delete"
                    data-confirm=(strings::delete_question(ui::isolated(title))) {
                    (ui::icon(lucide::LuTrash2)) (strings::delete_conversation())
                }
            }
        }
    };
    html! {
        @if newest.is_some() {
            a.icon-button href=(query_link(&["search"], &[("with", id)]))
                aria-label=(strings::search_conversation()) title=(strings::search_conversation()) {
                (ui::icon(lucide::LuSearch))
            }
        }
        @if id.caller_kind().is_conversation() && Program::of(id) != Program::Person {
            a.button href=(ui::profile_link(id)) { (strings::open_agent()) }
        }
        @if page.newer.is_none() && !menu.0.is_empty() { (ui::menu(&menu)) }
    }
}

/// Renders the direct messages with one agent, without a composer.
pub(crate) async fn direct_messages(visit: &Visit<'_>, with: &str) -> Result<Markup, ApiError> {
    Ok(log(visit, with, &load(visit, with, Window::Latest).await?, None, true))
}

/// Renders a page's messages. `answered` is the id of the message that the composer replies to.
fn log(
    visit: &Visit<'_>,
    with: &str,
    page: &ConversationPage,
    answered: Option<&str>,
    is_log: bool,
) -> Markup {
    html! {
        div #direct-log.chat-log role=[is_log.then_some("log")] {
            @if page.messages.is_empty() {
                (ui::empty(lucide::LuMessageSquare, strings::no_messages(), strings::direct_hint(),
                    &html! {}))
            }
            (messages(visit, with, page, answered))
            @if let Some(next) = page.newer {
                (stream::newer_links(&message_path(with, next), &link(&["chat", "with", with])))
            }
        }
    }
}

/// Renders the messages below the link to earlier ones.
fn messages(
    visit: &Visit<'_>,
    with: &str,
    page: &ConversationPage,
    answered: Option<&str>,
) -> Markup {
    let posts: Vec<_> = page.messages.iter().map(|it| post(visit, it, answered)).collect();
    html! {
        @if let Some(first) = page.earlier.map(message_id) {
            @let url = query_link(&["chat", "with", with], &[("before", &first)]);
            (ui::part(&format!("before-{first}"), &url, strings::earlier(), Load::Click))
        }
        (stream::render(&posts, visit.address.get("message")))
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
        page: query_link(&page, &[("message", &message.id)]),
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
        Some(nexus_domain::mail::LOCKED) => html! { p.muted { (strings::text_locked()) } },
        Some(nexus_domain::mail::LOST) => html! { p.muted { (strings::text_lost()) } },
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

/// Returns whether a peer is a program without hooks.
fn is_bot(id: &str) -> bool {
    Program::of(id) != Program::Person && !has_hooks(id)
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
        }
        // A bot that asks back still answers only questions.
        @if answered.is_none() || is_bot(id) {
            label.check #expects-reply {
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

/// Sends a message or a reply, or marks or deletes the conversation, and returns the next path.
pub(super) async fn submit(visit: &Visit<'_>, form: &Form, id: &str) -> Result<String, ApiError> {
    let text = form.get("text").to_owned();
    let context = &visit.node().context;
    let all = Selection { with: Some(id), upto: None, keeps_questions: false };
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
            let mut input = ReplyInput::of_person(message_id, text);
            if form.is_checked("expects_reply") {
                input.expects_reply = Some(true);
            }
            visit.call::<Reply>(form.request_id("reply"), &input).await?;
            // A row of the Inbox shows only this message, so the sender's others stay unread.
            let marking = read_marks::mark_one(context, visit.person, form.get("message"));
            after_sending(visit, marking).await;
            return Ok(visit.address.path());
        }
        "seen" => {
            let shown = Selection { upto: Some(form.get("upto")), keeps_questions: true, ..all };
            read_marks::mark_selected(context, visit.person, &shown).await?;
            return Ok(visit.address.path());
        }
        "delete" => {
            let newest: u64 = form.number("newest")?.unwrap_or(0);
            let before = newest.saturating_add(1);
            let scope = Scope { person: visit.person, with: Some(id), before };
            while earlier::delete(context, &scope).await?.more {}
            return Ok("/chat?view=list".to_owned());
        }
        action => return Err(pages::unknown_action(action)),
    }
    after_sending(visit, read_marks::mark_selected(context, visit.person, &all)).await;
    Ok(visit.address.path())
}

/// Marks messages as read, if that is possible now. A failure must not look like one of the message
/// that was just sent.
pub(super) async fn after_sending(
    visit: &Visit<'_>,
    marking: impl Future<Output = Result<(), ApiError>>,
) {
    if visit.node().cluster.unavailable_reason().is_none()
        && let Err(error) = marking.await
    {
        tracing::debug!(%error, "cannot mark the answered messages as read");
    }
}
