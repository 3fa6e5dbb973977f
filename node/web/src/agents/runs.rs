//! Renders the part of a run that its session file lacks: words that are still being written, a
//! queued prompt, and the reason for a failure.

use maud::{Markup, html};
use nexus_contract::CallerId as _;
use nexus_contract::agents::{Run, RunStatus, Usage};
use nexus_contract::timeline::{Content, Entry};
use nexus_node_format::time;
use nexus_node_tools::directory::is_live;

use super::session::Page;
use super::transcript;
use crate::markdown;
use crate::strings::{agents as strings, ui as words};
use crate::ui::{self, Tone};
use crate::visit::Visit;

/// The length of the end of a message that is looked for in a run's output.
const ENDING_BYTES: usize = 120;
/// The size from which the output in a list of runs may have lost its beginning.
const SHORTENED_OUTPUT_BYTES: usize = 4_000;

/// Renders the runs that are live or have just ended, and the usage of the last turn.
pub(super) fn after_transcript(page: &Page<'_>) -> Markup {
    let found = page.found;
    let path = page.place.link();
    // A later turn in a terminal makes the last run a thing of the past.
    let last = found.runs.last().filter(|run| {
        let mut later = written(run, &found.entries).unwrap_or_default().iter();
        let is_later = |at: f64| run.ended_at.is_some_and(|ended| at > ended);
        !later
            .any(|entry| matches!(entry.content, Content::User(_)) && entry.at.is_none_or(is_later))
    });
    let is_last = |run: &Run| last.is_some_and(|last| last.id == run.id);
    let is_shown = |run: &&Run| is_live(run) || (is_last(run) && run.status != RunStatus::Done);
    let usage = last.and_then(|run| run.usage).or(found.last_turn);
    let is_replaced = |run: &Run| {
        run.status == RunStatus::Done && !run.asked_session_id.is_empty() && !run.resumed
    };
    html! {
        @for run in found.runs.iter().filter(is_shown) {
            (render(page.visit, run, written(run, &found.entries), &path))
        }
        @if last.is_some_and(is_replaced) { p.turn-status #replaced { (strings::replaced()) } }
        @if let Some(run) = last.filter(|run| run.status == RunStatus::Done) {
            (steps(run, false))
        }
        @if let Some(usage) = usage && !found.runs.iter().any(is_live) { (tokens(usage)) }
    }
}

/// Renders a run without a transcript. `path` is that of its page.
pub(super) fn alone(visit: &Visit<'_>, run: &Run, path: &str) -> Markup {
    html! {
        (render(visit, run, None, path))
        @if let Some(usage) = run.usage { (tokens(usage)) }
    }
}

/// Renders a run. `written` are its entries in the transcript, if that has its prompt.
fn render(visit: &Visit<'_>, run: &Run, written: Option<&[Entry]>, path: &str) -> Markup {
    let caption = html! {
        @if run.by != visit.person && run.by.caller_kind().is_conversation() {
            (visit.name_of(&run.by))
        }
        @if run.status == RunStatus::Queued {
            (ui::badge(Tone::Neutral, strings::queued()))
            form method="post" action=(path) {
                (ui::hidden("run", &run.id))
                button.quiet.small name="do" value="stop" { (words::cancel()) }
            }
        }
        (ui::time(&time::text(time::from_seconds(run.started_at))))
    };
    let text = unwritten(&run.output, written.unwrap_or_default());
    let error = crate::reasons::plain(&run.error);
    html! {
        @if written.is_none() {
            (transcript::prompt(&format!("{}-text", run.id), &run.text, &caption))
        }
        (steps(run, written.is_none()))
        div.turn-run id=(run.id) {
            @if !text.is_empty() { div.turn-text { (markdown::render(text)) } }
            @match run.status {
                RunStatus::Queued | RunStatus::Done => {}
                RunStatus::Running if run.paused => {
                    p.turn-status { (ui::badge(Tone::Neutral, strings::run_paused())) }
                }
                RunStatus::Running => {
                    p.turn-status.turn-running { span.dot.active {} (strings::run_in_progress()) }
                }
                RunStatus::Stopped => {
                    p.turn-status {
                        (ui::badge(Tone::Neutral, strings::stopped()))
                        @if run.error != run.status.as_str() { (ui::text(&error)) }
                    }
                }
                RunStatus::Failed => {
                    (ui::callout(Tone::Danger, &html! {
                        p { b { (strings::run_failed()) } } p { (ui::text(&error)) }
                    }))
                }
            }
        }
    }
}

/// Renders the steps of a run, which include the node's remarks, such as a missing sandbox.
fn steps(run: &Run, is_open: bool) -> Markup {
    html! {
        @if !run.steps.is_empty() {
            details.fold.turn-steps id=(format!("{}-steps", run.id)) open[is_open] {
                summary { (strings::run_log()) }
                ul {
                    @for step in &run.steps {
                        li { (ui::text(&crate::reasons::if_generated(step))) }
                    }
                }
            }
        }
    }
}

fn tokens(usage: Usage) -> Markup {
    html! {
        p.turn-status #usage {
            span { (strings::tokens(rounded(usage.input_tokens), rounded(usage.output_tokens))) }
            @if let Some(dollars) = usage.session_cost_usd {
                span { (strings::cost(format!("{dollars:.2}"))) }
            }
        }
    }
}

/// Formats a number of tokens, such as `974`, `53k` or `1.2M`.
fn rounded(count: u64) -> String {
    match count {
        0..10_000 => count.to_string(),
        10_000..1_000_000 => format!("{}k", count / 1_000),
        _ => format!("{}.{}M", count / 1_000_000, count / 100_000 % 10),
    }
}

/// Returns the entries that follow a run's prompt; `None` if the transcript does not have it yet.
fn written<'a>(run: &Run, entries: &'a [Entry]) -> Option<&'a [Entry]> {
    if run.status == RunStatus::Queued {
        return None;
    }
    let is_new = |at: f64| at >= run.started_at;
    let prompt = entries.iter().rposition(|entry| {
        matches!(&entry.content, Content::User(text) if text.trim() == run.text.trim())
            && entry.at.is_none_or(is_new)
    });
    // The prompt of a long run is on an earlier page.
    let first = || entries.iter().position(|entry| entry.at.is_some_and(is_new));
    entries.get(prompt.map(|index| index + 1).or_else(first)?..)
}

/// Returns the end of a run's output that follows its last message in the transcript.
fn unwritten<'a>(output: &'a str, written: &[Entry]) -> &'a str {
    let last = written.iter().rev().find_map(|entry| match &entry.content {
        Content::Agent(text) => Some(text.trim()),
        Content::User(_) | Content::Notice(_) | Content::Tool(_) => None,
    });
    let Some(last) = last else { return output.trim() };
    let ending = last.get(last.floor_char_boundary(last.len().saturating_sub(ENDING_BYTES))..);
    match output.rsplit_once(ending.unwrap_or(last)) {
        Some((_, rest)) => rest.trim(),
        None if output.len() >= SHORTENED_OUTPUT_BYTES => output.trim(),
        // The file is ahead of the output.
        None => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streamed_words_are_not_repeated_after_the_transcript() {
        let content = Content::Agent("Looking.".to_owned());
        let written = [Entry { position: 0, index: 0, place: 0, at: None, content }];
        assert_eq!(unwritten("Look", &[]), "Look");
        assert_eq!(unwritten("Look", &written), "");
        assert_eq!(unwritten("Looking.\n\nIt is", &written), "It is");
    }
}
