//! The outbox: messages that wait on this machine until a majority of the voters answers again.
//!
//! Each is a file of its own in `local/outbox/`, on the disk before its sender is told that it is
//! queued. It is sent under the request id that it was given first, so that it arrives once
//! (decision 107). How it ended is kept for a while, for receipts and for its sender.

mod message;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

pub use message::Address;
pub use message::End;
pub use message::OwnId;
pub use message::Post;
pub use message::QueuedMessage;
pub use message::Sender;
use nexus_node_config::folder::{FolderError, failed, write_whole};
use nexus_rt::{Jobs, JsonFile, lock};
use tokio::sync::watch;

/// The folder's name, in `local/`.
const FOLDER: &str = "outbox";
/// How many messages may wait. Beyond that, the sender gets the error that it would have got
/// without an outbox.
const WAITING_MAX: usize = 1_000;
/// How many bytes the texts of those that wait may have together.
const WAITING_BYTES_MAX: usize = 16 << 20;
/// How long a message may wait.
pub const WAIT_MILLIS_MAX: u64 = 24 * 3600 * 1000;
/// How long it is kept that a message was sent: as long as its request id may be repeated.
const SENT_KEPT_MILLIS: u64 = WAIT_MILLIS_MAX;
/// How long a message is kept that was not sent: its sender may be away over a weekend.
const UNSENT_KEPT_MILLIS: u64 = 7 * WAIT_MILLIS_MAX;

/// How many are kept that have ended, whenever that was: those of several long outages.
const ENDED_MAX: usize = if cfg!(test) { 4 } else { 10_000 };

