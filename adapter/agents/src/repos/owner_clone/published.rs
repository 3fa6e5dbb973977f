//! Tells the commits that origin once had from those that were never published.
//!
//! The evidence is the clone's references to origin's branch, with their reflogs.

use nexus_git::{GitError, quoted};
use nexus_ids::CommitId;

use super::OwnerClone;
use super::origin::FETCHED;
use crate::repos::Replica;

impl OwnerClone {
    /// Returns the commits at which this clone has seen a branch of origin.
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn seen_on_origin(&self, branch: &str) -> Result<Vec<CommitId>, GitError> {
        let mut seen = Vec::new();
        let tracking = format!("refs/remotes/{}/{branch}", self.origin_name()?);
        for name in [tracking, format!("{FETCHED}/{branch}")] {
            let Some(tip) = self.reference(&name)? else { continue };
            let walk = ["rev-list", "--walk-reflogs", "--max-count=1000", &name, "--"];
            let log = self.git().line(&walk)?.unwrap_or_default();
            // `git clone` writes no entry, so its commit is only the old value of the oldest one.
            let first = self.resolve(&format!("{name}@{{{}}}", log.lines().count()))?;
            seen.extend(log.lines().map(CommitId::from).chain(first).chain([tip]));
        }
        Ok(seen)
    }

    /// Returns the newest ancestor of a commit that origin's branch had at the user's last fetch.
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn last_published(
        &self,
        branch: &str,
        commit: &CommitId,
    ) -> Result<Option<CommitId>, GitError> {
        let tracking = format!("refs/remotes/{}/{branch}", self.origin_name()?);
        Ok(self.git().line(&["merge-base", "--end-of-options", &tracking, commit])?.map(CommitId))
    }

    /// Returns the commits of `tip` that none of `known` contains, oldest first and each with its
    /// parents. A known commit may be in the replica, in this clone or in neither.
    ///
    /// # Errors
    /// If `tip` is in neither.
    pub fn commits_beyond(
        &self,
        replica: &Replica,
        tip: &CommitId,
        known: &[CommitId],
    ) -> Result<Vec<(CommitId, Vec<CommitId>)>, GitError> {
        let objects = quoted(&self.git_folder().join("objects"));
        let git = replica.git().env("GIT_ALTERNATE_OBJECT_DIRECTORIES", objects);
        let excluded: String = known.iter().map(|commit| format!("^{commit}\n")).collect();
        // `--ignore-missing` applies only to the commits after it.
        let order = ["rev-list", "--reverse", "--topo-order", "--parents"];
        let list = [order.as_slice(), &[tip.as_str(), "--ignore-missing", "--stdin"]].concat();
        let output = git.run_with_input(&list, excluded.as_bytes())?;
        let output = String::from_utf8_lossy(&output);
        let commits = output.lines().filter_map(|line| {
            let mut ids = line.split(' ').map(CommitId::from);
            Some((ids.next()?, ids.collect()))
        });
        Ok(commits.collect())
    }
}
