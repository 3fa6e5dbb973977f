//! Runs git on behalf of a command that the user has typed.
//!
//! Unlike the node's git, it has the user's configuration, environment and terminal, and no
//! timeout: the user could have typed the same git command.

use std::ffi::OsStr;
use std::io::{self, ErrorKind};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use crate::GitError;

/// Replaces this process with git. Returns only if that fails.
pub fn exec(arguments: &[&OsStr]) -> GitError {
    not_started(Command::new("git").args(arguments).exec())
}

/// Runs git, and returns whether it succeeded. git prints its own errors.
///
/// Its standard output goes to standard error, because the caller's may be JSON.
///
/// # Errors
/// If git fails.
pub fn run(arguments: &[&OsStr]) -> Result<bool, GitError> {
    let mut git = Command::new("git");
    let status = git.args(arguments).stdout(Stdio::from(io::stderr())).status();
    Ok(status.map_err(not_started)?.success())
}

/// Returns the command of the pager that the user has chosen for git; `None` if there is none.
///
/// No repository is read: the current folder may be a workspace, whose config an agent has written.
pub fn user_pager() -> Option<String> {
    let mut git = Command::new("git");
    git.args(["var", "GIT_PAGER"]).env("GIT_DIR", "/dev/null").current_dir("/");
    let output = git.stdin(Stdio::null()).output().ok().filter(|output| output.status.success())?;
    let pager = String::from_utf8(output.stdout).ok()?;
    Some(pager.trim().to_owned()).filter(|pager| !pager.is_empty() && pager != "cat")
}

fn not_started(error: io::Error) -> GitError {
    if error.kind() == ErrorKind::NotFound { GitError::Missing } else { GitError::Run(error) }
}
