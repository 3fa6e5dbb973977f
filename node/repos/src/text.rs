//! Shortens texts and commit ids for messages and for the log.

/// The number of digits of a commit id in a message.
const SHORT_DIGITS: usize = 7;

/// Returns a text in at most `chars_max` characters. A longer one loses its middle, because errors
/// start with the cause and end with the fix.
pub(crate) fn clipped(text: &str, chars_max: usize) -> String {
    let count = text.chars().count();
    if count <= chars_max {
        return text.to_owned();
    }
    let half = chars_max.saturating_sub(1) / 2;
    text.chars().take(half).chain(['…']).chain(text.chars().skip(count - half)).collect()
}

/// Returns the abbreviation of a commit id.
pub(crate) fn short(commit: &str) -> &str {
    commit.get(..SHORT_DIGITS).unwrap_or(commit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_keeps_its_start_and_end() {
        assert_eq!(clipped("größer", 6), "größer");
        assert_eq!(clipped("größer", 5), "gr…er");
    }
}
