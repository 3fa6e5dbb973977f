//! The version of the installed git, which is asked for once.

use std::path::Path;
use std::sync::OnceLock;

use crate::{Git, GitError, VERSION_MIN};

/// Returns the output of `git version`.
///
/// # Errors
/// If git is missing or too old. The next call then asks again.
pub fn version() -> Result<&'static str, GitError> {
    static VERSION: OnceLock<String> = OnceLock::new();
    if let Some(version) = VERSION.get() {
        return Ok(version);
    }
    let asked = Git::unconfined(Path::new("/")).start(&["version"], &[], u64::MAX)?;
    let version = String::from_utf8_lossy(&asked.output).trim().to_owned();
    check_version(&version)?;
    Ok(VERSION.get_or_init(|| version))
}

/// Checks the output of `git version`.
fn check_version(output: &str) -> Result<(), GitError> {
    let version = output.strip_prefix("git version ").unwrap_or_default();
    let mut numbers = version.split(['.', ' ']).map(|number| number.parse::<u32>().ok());
    match numbers.next().flatten().zip(numbers.next().flatten()) {
        Some(version) if version >= VERSION_MIN => Ok(()),
        Some(_) => Err(GitError::TooOld(output.to_owned())),
        // Without its developer tools, macOS has a `git` that only offers to install them.
        None => Err(GitError::Missing),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_git_is_refused_with_the_minimum_version() {
        for version in ["2.32.0", "2.39.5 (Apple Git-154)", "2.47.1.windows.1", "3.0.0"] {
            check_version(&format!("git version {version}")).unwrap();
        }
        let error = check_version("git version 2.9.5").unwrap_err().to_string();
        assert_eq!(error, "git version 2.9.5 is too old: install git 2.32 or newer");
        assert!(matches!(check_version(""), Err(GitError::Missing)));
    }
}
