//! Tells temporary causes of a failed git command from permanent ones.
//!
//! git has one exit code for all fatal errors, so its messages are the only evidence. They are in
//! English, because git runs with `LC_ALL=C`.

use std::io::{self, ErrorKind};

use crate::GitError;

/// Messages for a disk without space.
const DISK_FULL: [&str; 3] = ["No space left on device", "Disk quota exceeded", "Out of diskspace"];

/// Messages for a lock that another git holds, or for a resource that is short at the moment.
const BUSY: [&str; 6] = [
    ".lock': File exists",
    "could not lock config file",
    "Another git process seems to be running",
    "Resource temporarily unavailable",
    "Too many open files",
    "Cannot allocate memory",
];

impl GitError {
    /// Returns whether a retry may succeed: after a held lock, a timeout or a full disk.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::TimedOut { .. } | Self::Interrupted(_) | Self::Run(_) => true,
            Self::Failed { stderr, .. } => has_any(stderr, &BUSY) || self.is_disk_full(),
            Self::File { .. } => self.is_disk_full(),
            Self::Missing
            | Self::TooOld(_)
            | Self::Refused { .. }
            | Self::Protected(_)
            | Self::Filter(_)
            | Self::Rejected(_) => false,
        }
    }

    /// Returns whether the disk is full.
    pub fn is_disk_full(&self) -> bool {
        match self {
            Self::Failed { stderr, .. } => has_any(stderr, &DISK_FULL),
            Self::File { source, .. } | Self::Run(source) => is_out_of_space(source),
            Self::Missing
            | Self::TooOld(_)
            | Self::Refused { .. }
            | Self::Protected(_)
            | Self::Filter(_)
            | Self::Rejected(_)
            | Self::Interrupted(_)
            | Self::TimedOut { .. } => false,
        }
    }
}

fn has_any(stderr: &str, messages: &[&str]) -> bool {
    messages.iter().any(|message| stderr.contains(message))
}

fn is_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Git, at};

    #[test]
    fn held_lock_is_transient_and_unknown_revision_is_not() {
        let folder = tempfile::tempdir().unwrap();
        let git = Git::unconfined(folder.path());
        git.run(&["init", "--quiet"]).unwrap();
        assert!(!git.run(&["rev-parse", "--verify", "nothing"]).unwrap_err().is_transient());
        std::fs::write(folder.path().join(".git/index.lock"), "").unwrap();
        let error = git.run(&["read-tree", "--empty"]).unwrap_err();
        assert!(error.is_transient() && !error.is_disk_full(), "{error}");
    }

    #[test]
    fn full_disk_is_transient() {
        let stderr = "fatal: write error: No space left on device".to_owned();
        let of_git = GitError::Failed { command: "index-pack".to_owned(), stderr };
        let of_file = at("pack".as_ref())(ErrorKind::StorageFull.into());
        for error in [of_git, of_file] {
            assert!(error.is_transient() && error.is_disk_full(), "{error}");
        }
    }
}
