//! The rules for all texts that people and models write.
//!
//! A blank text is a mistake, so it is refused. Control characters can rewrite a terminal or forge
//! a log line. Terminal escape sequences, such as colours, are common in program output, so they
//! are removed and the caller gets a note. A form feed is kept: many plain texts have one, and it
//! only moves a terminal by one line. All other control characters are refused, because their
//! meaning is unknown.

use crate::validate::Violation;

/// The reason why a text is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TextError {
    /// The problem, beginning with a verb.
    pub problem: String,
    /// A description of valid input, to follow a noun such as "a text".
    pub expected: &'static str,
}

/// The character that begins a terminal escape sequence.
const ESCAPE: char = '\u{1b}';
/// Switches between the character sets of a terminal; some programs end their colours with one.
const SHIFTS: [char; 2] = ['\u{e}', '\u{f}'];

/// Removes the codes by which a program controls its terminal, such as those of colours, titles and
/// links. Returns whether there were any.
///
/// A code that is cut off by the end of the text is removed as well.
pub fn remove_terminal_codes(text: &mut String) -> bool {
    if !may_have_control_characters(text) || !text.contains([ESCAPE, SHIFTS[0], SHIFTS[1]]) {
        return false;
    }
    let mut clean = String::with_capacity(text.len());
    let mut rest = text.as_str();
    while let Some(at) = rest.find([ESCAPE, SHIFTS[0], SHIFTS[1]]) {
        let (before, code) = rest.split_at(at);
        clean.push_str(before);
        let length = code_length(code);
        if length == 0 {
            clean.push(ESCAPE);
        }
        rest = code.get(length.max(1)..).unwrap_or_default();
    }
    clean.push_str(rest);
    let changed = clean.len() < text.len();
    *text = clean;
    changed
}

/// Returns the length of the escape sequence (ECMA-48) at the start of a text; 0 if it is invalid.
fn code_length(text: &str) -> usize {
    let mut letters = text.char_indices().skip(1).peekable();
    if !text.starts_with(ESCAPE) {
        return 1;
    }
    let end = match letters.next() {
        // A control sequence: parameters and a final byte, which is missing if the line was cut.
        Some((_, '[')) => match letters.find(|(_, letter)| !matches!(letter, ' '..='?')) {
            Some((at, '@'..='~')) => return at.saturating_add(1),
            Some((at, _)) => return at,
            None => None,
        },
        // A control string, such as a title or link: one line, terminated by BEL or ESC \.
        Some((_, ']' | 'P' | 'X' | '^' | '_')) => loop {
            match letters.next() {
                Some((at, ESCAPE)) if letters.peek().is_some_and(|(_, next)| *next == '\\') => {
                    return at.saturating_add(2);
                }
                Some((_, letter)) if letter.is_control() && letter != '\u{7}' => return 0,
                Some((_, letter)) if letter != '\u{7}' => {}
                // An unterminated string would swallow the rest of the text.
                None => return 0,
                end => break end,
            }
        },
        Some((_, ' '..='/')) => letters.find(|(_, letter)| !matches!(letter, ' '..='/')),
        next => next,
    };
    match end {
        Some((at, '0'..='~')) => at.saturating_add(1),
        Some((at, '\u{7}')) => at.saturating_add(1),
        Some(_) => 0,
        None => text.len(),
    }
}

/// Checks a text of one or more lines. An empty text is valid here; the length limits of each field
/// decide about that.
///
/// # Errors
/// Fails if the text is only white space, or contains a control character other than a line break,
/// form feed or tab.
pub fn check(text: &str) -> Result<(), TextError> {
    if may_have_control_characters(text)
        && let Some(bad) = text.chars().find(|letter| is_forbidden(*letter))
    {
        return Err(TextError {
            problem: format!("contains the control character U+{:04X}", u32::from(bad)),
            expected: "without control characters other than line breaks and tabs",
        });
    }
    if !text.is_empty() && text.chars().all(is_blank) {
        let problem = "is only white space".to_owned();
        return Err(TextError { problem, expected: "that is not blank" });
    }
    Ok(())
}

fn is_forbidden(letter: char) -> bool {
    letter.is_control() && !matches!(letter, '\n' | '\r' | '\t' | '\u{c}')
}

/// Returns `false` only if no character is forbidden. It looks at bytes and does not stop early, so
/// the compiler checks many at once. U+0080 to U+009F begin with the byte 0xC2.
fn may_have_control_characters(text: &str) -> bool {
    let is_suspect = |byte| matches!(byte, 0..=0x08 | 0x0B | 0x0E..=0x1F | 0x7F | 0xC2);
    text.bytes().fold(false, |found, byte| found | is_suspect(byte))
}

