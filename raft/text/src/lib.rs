//! Shortens texts for display, in the same way everywhere.
//!
//! [`shorten`] is for a text that someone has to read: it says how much is missing, and how to get
//! it. [`truncate`] is for a title or a label beside a link to its text.
//!
//! The state machine uses both, so a change of their results needs a new state version.
#![no_std]

extern crate alloc;

use alloc::format;
use alloc::string::String;
use core::ops::Range;

/// The words after the number in a [`note`].
const OMITTED: &str = " characters omitted";

/// A [`note`] in a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Note<'a> {
    /// Its bytes in the text, with the line breaks around it.
    pub range: Range<usize>,
    /// The number of characters for which it stands.
    pub count: usize,
    /// The sentence that says how to get them; may be empty.
    pub source: &'a str,
}

/// Returns the first `chars_max` characters of a text, and an ellipsis if it has more.
#[must_use]
pub fn truncate(text: &str, chars_max: usize) -> String {
    match text.split_at(offset_of(text, chars_max)) {
        (all, "") => all.into(),
        (start, _) => format!("{start}…"),
    }
}

/// Returns a text in at most `chars_max` characters. A [`note`] replaces the middle of a longer
/// one, because answers begin with their verdict, and logs and errors end with their cause.
///
/// `source` is one line that says how to get the whole text, or empty if nothing keeps it.
#[must_use]
pub fn shorten(text: &str, chars_max: usize, source: &str) -> String {
    split(text, chars_max, source).0
}

/// Like [`shorten`], and also returns the part that the note has replaced.
#[must_use]
pub fn split<'a>(text: &'a str, chars_max: usize, source: &str) -> (String, &'a str) {
    if offset_of(text, chars_max) == text.len() {
        return (text.into(), "");
    }
    let Some(room) = chars_max.checked_sub(note(length(text), source).chars().count()) else {
        return (truncate(text, chars_max.saturating_sub(1)), "");
    };

    let mut from = offset_of(text, room.div_ceil(2));
    let mut to = offset_of(text, text.chars().count() - room / 2);
    // Half of an earlier note would be useless, and its characters would not be counted.
    for Note { range, .. } in notes(text) {
        if range.start < to && from < range.end {
            from = from.min(range.start);
            to = to.max(range.end);
        }
    }

    let (rest, end) = text.split_at(to);
    let (start, middle) = rest.split_at(from);
    (format!("{start}{}{end}", note(length(middle), source)), middle)
}

/// Returns the line that stands for omitted characters, between two line breaks.
#[must_use]
pub fn note(count: usize, source: &str) -> String {
    let separator = if source.is_empty() { "" } else { ". " };
    format!("\n[{count}{OMITTED}{separator}{source}]\n")
}

/// Finds the notes in a text.
pub fn notes(text: &str) -> impl Iterator<Item = Note<'_>> {
    text.match_indices("\n[").filter_map(move |(at, opening)| {
        let (line, _) = text.get(at + opening.len()..)?.split_once('\n')?;
        let (count, rest) = line.strip_suffix(']')?.split_once(OMITTED)?;
        let source = if rest.is_empty() { rest } else { rest.strip_prefix(". ")? };
        let count = count.parse().ok()?;
        Some(Note { range: at..at + opening.len() + line.len() + 1, count, source })
    })
}

/// Returns the number of characters that a text had before it was shortened, or at least has now.
fn length(text: &str) -> usize {
    let hidden = notes(text).map(|it| {
        let own = text.get(it.range).unwrap_or_default().chars().count();
        it.count.saturating_sub(own)
    });
    hidden.fold(text.chars().count(), usize::saturating_add)
}

/// Returns the byte offset after a number of characters, or the length of a shorter text.
fn offset_of(text: &str, chars: usize) -> usize {
    if text.len() <= chars {
        return text.len();
    }
    text.char_indices().nth(chars).map_or(text.len(), |(at, _)| at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn title_gets_an_ellipsis_only_if_it_is_longer() {
        assert_eq!(truncate("größer", 6), "größer");
        assert_eq!(truncate("größer", 3), "grö…");
    }

    #[test]
    fn long_text_keeps_both_ends_and_names_the_rest() {
        let text = format!("Do not ship. {} Fine.", "ü".repeat(100));
        assert_eq!(shorten(&text, 119, "See it."), text);
        assert_eq!(
            shorten(&text, 60, "See it."),
            "Do not ship. \n[94 characters omitted. See it.]\nüüüüüü Fine."
        );
    }

    #[test]
    fn omitted_part_restores_the_text_at_any_limit() {
        let text = "ä😀\n[x]\n".repeat(40);
        for chars_max in 1..300 {
            let (mut short, middle) = split(&text, chars_max, "");
            assert!(short.chars().count() <= chars_max, "{short}");
            let Some(Note { range, count, .. }) = notes(&short).next() else {
                assert!(short == text || short.ends_with('…'), "{short}");
                continue;
            };
            assert_eq!(count, middle.chars().count());
            short.replace_range(range, middle);
            assert_eq!(short, text);
        }
    }

    #[test]
    fn text_that_is_shortened_twice_has_one_note_that_counts_both_parts() {
        let once = shorten(&"#".repeat(5_000), 300, "See the first place.");
        for chars_max in 30..once.len() {
            let twice = shorten(&once, chars_max, "");
            let omitted: usize = notes(&twice).map(|it| it.count).sum();
            assert_eq!(omitted + twice.matches('#').count(), 5_000, "{twice}");
            assert_eq!(twice.matches('[').count(), 1, "{twice}");
        }
    }
}
