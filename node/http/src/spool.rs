//! Spools uploaded files to the local disk until they are complete.
//!
//! The log needs a file's length and hash before its first byte (decision 41), and a slow client
//! must not occupy one of the cluster's two upload slots. So a file is first written to an unnamed
//! file in the data folder, and hashed as it arrives. It is never fully in memory, and leaves
//! nothing behind even if the node is killed.

use std::io;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::body::Bytes;
use futures::{Stream, TryStreamExt as _};
use nexus_contract::{ApiError, ErrorCode, limits};
use nexus_node_format::to_u64;
use nexus_node_tools::content::assets;
use nexus_node_tools::content::uploads::Source;
use sha2::{Digest as _, Sha256};
use tokio::fs::File;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum number of spooled files: one GiB of disk. The cluster takes two at a time, so the
/// next two are ready.
const FILES_MAX: usize = 4;
/// The retry delay if no slot is free.
const BUSY_RETRY_SECONDS: u64 = 5;
/// The idle timeout while receiving, since a client may disappear silently.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The temporary copies of a file on each machine: the spool, the log, the state, and the state
/// again during compaction.
const COPIES: u64 = 4;
/// The disk space that must stay free beyond that, since a node that cannot write stops.
const RESERVE_BYTES: u64 = 256 * 1024 * 1024;

/// The folder and the limits for spooled files.
#[derive(Debug)]
pub struct Spool {
    folder: PathBuf,
    slots: Arc<Semaphore>,
    /// The expected total size of the files that are being received.
    expected: Arc<AtomicU64>,
    idle_timeout: Duration,
}

/// A file's slot in the spool. Dropping it frees the slot.
#[derive(Debug)]
pub(super) struct Slot {
    _permit: OwnedSemaphorePermit,
    expected: Arc<AtomicU64>,
    bytes: u64,
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.expected.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// A file that has arrived completely.
#[derive(Debug)]
pub(super) struct Spooled {
    /// The file, in the form that `assets::put_asset` takes.
    pub(super) file: assets::AssetFile,
    /// Its slot.
    pub(super) slot: Slot,
}

impl Spool {
    /// Creates the spool in the data folder.
    pub fn new(folder: &Path) -> Self {
        let slots = Arc::new(Semaphore::new(FILES_MAX));
        Self {
            folder: folder.to_owned(),
            slots,
            expected: Arc::default(),
            idle_timeout: IDLE_TIMEOUT,
        }
    }

