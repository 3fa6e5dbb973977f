//! Rules for texts, wherever they occur.

use alloc::format;

pub(crate) use nexus_text::{shorten, truncate};

use crate::protocol::limits;
use crate::protocol::rejection::Rejection;

/// Returns whether a text has at most `chars_max` characters, without counting all those of a long
/// one.
pub(crate) fn has_at_most(text: &str, chars_max: usize) -> bool {
    text.len() <= chars_max || text.chars().nth(chars_max).is_none()
}

/// Checks the text of a message, in a chat or to one conversation.
pub(crate) fn check_message(text: &str) -> Result<(), Rejection> {
    if !text.is_empty() && has_at_most(text, limits::TEXT_CHARS_MAX) {
        return Ok(());
    }
    Err(Rejection::invalid("text", "must have 1 to 32,000 characters"))
}

/// Checks a name or title: one line, not empty.
pub(crate) fn check_line(field: &str, text: &str, chars_max: usize) -> Result<(), Rejection> {
    if !text.is_empty() && has_at_most(text, chars_max) && is_plain(text) {
        return Ok(());
    }
    let rule = format!("must have 1 to {chars_max} characters, without control characters");
    Err(Rejection::invalid(field, rule))
}

/// Returns whether a text has no control characters. Unicode will never change which ones those
/// are.
pub(crate) fn is_plain(text: &str) -> bool {
    !text.chars().any(char::is_control)
}

/// Checks that a line is not blank, and returns it trimmed.
pub(crate) fn trimmed_line<'a>(
    field: &str,
    text: &'a str,
    chars_max: usize,
) -> Result<&'a str, Rejection> {
    let text = text.trim_matches(is_blank);
    if text.is_empty() {
        return Err(Rejection::invalid(field, "is blank; give a text"));
    }
    check_line(field, text, chars_max).map(|()| text)
}

/// Returns whether a character is whitespace or invisible.
pub(crate) fn is_blank(character: char) -> bool {
    character.is_whitespace()
        || matches!(character, '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
}

/// Checks the length of a text.
pub(crate) fn check_length(field: &str, text: &str, chars_max: usize) -> Result<(), Rejection> {
    if has_at_most(text, chars_max) {
        return Ok(());
    }
    Err(Rejection::invalid(field, format!("must have at most {chars_max} characters")))
}
