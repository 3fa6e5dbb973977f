//! Messages and data on a stream between two nodes, with timeouts and a rate limit.
//!
//! A frame's first byte tells its kind. Data ends with a frame of its own, so a stream that closes
//! early is never taken for complete. QUIC's flow control makes a sender wait for its receiver.

mod splice;

use std::io::{self, BufWriter, Read, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use nexus_agents::GitError;
use nexus_raft::transport::Duplex;
use nexus_rt::{CancellationToken, lock};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout};

use crate::error::RepoError;

/// The time after which a transfer that makes no progress fails. A machine that is gone is noticed
/// much sooner, by its connection.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout while the other side packs or checks a whole history, and sends nothing.
pub(super) const WORK_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// The time to send or to read the reason why a transfer failed.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(1);
/// The largest piece of data in a frame. Small frames keep other work from waiting for the runtime.
pub(super) const CHUNK_BYTES: usize = 64 * 1024;
/// The rate at which a node sends data, over all its streams. It leaves the link and the processors
/// room for entries and heartbeats.
const BYTES_PER_SECOND: u64 = 48 << 20;
/// The time that a sender may catch up after a late timer.
const BURST: Duration = Duration::from_millis(3);

/// A frame with a piece of data.
const DATA: u8 = 0;
/// The frame after the last piece.
const END: u8 = 1;
/// A frame with a message in JSON.
const MESSAGE: u8 = 2;
/// A frame with a [`Failure`], which may come in place of any other.
const FAILURE: u8 = 3;

/// The reason why the other side has given up.
#[derive(Debug, Serialize, Deserialize)]
struct Failure {
    text: String,
    is_transient: bool,
}

/// Rate-limits a node's outgoing data. It holds the earliest time for sending the next chunk.
#[derive(Debug, Default)]
pub(super) struct Pacer(Mutex<Option<Instant>>);

impl Pacer {
    /// Waits until this many bytes may be sent.
    async fn wait(&self, bytes: usize) {
        let now = Instant::now();
        let start = self.reserve(bytes, now);
        if start > now {
            tokio::time::sleep_until(start).await;
        }
    }

    /// Returns the time at which this many bytes may be sent.
    fn reserve(&self, bytes: usize, now: Instant) -> Instant {
        let earliest = now.checked_sub(BURST).unwrap_or(now);
        let mut next = lock(&self.0);
        let start = next.map_or(earliest, |next| next.max(earliest));
        *next = Some(start + Duration::from_nanos(bytes as u64 * 1_000_000_000 / BYTES_PER_SECOND));
        start
    }
}

/// One end of a stream.
#[derive(Debug)]
pub(crate) struct Channel {
    stream: Duplex,
    pacer: Arc<Pacer>,
}

impl Channel {
    pub(super) fn new(stream: Duplex, pacer: Arc<Pacer>) -> Self {
        Self { stream, pacer }
    }

    pub(crate) async fn send(
        &mut self,
        message: &(impl Serialize + Sync),
    ) -> Result<(), RepoError> {
        let body = serde_json::to_vec(message).map_err(|error| malformed(&error))?;
        self.send_frame(MESSAGE, &body, STALL_TIMEOUT).await
    }

    pub(crate) async fn receive<T: DeserializeOwned>(
        &mut self,
        limit: Duration,
    ) -> Result<T, RepoError> {
        match self.receive_frame(limit).await? {
            (MESSAGE, body) => serde_json::from_slice(&body).map_err(|error| malformed(&error)),
            _ => Err(malformed(&"expected a message")),
        }
    }

    /// Returns the next piece of data; `None` after the last one.
    pub(super) async fn receive_data(
        &mut self,
        limit: Duration,
    ) -> Result<Option<Bytes>, RepoError> {
        match self.receive_frame(limit).await? {
            (DATA, body) => Ok(Some(body)),
            (END, _) => Ok(None),
            _ => Err(malformed(&"expected data")),
        }
    }

    /// Waits until the other side, which has nothing more to send, drops the stream.
    pub(crate) async fn closed(&mut self) {
        self.stream.receiver.recv().await;
    }

