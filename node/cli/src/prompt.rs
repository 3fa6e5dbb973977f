//! Questions on a terminal.

use std::io::{IsTerminal as _, Read as _};

use anyhow::Context as _;
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};

use crate::Failure;
use crate::out::Out;

/// The pause in the input after which a paste is complete, in tenths of a second.
const PASTE_PAUSE_DECISECONDS: u8 = 1;

/// Returns whether a person can be asked: no stream is redirected, and the output is not JSON.
pub(crate) fn is_interactive(out: &Out) -> bool {
    !out.is_json()
        && std::io::stdin().is_terminal()
        && std::io::stdout().is_terminal()
        && std::io::stderr().is_terminal()
}

/// Asks until the answer is clear. Enter chooses the default; the end of input means no.
pub(crate) fn confirm(question: &str, default: bool, out: &mut Out) -> Result<bool, Failure> {
    let question = format!("{question} {}", if default { "[Y/n]" } else { "[y/N]" });
    loop {
        let Some(answer) = ask(&question, out)? else { return Ok(false) };
        match answer.to_lowercase().as_str() {
            "" => return Ok(default),
            "y" | "yes" => return Ok(true),
            "n" | "no" => return Ok(false),
            _unclear => {}
        }
    }
}

/// Like [`confirm`], but ignores keys that were pressed before the question, such as during a wait.
pub(crate) fn confirm_without_typeahead(
    question: &str,
    default: bool,
    out: &mut Out,
) -> Result<bool, Failure> {
    discard_typeahead();
    confirm(question, default, out)
}

/// Asks for one of several choices, each with its key and its label. Enter chooses none, so that
/// nothing is approved by accident.
pub(crate) fn choose<T: Copy>(
    choices: &[(&str, &str, T)],
    out: &mut Out,
) -> Result<Option<T>, Failure> {
    if choices.is_empty() {
        return Ok(None);
    }
    let labels: Vec<_> = choices.iter().map(|(key, label, _)| format!("[{key}] {label}")).collect();
    let question = format!("{}  [Enter] later", labels.join("  "));
    loop {
        discard_typeahead();
        let Some(answer) = ask(&question, out)?.filter(|it| !it.is_empty()) else {
            return Ok(None);
        };
        if let Some(choice) = find_choice(choices, &answer) {
            return Ok(Some(choice));
        }
    }
}

/// Returns the choice that an answer names. Keys come first, because a label may equal another
/// choice's key.
fn find_choice<T: Copy>(choices: &[(&str, &str, T)], answer: &str) -> Option<T> {
    let answer = answer.to_lowercase();
    let by_key = |key: &str| choices.iter().find(|it| it.0 == key);
    let by_label = || choices.iter().find(|it| it.1.to_lowercase() == answer);
    let by_word = || match answer.as_str() {
        "yes" => by_key("y"),
        "no" => by_key("n"),
        _ => None,
    };
    by_key(&answer).or_else(by_label).or_else(by_word).map(|it| it.2)
}

/// Asks for a text; `None` if it is empty. Lines that are pasted together are one answer, and keys
/// that were pressed before the question are ignored.
pub(crate) fn text(question: &str, out: &mut Out) -> Result<Option<String>, Failure> {
    discard_typeahead();
    out.note(question);
    let mut answer = String::new();
    while read_line(&mut answer)? && answer.ends_with('\n') {
        let pasted = read_pending(PASTE_PAUSE_DECISECONDS).context("cannot read the answer")?;
        answer.push_str(&pasted);
        // If the paste ends in the middle of a line, the person finishes that line with Enter.
        if answer.ends_with('\n') {
            break;
        }
    }
    Ok(Some(answer.trim().to_owned()).filter(|it| !it.is_empty()))
}

/// Prints a question, and returns the trimmed answer; `None` at the end of input.
fn ask(question: &str, out: &mut Out) -> Result<Option<String>, Failure> {
    out.note(question);
    let mut answer = String::new();
    Ok(read_line(&mut answer)?.then(|| answer.trim().to_owned()))
}

/// Appends a line of input to `answer`. Returns false at the end of input.
fn read_line(answer: &mut String) -> Result<bool, Failure> {
    Ok(std::io::stdin().read_line(answer).context("cannot read the answer")? > 0)
}

/// Drops the input that was typed so far. Call it before the question is printed, or it may drop a
/// quick answer.
fn discard_typeahead() {
    // If the terminal is broken, reading the answer reports it.
    read_pending(0).ok();
}

/// Reads from a terminal until its input pauses for this long. Reads nothing from a pipe or a file.
///
/// Unlike `tcflush` and `poll`, this also sees the buffer of [`std::io::stdin`]. It leaves
/// canonical mode meanwhile, because that mode holds back an unfinished line.
fn read_pending(pause_deciseconds: u8) -> std::io::Result<String> {
    let input = std::io::stdin();
    let Ok(usual) = tcgetattr(&input) else { return Ok(String::new()) };
    let mut timed = usual.clone();
    timed.local_modes.remove(LocalModes::ICANON);
    timed.special_codes[SpecialCodeIndex::VMIN] = 0;
    timed.special_codes[SpecialCodeIndex::VTIME] = pause_deciseconds;
    tcsetattr(&input, OptionalActions::Now, &timed)?;
    let mut bytes = Vec::new();
    let read = input.lock().read_to_end(&mut bytes);
    tcsetattr(&input, OptionalActions::Now, &usual)?;
    read?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_searched_before_labels() {
        let choices = [("1", "2", 'a'), ("2", "4", 'b'), ("y", "Approve", 'c')];
        for (answer, expected) in [("2", 'b'), ("4", 'b'), ("APPROVE", 'c'), ("Yes", 'c')] {
            assert_eq!(find_choice(&choices, answer), Some(expected), "{answer}");
        }
        assert_eq!(find_choice(&choices, "no"), None);
    }
}
