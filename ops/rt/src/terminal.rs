//! Other people's text on a terminal: nothing in it reaches the terminal as a command.

use std::borrow::Cow;

/// Returns a text on one line, without anything that a terminal takes as a command.
pub fn plain(text: &str) -> String {
    let is_command = |letter: char| letter.is_control() || turns_text(letter);
    text.chars().map(|letter| if is_command(letter) { ' ' } else { letter }).collect()
}

/// Returns a text with escapes for what a terminal takes as a command. They are those of JSON, so
/// that JSON stays what it is.
pub fn escaped(text: &str) -> Cow<'_, str> {
    let is_command =
        |letter: char| (letter.is_control() && !"\n\t".contains(letter)) || turns_text(letter);
    if !text.contains(is_command) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        if is_command(letter) {
            escaped.push_str(&format!("\\u{:04x}", u32::from(letter)));
        } else {
            escaped.push(letter);
        }
    }
    Cow::Owned(escaped)
}

/// Escapes every character that is invisible or changes how other text is displayed, except
/// newlines and tabs. For text that the reader must see exactly, such as a command to approve.
pub fn revealed(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for letter in text.chars() {
        let is_filler = matches!(letter, '\u{115f}' | '\u{1160}' | '\u{3164}' | '\u{ffa0}');
        // The standard library escapes control, format, separator and combining characters.
        let is_hidden = !"\n\t\\'\"".contains(letter) && letter.escape_debug().len() > 1;
        if is_hidden || is_filler {
            shown.extend(letter.escape_unicode());
        } else {
            shown.push(letter);
        }
    }
    shown
}

/// Returns whether a character makes the text after it run the other way, so that it can look like
/// another one.
fn turns_text(letter: char) -> bool {
    matches!(letter, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_is_told_nothing_by_a_text() {
        let text = "a\u{1b}[2J\u{7}\r\u{7f}\u{9b}31m\u{202e}ü\n\tb";
        let shown = escaped(text);
        assert_eq!(shown, "a\\u001b[2J\\u0007\\u000d\\u007f\\u009b31m\\u202eü\n\tb");
        assert_eq!(plain(text), "a [2J    31m ü  b");
        let json = serde_json::to_string(text).unwrap();
        assert_eq!(serde_json::from_str::<String>(&escaped(&json)).unwrap(), text);
        assert!(matches!(escaped("two\nlines"), Cow::Borrowed(_)));
    }
}