/// Checks a text of one line.
///
/// # Errors
/// As [`check`], and when it contains a line break or tab.
pub fn check_line(text: &str) -> Result<(), TextError> {
    check(text)?;
    if text.contains(char::is_control) {
        let problem = "contains a line break or tab".to_owned();
        return Err(TextError { problem, expected: "of one line" });
    }
    Ok(())
}

/// Checks the text of a field that must fit on one line, for example of a list, notice or path.
///
/// # Errors
/// As [`check_line`], with the name of the field.
pub fn require_single_line(field: &str, text: &str) -> Result<(), Violation> {
    check_line(text).map_err(|TextError { problem, expected }| {
        Violation::new(field, format!("{problem}; give a text {expected}"))
    })
}

/// Checks the text of a field whose length is limited in bytes.
///
/// # Errors
/// Fails if the text is longer than `bytes_max`.
pub fn require_max_bytes(field: &str, text: &str, bytes_max: u32) -> Result<(), Violation> {
    if u32::try_from(text.len()).is_ok_and(|bytes| bytes <= bytes_max) {
        return Ok(());
    }
    let message = format!("has {} bytes; give at most {bytes_max} bytes", text.len());
    Err(Violation::new(field, message))
}

/// Returns whether a text has the format in which times are shown.
pub(crate) fn is_time(text: &str) -> bool {
    const FORMAT: &str = "0000-00-00T00:00:00.000Z";
    text.len() == FORMAT.len()
        && text.bytes().zip(FORMAT.bytes()).all(|(byte, expected)| match expected {
            b'0' => byte.is_ascii_digit(),
            _ => byte == expected,
        })
}

/// Returns whether a character is invisible.
fn is_blank(c: char) -> bool {
    c.is_whitespace() || matches!(c, '\u{200b}'..='\u{200d}' | '\u{2060}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_of_bytes_misses_no_forbidden_character() {
        for letter in char::MIN..=char::MAX {
            let is_found = may_have_control_characters(letter.encode_utf8(&mut [0; 4]));
            assert!(is_found || !is_forbidden(letter), "{letter:?}");
        }
        assert!(!may_have_control_characters("tabs\tand lines\r\n, 中文 and é\u{c}"));
    }

    #[test]
    fn texts_are_visible_and_have_no_control_characters() {
        for good in ["", "x", " x ", "a\nb\r\n\tc", "a\u{c}b", "ü", "👍", "a\u{200d}b", "\u{202e}x"]
        {
            assert_eq!(check(good), Ok(()), "{good:?}");
        }
        for blank in [" ", "\n", " \t\r\n", "\u{a0}\u{2003}", "\u{200b}", "\u{feff}"] {
            assert_eq!(check(blank).unwrap_err().problem, "is only white space", "{blank:?}");
        }
        for (bad, code) in [
            ("a\0", "U+0000"),
            ("\u{1b}[31m", "U+001B"),
            ("x\u{7f}", "U+007F"),
            ("\u{85}", "U+0085"),
        ] {
            assert!(check(bad).unwrap_err().problem.contains(code), "{bad:?}");
        }
        assert_eq!(check_line("one line"), Ok(()));
        assert!(check_line("two\nlines").is_err() && check_line(" ").is_err());
    }

    #[test]
    fn terminal_escape_sequences_are_removed() {
        for (logged, shown) in [
            ("\u{1b}[1;31merror\u{1b}[0m: no", "error: no"),
            ("\u{1b}[38;2;1;2;3mü\u{1b}(B\u{1b}[m\u{f}", "ü"),
            ("a\u{1b}[2K\u{1b}[1Gb", "ab"),
            ("\u{1b}]0;make\u{7}ok", "ok"),
            ("\u{1b}]8;;http://x\u{1b}\\link\u{1b}]8;;\u{1b}\\", "link"),
            ("\u{1b}7\u{1b}=x\u{1b}8", "x"),
            ("cut \u{1b}[3\nnext \u{1b}[3", "cut \nnext "),
            ("cut \u{1b}", "cut "),
        ] {
            let mut text = logged.to_owned();
            assert!(remove_terminal_codes(&mut text), "{logged:?}");
            assert_eq!(text, shown, "{logged:?}");
            assert!(!remove_terminal_codes(&mut text));
        }
        for plain in ["", "[31m", "a\u{c}b\r\n", "ü 👍"] {
            assert!(!remove_terminal_codes(&mut plain.to_owned()), "{plain:?}");
        }
        // Unterminated titles and invalid sequences are kept, and then refused.
        for odd in ["\u{1b}]0;title\nmore", "\u{1b}]0;title", "\u{1b}ü"] {
            let mut text = odd.to_owned();
            remove_terminal_codes(&mut text);
            assert_eq!(text, odd);
            assert!(check(&text).is_err());
        }
    }
}
