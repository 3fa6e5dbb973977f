//! Comments on the files and lines of a diff.
//!
//! The log knows only the lines of the new file. A comment on a removed line is stored as one on
//! its file, with a prefix that names the line, which is also how the agent reads it.

use std::fmt;

use maud::{Markup, html};
use nexus_contract::board::Step;

use super::diff::{Kind, Line};
use crate::strings::tasks::review as strings;
use crate::{reasons, tasks, ui};

/// The start of the text of a comment on a removed line. The number and a colon follow.
const REMOVED_PREFIX: &str = "Removed line ";

/// The place of a comment in a file. In forms and URLs it is `file`, `12`, or `-12` if removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Anchor {
    File,
    /// A line of the new file.
    Line(u64),
    /// A line that only the old file has.
    Removed(u64),
}

impl Anchor {
    /// Returns the anchor of a line that has a number.
    pub(super) fn of(line: &Line) -> Option<Self> {
        if line.kind == Kind::Removed {
            line.old.map(Self::Removed)
        } else {
            line.new.map(Self::Line)
        }
    }

    /// Parses the value of a form or a URL. An empty one means the file.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        match text.strip_prefix('-') {
            Some(number) => number.parse().ok().map(Self::Removed),
            None if ["", "file"].contains(&text) => Some(Self::File),
            None => text.parse().ok().map(Self::Line),
        }
    }

    /// Returns the line and the text to store for a comment.
    pub(super) fn stored(self, text: &str) -> (Option<u64>, String) {
        match self {
            Self::Line(number) => (Some(number), text.to_owned()),
            // The log has to see that a text is blank.
            Self::Removed(number) if !text.trim().is_empty() => {
                (None, format!("{REMOVED_PREFIX}{number}: {text}"))
            }
            Self::File | Self::Removed(_) => (None, text.to_owned()),
        }
    }

    /// Returns the anchor of a stored comment, and its text without the prefix.
    pub(super) fn of_comment(comment: &Step) -> (Self, &str) {
        let removed = || {
            let (number, text) = comment.text.strip_prefix(REMOVED_PREFIX)?.split_once(": ")?;
            Some((Self::Removed(number.parse().ok()?), text))
        };
        match comment.line {
            Some(number) => (Self::Line(number), comment.text.as_str()),
            None => removed().unwrap_or((Self::File, comment.text.as_str())),
        }
    }
}

impl fmt::Display for Anchor {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File => out.write_str("file"),
            Self::Line(number) => write!(out, "{number}"),
            Self::Removed(number) => write!(out, "-{number}"),
        }
    }
}

/// Renders a comment below its line, with `actions` below its text.
pub(super) fn in_place(comment: &Step, actions: &Markup) -> Markup {
    render(comment, None, &html! {}, actions)
}

/// Renders a comment away from its line, with the place that it is about.
pub(super) fn with_place(comment: &Step, actions: &Markup) -> Markup {
    render(comment, place(comment).as_deref(), &html! {}, actions)
}

/// Returns the file and the line that a comment is about.
pub(super) fn place(comment: &Step) -> Option<String> {
    let file = comment.file.as_ref()?;
    Some(match Anchor::of_comment(comment).0 {
        Anchor::File => file.clone(),
        Anchor::Line(number) => format!("{file}:{number}"),
        Anchor::Removed(number) => strings::removed_line_of(file, number),
    })
}

/// Renders a comment, with `preface` above its text and `actions` below it.
pub(super) fn render(
    comment: &Step,
    place: Option<&str>,
    preface: &Markup,
    actions: &Markup,
) -> Markup {
    let is_general = comment.file.is_none();
    let text = if is_general { comment.text.as_str() } else { Anchor::of_comment(comment).1 };
    html! {
        div.review-comment {
            div.review-comment-head {
                (ui::avatar(&comment.by.id, &comment.by.name)) (ui::actor(&comment.by))
                @if let Some(place) = place { code.truncate { (ui::text(place)) } }
                (ui::time(&comment.at))
            }
            (preface)
            (tasks::images::with_attachments(&reasons::if_generated(text)))
            (actions)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anchor_survives_the_form_and_the_log() {
        for anchor in [Anchor::File, Anchor::Line(12), Anchor::Removed(7)] {
            assert_eq!(Anchor::parse(&anchor.to_string()), Some(anchor));
            let (line, text) = anchor.stored("why: this?");
            let comment = Step { line, text, ..Step::default() };
            assert_eq!(Anchor::of_comment(&comment), (anchor, "why: this?"));
        }
        assert_eq!(Anchor::parse("1e3"), None);
    }
}
