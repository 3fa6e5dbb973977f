//! One Tantivy index: its schema, its files, and writes to it.
//!
//! The content is divided into sources, such as one task or one session. Each has a key, by which
//! its entries are deleted, and a cursor that says how much of it is indexed. The cursors are
//! committed together with the entries, so they agree after a crash.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use nexus_contract::ApiError;
use nexus_contract::search::Kind;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tantivy::indexer::{IndexWriterOptions, LogMergePolicy};
use tantivy::schema::{
    FAST, Field, IndexRecordOption, STORED, STRING, Schema, TextFieldIndexing, TextOptions,
};
use tantivy::{Index, IndexWriter, ReloadPolicy, Searcher, TantivyDocument, TantivyError, Term};

use crate::words::WordTokenizer;

/// The version of the words, stems, entries and cursors. After a change, every index is rebuilt.
const FORMAT: u32 = 7;
/// The name of [`WordTokenizer`] in the schema.
const TOKENIZER: &str = "words";
/// Tantivy's list of its files, without which it verifies none of them.
const FILE_LIST: &str = ".managed.json";
/// The memory of a writer.
const WRITER_BYTES: usize = 32 * 1024 * 1024;
/// The number of entries up to which segments count as equally small, and are merged often.
const SMALL_SEGMENT_ENTRIES: u32 = 500;
/// The share of deleted entries at which a segment is written again.
const DELETED_SHARE_MAX: f32 = 0.3;

/// The column with the number that the entries of one result share.
pub(crate) const GROUP: &str = "group";
/// The column with the time of an entry.
pub(crate) const AT: &str = "at";

/// The schema and its fields.
pub(crate) struct Fields {
    schema: Schema,
    /// The keys by which the entry can be deleted, or a search be narrowed.
    pub(crate) keys: Field,
    group: Field,
    at: Field,
    pub(crate) kind: Field,
    pub(crate) id: Field,
    pub(crate) place: Field,
    pub(crate) title: Field,
    pub(crate) text: Field,
    /// The text again, for sessions. Other texts are read from the replicated state.
    pub(crate) stored_text: Field,
}

/// The fields of every index.
pub(crate) static FIELDS: LazyLock<Fields> = LazyLock::new(|| {
    let indexing = TextFieldIndexing::default()
        .set_tokenizer(TOKENIZER)
        .set_index_option(IndexRecordOption::WithFreqsAndPositions);
    let words = TextOptions::default().set_indexing_options(indexing);
    let mut builder = Schema::builder();
    Fields {
        keys: builder.add_text_field("keys", STRING),
        group: builder.add_u64_field(GROUP, FAST),
        at: builder.add_u64_field(AT, FAST),
        kind: builder.add_text_field("kind", STRING | STORED),
        id: builder.add_text_field("id", STORED),
        place: builder.add_u64_field("place", STORED),
        title: builder.add_text_field("title", words.clone()),
        text: builder.add_text_field("text", words),
        stored_text: builder.add_text_field("stored_text", STORED),
        schema: builder.build(),
    }
});

/// A failed update or search.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The index cannot be used. Building it again may help.
    #[error(transparent)]
    Index(#[from] TantivyError),
    /// The failure has another cause.
    #[error("{0}")]
    Other(Box<ApiError>),
}

impl From<ApiError> for Error {
    fn from(error: ApiError) -> Self {
        Self::Other(Box::new(error))
    }
}

/// Returns the error for an index that is not as this version writes it.
pub(crate) fn invalid(why: impl std::fmt::Display) -> TantivyError {
    TantivyError::InternalError(why.to_string())
}

/// The cursor of each source, by its key.
pub(crate) type Cursors<C> = BTreeMap<String, C>;

