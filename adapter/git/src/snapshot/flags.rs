//! Files that are marked `assume-unchanged` or `skip-worktree`. git does not report their edits.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use super::is_storable;
use crate::{Checkout, Git, GitError, joined, records};

/// The flagged paths of an index.
#[derive(Debug, Default)]
pub struct Flags {
    /// Paths marked `assume-unchanged`.
    pub assumed: BTreeSet<PathBuf>,
    /// Paths marked `skip-worktree`.
    pub skipped: BTreeSet<PathBuf>,
}

impl Flags {
    /// Reads the flags from the index.
    ///
    /// # Errors
    /// If git fails.
    pub fn read(git: &Git) -> Result<Self, GitError> {
        let mut flags = Self::default();
        for record in records(&git.run(&["ls-files", "-z", "-v"])?) {
            let [tag, _, name @ ..] = record else { continue };
            if tag.is_ascii_lowercase() {
                flags.assumed.insert(OsStr::from_bytes(name).into());
            }
            if tag.eq_ignore_ascii_case(&b'S') {
                flags.skipped.insert(OsStr::from_bytes(name).into());
            }
        }
        Ok(flags)
    }

    /// Removes the flags that hide edits from a checkout's index. Files that a sparse checkout
    /// leaves out keep their flag, so they do not count as deleted.
    ///
    /// # Errors
    /// If git fails.
    pub fn reveal_edits(checkout: &Checkout) -> Result<(), GitError> {
        let git = &checkout.git;
        let flags = Self::read(&checkout.git)?;
        let skipped = &flags.edited(checkout)? & &flags.skipped;
        for (option, paths) in
            [("--no-assume-unchanged", &flags.assumed), ("--no-skip-worktree", &skipped)]
        {
            if !paths.is_empty() {
                git.run_with_input(&["update-index", option, "-z", "--stdin"], &joined(paths))?;
            }
        }
        Ok(())
    }

    /// Returns the flagged files whose content differs from the index.
    ///
    /// # Errors
    /// If git fails.
    pub fn edited(&self, checkout: &Checkout) -> Result<BTreeSet<PathBuf>, GitError> {
        let flagged = self.assumed.union(&self.skipped);
        let present: Vec<_> = flagged.filter(|path| is_storable(&checkout.root, path)).collect();
        if present.is_empty() {
            return Ok(BTreeSet::new());
        }
        let index = checkout.git.index()?;
        let mut list = Vec::new();
        for (path, entry) in present.into_iter().filter_map(|path| index.get_key_value(path)) {
            list.extend(format!("{} {}\t", entry.mode, entry.id).into_bytes());
            list.extend(joined([path]));
        }
        // A new index has no flags and no timestamps, so git compares the content.
        let git = checkout.git.with_index(None)?.0.skipping_blocked_filters();
        git.run_with_input(&["update-index", "-z", "--index-info"], &list)?;
        git.paths(&["ls-files", "-z", "--modified"])
    }
}