    /// Receives a file. `length` is its `Content-Length`, if known.
    ///
    /// # Errors
    /// `busy`, `too_large`, `disk_full`, or `bad_request` if the file does not arrive completely.
    pub(super) async fn receive<E>(
        &self,
        body: impl Stream<Item = Result<Bytes, E>>,
        length: Option<u64>,
    ) -> Result<Spooled, ApiError> {
        if length.is_some_and(|length| length > limits::ASSET_BYTES_MAX) {
            return Err(too_large());
        }
        let permit = Arc::clone(&self.slots).try_acquire_owned().map_err(|_full| {
            let text = format!(
                "this node is already receiving {FILES_MAX} files: send it again in a moment"
            );
            ApiError::new(ErrorCode::Busy, text).with_retry_after(BUSY_RETRY_SECONDS)
        })?;
        let file = tempfile::tempfile_in(&self.folder).map_err(|error| write_error(&error))?;
        // The other files need space too, no matter how much of them is already on the disk.
        let bytes = length.unwrap_or(limits::ASSET_BYTES_MAX);
        let others = self.expected.fetch_add(bytes, Ordering::Relaxed);
        let slot = Slot { _permit: permit, expected: Arc::clone(&self.expected), bytes };
        check_space(free_bytes(&file), bytes, others)?;
        let mut file = File::from_std(file);
        let mut hash = Sha256::new();
        let mut size: u64 = 0;
        let mut body = pin!(body);
        loop {
            let Some(part) = next_part(&mut body, self.idle_timeout).await? else { break };
            size = size.saturating_add(to_u64(part.len()));
            if size > limits::ASSET_BYTES_MAX {
                return Err(too_large());
            }
            hash.update(&part);
            file.write_all(&part).await.map_err(|error| write_error(&error))?;
        }
        file.flush().await.map_err(|error| write_error(&error))?;
        let sha256 = hash.finalize().into();
        let file = assets::AssetFile { size, sha256, source: Source::File(file) };
        Ok(Spooled { file, slot })
    }
}

async fn next_part<E>(
    body: &mut (impl Stream<Item = Result<Bytes, E>> + Unpin),
    idle_timeout: Duration,
) -> Result<Option<Bytes>, ApiError> {
    match tokio::time::timeout(idle_timeout, body.try_next()).await {
        Ok(Ok(part)) => Ok(part),
        Ok(Err(_broken)) => {
            let text = "body did not arrive whole: send it again; nothing was stored";
            Err(ApiError::new(ErrorCode::BadRequest, text))
        }
        Err(_silent) => {
            let text = format!(
                "no more of the body arrived for {} s: send it again; nothing was stored",
                idle_timeout.as_secs()
            );
            Err(ApiError::new(ErrorCode::BadRequest, text))
        }
    }
}

fn too_large() -> ApiError {
    let text = format!(
        "body is over {} bytes, the most that an asset may have: split it, or store its location \
         instead",
        limits::ASSET_BYTES_MAX
    );
    ApiError::new(ErrorCode::TooLarge, text)
}

/// Returns how many bytes are free on the disk of a file, or `None` if that cannot be determined.
fn free_bytes(file: &std::fs::File) -> Option<u64> {
    let disk = rustix::fs::fstatvfs(file).ok()?;
    Some(disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Checks that a file of this length does not fill the disk, given that `others` more bytes may
/// arrive meanwhile.
fn check_space(free: Option<u64>, length: u64, others: u64) -> Result<(), ApiError> {
    let needed = |length: u64| length.saturating_mul(COPIES).saturating_add(RESERVE_BYTES);
    match free {
        Some(free) if free < needed(length.saturating_add(others)) => {
            let meanwhile = if others > 0 { ", besides other uploads in progress" } else { "" };
            let text = format!(
                "the disk of this machine has {free} bytes free, and a file of {length} \
                 temporarily needs {}{meanwhile}: free space under the data folder; nothing was \
                 stored",
                needed(length)
            );
            Err(ApiError::new(ErrorCode::DiskFull, text))
        }
        Some(_) | None => Ok(()),
    }
}

fn write_error(error: &io::Error) -> ApiError {
    if error.kind() == io::ErrorKind::StorageFull {
        let text = "the disk of this machine is full: free space under the data folder; nothing \
                    was stored";
        return ApiError::new(ErrorCode::DiskFull, text);
    }
    // The path is left out: callers need not know it.
    ApiError::internal(format!("the file cannot be written to disk: {}", error.kind()))
}

#[cfg(test)]
mod tests {
    use futures::stream;

    use super::*;

    type Part = Result<Bytes, &'static str>;

    fn parts(parts: Vec<Part>) -> impl Stream<Item = Part> {
        stream::iter(parts)
    }

    fn part(bytes: &'static [u8]) -> Part {
        Ok(Bytes::from_static(bytes))
    }

    #[tokio::test]
    async fn body_is_spooled_with_length_and_hash() {
        let folder = tempfile::tempdir().unwrap();
        let spool = Spool::new(folder.path());
        let spooled = spool.receive(parts(vec![part(&[1, 2]), part(&[]), part(&[3])]), None).await;
        let mut spooled = spooled.unwrap();
        let expected: [u8; 32] = Sha256::digest([1, 2, 3]).into();
        assert_eq!((spooled.file.size, spooled.file.sha256), (3, expected));
        assert_eq!(spooled.file.source.read(1, 2).await.unwrap(), [2, 3]);
        // It has no name, so a kill leaves nothing behind.
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
        let empty = spool.receive(parts(Vec::new()), Some(0)).await.unwrap();
        assert_eq!(empty.file.size, 0);
    }

    #[tokio::test]
    async fn oversized_or_incomplete_body_is_rejected() {
        let folder = tempfile::tempdir().unwrap();
        let spool = Spool::new(folder.path());
        let size_max = limits::ASSET_BYTES_MAX;
        let code = async |body: Vec<Part>, length| {
            spool.receive(parts(body), length).await.map(|_spooled| ()).unwrap_err().code
        };
        assert_eq!(code(Vec::new(), Some(size_max + 1)).await, ErrorCode::TooLarge);
        assert_eq!(code(vec![part(&[1]), Err("gone")], None).await, ErrorCode::BadRequest);
        let mut spooled = Vec::new();
        for _ in 0..FILES_MAX {
            spooled.push(spool.receive(parts(Vec::new()), Some(0)).await.unwrap());
        }
        assert_eq!(code(Vec::new(), Some(0)).await, ErrorCode::Busy);
        spooled.pop();
        assert!(spool.receive(parts(Vec::new()), Some(0)).await.is_ok());
    }

    #[tokio::test]
    async fn idle_sender_times_out() {
        let folder = tempfile::tempdir().unwrap();
        let spool = Spool { idle_timeout: Duration::ZERO, ..Spool::new(folder.path()) };
        let error = spool.receive(stream::pending::<Part>(), None).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::BadRequest);
        assert!(error.to_string().starts_with("no more of the body arrived for 0 s"), "{error}");
    }

    #[test]
    fn upload_is_refused_without_disk_space() {
        let needed = COPIES * 100 + RESERVE_BYTES;
        assert!(check_space(Some(needed), 100, 0).is_ok());
        assert!(check_space(None, 100, 9).is_ok());
        assert_eq!(check_space(Some(needed - 1), 100, 0).unwrap_err().code, ErrorCode::DiskFull);
        // Each of four files fits alone, but all of them would fill the disk.
        assert!(check_space(Some(needed), 100, 1).is_err());
    }
}
