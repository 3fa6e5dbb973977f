//! The check workspaces of one repository: one for the merge queue, a few for tasks and previews.
//!
//! Unreviewed code never runs in the queue's workspace, so it cannot leave files in that build
//! cache, and a long check of a task delays a merge only if one of the two has to run alone.
//!
//! Each slot has a second folder for other people's code, which never gets the owner's caches.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::{join, select_all};
use nexus_agents::sandbox::colleagues_folder;
use nexus_domain::TaskId;
use tokio::sync::{Mutex, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore, watch};

use super::running_trial::RunningTrial;

/// The maximum number of tasks of one repository that a machine checks at once.
const TASK_SLOTS: usize = 2;
/// The maximum number of previews of one repository that a machine runs at once.
pub(super) const PREVIEW_SLOTS: usize = 2;
/// The name of the workspace of trials.
pub(super) const BASELINE: &str = "baseline";
/// The number of turns: more than there are workspaces. A command that runs alone takes all.
const TURNS: u16 = 64;

/// The exclusive use of a workspace's folder, until the last clone is dropped.
#[derive(Debug, Clone)]
pub(crate) struct Slot {
    /// The lock, which holds the owner's folder.
    lock: Arc<OwnedMutexGuard<PathBuf>>,
    /// The folder that replaces the owner's, if another person's code runs.
    colleagues_folder: Option<PathBuf>,
    /// The tasks whose code runs in the workspace. Each command needs consent for all of them.
    pub(super) tasks: Vec<TaskId>,
}

impl Slot {
    fn new(lock: OwnedMutexGuard<PathBuf>) -> Self {
        Self { lock: Arc::new(lock), colleagues_folder: None, tasks: Vec::new() }
    }

    /// Names the tasks whose code will run.
    pub(crate) fn with_tasks(self, tasks: Vec<TaskId>) -> Self {
        Self { tasks, ..self }
    }

    /// Switches to the caches of other people's code.
    pub(crate) fn for_colleagues(self) -> Self {
        let folder = colleagues_folder(self.lock.as_path());
        Self { colleagues_folder: Some(folder), ..self }
    }

    pub(super) fn is_for_colleagues(&self) -> bool {
        self.colleagues_folder.is_some()
    }

    pub(super) fn folder(&self) -> &Path {
        self.colleagues_folder.as_deref().unwrap_or(self.lock.as_path())
    }

    /// Returns whether this is the queue's workspace, in which only approved code runs.
    pub(super) fn is_for_queue(&self) -> bool {
        self.lock.ends_with("queue")
    }
}

/// The folders of one repository's workspaces.
#[derive(Debug)]
pub(super) struct Pool {
    queue: Arc<Mutex<PathBuf>>,
    baseline: Arc<Mutex<PathBuf>>,
    tasks: [Arc<Mutex<PathBuf>>; TASK_SLOTS],
    previews: [Arc<Mutex<PathBuf>>; PREVIEW_SLOTS],
    /// Tells previews, which would not end by themselves, to give up their slots.
    evictions: watch::Sender<()>,
    turns: Arc<Semaphore>,
    installs_artifacts: AtomicBool,
    /// True once a command has left parts of a Compose project.
    pub(super) uses_compose: Arc<AtomicBool>,
    pub(super) trial: Arc<RunningTrial>,
}

impl Pool {
    pub(super) fn new(parent: PathBuf) -> Self {
        let folder = |name: &str| Arc::new(Mutex::new(parent.join(name)));
        let tasks = std::array::from_fn(|number| folder(&format!("task-{number}")));
        let turns = Arc::new(Semaphore::new(TURNS.into()));
        Self {
            queue: folder("queue"),
            baseline: folder(BASELINE),
            tasks,
            previews: std::array::from_fn(|number| folder(&format!("preview-{number}"))),
            evictions: watch::Sender::new(()),
            turns,
            installs_artifacts: false.into(),
            uses_compose: Arc::default(),
            trial: Arc::default(),
        }
    }

