//! Tells a replica which of its objects a workspace needs, so that a purge spares them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use nexus_git::GitError;
use nexus_ids::CommitId;

use super::agent_git::AgentGit;
use super::private_git::Record;
use super::{borrowed_folder, private_git_of};
use crate::repos::replica::Borrower;
use crate::repos::{Replica, is_object_id};

/// The interval and the number of polls for `index.lock`, which a killed git leaves behind.
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(500);
const LOCK_POLLS_MAX: u32 = 60;

impl Replica {
    /// Waits until the git commands that are running in workspaces have written their indexes.
    #[expect(clippy::disallowed_methods, reason = "this thread may block, and the wait is bounded")]
    pub(crate) fn wait_for_staging(workspaces: &[PathBuf]) {
        let mut locks = Vec::new();
        for folder in workspaces.iter().filter(|it| borrowed_folder(it).is_some()) {
            let private = private_git_of(folder.clone()).index().with_extension("lock");
            locks.extend([folder.join(".git/index.lock"), private]);
        }
        for _ in 0..LOCK_POLLS_MAX {
            locks.retain(|lock| lock.exists());
            // A commit moves its ref shortly after the lock is gone.
            std::thread::sleep(LOCK_POLL_INTERVAL);
            if locks.is_empty() {
                break;
            }
        }
    }

    /// Returns the git directories of a workspace, or of one that was set aside. Any other folder
    /// has none.
    pub(crate) fn borrowers_in(&self, folder: &Path) -> Result<Vec<Borrower>, GitError> {
        let private = private_git_of(folder.to_owned());
        let borrowed = borrowed_folder(folder);
        let is_set_aside = borrowed.is_none();
        let mut borrowers = Vec::new();
        if let Some(shared) = borrowed {
            if shared.parent().and_then(Path::file_name) != self.folder().file_name() {
                return Ok(borrowers);
            }
            let mut commits = Vec::new();
            for record in [Record::Base, Record::Saved, Record::BeforeMerge, Record::Draft] {
                let text = private.text(record)?.unwrap_or_default();
                let words = text.split(|letter: char| !letter.is_ascii_alphanumeric());
                commits.extend(words.filter(|word| is_object_id(word)).map(CommitId::from));
            }
            let git = self.git().env("GIT_INDEX_FILE", private.index());
            borrowers.push(Borrower { git, commits, is_set_aside });
        }
        let agent = AgentGit(&private);
        if let Some(git) = agent.open()? {
            let heads = ["MERGE_HEAD", "ORIG_HEAD"].into_iter().filter_map(|it| agent.id_in(it));
            let commits = heads.filter(|id| is_object_id(id)).collect();
            borrowers.push(Borrower { git, commits, is_set_aside });
        }
        Ok(borrowers)
    }
}
