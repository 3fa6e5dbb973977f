//! Merges a target branch into a pull request's branch, as the base of the agent's next turn.
//!
//! A test merge keeps its conflicts as markers, so the change on top of it is just their
//! resolution. The commit itself is never published.

use std::collections::BTreeSet;
use std::path::PathBuf;

use nexus_git::{GitError, index, joined, scratch_folder};
use nexus_ids::CommitId;

use super::{Replica, check_id};

/// The subject by which a test merge is recognised. Its body lists the files that conflict.
const SUBJECT: &str = "Test merge of the pull request and its target branch";
/// The labels of the markers. They name no commit, so a resolution also fits a later merge.
const LABELS: [&str; 2] = ["pull-request", "target-branch"];

/// A merge of two branches that may have conflict markers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TestMerge {
    /// The merge commit.
    pub commit: CommitId,
    /// The tip of the pull request's branch.
    pub tip: CommitId,
    /// The head of the target branch.
    pub head: CommitId,
    /// The files that conflict.
    pub conflicts: Vec<String>,
}

impl Replica {
    /// Merges `head` into `tip`; `None` if one contains the other, or they share no history.
    ///
    /// # Errors
    /// If one of the commits is not here, or git fails.
    pub fn test_merge(
        &self,
        tip: &CommitId,
        head: &CommitId,
    ) -> Result<Option<TestMerge>, GitError> {
        let scratch = scratch_folder()?;
        let git = self.git().with_index(None)?.0.in_work_tree(scratch.path());
        let shared = git.line(&["merge-base", "--all", check_id(tip)?, check_id(head)?])?;
        let Some(shared) = shared.filter(|it| it != tip.as_str() && it != head.as_str()) else {
            return Ok(None);
        };
        git.run(&["read-tree", tip])?;
        // `merge-tree --write-tree` would need git 2.38.
        let mut merge = vec!["merge-recursive"];
        merge.extend(shared.lines().chain(["--", tip.as_str(), head.as_str()]));
        let labelled = git.clone().env(format!("GITHEAD_{tip}"), LABELS[0]);
        let labelled = labelled.env(format!("GITHEAD_{head}"), LABELS[1]);
        let mut conflicts = BTreeSet::new();
        if let Err(error) = labelled.run(&merge) {
            let unmerged = git.paths(&["ls-files", "--unmerged", "-z"])?;
            let name = |line: &PathBuf| Some(line.to_str()?.split_once('\t')?.1.into());
            conflicts.extend(unmerged.iter().filter_map::<PathBuf, _>(name));
            if conflicts.is_empty() {
                return Err(error);
            }
            // A submodule gets the target's commit, which is the last entry of its conflict.
            let mut links = git.index()?;
            links.retain(|path, entry| entry.is_gitlink() && conflicts.contains(path));
            let files = conflicts.iter().filter(|path| !links.contains_key(*path));
            git.run_with_input(
                &["update-index", "--add", "--remove", "-z", "--stdin"],
                &joined(files),
            )?;
            index::set_entries(&git, links.iter().map(|(path, it)| (path, Some(it))), tip)?;
        }
        let conflicts = conflicts.iter().map(|path| path.to_string_lossy().replace('\n', "?"));
        let conflicts = Vec::from_iter(conflicts);
        let message = format!("{SUBJECT}\n\n{}", conflicts.join("\n"));
        let commit = self.commit_tree(&git.text(&["write-tree"])?, &[tip, head], &message)?;
        Ok(Some(TestMerge { commit, tip: tip.clone(), head: head.clone(), conflicts }))
    }

    /// Returns whether `head` has the change of `tip`: merging them would change no file, or one
    /// of its commits has the very same diff. That is never so for a branch that changes nothing.
    ///
    /// # Errors
    /// If one of the commits is not here, or git fails.
    pub fn has_change_of(&self, tip: &CommitId, head: &CommitId) -> Result<bool, GitError> {
        let Some(merge) = self.test_merge(tip, head)? else { return self.is_ancestor(tip, head) };
        let Some(base) = self.merge_base(tip, head)? else { return Ok(false) };
        if self.tree_at(&base, "")? == self.tree_at(tip, "")? {
            return Ok(false);
        }
        if merge.conflicts.is_empty() {
            return Ok(self.tree_at(&merge.commit, "")? == self.tree_at(head, "")?);
        }

        // A later commit has changed the same lines again.
        Ok(self.squash_of(tip, head)?.is_some())
    }

    /// Returns the test merge that a commit is, if it is one.
    ///
    /// # Errors
    /// If the commit is not here.
    pub fn as_test_merge(&self, commit: &CommitId) -> Result<Option<TestMerge>, GitError> {
        let Ok([tip, head]) = <[CommitId; 2]>::try_from(self.parents(commit)?) else {
            return Ok(None);
        };
        let message = self.message(commit)?;
        Ok(message.strip_prefix(SUBJECT).map(|body| {
            let conflicts = body.lines().filter(|it| !it.is_empty()).map(str::to_owned).collect();
            TestMerge { commit: commit.clone(), tip, head, conflicts }
        }))
    }

    /// Returns the files of `result` that still have the markers of a test merge.
    ///
    /// # Errors
    /// If the commit is not here.
    pub fn unresolved_in(
        &self,
        merge: &TestMerge,
        result: &CommitId,
    ) -> Result<Vec<String>, GitError> {
        let markers = format!("^(<+ {}|>+ {})", LABELS[0], LABELS[1]);
        let search = ["grep", "-l", "-z", "-I", "-E", &markers, check_id(result)?, "--"];
        let found = self.git().line(&search)?.unwrap_or_default();
        let names = found.split('\0').filter_map(|it| Some(it.split_once(':')?.1.to_owned()));
        Ok(names.filter(|name| merge.conflicts.contains(name)).collect())
    }

    /// Returns a child of a test merge with the same files, for a resolution that needs no edit.
    ///
    /// # Errors
    /// If git fails.
    pub fn accept_test_merge(&self, merge: &TestMerge) -> Result<CommitId, GitError> {
        let tree = format!("{}^{{tree}}", merge.commit);
        self.commit_tree(&tree, &[&merge.commit], "Resolve the conflicts")
    }

    fn commit_tree(
        &self,
        tree: &str,
        parents: &[&CommitId],
        message: &str,
    ) -> Result<CommitId, GitError> {
        let mut arguments = vec!["commit-tree", tree];
        arguments.extend(parents.iter().flat_map(|parent| ["-p", parent.as_str()]));
        let output = self.git().run_with_input(&arguments, message.as_bytes())?;
        let commit = CommitId(String::from_utf8_lossy(&output).trim().to_owned());
        self.keep(std::slice::from_ref(&commit)).map(|_| commit)
    }
}
