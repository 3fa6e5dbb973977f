//! The earlier revisions of documents and of the strategy.
//!
//! A replaced text keeps its body, which then counts towards the quota of revisions. Each history
//! has a number of its own, so a new document never shows the revisions of a deleted one.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::content::bodies::tables::STORAGE;
use crate::content::bodies::{self, Body};
use crate::content::documents::tables::{DOCUMENTS, REVISIONS};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;

/// The number of the strategy's history. Those of documents are numbers of bodies, from 1.
pub(crate) const STRATEGY: u64 = 0;

/// A revision that was replaced.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Revision {
    /// The time of its write, in milliseconds since 1970.
    #[n(0)]
    pub at: u64,
    /// Its writer.
    #[n(1)]
    pub by: String,
    /// The document's title at that time, if it is known.
    #[n(2)]
    pub title: Option<String>,
    /// Its text; `None` if a release up to 0.28 has dropped it.
    #[n(3)]
    pub body: Option<Body>,
    /// The tick at which it was replaced.
    #[n(4)]
    pub(crate) replaced_tick: u64,
}

impl Revision {
    /// Returns the bytes that it takes from the quota.
    pub(crate) fn bytes(&self) -> u64 {
        limits::REVISION_ROW_BYTES.saturating_add(self.body.map_or(0, |body| body.size))
    }
}

/// Returns the revisions that were written before a time, newest first: those of a document, or
/// with `None` those of the strategy.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn before<'a>(
    state: &'a dyn Read,
    document: Option<&str>,
    at: u64,
) -> Result<impl Iterator<Item = Result<Revision, Fault>> + use<'a>, Fault> {
    let history = match document {
        Some(id) => DOCUMENTS.get(state, id)?.and_then(|document| document.history),
        None => Some(STRATEGY),
    };
    Ok(history.into_iter().flat_map(move |history| {
        let end = Some(REVISIONS.key((history, at)));
        let range = KeyRange { end, ..REVISIONS.prefix_range::<u64>(history) };
        REVISIONS.rows(state, range, Direction::Reverse).map(|row| Ok(row?.1))
    }))
}

/// Keeps a text that is being replaced, or returns the refusal if there is no room for it.
pub(super) fn keep(
    context: &mut Context<'_>,
    history: u64,
    revision: &Revision,
) -> Result<(), CommandError> {
    let mut storage = bodies::storage(context.state)?;
    storage.revision_bytes = storage.revision_bytes.saturating_add(revision.bytes());
    if storage.revision_bytes > limits::REVISIONS_QUOTA {
        let what = "content: the earlier revisions of documents have reached their limit of 1 GiB; \
            a person can delete old ones with `nexus retention --revision-days DAYS`";
        return Err(Rejection::full(what).into());
    }
    let size = revision.body.map_or(0, |body| body.size);
    storage.text_bytes = storage.text_bytes.saturating_sub(size);
    STORAGE.put(context.state, (), &storage)?;
    Ok(REVISIONS.put(context.state, (history, revision.at), revision)?)
}

/// Deletes the first revisions of a range that were replaced by the tick `cutoff`. Returns their
/// number, and the key at which to continue if the range has further rows.
pub(crate) fn remove_some(
    context: &mut Context<'_>,
    range: KeyRange,
    cutoff: u64,
) -> Result<(usize, Option<(u64, u64)>), Fault> {
    let mut found = Vec::new();
    let mut next = None;
    let mut chunks: u64 = 0;
    for (position, row) in REVISIONS.rows(context.state, range, Direction::Forward).enumerate() {
        let (key, revision) = row?;
        let is_expired = revision.replaced_tick <= cutoff;
        if is_expired {
            chunks = chunks.saturating_add(revision.body.map_or(0, |body| body.chunks()).max(1));
        }
        if position >= limits::CLEANUP_SCAN_ROWS_MAX || chunks > limits::SWEEP_CHUNKS_MAX {
            next = Some(key);
            break;
        }
        if is_expired {
            found.push((key, revision));
        }
    }

    for (key, revision) in &found {
        let mut storage = bodies::storage(context.state)?;
        storage.revision_bytes = storage.revision_bytes.saturating_sub(revision.bytes());
        STORAGE.put(context.state, (), &storage)?;
        REVISIONS.delete(context.state, *key)?;
        revision.body.map_or(Ok(()), |body| bodies::discard(context, body))?;
    }
    Ok((found.len(), next))
}
