//! The facts about an unfinished change that its files do not show: its base, its conflicts, and
//! the message that the agent has chosen.
//!
//! A snapshot carries them in its own message, so no crash or failover can pair the files with
//! another base.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use nexus_git::GitError;
use nexus_ids::CommitId;
use serde::{Deserialize, Serialize};

use super::Workspace;
use super::history::History;
use super::private_git::Record;

/// The starts of the lines in a snapshot's message.
const BASE_LINE: &str = "Nexus-Base: ";
const DRAFT_LINE: &str = "Nexus-Draft: ";

/// The content of [`Record::Draft`].
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Draft {
    /// The message for the next result.
    message: Option<String>,
    /// The files that have conflicted since the last result.
    conflicts: BTreeSet<String>,
    /// For each file that has conflicted, the id of the version that drops the other side's change.
    one_sided: BTreeMap<String, String>,
}

impl Workspace {
    /// Sets the message of the next result, even if a later turn or another machine commits it.
    ///
    /// # Errors
    /// If the workspace does not exist, or its records cannot be written.
    pub fn choose_message(&self, message: &str) -> Result<(), GitError> {
        let _lock = self.open()?;
        self.write_draft(&Draft { message: Some(message.to_owned()), ..self.draft()? })
    }

    /// Returns the files that have conflicted, and of which the last result keeps only one version.
    ///
    /// A conflict in a binary or a deleted file leaves no markers. So a choice looks like an
    /// oversight, and the reviewer is told.
    ///
    /// # Errors
    /// If the workspace's records cannot be read.
    pub fn one_sided_files(&self) -> Result<Vec<String>, GitError> {
        let Draft { conflicts, one_sided, .. } = self.draft()?;
        Ok(one_sided.into_keys().filter(|name| !conflicts.contains(name)).collect())
    }

    pub(super) fn chosen_message(&self) -> Result<Option<String>, GitError> {
        Ok(self.draft()?.message)
    }

    pub(super) fn open_conflicts(&self) -> Result<BTreeSet<String>, GitError> {
        Ok(self.draft()?.conflicts)
    }

    /// Records the conflicts between two commits.
    pub(super) fn record_conflicts(
        &self,
        paths: &BTreeSet<PathBuf>,
        [ours, theirs]: [&CommitId; 2],
    ) -> Result<(), GitError> {
        if paths.is_empty() {
            return Ok(());
        }
        let git = self.private.git();
        let mut draft = self.draft()?;
        let ours = git.tree(ours)?;
        let theirs = git.tree(theirs)?;
        for path in paths {
            let name = path.to_string_lossy().into_owned();
            // This is the version that git leaves in the folder if it cannot write markers.
            if let Some(entry) = ours.get(path).or_else(|| theirs.get(path)) {
                draft.one_sided.insert(name.clone(), entry.id.clone());
            }
            draft.conflicts.insert(name);
        }
        self.write_draft(&draft)
    }

    /// Forgets the conflicts, once a result has been made from `tree`. The message stays only if
    /// that result `is_empty`, because no commit has the message then.
    pub(super) fn finish_draft(&self, tree: &str, is_empty: bool) -> Result<(), GitError> {
        let Draft { message, mut one_sided, .. } = self.draft()?;
        let message = if is_empty { message } else { None };
        if one_sided.is_empty() && message.is_none() {
            return self.private.delete(Record::Draft);
        }
        let entries = self.private.git().tree(tree)?;
        one_sided.retain(|name, id| entries.get(Path::new(name)).is_some_and(|it| it.id == *id));
        self.write_draft(&Draft { message, one_sided, ..Draft::default() })
    }

    /// Returns the lines for a snapshot's message.
    pub(super) fn save_draft(&self, base: &CommitId) -> Result<String, GitError> {
        let draft = self.private.text(Record::Draft)?.map(|json| format!("\n{DRAFT_LINE}{json}"));
        Ok(format!("\n{BASE_LINE}{base}{}", draft.unwrap_or_default()))
    }

    /// Takes the base and the draft from a snapshot that has them.
    pub(super) fn restore_draft(&self, history: &History) -> Result<(), GitError> {
        for line in history.other_work.lines() {
            if let Some(base) = line.strip_prefix(BASE_LINE) {
                self.check_commit(&base.into())?;
                self.private.write(Record::Base, base.as_bytes())?;
            } else if let Some(json) = line.strip_prefix(DRAFT_LINE) {
                self.private.write(Record::Draft, json.as_bytes())?;
            }
        }
        Ok(())
    }

    fn draft(&self) -> Result<Draft, GitError> {
        let json = self.private.read(Record::Draft)?.unwrap_or_default();
        Ok(serde_json::from_slice(&json).unwrap_or_default())
    }

    fn write_draft(&self, draft: &Draft) -> Result<(), GitError> {
        let json = serde_json::to_vec(draft).expect("a draft holds only strings");
        self.private.write(Record::Draft, &json)
    }
}
