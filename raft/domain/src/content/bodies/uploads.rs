//! Uploads: bodies that arrive chunk by chunk, each chunk an entry of its own (decision 41).
//!
//! An upload has the number of its body. Its bytes are hashed as they arrive, so checking them at
//! the end is free. It belongs to the caller that began it, and ends when it is used or abandoned,
//! or by itself an hour after it began.
//!
//! # Rationale (decision 41)
//!
//! Every node must verify an upload, but no entry may read a whole 256 MiB file. The upload's row
//! therefore holds SHA-256's intermediate value as FIPS 180-4 defines it, not a library's internal
//! form, and each chunk advances it. The sender states the length and hash first, and a mismatch is
//! found only at the end. The chunk size is part of the stored format.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::{Body, Chunk, discard, hash, length, storage, text_full};
use crate::content::bodies::tables;
use crate::conversation::conversations;
use crate::kernel::clock::Clock;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::DueKind;
use crate::protocol::entry::Actor;
use crate::protocol::limits;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;

/// The destination of an upload.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum UploadFor {
    /// An asset.
    #[n(0)]
    Asset {
        /// The project's number, so that a rename in the meantime does no harm.
        #[n(0)]
        project: u64,
        /// The asset's name.
        #[n(1)]
        name: String,
        /// The name as it was given; `None` if that was before nexus 0.2.
        #[n(2)]
        given: Option<String>,
    },
    /// A text.
    #[n(1)]
    Text,
}

/// An open upload.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Upload {
    /// The destination.
    #[n(0)]
    pub target: UploadFor,
    /// The id of the caller that began the upload.
    #[n(1)]
    pub owner: String,
    /// The total size in bytes.
    #[n(2)]
    pub size: u64,
    /// The content's SHA-256, as stated by the owner.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub sha256: [u8; 32],
    /// The number of bytes received.
    #[n(4)]
    pub received: u64,
    /// The SHA-256 state of the bytes received; the final hash once the upload is complete.
    #[cbor(n(5), with = "minicbor::bytes")]
    pub(crate) hash_state: [u8; 32],
    /// The first bytes of a character that was split at the end of the last chunk of a text.
    #[cbor(n(6), with = "minicbor::bytes")]
    pub(crate) partial_char: Vec<u8>,
    /// The tick at which it expires.
    #[n(7)]
    pub ends_tick: u64,
    /// The tick at which its last chunk arrived.
    #[n(8)]
    pub last_chunk_tick: u64,
}

impl Upload {
    /// Returns the position of the next chunk; one past the last if it is complete.
    #[must_use]
    pub fn next(&self) -> u64 {
        self.received.div_ceil(limits::CHUNK_BYTES)
    }

    /// Returns whether all bytes have arrived.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.received == self.size
    }

    fn is_idle(&self, now: Clock) -> bool {
        now.tick.saturating_sub(self.last_chunk_tick) >= limits::UPLOAD_IDLE_TICKS
    }

    /// Returns whether the upload counts towards the limit of two active asset uploads.
    #[must_use]
    pub fn is_active(&self, now: Clock) -> bool {
        self.target != UploadFor::Text && !self.is_complete() && !self.is_idle(now)
    }

    fn timer(&self, number: u64) -> Due {
        Due { due: self.ends_tick, kind: DueKind::Upload, id: number.to_string(), generation: 1 }
    }
}

/// Returns all open uploads with their numbers.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn uploads(state: &dyn Read) -> Result<Vec<(u64, Upload)>, Fault> {
    tables::UPLOADS.rows(state, tables::UPLOADS.all(), Direction::Forward).collect()
}

/// Returns an open upload.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn upload(state: &dyn Read, number: u64) -> Result<Option<Upload>, Fault> {
    tables::UPLOADS.get(state, number)
}

/// The fields of a new upload.
#[derive(Debug)]
pub(crate) struct NewUpload<'a> {
    /// The destination, already validated.
    pub(crate) target: UploadFor,
    /// The total size in bytes.
    pub(crate) size: u64,
    /// The content's SHA-256.
    pub(crate) sha256: &'a [u8],
}

