//! The outbox: messages that are queued on this machine while there is no quorum.
//!
//! Each message is a file in `local/outbox/`, written before the sender is told that it is queued.
//! It is sent under its original request id, so it arrives exactly once (decision 107). The outcome
//! is kept for a while, for receipts and for the sender.
//!
//! # Rationale (decision 86)
//!
//! A message is still useful an hour later, whereas a task or document may by then have been
//! changed by someone else. So other changes are queued only on request, and only a few kinds
//! (`actions`). Messages are sent in order, and wait until they are sent, refused or discarded. The
//! recipient is resolved when the message is queued, because a name can pass to another agent.

mod actions;
mod index;
mod local;
mod message;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

pub(crate) use actions::StoredAction;
pub use actions::{Actions, count_actions};
use index::{Key, Messages};
pub use local::{LocalDelivery, LocalRead};
pub use message::{Address, Baseline, End, GeneratedId, Post, QueuedMessage, Sender};
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_config::folder::{FolderError, file_error, replace_file};
use nexus_rt::{Jobs, JsonFile, boxed, lock};
use tokio::sync::watch;

/// The folder's name, in `local/`.
const FOLDER: &str = "outbox";
/// The maximum number of queued messages. Beyond it, the sender gets the error `full`.
const QUEUED_MAX: usize = 1_000;
/// The maximum total size of the queued texts.
const QUEUED_BYTES_MAX: usize = 16 << 20;
/// The maximum number of finished messages to keep, enough for several long outages.
const ENDED_MAX: usize = if cfg!(test) { 4 } else { 10_000 };

