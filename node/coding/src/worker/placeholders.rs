//! Keeps an empty folder in the place of a removed workspace while agents run.
//!
//! A run without the task sandbox has a rule for each other workspace that existed at its start.
//! With full access, Codex can start no command once the path of such a rule has disappeared.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use nexus_agents::runs::Runs;

/// The empty folders that wait for the end of all runs.
#[derive(Debug)]
pub(crate) struct Placeholders {
    runs: Runs,
    kept: Mutex<BTreeSet<PathBuf>>,
}

impl Placeholders {
    /// Removes the empty folders that an earlier process has left in `root`.
    pub(crate) fn new(runs: &Runs, root: &Path) -> Arc<Self> {
        for entry in fs::read_dir(root).into_iter().flatten().flatten() {
            fs::remove_dir(entry.path()).ok();
        }
        Arc::new(Self { runs: runs.clone(), kept: Mutex::default() })
    }

    /// Removes a folder that has been emptied or deleted, as soon as no run can name it. A folder
    /// that contains files stays.
    pub(crate) fn release(&self, folder: &Path) {
        let mut kept = nexus_rt::lock(&self.kept);
        if self.is_idle() {
            fs::remove_dir(folder).ok();
        } else {
            fs::create_dir(folder).ok();
            kept.insert(folder.to_owned());
        }
    }

    /// Removes the placeholders whenever the last run has ended.
    pub(crate) async fn run(&self) {
        let mut changes = self.runs.changes();
        while changes.changed().await.is_ok() {
            let mut kept = nexus_rt::lock(&self.kept);
            if !kept.is_empty() && self.is_idle() {
                for folder in std::mem::take(&mut *kept) {
                    fs::remove_dir(folder).ok();
                }
            }
        }
    }

    fn is_idle(&self) -> bool {
        self.runs.list(usize::MAX).iter().all(|run| run.ended_at.is_some())
    }
}
