//! Words that look like a subcommand or an id, for commands that take free text or a path there.

use std::path::Path;

use crate::Failure;

/// Returns whether a word asks for a list, as it does after `nexus task` or `nexus room`.
pub(super) fn means_list(word: &str) -> bool {
    ["list", "ls", "show", "history", "log"].iter().any(|known| word.eq_ignore_ascii_case(known))
}

/// Returns whether a word asks for help.
pub(super) fn means_help(word: &str) -> bool {
    word.eq_ignore_ascii_case("help")
}

/// Refuses to write to a new path that was probably meant as a subcommand.
///
/// # Errors
/// If the path is more likely a mistyped subcommand.
pub fn check_output_path(command: &str, path: &Path) -> Result<(), Failure> {
    match path.to_str().filter(|word| (means_list(word) || means_help(word)) && !path.exists()) {
        Some(word) => Err(Failure::Usage(format!(
            "nexus {command} has no subcommand {word:?}: see `nexus {command} --help`, or use \
             ./{word} to write to that path"
        ))),
        None => Ok(()),
    }
}

/// Refuses a text that may have been meant as further ids, as in `cancel 1 2 "too late"`.
/// `things` is the plural of what the ids name.
///
/// # Errors
/// If a number is an argument of its own, and begins the text or follows a quoted part of it.
pub(super) fn check_no_further_id(text: &[String], things: &str) -> Result<(), Failure> {
    let is_ids = |word: &&String| {
        word.contains(|it: char| it.is_ascii_digit())
            && word.chars().all(|it| it.is_ascii_digit() || matches!(it, ',' | '#'))
    };
    let after_quote = text.iter().skip_while(|word| !word.contains(' ')).find(is_ids);
    match text.first().filter(is_ids).or(after_quote) {
        Some(word) if text.len() > 1 => Err(Failure::Usage(format!(
            "{word:?} may be an id or a part of the text, so nothing was changed: put the whole \
             text in quotes, and for several {things} with a text, run one command for each"
        ))),
        Some(_) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_beside_a_text_is_ambiguous_unless_it_is_quoted_with_it() {
        let is_refused = |words: &[&str]| {
            let words: Vec<_> = words.iter().map(|word| (*word).to_owned()).collect();
            check_no_further_id(&words, "tasks").is_err()
        };
        for words in [&["2", "too late"][..], &["2,", "3"], &["#2", "late"], &["too late", "2"]] {
            assert!(is_refused(words), "{words:?}");
        }
        for words in [&["2 tests fail"][..], &["duplicate", "of", "2"], &["42"], &[]] {
            assert!(!is_refused(words), "{words:?}");
        }
    }
}