/// An error in queuing a message.
#[derive(Debug, thiserror::Error)]
pub enum OutboxError {
    /// The outbox is full.
    #[error("{QUEUED_MAX} messages or changes are already queued on this machine")]
    Full,
    /// The message cannot be saved.
    #[error(transparent)]
    Unwritable(#[from] FolderError),
    /// The node is stopping.
    #[error(transparent)]
    Stopping(#[from] nexus_rt::JobError),
}

impl OutboxError {
    /// Returns the error for a caller whose message or change was neither sent nor queued.
    pub(crate) fn to_api_error(&self) -> ApiError {
        let code = match self {
            Self::Full => {
                let text = "this machine's outbox is full (1,000 items or 16 MiB), so nothing was \
                            sent: try again once a majority of the machines is reachable, or make \
                            room with `nexus inbox --discard NUMBER`";
                return ApiError::new(ErrorCode::Full, text);
            }
            Self::Unwritable(_) => ErrorCode::NoQuorum,
            Self::Stopping(_) => ErrorCode::Stopping,
        };
        let why = nexus_rt::error_chain(self);
        let text = format!("nothing was sent, because this machine cannot write its outbox: {why}");
        ApiError::new(code, text).with_retry_after(1)
    }
}

/// The queued messages of this machine. Clones share the same state.
#[derive(Clone, Debug)]
pub struct Outbox {
    jobs: Jobs,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    folder: PathBuf,
    /// Set if the outbox accepts new messages.
    is_on: bool,
    /// Set while messages are queued and there is no quorum.
    is_cut_off: AtomicBool,
    messages: Mutex<Messages>,
    /// Serializes file writes.
    writing: Mutex<()>,
    /// Lets one new message at a time compete for `writing`. Sending a message takes two writes,
    /// which would otherwise wait behind all senders, so that a busy outbox could never drain.
    adding: Arc<tokio::sync::Mutex<()>>,
    changed: watch::Sender<()>,
}

impl Outbox {
    /// Opens the outbox of a data folder. An unreadable file is reported and kept.
    pub fn open(data: &Path, jobs: Jobs, is_on: bool) -> Self {
        let folder = folder(data);
        let mut messages = Messages::default();
        for message in read_all(&folder).into_values() {
            messages.insert(message);
        }
        let shared = Shared {
            folder,
            is_on,
            is_cut_off: AtomicBool::new(false),
            messages: Mutex::new(messages),
            writing: Mutex::default(),
            adding: Arc::default(),
            changed: watch::Sender::new(()),
        };
        Self { jobs, shared: Arc::new(shared) }
    }

    /// Returns whether new messages may be queued.
    pub fn is_on(&self) -> bool {
        self.shared.is_on
    }

    /// Returns whether messages are queued and the last check found no quorum.
    pub fn is_cut_off(&self) -> bool {
        self.shared.is_cut_off.load(Ordering::Relaxed)
    }

    /// Records whether the quorum is unreachable.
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

    /// Queues a message, which is on disk when this returns.
    ///
    /// # Errors
    /// If the outbox is full, or the file cannot be written.
    #[boxed]
    pub async fn add(&self, message: QueuedMessage) -> Result<QueuedMessage, OutboxError> {
        let shared = Arc::clone(&self.shared);
        let turn = Arc::clone(&shared.adding).lock_owned().await;
        let add = move || {
            let _turn = turn;
            shared.add(message)
        };
        // Runs as a job, so that cancelling the call cannot leave a message only on disk.
        self.jobs.blocking("queue message", add).await?
    }

    /// Records that a message is about to be proposed. Returns the message, unless it has been
    /// discarded.
    ///
    /// `baseline` and `last_tick` apply only if no earlier attempt can have reached the log.
    pub(crate) async fn set_tried(
        &self,
        number: u64,
        baseline: Baseline,
        last_tick: u64,
    ) -> Result<Option<QueuedMessage>, OutboxError> {
        let change = move |message: &mut QueuedMessage| {
            message.was_tried = true;
            if message.baseline.is_none() {
                message.baseline = Some(baseline);
                message.last_tick = last_tick;
            }
        };
        self.change(number, change).await?;
        Ok(self.get(number).filter(QueuedMessage::is_queued))
    }

    /// Gives a message a new request id and deadline, after the log has refused the old ones.
    pub(crate) async fn renew(&self, number: u64, last_tick: u64) -> Result<(), OutboxError> {
        let change = move |message: &mut QueuedMessage| {
            message.renewed_id = Some(new_request_id());
            message.generated_id = None;
            message.last_tick = last_tick;
        };
        self.change(number, change).await
    }

    /// Withdraws a message that waits, or dismisses one that was refused. Its text is deleted.
    ///
    /// # Errors
    /// If the file cannot be written.
    #[boxed]
    pub async fn discard(&self, number: u64, at: u64) -> Result<(), OutboxError> {
        self.change(number, move |message| message.end(End::Discarded, at)).await
    }

    /// Changes the address of a message that was not tried yet.
    pub(crate) async fn set_address(&self, number: u64, to: Address) -> Result<(), OutboxError> {
        self.change(number, |message| message.to = to).await
    }

    /// Returns the message with a number.
    pub fn get(&self, number: u64) -> Option<QueuedMessage> {
        self.lock().get(number).cloned()
    }

    /// Records the request id that this node generated for a message.
    ///
    /// # Errors
    /// If the file cannot be written. The message must not be sent then.
    #[boxed]
    pub async fn set_generated_id(&self, number: u64, id: GeneratedId) -> Result<(), OutboxError> {
        self.change(number, |message| message.generated_id = Some(id)).await
    }

    /// Records the outcome of a message. If that cannot be saved, the message is sent again after a
    /// restart, and the log deduplicates it by its request id.
    #[boxed]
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

    /// Returns the queued messages, oldest first.
    pub fn waiting(&self) -> Vec<QueuedMessage> {
        self.lock().find(Key::Queued).cloned().collect()
    }

    /// Returns the messages that wait or were refused, oldest first.
    pub fn unsent(&self) -> Vec<QueuedMessage> {
        let messages = self.lock();
        let unsent = messages.find(Key::Queued).chain(messages.find(Key::Refused));
        let mut unsent: Vec<_> = unsent.cloned().collect();
        unsent.sort_by_key(|message| message.number);
        unsent
    }

    /// Returns the number of refused messages that nobody has discarded.
    pub fn refused_count(&self) -> usize {
        self.lock().find(Key::Refused).count()
    }

    /// Returns the number of queued messages, and the time the oldest was queued.
    pub fn waiting_since(&self) -> Option<(usize, u64)> {
        let messages = self.lock();
        let mut waiting = messages.find(Key::Queued);
        let first = waiting.next()?.queued_at;
        Some((waiting.count().saturating_add(1), first))
    }

    /// Returns whether a sender has queued messages.
    pub fn has_waiting(&self, sender: &str) -> bool {
        self.lock().find(Key::QueuedBy(sender.to_owned())).next().is_some()
    }

    /// Returns the messages of a sender, newest first.
    pub fn of(&self, sender: &str) -> Vec<QueuedMessage> {
        self.lock().find(Key::From(sender.to_owned())).rev().cloned().collect()
    }

    /// Returns the message that a sender queued under a request id.
    pub fn find_by_request_id(&self, sender: &str, request_id: &str) -> Option<QueuedMessage> {
        self.lock().find(Key::Request(sender.to_owned(), request_id.to_owned())).next().cloned()
    }

    /// Returns a sender's failed messages that it has not been notified of, and marks them as
    /// notified.
    pub fn take_unnotified(&self, sender: &str) -> Vec<QueuedMessage> {
        let key = Key::Unnotified(sender.to_owned());
        self.change_in_background(key, |_| true, |message| message.was_notified = true)
    }

    /// Changes messages in memory and writes them in the background, because hooks must not wait
    /// for the disk. Returns the messages as they were. If the write fails, a restart undoes the
    /// change, and a message may be announced again.
    fn change_in_background(
        &self,
        key: Key,
        is_match: impl Fn(&QueuedMessage) -> bool,
        change: fn(&mut QueuedMessage),
    ) -> Vec<QueuedMessage> {
        let mut messages = self.lock();
        let found: Vec<_> = messages.find(key).filter(|it| is_match(it)).cloned().collect();
        let numbers: Vec<u64> = found.iter().map(|message| message.number).collect();
        for number in &numbers {
            messages.update(*number, change);
        }
        drop(messages);

        if !numbers.is_empty() {
            let shared = Arc::clone(&self.shared);
            drop(self.jobs.blocking("change queued messages", move || {
                numbers.into_iter().try_for_each(|number| shared.change(number, change))
            }));
        }
        found
    }

    fn lock(&self) -> MutexGuard<'_, Messages> {
        lock(&self.shared.messages)
    }
}

impl Shared {
    fn add(&self, mut message: QueuedMessage) -> Result<QueuedMessage, OutboxError> {
        let _guard = lock(&self.writing);
        self.prune(message.queued_at);
        message.number = {
            let messages = lock(&self.messages);
            let waiting = || messages.find(Key::Queued);
            let bytes: usize = waiting().map(|message| message.post.text.len()).sum();
            if waiting().count() >= QUEUED_MAX || bytes >= QUEUED_BYTES_MAX {
                return Err(OutboxError::Full);
            }
            // Based on the time, so that a number is not reused after its message is removed.
            message.queued_at.max(messages.last_number().saturating_add(1))
        };

        // Write the file first, so that nothing sends or reads a message that a crash would lose.
        self.write(&message)?;
        lock(&self.messages).insert(message.clone());
        self.changed.send_replace(());
        Ok(message)
    }

