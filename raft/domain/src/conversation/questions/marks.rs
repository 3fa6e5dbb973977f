//! Finds the question marks that ask, unlike those in URLs, expressions and Markdown code.

/// The number of backticks or tildes that begin a fenced block.
const FENCE_LENGTH_MIN: usize = 3;

/// Returns whether a text has a question mark, other than one in a URL, an expression, a code span
/// or a fenced block.
#[must_use]
pub fn has_question_mark(text: &str) -> bool {
    // A search for one character is a fast byte search, while one for several decodes the text.
    if !(text.contains('?') || text.contains('？') || text.contains('؟')) {
        return false;
    }

    let mut rest = text;
    while let Some(run) = Run::first(rest, &['`', '~']) {
        if asks(run.before) {
            return true;
        }
        let before = run.before.trim_end_matches([' ', '\t', '>']);
        let starts_line = before.ends_with('\n') || (before.is_empty() && rest.len() == text.len());
        rest = after_code(&run, starts_line).unwrap_or(run.after);
    }
    asks(rest)
}

/// Returns whether a text without code has a question mark that asks.
fn asks(prose: &str) -> bool {
    let continues = |next: char| next.is_ascii_alphanumeric() || ".;=&".contains(next);
    let has_other_mark = prose.contains('？') || prose.contains('؟');
    has_other_mark || prose.split('?').skip(1).any(|rest| !rest.starts_with(continues))
}

/// A character that is repeated, and the text around it.
struct Run<'a> {
    before: &'a str,
    character: char,
    length: usize,
    after: &'a str,
}

impl<'a> Run<'a> {
    /// Returns the first run of one of these ASCII characters.
    fn first(text: &'a str, characters: &[char]) -> Option<Self> {
        let (before, from) = text.split_at_checked(text.find(characters)?)?;
        let character = from.chars().next()?;
        let after = from.trim_start_matches(character);
        Some(Self { before, character, length: from.len().saturating_sub(after.len()), after })
    }
}

/// Returns the text after the code that a run opens; `None` if it opens none.
fn after_code<'a>(opening: &Run<'a>, starts_line: bool) -> Option<&'a str> {
    let is_fence = opening.length >= FENCE_LENGTH_MIN;
    if opening.character == '~' && !(is_fence && starts_line) {
        return None;
    }

    let mut rest = opening.after;
    while let Some(run) = Run::first(rest, &[opening.character, '\n']) {
        if run.character == '\n' {
            // A span ends in its line, so that a stray backtick hides no question.
            if !is_fence {
                return None;
            }
        } else if run.length == opening.length || (is_fence && run.length > opening.length) {
            return Some(run.after);
        }
        rest = run.after;
    }
    // A block that is never closed lasts to the end.
    (is_fence && starts_line).then_some("")
}