    /// Tells the other side why the transfer ends, if it still listens.
    pub(crate) async fn fail(&mut self, error: &RepoError) {
        let failure = Failure { text: error.to_string(), is_transient: error.is_transient() };
        let body = serde_json::to_vec(&failure).unwrap_or_default();
        self.send_frame(FAILURE, &body, FAILURE_TIMEOUT).await.ok();
    }

    /// Sends a value that may exceed a frame.
    pub(super) async fn send_bytes(&mut self, bytes: &[u8]) -> Result<(), RepoError> {
        for piece in bytes.chunks(CHUNK_BYTES) {
            self.send_data(piece, STALL_TIMEOUT).await?;
        }
        self.send_frame(END, &[], STALL_TIMEOUT).await
    }

    /// Receives the value of [`Self::send_bytes`].
    pub(super) async fn receive_bytes(
        &mut self,
        limit: Duration,
        bytes_max: usize,
    ) -> Result<Vec<u8>, RepoError> {
        let mut bytes = Vec::new();
        while let Some(piece) = self.receive_data(limit).await? {
            bytes.extend_from_slice(&piece);
            if bytes.len() > bytes_max {
                return Err(malformed(&"too much data"));
            }
        }
        Ok(bytes)
    }

    async fn send_data(&mut self, piece: &[u8], limit: Duration) -> Result<(), RepoError> {
        self.pacer.wait(piece.len()).await;
        self.send_frame(DATA, piece, limit).await
    }

    async fn send_frame(
        &mut self,
        kind: u8,
        body: &[u8],
        limit: Duration,
    ) -> Result<(), RepoError> {
        let frame = Bytes::from([[kind].as_slice(), body].concat());
        let sent = timeout(limit, self.stream.sender.send(frame)).await;
        let Err(error) = sent.map_err(|_elapsed| stalled(limit))? else { return Ok(()) };
        // A receiver that gives up sends its reason, and then stops reading.
        let last = timeout(FAILURE_TIMEOUT, self.stream.receiver.recv()).await;
        let reason = last.ok().flatten().and_then(Result::ok).and_then(|last| parse(last).err());
        Err(reason.unwrap_or_else(|| RepoError::Unavailable(error.to_string())))
    }

    async fn receive_frame(&mut self, limit: Duration) -> Result<(u8, Bytes), RepoError> {
        let received = timeout(limit, self.stream.receiver.recv()).await;
        match received.map_err(|_elapsed| stalled(limit))? {
            Some(Ok(frame)) => parse(frame),
            Some(Err(error)) => Err(RepoError::Unavailable(error.to_string())),
            None => Err(RepoError::Unavailable("the stream ended early".to_owned())),
        }
    }
}

/// Splits a frame into its kind and its body. A failure becomes the error.
fn parse(mut frame: Bytes) -> Result<(u8, Bytes), RepoError> {
    let kind = frame.try_get_u8().map_err(|error| malformed(&error))?;
    if kind != FAILURE {
        return Ok((kind, frame));
    }
    let Failure { text, is_transient } =
        serde_json::from_slice(&frame).map_err(|error| malformed(&error))?;
    Err(if is_transient { RepoError::Unavailable(text) } else { RepoError::Invalid(text) })
}

/// Returns the channel's own error, if that is what has interrupted git.
pub(super) fn first_cause(error: RepoError) -> RepoError {
    let RepoError::Git(GitError::Interrupted(cause)) = error else { return error };
    cause.downcast::<RepoError>().unwrap_or_else(|cause| GitError::Interrupted(cause).into())
}

fn malformed(cause: &dyn std::fmt::Display) -> RepoError {
    RepoError::Invalid(format!(
        "invalid message between machines ({cause}): upgrade nexus on both to the same version"
    ))
}

fn stalled(limit: Duration) -> RepoError {
    RepoError::Unavailable(format!("the transfer made no progress for {} s", limit.as_secs()))
}

/// A [`Channel`] for a thread that runs git.
#[derive(Debug)]
pub(super) struct BlockingChannel {
    channel: Channel,
    runtime: Runtime,
}

/// Runs the channel's futures on the calling thread, until the transfer is cancelled.
#[derive(Debug)]
struct Runtime {
    handle: Handle,
    cancel: CancellationToken,
}

