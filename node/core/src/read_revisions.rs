//! The revision of each task, vote and text that each caller last read through this node.
//!
//! A change that names no revision applies to this one, so it fails if there is a newer one. Reads
//! must not write to the log, so the records are local. A file keeps them across restarts.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_contract::http::{Reading, ReadingKind};
use nexus_domain::{TaskId, people};
use nexus_rt::{Jobs, JsonFile, lock};
use serde::{Deserialize, Serialize};

use crate::Call;

const FILE: &str = "read-revisions.json";
/// The maximum number of records. Those of agents are evicted first, oldest first.
const RECORDS_MAX: usize = 10_000;
/// The pause after each write of the file, in which further changes are collected.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// A thing that has revisions.
#[derive(Debug, Clone, Copy)]
pub enum Subject<'a> {
    /// A task.
    Task(TaskId),
    /// The title of a task that waits for the approval of its start. Only that approval uses it.
    TaskTitle(TaskId),
    /// The title of a task whose result waits for approval. Only a verdict uses it.
    ReviewTitle(TaskId),
    /// A task as the caller created it. Only an edit of its title, text or criteria uses it.
    CreatedTask(TaskId),
    /// A vote. Its revision is its round.
    Vote(u64),
    /// A document. The revision of a text is the time of its last write.
    Document(&'a str),
    /// The strategy.
    Strategy,
    /// The manifest and notes of a project.
    Project(&'a str),
    /// The files of a project. The revision is the time of the newest one, because a record for
    /// each of 1,000 files would evict those of tasks.
    Files(&'a str),
}

impl fmt::Display for Subject<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Task(id) => write!(out, "task {id}"),
            Self::TaskTitle(id) => write!(out, "title of task {id}"),
            Self::ReviewTitle(id) => write!(out, "review of task {id}"),
            Self::CreatedTask(id) => write!(out, "creation of task {id}"),
            Self::Vote(id) => write!(out, "vote {id}"),
            Self::Document(id) => write!(out, "document {id}"),
            Self::Strategy => write!(out, "strategy"),
            Self::Project(id) => write!(out, "project {id}"),
            Self::Files(id) => write!(out, "files {id}"),
        }
    }
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Record {
    revision: u64,
    /// The value of [`Records::reads`] when it was last read.
    order: u64,
    /// The `updated_at` of a task when a tool last returned it with its metadata.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    updated_at: Option<u64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Records {
    /// The number of reads so far.
    reads: u64,
    /// The records, by the caller's id followed by the subject.
    all: BTreeMap<String, Record>,
}

impl Records {
    /// Stores a read, and returns whether its revision is new.
    fn insert(&mut self, key: String, revision: u64) -> bool {
        if self.all.len() >= RECORDS_MAX && !self.all.contains_key(&key) {
            let evicted =
                self.all.iter().min_by_key(|(key, it)| (people::is_person(key), it.order));
            if let Some(evicted) = evicted.map(|(key, _)| key.clone()) {
                self.all.remove(&evicted);
            }
        }

        self.reads = self.reads.saturating_add(1);
        let updated_at = self.all.get(&key).and_then(|old| old.updated_at);
        let old = self.all.insert(key, Record { revision, order: self.reads, updated_at });
        old.is_none_or(|old| old.revision != revision)
    }
}

#[derive(Debug, Default)]
struct State {
    records: Records,
    /// True if the file lacks a change.
    is_unsaved: bool,
    /// True while the job that writes the file runs.
    is_saving: bool,
}

/// The revisions that this node's callers have read. Clones share the same state.
#[derive(Debug, Clone)]
pub struct ReadRevisions {
    jobs: Jobs,
    file: Arc<JsonFile<Records>>,
    state: Arc<Mutex<State>>,
}

impl ReadRevisions {
    /// Reads the records of a data folder.
    pub(crate) fn open(data: &Path, jobs: Jobs) -> Self {
        let file = Arc::new(JsonFile::new(data.join(FILE)));
        let state = State { records: file.load().unwrap_or_default(), ..State::default() };
        Self { jobs, file, state: Arc::new(Mutex::new(state)) }
    }

    /// Returns the revision that the caller last read, if any.
    pub fn get(&self, call: &Call<'_>, subject: Subject<'_>) -> Option<u64> {
        lock(&self.state).records.all.get(&key(call, subject)?).map(|record| record.revision)
    }

