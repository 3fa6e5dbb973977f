//! Snapshots of an agent's session, as commits in a replica.
//!
//! A snapshot has `manifest.json`, and each of the session's files in chunks. Transcripts only
//! grow, so a snapshot keeps the chunks of the previous one, which is its parent, and adds the new
//! bytes. Nothing else is read, stored or sent. Sessions are found and placed by
//! [`crate::transfer`], under the same rules as in a move. Of a session that cannot be moved, a
//! snapshot has only a summary.

mod chunks;
mod summary;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use nexus_contract::agents::AgentKind;
use nexus_git::{Entries, Entry, Git, GitError, quoted, scratch_folder};
use nexus_ids::CommitId;
use nexus_vendors::Homes;
use serde::{Deserialize, Serialize};
pub use summary::summarize;

use super::Replica;
use crate::sessions::Sessions;
use crate::transfer::{self, MoveError, Part, Placed, StagedPath, at, damaged};

const MANIFEST: &str = "manifest.json";
/// Size limit of a manifest, which lists up to 20,000 files.
const MANIFEST_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// The table of contents of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The session's agent.
    pub agent: AgentKind,
    /// The session's id.
    pub session: String,
    /// The files, by their names in a session archive.
    files: BTreeMap<String, FileState>,
    /// The end of the transcript, if the session cannot be moved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    summary: Option<String>,
}

/// The facts that tell whether a file has changed, without reading all of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct FileState {
    bytes: u64,
    /// The modification time, in seconds since 1970.
    modified: u64,
    /// The hash of the last bytes.
    tail: String,
}

impl Manifest {
    /// Reads the manifest of a snapshot.
    ///
    /// # Errors
    /// If the replica lacks the commit, or it is no snapshot.
    pub fn read(replica: &Replica, commit: &CommitId) -> Result<Self, MoveError> {
        let text = replica.read_file(commit, MANIFEST, MANIFEST_BYTES_MAX)?;
        serde_json::from_slice(&text.ok_or_else(|| damaged("it has no manifest"))?).map_err(damaged)
    }

    /// Returns the sessions that the session was forked from, whose files are included.
    #[must_use]
    pub fn parents(&self) -> BTreeSet<String> {
        transfer::parents(self.agent, &self.session, self.files.keys())
    }
}

impl FileState {
    /// Returns whether a file still starts with the bytes that were stored.
    fn is_start_of(&self, part: &Part) -> Result<bool, MoveError> {
        let is_transcript = part.path.extension().is_some_and(|extension| extension == "jsonl");
        let is_possible = match is_transcript {
            true => part.bytes >= self.bytes,
            false => (part.bytes, part.modified) == (self.bytes, self.modified),
        };
        Ok(is_possible && chunks::tail_hash(&part.path, self.bytes)? == self.tail)
    }
}

/// Stores a session in the replica, and returns the commit: `previous` if nothing has changed.
///
/// `previous` is ignored if the replica lacks it, or if it has another session.
///
/// # Errors
/// If there is no such session, it can be neither moved nor summarized, or git or a read fails.
pub fn snapshot(
    replica: &Replica,
    sessions: &Sessions,
    (agent, id): (AgentKind, &str),
    previous: Option<&CommitId>,
) -> Result<CommitId, MoveError> {
    let (parts, summary) = match transfer::session_parts(sessions, agent, id) {
        Err(error @ MoveError::Agent(_)) => {
            (Vec::new(), Some(summarize(sessions, agent, id).ok_or(error)?))
        }
        parts => (parts?, None),
    };
    let previous = previous
        .and_then(|commit| Some((commit, Manifest::read(replica, commit).ok()?)))
        .filter(|(_, old)| old.agent == agent && old.session == id);
    let scratch = scratch_folder()?;
    let mut manifest = Manifest { agent, session: id.to_owned(), files: BTreeMap::new(), summary };
    let mut kept = Vec::new();
    let mut new = vec![MANIFEST.to_owned()];
    for part in &parts {
        let stored = match previous.as_ref().and_then(|(_, old)| old.files.get(&part.name)) {
            Some(old) if old.is_start_of(part)? => Some(old),
            Some(_) | None => None,
        };
        kept.extend(stored.map(|_| part.name.as_str()));
        let state = match stored.filter(|old| old.bytes == part.bytes) {
            Some(same) => same.clone(),
            None => {
                // Hashed first, so that the next snapshot notices a rewrite during the copy.
                let tail = chunks::tail_hash(&part.path, part.bytes)?;
                new.extend(chunks::split(part, stored.map_or(0, |old| old.bytes), scratch.path())?);
                FileState { bytes: part.bytes, modified: part.modified, tail }
            }
        };
        manifest.files.insert(part.name.clone(), state);
    }
    if let Some((commit, _)) = previous.as_ref().filter(|(_, old)| *old == manifest) {
        return Ok((*commit).to_owned());
    }
    let file = scratch.path().join(MANIFEST);
    fs::write(&file, serde_json::to_vec(&manifest).map_err(damaged)?).map_err(at(&file))?;
    let git = replica.git();
    let parent = previous.as_ref().map(|(commit, _)| *commit);
    let old = parent.map(|parent| git.tree(parent)).transpose()?.unwrap_or_default();
    let mut entries = write_blobs(&git, scratch.path(), &new)?;
    for name in kept {
        entries.extend(chunks::of_file(&old, name).map(|(path, it)| (path.clone(), it.clone())));
    }
    let newest = manifest.files.values().map(|file| file.modified).max();
    let newest = newest.or_else(|| {
        Some(sessions.changed(agent, id)?.1.duration_since(UNIX_EPOCH).ok()?.as_secs())
    });
    Ok(write_commit(&git, &entries, parent, newest.unwrap_or_default())?)
}

