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

use crate::homes::Homes;

/// How many sessions of a program are looked at: the newest ones.
const FILES_MAX: usize = 10_000;
/// How long an id is at most, in bytes: file systems take no longer names.
const ID_BYTES_MAX: usize = 255;
/// How deep Codex's files lie: in a folder for each year, month and day.
const DATE_FOLDERS: usize = 3;
/// How many characters a UUID has.
const UUID_CHARS: usize = 36;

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
    root: PathBuf,
}

impl Found {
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
    let mut found = every(homes, agent);
    // While Codex packs a file, both are there, and the packed one may be half.
    found.sort_by_cached_key(|file| (is_packed(&file.path), Reverse(file.modified)));
    let mut ids = BTreeSet::new();
    found.retain(|file| ids.insert(file.id.clone()));
    found.sort_by(|one, other| (other.modified, &one.id).cmp(&(one.modified, &other.id)));
    found.truncate(FILES_MAX);
    found
}

/// Returns all files of a program's sessions; one session can have several.
pub(crate) fn every(homes: &Homes, agent: AgentKind) -> Vec<Found> {
    let mut files = Files { agent, found: Vec::new() };
    match agent {
        AgentKind::Claude => files.claude(&homes.claude.join("projects")),
        AgentKind::Codex => {
            files.codex(&homes.codex.join("sessions"), DATE_FOLDERS);
            files.codex(&homes.codex.join("archived_sessions"), 0);
        }
        AgentKind::Cursor => files.cursor(&homes.cursor.join("projects")),
    }
    files.found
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

struct Files {
    agent: AgentKind,
    found: Vec<Found>,
}

impl Files {
    fn claude(&mut self, root: &Path) {
        for project in entries(root, root).filter(|entry| entry.metadata.is_dir()) {
            for file in entries(root, &project.path) {
                let id = file.name.strip_suffix(".jsonl").map(str::to_owned);
                // Those are of agents that a session has started itself.
                if let Some(id) = id.filter(|id| !id.starts_with("agent-")) {
                    self.add(root, id, &project.name, file);
                }
            }
        }
    }

    fn codex(&mut self, root: &Path, depth: usize) {
        self.codex_below(root, root, depth);
    }

    fn codex_below(&mut self, root: &Path, folder: &Path, depth: usize) {
        for entry in entries(root, folder) {
            if entry.metadata.is_dir() && depth > 0 {
                self.codex_below(root, &entry.path, depth - 1);
            } else if let Some(id) = codex_id(&entry.name) {
                self.add(root, id.to_owned(), "", entry);
            }
        }
    }

    fn cursor(&mut self, root: &Path) {
        let transcripts = "agent-transcripts";
        for project in entries(root, root) {
            let folder = project.path.join(transcripts);
            let Some(folder) = look(root, folder, transcripts.to_owned()) else { continue };
            for entry in entries(root, &folder.path) {
                if entry.metadata.is_dir() {
                    let name = format!("{}.jsonl", entry.name);
                    if let Some(file) = look(root, entry.path.join(&name), name) {
                        self.add(root, entry.name, &project.name, file);
                    }
                } else if let Some(id) = entry.name.strip_suffix(".jsonl") {
                    self.add(root, id.to_owned(), &project.name, entry);
                }
            }
        }
    }

    fn add(&mut self, root: &Path, id: String, project: &str, file: Entry) {
        if !file.metadata.is_file() || !is_id(&id) {
            return;
        }
        let modified = modified(&file.metadata);
        self.found.push(Found {
            agent: self.agent,
            id,
            path: file.path,
            project: project.to_owned(),
            size: file.metadata.len(),
            modified,
            created: file.metadata.created().map_or(modified, |created| created.min(modified)),
            root: root.to_owned(),
        });
    }
}

/// Returns the UUID in the name of one of Codex's files, or else all that the name says.
pub(crate) fn codex_id(name: &str) -> Option<&str> {
    let name = name.strip_suffix(".zst").unwrap_or(name);
    let stem = name.strip_suffix(".jsonl").filter(|stem| stem.starts_with("rollout-"))?;
    let uuid = stem.len().checked_sub(UUID_CHARS).and_then(|start| stem.get(start..));
    let is_uuid = |text: &&str| {
        text.bytes().enumerate().all(|(at, byte)| match at {
            8 | 13 | 18 | 23 => byte == b'-',
            _ => byte.is_ascii_hexdigit(),
        })
    };
    Some(uuid.filter(is_uuid).unwrap_or(stem))
}

struct Entry {
    name: String,
    path: PathBuf,
    metadata: Metadata,
}

/// Returns what is in a folder; nothing if it cannot be read.
fn entries<'a>(root: &'a Path, folder: &Path) -> impl Iterator<Item = Entry> + 'a {
    let entries = fs::read_dir(folder).ok().into_iter().flatten().flatten();
    entries.filter_map(move |entry| look(root, entry.path(), entry.file_name().into_string().ok()?))
}

/// Looks at a file or folder; a link counts only if it stays within the root.
fn look(root: &Path, path: PathBuf, name: String) -> Option<Entry> {
    let mut metadata = fs::symlink_metadata(&path).ok()?;
    if metadata.is_symlink() {
        metadata = fs::metadata(within(root, &path)?).ok()?;
    }
    Some(Entry { name, path, metadata })
}

fn modified(metadata: &Metadata) -> SystemTime {
    metadata.modified().unwrap_or(UNIX_EPOCH)
}
