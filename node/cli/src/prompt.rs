//! Questions on a terminal.

use std::io::IsTerminal as _;

use anyhow::Context as _;

use crate::Failure;
use crate::out::Out;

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
    // Keys that were typed before the question do not answer it.
    rustix::termios::tcflush(std::io::stdin(), rustix::termios::QueueSelector::IFlush).ok();
    while let Some(answer) = text(&question, out)? {
        if let Some(choice) = find_choice(choices, &answer) {
            return Ok(Some(choice));
        }
    }
    Ok(None)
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

/// Asks for a line of text; `None` if it is empty.
pub(crate) fn text(question: &str, out: &mut Out) -> Result<Option<String>, Failure> {
    Ok(ask(question, out)?.filter(|answer| !answer.is_empty()))
}

/// Prints a question, and returns the trimmed answer; `None` at the end of input.
fn ask(question: &str, out: &mut Out) -> Result<Option<String>, Failure> {
    out.note(question);
    let mut answer = String::new();
    let bytes = std::io::stdin().read_line(&mut answer).context("cannot read the answer")?;
    Ok((bytes > 0).then(|| answer.trim().to_owned()))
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
