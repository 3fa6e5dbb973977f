//! The page of the global chat, a room or a meeting.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::chat::{Category, GLOBAL, Message, SendMessage, SendMessageInput};
use nexus_contract::meetings::{Meeting, MeetingStatus};
use nexus_contract::rooms::{Action, Rooms, RoomsInput};
use nexus_domain::chat::CLUSTER;
use nexus_domain::names;
use nexus_domain::rooms::is_named;
use nexus_node_tools::inbox::message_item;
use nexus_node_tools::messaging::gates;
use nexus_node_tools::people;
use nexus_node_tools::people::rooms::{self, RoomPage, Window};

use super::drafts::DraftNumbers;
use super::list::ChatList;
use super::stream::{self, Post};
use super::{
    direct, drafts, meetings, moderation, note_marks, room_label, room_path, settings, votes,
};
use crate::address::{Form, query_link};
use crate::strings::chat as strings;
use crate::ui::{self, Load, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;
use crate::{markdown, pages, reasons};

/// Renders a room or meeting. With `?before=`, the view has only the messages before that one.
pub(super) async fn view(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    if let Some(before) = visit.address.number("before") {
        let page = load(visit, id, Window::Before(before)).await?;
        let numbers = draft_numbers(visit, &page);
        let body = html! { div.chat-earlier { (messages(visit, &page, &numbers, true)) } };
        return Ok(View::new(strings::earlier(), body).parent(title(&page), room_path(&page.id)));
    }
    let window = visit.address.number("message").map_or(Window::Latest, Window::Around);
    let (page, list) =
        tokio::try_join!(Box::pin(load(visit, id, window)), Box::pin(ChatList::load(visit)))?;
    note_mentions(visit, &page).await;
    let path = room_path(&page.id);
    let meeting = as_meeting(&page);
    let newest = page.messages.last().map_or(page.last_id, |message| message.id);
    let has_newer = newest < page.last_id;
    let gates = gates::gates(&visit.node().context, &page.id)?;
    let numbers = draft_numbers(visit, &page);
    let body = html! {
        div #chat-log.chat-log role=[(window == Window::Latest).then_some("log")] {
            (messages(visit, &page, &numbers, false))
            @if has_newer {
                @let next = newest + 1;
                (stream::newer_links(&format!("{path}?message={next}#message-{next}"), &path))
            } @else {
                (ending(visit, &page, &numbers).await?)
                (settings::held_notice(&gates))
            }
        }
        (footer(visit, &page, &list))
        (settings::dialog(visit, &page.id, &gates))
        (votes::ask_dialog(&ui::hidden("room", &page.id), &path))
        @if let Some(room) = &page.meeting { (meetings::members_dialog(room, &list)) }
        @if let Some(meeting) = meeting { (meetings::end_dialog(meeting)) }
    };
    let view = View::new(title(&page), body)
        .symbol(ui::icon(symbol(&page)))
        .actions(actions(visit, &page, has_newer));
    let toolbar = meeting.and_then(|meeting| meetings::machines(meeting, &list));
    let view = View { status: meeting.map(meetings::badge), toolbar, ..view };
    Ok(list.beside(visit, &path, view))
}

async fn load(visit: &Visit<'_>, id: &str, window: Window) -> Result<RoomPage, ApiError> {
    let (page, marks) = rooms::page(&visit.node().context, visit.person, id, window).await?;
    note_marks(visit, marks);
    Ok(page)
}

/// Notes the unread mentions that the page shows, so that its reader is not notified of them.
async fn note_mentions(visit: &Visit<'_>, page: &RoomPage) {
    for unread in &visit.inbox().await.messages {
        let is_shown = unread.room.as_ref() == Some(&page.id)
            && page.messages.iter().any(|message| Some(message.id) == unread.room_message);
        if is_shown {
            visit.note_shown(message_item(unread).key);
        }
    }
}

/// Returns the page's meeting, unless it is the global chat or a named room.
fn as_meeting(page: &RoomPage) -> Option<&Meeting> {
    page.meeting.as_ref().filter(|meeting| !is_named(&meeting.id))
}