impl Runtime {
    fn wait<T>(&self, future: impl Future<Output = Result<T, RepoError>>) -> Result<T, RepoError> {
        let ended = self.handle.block_on(self.cancel.run_until_cancelled(future));
        ended.unwrap_or_else(|| Err(RepoError::Unavailable("the transfer was cancelled".into())))
    }
}

impl BlockingChannel {
    /// Wraps a channel. Call it on the runtime, and use the result on another thread.
    pub(super) fn new(channel: Channel, cancel: CancellationToken) -> Self {
        Self { channel, runtime: Runtime { handle: Handle::current(), cancel } }
    }

    pub(super) fn send(&mut self, message: &(impl Serialize + Sync)) -> Result<(), RepoError> {
        self.runtime.wait(self.channel.send(message))
    }

    pub(super) fn receive<T: DeserializeOwned>(&mut self, limit: Duration) -> Result<T, RepoError> {
        self.runtime.wait(self.channel.receive(limit))
    }

    pub(super) fn fail(&mut self, error: &RepoError) {
        let failing = async {
            self.channel.fail(error).await;
            Ok(())
        };
        self.runtime.wait(failing).ok();
    }

    /// Sends what `write` writes, and marks its end. `limit` is the longest wait for the receiver.
    pub(super) fn write_data(
        &mut self,
        limit: Duration,
        write: impl FnOnce(&mut dyn Write) -> Result<(), GitError>,
    ) -> Result<(), RepoError> {
        let mut writer = BufWriter::with_capacity(CHUNK_BYTES, DataWriter { to: self, limit });
        let written =
            write(&mut writer).and_then(|()| writer.flush().map_err(GitError::Interrupted));
        // Dropping the writer would try to send the rest again.
        drop(writer.into_parts());
        written?;
        self.runtime.wait(self.channel.send_frame(END, &[], limit))
    }

    /// Returns a reader of the data up to the next end mark.
    pub(super) fn read_data(&mut self) -> DataReader<'_> {
        DataReader { from: self, piece: Bytes::new(), limit: WORK_TIMEOUT, has_ended: false }
    }
}

struct DataWriter<'a> {
    to: &'a mut BlockingChannel,
    limit: Duration,
}

impl Write for DataWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = bytes.get(..CHUNK_BYTES).unwrap_or(bytes);
        let BlockingChannel { channel, runtime } = &mut *self.to;
        runtime.wait(channel.send_data(piece, self.limit)).map_err(io::Error::other)?;
        Ok(piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The data of a stream. It fails if the stream ends before the end mark.
pub(super) struct DataReader<'a> {
    from: &'a mut BlockingChannel,
    /// The unread part of the last frame.
    piece: Bytes,
    limit: Duration,
    has_ended: bool,
}

impl Read for DataReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let BlockingChannel { channel, runtime } = &mut *self.from;
        while self.piece.is_empty() && !self.has_ended {
            let piece = runtime.wait(channel.receive_data(self.limit)).map_err(io::Error::other)?;
            self.has_ended = piece.is_none();
            self.piece = piece.unwrap_or_default();
            self.limit = STALL_TIMEOUT;
        }
        (&mut self.piece).reader().read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pacer_keeps_the_rate_and_saves_no_credit_while_idle() {
        let pacer = Pacer::default();
        let now = Instant::now() + BURST;
        let second = usize::try_from(BYTES_PER_SECOND).unwrap();
        assert!(pacer.reserve(second, now) <= now);
        assert_eq!(pacer.reserve(second, now), now - BURST + Duration::from_secs(1));
        let later = now + Duration::from_secs(60);
        assert!(pacer.reserve(second, later) <= later);
        assert!(pacer.reserve(second, later) > later);
    }

    #[test]
    fn failure_frame_keeps_its_text_and_tells_whether_to_retry() {
        for is_transient in [true, false] {
            let body = serde_json::to_vec(&Failure { text: "no space".to_owned(), is_transient });
            let error = parse([vec![FAILURE], body.unwrap()].concat().into()).unwrap_err();
            assert_eq!(
                (error.to_string(), error.is_transient()),
                ("no space".into(), is_transient)
            );
        }
        assert!(parse(Bytes::new()).is_err());
    }
}
