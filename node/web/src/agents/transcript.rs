//! Renders the entries of a timeline, with the person's notes between them.

use maud::{Markup, html};
use nexus_contract::directory::State;
use nexus_contract::mail::Receipt;
use nexus_contract::timeline::{Anchor, Content, Entry};
use nexus_contract::{ApiError, CallerId as _};
use nexus_node_format::time;
use nexus_node_tools::people::{DirectMessageView, Direction};
use nexus_vendors::sessions::text::truncate_bytes;

use super::session::Page;
use super::{notices, tools};
use crate::address::query_link;
use crate::strings::{Language, agents as strings};
use crate::ui::{self, Load, Tone, lucide};
use crate::{markdown, pages};

/// The size of the part of a message that a page shows.
const MESSAGE_BYTES_MAX: usize = 16_000;
/// The size above which a prompt folds after its first paragraphs.
const UNFOLDED_BYTES_MAX: usize = 400;

/// Renders a page of entries. `notes` are the person's direct messages to the agent, oldest first.
pub(super) fn render(page: &Page<'_>, notes: &[DirectMessageView]) -> Markup {
    let Page { visit, found, anchor, .. } = *page;
    let first = found.entries.iter().find_map(millis);
    let last = found.entries.iter().rev().find_map(millis);
    // Neighbouring pages divide the notes at the times in each other's links.
    let from = if found.earlier.is_some() { visit.address.number("from").or(first) } else { None };
    let until = if found.later.is_some() { visit.address.number("until").or(last) } else { None };
    // Without times, all notes stand at the end of the last page.
    let has_notes = first.is_some() || found.later.is_none();
    let timed = notes.iter().filter_map(|note| Some((time::millis(&note.at)?, note)));
    let mut waiting = timed
        .filter(|(at, _)| has_notes && *at >= from.unwrap_or(0) && *at < until.unwrap_or(u64::MAX))
        .peekable();
    let mut items = Vec::new();
    let mut is_speaking = false;
    for entry in &found.entries {
        while let Some((_, own)) = waiting.next_if(|(at, _)| Some(*at) <= millis(entry)) {
            items.push(note(own));
            is_speaking = false;
        }
        let is_agent = matches!(entry.content, Content::Agent(_) | Content::Tool(_));
        if is_agent && !is_speaking {
            items.push(speaker(page, entry));
        }
        is_speaking = is_agent;
        items.push(render_entry(page, entry, notes));
    }
    items.extend(waiting.map(|(_, own)| note(own)));
    html! {
        @if let Some(before) = found.earlier && !matches!(anchor, Anchor::After(_)) {
            (neighbour(page, ("before", before), ("until", from), strings::earlier()))
        }
        @if let Anchor::Message(turn) = anchor { span.turn-anchor id=(format!("turn-{turn}")) {} }
        @for item in &items { (item) }
        @if let Some(after) = found.later && !matches!(anchor, Anchor::Before(_)) {
            (neighbour(page, ("after", after), ("from", until), strings::later()))
        }
    }
}

/// Renders the entry that a page was asked for, with all of its details.
pub(super) async fn whole_entry(page: &Page<'_>) -> Result<Markup, ApiError> {
    let is_asked = |entry: &&Entry| {
        page.anchor == Anchor::Entry { position: entry.position, index: entry.index }
    };
    let entry = page.found.entries.iter().find(is_asked).ok_or_else(pages::not_found)?.clone();
    let language = Language::current();
    let render = move || match &entry.content {
        Content::User(text) | Content::Notice(text) => ui::output(text),
        Content::Agent(text) => markdown::render(text),
        Content::Tool(call) => tools::details(&id(&entry), call),
    };
    let jobs = &page.visit.node().context.jobs;
    let rendered = jobs.blocking("render entry", move || language.sync_scope(render)).await;
    rendered.map_err(ApiError::internal)
}

/// Renders a prompt. One that a worker built for a task is a notice, since no person typed it.
pub(super) fn prompt(id: &str, text: &str, caption: &Markup) -> Markup {
    let attempt = text.lines().nth(1).and_then(|line| line.strip_prefix("Attempt "));
    if !text.starts_with("Task ") || attempt.is_none_or(|number| number.parse::<u64>().is_err()) {
        return bubble(id, text, caption);
    }
    html! {
        details.turn-notice id=(id) {
            summary {
                (ui::icon(lucide::LuBell))
                span.truncate { (crate::strings::tasks::page::task_prompt()) }
            }
            (ui::output(text))
            div.turn-caption { (caption) }
        }
    }
}

/// Renders a prompt or a note. `caption` stands below it.
pub(super) fn bubble(id: &str, text: &str, caption: &Markup) -> Markup {
    let (start, rest) = split_prompt(text);
    html! {
        article.turn-own id=(id) {
            div.turn-bubble dir="auto" {
                (ui::text(start))
                @if !rest.is_empty() {
                    details.turn-rest { summary { (strings::rest_of_prompt()) } (ui::text(rest)) }
                }
            }
            div.turn-caption { (caption) }
        }
    }
}

/// Splits a long prompt between paragraphs, into a visible and a folded part.
fn split_prompt(text: &str) -> (&str, &str) {
    let start = truncate_bytes(text, UNFOLDED_BYTES_MAX);
    let end = if text.len() > UNFOLDED_BYTES_MAX { start.rfind("\n\n") } else { None };
    let (start, rest) = end.and_then(|end| text.split_at_checked(end)).unwrap_or((text, ""));
    (start, rest.trim())
}