fn draft_numbers(visit: &Visit<'_>, page: &RoomPage) -> DraftNumbers {
    as_meeting(page).map(|meeting| DraftNumbers::load(visit, &meeting.id)).unwrap_or_default()
}

fn is_active(page: &RoomPage) -> bool {
    page.meeting.as_ref().is_none_or(|room| room.status == MeetingStatus::Active)
}

fn is_member(visit: &Visit<'_>, page: &RoomPage) -> bool {
    page.meeting.iter().flat_map(|room| &room.members).any(|member| member.id == visit.person)
}

fn title(page: &RoomPage) -> &str {
    let room = if page.id == GLOBAL { strings::everyone() } else { page.id.as_str() };
    as_meeting(page).map_or(room, |meeting| meeting.topic.as_str())
}

fn symbol(page: &RoomPage) -> icondata_core::Icon {
    match (&page.meeting, as_meeting(page)) {
        (None, _) => lucide::LuGlobe,
        (Some(_), None) => lucide::LuHash,
        (Some(_), Some(_)) => lucide::LuPresentation,
    }
}

/// Renders the buttons of the header.
fn actions(visit: &Visit<'_>, page: &RoomPage, has_newer: bool) -> Markup {
    let path = room_path(&page.id);
    let is_member = is_member(visit, page);
    let has_unread = !has_newer && page.read_upto.is_none_or(|read| read < page.last_id);
    let can_take_seat = as_meeting(page).is_some_and(|it| it.seat.as_deref() != Some(visit.person));
    let menu = html! {
        @if is_active(page) {
            button.phone-only type="button" popovertarget="new-vote" {
                (ui::icon(lucide::LuVote)) (strings::ask_vote())
            }
        }
        a href=(query_link(&["search"], &[("room", page.id.as_str())])) {
            (ui::icon(lucide::LuSearch)) (strings::search_conversation())
        }
        button type="button" popovertarget="room-settings" {
            (ui::icon(lucide::LuShieldCheck)) (strings::loop_protection())
        }
        @if has_unread { (stream::read_form(&path, &page.last_id.to_string())) }
        @if is_member && is_active(page) {
            form method="post" action=(path) {
                button name="do" value="leave" { (ui::icon(lucide::LuLogOut)) (strings::leave()) }
            }
        }
        @if is_active(page) && can_take_seat {
            form method="post" action=(path) {
                button name="do" value="seat" { (ui::icon(lucide::LuHand)) (strings::take_seat()) }
            }
        }
        @if is_active(page) && as_meeting(page).is_some() {
            button type="button" popovertarget="end-meeting" {
                (ui::icon(lucide::LuCircleStop)) (strings::end_meeting())
            }
        }
    };
    html! {
        @if let Some(room) = &page.meeting {
            button.quiet type="button" popovertarget="members"
                aria-label=(strings::member_count(room.members.len())) {
                (ui::icon(lucide::LuUsers)) (room.members.len())
            }
            @if is_named(&room.id) && is_active(page) && !is_member {
                (ui::button(&path, "join", strings::join()))
            }
        }
        @if is_active(page) {
            button.desktop-only type="button" popovertarget="new-vote" {
                (ui::icon(lucide::LuVote)) (strings::ask_vote())
            }
        }
        (ui::menu(&menu))
    }
}

/// Renders the messages of a page, below the link to earlier ones. Earlier pages are not updated
/// live, so they leave open votes and the draft to the newest page.
fn messages(
    visit: &Visit<'_>,
    page: &RoomPage,
    numbers: &DraftNumbers,
    is_earlier: bool,
) -> Markup {
    let path = room_path(&page.id);
    let posts: Vec<Post<'_>> = page
        .messages
        .iter()
        .map(|message| post(visit, page, message, numbers, is_earlier))
        .collect();
    html! {
        @if page.has_earlier && let Some(first) = page.messages.first() {
            @let url = format!("{path}?before={}", first.id);
            (ui::part(&format!("before-{}", first.id), &url, strings::earlier(), Load::Click))
        }
        @if posts.is_empty() {
            @let hint =
                if page.id == GLOBAL { strings::global_hint() } else { strings::room_hint() };
            (ui::empty(symbol(page), strings::no_messages(), hint, &html! {}))
        }
        (stream::render(&posts, visit.address.get("message")))
    }
}