pub(crate) fn begin(
    context: &mut Context<'_>,
    wanted: NewUpload<'_>,
) -> Result<Reply, CommandError> {
    let NewUpload { target, size, sha256 } = wanted;
    let text = target == UploadFor::Text;
    let (size_max, shown) = if text {
        (limits::TEXT_BYTES_MAX, "1 MiB; upload a longer text as a project asset")
    } else {
        (limits::ASSET_BYTES_MAX, "256 MiB")
    };
    if size > size_max {
        return Err(Rejection::invalid("size", format!("must be at most {shown}")).into());
    }
    let Ok(sha256) = <[u8; 32]>::try_from(sha256) else {
        return Err(Rejection::invalid("sha256", "must have 32 bytes").into());
    };
    let mut storage = storage(context.state)?;
    if text && size > storage.text_room() {
        return Err(text_full("size", storage.text_room()).into());
    }
    if !text && size > storage.asset_room() {
        return Err(asset_full("size", storage.asset_room(), storage.quota).into());
    }
    let idle = make_room(context.state, context.now, text)?;
    let owner = conversations::mark_active(context)?.id.clone();
    if let Some((number, upload)) = idle {
        drop_upload(context, number, &upload)?;
        storage = super::storage(context.state)?;
    }
    let number = storage.next();
    let reserved =
        if text { &mut storage.text_bytes_reserved } else { &mut storage.asset_bytes_reserved };
    *reserved = reserved.saturating_add(size);
    tables::STORAGE.put(context.state, (), &storage)?;
    let hash_state = if size == 0 { hash::finish(hash::start(), &[], 0) } else { hash::start() };
    let upload = Upload {
        target,
        owner,
        size,
        sha256,
        received: 0,
        hash_state,
        partial_char: Vec::new(),
        ends_tick: context.now.tick.saturating_add(limits::UPLOAD_TICKS),
        last_chunk_tick: context.now.tick,
    };
    tables::UPLOADS.put(context.state, number, &upload)?;
    context.arm(&upload.timer(number))?;
    Ok(Reply::Uploading { upload: number, next: 0 })
}

/// Returns the refusal of an asset that exceeds the quota.
pub(crate) fn asset_full(field: &str, room: u64, quota: u64) -> Rejection {
    Rejection::full(format!(
        "{field}: assets are limited to {quota} bytes in total, and {room} are free; delete assets \
         or projects, or raise the limit (`nexus quota`)"
    ))
}

/// Checks the limits on open uploads. Returns the idle upload that must be evicted, if any.
fn make_room(
    state: &dyn Read,
    now: Clock,
    text: bool,
) -> Result<Option<(u64, Upload)>, CommandError> {
    if !text {
        check_active_limit(state, now, 0)?;
    }
    let open = uploads(state)?;
    if open.len() < limits::UPLOADS_MAX {
        return Ok(None);
    }
    let longest = open.into_iter().min_by_key(|(number, upload)| (upload.last_chunk_tick, *number));
    match longest {
        Some((number, upload)) if upload.is_idle(now) => Ok(Some((number, upload))),
        _ => Err(Rejection::busy("uploads: 16 are in progress; try again in a minute").into()),
    }
}

/// Checks that at most one other asset upload is active.
fn check_active_limit(state: &dyn Read, now: Clock, own: u64) -> Result<(), CommandError> {
    let open = uploads(state)?;
    let others = open.iter().filter(|(number, upload)| *number != own && upload.is_active(now));
    if others.count() >= limits::UPLOADS_ACTIVE_MAX {
        let what = "uploads: two asset uploads are in progress; try again when one has finished";
        return Err(Rejection::busy(what).into());
    }
    Ok(())
}

/// Returns an upload that belongs to the actor.
fn own_upload(context: &Context<'_>, number: u64) -> Result<Upload, CommandError> {
    let Some(found) = upload(context.state, number)? else {
        return Err(Rejection::not_found(EntityKind::Upload, number).into());
    };
    match context.actor {
        Actor::Caller(id) if *id == found.owner => Ok(found),
        Actor::Caller(_) | Actor::Node => {
            let what =
                format!("upload {number}: belongs to {}, and nobody else may use it", found.owner);
            Err(Rejection::forbidden(what).into())
        }
    }
}

