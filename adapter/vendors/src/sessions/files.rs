//! Which sessions there are: the names of the programs' files.
//!
//! A session is known by the name of its file, because its program looks for it by that; what
//! stands in the file can be the id of the session that it was copied from.

use std::cmp::Reverse;
use std::fs::{self, Metadata};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use nexus_contract::agents::AgentKind;

use super::codex;
use crate::drivers;
use crate::homes::Homes;

/// How long an id is at most, in bytes: file systems take no longer names.
const ID_BYTES_MAX: usize = 255;

/// A session's file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Found {
    pub(crate) agent: AgentKind,
    pub(crate) id: String,
    /// The id of the rollout in which a rewound Codex thread continues; else empty. These ids start
    /// with a time, so the greatest is the current one.
    pub(crate) segment: String,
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
            segment: String::new(),
            path: file.path.clone(),
            project: project.to_owned(),
            size: file.metadata.len(),
            modified,
            created: file.metadata.created().map_or(modified, |created| created.min(modified)),
            root: root.to_owned(),
        })
    }

    /// Describes a file of Codex that is stored under a temporary name.
    pub(crate) fn staged(name: &str, path: PathBuf) -> Option<Self> {
        let (id, segment) = codex::file_ids(name)?;
        let entry = look(Path::new(""), path, name.to_owned())?;
        let file = Self::new(AgentKind::Codex, Path::new(""), id, "", &entry)?;
        Some(Self { segment: segment.to_owned(), ..file })
    }

    /// Returns the id by which other files of Codex refer to this one.
    pub(crate) fn rollout(&self) -> &str {
        if self.segment.is_empty() { &self.id } else { &self.segment }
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

/// Returns the current file of each session of a program, the newest ones first.
pub(super) fn all(homes: &Homes, agent: AgentKind) -> Vec<Found> {
    let mut found = segments(homes, agent);
    found.dedup_by(|later, first| later.id == first.id);
    found.sort_by(|one, other| (other.modified, &one.id).cmp(&(one.modified, &other.id)));
    found
}

/// Returns all files of a program's sessions, by session, each session's current file first.
pub(crate) fn segments(homes: &Homes, agent: AgentKind) -> Vec<Found> {
    without_copies(drivers::of(agent).reader().list(homes))
}

/// Returns the files of one Codex thread, the current one first.
pub(crate) fn of_thread(homes: &Homes, id: &str) -> Vec<Found> {
    without_copies(codex::list(homes, Some(id)))
}

fn without_copies(mut found: Vec<Found>) -> Vec<Found> {
    // While Codex packs a file, both are there, and the packed one may be half.
    let rank = |file: &Found| (is_packed(&file.path), Reverse(file.modified));
    found.sort_by(|one, other| {
        let by_name = (&one.id, &other.segment).cmp(&(&other.id, &one.segment));
        by_name.then_with(|| rank(one).cmp(&rank(other)))
    });
    found.dedup_by(|later, first| (&later.id, &later.segment) == (&first.id, &first.segment));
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
    entries_named(root, folder, |_| true)
}

/// Returns the entries of a folder whose names are wanted; the others are not examined.
pub(super) fn entries_named<'a>(
    root: &'a Path,
    folder: &Path,
    is_wanted: impl Fn(&str) -> bool + 'a,
) -> impl Iterator<Item = Entry> + 'a {
    let entries = fs::read_dir(folder).ok().into_iter().flatten().flatten();
    entries.filter_map(move |entry| {
        let name = entry.file_name().into_string().ok().filter(|name| is_wanted(name))?;
        look(root, entry.path(), name)
    })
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
