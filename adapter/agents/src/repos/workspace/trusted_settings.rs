//! Copies the agents' settings from the target branch. Those in the workspace are the agent's code.

use std::fs;
use std::path::Path;

use nexus_git::{GitError, at, files, scratch_folder};
use tempfile::TempDir;

use super::Workspace;
use super::private_git::Record;

const FOLDERS: [&str; 2] = [".claude", ".codex"];
const FILES: [&str; 3] = ["AGENTS.md", "AGENTS.override.md", ".mcp.json"];
/// The size limit of the agent's list of ignored files.
const EXCLUDES_BYTES_MAX: u64 = 1 << 20;

impl Workspace {
    /// Returns a folder with the settings and instructions that the target branch has for agents.
    ///
    /// # Errors
    /// If the workspace does not exist, or git fails.
    pub fn trusted_settings(&self) -> Result<TempDir, GitError> {
        let _lock = self.open()?;
        let base = self.private.commit(Record::Base)?;
        let commit = self.replica.target()?.map_or(base, |(_, tip)| tip);
        let copy = scratch_folder()?;
        for name in FOLDERS {
            let folder = copy.path().join(name);
            fs::create_dir(&folder).map_err(at(&folder))?;
            if let Some(tree) = self.replica.tree_at(&commit, name)? {
                self.replica.extract(&tree, &folder)?;
            }
        }
        for name in FILES {
            // `AGENTS.md` is often a link to `CLAUDE.md`.
            let read = ["cat-file", "--batch=%(objecttype)", "--follow-symlinks"];
            let input = format!("{commit}:{name}\n");
            let output = self.replica.git().run_with_input(&read, input.as_bytes())?;
            if let Some(content) = output.strip_prefix(b"blob\n") {
                files::write(copy.path(), name, content)?;
            }
        }
        self.ignore_mount_point().map(|()| copy)
    }

    /// Keeps `git clean` and `git stash -u` from failing on an empty `.claude`, which a sandbox
    /// makes a mount point. The node's git still commits files in it.
    fn ignore_mount_point(&self) -> Result<(), GitError> {
        const RULE: &[u8] = b"\n/.claude/\n";
        let (root, name) = (self.folder(), ".git/info/exclude");
        if files::has_entries(&root.join(".claude"))
            || !files::has_real_parents(root, Path::new(name))
        {
            return Ok(());
        }
        let rules = files::read(&root.join(name), EXCLUDES_BYTES_MAX).unwrap_or_default();
        if rules.ends_with(RULE) {
            return Ok(());
        }
        let _commands = self.exclude_commands()?;
        files::write(root, name, &[&rules, RULE].concat())
    }
}
