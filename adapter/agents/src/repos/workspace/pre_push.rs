//! Prepares the owner's `pre-push` hook for a check workspace. In the owner's clone, the hook would
//! test the owner's files instead of the commit.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use nexus_git::{GitError, at};
use nexus_ids::CommitId;
use nexus_vendors::install::quoted;

use super::Workspace;
use super::checkout::CHECK_BRANCH;
use crate::executor::Executor;
use crate::sandbox::without_credentials;

/// The hook's name.
const HOOK: &str = "pre-push";
/// The hook's variables. The node uploads Git LFS objects itself, with the owner's login. A hook
/// may name an interpreter in the owner's clone, which may be hidden, and then tries the `PATH`.
const VARIABLES: &str = r#"GIT_LFS_SKIP_PUSH=1 PATH="$PATH:$PWD/.venv/bin""#;

impl Workspace {
    /// Returns the owner's folder of hooks, if it has a `pre-push` hook that may refuse a commit.
    ///
    /// # Errors
    /// If git fails, or the hook cannot be read.
    pub fn find_pre_push(&self) -> Result<Option<PathBuf>, GitError> {
        let hooks = self.owner.root().join(self.owner.hooks_setting()?);
        let hook = hooks.join(HOOK);
        if !hook.metadata().is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0) {
            return Ok(None);
        }
        let script = fs::read(&hook).map_err(at(&hook))?;
        // husky generates every hook in `_`, whether or not the project has a script for it.
        let is_unused_husky = hooks.ends_with("_") && !hooks.with_file_name(HOOK).exists();
        let is_idle = String::from_utf8_lossy(&script).lines().map(str::trim).all(|line| {
            line.is_empty()
                || line.starts_with('#')
                || line.starts_with("command -v git-lfs >/dev/null 2>&1 || {")
                || line == r#"git lfs pre-push "$@""#
                || (is_unused_husky && line.starts_with(". ") && line.ends_with("/h\""))
        });
        Ok((!is_idle).then_some(hooks))
    }

    /// Returns the shell command that runs the hook in `hooks` as git does for a push of `commit`
    /// to a branch that is at `old`, and a place in which the hook is visible.
    ///
    /// # Errors
    /// If git fails, or the hooks cannot be copied.
    pub fn pre_push_command(
        &self,
        hooks: &Path,
        mut executor: Executor,
        (branch, old): (&str, Option<&CommitId>),
        commit: &CommitId,
    ) -> Result<(String, Executor), GitError> {
        let _lock = self.open()?;
        let mut hook = hooks.join(HOOK);
        if !matches!(executor, Executor::Host { .. }) {
            hook = self.mount_hooks(hooks, &mut executor)?.join(HOOK);
        }
        let remote = self.owner.clone().for_pull_requests().origin_name()?;
        let url = self.owner.git().line(&["remote", "get-url", "--push", &remote])?;
        let url = url.unwrap_or_default();
        let url = if url.starts_with("http") { without_credentials(&url) } else { url };
        let old = old.map_or_else(|| "0".repeat(commit.len()), CommitId::to_string);
        let input = format!("refs/heads/{CHECK_BRANCH} {commit} refs/heads/{branch} {old}");
        let input = quoted(&input);
        let hook = quoted(&hook.to_string_lossy());
        let url = quoted(&url);
        Ok((format!("echo {input} | {VARIABLES} {hook} origin {url}"), executor))
    }
}