/// Renders the time of an entry, if it has one.
pub(super) fn time_of(entry: &Entry) -> Markup {
    html! { @if let Some(at) = millis(entry) { (ui::time(&time::text(at))) } }
}

fn millis(entry: &Entry) -> Option<u64> {
    entry.at.map(time::from_seconds)
}

fn id(entry: &Entry) -> String {
    format!("entry-{}-{}", entry.position, entry.index)
}

/// Renders the placeholder for the page before or after this one.
fn neighbour(
    page: &Page<'_>,
    (side, position): (&str, u64),
    (limit, millis): (&str, Option<u64>),
    label: &str,
) -> Markup {
    let position = position.to_string();
    let millis = millis.map(|it| it.to_string());
    let query = [(side, position.as_str()), (limit, millis.as_deref().unwrap_or_default())];
    let url = query_link(&["agents", &page.place.segment()], &query);
    ui::part(&format!("{side}-{position}"), &url, label, Load::Click)
}

/// Returns the URL of an entry's details. A new `version` makes an open page load them again.
fn entry_link(page: &Page<'_>, entry: &Entry, version: &str) -> String {
    let position = entry.position.to_string();
    let index = entry.index.to_string();
    let query = [("entry", position.as_str()), ("index", index.as_str()), ("v", version)];
    query_link(&["agents", &page.place.segment()], &query)
}

fn speaker(page: &Page<'_>, entry: &Entry) -> Markup {
    html! {
        div.turn-speaker id=(format!("{}-speaker", id(entry))) {
            (ui::avatar(&page.agent.kind, &page.agent.name))
            span.name { (ui::text(&page.agent.name)) }
            (time_of(entry))
        }
    }
}

fn render_entry(page: &Page<'_>, entry: &Entry, notes: &[DirectMessageView]) -> Markup {
    let id = id(entry);
    let rest = |text: &str| {
        let omitted = text.split_at(text.floor_char_boundary(MESSAGE_BYTES_MAX)).1.chars().count();
        html! {
            @if omitted > 0 {
                a.small href=(entry_link(page, entry, "")) { (strings::whole_message(omitted)) }
            }
        }
    };
    match &entry.content {
        Content::User(text) => {
            let run = page.found.runs.iter().rfind(|run| run.text.trim() == text.trim());
            let sender = run.map(|run| run.by.as_str()).filter(|by| *by != page.visit.person);
            let caption = html! {
                (rest(text))
                @if let Some(by) = sender.filter(|by| by.caller_kind().is_conversation()) {
                    (page.visit.name_of(by))
                }
                (time_of(entry))
            };
            prompt(&id, truncate_bytes(text, MESSAGE_BYTES_MAX), &caption)
        }
        Content::Notice(text) => {
            let start = truncate_bytes(text, MESSAGE_BYTES_MAX);
            let caption = html! { (rest(text)) (time_of(entry)) };
            notices::render(&id, start, &caption, page.visit.name(), notes)
        }
        Content::Agent(text) => html! {
            article.turn-text id=(id) {
                (markdown::render(truncate_bytes(text, MESSAGE_BYTES_MAX))) (rest(text))
            }
        },
        Content::Tool(call) => {
            let is_prompt = |later: &&Entry| matches!(later.content, Content::User(_));
            let prompt = page.found.entries.iter().rfind(is_prompt);
            let is_current = page.agent.state <= State::Working
                && page.found.later.is_none()
                && entry.at.is_some()
                && prompt.is_none_or(|prompt| prompt.position < entry.position);
            let version = format!("{:?}{}", call.status, call.output.len());
            let url = entry_link(page, entry, &version);
            tools::render(&id, call, &url, is_current.then_some(page.agent.state), &time_of(entry))
        }
    }
}

/// Renders a direct message of the person, with its delivery status.
fn note(note: &DirectMessageView) -> Markup {
    let caption = html! {
        @if let Direction::Sent { state, .. } = &note.direction {
            @match state {
                Receipt::Queued | Receipt::Accepted | Receipt::Announced => {
                    span { (strings::note_sent()) }
                }
                Receipt::Taken | Receipt::Seen | Receipt::Answered => {
                    span { (strings::note_read()) }
                }
                Receipt::Refused => {
                    (ui::badge(Tone::Danger, strings::note_failed()))
                }
            }
        }
        (ui::time(&note.at))
    };
    bubble(&format!("note-{}", note.id), note.text.as_deref().unwrap_or_default(), &caption)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prompt_of_a_worker_is_a_notice() {
        let is_bubble = |text| prompt("a", text, &html! {}).0.contains("turn-bubble");
        assert!(!is_bubble("Task 4: Add a cart\nAttempt 2\n\nCheck failed"));
        assert!(is_bubble("Task 4: is it done?\nAttempt it again"));
    }

    #[test]
    fn only_a_long_prompt_folds_between_paragraphs() {
        let long = "é".repeat(UNFOLDED_BYTES_MAX);
        assert_eq!(split_prompt("a\n\nb"), ("a\n\nb", ""));
        assert_eq!(split_prompt(&long), (long.as_str(), ""));
        assert_eq!(split_prompt(&format!("a\n\nb\n\n{long}")), ("a\n\nb", long.as_str()));
    }
}
