//! Finds session files, without following symbolic links out of the agent's folder.
//!
//! A session's id comes from its file name, because the agent looks it up that way. The id inside
//! the file can be that of the session it was forked from.

use std::cmp::Reverse;
use std::fs::{self, Metadata};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use nexus_contract::agents::AgentKind;

use super::SessionReader;
use crate::VendorRef;

/// Maximum length of an id: the limit of file names.
const ID_BYTES_MAX: usize = 255;

/// A file of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionFile {
    /// The vendor that wrote the file.
    pub vendor: VendorRef,
    /// The session's id.
    pub id: String,
    /// The file's own id, if it continues a rewound session; else empty. These ids start with a
    /// time, so the greatest is the current one.
    pub segment: String,
    /// The file's path.
    pub path: PathBuf,
    /// The agent's name for the project folder; empty if it has none.
    pub project: String,
    /// The size in bytes.
    pub size: u64,
    /// The modification time.
    pub modified: SystemTime,
    /// The creation time, at most `modified`.
    pub created: SystemTime,
    /// The user home that holds the file, if it is one of [`crate::Homes::others`].
    pub other_home: Option<PathBuf>,
    /// The folder that symbolic links must not leave.
    pub(crate) root: PathBuf,
}

impl SessionFile {
    /// Describes a file below `root`; `None` if it is no regular file, or the id is invalid.
    pub fn new(
        vendor: VendorRef,
        root: &Path,
        id: &str,
        project: &str,
        file: &Entry,
    ) -> Option<Self> {
        let modified = modified(&file.metadata);
        (file.metadata.is_file() && is_id(id)).then(|| Self {
            vendor,
            id: id.to_owned(),
            segment: String::new(),
            path: file.path.clone(),
            project: project.to_owned(),
            size: file.metadata.len(),
            modified,
            created: file.metadata.created().map_or(modified, |created| created.min(modified)),
            other_home: None,
            root: root.to_owned(),
        })
    }

    /// Marks the file as one of an untrusted home; `None` if a link leads to it.
    pub fn in_other_home(self, home: &Path) -> Option<Self> {
        let direct = home.canonicalize().ok()?.join(self.path.strip_prefix(home).ok()?);
        let is_direct = self.path.canonicalize().ok()? == direct;
        is_direct.then(|| Self { other_home: Some(home.to_owned()), ..self })
    }

    /// Returns the agent that wrote the file.
    pub fn agent(&self) -> AgentKind {
        self.vendor.kind()
    }

    /// Returns the parser for the file.
    pub fn reader(&self) -> &'static dyn SessionReader {
        self.vendor.sessions()
    }

    /// Returns the id by which other files refer to this one.
    pub fn file_id(&self) -> &str {
        if self.segment.is_empty() { &self.id } else { &self.segment }
    }

    /// Returns the modification time in milliseconds since 1970.
    pub fn modified_millis(&self) -> u64 {
        let since = self.modified.duration_since(UNIX_EPOCH).unwrap_or_default();
        since.as_millis().try_into().unwrap_or(u64::MAX)
    }

    /// Returns the JSON Lines files in a folder of this session's subagents, under its id.
    pub(crate) fn parts_in(&self, folder: &Path) -> Vec<Self> {
        if !folder.exists() || within(&self.root, folder).is_none() {
            return Vec::new();
        }
        let files = entries_named(&self.root, folder, |name| name.ends_with(".jsonl"));
        let part = |file: Entry| Self::new(self.vendor, &self.root, &self.id, &self.project, &file);
        files.filter_map(part).collect()
    }

    /// Reads the size and time again; `None` if the file is gone, or now lies outside the root.
    pub fn refreshed(&self) -> Option<Self> {
        let now = fs::metadata(within(&self.root, &self.path)?).ok().filter(Metadata::is_file)?;
        Some(Self { size: now.len(), modified: modified(&now), ..self.clone() })
    }
}

/// Returns true if a text is a valid session id, and so safe to use in a path.
pub fn is_id(id: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    !id.is_empty() && id.len() <= ID_BYTES_MAX && !id.contains("..") && id.bytes().all(fits)
}

/// Sorts files by session, each session's current file first, and drops duplicates.
pub fn sorted(mut files: Vec<SessionFile>) -> Vec<SessionFile> {
    // While an agent compresses a file, both versions exist and the new one may be incomplete.
    let rank = |file: &SessionFile| (is_compressed(&file.path), Reverse(file.modified));
    files.sort_by(|one, other| {
        let by_name = (&one.id, &other.segment).cmp(&(&other.id, &one.segment));
        by_name.then_with(|| rank(one).cmp(&rank(other)))
    });
    files.dedup_by(|later, first| (&later.id, &later.segment) == (&first.id, &first.segment));
    files
}

/// Returns true if a file is compressed with zstd.
pub fn is_compressed(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "zst")
}

/// Returns the canonical path, if it lies within the root.
pub(crate) fn within(root: &Path, path: &Path) -> Option<PathBuf> {
    let target = path.canonicalize().ok()?;
    target.starts_with(root.canonicalize().ok()?).then_some(target)
}

/// A directory entry.
#[derive(Debug)]
pub struct Entry {
    /// The file name.
    pub name: String,
    /// The path.
    pub path: PathBuf,
    /// The metadata, with symbolic links followed.
    pub metadata: Metadata,
}

/// Lists a folder below `root`; empty if it cannot be read.
pub fn entries<'a>(root: &'a Path, folder: &Path) -> impl Iterator<Item = Entry> + use<'a> {
    entries_named(root, folder, |_| true)
}

/// Lists the entries with wanted names; the others cost no system call.
pub(crate) fn entries_named<'a, F: Fn(&str) -> bool>(
    root: &'a Path,
    folder: &Path,
    is_wanted: F,
) -> impl Iterator<Item = Entry> + use<'a, F> {
    let entries = fs::read_dir(folder).ok().into_iter().flatten().flatten();
    entries.filter_map(move |entry| {
        let name = entry.file_name().into_string().ok().filter(|name| is_wanted(name))?;
        stat(root, entry.path(), name)
    })
}

/// Reads the metadata of a path; `None` for a symbolic link that leaves the root.
pub(crate) fn stat(root: &Path, path: PathBuf, name: String) -> Option<Entry> {
    let mut metadata = fs::symlink_metadata(&path).ok()?;
    if metadata.is_symlink() {
        metadata = fs::metadata(within(root, &path)?).ok()?;
    }
    Some(Entry { name, path, metadata })
}

fn modified(metadata: &Metadata) -> SystemTime {
    metadata.modified().unwrap_or(UNIX_EPOCH)
}
