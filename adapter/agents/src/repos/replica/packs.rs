//! Decides which objects a transfer needs, and packs them.
//!
//! There is one round: the receiver lists commits that it has, and the sender leaves out the
//! objects of those that it knows too.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::io::Write;
use std::process::ChildStdout;

use nexus_git::{Git, GitError, copy_output};
use nexus_ids::CommitId;
use serde::{Deserialize, Serialize};

use super::log_refs::{is_target_branch, task_of};
use super::refs::{LOOK_UP, RECENT, Refs, commits_in, existing_commits};
use super::{Replica, check_id, lines};

/// The maximum number of commits that a receiver lists. The sender reads the trees of each.
const HAVES_MAX: usize = 96;
/// The distances from the head at which the receiver names ancestors.
const ANCESTOR_DISTANCES: [u32; 5] = [1, 4, 16, 64, 256];

/// A receiver's request for objects.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wanted {
    /// The commits that it lacks.
    pub commits: Vec<CommitId>,
    /// Complete commits that it has, the most similar first. Only an empty replica has none.
    pub haves: Vec<CommitId>,
    /// Ancestors of its head, the nearest first, for a sender that is behind it.
    pub ancestors: Vec<CommitId>,
}

impl Replica {
    /// Returns the request for those of the commits that are missing. The others are kept, as by
    /// [`Self::keep`].
    ///
    /// # Errors
    /// If an id is invalid, or git fails.
    pub fn wanted(&self, commits: &[CommitId]) -> Result<Wanted, GitError> {
        let commits = self.keep(commits)?;
        if commits.is_empty() {
            return Ok(Wanted::default());
        }
        let refs = self.refs()?;
        let haves = haves(&refs);
        let branch = refs.iter().find(|(name, _)| is_target_branch(name));
        let head = branch.map(|(_, head)| head).or(haves.first());
        let mut ancestors = Vec::new();
        if let Some(head) = head {
            let revisions = ANCESTOR_DISTANCES.map(|steps| format!("{head}~{steps}"));
            ancestors = commits_in(&self.ask(&[head], &LOOK_UP, &lines(&revisions))?.output);
        }
        Ok(Wanted { commits, haves, ancestors })
    }

    /// Writes a pack with the wanted commits, which must be here.
    ///
    /// # Errors
    /// If an id is invalid, git fails, or the output does.
    pub fn write_pack(&self, wanted: &Wanted, to: &mut dyn Write) -> Result<(), GitError> {
        let listed = [wanted.haves.as_slice(), &wanted.ancestors].concat();
        listed.iter().chain(&wanted.commits).try_for_each(|id| check_id(id).map(drop))?;
        let git = self.git();
        let (mut known, ancestors): (Vec<_>, Vec<_>) =
            existing_commits(&git, &listed)?.into_iter().partition(|it| wanted.haves.contains(it));
        known.extend(ancestors.into_iter().next());
        self.pack(&git, &wanted.commits, &known, |pack| copy_output(pack, to))
    }

    /// Streams a pack with the objects of `commits` that `haves` lack.
    pub(super) fn pack<T>(
        &self,
        git: &Git,
        commits: &[CommitId],
        haves: &[CommitId],
        read_pack: impl FnOnce(&mut ChildStdout) -> Result<T, GitError>,
    ) -> Result<T, GitError> {
        let mut arguments = vec!["pack-objects", "--revs", "--stdout", "-q", "--delta-base-offset"];
        if !haves.is_empty() {
            // Without `--shallow`, git leaves out only the trees of ancestors, and a checkpoint is
            // not an ancestor of the next. With bitmaps, it makes no deltas against the haves.
            arguments.extend(["--thin", "--shallow", "--no-use-bitmap-index"]);
        }
        git.stream(&arguments, &self.cancel, revisions(commits, haves).as_slice(), read_pack)
    }
}

/// Returns the commits of refs, ordered by how likely they are to share objects with a new commit:
/// the latest arrivals, then the target branch, then the newest tasks.
pub(super) fn haves(refs: &Refs) -> Vec<CommitId> {
    let (recent, mut others): (Vec<_>, Vec<_>) =
        refs.iter().partition(|(name, _)| name.starts_with(RECENT));
    others.sort_by_key(|(name, _)| task_of(name).map(Reverse));
    let mut seen = BTreeSet::new();
    let commits = recent.into_iter().rev().chain(others).map(|(_, commit)| commit);
    commits.filter(|commit| seen.insert(*commit)).take(HAVES_MAX).cloned().collect()
}

/// Encodes the input of `--revs` or `--stdin`: the commits, without the history of `haves`.
pub(super) fn revisions(commits: &[CommitId], haves: &[CommitId]) -> Vec<u8> {
    let excluded: Vec<_> = haves.iter().map(|commit| format!("^{commit}")).collect();
    lines(commits.iter().map(|commit| &commit.0).chain(&excluded))
}
