//! The form of evidence. Whether it is true is for the approver to say; here, only what shows
//! nothing at all is told from the rest.

use alloc::string::String;

use crate::command::board::Evidence;
use crate::limits::team;
use crate::rejection::Rejection;
use crate::texts;

/// Words of which a mere acknowledgement is made.
const NODS: &str = "a ack all complete completed do done finished good got i is it later n none \
                    now ok okay on soon sure task tbd thanks the todo understood will wip working \
                    yes";
/// How somebody begins who has not done it yet.
const INTENTIONS: [&str; 7] =
    ["will ", "i will ", "i'll ", "i’ll ", "we will ", "i am going to ", "i'm going to "];

/// Checks its size.
pub(super) fn check(evidence: &Evidence) -> Result<(), Rejection> {
    if evidence.files.len() > team::FILES_MAX {
        return Err(Rejection::invalid("files", "must be at most 100; name their folders"));
    }
    for file in &evidence.files {
        texts::check_line("files", file, team::LINE_CHARS_MAX)?;
    }
    if evidence.diff.len() > team::DIFF_BYTES_MAX {
        return Err(Rejection::invalid(
            "diff",
            "must have at most 64 KiB; name its branch instead",
        ));
    }
    texts::check_length("output", &evidence.output, team::OUTPUT_CHARS_MAX)
}

/// Returns whether any of it is more than a nod or an intention.
pub(super) fn shows_something(evidence: &Evidence) -> bool {
    let parts = evidence.files.iter().chain([&evidence.diff, &evidence.output]);
    parts.flat_map(|part| part.lines()).any(|line| !is_empty_talk(line))
}

fn is_empty_talk(text: &str) -> bool {
    let text: String = text.trim().to_ascii_lowercase();
    let is_emoji =
        |letter| matches!(letter, '\u{2600}'..='\u{27bf}' | '\u{fe0f}' | '\u{1f300}'..='\u{1faff}');
    let is_gap =
        |letter: char| is_emoji(letter) || texts::is_blank(letter) || letter.is_ascii_punctuation();
    let is_nod = |words: &str| {
        words.split(is_gap).all(|word| word.is_empty() || NODS.split(' ').any(|nod| nod == word))
    };
    let is_intention =
        |begins: &&str| text.split_once(begins).is_some_and(|(before, _)| is_nod(before));
    is_nod(&text) || INTENTIONS.iter().any(is_intention)
}