/// Returns the keys of the sources that are gone, and the sources that are new or changed. It walks
/// both maps once, because years of data have thousands of sources, of which few have changed.
pub(crate) fn differences<'a, C: PartialEq>(
    indexed: &'a Cursors<C>,
    current: &'a Cursors<C>,
) -> (Vec<&'a String>, Vec<(&'a String, &'a C)>) {
    let mut gone = Vec::new();
    let mut changed = Vec::new();
    let mut indexed = indexed.iter().peekable();
    for (key, cursor) in current {
        while let Some((old_key, _)) = indexed.next_if(|(old_key, _)| *old_key < key) {
            gone.push(old_key);
        }
        let old = indexed.next_if(|(old_key, _)| *old_key == key);
        if old.is_none_or(|(_, old)| old != cursor) {
            changed.push((key, cursor));
        }
    }
    gone.extend(indexed.map(|(key, _)| key));
    (gone, changed)
}

/// The data that is committed with the entries.
#[derive(Serialize, Deserialize)]
struct Payload<T> {
    format: u32,
    cursors: T,
}

/// An index as of one commit.
pub(crate) struct Snapshot<C> {
    pub(crate) searcher: Searcher,
    pub(crate) cursors: Arc<Cursors<C>>,
}

impl<C: DeserializeOwned> Snapshot<C> {
    /// Replaces a folder with an empty index, which only the user can read.
    pub(crate) fn create(folder: &Path) -> tantivy::Result<Self> {
        if folder.is_dir() {
            fs::remove_dir_all(folder)?;
        } else if folder.exists() {
            fs::remove_file(folder)?;
        }
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        Self::load(&Index::create_in_dir(folder, FIELDS.schema.clone())?, Arc::default())
    }

    /// Opens an index. With `verify`, it first reads all files and compares their checksums.
    pub(crate) fn open(folder: &Path, verify: bool) -> tantivy::Result<Self> {
        let index = Index::open_in_dir(folder)?;
        if verify && !(folder.join(FILE_LIST).is_file() && index.validate_checksum()?.is_empty()) {
            return Err(invalid("a file is damaged"));
        }
        let metas = index.load_metas()?;
        let payload: Payload<Cursors<C>> = match &metas.payload {
            Some(payload) => serde_json::from_str(payload).map_err(invalid)?,
            None if metas.segments.is_empty() => {
                Payload { format: FORMAT, cursors: Cursors::new() }
            }
            None => return Err(invalid("the cursors are missing")),
        };
        if payload.format != FORMAT || index.schema() != FIELDS.schema {
            return Err(invalid("it has another format"));
        }
        Self::load(&index, Arc::new(payload.cursors))
    }

    /// Reads the last commit of an index, which has these cursors.
    pub(crate) fn load(index: &Index, cursors: Arc<Cursors<C>>) -> tantivy::Result<Self> {
        index.tokenizers().register(TOKENIZER, WordTokenizer);
        // The other policy keeps a thread that polls the folder.
        let reader = index.reader_builder().reload_policy(ReloadPolicy::Manual).try_into()?;
        Ok(Self { searcher: reader.searcher(), cursors })
    }
}

/// Returns a hash of the names, sizes and times of an index's files.
pub(crate) fn fingerprint(folder: &Path) -> io::Result<u64> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        files.insert(entry.file_name(), (metadata.len(), metadata.modified()?));
    }
    Ok(hash(&files))
}

/// Hashes a value. If another build hashes differently, its sources are only indexed again.
pub(crate) fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// A text that can be found.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry<'a> {
    pub(crate) kind: Kind,
    pub(crate) id: &'a str,
    /// The number of a message.
    pub(crate) place: Option<u64>,
    /// Texts in which a match counts more.
    pub(crate) titles: &'a [&'a str],
    pub(crate) text: &'a str,
    /// The time of the last change, in milliseconds since 1970.
    pub(crate) at: u64,
}

/// Writes to an index. The writer, with its threads and memory, is created by the first change.
pub(crate) struct Batch {
    index: Index,
    writer: Option<IndexWriter>,
    /// True if there are changes to commit.
    pub(crate) is_dirty: bool,
}

impl Batch {
    pub(crate) fn new(index: &Index) -> Self {
        Self { index: index.clone(), writer: None, is_dirty: false }
    }

