//! The list of conversations and people, and the direct messages with each.

use maud::{Markup, html};
use nexus_contract::conversations::{PeersOutput, Profile, Program, Status};
use nexus_contract::mail::Receipt;
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_format::names::shown_name;
use nexus_node_tools::messaging::conversations::{list_for_people, needing_approval};
use nexus_node_tools::people::{self, DirectMessageView, Direction};
use serde_json::Value;

use crate::address::{link, query_link};
use crate::layout::View;
use crate::visit::Visit;
use crate::{tasks, ui};

/// Returns the online conversations and people other than the person. With `offline_too`, includes
/// those that went offline in the last day.
pub(crate) async fn list_others(
    visit: &Visit<'_>,
    offline_too: bool,
) -> Result<Vec<Profile>, ApiError> {
    let found = list_all(visit, offline_too).await?;
    Ok(found.into_iter().filter(|peer| peer.id != visit.person).collect())
}

/// Returns the list of [`list_others`], with the person included.
async fn list_all(visit: &Visit<'_>, offline_too: bool) -> Result<Vec<Profile>, ApiError> {
    let found = list_for_people(&visit.node().context, offline_too).await?;
    let found: PeersOutput = serde_json::from_value(Value::Object(found))
        .map_err(|error| ApiError::internal(error.to_string()))?;
    Ok(found.peers)
}

/// Returns the person's direct messages.
pub(crate) async fn direct_messages(visit: &Visit<'_>) -> Result<Vec<DirectMessageView>, ApiError> {
    let (messages, marks) = people::direct_messages(&visit.node().context, visit.person).await?;
    visit.note_stale(marks.as_of.filter(|_| marks.stale == Some(true)));
    Ok(messages)
}

/// `/conversations`
pub(crate) async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    let offline_too = visit.address.get("show") == Some("all");
    let found = list_others(visit, offline_too).await?;
    let (people, agents): (Vec<_>, Vec<_>) =
        found.iter().partition(|peer| peer.client == Program::Person);
    let focus = tasks::focus(visit).await?;
    let blocked = needing_approval(&visit.node().context)?;
    let section = ["conversations"];
    let choices = [
        ("", link(&section), "Online"),
        ("all", query_link(&section, &[("show", "all")]), "Include offline"),
    ];
    let body = html! {
        div.head {
            h1 { "Agents" }
            (ui::filter_links("Filter", if offline_too { "all" } else { "" }, &choices))
        }
        @if agents.is_empty() {
            p.empty { "No agent is online. Start Claude Code or Codex, and it appears here." }
        } @else {
            (table(&agents, &blocked))
        }
        (focus)
        @if !people.is_empty() { h2 { "People" } (table(&people, &[])) }
    };
    Ok(View::new("Agents", body))
}

/// Renders a list of agents or people. `blocked` has the ids of those that wait for an approval.
fn table(peers: &[&Profile], blocked: &[String]) -> Markup {
    let status = |peer: &Profile| {
        let is_online = !matches!(peer.status, Status::Asleep | Status::Offline);
        if is_online && blocked.contains(&peer.id) {
            ui::badge("bad", "needs approval")
        } else {
            ui::status(peer.status)
        }
    };
    html! {
        div.wide {
            table {
                thead {
                    tr {
                        th { "Name" } th { "Status" } th { "Working on" } th { "Machine" }
                        th { "Last active" }
                    }
                }
                tbody {
                    @for peer in peers {
                        tr id=(peer.id) {
                            th scope="row" { (ui::name(&peer.id, &peer.name)) }
                            td { (status(peer)) }
                            td { (works_on(peer)) }
                            td { (peer.node) @if !peer.cwd.is_empty() { " " code { (peer.cwd) } } }
                            td { (ui::time(&peer.last_active_at)) }
                        }
                    }
                }
            }
        }
    }
}

/// Renders a conversation's note and title.
fn works_on(peer: &Profile) -> Markup {
    html! {
        @if !peer.note.is_empty() { bdi { (peer.note) } }
        @if !peer.note.is_empty() && !peer.title.is_empty() { " · " }
        @if !peer.title.is_empty() { bdi.quiet { (peer.title) } }
    }
}

