//! Which sessions there are: the names of the programs' files.
//!
//! A session is known by the name of its file, because its program looks for it by that; what
//! stands in the file can be the id of the session that it was copied from.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs::{self, Metadata};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use nexus_contract::agents::AgentKind;

use crate::drivers;
use crate::homes::Homes;

/// How many sessions of a program are looked at: the newest ones.
const FILES_MAX: usize = 10_000;
/// How long an id is at most, in bytes: file systems take no longer names.
const ID_BYTES_MAX: usize = 255;

/// A session's file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Found {
    pub(crate) agent: AgentKind,
    pub(crate) id: String,
    pub(crate) path: PathBuf,
    /// The name that the program has given to the folder's project; empty for Codex.
    pub(crate) project: String,
    pub(crate) size: u64,
    pub(crate) modified: SystemTime,
    pub(crate) created: SystemTime,
    /// The folder out of which no link may lead.
    pub(super) root: PathBuf,
}

impl Found {
    /// Takes a file below `root` for a session's; `None` if it cannot be one.
    pub(super) fn new(
        agent: AgentKind,
        root: &Path,
        id: &str,
        project: &str,
        file: &Entry,
    ) -> Option<Self> {
        let modified = modified(&file.metadata);
        (file.metadata.is_file() && is_id(id)).then(|| Self {
            agent,
            id: id.to_owned(),
            path: file.path.clone(),
            project: project.to_owned(),
            size: file.metadata.len(),
            modified,
            created: file.metadata.created().map_or(modified, |created| created.min(modified)),
            root: root.to_owned(),
        })
    }

    /// Returns when it was last written, in milliseconds since 1970.
    pub(super) fn modified_millis(&self) -> u64 {
        let since = self.modified.duration_since(UNIX_EPOCH).unwrap_or_default();
        since.as_millis().try_into().unwrap_or(u64::MAX)
    }

    /// Returns the same file as it is now; `None` if it is gone, or behind a link that leads out.
    pub(super) fn again(&self) -> Option<Self> {
        let now = fs::metadata(within(&self.root, &self.path)?).ok().filter(Metadata::is_file)?;
        Some(Self { size: now.len(), modified: modified(&now), ..self.clone() })
    }
}

/// Returns whether a session can have this id: anything else is not looked for.
pub(crate) fn is_id(id: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    !id.is_empty() && id.len() <= ID_BYTES_MAX && !id.contains("..") && id.bytes().all(fits)
}

/// Returns the sessions of a program, the newest ones first, and each only once.
pub(super) fn all(homes: &Homes, agent: AgentKind) -> Vec<Found> {
    let mut found = drivers::of(agent).reader().list(homes);
    // While Codex packs a file, both are there, and the packed one may be half.
    found.sort_by_cached_key(|file| (is_packed(&file.path), Reverse(file.modified)));
    let mut ids = BTreeSet::new();
    found.retain(|file| ids.insert(file.id.clone()));
    found.sort_by(|one, other| (other.modified, &one.id).cmp(&(one.modified, &other.id)));
    found.truncate(FILES_MAX);
    found
}

/// Returns whether a file is packed with zstd.
pub(crate) fn is_packed(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "zst")
}

/// Returns where a path really leads, if that is within the root.
pub(super) fn within(root: &Path, path: &Path) -> Option<PathBuf> {
    let target = path.canonicalize().ok()?;
    target.starts_with(root.canonicalize().ok()?).then_some(target)
}

/// A file or a folder.
pub(super) struct Entry {
    pub(super) name: String,
    pub(super) path: PathBuf,
    pub(super) metadata: Metadata,
}

/// Returns what is in a folder; nothing if it cannot be read.
pub(super) fn entries<'a>(root: &'a Path, folder: &Path) -> impl Iterator<Item = Entry> + 'a {
    let entries = fs::read_dir(folder).ok().into_iter().flatten().flatten();
    entries.filter_map(move |entry| look(root, entry.path(), entry.file_name().into_string().ok()?))
}

/// Looks at a file or folder; a link counts only if it stays within the root.
pub(super) fn look(root: &Path, path: PathBuf, name: String) -> Option<Entry> {
    let mut metadata = fs::symlink_metadata(&path).ok()?;
    if metadata.is_symlink() {
        metadata = fs::metadata(within(root, &path)?).ok()?;
    }
    Some(Entry { name, path, metadata })
}

fn modified(metadata: &Metadata) -> SystemTime {
    metadata.modified().unwrap_or(UNIX_EPOCH)
}