    fn change(
        &self,
        number: u64,
        change: impl FnOnce(&mut QueuedMessage),
    ) -> Result<(), OutboxError> {
        let _guard = lock(&self.writing);
        let Some(mut message) = lock(&self.messages).get(number).cloned() else { return Ok(()) };
        change(&mut message);
        self.write(&message)?;
        lock(&self.messages).insert(message);
        self.changed.send_replace(());
        Ok(())
    }

    fn write(&self, message: &QueuedMessage) -> Result<(), FolderError> {
        std::fs::create_dir_all(&self.folder).map_err(file_error(&self.folder, "made"))?;
        let path = self.path(message.number);
        let text = message.to_json().map_err(file_error(&path, "written"))?;
        replace_file(&path, text.as_bytes(), 0o600)
    }

    /// Removes finished messages that are past their retention or over the limit.
    fn prune(&self, now: u64) {
        let removed = lock(&self.messages).prune(now, ENDED_MAX);
        for number in removed {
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

/// Creates a request id for a message whose sender gave none, or whose id is used up.
pub(crate) fn new_request_id() -> String {
    format!("outbox-{:016x}", u64::from_le_bytes(nexus_rt::unique_bytes()))
}

/// Returns the path of the outbox in a data folder.
pub fn folder(data: &Path) -> PathBuf {
    data.join("local").join(FOLDER)
}

/// Reads the outbox of a data folder that no node is using.
pub fn read_messages(data: &Path) -> Vec<QueuedMessage> {
    read_all(&folder(data)).into_values().collect()
}

/// Copies the outbox to another data folder, whose node then sends the messages.
///
/// # Errors
/// If a file cannot be copied.
pub fn copy(from: &Path, to: &Path) -> std::io::Result<()> {
    let from = folder(from);
    let to = folder(to);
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
        // Other files are interrupted writes, which were never acknowledged.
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
