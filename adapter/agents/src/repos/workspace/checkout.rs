//! Creates a workspace from a commit or a snapshot, and resets it for a check.

use std::fs;
use std::path::Path;

use nexus_git::index::Change;
use nexus_git::{GitError, at, check_space, files, index, records};
use nexus_ids::CommitId;
use nexus_rt::disk::Space;

use super::history::History;
use super::private_git::Record;
use super::{MissingSubmodule, Workspace, caches, lfs, submodules};

/// The branch of a workspace in which checks run.
pub(super) const CHECK_BRANCH: &str = "nexus-check";
/// The branch that keeps the commits of a rebase that a failover interrupted.
const REBASE_BRANCH: &str = "before-rebase";
/// The usable disk space above which a commit's files are not measured before a checkout.
const AMPLE_BYTES: u64 = 16 << 30;
/// The unit in which a disk usually stores files.
const BLOCK_BYTES: u64 = 4_096;

impl Workspace {
    /// Checks `base` out on a new branch, with the files of `.worktreeinclude`, submodules and Git
    /// LFS content. Returns sentences on what is missing. An existing workspace stays as it is.
    ///
    /// # Errors
    /// If the replica lacks the commit, the folder has other files, or git fails.
    pub fn create(&self, branch: &str, base: &CommitId) -> Result<Vec<String>, GitError> {
        let _lock = self.lock()?;
        if self.exists() {
            return Ok(Vec::new());
        }
        self.build(branch, base, base, &History::at(base))
    }

    /// Like [`Self::create`], with the files, commits and unfinished merge of a snapshot. Any other
    /// commit is checked out as it is.
    ///
    /// # Errors
    /// If the workspace exists with other content, the replica lacks a commit, or git fails.
    pub fn restore(
        &self,
        branch: &str,
        base: &CommitId,
        snapshot: &CommitId,
    ) -> Result<Vec<String>, GitError> {
        let _lock = self.lock()?;
        if self.exists() {
            if self.private.commit(Record::Saved)? == *snapshot {
                return Ok(Vec::new());
            }
            return Err(self.refused("the workspace exists: remove it before restoring another"));
        }
        self.check_commit(snapshot)?;
        self.build(branch, base, snapshot, &self.history_of_snapshot(snapshot)?)
    }

    /// Makes the files match a commit, and creates the workspace if necessary. Ignored files stay,
    /// and all other changes are lost, so this is only for workspaces in which no agent works.
    ///
    /// # Errors
    /// If the replica lacks the commit, or git fails.
    pub fn reset(&self, commit: &CommitId) -> Result<Vec<String>, GitError> {
        self.reset_with(commit, &|| Ok(()))
    }

    /// Like [`Self::reset`], but ignored files stay only if they match a pattern of `kept`, in the
    /// syntax of `.gitignore`. `None` keeps the default caches.
    ///
    /// # Errors
    /// If the replica lacks the commit, or git fails.
    pub fn reset_clean(
        &self,
        commit: &CommitId,
        kept: Option<&[String]>,
    ) -> Result<Vec<String>, GitError> {
        self.reset_with(commit, &|| caches::delete_other_ignored(&self.private, kept))
    }

    fn reset_with(
        &self,
        commit: &CommitId,
        clean: &dyn Fn() -> Result<(), GitError>,
    ) -> Result<Vec<String>, GitError> {
        let _lock = self.lock()?;
        let _commands = self.exclude_commands()?;
        self.clear_sandbox_home()?;
        if !self.exists() {
            return self.build(CHECK_BRANCH, commit, commit, &History::at(commit));
        }
        self.check_commit(commit)?;
        self.configure(commit)?;
        self.agent().remove()?;
        let git = self.private.git();
        git.run(&["read-tree", "--reset", "-u", commit])?;
        git.run(&["clean", "-ffdq"])?;
        clean()?;
        let notes = self.add_local_content(commit)?;
        self.move_head(&self.private.required(Record::Branch)?, commit)?;
        self.private.write(Record::Base, commit.as_bytes())?;
        Ok(notes)
    }

    /// Tries again to check out the submodules that are missing, and returns those that still are.
    ///
    /// # Errors
    /// If the workspace does not exist, or git fails.
    pub fn complete_submodules(&self) -> Result<Vec<MissingSubmodule>, GitError> {
        let _lock = self.open()?;
        let _commands = self.exclude_commands()?;
        submodules::complete(&self.private, &self.owner, &self.private.commit(Record::Base)?)
    }

