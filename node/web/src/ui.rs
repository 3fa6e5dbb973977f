//! Components that many pages share: times, names, message texts and form fields.

use maud::{Markup, html};
use nexus_contract::board::Participant;
use nexus_contract::conversations::Status;
use nexus_node_format::names::shown_name;

use crate::address::link;

/// Punctuation that is not part of a URL at its end.
const TRAILING_PUNCTUATION: &[char] =
    &['.', ',', ';', ':', '!', '?', ')', ']', '}', '\'', '"', '*', '`', '>'];

/// The length above which a text is collapsed.
const COLLAPSE_CHARS: usize = 4_000;
/// The size of a collapsed text's visible part.
const PREVIEW_BYTES: usize = 2_000;

/// Returns whether a text is a timestamp.
pub(crate) fn is_time(text: &str) -> bool {
    text.parse::<jiff::Timestamp>().is_ok()
}

/// Formats a count with its noun in singular or plural.
pub(crate) fn count(number: u64, what: &str) -> String {
    if number == 1 { format!("1 {what}") } else { format!("{number} {what}s") }
}

/// Shows a time in this machine's time zone.
pub(crate) fn time(at: &str) -> Markup {
    let Ok(stamp) = at.parse::<jiff::Timestamp>() else { return html! { (at) } };
    let local = stamp.to_zoned_datetime(jiff::tz::TimeZone::system());
    let (short, long) = (local.strftime("%b %-d, %H:%M"), local.strftime("%Y-%m-%d %H:%M:%S %Z"));
    html! { time datetime=(at) title=(long.to_string()) { (short.to_string()) } }
}

/// Renders a name: as a link for a conversation or person, otherwise as text.
pub(crate) fn name(id: &str, name: &str) -> Markup {
    let shown = shown_name(id, name);
    html! {
        @if id.contains(':') {
            a.who href=(link(&["conversations", id])) { bdi { (shown) } }
        } @else {
            span.who { bdi { (shown) } }
        }
    }
}

/// Renders a participant of a task or a decision.
pub(crate) fn actor(one: &Participant) -> Markup {
    name(&one.id, &one.name)
}

/// Shows a field for several lines that may stay empty.
pub(crate) fn lines_field(name: &str, label: &str) -> Markup {
    html! { label { span { (label) } textarea name=(name) rows="3" dir="auto" {} } }
}

/// Renders plain text with its URLs as links. A long text is collapsed.
pub(crate) fn user_text(text: &str) -> Markup {
    let cut =
        text.char_indices().nth(COLLAPSE_CHARS).map(|_| text.floor_char_boundary(PREVIEW_BYTES));
    let (shown, rest) = text.split_at(cut.unwrap_or(text.len()));
    html! {
        (lines(shown))
        @if !rest.is_empty() {
            details {
                summary { "… and " (rest.chars().count()) " more characters" }
                (lines(rest))
            }
        }
    }
}

fn lines(text: &str) -> Markup {
    html! {
        div.said dir="auto" {
            @for (is_link, part) in split_links(text) {
                @if is_link { a href=(part) rel="noreferrer" { (part) } } @else { (part) }
            }
        }
    }
}

/// Splits a text into URLs and the text between them.
fn split_links(text: &str) -> Vec<(bool, &str)> {
    let mut parts = Vec::new();
    let mut rest = text;
    let is_link = |text: &str| text.starts_with("https://") || text.starts_with("http://");
    let found = |rest: &str| {
        let mut begun = rest.match_indices("http").map(|(at, _)| at);
        begun.find(|at| rest.get(*at..).is_some_and(is_link))
    };
    while let Some(at) = found(rest) {
        let (before, from) = rest.split_at(at);
        let is_end =
            |character: char| character.is_whitespace() || "<>\"|\\^`{}".contains(character);
        let (link, _) = from.split_at(from.find(is_end).unwrap_or(from.len()));
        let link = link.trim_end_matches(TRAILING_PUNCTUATION);
        let (link, after) = from.split_at(link.len().max("http:".len()));
        let is_whole = link.split_once("://").is_some_and(|(_, place)| !place.is_empty());
        parts.extend([(false, before), (is_whole, link)]);
        rest = after;
    }
    parts.push((false, rest));
    parts.retain(|(_, part)| !part.is_empty());
    parts
}

/// Renders the status badge of a conversation.
pub(crate) fn status(status: Status) -> Markup {
    let (class, word) = match status {
        Status::Working => ("good", "working"),
        Status::Listening => ("good", "listening"),
        Status::Idle => ("fair", "idle"),
        Status::Asleep => ("away", "asleep"),
        Status::Offline => ("away", "offline"),
    };
    badge(class, word)
}

/// Renders a status badge in the colour of `class`.
pub(crate) fn badge(class: &str, word: &str) -> Markup {
    html! { span.mark.(class) { (word) } }
}

/// Shows a field for a long text, sent with the button or Ctrl-Enter.
pub(crate) fn text_field(name: &str, label: &str, value: &str) -> Markup {
    html! {
        label {
            span { (label) }
            textarea name=(name) rows="3" required dir="auto" { (value) }
        }
    }
}

/// Shows a field for one line.
pub(crate) fn line_field(name: &str, label: &str, is_required: bool) -> Markup {
    html! {
        label {
            span { (label) }
            input name=(name) required[is_required] dir="auto" autocomplete="off";
        }
    }
}

/// Renders a name field that suggests `names`.
pub(crate) fn name_field(name: &str, label: &str, names: &[&str]) -> Markup {
    html! {
        label {
            span { (label) }
            input name=(name) list="names" dir="auto" autocomplete="off";
        }
        datalist #names { @for name in names { option value=(name) {} } }
    }
}

/// Renders a form with a single button.
pub(crate) fn button(to: &str, action: &str, label: &str) -> Markup {
    html! {
        form method="post" action=(to) { button name="do" value=(action) { (label) } }
    }
}

/// Renders the filter links of a list, marking the current one.
pub(crate) fn filter_links(label: &str, current: &str, all: &[(&str, String, &str)]) -> Markup {
    html! {
        nav.choices aria-label=(label) {
            @for (value, path, title) in all {
                a href=(path) aria-current=[(*value == current).then_some("true")] { (title) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_http_urls_become_links() {
        let links = |text| {
            let parts = split_links(text);
            let whole: String = parts.iter().map(|(_, part)| *part).collect();
            assert_eq!(whole, text);
            parts.into_iter().filter(|(is_link, _)| *is_link).map(|(_, it)| it).collect::<Vec<_>>()
        };
        assert_eq!(
            links("see https://a.example/b?c=d#e, or (http://f)."),
            ["https://a.example/b?c=d#e", "http://f"]
        );
        for none in ["", "javascript:alert(1)", "https://", "a https:// b", "http", "ftp://x"] {
            assert!(links(none).is_empty(), "{none}");
        }
        assert_eq!(links("\"https://a/<b>\""), ["https://a/"]);
    }

    #[test]
    fn text_is_escaped() {
        let bad = "<script>alert(\"1\")</script> & \u{202e}drow";
        for shown in [user_text(bad), name("claude:<b>", bad), badge("good", bad), time(bad)] {
            let shown = shown.into_string();
            assert!(!shown.contains("<script") && !shown.contains("<b>"), "{shown}");
        }
    }

    #[test]
    fn time_keeps_the_full_timestamp_in_its_attribute() {
        let shown = time("2026-01-02T03:04:05.678Z").into_string();
        assert!(shown.contains("datetime=\"2026-01-02T03:04:05.678Z\""), "{shown}");
    }
}
