//! Words that look like a subcommand, for commands that take free text or a path in that place.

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
