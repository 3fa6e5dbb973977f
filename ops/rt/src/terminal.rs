//! Sanitizes untrusted text for a terminal, so that it cannot inject control sequences.

use std::borrow::Cow;

/// Replaces control characters, including newlines and bidirectional controls, with spaces.
pub fn plain(text: &str) -> String {
    let is_unsafe = |character: char| character.is_control() || is_bidi_control(character);
    text.chars().map(|character| if is_unsafe(character) { ' ' } else { character }).collect()
}

/// Escapes control characters other than newlines and tabs. The escapes are those of JSON, so that
/// JSON keeps its meaning.
pub fn escaped(text: &str) -> Cow<'_, str> {
    let is_unsafe = |character: char| {
        (character.is_control() && !"\n\t".contains(character)) || is_bidi_control(character)
    };
    if !text.contains(is_unsafe) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if is_unsafe(character) {
            escaped.push_str(&format!("\\u{:04x}", u32::from(character)));
        } else {
            escaped.push(character);
        }
    }
    Cow::Owned(escaped)
}

/// Escapes every character that is invisible or changes how other text is displayed, except
/// newlines and tabs. For text that the reader must see exactly, such as a command to approve.
pub fn revealed(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        let is_filler = matches!(character, '\u{115f}' | '\u{1160}' | '\u{3164}' | '\u{ffa0}');
        // The standard library escapes control, format, separator and combining characters.
        let is_hidden = !"\n\t\\'\"".contains(character) && character.escape_debug().len() > 1;
        if is_hidden || is_filler {
            shown.extend(character.escape_unicode());
        } else {
            shown.push(character);
        }
    }
    shown
}

/// Returns whether a character changes the direction of the text after it, which can disguise that
/// text.
fn is_bidi_control(character: char) -> bool {
    matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_or_replaced() {
        let text = "a\u{1b}[2J\u{7}\r\u{7f}\u{9b}31m\u{202e}ü\n\tb";
        let shown = escaped(text);
        assert_eq!(shown, "a\\u001b[2J\\u0007\\u000d\\u007f\\u009b31m\\u202eü\n\tb");
        assert_eq!(plain(text), "a [2J    31m ü  b");
        let json = serde_json::to_string(text).unwrap();
        assert_eq!(serde_json::from_str::<String>(&escaped(&json)).unwrap(), text);
        assert!(matches!(escaped("two\nlines"), Cow::Borrowed(_)));
    }
}
