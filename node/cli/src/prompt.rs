//! Yes-or-no questions on a terminal.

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
    loop {
        out.note(&format!("{question} {}", if default { "[Y/n]" } else { "[y/N]" }));
        let mut answer = String::new();
        if std::io::stdin().read_line(&mut answer).context("cannot read the answer")? == 0 {
            return Ok(false);
        }
        match answer.trim().to_lowercase().as_str() {
            "" => return Ok(default),
            "y" | "yes" => return Ok(true),
            "n" | "no" => return Ok(false),
            _unclear => {}
        }
    }
}
