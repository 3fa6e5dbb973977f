//! Bodies: the bytes of assets and long texts, in chunks, each body under its own number.
//!
//! A row that refers to a body (an asset, a document, a project's notes) holds its number and size,
//! so replacing or renaming it moves no bytes (decision 121). A body never changes. Once nothing
//! refers to it, readers no longer see it. A few chunks are deleted by the same command, many by
//! timers.
//!
//! Anything longer than a chunk is uploaded: its chunks are entries of their own, and the command
//! that refers to it is as short as any other.

mod hash;
mod sweeps;
pub(crate) mod tables;
mod uploads;

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

#[cfg(feature = "testing")]
pub(crate) use crate::content::bodies::sweeps::Sweep;
pub(crate) use crate::content::bodies::sweeps::{discard, sweep, sweep_history, sweep_project};
pub(crate) use crate::content::bodies::uploads::{
    NewUpload, abandon, asset_full, begin, chunk, close, complete, expire_upload,
};
pub use crate::content::bodies::uploads::{Upload, UploadFor, upload, uploads};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read, Store};
use crate::protocol::command::projects::Content;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;

/// A body: its number, and how many bytes it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Body {
    /// The body's number, which is never reused.
    #[n(0)]
    pub number: u64,
    /// The size in bytes.
    #[n(1)]
    pub size: u64,
}

impl Body {
    /// Returns the number of chunks.
    pub(crate) fn chunks(&self) -> u64 {
        self.size.div_ceil(limits::CHUNK_BYTES)
    }
}

/// One chunk of a body.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Chunk {
    /// The data; every chunk but the last is full.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub(crate) bytes: Vec<u8>,
}

/// The storage used by bodies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Storage {
    /// The newest body's number.
    #[n(0)]
    pub last: u64,
    /// The maximum total size of all assets, including open uploads.
    #[n(1)]
    pub quota: u64,
    /// The number of assets.
    #[n(2)]
    pub assets: u64,
    /// The total size of the assets, in bytes.
    #[n(3)]
    pub asset_bytes: u64,
    /// Bytes reserved for open uploads of assets.
    #[n(4)]
    pub asset_bytes_reserved: u64,
    /// Bytes of all texts.
    #[n(5)]
    pub text_bytes: u64,
    /// Bytes reserved for open uploads of texts.
    #[n(6)]
    pub text_bytes_reserved: u64,
    /// Bytes of the earlier revisions of documents, including their rows.
    #[cbor(n(7), with = "crate::protocol::omitted", has_nil)]
    pub revision_bytes: u64,
}

impl Default for Storage {
    fn default() -> Self {
        Self {
            last: 0,
            quota: limits::ASSETS_QUOTA,
            assets: 0,
            asset_bytes: 0,
            asset_bytes_reserved: 0,
            text_bytes: 0,
            text_bytes_reserved: 0,
            revision_bytes: 0,
        }
    }
}

impl Storage {
    /// Returns how many more bytes assets may use.
    #[must_use]
    pub fn asset_room(&self) -> u64 {
        self.quota.saturating_sub(self.asset_bytes).saturating_sub(self.asset_bytes_reserved)
    }

    /// Returns how many more bytes texts may use.
    #[must_use]
    pub fn text_room(&self) -> u64 {
        limits::TEXTS_QUOTA.saturating_sub(self.text_bytes).saturating_sub(self.text_bytes_reserved)
    }

    /// Returns the number for a new body.
    pub(crate) fn next(&mut self) -> u64 {
        self.last = self.last.saturating_add(1);
        self.last
    }
}

/// Returns how much storage bodies use.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn storage(state: &dyn Read) -> Result<Storage, Fault> {
    Ok(tables::STORAGE.get(state, ())?.unwrap_or_default())
}

/// Reads part of a body: from `offset`, at most `limit` bytes and 1 MiB, and nothing past its end.
///
/// Returns `None` if the body is gone: it was replaced or deleted after its number was read. Read a
/// long body part by part, each from a new view.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn read(
    state: &dyn Read,
    body: Body,
    offset: u64,
    limit: u64,
) -> Result<Option<Vec<u8>>, Fault> {
    let length = limit.min(limits::BODY_READ_BYTES_MAX);
    let end = offset.saturating_add(length).min(body.size);
    let mut found = Vec::new();
    let mut at = offset;
    while at < end {
        let index = at.checked_div(limits::CHUNK_BYTES).unwrap_or_default();
        let begin = index.saturating_mul(limits::CHUNK_BYTES);
        let upto = end.min(begin.saturating_add(limits::CHUNK_BYTES));
        let key = (body.number, index);
        let Some(chunk) = tables::CHUNKS.get(state, key)? else { return Ok(None) };
        let from = usize::try_from(at.saturating_sub(begin)).unwrap_or(usize::MAX);
        let to = usize::try_from(upto.saturating_sub(begin)).unwrap_or(usize::MAX);
        let Some(part) = chunk.bytes.get(from..to) else {
            return Err(Fault::at(&tables::CHUNKS.key(key), "the chunk is too short"));
        };
        found.extend_from_slice(part);
        at = upto;
    }
    Ok(Some(found))
}

