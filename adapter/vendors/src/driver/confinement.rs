//! Restrictions for read-only runs and for runs started on behalf of someone else.
//!
//! A driver translates a [`Confinement`] into the settings of its agent. The agent's process itself
//! is not confined, because its MCP server and hooks need the node's token.

use std::path::{Component, Path, PathBuf};

use tempfile::TempDir;

use super::ProjectInstructions;

/// Files and folders of a project whose content git or an agent runs or obeys, in lower case.
pub const PROJECT_SETTINGS: [&str; 14] = [
    ".agents",
    ".claude",
    ".codex",
    ".copilot",
    ".cursor",
    ".env",
    ".gemini",
    ".git",
    ".mcp.json",
    ".opencode",
    ".pi",
    ".qwen",
    "opencode.json",
    "opencode.jsonc",
];

/// The restrictions of one run.
#[derive(Debug)]
pub struct Confinement {
    /// The working directory, with symbolic links resolved.
    pub folder: PathBuf,
    /// The node's data folder, if it is hidden from the run.
    pub hidden: Option<PathBuf>,
    /// The part of the hidden folder from which the run's workspace borrows git objects. Commands
    /// may read its `objects` and `lfs`. Nothing else in it is used.
    pub borrowed: Option<PathBuf>,
    /// Files and folders that the run must not change without approval, even inside its folder.
    pub read_only: Vec<PathBuf>,
    /// The agent's configuration folder.
    pub agent_home: PathBuf,
    /// The run's own temporary folder.
    pub temporary: TempDir,
    /// The [`Sandbox::shell`], if the sandbox works.
    pub shell: Option<PathBuf>,
    /// True if this system can hide the data folder from the agent's commands.
    pub has_sandbox: bool,
    /// True if the owner's allow rules and the folder's settings are overridden.
    pub is_strict: bool,
    /// True if the agent runs in a container. Its own sandbox cannot start there, and it must get
    /// nothing from the host's files.
    pub is_in_container: bool,
    /// Present if the agent's own sandbox takes the place of approvals for commands.
    pub built_in: Option<BuiltInSandbox>,
    /// The project's instructions, which the agent of a strict run does not load by itself.
    pub instructions: ProjectInstructions,
}

/// The rules for an agent's own sandbox, on a system that has no task sandbox.
#[derive(Debug, Clone, Default)]
pub struct BuiltInSandbox {
    /// The hosts that commands may reach.
    pub hosts: Vec<String>,
    /// The paths that they may write, besides the working directory.
    pub writable: Vec<PathBuf>,
    /// The paths that they may not read.
    pub secrets: Vec<PathBuf>,
}

impl Confinement {
    /// Returns the data folder if the run works inside it, in a task worktree.
    pub(crate) fn enclosing_data(&self) -> Option<&Path> {
        self.hidden.as_deref().filter(|data| self.folder.starts_with(data))
    }

    /// Returns the paths that cover the data folder, except the run's workspace and its objects.
    pub(crate) fn hidden_paths(&self) -> Vec<PathBuf> {
        let Some(data) = &self.hidden else { return Vec::new() };
        let kept: Vec<_> = self.borrowed.iter().chain([&self.folder]).collect();
        paths_except(data.clone(), &kept)
    }
}

/// Returns the files and folders that cover all of `path` except `kept`.
fn paths_except(path: PathBuf, kept: &[&PathBuf]) -> Vec<PathBuf> {
    // A rule for a link also covers its target.
    let real = path.canonicalize().unwrap_or_else(|_| path.clone());
    if kept.iter().any(|kept| real == **kept || (real != path && real.starts_with(kept))) {
        return Vec::new();
    }
    if !kept.iter().any(|kept| kept.starts_with(&real)) {
        return vec![path];
    }
    let entries = std::fs::read_dir(real).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path()).filter(|path| !is_temporary_git_file(path));
    paths.flat_map(|path| paths_except(path, kept)).collect()
}

/// Returns whether git keeps a file in a replica only while it works. Codex's sandbox does not
/// start if a hidden path has disappeared.
fn is_temporary_git_file(path: &Path) -> bool {
    path.parent().and_then(Path::extension).is_some_and(|it| it == "git")
        && path.extension().is_some_and(|it| it == "lock" || it == "new" || it == "pid")
}

/// An agent's way of sandboxing commands. The default is no sandbox.
#[derive(Debug, Default)]
pub struct Sandbox {
    /// True if the sandbox works without a probe.
    pub is_built_in: bool,
    /// Commands with their arguments. The sandbox works if any of them succeeds.
    pub probes: Vec<(PathBuf, &'static [&'static str])>,
    /// A shell that runs commands inside the sandbox.
    pub shell: Option<PathBuf>,
}

/// Resolves the symbolic links of a path that need not exist. Returns nothing for a path that an
/// agent may resolve differently, and for a dangling link.
pub(crate) fn resolve(cwd: &Path, named: &str) -> Option<PathBuf> {
    let path = cwd.join(named);
    let goes_up = path.components().any(|part| part == Component::ParentDir);
    if goes_up || named.starts_with('~') || named.trim() != named || !path.is_absolute() {
        return None;
    }
    let existing = path.ancestors().find(|part| part.symlink_metadata().is_ok())?;
    Some(existing.canonicalize().ok()?.join(path.strip_prefix(existing).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn temporary_git_files_get_no_rule() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().canonicalize().unwrap();
        let shared = data.join("a.git/shared");
        std::fs::create_dir_all(&shared).unwrap();
        for name in ["a.git/config", "a.git/gc.pid", "a.git/packed-refs.lock", "token.new"] {
            std::fs::write(data.join(name), "").unwrap();
        }
        let mut hidden = paths_except(data.clone(), &[&shared]);
        hidden.sort();
        assert_eq!(hidden, ["a.git/config", "token.new"].map(|name| data.join(name)));
    }
}
