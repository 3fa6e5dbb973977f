//! `nexus agents add --acp`: adds a program that speaks the Agent Client Protocol.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use nexus_contract::acp_agents::{AcpAgent, PATH_ACP_AGENTS};

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs};

pub(super) async fn add(
    (name, command, variables): (String, &str, Vec<String>),
    local: &LocalArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let usage = |problem: &str| Failure::Usage(format!("invalid command {command:?}: {problem}"));
    let mut words =
        split(command).ok_or_else(|| usage("a quotation mark is not closed"))?.into_iter();
    let first = words.next().ok_or_else(|| usage("use one such as \"goose acp\""))?;
    // The node may have a shorter `PATH`, and starts the agent in the folder of each run.
    let program = find(&first, &std::env::var_os("PATH").unwrap_or_default())
        .ok_or_else(|| usage(&format!("{first} was not found; install it, or give its path")))?;
    let program = program.display().to_string();
    let request = AcpAgent { name, program, arguments: words.collect(), variables };
    let added: AcpAgent = local.node()?.post(PATH_ACP_AGENTS, &request).await?;
    if out.is_json() {
        out.value(&added);
    } else {
        let quoted = |word: &String| {
            let is_plain = !word.is_empty() && !word.contains(char::is_whitespace);
            if is_plain { word.clone() } else { format!("{word:?}") }
        };
        let words: Vec<String> =
            std::iter::once(&added.program).chain(&added.arguments).map(quoted).collect();
        out.line(&format!("Added {}: {}", added.name, words.join(" ")));
        out.hint(&format!("nexus runs start {} \"run the tests\"", added.name));
    }
    Ok(Exit::Done)
}

/// Splits a command at white space outside quotation marks; `None` if one is not closed.
fn split(command: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut quote = None;
    for letter in command.chars() {
        if quote == Some(letter) {
            quote = None;
        } else if quote.is_none() && matches!(letter, '"' | '\'') {
            quote = Some(letter);
            word.get_or_insert_default();
        } else if quote.is_none() && letter.is_whitespace() {
            words.extend(word.take());
        } else {
            word.get_or_insert_default().push(letter);
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}

/// Returns the absolute path of a program. Links stay, because an update replaces their targets.
fn find(program: &str, path: &OsStr) -> Option<PathBuf> {
    let found = if program.contains('/') {
        Some(Path::new(program).to_owned()).filter(|file| file.is_file())
    } else {
        std::env::split_paths(path).map(|folder| folder.join(program)).find(|file| file.is_file())
    };
    std::path::absolute(found?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_is_split_outside_quotation_marks() {
        let words = split(r#" "/my apps/goose"  acp --name='a "b"' '' $HOME"#).unwrap();
        assert_eq!(words, ["/my apps/goose", "acp", r#"--name=a "b""#, "", "$HOME"]);
        assert_eq!(split("goose 'acp"), None);
    }
}
