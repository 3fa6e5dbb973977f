//! The lines of a diff as HTML.
//!
//! Both layouts have the lines in the order of a unified diff. The stylesheet arranges the split
//! one in two columns, and only on a wide screen.

use std::collections::BTreeMap;

use maud::{Markup, html};

use super::comments::Anchor;
use super::diff::{Ending, File, Kind, Line, blocks};
use super::spans::{self, Span};
use crate::strings::tasks::review as strings;

/// The way in which lines are rendered.
#[derive(Debug, Default)]
pub(super) struct Options {
    pub(super) is_split: bool,
    /// True for no syntax highlighting.
    pub(super) is_plain: bool,
    /// The URL of the form for a comment, without the anchor at its end, if lines take comments.
    pub(super) comment_url: Option<String>,
    /// True if removed lines take comments too.
    pub(super) has_base_numbers: bool,
    /// The comments and forms to show below lines.
    pub(super) notes: Vec<(Anchor, Markup)>,
    /// The links to unchanged lines, by the position of the line that follows each.
    pub(super) gaps: BTreeMap<usize, Markup>,
}

/// Renders consecutive lines of a file.
pub(super) fn render(file: &File, lines: &[Line], options: &Options) -> Markup {
    let spans = spans::of(if options.is_plain { "" } else { &file.name }, lines);
    let gap = |at: usize| html! { @if let Some(link) = options.gaps.get(&at) { (link) } };
    let rows = lines.iter().zip(&spans).map(|(line, spans)| row(file, line, spans, options));
    let mut rows = rows.enumerate().map(|(at, row)| html! { (gap(at)) (row) });
    // A file that is only added or only deleted would leave one column empty.
    let is_split = options.is_split && file.added > 0 && file.removed > 0;
    let is_numbered = lines.iter().any(|line| line.old.or(line.new).is_some());
    html! {
        div.diff-lines.diff-split[is_split].diff-unnumbered[!is_numbered] tabindex="0" dir="ltr" {
            div.diff-rows {
                @for block in blocks(lines) {
                    @let own = html! { @for row in rows.by_ref().take(block.len()) { (row) } };
                    @if is_split { div.diff-block { (own) } } @else { (own) }
                }
                (gap(lines.len()))
            }
        }
    }
}

fn row(file: &File, line: &Line, spans: &[Span<'_>], options: &Options) -> Markup {
    let class = match line.kind {
        Kind::Hunk | Kind::Other => {
            return html! { div.diff-hunk { (line.text) (remarks(file, line)) } };
        }
        Kind::Context => "diff-context",
        Kind::Added => "diff-added",
        Kind::Removed => "diff-removed",
    };
    let code = html! { @for part in spans { (span(part)) } (remarks(file, line)) };
    let anchor = if line.kind != Kind::Removed || options.has_base_numbers {
        Anchor::of(line)
    } else {
        None
    };
    let has_copy = options.is_split && line.kind == Kind::Context;
    html! {
        @if has_copy {
            div.diff-line.diff-copy aria-hidden="true" {
                span.diff-number data-old=[line.old] {} span.diff-code { (code) }
            }
        }
        div.diff-line.(class) {
            (number(line, anchor, options))
            @if line.kind == Kind::Added { ins.diff-code { (code) } }
            @else if line.kind == Kind::Removed { del.diff-code { (code) } }
            @else { span.diff-code { (code) } }
            @for (_, note) in options.notes.iter().filter(|(place, _)| Some(*place) == anchor) {
                div.diff-note { (note) }
            }
        }
    }
}

/// Renders the line numbers, which link to the form for a comment. The links are no tab stops: the
/// form of a whole file has a field for the line.
fn number(line: &Line, anchor: Option<Anchor>, options: &Options) -> Markup {
    let (Some(url), Some(anchor)) = (&options.comment_url, anchor) else {
        return html! { span.diff-number data-old=[line.old] data-new=[line.new] {} };
    };
    html! {
        a.diff-number href={ (url) (anchor.to_string()) "#new-comment" } tabindex="-1"
            data-comment=(anchor.to_string()) data-old=[line.old] data-new=[line.new]
            aria-label=(comment_label(anchor)) {}
    }
}

/// Returns the label of the link and the form for a comment.
pub(super) fn comment_label(anchor: Anchor) -> String {
    match anchor {
        Anchor::File => strings::comment_on_file().to_owned(),
        Anchor::Line(number) => strings::comment_on_line(number),
        Anchor::Removed(number) => strings::comment_on_removed_line(number),
    }
}

fn span(part: &Span<'_>) -> Markup {
    html! {
        @if part.is_changed { mark class=[part.class] { (part.text) } }
        @else if let Some(class) = part.class { span class=(class) { (part.text) } }
        @else { (part.text) }
    }
}

/// Renders the facts about a line that its text does not show.
fn remarks(file: &File, line: &Line) -> Markup {
    html! {
        @if line.bytes_left_out > 0 {
            span.diff-remark { (strings::bytes_left_out(line.bytes_left_out)) }
        }
        @if line.ending == Ending::Missing { span.diff-remark { (strings::no_newline()) } }
        @if line.ending == Ending::CrLf && file.has_mixed_endings { span.diff-remark { "CRLF" } }
    }
}