/// Converts a message. The announcement of a vote becomes its card, and so does the current draft.
fn post<'a>(
    visit: &Visit<'_>,
    page: &RoomPage,
    message: &'a Message,
    numbers: &DraftNumbers,
    is_earlier: bool,
) -> Post<'a> {
    let vote = page.announced_votes.get(&message.id);
    let vote = vote.filter(|vote| !is_earlier || vote.state.is_closed());
    let drafted = as_meeting(page).filter(|meeting| {
        !is_earlier && meeting.proposal.as_ref().is_some_and(|it| it.message_id == message.id)
    });
    // The cluster records a consensus by repeating the draft.
    let is_decision = message.from == CLUSTER && message.category == Some(Category::Decision);
    let repeated = page.messages.iter().rfind(|other| {
        is_decision && other.id < message.id && other.from != CLUSTER && other.text == message.text
    });
    let card = match (vote, drafted) {
        (Some(vote), _) if is_earlier => {
            Some(votes::card(visit, vote, &format!("at-{}", message.id)))
        }
        (Some(vote), _) => Some(votes::card(visit, vote, &vote.id.to_string())),
        (None, Some(meeting)) => Some(drafts::card(visit, meeting, Some(&message.text), numbers)),
        (None, None) => None,
    };
    let marks = if card.is_some() {
        html! {}
    } else if let Some(name) = numbers.name(message.id) {
        ui::badge(Tone::Neutral, &name)
    } else {
        category_badge(message)
    };
    let text = || {
        if let Some(name) = repeated.and_then(|draft| numbers.name(draft.id)) {
            html! { (strings::meetings::adopted(name)) }
        } else if repeated.is_some() && as_meeting(page).is_some() {
            html! { (strings::draft_adopted()) }
        } else if message.from == CLUSTER && repeated.is_none() {
            markdown::render(&numbers.rename(&reasons::notice(&message.text)))
        } else {
            markdown::render(&message.text)
        }
    };
    Post {
        id: message.id.to_string(),
        from: &message.from,
        name: message.sender_name.as_deref().unwrap_or_default(),
        at: &message.timestamp,
        page: format!("{}?message={}", room_path(&page.id), message.id),
        marks,
        body: card.unwrap_or_else(text),
    }
}

fn category_badge(message: &Message) -> Markup {
    match message.category {
        Some(Category::Proposal) => ui::badge(Tone::Neutral, strings::proposal()),
        Some(Category::Decision) => ui::badge(Tone::Success, strings::decided()),
        Some(Category::Update) if message.from != CLUSTER => {
            ui::badge(Tone::Neutral, strings::update())
        }
        Some(Category::Update | Category::Chat | Category::MeetingStart) | None => html! {},
    }
}

/// Renders the end of the stream: open votes and a draft that are older than the page, the outcome
/// of a meeting, and the person's queued messages.
async fn ending(
    visit: &Visit<'_>,
    page: &RoomPage,
    numbers: &DraftNumbers,
) -> Result<Markup, ApiError> {
    let is_shown = |id: u64| page.messages.iter().any(|message| message.id == id);
    let meeting = as_meeting(page);
    let older = meeting.filter(|meeting| {
        is_active(page) && meeting.proposal.as_ref().is_some_and(|it| !is_shown(it.message_id))
    });
    let draft = match older {
        Some(meeting) => Some(Box::pin(drafts::draft_form(visit, meeting)).await?),
        None => None,
    };
    let room = Some(page.id.as_str()).filter(|id| *id != GLOBAL);
    let queued = people::unsent_in(&visit.node().context, visit.person, room);
    Ok(html! {
        @if let Some(meeting) = meeting { (meetings::seat_notice(visit, meeting)) }
        @for vote in &page.other_votes { (votes::card(visit, vote, &vote.id.to_string())) }
        @if let Some(draft) = draft { (draft) }
        @if let Some(summary) = meeting.and_then(|meeting| meeting.summary.as_ref()) {
            section #outcome.card.chat-card {
                h2 { (strings::outcome()) }
                (markdown::render(&numbers.rename(&reasons::outcome(summary))))
            }
        }
        @if let Some(meeting) = meeting {
            (moderation::waiting(meeting)) (moderation::task_form(visit, meeting)?)
        }
        @for (index, text) in queued.iter().enumerate() {
            article.chat-message id={ "queued-" (index) } {
                (ui::avatar(visit.person, visit.name()))
                div.chat-byline {
                    span.name { (ui::text(visit.name())) }
                    (ui::badge(Tone::Active, strings::queued()))
                }
                div.chat-text { (markdown::render(text)) }
            }
        }
    })
}

