//! Human-readable names: their format, and the numeric suffix for a taken name.

use alloc::string::String;

use crate::kernel::store::Fault;
use crate::protocol::rejection::Rejection;

/// Checks a conversation's name or a member's: 1 to 48 characters of `A-Z a-z 0-9 . _ @ # -`.
pub(crate) fn check(field: &str, name: &str, chars_max: usize) -> Result<(), Rejection> {
    if (1..=chars_max).contains(&name.len()) && name.chars().all(is_allowed) {
        Ok(())
    } else {
        Err(Rejection::invalid(field, "must have 1 to 48 characters of A-Z a-z 0-9 . _ @ # -"))
    }
}

/// Turns any text into a name: characters that a name cannot have become `-`.
#[must_use]
pub fn clean(text: &str) -> String {
    text.chars().map(|character| if is_allowed(character) { character } else { '-' }).collect()
}

/// Returns whether a name may have this character.
#[must_use]
pub fn is_allowed(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '.' | '_' | '@' | '#' | '-')
}

/// Returns the first name that is free: the wanted one, or `base`, the mark, and 2, 3, …, cut so
/// that the number fits; `None` if all numbers up to the limit are taken.
pub(crate) fn free(
    wanted: &str,
    base: &str,
    mark: char,
    chars_max: usize,
    mut taken: impl FnMut(&str) -> Result<bool, Fault>,
) -> Result<Option<String>, Fault> {
    let first: String = wanted.chars().take(chars_max).collect();
    if !taken(&first)? {
        return Ok(Some(first));
    }

    for number in 2..=crate::protocol::limits::NAME_TRIES_MAX {
        let suffix = alloc::format!("{mark}{number}");
        let room = chars_max.saturating_sub(suffix.len());
        let mut name: String = base.chars().take(room).collect();
        name.push_str(&suffix);
        if !taken(&name)? {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Returns a name without a number that was appended to it.
pub(crate) fn base(name: &str, mark: char) -> &str {
    match name.rsplit_once(mark) {
        Some((base, number))
            if !base.is_empty()
                && !number.is_empty()
                && number.bytes().all(|digit| digit.is_ascii_digit()) =>
        {
            base
        }
        _ => name,
    }
}