/// Puts a snapshot's session where its agent finds it when it runs in `folder`.
///
/// Local files of the session that have diverged are copied to `aside`.
///
/// # Errors
/// If the snapshot is missing or damaged, or an agent has the session open on this machine.
pub fn restore(
    replica: &Replica,
    sessions: &Sessions,
    commit: &CommitId,
    folder: &Path,
    aside: &Path,
) -> Result<Placed, MoveError> {
    let manifest = Manifest::read(replica, commit)?;
    let git = replica.git();
    let entries = git.tree(commit)?;
    let sizes = manifest.files.iter().map(|(name, file)| (name.clone(), file.bytes)).collect();
    let unpack = |staged: StagedPath<'_>| {
        let mut files = manifest.files.iter();
        files.try_for_each(|(name, it)| chunks::join(&git, &entries, name, it.bytes, &staged(name)))
    };
    let session = (manifest.agent, manifest.session.as_str());
    let placed = transfer::place_session(session, sizes, unpack, sessions.homes(), folder, aside)?;
    sessions.forget_file(placed.agent, &placed.session);
    Ok(placed)
}

/// Like [`summarize`], for the session in a snapshot. No agent's folder is changed.
///
/// # Errors
/// If the snapshot is missing or damaged.
pub fn summarize_snapshot(
    replica: &Replica,
    commit: &CommitId,
) -> Result<Option<String>, MoveError> {
    if let Some(summary) = Manifest::read(replica, commit)?.summary {
        return Ok(Some(summary));
    }
    let home = scratch_folder()?;
    let sessions = Sessions::new(Homes::find(home.path(), |_| None));
    let placed = restore(replica, &sessions, commit, home.path(), &home.path().join("aside"))?;
    Ok(summarize(&sessions, placed.agent, &placed.session))
}

/// Stores the files with these names in `folder`, and returns them as entries of a tree.
fn write_blobs(git: &Git, folder: &Path, names: &[String]) -> Result<Entries, GitError> {
    let line = |name: &String| format!("{}\n", quoted(&folder.join(name)));
    let paths: String = names.iter().map(line).collect();
    let arguments = ["hash-object", "-w", "--no-filters", "--stdin-paths"];
    let ids = git.run_with_input(&arguments, paths.as_bytes())?;
    let ids = String::from_utf8_lossy(&ids);
    let entries = ids.lines().map(|id| Entry { mode: "100644".to_owned(), id: id.to_owned() });
    Ok(names.iter().map(PathBuf::from).zip(entries).collect())
}

/// Commits a tree. git walks history by date, so an old date would slow down every transfer.
fn write_commit(
    git: &Git,
    entries: &Entries,
    parent: Option<&CommitId>,
    seconds: u64,
) -> Result<CommitId, GitError> {
    let line = |(path, entry): (&PathBuf, &Entry)| {
        format!("{} {}\t{}\n", entry.mode, entry.id, path.display())
    };
    let list: String = entries.iter().map(line).collect();
    let (git, _) = git.with_index(None)?;
    git.run_with_input(&["update-index", "--index-info"], list.as_bytes())?;
    let tree = git.text(&["write-tree"])?;
    let mut arguments = vec!["commit-tree", "-m", "Session", tree.as_str()];
    arguments.extend(parent.into_iter().flat_map(|parent| ["-p", parent]));
    git.env("GIT_COMMITTER_DATE", format!("@{seconds} +0000")).text(&arguments).map(CommitId)
}
