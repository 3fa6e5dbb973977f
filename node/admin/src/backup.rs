//! Streams a backup: a job writes it, and the caller reads it in parts.

use std::io::{self, BufWriter, Write};

use nexus_contract::{ApiError, ErrorCode, ReadMarks};
use nexus_node_core::{Context, errors, keys};
use nexus_node_format::time;
use nexus_node_repos::Replicas;
use nexus_node_repos::backups::attach_repositories;
use nexus_raft::{Backup, BackupError, Fresh};
use nexus_rt::{boxed, disk};
use tokio::sync::mpsc;

/// The size of a part.
const PART_BYTES: usize = 256 << 10;
/// The maximum number of parts that are buffered for a slow reader.
const PARTS_MAX: usize = 4;

/// A backup that is being streamed.
#[derive(Debug)]
pub struct BackupStream {
    /// The size in bytes.
    pub bytes: u64,
    /// Its contents, which may end with an error.
    pub parts: mpsc::Receiver<io::Result<Vec<u8>>>,
    /// The staleness marks: a stale backup may lack acknowledged writes.
    pub marks: ReadMarks,
    /// A warning for each repository whose commits it lacks.
    pub warnings: Vec<String>,
}

/// Takes a snapshot and starts streaming it, with the repositories of `replicas` if given. Dropping
/// the receiver cancels the stream.
///
/// # Errors
/// If the disk is nearly full, or no snapshot can be made.
#[boxed]
pub async fn backup(
    context: &Context,
    replicas: Option<&Replicas>,
) -> Result<BackupStream, ApiError> {
    // A snapshot flushes the database, and a flush that fails stops the node.
    disk::check_space(&context.data, 0).map_err(|error| {
        let text = format!("cannot make a backup in {}: {error}", context.data.display());
        ApiError::new(ErrorCode::DiskFull, text)
    })?;
    let Fresh { value: backup, stale, .. } = keys::backup(context).await.map_err(failed)?;
    let (backup, warnings) = match replicas {
        Some(replicas) => Box::pin(attach_repositories(context, replicas, backup)).await?,
        None => (backup, Vec::new()),
    };
    let (sender, parts) = mpsc::channel(PARTS_MAX);
    let bytes = backup.bytes();
    let writing = context.jobs.blocking("write backup", move || write(&backup, &sender));
    drop(writing);
    let marks = ReadMarks {
        stale: stale.is_some().then_some(true),
        as_of: stale.map(|stale| time::as_of(stale.as_of, None)),
        ..ReadMarks::default()
    };
    Ok(BackupStream { bytes, parts, marks, warnings })
}

fn failed(error: BackupError) -> ApiError {
    match error {
        BackupError::Read(error) => errors::read_failed(error),
        error @ (BackupError::Io { .. }
        | BackupError::NoSnapshot
        | BackupError::NotABackup(_)
        | BackupError::TooNew { .. }
        | BackupError::Truncated { .. }
        | BackupError::Damaged { .. }) => {
            ApiError::new(ErrorCode::Busy, format!("backup: {error}"))
        }
    }
}

fn write(backup: &Backup, parts: &mpsc::Sender<io::Result<Vec<u8>>>) {
    let written = backup.write(BufWriter::with_capacity(PART_BYTES, Parts(parts)));
    if let Err(error) = written {
        tracing::warn!("backup: streaming failed: {error}");
        // The reader may have disconnected.
        parts.blocking_send(Err(error)).ok();
    }
}

/// A writer that sends its bytes to a channel.
struct Parts<'a>(&'a mpsc::Sender<io::Result<Vec<u8>>>);

impl Write for Parts<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let part = bytes.to_vec();
        let gone = |_closed| io::Error::new(io::ErrorKind::BrokenPipe, "the reader has gone");
        self.0.blocking_send(Ok(part)).map_err(gone)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
