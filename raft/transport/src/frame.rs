//! Frames: length, CRC32C, bytes; and the two ends of a long stream of them.
//!
//! The length is checked against the lane's limit before memory is allocated, and memory grows with
//! what arrives, so a claimed length alone costs nothing. TLS protects the bytes on the network.
//! The checksum also detects damage before they are encrypted and after they are decrypted.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

#[cfg(feature = "testing")]
use super::memory::{MemoryReceiver, MemorySender};
use super::quic::{QuicReceiver, QuicSender};

/// Bytes before each frame: length and checksum, little-endian.
pub(crate) const HEADER_BYTES: usize = 8;

/// Frames up to this size are copied next to their header: one small piece is cheaper to send than
/// two. Larger ones are passed on as they are.
const COPY_BYTES_MAX: usize = 2048;

/// The maximum memory that a header alone can make the decoder allocate.
const RESERVE_BYTES_MAX: usize = 64 * 1024;

/// The reason why a stream ended early.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StreamError {
    /// The connection or the stream broke.
    #[error("stream broke: {0}")]
    Broken(String),
    /// A frame exceeds the limit of its lane.
    #[error("frame of {bytes} bytes is above the limit of {limit}")]
    TooLarge {
        /// The size of the frame.
        bytes: usize,
        /// The limit of the lane.
        limit: usize,
    },
    /// A frame does not match its checksum.
    #[error("frame is damaged: checksum mismatch")]
    Damaged,
    /// The stream ended within a frame.
    #[error("stream ended within a frame")]
    Truncated,
    /// An earlier send was abandoned half-way, so what follows would be read as part of it.
    #[error("stream is not usable: a send was cancelled partway")]
    HalfSent,
}

/// A long stream of frames, both ways; the halves may go to two jobs.
#[derive(Debug)]
pub struct Duplex {
    /// The half that sends.
    pub sender: FrameSender,
    /// The half that receives.
    pub receiver: FrameReceiver,
}

/// The sending half of a stream; dropping it ends the stream cleanly.
#[derive(Debug)]
pub struct FrameSender {
    sink: Sink,
    limit: usize,
    /// Set while a write is under way: an abandoned write leaves half a frame behind.
    writing: bool,
}

#[derive(Debug)]
enum Sink {
    Quic(QuicSender),
    #[cfg(feature = "testing")]
    Memory(MemorySender),
}

impl FrameSender {
    pub(crate) fn quic(sender: QuicSender, limit: usize) -> Self {
        Self { sink: Sink::Quic(sender), limit, writing: false }
    }

    #[cfg(feature = "testing")]
    pub(crate) fn memory(sender: MemorySender, limit: usize) -> Self {
        Self { sink: Sink::Memory(sender), limit, writing: false }
    }

    /// Sends a frame: returns when it is queued, and waits only if the peer does not keep up.
    ///
    /// Many small frames travel in one packet. A dropped call leaves the stream unusable.
    ///
    /// # Errors
    ///
    /// [`StreamError`] when the frame is too large or the stream is broken.
    pub async fn send(&mut self, frame: Bytes) -> Result<(), StreamError> {
        self.send_all(&[frame]).await
    }

    /// Sends frames in order, in one go.
    ///
    /// # Errors
    ///
    /// As [`FrameSender::send`]; if any frame is too large, nothing is sent.
    pub async fn send_all(&mut self, frames: &[Bytes]) -> Result<(), StreamError> {
        for frame in frames {
            check_length(frame.len(), self.limit)?;
        }

        // If this future is dropped during the write, `writing` stays set, and later sends fail.
        if self.writing {
            return Err(StreamError::HalfSent);
        }
        self.writing = true;
        match &mut self.sink {
            Sink::Quic(sender) => sender.write(&mut pieces(&[], frames)).await?,
            #[cfg(feature = "testing")]
            Sink::Memory(sender) => sender.send(frames).await?,
        }
        self.writing = false;
        Ok(())
    }

    /// Ends the stream cleanly: the peer's receiver returns `None` after the last frame.
    pub fn finish(&mut self) {
        match &mut self.sink {
            Sink::Quic(sender) => sender.finish(),
            #[cfg(feature = "testing")]
            Sink::Memory(sender) => sender.finish(),
        }
    }

    /// Aborts the stream: the peer's receiver returns an error.
    pub fn abort(&mut self) {
        match &mut self.sink {
            Sink::Quic(sender) => sender.abort(),
            #[cfg(feature = "testing")]
            Sink::Memory(sender) => sender.abort(),
        }
    }
}

/// The receiving half of a stream; dropping it tells the peer to stop sending.
#[derive(Debug)]
pub struct FrameReceiver {
    source: Source,
}

#[derive(Debug)]
enum Source {
    Quic(QuicReceiver),
    #[cfg(feature = "testing")]
    Memory(MemoryReceiver),
}

impl FrameReceiver {
    pub(crate) fn quic(receiver: QuicReceiver) -> Self {
        Self { source: Source::Quic(receiver) }
    }