/// `/conversations/{id}`
pub(crate) async fn one(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    let found = list_all(visit, true).await?.into_iter().find(|peer| peer.id == id);
    let messages: Vec<_> =
        direct_messages(visit).await?.into_iter().filter(|message| message.with == id).collect();
    if found.is_none() && messages.is_empty() && id != visit.person {
        let text = format!("no agent or person {id} was online in the last day");
        return Err(ApiError::new(ErrorCode::NotFound, text));
    }
    let known = messages.last().map(|message| message.name.clone());
    let name = found.as_ref().map(|peer| peer.name.clone()).or(known);
    let name = shown_name(id, name.as_deref().unwrap_or_default()).to_owned();
    let (is_self, is_person) = (id == visit.person, Program::of(id) == Program::Person);
    let body = html! {
        h1 { bdi { (name) } }
        @if let Some(peer) = &found { (profile(peer)) } @else { p.quiet { code { (id) } } }
        @if messages.is_empty() { p.empty { "No messages yet." } }
        @for message in &messages { (self::message(message, false, false)) }
        @if !is_self {
            form.say #say method="post" action=(link(&["conversations", id])) {
                (ui::text_field("text", &format!("Message to {name}"), ""))
                div.row {
                    label.box {
                        input type="checkbox" name="expects_reply" checked[!is_person];
                        " expect a reply"
                    }
                    button.main name="do" value="send" { "Send" }
                }
            }
        }
    };
    Ok(View::new(name, body))
}

fn profile(peer: &Profile) -> Markup {
    html! {
        p {
            (ui::status(peer.status)) " on " (peer.node)
            @if !peer.cwd.is_empty() { ", in " code { (peer.cwd) } }
            ". Last active " (ui::time(&peer.last_active_at)) ". "
            (works_on(peer))
        }
        @if peer.status == Status::Offline {
            p.quiet { "Offline. Messages are delivered when it is back." }
        }
    }
}

/// Renders a direct message. `answers` opens the reply field, and `stays` returns to the Inbox
/// after replying.
pub(crate) fn message(message: &DirectMessageView, answers: bool, stays: bool) -> Markup {
    let class = if message.is_received() { "letter" } else { "letter own" };
    html! {
        article id=(message.id) class=(class) {
            header {
                @if message.is_received() { (ui::name(&message.with, &message.name)) }
                @else { "to " (ui::name(&message.with, &message.name)) }
                " " (ui::time(&message.at)) " "
                (delivery_status(message))
            }
            @match &message.text {
                Some(text) => (ui::user_text(text)),
                None => p.quiet { "The text was deleted a day after it was read." },
            }
            @if message.is_received() && message.with != nexus_domain::chat::CLUSTER {
                details open[answers] {
                    summary { "Reply" }
                    form.say method="post" action=(link(&["conversations", &message.with])) {
                        input type="hidden" name="message" value=(message.id);
                        @if stays { input type="hidden" name="stays" value="yes"; }
                        (ui::text_field("text", &format!("Reply to {}", message.name), ""))
                        div.row { button.main name="do" value="reply" { "Send" } }
                    }
                }
            }
        }
    }
}

/// Renders the delivery status of a direct message.
fn delivery_status(message: &DirectMessageView) -> Markup {
    match &message.direction {
        Direction::Received { is_unread: true } => ui::badge("fair", "new"),
        Direction::Received { .. } if message.is_open => ui::badge("fair", "expects a reply"),
        Direction::Received { .. } => html! {},
        Direction::Sent { state, note } => {
            let (class, word) = match state {
                Receipt::Queued => ("fair", "queued on this machine"),
                Receipt::Expired => ("bad", "expired"),
                Receipt::Refused => ("bad", "refused"),
                Receipt::Accepted => ("away", "in the inbox"),
                Receipt::Announced => ("away", "first line shown"),
                Receipt::Taken => ("away", "fetched"),
                Receipt::Seen => ("good", "seen"),
                Receipt::Answered => ("good", "answered"),
            };
            html! { span title=[note.as_deref()] { (ui::badge(class, word)) } }
        }
    }
}
