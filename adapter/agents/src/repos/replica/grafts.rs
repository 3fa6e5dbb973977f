//! Copies a commit with some files of another, so that its change applies without a conflict.

use nexus_git::{Git, GitError, index, scratch_folder};
use nexus_ids::CommitId;

use super::{Replica, check_id};

impl Replica {
    /// Returns a commit without a parent that has the author, message and files of `commit`, except
    /// that these paths are as in `source`.
    ///
    /// # Errors
    /// If one of the commits is not here, or git fails.
    pub fn graft_files(
        &self,
        commit: &CommitId,
        paths: &[String],
        source: &CommitId,
    ) -> Result<CommitId, GitError> {
        let scratch = scratch_folder()?;
        let git = self.git().with_index(None)?.0.in_work_tree(scratch.path());
        git.run(&["read-tree", check_id(commit)?])?;
        let mut changes = index::changes(&git, commit, check_id(source)?)?;
        changes.retain(|change| paths.iter().any(|path| change.path.as_os_str() == path.as_str()));
        index::set_entries(&git, changes.iter().map(|it| (&it.path, it.new.as_ref())), commit)?;
        let tree = git.text(&["write-tree"])?;

        let git = self.with_author_of(git, commit)?;
        let id = git.run_with_input(&["commit-tree", &tree], self.message(commit)?.as_bytes())?;
        Ok(CommitId(String::from_utf8_lossy(&id).trim().to_owned()))
    }

    /// Returns a git whose commits have the author of this one.
    pub(in crate::repos) fn with_author_of(
        &self,
        git: Git,
        commit: &CommitId,
    ) -> Result<Git, GitError> {
        let show = ["log", "-1", "--date=raw", "--format=%an%n%ae%n%ad", commit, "--"];
        let author = self.git().text(&show)?;
        let names = ["GIT_AUTHOR_NAME", "GIT_AUTHOR_EMAIL", "GIT_AUTHOR_DATE"];
        let known = names.into_iter().zip(author.lines()).filter(|(_, value)| !value.is_empty());
        Ok(known.fold(git, |git, (name, value)| git.env(name, value)))
    }
}