    /// Creates the workspace from nothing, with the files of `commit`.
    fn build(
        &self,
        branch: &str,
        base: &CommitId,
        commit: &CommitId,
        history: &History,
    ) -> Result<Vec<String>, GitError> {
        self.check_commit(base)?;
        if self
            .replica
            .git()
            .line(&["check-ref-format", &format!("refs/heads/{branch}")])?
            .is_none()
        {
            return Err(self.refused(&format!("{branch:?} is not a valid branch name")));
        }
        let mut notes = self.make_empty_folder()?;
        self.check_space_for(commit)?;
        self.configure(commit)?;
        self.private.git().run(&["read-tree", "--reset", "-u", commit])?;
        notes.extend(self.add_local_content(commit)?);
        self.move_head(branch, &history.head)?;
        notes.extend(self.restore_other_work(history)?);
        if let Some(merge) = &history.merge {
            self.agent().set_merge(merge)?;
        } else if history.head != *commit {
            self.unstage(&history.head, commit)?;
        }
        if let Some(rebased) = &history.rebased {
            self.agent().write(&format!("refs/heads/{REBASE_BRANCH}"), rebased)?;
            notes.push(format!(
                "A rebase was interrupted, so the files may lack some of its commits. The branch \
                 {REBASE_BRANCH} has all of them."
            ));
        }
        self.private.write(Record::Base, base.as_bytes())?;
        self.restore_draft(history)?;
        self.private.write(Record::Saved, commit.as_bytes())?;
        self.private.write(Record::Branch, branch.as_bytes())?;
        self.private.delete(Record::Creating)?;
        Ok(notes)
    }

    /// Fails if the files of a commit would use the disk's reserve.
    fn check_space_for(&self, commit: &CommitId) -> Result<(), GitError> {
        if Space::of(self.folder()).is_none_or(|space| space.usable_bytes() >= AMPLE_BYTES) {
            return Ok(());
        }
        let list = self.replica.git().run(&["ls-tree", "-r", "-z", "--long", commit])?;
        // The fields are the mode, the type, the id and the size. A submodule has no size.
        let size = |entry: &[u8]| {
            let entry = String::from_utf8_lossy(entry);
            let bytes: u64 = entry.split_ascii_whitespace().nth(3)?.parse().ok()?;
            Some(bytes.next_multiple_of(BLOCK_BYTES))
        };
        check_space(self.folder(), records(&list).filter_map(size).fold(0, u64::saturating_add))
    }

    /// Clears away an interrupted creation or removal. It deletes no files of unknown origin.
    fn make_empty_folder(&self) -> Result<Vec<String>, GitError> {
        let folder = self.folder();
        let mut notes = Vec::new();
        if self.private.has(Record::Creating) {
            files::remove(folder)?;
        } else if let Some(aside) = self.private.text(Record::Removing)? {
            notes = self.remove_folder(Path::new(&aside))?;
        } else if files::exists(folder) && fs::remove_dir(folder).is_err() {
            return Err(self.refused("the folder has files and is not a workspace: move it away"));
        }
        self.private.delete(Record::Branch)?;
        files::remove(&self.private.directory)?;
        self.private.write(Record::Creating, b"")?;
        fs::create_dir(folder).map_err(at(folder))?;
        Ok(notes)
    }

    /// Adds the content that a checkout of `commit` lacks.
    fn add_local_content(&self, commit: &CommitId) -> Result<Vec<String>, GitError> {
        let mut notes = Vec::from_iter(lfs::fill(&self.private, &self.owner, commit)?);
        notes.extend(submodules::update(&self.private, &self.owner, true)?);
        notes.extend(self.copy_included()?);
        Ok(notes)
    }

    /// Shows the agent a snapshot's changes as not staged. Submodules and ignored files stay
    /// staged, because only the index says that they belong to the work.
    fn unstage(&self, head: &CommitId, snapshot: &CommitId) -> Result<(), GitError> {
        let (git, index) = self.private.git().with_index(Some(&self.private.index()))?;
        let changes = index::changes(&git, head, snapshot)?;
        let added = changes.iter().filter(|change| change.old.is_none()).map(|change| &change.path);
        let ignored = index::ignored(&git, added)?;
        let is_unstaged =
            |change: &&Change| !change.has_gitlink() && !ignored.contains(&change.path);
        let entries = changes.iter().filter(is_unstaged).map(|it| (&it.path, it.old.as_ref()));
        index::set_entries(&git, entries, head)?;
        self.agent().copy_index(&index)
    }
}
