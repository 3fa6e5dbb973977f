//! Copies the agents' settings from the target branch. Those in the workspace are the agent's code.

use std::fs;
use std::path::Path;

use nexus_git::{GitError, at, files, scratch_folder};
use nexus_ids::CommitId;
use nexus_vendors::driver::ProjectInstructions;
use tempfile::TempDir;

use super::Workspace;
use super::private_git::Record;
use crate::repos::ProjectFile;
use crate::sandbox::Additions;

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
        let commit = self.trusted_commit()?;
        let copy = scratch_folder()?;
        for name in FOLDERS {
            let folder = copy.path().join(name);
            fs::create_dir(&folder).map_err(at(&folder))?;
            if let Some(tree) = self.replica.tree_at(&commit, name)? {
                self.replica.extract(&tree, &folder)?;
            }
        }
        for name in FILES {
            if let Some(content) = self.read_through_links(&commit, name)? {
                files::write(copy.path(), name, &content)?;
            }
        }
        self.ignore_mount_point().map(|()| copy)
    }

    /// Returns the instructions that the target branch has for agents, as text.
    ///
    /// # Errors
    /// If the workspace does not exist, or git fails.
    pub fn trusted_instructions(&self) -> Result<ProjectInstructions, GitError> {
        let _lock = self.open()?;
        let commit = self.trusted_commit()?;
        let paths = self.replica.files_in(&commit, &[])?;
        let read = |path: &str| self.read_through_links(&commit, path).ok().flatten();
        Ok(ProjectInstructions::collect(paths, read))
    }

    /// Returns the variables and services of the target branch. An invalid file fails the check.
    pub(super) fn trusted_additions(&self) -> Result<Additions, GitError> {
        let commit = self.trusted_commit()?;
        match self.replica.read_file(&commit, ProjectFile::NAME, ProjectFile::BYTES_MAX) {
            Err(GitError::Rejected(_)) => Ok(Additions::default()),
            read => {
                Ok(ProjectFile::parse(&read?.unwrap_or_default()).unwrap_or_default().additions)
            }
        }
    }

    fn trusted_commit(&self) -> Result<CommitId, GitError> {
        let base = self.private.commit(Record::Base)?;
        Ok(self.replica.target()?.map_or(base, |(_, tip)| tip))
    }

    /// Reads a file of a commit. `AGENTS.md` is often a link to `CLAUDE.md`.
    fn read_through_links(
        &self,
        commit: &CommitId,
        path: &str,
    ) -> Result<Option<Vec<u8>>, GitError> {
        let read = ["cat-file", "--batch=%(objecttype)", "--follow-symlinks"];
        let input = format!("{commit}:{path}\n");
        let output = self.replica.git().run_with_input(&read, input.as_bytes())?;
        Ok(output.strip_prefix(b"blob\n").map(<[u8]>::to_vec))
    }

    /// Keeps `git clean` and `git stash -u` from failing on an empty `.claude`, which a sandbox
    /// makes a mount point. The node's git still commits files in it.
    fn ignore_mount_point(&self) -> Result<(), GitError> {
        const RULE: &[u8] = b"\n/.claude/\n";
        let root = self.folder();
        let name = ".git/info/exclude";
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