pub(crate) fn chunk(
    context: &mut Context<'_>,
    number: u64,
    index: u64,
    bytes: &[u8],
) -> Result<Reply, CommandError> {
    let mut upload = own_upload(context, number)?;
    let next = upload.next();
    if upload.is_complete() {
        let what = format!("upload {number}: is already complete; use it or abandon it");
        return Err(Rejection::conflict(what).into());
    }
    if index != next {
        let what = format!("upload {number}: expects chunk {next}, not {index}");
        return Err(Rejection::conflict(what).into());
    }
    let left = upload.size.saturating_sub(upload.received);
    let wanted = left.min(limits::CHUNK_BYTES);
    if length(bytes) != wanted {
        let rule = format!("must be {wanted} in chunk {next} of upload {number}");
        return Err(Rejection::invalid("bytes", rule).into());
    }
    if upload.target == UploadFor::Text {
        let last = wanted == left;
        let Some(partial_char) = continue_utf8(&upload.partial_char, bytes)
            .filter(|partial_char| partial_char.is_empty() || !last)
        else {
            let rule = format!("must be UTF-8, chunk {next} of upload {number} is not");
            return Err(Rejection::invalid("bytes", rule).into());
        };
        upload.partial_char = partial_char;
    } else {
        check_active_limit(context.state, context.now, number)?;
    }
    conversations::mark_active(context)?;
    tables::CHUNKS.put(context.state, (number, index), &Chunk { bytes: bytes.to_owned() })?;
    upload.received = upload.received.saturating_add(wanted);
    upload.hash_state = if upload.is_complete() {
        hash::finish(upload.hash_state, bytes, upload.size)
    } else {
        hash::update(upload.hash_state, bytes)
    };
    upload.last_chunk_tick = context.now.tick;
    tables::UPLOADS.put(context.state, number, &upload)?;
    Ok(Reply::Uploading { upload: number, next: upload.next() })
}

/// Checks that `part` continues the UTF-8 text that ended with the bytes `partial_char`. Returns
/// the first bytes of a character that is split at its end; `None` if this is not UTF-8.
fn continue_utf8(partial_char: &[u8], part: &[u8]) -> Option<Vec<u8>> {
    let mut all = partial_char.to_owned();
    all.extend_from_slice(part);
    match core::str::from_utf8(&all) {
        Ok(_) => Some(Vec::new()),
        Err(error) if error.error_len().is_none() => {
            Some(all.split_off(error.valid_up_to().min(all.len())))
        }
        Err(_) => None,
    }
}

/// Returns an upload that belongs to the actor, has all its bytes, and has the right hash.
pub(crate) fn complete(context: &Context<'_>, number: u64) -> Result<Upload, CommandError> {
    let upload = own_upload(context, number)?;
    if !upload.is_complete() {
        let received = upload.received;
        let size = upload.size;
        let what = format!("upload {number}: has {received} of {size} bytes; send the rest first");
        return Err(Rejection::conflict(what).into());
    }
    if upload.hash_state != upload.sha256 {
        let what = format!(
            "upload {number}: does not match the given sha256; abandon it and upload again"
        );
        return Err(Rejection::conflict(what).into());
    }
    Ok(upload)
}

/// Closes an upload whose body is now used.
pub(crate) fn close(state: &mut dyn Store, number: u64, upload: &Upload) -> Result<(), Fault> {
    tables::UPLOADS.delete(state, number)?;
    due::disarm(state, &upload.timer(number))
}

pub(crate) fn abandon(context: &mut Context<'_>, number: u64) -> Result<Reply, CommandError> {
    let upload = own_upload(context, number)?;
    conversations::mark_active(context)?;
    drop_upload(context, number, &upload)?;
    Ok(Reply::Done)
}

/// Drops an upload that was not finished in time.
pub(crate) fn expire_upload(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let Ok(number) = due.id.parse() else {
        return Err(due.misnamed("an upload").into());
    };
    let Some(upload) = upload(context.state, number)? else { return Ok(Reply::fired(0)) };
    drop_upload(context, number, &upload)?;
    let chunks = upload.next();
    let changed = if chunks > limits::DISCARD_CHUNKS_MAX { 0 } else { chunks };
    Ok(Reply::fired(usize::try_from(changed).unwrap_or(usize::MAX).saturating_add(2)))
}

/// Deletes an upload with everything that has arrived.
fn drop_upload(context: &mut Context<'_>, number: u64, upload: &Upload) -> Result<(), Fault> {
    close(context.state, number, upload)?;
    let mut storage = storage(context.state)?;
    let reserved = match upload.target {
        UploadFor::Text => &mut storage.text_bytes_reserved,
        UploadFor::Asset { .. } => &mut storage.asset_bytes_reserved,
    };
    *reserved = reserved.saturating_sub(upload.size);
    tables::STORAGE.put(context.state, (), &storage)?;
    discard(context, Body { number, size: upload.received })
}
