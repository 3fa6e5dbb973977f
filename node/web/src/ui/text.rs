//! Plain text from users, agents and programs. Markdown is rendered in `markdown.rs`.

use maud::{Markup, html};
use nexus_node_format::time::local_times;
use nexus_rt::terminal::escaped;

use super::{icon, lucide};
use crate::strings::ui as strings;

/// The size of the visible part of a long output.
const PREVIEW_BYTES: usize = 16_000;

/// Renders a name, a title or a path. Control characters are shown as escapes, and the text cannot
/// change the direction of its surroundings.
pub(crate) fn text(text: &str) -> Markup {
    html! { bdi { (escaped(text).as_ref()) } }
}

/// Does the same as [`text`] for a value in a sentence of the catalogue, or in an attribute.
pub(crate) fn isolated(text: &str) -> String {
    let text = escaped(text);
    if text.is_ascii() { text.into_owned() } else { format!("\u{2068}{text}\u{2069}") }
}

/// Joins names for a sentence.
pub(crate) fn listed<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let names: Vec<String> = names.into_iter().map(isolated).collect();
    names.join(strings::list_separator())
}

/// Returns the beginning of a text whose length nothing else limits.
pub(crate) fn clipped(text: &str) -> String {
    const CHARS_MAX: usize = 300;
    nexus_text::truncate(text, CHARS_MAX)
}

/// Renders a sentence whose commands are in backticks, with its times in the local zone.
pub(crate) fn sentence(text: &str) -> Markup {
    let text = local_times(text);
    let text = escaped(&text);
    let is_balanced = text.matches('`').count().is_multiple_of(2);
    html! {
        bdi {
            @for (index, part) in text.split(|it: char| it == '`' && is_balanced).enumerate() {
                @if index % 2 == 1 { code { (part) } } @else { (part) }
            }
        }
    }
}

/// Renders the output of a program, without terminal colours. The rest of a long one is folded.
pub(crate) fn output(text: &str) -> Markup {
    let plain = anstream::adapter::strip_str(text).to_string().replace("\r\n", "\n");
    let plain = escaped(&plain);
    let (shown, rest) = plain.split_at(plain.floor_char_boundary(PREVIEW_BYTES));
    html! {
        pre.output tabindex="0" dir="ltr" { (shown) }
        @if !rest.is_empty() {
            details.fold {
                summary { (strings::more_characters(rest.chars().count())) }
                pre.output tabindex="0" dir="ltr" { (rest) }
            }
        }
    }
}

/// Renders a command for the reader to run, with a copy button.
pub(crate) fn command(command: &str) -> Markup {
    html! {
        div.command {
            code dir="ltr" { (escaped(command).as_ref()) }
            button.icon-button type="button" data-copy=(command) aria-label=(strings::copy()) {
                (icon(lucide::LuCopy))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_loses_colours_but_no_text() {
        let shown = output("\u{1b}[31mFAILED\u{1b}[0m\r\nnext").into_string();
        assert!(shown.contains(">FAILED\nnext<"), "{shown}");
        let long = output(&"ü".repeat(PREVIEW_BYTES)).into_string();
        assert_eq!(long.matches('ü').count(), PREVIEW_BYTES);
    }
}
