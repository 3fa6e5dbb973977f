//! The files of a session that go along.

use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use nexus_contract::agents::AgentKind;

use super::rollouts::complete_lineage;
use super::{FIRST_FORMAT, FORMAT, HandoverError, at};
use crate::sessions::codex::file_ids;
use crate::sessions::files::{self, is_id, is_packed};
use crate::sessions::lineage::by_rollout;
use crate::sessions::{Origin, Sessions};

/// What the names of a session's files begin with in a parcel.
pub(super) const FOLDER: &str = "session/";
/// How deep the files beside a session lie at most, and how many there are.
const DEPTH_MAX: usize = 8;
const FILES_MAX: usize = 20_000;
/// How much is read at once to find the end of a line.
const BLOCK_BYTES: u64 = 64 * 1024;

/// A file for a parcel.
#[derive(Debug)]
pub(super) struct Part {
    /// Its name in the parcel.
    pub(super) name: String,
    pub(super) path: PathBuf,
    /// How much of it goes along: it may grow meanwhile.
    pub(super) bytes: u64,
    /// When it was last written, in seconds since 1970.
    pub(super) modified: u64,
}

impl Part {
    /// A file as long as it is now.
    pub(super) fn whole(path: &Path, name: impl Into<String>) -> Result<Self, HandoverError> {
        let metadata = fs::metadata(path).map_err(at(path))?;
        let modified = metadata.modified().map_err(at(path))?;
        Ok(Self {
            name: name.into(),
            path: path.to_owned(),
            bytes: metadata.len(),
            modified: modified.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs(),
        })
    }
}

/// Finds a session with all its files.
pub(super) fn find(
    sessions: &Sessions,
    agent: AgentKind,
    id: &str,
) -> Result<(Origin, Vec<Part>), HandoverError> {
    if agent == AgentKind::Cursor {
        return Err(HandoverError::Agent(agent));
    }
    let homes = sessions.homes();
    let Some(origin) = sessions.origin(agent, id) else {
        let home = match agent {
            AgentKind::Codex => homes.codex.join("sessions"),
            AgentKind::Claude | AgentKind::Cursor => homes.claude.join("projects"),
        };
        return Err(match is_id(id).then(|| link(&home, id, 3)).flatten() {
            Some(link) => HandoverError::Link { link, home },
            None => HandoverError::Session { agent, id: id.to_owned() },
        });
    };
    let mut parts = Vec::new();
    if agent == AgentKind::Claude {
        add(&mut parts, &origin.file, format!("{FOLDER}{id}.jsonl"))?;
        beside(&mut parts, &origin.file.with_extension(""), &format!("{FOLDER}{id}"), DEPTH_MAX)?;
    } else {
        let all = files::segments(homes, agent);
        let mut own: Vec<_> = all.iter().filter(|file| file.id == id).cloned().collect();
        let head =
            own.first().ok_or_else(|| HandoverError::Session { agent, id: id.to_owned() })?;
        let bases = complete_lineage(head, &by_rollout(all))?.bases;
        own.extend(bases.into_iter().map(|base| base.file).filter(|file| file.id != id));
        for file in own {
            let name = file.path.strip_prefix(&homes.codex).ok().and_then(Path::to_str);
            add(&mut parts, &file.path, format!("{FOLDER}{}", name.unwrap_or_default()))?;
        }
    }
    Ok((origin, parts))
}

/// Returns the oldest archive format that can hold these files.
pub(super) fn format(agent: AgentKind, parts: &[Part]) -> u32 {
    let is_segment = |part: &Part| codex_ids(&part.name).is_some_and(|(_, it)| !it.is_empty());
    let has_lineage =
        agent == AgentKind::Codex && (parts.len() > 1 || parts.iter().any(is_segment));
    if has_lineage { FORMAT } else { FIRST_FORMAT }
}

/// Returns the thread and the segment of a Codex file, by its name in an archive.
pub(super) fn codex_ids(name: &str) -> Option<(&str, &str)> {
    file_ids(name.rsplit('/').next()?)
}

fn add(parts: &mut Vec<Part>, path: &Path, name: String) -> Result<(), HandoverError> {
    let mut part = Part::whole(path, name)?;
    if !is_packed(path) && path.extension().is_some_and(|extension| extension == "jsonl") {
        part.bytes = whole_lines(path, part.bytes).map_err(at(path))?;
    }
    parts.push(part);
    Ok(())
}

/// Adds the files in a folder; links are none.
fn beside(
    parts: &mut Vec<Part>,
    folder: &Path,
    name: &str,
    depth: usize,
) -> Result<(), HandoverError> {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let (path, kind) = (entry.path(), entry.file_type().map_err(at(folder))?);
        let Ok(file) = entry.file_name().into_string() else { continue };
        let name = format!("{name}/{file}");
        if kind.is_dir() && depth > 0 {
            beside(parts, &path, &name, depth - 1)?;
        } else if kind.is_file() && parts.len() < FILES_MAX {
            add(parts, &path, name)?;
        }
    }
    Ok(())
}

/// Returns how long a file is up to the end of its last whole line: the next one may be half.
fn whole_lines(path: &Path, mut end: u64) -> io::Result<u64> {
    let mut file = File::open(path)?;
    while end > 0 {
        let start = end.saturating_sub(BLOCK_BYTES);
        file.seek(SeekFrom::Start(start))?;
        let mut block = Vec::new();
        BufReader::new(&file).take(end - start).read_to_end(&mut block)?;
        if let Some(at) = block.iter().rposition(|byte| *byte == b'\n') {
            return Ok(start + at as u64 + 1);
        }
        end = start;
    }
    Ok(0)
}

/// Looks for a link that hides a session: such a one is not followed out of the program's folder.
fn link(folder: &Path, id: &str, depth: usize) -> Option<PathBuf> {
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
    let has_id = |entry: &fs::DirEntry| entry.file_name().to_string_lossy().contains(id);
    entries(folder).find_map(|entry| {
        let path = entry.path();
        if path.is_symlink() {
            return (has_id(&entry) || entries(&path).any(|below| has_id(&below))).then_some(path);
        }
        (depth > 0 && path.is_dir()).then(|| link(&path, id, depth - 1)).flatten()
    })
}
