//! Reads and writes a replica's refs, and uses them to tell which commits are complete.
//!
//! A commit arrives before the log names it. Meanwhile a ref below `refs/nexus/recent` records that
//! it is complete, and lets the next transfer leave out its objects.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Deref;

use nexus_git::{Git, GitError, at};
use nexus_ids::CommitId;
use nexus_rt::{Clock as _, SystemClock};

use super::{Replica, check_id, files_below, lines, modified_seconds};

/// The prefix of the refs of the latest commits. A sequence number follows, so they sort by age.
pub(super) const RECENT: &str = "refs/nexus/recent/";
/// The number of these refs: a checkpoint and a session for each of many agents.
const RECENT_MAX: usize = 32;
/// The age at which a lock file counts as left by a crash. git holds one for milliseconds.
const STALE_LOCK_SECONDS: u64 = 60;

/// Prints the id and the type of each revision in its input.
pub(super) const LOOK_UP: [&str; 2] = ["cat-file", "--batch-check=%(objectname) %(objecttype)"];

/// Commits by the full name of their ref.
pub(super) type Refs = BTreeMap<String, CommitId>;
/// New values of refs; `None` deletes one.
pub(super) type RefUpdates = BTreeMap<String, Option<CommitId>>;

impl Replica {
    /// Returns those of the commits that are not here with all of their history and trees.
    ///
    /// # Errors
    /// If an id is invalid, or git fails.
    pub fn missing(&self, commits: &[CommitId]) -> Result<Vec<CommitId>, GitError> {
        self.missing_given(&self.refs()?, commits)
    }

    /// Like [`Self::missing`], and gives each complete commit a ref for the time being.
    ///
    /// # Errors
    /// If an id is invalid, or git fails.
    pub fn keep(&self, commits: &[CommitId]) -> Result<Vec<CommitId>, GitError> {
        let refs = self.refs()?;
        let missing = self.missing_given(&refs, commits)?;
        let complete: Vec<_> = commits.iter().filter(|it| !missing.contains(it)).cloned().collect();
        self.add_recent(&refs, &complete)?;
        Ok(missing)
    }

    /// Returns all refs.
    pub(super) fn refs(&self) -> Result<Refs, GitError> {
        super::ref_files::read(&self.folder).map_or_else(|| self.refs_from_git(), Ok)
    }

    /// Returns whether a ref names each of these commits, which are then complete.
    pub(crate) fn are_tips(&self, commits: &[&CommitId]) -> Result<bool, GitError> {
        let refs = self.refs()?;
        Ok(commits.iter().all(|commit| refs.values().any(|tip| tip == *commit)))
    }

    /// Returns the name and the commit of the target branch, as far as the replica knows them.
    pub(crate) fn target(&self) -> Result<Option<(String, CommitId)>, GitError> {
        let file = self.folder.join("HEAD");
        let head = fs::read_to_string(&file).map_err(at(&file))?;
        let Some(branch) = head.trim_end().strip_prefix("ref: refs/heads/") else {
            return Ok(None);
        };
        Ok(self.refs()?.remove(&format!("refs/heads/{branch}")).map(|tip| (branch.to_owned(), tip)))
    }

    pub(super) fn refs_from_git(&self) -> Result<Refs, GitError> {
        let command = "for-each-ref";
        let list = [command, "--format=%(refname) %(objectname)"];
        let result = self.git().try_run(&list, &[], u64::MAX)?;
        if result.code != Some(0) {
            return Err(GitError::Failed { command: command.to_owned(), stderr: result.errors });
        }
        // git only warns about a broken ref here, but would fail in the commands that follow.
        if !result.errors.is_empty() {
            self.repair_refs();
        }
        let list = String::from_utf8_lossy(&result.output);
        let pairs = list.lines().filter_map(|line| line.split_once(' '));
        Ok(pairs.map(|(name, commit)| (name.to_owned(), commit.into())).collect())
    }

