//! Diffs as text that `git apply` takes, for evidence that is stored as a string.

use crate::{Git, GitError};

/// The replacement for invalid UTF-8.
const INVALID_UTF8: char = char::REPLACEMENT_CHARACTER;

impl Git {
    /// Returns the diff between two commits; `None` if it has more than `bytes_max` bytes.
    ///
    /// # Errors
    /// If git fails.
    pub fn text_diff(
        &self,
        base: &str,
        commit: &str,
        bytes_max: usize,
    ) -> Result<Option<String>, GitError> {
        let read_max = u64::try_from(bytes_max).unwrap_or(u64::MAX).saturating_add(1);
        let diff_of = |git: &Self| {
            let diff =
                git.try_run(&["diff-tree", "-p", "--binary", base, commit], &[], read_max)?;
            let is_whole = diff.output.len() <= bytes_max;
            Ok::<_, GitError>(is_whole.then(|| String::from_utf8_lossy(&diff.output).into_owned()))
        };
        let diff = match diff_of(self)? {
            // With this setting, git treats files as binary.
            Some(text) if text.contains(INVALID_UTF8) => {
                diff_of(&self.clone().set("diff.default.binary", "true"))?
                    .map(|binary| readable(&text, &binary))
            }
            whole => whole,
        };
        Ok(diff.filter(|diff| diff.len() <= bytes_max && !diff.contains(INVALID_UTF8)))
    }
}

/// Combines two diffs: the binary form for files that are not UTF-8, and the text form for the
/// rest.
fn readable(text: &str, binary: &str) -> String {
    const NEXT: &str = "\ndiff --git ";
    let files = text.split(NEXT).zip(binary.split(NEXT));
    let chosen =
        files.map(|(text, binary)| if text.contains(INVALID_UTF8) { binary } else { text });
    chosen.collect::<Vec<_>>().join(NEXT)
}