/// Returns an entire text.
pub(crate) fn text(state: &dyn Read, body: Body) -> Result<String, Fault> {
    let damaged = |what| Fault::at(&tables::CHUNKS.key((body.number, 0)), what);
    let bytes = read(state, body, 0, limits::TEXT_BYTES_MAX)?;
    let bytes = bytes.ok_or_else(|| damaged("the text is not there"))?;
    String::from_utf8(bytes).map_err(|_bytes| damaged("the text is not UTF-8"))
}

/// A text that was checked but not stored yet.
#[derive(Debug)]
pub(crate) enum Text<'a> {
    /// The text is inline in the command.
    Inline(&'a str),
    /// The text was uploaded.
    Uploaded(Body, Upload),
}

/// Checks a text that is to replace `replaced`: its length, its upload, and the quota.
pub(crate) fn check_text<'a>(
    context: &Context<'_>,
    field: &str,
    content: &'a Content,
    replaced: Option<Body>,
) -> Result<Text<'a>, CommandError> {
    let text = match content {
        Content::Inline(text) => text,
        Content::Uploaded(number) => {
            let upload = complete(context, *number)?;
            if upload.target != UploadFor::Text {
                let rule = format!("must be a text; upload {number} is of an asset");
                return Err(Rejection::invalid(field, rule).into());
            }
            return Ok(Text::Uploaded(Body { number: *number, size: upload.size }, upload));
        }
    };
    let size = length(text.as_bytes());
    if size > limits::CHUNK_BYTES {
        let rule = "must have at most 64 KiB in one entry; upload a longer text first";
        return Err(Rejection::invalid(field, rule).into());
    }
    let freed = replaced.map_or(0, |old| old.size);
    let room = storage(context.state)?.text_room().saturating_add(freed);
    if size > room { Err(text_full(field, room).into()) } else { Ok(Text::Inline(text)) }
}

/// Returns the refusal of a text that exceeds the quota.
fn text_full(field: &str, room: u64) -> Rejection {
    Rejection::full(format!(
        "{field}: texts are limited to 256 MiB in total, and {room} bytes are free; shorten \
         documents or notes, or delete projects"
    ))
}

/// Stores a checked text in place of `replaced`.
pub(crate) fn store_text(
    context: &mut Context<'_>,
    text: Text<'_>,
    replaced: Option<Body>,
) -> Result<Body, Fault> {
    if let Some(old) = replaced {
        drop_text(context, old)?;
    }
    let mut storage = storage(context.state)?;
    let body = match text {
        Text::Inline(text) => put(context.state, &mut storage, text.as_bytes())?,
        Text::Uploaded(body, upload) => {
            close(context.state, body.number, &upload)?;
            storage.text_bytes_reserved = storage.text_bytes_reserved.saturating_sub(body.size);
            body
        }
    };
    storage.text_bytes = storage.text_bytes.saturating_add(body.size);
    tables::STORAGE.put(context.state, (), &storage)?;
    Ok(body)
}

/// Deletes a text that nothing refers to any more.
pub(crate) fn drop_text(context: &mut Context<'_>, body: Body) -> Result<(), Fault> {
    let mut storage = storage(context.state)?;
    storage.text_bytes = storage.text_bytes.saturating_sub(body.size);
    tables::STORAGE.put(context.state, (), &storage)?;
    discard(context, body)
}

/// Stores a new body that needs no upload.
pub(crate) fn put(
    state: &mut dyn Store,
    storage: &mut Storage,
    bytes: &[u8],
) -> Result<Body, Fault> {
    let body = Body { number: storage.next(), size: length(bytes) };
    let chunk_bytes = usize::try_from(limits::CHUNK_BYTES).unwrap_or(usize::MAX);
    for (index, part) in (0..).zip(bytes.chunks(chunk_bytes)) {
        tables::CHUNKS.put(state, (body.number, index), &Chunk { bytes: part.to_owned() })?;
    }
    Ok(body)
}

/// Returns a length as a `u64`.
pub(crate) fn length(bytes: &[u8]) -> u64 {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX)
}