    /// Adds an entry, which each of the keys deletes.
    pub(crate) fn add(&mut self, keys: &[&str], entry: Entry<'_>) -> tantivy::Result<()> {
        let mut document = TantivyDocument::new();
        for key in keys {
            document.add_text(FIELDS.keys, key);
        }
        for title in entry.titles {
            document.add_text(FIELDS.title, title);
        }
        document.add_text(FIELDS.kind, entry.kind.as_str());
        if entry.kind == Kind::Decision {
            // A search of the chat finds decisions too.
            document.add_text(FIELDS.kind, Kind::Chat.as_str());
        }
        document.add_text(FIELDS.id, entry.id);
        document.add_text(FIELDS.text, entry.text);
        document.add_u64(FIELDS.at, entry.at);
        if let Some(place) = entry.place {
            document.add_u64(FIELDS.place, place);
        }
        // All messages of a session are one result.
        let is_session = entry.kind == Kind::Session;
        let place = if is_session { None } else { entry.place };
        document.add_u64(FIELDS.group, hash(&(entry.kind.as_str(), entry.id, place)));
        if is_session {
            document.add_text(FIELDS.stored_text, entry.text);
        }
        self.writer()?.add_document(document).map(drop)
    }

    /// Deletes the entries that were added with a key.
    pub(crate) fn delete(&mut self, key: &str) -> tantivy::Result<()> {
        self.writer()?.delete_term(Term::from_field_text(FIELDS.keys, key));
        Ok(())
    }

    /// Commits the changes, and returns the result.
    pub(crate) fn commit<C: Serialize + DeserializeOwned>(
        &mut self,
        cursors: &Arc<Cursors<C>>,
    ) -> tantivy::Result<Snapshot<C>> {
        let payload = Payload { format: FORMAT, cursors: cursors.as_ref() };
        let payload = serde_json::to_string(&payload).map_err(invalid)?;
        let mut commit = self.writer()?.prepare_commit()?;
        commit.set_payload(&payload);
        commit.commit()?;
        self.is_dirty = false;
        Snapshot::load(&self.index, Arc::clone(cursors))
    }

    /// Waits for the merges of segments, and ends the threads. Returns whether there was a writer.
    pub(crate) fn finish(self) -> tantivy::Result<bool> {
        self.writer.map_or(Ok(false), |writer| writer.wait_merging_threads().map(|()| true))
    }

    fn writer(&mut self) -> tantivy::Result<&mut IndexWriter> {
        self.is_dirty = true;
        let writer = self.writer.take().map_or_else(|| new_writer(&self.index), Ok)?;
        Ok(self.writer.insert(writer))
    }
}

/// Creates a writer with few threads, which leaves processors for the rest of the node.
fn new_writer(index: &Index) -> tantivy::Result<IndexWriter> {
    let options = IndexWriterOptions::builder()
        .memory_budget_per_thread(WRITER_BYTES)
        .num_worker_threads(1)
        .num_merge_threads(1)
        .build();
    let writer: IndexWriter = index.writer_with_options(options)?;
    let mut policy = LogMergePolicy::default();
    policy.set_min_layer_size(SMALL_SEGMENT_ENTRIES);
    policy.set_del_docs_ratio_before_merge(DELETED_SHARE_MAX);
    writer.set_merge_policy(Box::new(policy));
    Ok(writer)
}

#[cfg(test)]
mod tests {
    use proptest::collection::btree_map;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn differences_are_those_that_lookups_find(
            indexed in btree_map("[a-f]", 0..3_u8, 0..6),
            current in btree_map("[a-f]", 0..3_u8, 0..6),
        ) {
            let gone = indexed.keys().filter(|key| !current.contains_key(*key));
            let changed = current.iter().filter(|(key, it)| indexed.get(*key) != Some(*it));
            let expected: (Vec<_>, Vec<_>) = (gone.collect(), changed.collect());
            prop_assert_eq!(differences(&indexed, &current), expected);
        }
    }
}