    #[cfg(feature = "testing")]
    pub(crate) fn memory(receiver: MemoryReceiver) -> Self {
        Self { source: Source::Memory(receiver) }
    }

    /// Returns the next frame, or `None` at the end of the stream. Cancel safe: a dropped call
    /// loses nothing.
    ///
    /// After an error, the stream returns nothing more.
    pub async fn recv(&mut self) -> Option<Result<Bytes, StreamError>> {
        match &mut self.source {
            Source::Quic(receiver) => receiver.recv().await.transpose(),
            #[cfg(feature = "testing")]
            Source::Memory(receiver) => receiver.recv().await.transpose(),
        }
    }
}

/// Checks the length of a frame.
pub(crate) fn check_length(bytes: usize, limit: usize) -> Result<(), StreamError> {
    // The header has 32 bits for the length; the limits are far below that.
    if bytes > limit || u32::try_from(bytes).is_err() {
        return Err(StreamError::TooLarge { bytes, limit });
    }
    Ok(())
}

/// Lays out frames with their headers for one vectored write, after a prefix.
///
/// The frames must have passed [`check_length`].
pub(crate) fn pieces(prefix: &[u8], frames: &[Bytes]) -> Vec<Bytes> {
    let mut pieces = Vec::new();
    let copied: usize = frames.iter().map(|frame| frame.len().min(COPY_BYTES_MAX)).sum();
    let mut small = BytesMut::with_capacity(prefix.len() + copied + frames.len() * HEADER_BYTES);
    small.put_slice(prefix);

    for frame in frames {
        small.put_u32_le(u32::try_from(frame.len()).unwrap_or(u32::MAX));
        small.put_u32_le(crc32c::crc32c(frame));
        if frame.len() <= COPY_BYTES_MAX {
            small.put_slice(frame);
        } else {
            pieces.push(small.split().freeze());
            pieces.push(frame.clone());
        }
    }
    if !small.is_empty() {
        pieces.push(small.freeze());
    }
    pieces
}

/// Cuts arriving bytes into frames.
#[derive(Debug)]
pub(crate) struct Decoder {
    limit: usize,
    /// The received bytes that have not been decoded yet.
    pending: Bytes,
    /// A frame of which only a part has arrived, including its header.
    partial: BytesMut,
}

impl Decoder {
    pub(crate) fn new(limit: usize) -> Self {
        Self { limit, pending: Bytes::new(), partial: BytesMut::new() }
    }

    /// Adds bytes that have arrived. Call [`Self::next`] until it returns `None` first.
    pub(crate) fn push(&mut self, bytes: Bytes) {
        assert!(self.pending.is_empty(), "frames are taken before bytes are added");
        self.pending = bytes;
    }

    /// Returns whether the bytes so far end within a frame.
    pub(crate) fn is_within_frame(&self) -> bool {
        !self.pending.is_empty() || !self.partial.is_empty()
    }

    /// Takes the next complete frame; `None` if more bytes are needed.
    pub(crate) fn next(&mut self) -> Result<Option<Bytes>, StreamError> {
        if self.partial.is_empty() {
            // The usual case: the frame is in one piece, and is not copied.
            if let Some((length, checksum)) = header(&self.pending) {
                check_length(length, self.limit)?;
                if self.pending.len() >= HEADER_BYTES + length {
                    self.pending.advance(HEADER_BYTES);
                    return verify(self.pending.split_to(length), checksum).map(Some);
                }
            }
        }

        // The frame spans several pieces: collect its header, and then its body.
        self.gather(HEADER_BYTES);
        let Some((length, checksum)) = header(&self.partial) else { return Ok(None) };
        check_length(length, self.limit)?;

        let whole = HEADER_BYTES + length;
        if self.partial.capacity() < whole {
            self.partial.reserve(length.min(RESERVE_BYTES_MAX));
        }
        self.gather(whole);
        if self.partial.len() < whole {
            return Ok(None);
        }

        let mut frame = self.partial.split().freeze();
        frame.advance(HEADER_BYTES);
        verify(frame, checksum).map(Some)
    }

    /// Moves pending bytes over until the partial frame has `wanted` bytes.
    fn gather(&mut self, wanted: usize) {
        let missing = wanted.saturating_sub(self.partial.len());
        let taken = self.pending.split_to(missing.min(self.pending.len()));
        self.partial.extend_from_slice(&taken);
    }
}

fn header(bytes: &[u8]) -> Option<(usize, u32)> {
    let mut bytes = bytes;
    let length = bytes.try_get_u32_le().ok()?;
    let checksum = bytes.try_get_u32_le().ok()?;
    Some((usize::try_from(length).unwrap_or(usize::MAX), checksum))
}

fn verify(frame: Bytes, checksum: u32) -> Result<Bytes, StreamError> {
    if crc32c::crc32c(&frame) == checksum { Ok(frame) } else { Err(StreamError::Damaged) }
}

#[cfg(test)]
mod tests;