    /// Records that the caller is shown a revision.
    pub fn note(&self, call: &Call<'_>, subject: Subject<'_>, revision: u64) {
        let Some(key) = key(call, subject) else { return };
        self.change(|records| records.insert(key, revision));
    }

    /// Like [`Self::note`], for a whole task, whose metadata is that of `updated_at`.
    pub fn note_task(&self, call: &Call<'_>, id: TaskId, revision: u64, updated_at: Option<u64>) {
        let Some(key) = key(call, Subject::Task(id)) else { return };
        self.change(|records| {
            let is_new = records.insert(key.clone(), revision);
            let Some(record) = records.all.get_mut(&key) else { return is_new };
            std::mem::replace(&mut record.updated_at, updated_at) != updated_at || is_new
        });
    }

    /// Returns the `updated_at` of a task when the caller last read its metadata, if it has.
    pub fn updated_at(&self, call: &Call<'_>, id: TaskId) -> Option<u64> {
        lock(&self.state).records.all.get(&key(call, Subject::Task(id))?)?.updated_at
    }

    /// Records a revision that a command or a page has shown. An invalid id is ignored.
    pub fn note_printed(&self, reader: &str, Reading { kind, id, revision }: &Reading) {
        let subject = match kind {
            ReadingKind::Task => id.parse().ok().map(Subject::Task),
            ReadingKind::TaskTitle => id.parse().ok().map(Subject::TaskTitle),
            ReadingKind::ReviewTitle => id.parse().ok().map(Subject::ReviewTitle),
            ReadingKind::Vote => id.parse().ok().map(Subject::Vote),
            ReadingKind::Document => Some(Subject::Document(id)),
        };
        if let Some(subject) = subject {
            self.change(|records| records.insert(reader_key(reader, subject), *revision));
        }
    }

    /// Deletes a record, because the caller has replaced that revision.
    pub fn forget(&self, call: &Call<'_>, subject: Subject<'_>) {
        let Some(key) = key(call, subject) else { return };
        self.change(|records| records.all.remove(&key).is_some());
    }

    /// Applies a change, which returns whether the file needs it.
    fn change(&self, change: impl FnOnce(&mut Records) -> bool) {
        let mut state = lock(&self.state);
        state.is_unsaved |= change(&mut state.records);
        if state.is_unsaved && !state.is_saving {
            state.is_saving = true;
            drop(state);
            self.jobs.spawn("save read revisions", self.clone().save());
        }
    }

    /// Writes the file until it has every change.
    async fn save(self) {
        while let Some(records) = self.take_unsaved() {
            let file = Arc::clone(&self.file);
            let saved = self.jobs.blocking("write read revisions", move || file.save(&records));
            if let Ok(Err(error)) = saved.await {
                tracing::warn!(%error, "cannot write {FILE}");
            }
            self.jobs.token().run_until_cancelled(tokio::time::sleep(SAVE_INTERVAL)).await;
        }
    }

    /// Returns the records to write; `None` ends the job that writes them.
    fn take_unsaved(&self) -> Option<Records> {
        let mut state = lock(&self.state);
        state.is_saving = std::mem::take(&mut state.is_unsaved);
        state.is_saving.then(|| state.records.clone())
    }
}

/// Returns the key of a record; `None` if the call has none.
fn key(call: &Call<'_>, subject: Subject<'_>) -> Option<String> {
    if call.is_untracked {
        return None;
    }
    Some(reader_key(&call.known_caller()?.id, subject))
}

fn reader_key(reader: &str, subject: Subject<'_>) -> String {
    format!("{reader} {subject}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_of_agents_evict_no_record_of_a_person() {
        let mut records = Records::default();
        assert!(records.insert("person:ann task 1".to_owned(), 1));
        assert!(!records.insert("person:ann task 1".to_owned(), 1));
        for id in 0..RECORDS_MAX {
            records.insert(format!("codex:a task {id}"), 1);
        }
        assert_eq!(records.all.len(), RECORDS_MAX);
        assert!(records.all.contains_key("person:ann task 1"));
        assert!(!records.all.contains_key("codex:a task 0"));
    }
}
