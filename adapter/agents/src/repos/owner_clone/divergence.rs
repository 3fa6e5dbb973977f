//! Compares a branch of the clone with the cluster's.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use nexus_git::{GitError, foreground, quoted};
use nexus_ids::CommitId;
use percent_encoding::percent_decode_str;

use super::{OwnerClone, REMOTE};

/// The numbers of commits that only one side has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Divergence {
    /// The commits that only the clone's branch has.
    pub ahead: u64,
    /// The commits that only the cluster's branch has.
    pub behind: u64,
    /// True if the clone has seen its whole branch on origin.
    is_on_origin: bool,
}

impl Divergence {
    /// Returns whether a new task would lack commits of the clone. A cluster that follows origin
    /// fetches from there first.
    #[must_use]
    pub fn has_unshared_commits(self, follows_origin: bool) -> bool {
        self.ahead > 0 && !(follows_origin && self.is_on_origin)
    }
}

impl OwnerClone {
    /// Compares a local branch with the cluster's head, without fetching. Returns `None` if the
    /// clone lacks that branch.
    ///
    /// # Errors
    /// If neither the clone nor this machine's replica has the head.
    pub fn divergence(&self, branch: &str, head: &str) -> Result<Option<Divergence>, GitError> {
        let Some(tip) = self.reference(&format!("refs/heads/{branch}"))? else { return Ok(None) };
        if tip == CommitId::from(head) {
            return Ok(Some(Divergence::default()));
        }
        let url = self.remote_setting(REMOTE, "url")?.unwrap_or_default();
        let replica: Vec<u8> = percent_decode_str(url.trim_start_matches("file://")).collect();
        let objects = quoted(&Path::new(OsStr::from_bytes(&replica)).join("objects"));
        let git = self.git().env("GIT_ALTERNATE_OBJECT_DIRECTORIES", objects);
        let range = format!("{tip}...{head}");
        let counts = git.text(&["rev-list", "--left-right", "--count", &range, "--"])?;
        let mut counts = counts.split_whitespace().map(|count| count.parse().unwrap_or(0));
        Ok(Some(Divergence {
            ahead: counts.next().unwrap_or(0),
            behind: counts.next().unwrap_or(0),
            is_on_origin: self.last_published(branch, &tip).is_ok_and(|it| it == Some(tip)),
        }))
    }

    /// Runs a git command that the user has agreed to, with their terminal and configuration.
    /// Returns whether it succeeded.
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn run_for_user(&self, arguments: &[&str]) -> Result<bool, GitError> {
        let place = [OsStr::new("-C"), self.root().as_os_str()];
        let all: Vec<_> = place.into_iter().chain(arguments.iter().map(OsStr::new)).collect();
        foreground::run(&all)
    }
}