/// Why a message is not queued.
#[derive(Debug, thiserror::Error)]
pub enum OutboxError {
    /// The outbox is full.
    #[error("{WAITING_MAX} messages wait on this machine already")]
    Full,
    /// The message cannot be saved.
    #[error(transparent)]
    Unwritable(#[from] FolderError),
    /// The node is stopping.
    #[error(transparent)]
    Stopping(#[from] nexus_rt::JobError),
}

/// The messages that wait on this machine. Clones share them.
#[derive(Clone, Debug)]
pub struct Outbox {
    jobs: Jobs,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    folder: PathBuf,
    /// Whether new messages may be queued.
    is_on: bool,
    /// Whether messages wait and nobody answers.
    is_cut_off: AtomicBool,
    /// By their numbers, and so in the order in which they were queued.
    messages: Mutex<BTreeMap<u64, QueuedMessage>>,
    /// One change of a file at a time.
    writing: Mutex<()>,
    changed: watch::Sender<()>,
}

impl Outbox {
    /// Opens that of a data folder. A file that cannot be read is reported, and stays.
    pub fn open(data: &Path, jobs: Jobs, is_on: bool) -> Self {
        let folder = folder(data);
        let messages = read_all(&folder);
        let shared = Shared {
            folder,
            is_on,
            is_cut_off: AtomicBool::new(false),
            messages: Mutex::new(messages),
            writing: Mutex::default(),
            changed: watch::Sender::new(()),
        };
        Self { jobs, shared: Arc::new(shared) }
    }

    /// Returns whether new messages may be queued.
    pub fn is_on(&self) -> bool {
        self.shared.is_on
    }

    /// Returns whether messages wait because nobody answered a moment ago.
    pub fn is_cut_off(&self) -> bool {
        self.shared.is_cut_off.load(Ordering::Relaxed)
    }

    /// Notes whether somebody answers.
    pub fn set_cut_off(&self, is_cut_off: bool) {
        if self.shared.is_cut_off.swap(is_cut_off, Ordering::Relaxed) != is_cut_off {
            self.shared.changed.send_replace(());
        }
    }

    /// Returns a channel that signals whenever a message was queued or has ended, and when
    /// [`Self::is_cut_off`] has changed.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.shared.changed.subscribe()
    }

    /// Queues a message. It is on the disk once this returns.
    ///
    /// # Errors
    /// When too many wait, or the disk refuses.
    pub async fn add(&self, message: QueuedMessage) -> Result<QueuedMessage, OutboxError> {
        let shared = Arc::clone(&self.shared);
        // A job, so that no message is on the disk alone because its sender gave up.
        self.jobs.blocking("queue message", move || shared.add(message)).await?
    }

    /// Notes that a message may have been sent from now on.
    ///
    /// # Errors
    /// When the disk refuses; it must not be sent then.
    pub async fn set_tried(&self, number: u64) -> Result<(), OutboxError> {
        self.change(number, |message| message.was_tried = true).await
    }

    /// Notes the id that this node has made for a message.
    ///
    /// # Errors
    /// When the disk refuses; it must not be sent then.
    pub async fn set_own_id(&self, number: u64, id: OwnId) -> Result<(), OutboxError> {
        self.change(number, |message| message.own_id = Some(id)).await
    }

    /// Notes how a message has ended. If the disk refuses that, it is sent again after a restart,
    /// and the log knows it by its request id.
    pub async fn end(&self, number: u64, end: End, at: u64) {
        let change = move |message: &mut QueuedMessage| message.end(end, at);
        if let Err(error) = self.change(number, change).await {
            tracing::warn!("outbox: {}", nexus_rt::error_chain(&error));
        }
    }

    async fn change(
        &self,
        number: u64,
        change: impl FnOnce(&mut QueuedMessage) + Send + 'static,
    ) -> Result<(), OutboxError> {
        let shared = Arc::clone(&self.shared);
        self.jobs.blocking("change queued message", move || shared.change(number, change)).await?
    }

    /// Returns the messages that wait, oldest first.
    pub fn waiting(&self) -> Vec<QueuedMessage> {
        self.lock().values().filter(|message| message.waits()).cloned().collect()
    }

    /// Returns the numbers of messages that were never tried and waited for too long, by this
    /// machine's clock or by that of the cluster.
    pub fn untried_and_late(&self, now: u64, tick: u64) -> Vec<u64> {
        let messages = self.lock();
        let untried = messages.values().filter(|message| message.waits() && !message.was_tried);
        let late = untried.filter(|message| {
            tick > message.last_tick || now > message.queued_at.saturating_add(WAIT_MILLIS_MAX)
        });
        late.map(|message| message.number).collect()
    }

    /// Returns how many messages wait, and since when the first does.
    pub fn waiting_since(&self) -> Option<(usize, u64)> {
        let messages = self.lock();
        let mut waiting = messages.values().filter(|message| message.waits());
        let first = waiting.next()?.queued_at;
        Some((waiting.count().saturating_add(1), first))
    }

    /// Returns whether messages of a sender wait.
    pub fn has_waiting(&self, sender: &str) -> bool {
        self.lock().values().any(|message| message.waits() && message.from.id == sender)
    }

    /// Returns the messages of a sender, newest first.
    pub fn of(&self, sender: &str) -> Vec<QueuedMessage> {
        let messages = self.lock();
        messages.values().rev().filter(|message| message.from.id == sender).cloned().collect()
    }

    /// Returns the message that a sender queued under a request id.
    pub fn repeated(&self, sender: &str, request_id: &str) -> Option<QueuedMessage> {
        let is_it = |message: &&QueuedMessage| {
            message.from.id == sender && message.request_id == request_id
        };
        self.lock().values().find(is_it).cloned()
    }

    /// Returns the messages that were not sent, once: their sender is told now.
    pub fn take_untold(&self, sender: &str) -> Vec<QueuedMessage> {
        let mut untold = Vec::new();
        for message in self.lock().values_mut() {
            if message.from.id == sender && message.is_untold() {
                message.was_told = true;
                untold.push(message.clone());
            }
        }
        for message in &untold {
            let (shared, number) = (Arc::clone(&self.shared), message.number);
            // Nobody waits for the disk. If it refuses, the sender is told again after a restart.
            drop(self.jobs.blocking("told of queued message", move || {
                shared.change(number, |message| message.was_told = true)
            }));
        }
        untold
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, QueuedMessage>> {
        lock(&self.shared.messages)
    }
}

impl Shared {
    fn add(&self, mut message: QueuedMessage) -> Result<QueuedMessage, OutboxError> {
        let _one_at_a_time = lock(&self.writing);
        self.forget(message.queued_at);
        message.number = {
            let messages = lock(&self.messages);
            let waiting = || messages.values().filter(|message| message.waits());
            let bytes: usize = waiting().map(|message| message.post.text.len()).sum();
            if waiting().count() >= WAITING_MAX || bytes >= WAITING_BYTES_MAX {
                return Err(OutboxError::Full);
            }
            // A time, so that no number comes back after its message was forgotten.
            let last = messages.last_key_value().map_or(0, |(number, _)| *number);
            message.queued_at.max(last.saturating_add(1))
        };
        self.write(&message)?;
        lock(&self.messages).insert(message.number, message.clone());
        self.changed.send_replace(());
        Ok(message)
    }

    fn change(
        &self,
        number: u64,
        change: impl FnOnce(&mut QueuedMessage),
    ) -> Result<(), OutboxError> {
        let _one_at_a_time = lock(&self.writing);
        let Some(mut message) = lock(&self.messages).get(&number).cloned() else { return Ok(()) };
        change(&mut message);
        self.write(&message)?;
        lock(&self.messages).insert(number, message);
        self.changed.send_replace(());
        Ok(())
    }

    fn write(&self, message: &QueuedMessage) -> Result<(), FolderError> {
        std::fs::create_dir_all(&self.folder).map_err(failed(&self.folder, "made"))?;
        let path = self.path(message.number);
        let text = message.to_json().map_err(failed(&path, "written"))?;
        write_whole(&path, text.as_bytes(), 0o600)
    }

    /// Forgets messages that ended long ago, and the oldest of too many.
    fn forget(&self, now: u64) {
        let mut gone = Vec::new();
        let mut messages = lock(&self.messages);
        let mut ended = messages.values().filter(|message| !message.waits()).count();
        messages.retain(|number, message| {
            let kept = match message.end {
                None => return true,
                Some(End::Sent { .. }) => SENT_KEPT_MILLIS,
                Some(End::Expired | End::Refused { .. }) => UNSENT_KEPT_MILLIS,
            };
            let stays = ended <= ENDED_MAX && now < message.ended_at.saturating_add(kept);
            if !stays {
                gone.push(*number);
                ended = ended.saturating_sub(1);
            }
            stays
        });
        drop(messages);
        for number in gone {
            let path = self.path(number);
            if let Err(error) = std::fs::remove_file(&path) {
                tracing::warn!(path = %path.display(), %error, "queued message is not deleted");
            }
        }
    }

    fn path(&self, number: u64) -> PathBuf {
        self.folder.join(format!("{number}.json"))
    }
}

/// Returns where the messages of a data folder are.
pub fn folder(data: &Path) -> PathBuf {
    data.join("local").join(FOLDER)
}

/// Returns the messages in a data folder that no node uses.
pub fn left_in(data: &Path) -> Vec<QueuedMessage> {
    read_all(&folder(data)).into_values().collect()
}

/// Takes the messages of one data folder over into another, whose node then sends them.
///
/// # Errors
/// When a file cannot be copied.
pub fn copy(from: &Path, to: &Path) -> std::io::Result<()> {
    let (from, to) = (folder(from), folder(to));
    let files = match std::fs::read_dir(&from) {
        Ok(files) => files,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    std::fs::create_dir_all(&to)?;
    for file in files {
        let name = file?.file_name();
        std::fs::copy(from.join(&name), to.join(&name))?;
        std::fs::File::open(to.join(&name))?.sync_all()?;
    }
    std::fs::File::open(&to)?.sync_all()
}

fn read_all(folder: &Path) -> BTreeMap<u64, QueuedMessage> {
    let Ok(files) = std::fs::read_dir(folder) else { return BTreeMap::new() };
    let mut messages = BTreeMap::new();
    for path in files.filter_map(|file| file.ok().map(|file| file.path())) {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        // Anything else was being written when the machine went down, and nobody was answered.
        let Some(number) = name.strip_suffix(".json").and_then(|number| number.parse().ok()) else {
            continue;
        };
        let message = JsonFile::<QueuedMessage>::new(path).load();
        messages.extend(message.map(|message| (number, QueuedMessage { number, ..message })));
    }
    messages
}

#[cfg(test)]
mod tests;
