//! Builds command lines for `sh`.

/// Programs and actions that cannot work in a sandbox, or that a check must not start.
const REFUSED: &str = "docker podman kubectl sudo ssh curl wget publish upload deploy";

/// The commands of one part. Each list is joined with `&&`.
#[derive(Debug, Default)]
pub(super) struct Commands {
    pub(super) setup: Vec<String>,
    pub(super) check: Vec<String>,
}

/// Quotes a word if the shell would otherwise change it.
pub(super) fn quote(word: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_./:=,@+".contains(it);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Appends quoted arguments to a command.
pub(super) fn with_arguments(command: &str, arguments: &[impl AsRef<str>]) -> String {
    arguments.iter().fold(command.to_owned(), |line, it| line + " " + &quote(it.as_ref()))
}

/// Joins commands so that they run in a folder. The top of the clone has an empty name.
pub(super) fn in_folder(name: &str, commands: &[String]) -> Option<String> {
    let line = Some(commands.join(" && ")).filter(|it| !it.is_empty())?;
    Some(if name.is_empty() { line } else { format!("(cd {} && {line})", quote(name)) })
}

/// Returns whether a text contains one of the space-separated `words` as a whole word.
pub(super) fn mentions(text: &str, words: &str) -> bool {
    text.split(|it: char| !it.is_alphanumeric())
        .any(|found| words.split(' ').any(|word| word.eq_ignore_ascii_case(found)))
}

/// Returns whether a script needs more than a sandbox offers, or has effects outside it.
pub(super) fn is_refused(script: &str) -> bool {
    mentions(script, REFUSED)
}
