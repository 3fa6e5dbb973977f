//! Describes commits, and identifies a change independently of its base.

use std::collections::BTreeSet;

use nexus_git::GitError;
use nexus_ids::CommitId;

use super::{Replica, check_id};

/// The maximum number of commits whose changes [`Replica::rival_changes`] identifies.
const RIVALS_MAX: usize = 500;

/// A commit in the result of [`Replica::log`].
#[derive(Debug, Clone)]
pub struct LoggedCommit {
    /// The commit's id.
    pub id: CommitId,
    /// The ids of its parents.
    pub parents: Vec<CommitId>,
    /// The author's name and address with the author date, all of which a rebase keeps.
    pub author: String,
    /// The first paragraph of the message, on one line.
    pub subject: String,
}

impl Replica {
    /// Returns a hash of the diff between two commits, without its line numbers. Whitespace, modes,
    /// binary content and three lines of context all count.
    ///
    /// # Errors
    /// If one of the commits is not here.
    pub fn change_id(&self, base: &CommitId, result: &CommitId) -> Result<String, GitError> {
        let git = self.git();
        let base = check_id(base)?;
        let result = check_id(result)?;
        let diff = git.run(&["diff-tree", "-p", "-M", "--full-index", base, result])?;
        let id = git.run_with_input(&["hash-object", "--stdin"], &without_positions(&diff))?;
        Ok(String::from_utf8_lossy(&id).trim().to_owned())
    }

    /// Returns the change ids of the commits of `theirs` that may be copies of commits of `ours`:
    /// those that `ours` lacks, and that change only files which `ours` has changed too.
    ///
    /// # Errors
    /// If one of the commits is not here.
    pub fn rival_changes(
        &self,
        ours: &CommitId,
        theirs: &CommitId,
    ) -> Result<Vec<String>, GitError> {
        Ok(self.rivals(ours, theirs)?.into_iter().map(|(_, change)| change).collect())
    }

    /// Returns the commit of `head` whose diff is that of the whole branch `tip`, as after a
    /// squash.
    ///
    /// # Errors
    /// If one of the commits is not here.
    pub fn squash_of(&self, tip: &CommitId, head: &CommitId) -> Result<Option<CommitId>, GitError> {
        let Some(base) = self.merge_base(tip, head)? else { return Ok(None) };
        let wanted = self.change_id(&base, tip)?;
        let found = self.rivals(tip, head)?.into_iter().find(|(_, change)| *change == wanted);
        Ok(found.map(|(commit, _)| commit))
    }

    /// Like [`Self::rival_changes`], with the commit of each change.
    fn rivals(
        &self,
        ours: &CommitId,
        theirs: &CommitId,
    ) -> Result<Vec<(CommitId, String)>, GitError> {
        let log = |format: &str, known: &CommitId, tip: &CommitId| {
            let range = range(known, tip)?;
            self.git().text(&["log", "--reverse", "--no-merges", "--name-only", format, &range])
        };
        let own = log("--format=", theirs, ours)?;
        let files: BTreeSet<&str> = own.lines().collect();
        let commits = log("--format=%x00%H %P", ours, theirs)?;
        let rivals = commits.split('\0').filter_map(|entry| {
            let mut lines = entry.lines().filter(|line| !line.is_empty());
            let (commit, parent) = lines.next()?.trim_end().split_once(' ')?;
            lines.all(|file| files.contains(file)).then_some([parent, commit].map(CommitId::from))
        });
        let with_change = |[parent, commit]: [CommitId; 2]| {
            self.change_id(&parent, &commit).map(|change| (commit, change))
        };
        rivals.take(RIVALS_MAX).map(with_change).collect()
    }

    /// Returns a commit's message, without its final newline.
    ///
    /// # Errors
    /// If the commit is not here.
    pub fn message(&self, commit: &CommitId) -> Result<String, GitError> {
        self.git().text(&["log", "-1", "--format=%B", check_id(commit)?, "--"])
    }

    /// Returns at most `count_max` commits of `tip` that `known` lacks, newest first.
    ///
    /// # Errors
    /// If one of the commits is not here.
    pub fn log(
        &self,
        known: Option<&CommitId>,
        tip: &CommitId,
        count_max: usize,
    ) -> Result<Vec<LoggedCommit>, GitError> {
        let range = match known {
            Some(known) => range(known, tip)?,
            None => check_id(tip)?.to_string(),
        };
        let count = format!("-{count_max}");
        let format = "--format=%H %P%x00%an %ae %at%x00%s";
        let log = self.git().text(&["log", "--topo-order", format, &count, &range, "--"])?;
        let commits = log.lines().filter_map(|line| {
            let mut fields = line.split('\0');
            let mut ids = fields.next()?.split_ascii_whitespace().map(CommitId::from);
            let author = fields.next()?.to_owned();
            let subject = fields.next()?.to_owned();
            Some(LoggedCommit { id: ids.next()?, parents: ids.collect(), author, subject })
        });
        Ok(commits.collect())
    }

    /// Returns a commit's parents.
    ///
    /// # Errors
    /// If the commit is not here.
    pub fn parents(&self, commit: &CommitId) -> Result<Vec<CommitId>, GitError> {
        let parents = self.git().text(&["log", "-1", "--format=%P", check_id(commit)?, "--"])?;
        Ok(parents.split_ascii_whitespace().map(CommitId::from).collect())
    }

    /// Returns the subjects of the commits of `result` that `base` lacks, oldest first and without
    /// merges.
    ///
    /// # Errors
    /// If one of the commits is not here.
    pub fn subjects(&self, base: &CommitId, result: &CommitId) -> Result<Vec<String>, GitError> {
        let range = range(base, result)?;
        let log = ["log", "--reverse", "--topo-order", "--no-merges", "--format=%s", &range, "--"];
        Ok(self.git().text(&log)?.lines().map(str::to_owned).collect())
    }
}

fn range(known: &CommitId, tip: &CommitId) -> Result<String, GitError> {
    Ok(format!("{}..{}", check_id(known)?, check_id(tip)?))
}

/// Removes the parts of a diff that depend on the rest of a text file.
fn without_positions(diff: &[u8]) -> Vec<u8> {
    let mut kept = Vec::new();
    let mut blobs: &[u8] = &[];
    for line in diff.split_inclusive(|byte| *byte == b'\n') {
        if line.starts_with(b"index ") {
            blobs = line;
        } else if line.starts_with(b"Binary files ") {
            kept.extend_from_slice(blobs);
        } else if line.starts_with(b"@@ ") {
            kept.extend_from_slice(b"@@\n");
        } else if !line.starts_with(b"similarity index ") {
            kept.extend_from_slice(line);
        }
    }
    kept
}
