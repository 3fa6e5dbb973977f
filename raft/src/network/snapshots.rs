//! Sending a snapshot: first its manifest, then only what the receiver lacks.

use std::io;
use std::time::Duration;

use nexus_domain::NodeId;
use tokio::time::Instant;

use crate::messages::{Answer, Call};
use crate::snapshot::SnapshotFolder;
use crate::snapshot::manifest::Manifest;
use crate::snapshot::receive::Missing;
use crate::transport::{CallError, Lane, Transport};
use crate::types::Vote;
use crate::wire::{WireError, decode, encode};

/// The size of a transfer's first chunk, which takes about five seconds at 0.1 Mbit/s.
const CHUNK_BYTES_MIN: u64 = 64 << 10;
/// The size of a chunk on a fast link.
pub(crate) const CHUNK_BYTES_MAX: u64 = 512 << 10;
/// Chunks grow while they take less than this, and shrink if they take longer.
const CHUNK_TIME_TARGET: Duration = Duration::from_secs(2);
/// The timeout for one chunk.
pub(crate) const CHUNK_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for the receiver to check, open and install the snapshot.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(120);
/// The interval at which an unanswered request to install is repeated.
const INSTALL_REPEAT_INTERVAL: Duration = Duration::from_secs(10);
/// The rate at which a snapshot is sent: it leaves room for entries and heartbeats on the same
/// link.
const BYTES_PER_SECOND: u64 = 64 << 20;
/// Progress is logged at most this often.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// A failure to send a snapshot.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    #[error(transparent)]
    Call(CallError),
    #[error("a snapshot file cannot be read")]
    Read(#[source] io::Error),
    #[error("receiver: {0}")]
    Receiver(String),
    #[error("receiver: {0}")]
    Undecodable(WireError),
}

/// Sends a snapshot and has it installed; returns the receiver's vote.
///
/// # Errors
/// Fails if the link breaks, the receiver refuses, or a file cannot be read. The receiver keeps a
/// partial transfer for a day, and the next attempt resumes it.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "each call expects one kind of answer; any other is a protocol error"
)]
pub(crate) async fn send(
    transport: &dyn Transport,
    to: NodeId,
    vote: Vote,
    snapshot: &SnapshotFolder,
) -> Result<Vote, SendError> {
    let manifest = snapshot.manifest();
    let offer = Call::Offer { vote: vote.into(), manifest: manifest.clone() };
    let (id, missing) = match call(transport, to, &offer, CHUNK_TIMEOUT).await? {
        Answer::OfferAccepted { id, missing } => (id, missing),
        Answer::Installed { vote } => return Ok(vote.into()),
        other => return Err(unexpected(&other)),
    };

    let mut progress = Progress::new(to, missing.iter().map(|part| size(manifest, *part)).sum());
    for part in missing {
        send_file(transport, to, snapshot, &id, part, &mut progress).await?;
    }

    match install(transport, to, &Call::Install { id, vote: vote.into() }).await? {
        Answer::Installed { vote } => Ok(vote.into()),
        other => Err(unexpected(&other)),
    }
}

/// Sends the request to install, and repeats it while it has no answer: a lost call looks like a
/// long installation, and the receiver gets no entries until this ends.
///
/// A repeat counts only if it succeeds: the first call reports a failure.
async fn install(
    transport: &dyn Transport,
    to: NodeId,
    request: &Call,
) -> Result<Answer, SendError> {
    let delays = (1..).map(|number| INSTALL_REPEAT_INTERVAL.saturating_mul(number));
    let repeats = delays.take_while(|delay| *delay < INSTALL_TIMEOUT).map(|delay| {
        Box::pin(async move {
            tokio::time::sleep(delay).await;
            call(transport, to, request, INSTALL_TIMEOUT.saturating_sub(delay)).await
        })
    });
    let repeated = futures::future::select_ok(repeats);
    tokio::select! {
        biased;
        answer = call(transport, to, request, INSTALL_TIMEOUT) => answer,
        Ok((answer, _others)) = repeated => Ok(answer),
    }
}

