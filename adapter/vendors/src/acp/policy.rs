//! Decides which permission requests need a person.
//!
//! A run may read in its folder, edit there unless it is read-only, and use the everyday tools of
//! nexus. A call that names no path, or one that cannot be resolved, is never assumed to be safe.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_contract::agents::PermissionMode;

use super::calls::ToolCall;
use crate::driver::{Confinement, PROJECT_SETTINGS, Turn, resolve};
use crate::install::servers::everyday_tools;

/// The decision on a tool call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Allow,
    /// A person decides.
    Ask,
    /// The call would access the node's data folder.
    Deny,
}

/// The rules of one run.
#[derive(Debug)]
pub(super) struct Policy {
    permission_mode: PermissionMode,
    /// The working directory, with symbolic links resolved.
    folder: PathBuf,
    confinement: Option<Arc<Confinement>>,
}

impl Policy {
    pub(super) fn new(turn: &Turn<'_>) -> Self {
        let folder = turn.folder.canonicalize().unwrap_or_else(|_| turn.folder.to_owned());
        Self {
            permission_mode: turn.permission_mode,
            folder,
            confinement: turn.confinement.cloned(),
        }
    }

    pub(super) fn decide(&self, call: &ToolCall) -> Verdict {
        let kind = call.kind.as_str();
        let mut named = call.paths();
        if named.is_empty() && kind == "search" {
            named.push(".");
        }
        let resolved =
            |path: &str| if path.is_empty() { None } else { resolve(&self.folder, path) };
        let paths: Vec<_> = named.into_iter().map(resolved).collect();
        if paths.iter().flatten().any(|path| self.is_hidden(path)) {
            return Verdict::Deny;
        }
        let are_all = |is_safe: &dyn Fn(&Path) -> bool| {
            let is_safe = |path: &Path| path.starts_with(&self.folder) && is_safe(path);
            !paths.is_empty() && paths.iter().all(|path| path.as_deref().is_some_and(is_safe))
        };
        let is_allowed = match (self.permission_mode, kind) {
            (PermissionMode::Full, _) => true,
            (_, "read" | "search") if are_all(&|path| !self.encloses_hidden(path)) => true,
            (PermissionMode::Edit, "edit") if are_all(&|path| self.is_writable(path)) => true,
            (PermissionMode::ReadOnly | PermissionMode::Edit, _) => {
                call.nexus_tool().is_some_and(|tool| everyday_tools().any(|name| name == tool))
            }
        };
        if is_allowed { Verdict::Allow } else { Verdict::Ask }
    }

    fn data(&self) -> Option<&Path> {
        self.confinement.as_ref()?.hidden.as_deref()
    }

    /// Returns true for a path in the data folder, except in the worktree of the run's task.
    fn is_hidden(&self, path: &Path) -> bool {
        self.data().is_some_and(|data| {
            let is_in_worktree = self.folder.starts_with(data) && path.starts_with(&self.folder);
            path.starts_with(data) && !is_in_worktree
        })
    }

    fn encloses_hidden(&self, path: &Path) -> bool {
        self.data().is_some_and(|data| data.starts_with(path))
    }

    fn is_writable(&self, path: &Path) -> bool {
        let mut read_only = self.confinement.iter().flat_map(|it| &it.read_only);
        let mut names = path.strip_prefix(&self.folder).unwrap_or(path).iter();
        // Some file systems ignore case.
        !names.any(|name| PROJECT_SETTINGS.iter().any(|setting| name.eq_ignore_ascii_case(setting)))
            && !read_only.any(|protected| path.starts_with(protected))
    }
}
