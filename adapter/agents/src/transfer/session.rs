//! Collects the files of a session for an archive.

use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use nexus_contract::agents::AgentKind;
use nexus_vendors::sessions::files::{is_compressed, is_id};

use super::{MoveError, at, rules};
use crate::sessions::{Origin, Sessions};

/// Prefix of the session's files in an archive.
pub(super) const FOLDER: &str = "session/";
/// Block size for finding the end of the last line.
const BLOCK_BYTES: u64 = 64 * 1024;

/// A file for an archive.
#[derive(Debug)]
pub(crate) struct Part {
    /// The name in the archive.
    pub(crate) name: String,
    pub(crate) path: PathBuf,
    /// The number of bytes to pack. The file may grow meanwhile.
    pub(crate) bytes: u64,
    /// The modification time, in seconds since 1970.
    pub(crate) modified: u64,
}

impl Part {
    /// Describes a file at its current size.
    pub(super) fn whole(path: &Path, name: impl Into<String>) -> Result<Self, MoveError> {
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
) -> Result<(Origin, Vec<Part>), MoveError> {
    let homes = sessions.homes();
    let (transfer, home) = rules(homes, agent)?;
    let Some(origin) = sessions.origin(agent, id) else {
        let home = home.join(homes.vendor(agent).info().sessions_folder);
        return Err(match is_id(id).then(|| link(&home, id, 3)).flatten() {
            Some(link) => MoveError::Link { link, home },
            None => MoveError::Session { agent, id: id.to_owned() },
        });
    };
    let files = transfer.files(home, id, &origin.file)?.into_iter();
    let parts = files.map(|(name, path)| part(&path, format!("{FOLDER}{name}")));
    Ok((origin, parts.collect::<Result<_, _>>()?))
}

/// Describes a file for the archive, without an unfinished last line.
fn part(path: &Path, name: String) -> Result<Part, MoveError> {
    let mut part = Part::whole(path, name)?;
    if !is_compressed(path) && path.extension().is_some_and(|extension| extension == "jsonl") {
        part.bytes = whole_lines(path, part.bytes).map_err(at(path))?;
    }
    Ok(part)
}

/// Returns the length of a file up to the end of its last complete line.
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

/// Finds a symbolic link that hides a session. Links out of the agent's folder are not followed.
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