/// Sends the missing part of one file, a chunk at a time.
async fn send_file(
    transport: &dyn Transport,
    to: NodeId,
    snapshot: &SnapshotFolder,
    id: &str,
    part: Missing,
    progress: &mut Progress,
) -> Result<(), SendError> {
    let Missing { file, mut offset } = part;
    let end = offset.saturating_add(size(snapshot.manifest(), part));

    while offset < end {
        let length = progress.chunk_bytes.min(end.saturating_sub(offset));
        let bytes = snapshot.read(file, offset, length).map_err(SendError::Read)?;
        let chunk = Call::Chunk { id: id.into(), file, offset, bytes };

        let begun = Instant::now();
        let answer = call(transport, to, &chunk, CHUNK_TIMEOUT).await?;
        if !matches!(answer, Answer::Written) {
            return Err(unexpected(&answer));
        }

        offset = offset.saturating_add(length);
        progress.advance(length, begun.elapsed()).await;
    }
    Ok(())
}

/// Returns the size in bytes of a missing part.
pub(crate) fn size(manifest: &Manifest, part: Missing) -> u64 {
    usize::try_from(part.file)
        .ok()
        .and_then(|file| manifest.files.get(file))
        .map_or(0, |file| file.bytes.saturating_sub(part.offset))
}

/// Makes a call of a transfer.
///
/// # Errors
/// Fails if the link breaks, or the member answers with a failure.
pub(crate) async fn call(
    transport: &dyn Transport,
    to: NodeId,
    call: &Call,
    timeout: Duration,
) -> Result<Answer, SendError> {
    let answer = transport.call(to, Lane::Snapshot, encode(call), timeout).await;
    let bytes = answer.map_err(SendError::Call)?;
    let answer = decode(&bytes).map_err(SendError::Undecodable)?;
    if let Answer::Failed { text, .. } = answer {
        return Err(SendError::Receiver(text));
    }
    Ok(answer)
}

fn unexpected(answer: &Answer) -> SendError {
    let name = format!("{answer:?}");
    let name = name.split([' ', '(', '{']).next().unwrap_or_default();
    SendError::Receiver(format!("answered {name}, which was not expected"))
}

/// Fits the chunks to the link, limits the rate, and logs the progress.
pub(crate) struct Progress {
    peer: NodeId,
    total: u64,
    sent: u64,
    chunk_bytes: u64,
    begun: Instant,
    logged_at: Instant,
}

impl Progress {
    /// Begins a transfer of `total` bytes to a member, or from it.
    pub(crate) fn new(peer: NodeId, total: u64) -> Self {
        tracing::info!(peer = peer.0, bytes = total, "snapshot: transferring");
        let now = Instant::now();
        Self { peer, total, sent: 0, chunk_bytes: CHUNK_BYTES_MIN, begun: now, logged_at: now }
    }

    /// Returns the size of the next chunk.
    pub(crate) fn chunk_bytes(&self) -> u64 {
        self.chunk_bytes
    }

    fn resize_chunks(&mut self, sent: u64, elapsed: Duration) {
        let bytes = if elapsed > CHUNK_TIME_TARGET {
            self.chunk_bytes / 2
        } else {
            // The short last chunk of a file does not prove that the link is fast.
            self.chunk_bytes.max(sent.saturating_mul(2))
        };
        self.chunk_bytes = bytes.clamp(CHUNK_BYTES_MIN, CHUNK_BYTES_MAX);
    }

    /// Counts a chunk as sent, and pauses if the transfer is ahead of [`BYTES_PER_SECOND`].
    pub(crate) async fn advance(&mut self, bytes: u64, elapsed: Duration) {
        self.resize_chunks(bytes, elapsed);
        self.sent = self.sent.saturating_add(bytes);
        if self.logged_at.elapsed() >= PROGRESS_INTERVAL {
            self.logged_at = Instant::now();
            let Self { peer, sent, total, .. } = *self;
            tracing::info!(peer = peer.0, sent, of = total, "snapshot: transferring");
        }
        let due = Duration::from_millis(self.sent.saturating_mul(1000) / BYTES_PER_SECOND);
        tokio::time::sleep_until(self.begun + due).await;
    }
}
