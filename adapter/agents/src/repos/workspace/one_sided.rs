//! Finds the files in which a merge has dropped one side's change.
//!
//! A conflict in a binary or a deleted file leaves no markers, and a sandboxed agent cannot record
//! its choice with `git add`. So a choice looks like an oversight, and the reviewer is told.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use nexus_git::{Entry, Git, GitError, index, joined};
use nexus_ids::CommitId;

use super::Workspace;
use super::history::History;
use super::markers::before_first_merge;
use super::private_git::Record;

impl Workspace {
    /// Returns the files that both the task and the target branch have changed, and of which a
    /// commit of this workspace has kept only one version.
    ///
    /// # Errors
    /// If the workspace's records cannot be read.
    pub fn one_sided_files(&self) -> Result<Vec<String>, GitError> {
        let paths = self.private.paths(Record::OneSided)?;
        Ok(paths.iter().map(|path| path.display().to_string()).collect())
    }

    /// Records those files, before a commit of `tree` on `parent` replaces the merge's history.
    pub(super) fn record_one_sided(
        &self,
        history: &History,
        [base, parent]: [&CommitId; 2],
        tree: &str,
    ) -> Result<(), GitError> {
        let mut found: BTreeSet<_> = self.private.paths(Record::OneSided)?;
        let git = self.private.git();
        if !found.is_empty() {
            // A later turn has revisited these.
            let edited = changes(history.git.as_ref().unwrap_or(&git), &history.head, tree)?;
            found.retain(|path| !edited.contains_key(path));
        } else if base == parent {
            return Ok(());
        }
        if let Some(agent) = &history.git
            && let Some(before) = before_first_merge(agent, history, base)?
        {
            let (theirs, result) = (changes(&git, base, parent)?, changes(&git, base, tree)?);
            for (path, ours) in changes(agent, base, &before)? {
                let Some(theirs) = theirs.get(&path).filter(|it| **it != ours) else { continue };
                // This is the version that git leaves in the folder.
                let unresolved = ours.or_else(|| theirs.clone());
                found.extend((result.get(&path) == Some(&unresolved)).then_some(path));
            }
        }
        self.private.write(Record::OneSided, &joined(&found))
    }
}

fn changes(git: &Git, from: &str, to: &str) -> Result<BTreeMap<PathBuf, Option<Entry>>, GitError> {
    Ok(index::changes(git, from, to)?.into_iter().map(|change| (change.path, change.new)).collect())
}
