//! The changes to tasks in the outbox: one file `action-N.json` for each.
//!
//! A file has the command as the log will get it, so that every attempt is the same request. It is
//! deleted once the log has applied the command, and stays after a refusal until it is discarded.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use nexus_contract::outbox::QueuedAction;
use nexus_node_config::folder::file_error;
use nexus_rt::{Jobs, JsonFile, boxed, lock};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::{OutboxError, QUEUED_BYTES_MAX, QUEUED_MAX};

const PREFIX: &str = "action-";

/// A queued action, with everything that its attempts need.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct StoredAction {
    pub(crate) shown: QueuedAction,
    pub(crate) request_id: String,
    /// The encoded command, in Base64.
    pub(crate) command: String,
    /// Set once it may have reached the log: the last tick at which an attempt may take effect.
    pub(crate) last_tick: Option<u64>,
}

/// The queued actions of this machine. Clones share the same state.
#[derive(Clone, Debug)]
pub struct Actions {
    jobs: Jobs,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    folder: PathBuf,
    /// The actions by number, which is the order in which they were queued.
    all: Mutex<BTreeMap<u64, StoredAction>>,
    /// Serializes file writes, and holds the highest action number so far.
    writing: Mutex<u64>,
    changed: watch::Sender<()>,
}

impl Actions {
    /// Reads the actions of a data folder. An unreadable file is reported and kept.
    pub fn open(data: &Path, jobs: Jobs) -> Self {
        let folder = super::folder(data);
        let all = read_all(&folder);
        let writing = Mutex::new(all.last_key_value().map_or(0, |(id, _)| *id));
        let changed = watch::Sender::new(());
        Self { jobs, shared: Arc::new(Shared { folder, all: Mutex::new(all), writing, changed }) }
    }

    /// Returns all actions, oldest first.
    pub fn list(&self) -> Vec<QueuedAction> {
        lock(&self.shared.all).values().map(|action| action.shown.clone()).collect()
    }

    /// Returns the number of actions that wait, and of those that were refused.
    pub fn counts(&self) -> (usize, usize) {
        let all = lock(&self.shared.all);
        let refused = all.values().filter(|action| action.shown.refusal.is_some()).count();
        (all.len().saturating_sub(refused), refused)
    }

    /// Returns the action that a caller has queued under a request id.
    pub fn find(&self, by: &str, request_id: &str) -> Option<QueuedAction> {
        let all = lock(&self.shared.all);
        let found = all.values().find(|it| it.shown.by == by && it.request_id == request_id);
        found.map(|action| action.shown.clone())
    }

    /// Returns the oldest action that waits.
    pub(crate) fn next(&self) -> Option<StoredAction> {
        lock(&self.shared.all).values().find(|it| it.shown.refusal.is_none()).cloned()
    }

    /// Returns a channel that signals after each change.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.shared.changed.subscribe()
    }

    /// Gives an action its number and queues it. It is on disk when this returns.
    pub(crate) async fn add(&self, mut action: StoredAction) -> Result<(), OutboxError> {
        let shared = Arc::clone(&self.shared);
        let add = move || {
            let mut last = lock(&shared.writing);
            let sizes = Vec::from_iter(lock(&shared.all).values().map(|it| it.command.len()));
            if sizes.len() >= QUEUED_MAX || sizes.iter().sum::<usize>() >= QUEUED_BYTES_MAX {
                return Err(OutboxError::Full);
            }
            *last = last.saturating_add(1);
            action.shown.id = *last;
            shared.store(*last, Some(action))
        };
        self.jobs.blocking("queue action", add).await?
    }

    /// Replaces an action with the result of `change`, or deletes it if that is `None`. Returns
    /// whether the action existed.
    pub(crate) async fn change(
        &self,
        id: u64,
        change: impl FnOnce(StoredAction) -> Option<StoredAction> + Send + 'static,
    ) -> Result<bool, OutboxError> {
        let shared = Arc::clone(&self.shared);
        let write = move || {
            let _guard = lock(&shared.writing);
            let Some(action) = lock(&shared.all).get(&id).cloned() else { return Ok(false) };
            shared.store(id, change(action)).map(|()| true)
        };
        self.jobs.blocking("change queued action", write).await?
    }

    /// Deletes an action that was refused, or that has certainly not reached the log. Returns it,
    /// unless it is unknown or has to stay.
    ///
    /// # Errors
    /// If its file cannot be deleted.
    #[boxed]
    pub async fn discard(&self, id: u64) -> Result<Option<QueuedAction>, OutboxError> {
        let shared = Arc::clone(&self.shared);
        let discard = move || {
            let _guard = lock(&shared.writing);
            let known = lock(&shared.all).get(&id).cloned();
            let known = known.filter(|it| it.last_tick.is_none() || it.shown.refusal.is_some());
            known.map(|it| shared.store(id, None).map(|()| it.shown)).transpose()
        };
        self.jobs.blocking("discard queued action", discard).await?
    }
}

impl Shared {
    fn store(&self, id: u64, action: Option<StoredAction>) -> Result<(), OutboxError> {
        std::fs::create_dir_all(&self.folder).map_err(file_error(&self.folder, "made"))?;
        let file = JsonFile::new(self.folder.join(format!("{PREFIX}{id}.json")));
        if let Some(action) = action {
            file.save(&action).map_err(file_error(file.path(), "written"))?;
            lock(&self.all).insert(id, action);
        } else {
            // If a crash undid the deletion, the action would look as if its outcome were unknown.
            let removed =
                file.remove().and_then(|()| std::fs::File::open(&self.folder)?.sync_all());
            removed.map_err(file_error(file.path(), "deleted"))?;
            lock(&self.all).remove(&id);
        }
        self.changed.send_replace(());
        Ok(())
    }
}

/// Returns the number of actions in the outbox of a data folder that no node is using.
pub fn count_actions(data: &Path) -> usize {
    read_all(&super::folder(data)).len()
}

fn read_all(folder: &Path) -> BTreeMap<u64, StoredAction> {
    let load = |path: PathBuf| {
        let name = path.file_name()?.to_str()?;
        let id = name.strip_prefix(PREFIX)?.strip_suffix(".json")?.parse().ok()?;
        Some((id, JsonFile::new(path).load()?))
    };
    let files = std::fs::read_dir(folder).into_iter().flatten().flatten();
    files.filter_map(|file| load(file.path())).collect()
}
