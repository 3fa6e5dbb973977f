//! The one renderer for untrusted Markdown.
//!
//! Raw HTML is shown as text, images become links, links are restricted to the web, email and the
//! pages of the web UI, and control characters are shown as escapes. The output has no ids and no
//! `style` attributes. A single line break is kept, as in a chat.

mod inline;
#[cfg(test)]
mod tests;
mod writer;

use maud::{Markup, html};
use nexus_contract::limits::DOCUMENT_BYTES_MAX;
use nexus_rt::terminal;
use pulldown_cmark::{Event, Options, Parser, TagEnd};
use writer::Headings;

use crate::strings::chat as strings;

/// The size above which a text is folded.
const FOLD_BYTES: usize = 4_000;
/// The number of lines above which a text is folded.
const FOLD_LINES: usize = 80;
/// The size after which a text is cut, with a note. The longest chat message fits.
const TEXT_BYTES_MAX: usize = 128 * 1024;
/// The size of the beginning of a text from which its summary is made.
const SUMMARY_BYTES_MAX: usize = 8 * 1024;

/// Renders a text that is one of many on a page. A long one is folded, and its headings are not
/// part of the page's outline.
pub(crate) fn render(text: &str) -> Markup {
    let body = render_up_to(text, TEXT_BYTES_MAX, Headings::Styled);
    if text.len() <= FOLD_BYTES && text.lines().count() <= FOLD_LINES {
        return body;
    }
    html! {
        div.markdown-long {
            (body)
            details {
                summary {
                    span.markdown-more { (strings::show_all()) }
                    span.markdown-less { (strings::show_less()) }
                }
            }
        }
    }
}

/// Renders a text that is the subject of its page: unfolded, with headings below the page's `h1`.
pub(crate) fn document(text: &str) -> Markup {
    let bytes_max = usize::try_from(DOCUMENT_BYTES_MAX).unwrap_or(usize::MAX);
    html! { div.markdown-document { (render_up_to(text, bytes_max, Headings::Outline)) } }
}

/// Returns the beginning of a text as one line without Markdown syntax. If the text is longer than
/// `chars_max`, an ellipsis follows.
pub(crate) fn plain(text: &str, chars_max: usize) -> String {
    let (start, rest) = text.split_at(text.floor_char_boundary(SUMMARY_BYTES_MAX));
    let mut words = String::new();
    for event in parse(start) {
        match event {
            Event::Text(text)
            | Event::Code(text)
            | Event::Html(text)
            | Event::InlineHtml(text)
            | Event::InlineMath(text)
            | Event::DisplayMath(text) => words.push_str(&text),
            Event::End(
                TagEnd::Emphasis
                | TagEnd::Strong
                | TagEnd::Strikethrough
                | TagEnd::Link
                | TagEnd::Image,
            )
            | Event::FootnoteReference(_)
            | Event::TaskListMarker(_) => {}
            Event::Start(tag) if tag.to_end() == TagEnd::Item => words.push(' '),
            Event::Start(_) => {}
            Event::End(_) | Event::SoftBreak | Event::HardBreak | Event::Rule => words.push(' '),
        }
    }
    let line = terminal::plain(&words).split_whitespace().collect::<Vec<_>>().join(" ");
    let shown: String = line.chars().take(chars_max).collect();
    let is_whole = shown.len() == line.len() && rest.is_empty();
    if is_whole { shown } else { format!("{}…", shown.trim_end()) }
}

fn parse(text: &str) -> Parser<'_> {
    let options = Options::ENABLE_TABLES
        | Options::ENABLE_STRIKETHROUGH
        | Options::ENABLE_TASKLISTS
        | Options::ENABLE_FOOTNOTES;
    Parser::new_ext(text, options)
}

/// Renders the beginning of a text, and folds the rest as plain text. Markdown that exceeds the
/// writer's limits is shown as it is.
fn render_up_to(text: &str, bytes_max: usize, headings: Headings) -> Markup {
    let (shown, rest) = text.split_at(text.floor_char_boundary(bytes_max));
    html! {
        div.markdown dir="auto" {
            @if let Some(rendered) = writer::write(parse(shown), shown.len(), headings) {
                (rendered)
            } @else {
                p.markdown-source { (terminal::escaped(shown).as_ref()) }
            }
            @if !rest.is_empty() {
                details.fold {
                    summary { (strings::text_rest(rest.chars().count())) }
                    p.markdown-source { (terminal::escaped(rest).as_ref()) }
                }
            }
        }
    }
}