/// Renders the composer, or the buttons that take its place.
fn footer(visit: &Visit<'_>, page: &RoomPage, list: &ChatList) -> Markup {
    let path = room_path(&page.id);
    let meeting = as_meeting(page);
    if let Some(meeting) = meeting
        && (!is_active(page) || !is_member(visit, page))
    {
        return meetings::footer(meeting);
    }
    if !is_active(page) {
        return html! {
            div #chat-closed.chat-closed {
                p.muted { (strings::room_closed()) } (ui::button(&path, "join", strings::reopen()))
            }
        };
    }
    let label = match meeting {
        Some(_) => strings::message_meeting().to_owned(),
        None if page.id == GLOBAL => strings::message_everyone().to_owned(),
        None => strings::message_to(room_label(&page.id)),
    };
    let extra = html! {
        @if meeting.is_some() {
            label.check { input type="checkbox" name="draft"; (strings::as_draft()) }
        } @else {
            (strings::mention_hint())
        }
    };
    let names = list.names();
    html! { (ui::Composer { to: &path, action: "say", label: &label, names: &names, extra }) }
}

/// Creates or joins a room, and returns its path.
pub(super) async fn create(visit: &Visit<'_>, form: &Form) -> Result<String, ApiError> {
    let name = form.get("name").trim().trim_start_matches('#').to_lowercase();
    let input = RoomsInput { action: Action::Join, name: Some(name.clone()), wake: false };
    visit.call::<Rooms>(form.request_id("open"), &input).await?;
    Ok(room_path(&name))
}

/// Performs an action in a room or meeting, and returns its path.
pub(super) async fn submit(visit: &Visit<'_>, form: &Form, id: &str) -> Result<String, ApiError> {
    let is_room = is_named(&id.to_ascii_lowercase());
    match form.get("do") {
        "say" | "" => Box::pin(say(visit, form, id)).await?,
        "seen" => {
            let upto: u64 = form.number("upto")?.ok_or_else(|| pages::unknown_action("seen"))?;
            Box::pin(rooms::mark_read(&visit.node().context, visit.person, id, upto)).await?;
        }
        action if action.starts_with("gates") || (is_room && action != "ask") => {
            let input =
                RoomsInput { action: form.action()?, name: Some(id.to_owned()), wake: false };
            visit.call::<Rooms>(form.request_id("room"), &input).await?;
        }
        _ => Box::pin(meetings::submit(visit, form, id)).await?,
    }
    Ok(visit.address.path())
}

/// Posts a message. A reply to a mention mentions its author, and marks the mention as read.
async fn say(visit: &Visit<'_>, form: &Form, room: &str) -> Result<(), ApiError> {
    let text = form.get("text");
    let author = form.optional("author").filter(|name| name.chars().all(names::is_allowed));
    let mention = author.map(|name| format!("@{name}"));
    let message = match mention.filter(|it| !text.trim().is_empty() && !text.contains(it.as_str()))
    {
        Some(mention) => format!("{mention} {text}"),
        None => text.to_owned(),
    };
    let input = SendMessageInput {
        message,
        category: None,
        meeting_id: Some(room.to_owned()),
        draft: form.is_checked("draft").then_some(true),
    };
    visit.call::<SendMessage>(form.request_id("say"), &input).await?;
    if let Some(id) = form.optional("mention") {
        let context = &visit.node().context;
        direct::after_sending(visit, people::read_marks::mark_one(context, visit.person, &id))
            .await;
    }
    Ok(())
}