    /// Like [`Self::missing`], for refs that have been read. It runs no git for their commits.
    pub(super) fn missing_given(
        &self,
        refs: &Refs,
        commits: &[CommitId],
    ) -> Result<Vec<CommitId>, GitError> {
        commits.iter().try_for_each(|commit| check_id(commit).map(drop))?;
        let tips: BTreeSet<_> = refs.values().collect();
        let others: BTreeSet<_> = commits.iter().filter(|it| !tips.contains(it)).cloned().collect();
        let others = Vec::from_iter(others);
        let present = existing_commits(&self.git(), &others)?;
        let are_all_complete = present.is_empty() || self.are_complete(&present)?;
        let mut missing = Vec::new();
        for commit in others {
            let is_complete = present.contains(&commit)
                && (are_all_complete || self.are_complete(std::slice::from_ref(&commit))?);
            if !is_complete {
                missing.push(commit);
            }
        }
        Ok(missing)
    }

    fn are_complete(&self, commits: &[CommitId]) -> Result<bool, GitError> {
        let walk = ["rev-list", "--objects", "--quiet", "--stdin", "--not", "--all"];
        Ok(self.git().try_run(&walk, &lines(commits), u64::MAX)?.code == Some(0))
    }

    /// Gives a ref to each of these complete commits that has none, and deletes the oldest such
    /// refs.
    pub(super) fn add_recent(&self, refs: &Refs, commits: &[CommitId]) -> Result<(), GitError> {
        let tips: BTreeSet<_> = refs.values().collect();
        let new: Vec<_> = commits.iter().filter(|it| !tips.contains(it)).take(RECENT_MAX).collect();
        if new.is_empty() {
            return Ok(());
        }
        let recent: Vec<_> = refs.keys().filter(|name| name.starts_with(RECENT)).collect();
        let newest = recent.last().and_then(|name| name.strip_prefix(RECENT)?.split_once('-'));
        let number = newest.and_then(|(number, _)| number.parse::<u64>().ok()).unwrap_or(0) + 1;
        let expired = recent.into_iter().rev().skip(RECENT_MAX - new.len());
        let mut updates: RefUpdates = expired.map(|name| (name.clone(), None)).collect();
        for commit in new {
            updates.insert(format!("{RECENT}{number:012}-{commit}"), Some(commit.clone()));
        }
        self.update_refs(&updates)
    }

    /// Changes refs in one transaction. The commits must be complete.
    pub(super) fn update_refs(&self, updates: &RefUpdates) -> Result<(), GitError> {
        if updates.is_empty() {
            return Ok(());
        }
        let mut input = String::new();
        for (name, commit) in updates {
            input.push_str(&match commit {
                Some(commit) => format!("update {name}\0{commit}\0\0"),
                None => format!("delete {name}\0\0"),
            });
        }
        let update =
            || self.git().run_with_input(&["update-ref", "-z", "--stdin"], input.as_bytes());
        match update() {
            Err(_) if self.repair_refs() => update().map(drop),
            result => result.map(drop),
        }
    }

    /// Deletes what a crash or a power cut can leave: old lock files, and empty refs. Returns
    /// whether there were any. The refs are written again from the log.
    pub(super) fn repair_refs(&self) -> bool {
        let stale = (SystemClock.wall_millis() / 1000).saturating_sub(STALE_LOCK_SECONDS);
        let mut files = files_below(&self.folder.join("refs"));
        files.extend(["packed-refs.lock", "HEAD.lock"].map(|name| self.folder.join(name)));
        let mut is_repaired = false;
        for file in files {
            let is_leftover = if file.extension().is_some_and(|extension| extension == "lock") {
                modified_seconds(&file).is_some_and(|modified| modified < stale)
            } else {
                file.metadata().is_ok_and(|metadata| metadata.len() == 0)
            };
            is_repaired |= is_leftover && fs::remove_file(&file).is_ok();
        }
        is_repaired
    }
}

/// Returns the ids of those revisions that exist as commits, in order. They may be incomplete.
pub(super) fn existing_commits(
    git: &Git,
    revisions: &[impl Deref<Target = str>],
) -> Result<Vec<CommitId>, GitError> {
    if revisions.is_empty() {
        return Ok(Vec::new());
    }
    Ok(commits_in(&git.run_with_input(&LOOK_UP, &lines(revisions))?))
}

/// Returns the commits in the output of [`LOOK_UP`].
pub(super) fn commits_in(output: &[u8]) -> Vec<CommitId> {
    let found = String::from_utf8_lossy(output);
    found.lines().filter_map(|line| line.strip_suffix(" commit")).map(Into::into).collect()
}