    /// Returns whether a command has installed artifacts, just now or at any earlier time.
    pub(super) fn installs_artifacts(&self, has_installed: bool) -> bool {
        self.installs_artifacts.fetch_or(has_installed, Ordering::Relaxed) || has_installed
    }

    pub(super) fn uses_compose(&self) -> bool {
        self.uses_compose.load(Ordering::Relaxed)
    }

    /// Waits until commands may run. The holder of a turn must not wait for a slot.
    pub(super) async fn turn(&self, is_alone: bool) -> OwnedSemaphorePermit {
        let count = if is_alone { u32::from(TURNS) } else { 1 };
        let turn = Arc::clone(&self.turns).acquire_many_owned(count).await;
        turn.expect("the semaphore is never closed")
    }

    pub(super) async fn for_queue(&self) -> Slot {
        take(&self.queue).await
    }

    pub(super) async fn for_baseline(&self) -> Slot {
        take(&self.baseline).await
    }

    /// Waits for a free slot. The first one is preferred, so that its build cache stays current.
    pub(super) async fn for_task(&self) -> Slot {
        let waits: Vec<_> = self.tasks.iter().map(take).map(Box::pin).collect();
        select_all(waits).await.0
    }

    /// Returns a free slot, and the signal after which its holder has to drop it.
    pub(super) fn for_preview(&self) -> Option<(Slot, watch::Receiver<()>)> {
        let evicted = self.evictions.subscribe();
        let folder = self.previews.iter().find_map(|it| Arc::clone(it).try_lock_owned().ok())?;
        Some((Slot::new(folder), evicted))
    }

    /// Waits until no slot is in use, and takes them all. Previews are stopped.
    pub(super) async fn all(&self) -> Vec<Slot> {
        let mut slots = vec![self.for_queue().await];
        for folder in self.tasks.iter().chain([&self.baseline]) {
            slots.push(take(folder).await);
        }
        for folder in &self.previews {
            // The wait begins first, so no new preview gets the slot.
            slots.push(join(take(folder), async { self.evictions.send_replace(()) }).await.0);
        }
        slots
    }
}

fn take(folder: &Arc<Mutex<PathBuf>>) -> impl Future<Output = Slot> + use<> {
    let folder = Arc::clone(folder);
    async move { Slot::new(folder.lock_owned().await) }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn tasks_wait_for_each_other_but_never_delay_the_queue() {
        let pool = Pool::new("pool".into());
        let first = pool.for_task().await;
        let second = pool.for_task().await;
        assert_eq!(first.folder(), Path::new("pool/task-0"));
        assert!(pool.for_task().now_or_never().is_none());
        assert_eq!(pool.for_queue().await.folder(), Path::new("pool/queue"));
        drop(second);
        assert_eq!(pool.for_task().await.folder(), Path::new("pool/task-1"));
    }

    #[tokio::test]
    async fn slot_is_taken_until_its_last_clone_is_dropped() {
        let pool = Pool::new("pool".into());
        let slot = pool.for_queue().await;
        let in_thread = slot.clone();
        drop(slot);
        assert!(pool.for_queue().now_or_never().is_none());
        drop(in_thread);
        assert_eq!(pool.all().await.len(), TASK_SLOTS + PREVIEW_SLOTS + 2);
    }

    #[tokio::test]
    async fn colleagues_get_another_folder_of_the_same_slot() {
        let pool = Pool::new("pool".into());
        let slot = pool.for_queue().await.for_colleagues();
        assert_eq!(slot.folder(), Path::new("pool/colleague-queue"));
        assert!(slot.is_for_queue());
        assert!(pool.for_queue().now_or_never().is_none());
    }

    #[tokio::test]
    async fn previews_are_limited_and_give_way() {
        let pool = Pool::new("pool".into());
        let (slot, mut evicted) = pool.for_preview().unwrap();
        let second = pool.for_preview();
        assert!(second.is_some() && pool.for_preview().is_none());
        drop(second);
        let preview = async {
            evicted.changed().await.unwrap();
            drop(slot);
        };
        let (_slots, ()) = join(pool.all(), preview).await;
        assert!(pool.for_preview().is_none());
    }
}
