//! The bytes of an upload, in memory or in a file.

use std::io::SeekFrom;

use nexus_contract::ApiError;
use nexus_domain::command::projects::UploadTarget;
use nexus_domain::limits;
use nexus_node_format::to_u64;
use nexus_rt::boxed;
use sha2::{Digest as _, Sha256};
use tokio::fs::File;
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _};

/// The location of an upload's bytes.
#[derive(Debug)]
pub enum Source {
    /// In memory: they came with a call.
    Memory(Vec<u8>),
    /// In a file on this node, of any length.
    File(File),
}

/// The data to upload. Its hash is known before the first byte is sent.
#[derive(Debug)]
pub(crate) struct Payload {
    /// The destination.
    pub(super) target: UploadTarget,
    /// Its size in bytes.
    pub(super) size: u64,
    /// Its SHA-256.
    pub(super) sha256: [u8; 32],
    /// The field name, for error messages.
    pub(super) field: &'static str,
    source: Source,
}

impl Payload {
    /// Creates the payload for a text; `field` is the callers' name for it.
    pub(super) fn text(field: &'static str, text: String) -> Self {
        let bytes = text.into_bytes();
        let size = to_u64(bytes.len());
        let sha256 = digest(&bytes);
        Self { target: UploadTarget::Text, size, sha256, field, source: Source::Memory(bytes) }
    }

    /// Creates the payload; `field` is the callers' name for it.
    pub(crate) fn new(
        field: &'static str,
        target: UploadTarget,
        size: u64,
        sha256: [u8; 32],
        source: Source,
    ) -> Self {
        Self { target, size, sha256, field, source }
    }

    /// Returns the number of chunks.
    pub(super) fn chunks(&self) -> u64 {
        self.size.div_ceil(limits::CHUNK_BYTES)
    }

    /// Returns the chunk with this number, counted from 0.
    pub(super) async fn chunk(&mut self, index: u64) -> Result<Vec<u8>, ApiError> {
        let from = index.saturating_mul(limits::CHUNK_BYTES);
        let bytes = self.size.saturating_sub(from).min(limits::CHUNK_BYTES);
        self.source.read(from, bytes).await
    }
}

impl Source {
    /// Reads `bytes` bytes, starting at `from`.
    ///
    /// # Errors
    /// If the file cannot be read.
    #[boxed]
    pub async fn read(&mut self, from: u64, bytes: u64) -> Result<Vec<u8>, ApiError> {
        let length = usize::try_from(bytes).unwrap_or(usize::MAX);
        match self {
            Self::Memory(whole) => {
                let from = usize::try_from(from).unwrap_or(usize::MAX);
                let part = whole.get(from..from.saturating_add(length));
                let part = part.ok_or_else(|| {
                    ApiError::internal("an upload has fewer bytes than its size says")
                })?;
                Ok(part.to_vec())
            }
            Self::File(file) => {
                let mut part = vec![0; length];
                let read = async {
                    file.seek(SeekFrom::Start(from)).await?;
                    file.read_exact(&mut part).await
                };
                read.await.map_err(|error| {
                    ApiError::internal(format!("the uploaded bytes cannot be read back: {error}"))
                })?;
                Ok(part)
            }
        }
    }
}

/// Returns the SHA-256 of the bytes.
pub(crate) fn digest(bytes: &[u8]) -> [u8; 32] {
    Sha256::digest(bytes).into()
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[tokio::test]
    async fn memory_and_file_give_the_same_chunks() {
        let size = limits::CHUNK_BYTES * 2 + 7;
        let bytes: Vec<u8> = (0..size).map(|at| (at % 251).to_le_bytes()[0]).collect();
        let mut file = File::from_std(tempfile::tempfile().unwrap());
        file.write_all(&bytes).await.unwrap();
        for source in [Source::Memory(bytes.clone()), Source::File(file)] {
            let sha256 = digest(&bytes);
            let mut payload = Payload::new("content", UploadTarget::Text, size, sha256, source);
            assert_eq!(payload.chunks(), 3);
            let mut all = Vec::new();
            for index in [2, 0, 1] {
                all.push((index, payload.chunk(index).await.unwrap()));
            }
            all.sort();
            let all: Vec<u8> = all.into_iter().flat_map(|(_, chunk)| chunk).collect();
            assert!(all == bytes);
        }
    }
}
