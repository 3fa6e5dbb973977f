//! The earlier revisions of documents and of the strategy.
//!
//! The revisions of one text are one row of bounded size. They are not bodies, so they take nothing
//! from the quota of current texts.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::content::bodies::{self, Body};
use crate::content::documents::tables;
use crate::kernel::context::Context;
use crate::kernel::store::{Fault, Read};
use crate::protocol::limits;

/// The id under which the strategy's revisions are kept. No document has it.
pub const STRATEGY: &str = "";

/// A revision that was replaced.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Revision {
    /// The time of its write, in milliseconds since 1970.
    #[n(0)]
    pub at: u64,
    /// Its writer.
    #[n(1)]
    pub by: String,
    /// Its text; `None` if that does not fit beside the newer ones.
    #[n(2)]
    pub text: Option<String>,
}

/// Returns the earlier revisions of a text, newest first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn list(state: &dyn Read, id: &str) -> Result<Vec<Revision>, Fault> {
    Ok(tables::REVISIONS.get(state, id)?.unwrap_or_default())
}

/// Keeps a revision that is about to be replaced.
pub(super) fn keep(
    context: &mut Context<'_>,
    id: &str,
    body: Body,
    at: u64,
    by: &str,
) -> Result<(), Fault> {
    let fits = body.size <= limits::REVISIONS_BYTES_MAX;
    let text = if fits { Some(bodies::text(context.state, body)?) } else { None };
    let mut revisions = list(context.state, id)?;
    revisions.insert(0, Revision { at, by: by.into(), text });
    trim(&mut revisions);
    tables::REVISIONS.put(context.state, id, &revisions)
}

/// Drops the oldest revisions and texts that exceed the limits.
fn trim(revisions: &mut Vec<Revision>) {
    revisions.truncate(limits::REVISIONS_MAX);
    let mut bytes: u64 = 0;
    for revision in revisions {
        let text = revision.text.as_deref().unwrap_or_default();
        bytes = bytes.saturating_add(bodies::length(text.as_bytes()));
        if bytes > limits::REVISIONS_BYTES_MAX {
            revision.text = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_revisions_and_texts_are_dropped() {
        let revision = |at| Revision { at, by: "ann".into(), text: Some("x".repeat(60 * 1024)) };
        let mut revisions: Vec<Revision> = (0..12).rev().map(revision).collect();
        trim(&mut revisions);
        assert_eq!(revisions.len(), limits::REVISIONS_MAX);
        let with_text = revisions.iter().filter(|revision| revision.text.is_some());
        assert_eq!(with_text.map(|revision| revision.at).collect::<Vec<_>>(), [11, 10]);
    }
}
