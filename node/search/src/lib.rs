//! The local search indexes, in the folder `search` of the data folder.
//!
//! [`StateIndex`] covers the replicated tasks, chat, documents and projects, [`MailIndex`] each
//! person's direct messages, and [`SessionIndex`] this machine's sessions.
//!
//! Start with `updater.rs`, which brings an index up to date with its source (`state.rs`,
//! `mail.rs` or `sessions.rs`). `words.rs` splits texts, `query.rs` parses what users type,
//! `ranking.rs` orders the matches, and `snippet.rs` marks them. `index.rs` has the files and the
//! schema.
//!
//! # Rationale (decision 159)
//!
//! Only a search updates an index, so writes never wait for one, and a node on which nobody
//! searches has none. An index is derived data: if it is deleted, damaged or of another format, the
//! next search builds it again. An index of direct messages is deleted when one of them is, because
//! Tantivy keeps the words of a deleted entry in its files.

mod index;
mod mail;
mod query;
mod ranking;
mod sessions;
mod snippet;
mod state;
#[cfg(test)]
mod tests;
mod updater;
mod words;

pub use mail::{MailIndex, MessageSearch};
use nexus_contract::search::Hit;
use serde::{Deserialize, Serialize};
pub use sessions::{Scope, SessionIndex};
pub use state::{Filter, StateIndex, TextKind, Translate, untranslated};

use crate::index::Error;
use crate::query::Query;

/// The folder of the indexes, in the data folder.
const FOLDER: &str = "search";

/// The answer of one index. Nodes exchange it as JSON.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Matches {
    /// The hits, best first.
    pub hits: Vec<Hit>,
    /// The hits with only some of the words, if `hits` is empty.
    pub partial_hits: Vec<Hit>,
    /// The progress in percent, if the index does not cover everything yet.
    pub progress: Option<u8>,
    /// Some of the sessions that could not be read, as `codex:ID`.
    pub unreadable: Vec<String>,
}

impl Matches {
    /// Runs a query, and falls back to partial matches. `find` returns only hits that the caller
    /// may see, so the fallback reveals nothing about the others.
    fn find(
        query: &Query,
        find: impl Fn(&Query) -> Result<Vec<Hit>, Error>,
    ) -> Result<Self, Error> {
        let hits = find(query)?;
        let partial_hits = match query.partial() {
            Some(partial) if hits.is_empty() => find(&partial)?,
            Some(_) | None => Vec::new(),
        };
        Ok(Self { hits, partial_hits, ..Self::default() })
    }
}
