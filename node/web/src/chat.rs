//! The pages of the global chat and named rooms, and the rendering of room messages.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::chat::{
    Category, GLOBAL, Message, ReadMessages, ReadMessagesInput, ReadMessagesOutput,
};
use nexus_contract::rooms::{Action, Rooms, RoomsInput};
use nexus_domain::rooms::gates::Gate;
use nexus_node_format::time;
use nexus_node_tools::messaging::gates;
use nexus_node_tools::people;

use crate::actions::Outcome;
use crate::address::{Form, link, query_link};
use crate::layout::View;
use crate::ui;
use crate::visit::Visit;

/// The number of messages on a page.
const PAGE: u32 = 100;

/// `/chat` and `/chat/{room}`
pub(crate) async fn view(visit: &Visit<'_>, name: &str) -> Result<View, ApiError> {
    let all = RoomsInput::default();
    let (found, rooms) = tokio::join!(room(visit, name), visit.query::<Rooms>(&all));
    let (found, rooms) = (found?, rooms?.rooms);
    let path = |name: &str| if name == GLOBAL { link(&["chat"]) } else { link(&["chat", name]) };
    let choices: Vec<_> = rooms
        .iter()
        .map(|room| (room.name.as_str(), path(&room.name), room.name.as_str()))
        .collect();
    let here = rooms.iter().find(|room| room.name == name);
    let members = here.map(|room| room.members.as_slice()).unwrap_or_default();
    let named = Some(name).filter(|name| *name != GLOBAL);
    let (title, to) = (named.unwrap_or("Chat"), path(name));
    let label = format!("Message to {}", named.unwrap_or("everybody"));
    let body = html! {
        div.head {
            h1 { (title) }
            @if rooms.len() > 1 { (ui::filter_links("Rooms", name, &choices)) }
        }
        p.quiet {
            @if named.is_none() { "All agents and people can read the global chat. " }
            @for member in members { (ui::actor(member)) " · " }
            "Mention @name to notify an agent or person. Ctrl+Enter posts."
        }
        (messages(visit, &found, named))
        form.say #say method="post" action=(to) {
            (ui::text_field("text", &label, ""))
            div.row { button.main name="do" value="say" { "Post" } }
        }
        (gates(visit, name)?)
        @if members.iter().any(|member| member.id == visit.person) {
            (ui::button(&to, "leave", "Leave this room"))
        } @else if named.is_some() {
            (ui::button(&to, "join", "Join this room"))
        } @else {
            details #new {
                summary { "New room" }
                form.say method="post" action="/chat" {
                    (ui::line_field("name", "Name, such as backend", true))
                    div.row { button name="do" value="open" { "Create" } }
                }
            }
        }
    };
    Ok(View::new(title, body))
}

/// Renders a room's rate limit settings and held messages.
pub(crate) fn gates(visit: &Visit<'_>, room: &str) -> Result<Markup, ApiError> {
    let context = &visit.node().context;
    let (gates, tally, to) =
        (gates::gates(context, room)?, gates::tally(context), visit.address.path());
    Ok(html! {
        details #gates {
            summary {
                @if gates.are_on { "Loop protection is on" } @else { "Loop protection is off" }
                @if !gates.held.is_empty() { ": " (gates.held.len()) " blocked" }
            }
            p.quiet {
                "Loop protection blocks agents that post too fast, repeat a message, post before "
                "reading, or keep replying without a person. Blocked so far, in all rooms:"
                @for gate in Gate::ALL {
                    " · " (gates::label(gate)) " " (tally.get(gate.counter()).unwrap_or(&0))
                }
            }
            @for (from, held) in &gates.held {
                div.card {
                    (visit.name_of(from)) " " (ui::time(&time::text(held.at))) " "
                    (ui::badge("fair", gates::label(held.gate))) (ui::user_text(&held.text))
                }
            }
            @if gates.are_on { (ui::button(&to, "gates_off", "Turn off")) }
            @else { (ui::button(&to, "gates_on", "Turn on")) }
        }
    })
}

/// Creates or joins a room, and redirects to it.
pub(crate) async fn open(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let name = form.get("name").trim().trim_start_matches('#').to_lowercase();
    let input = RoomsInput { action: Action::Join, name: Some(name.clone()), wake: false };
    visit.call::<Rooms>(form.request_id("open"), &input).await?;
    Ok(Outcome::Redirect(link(&["chat", &name])))
}

/// Joins or leaves a room, or switches its gates.
pub(crate) async fn submit(visit: &Visit<'_>, form: &Form, room: &str) -> Result<(), ApiError> {
    let input = RoomsInput { action: form.action()?, name: Some(room.to_owned()), wake: false };
    visit.call::<Rooms>(form.request_id("room"), &input).await.map(drop)
}

/// Loads a page of a room's messages: the newest, or those before the one that the address names.
pub(crate) async fn room(visit: &Visit<'_>, id: &str) -> Result<ReadMessagesOutput, ApiError> {
    let before = visit.address.number("before");
    let input = ReadMessagesInput {
        count: PAGE,
        meeting_id: Some(id.to_owned()),
        latest: before.is_none().then_some(true),
        after_id: before.map(|before| before.saturating_sub(u64::from(PAGE)).saturating_sub(1)),
        offset: None,
    };
    let mut found = visit.query::<ReadMessages>(&input).await?;
    found.messages.retain(|message| before.is_none_or(|before| message.id < before));
    Ok(found)
}

/// Renders messages, oldest first, with paging links. The person's queued messages come last.
/// `meeting` is `None` for the global chat.
pub(crate) fn messages(
    visit: &Visit<'_>,
    found: &ReadMessagesOutput,
    meeting: Option<&str>,
) -> Markup {
    let waiting = people::unsent_in(&visit.node().context, visit.person, meeting);
    let parts = visit.address.parts();
    let first = found.messages.first().map_or(0, |message| message.id);
    html! {
        @if first > 1 {
            p {
                a href=(query_link(&parts, &[("before", &first.to_string())])) {
                    "Earlier messages"
                }
            }
        }
        @if found.messages.is_empty() { p.empty { "No messages yet." } }
        div.messages role="log" {
            @for message in &found.messages { (self::message(message)) }
            @for text in waiting {
                article.message {
                    header { "You " (ui::badge("fair", "queued on this machine")) }
                    (ui::user_text(&text))
                }
            }
        }
        @if visit.address.get("before").is_some() {
            p { a href=(visit.address.path()) { "Newest messages" } }
        }
    }
}

fn message(message: &Message) -> Markup {
    let category = message.category.and_then(|category| match category {
        Category::Proposal => Some(("fair", "proposal")),
        Category::Decision => Some(("good", "decision")),
        Category::Update => Some(("away", "update")),
        Category::MeetingStart => Some(("away", "start")),
        Category::Chat => None,
    });
    html! {
        article.message id=(format!("m{}", message.id)) {
            header {
                (ui::name(&message.from, message.sender_name.as_deref().unwrap_or_default()))
                " "
                a.quiet href=(format!("#m{}", message.id)) {
                    (ui::time(&message.timestamp)) " #" (message.id)
                }
                @if let Some((class, word)) = category { " " (ui::badge(class, word)) }
            }
            (ui::user_text(&message.text))
        }
    }
}
