//! Merges the files of an arriving Codex thread with the ones that are on this machine.
//!
//! A thread arrives with all its own files and, if it is a fork, with the files of its parents that
//! its history needs. The history of another thread on this machine is never changed.

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use nexus_contract::agents::AgentKind;

use super::arrival::{Older, check_unlocked, common_bytes, is_beginning};
use super::{HandoverError, at};
use crate::homes::Homes;
use crate::sessions::files::{self, Found};
use crate::sessions::lineage::{Lineage, by_rollout, reference};
use crate::sessions::source;

/// Milliseconds that sqlite3 waits for a running Codex to release its database.
const BUSY_MILLIS: u32 = 5_000;

/// An unpacked file of the archive.
#[derive(Debug)]
pub(super) struct Incoming {
    /// The file at its temporary path.
    pub(super) file: Found,
    /// Its destination.
    pub(super) place: PathBuf,
}

/// A change of the file from which Codex resumes a thread.
///
/// Codex records that file in its database and never looks for a newer one. Without this change,
/// a thread that was rewound on another machine would resume with the discarded turns.
#[derive(Debug)]
pub(super) struct Switch {
    database: PathBuf,
    thread: String,
    file: PathBuf,
}

/// Decides what happens to each file. Changes nothing.
pub(super) fn merge(
    homes: &Homes,
    session: &str,
    incoming: &[Incoming],
) -> Result<Older, HandoverError> {
    let here = files::segments(homes, AgentKind::Codex);
    let needed = needed_bytes(session, incoming, &here)?;
    let mut older = Older::default();
    for Incoming { file: new, place } in incoming {
        if new.id != session && !needed.contains_key(new.rollout()) {
            let name = place.file_name().unwrap_or_default();
            return Err(HandoverError::Damaged(format!("{name:?} is no file of this session")));
        }
        let Some(old) = here.iter().find(|old| old.rollout() == new.rollout()) else { continue };
        let common = common_bytes(&old.path, &new.path).map_err(at(&old.path))?;
        let is_enough = needed.get(new.rollout()).is_some_and(|bytes| common >= *bytes);
        let is_contained = is_beginning(&old.path, &new.path).map_err(at(&old.path))?;
        let is_own = new.id == session;
        if is_own && !is_contained {
            older.went_on.push(old.path.clone());
        }
        if is_enough && !(is_own && is_contained) {
            older.unchanged.push(place.clone());
            continue;
        }
        if !is_own && !is_contained {
            return Err(conflict(&old.id, "has a different history here"));
        }
        check_unlocked(homes, &old.id)?;
        if !is_contained {
            check_unreferenced(old, common, &here)?;
        }
        let copies = [old.path.clone(), source::other_name(&old.path)];
        older.superfluous.extend(copies.into_iter().filter(|it| it != place && it.exists()));
    }
    let is_arriving = |old: &Found| incoming.iter().any(|new| new.file.rollout() == old.rollout());
    for (thread, head) in heads(incoming) {
        let olds: Vec<_> = here.iter().filter(|old| old.id == thread).collect();
        let is_switched = olds.first().is_some_and(|old| old.segment != head.file.segment);
        if thread == session {
            for old in olds.into_iter().filter(|old| !is_arriving(old)) {
                older.went_on.push(old.path.clone());
                // It would be taken for the current file.
                if old.segment > head.file.segment {
                    check_unreferenced(old, 0, &here)?;
                    older.superfluous.push(old.path.clone());
                }
            }
        } else if let Some(old) = olds.first().filter(|old| old.segment < head.file.segment) {
            let new = incoming.iter().find(|new| new.file.rollout() == old.rollout());
            if !new.is_some_and(|new| is_beginning(&old.path, &new.file.path).unwrap_or(false)) {
                return Err(conflict(thread, "was rewound there and has other turns here"));
            }
            check_unlocked(homes, thread)?;
        } else {
            continue;
        }
        if is_switched {
            older.switches.extend(Switch::prepare(homes, thread, &head.place)?);
        }
    }
    Ok(older)
}

/// Returns the current file of each arriving thread.
fn heads(incoming: &[Incoming]) -> BTreeMap<&str, &Incoming> {
    let mut sorted: Vec<_> = incoming.iter().collect();
    sorted.sort_by_key(|new| &new.file.segment);
    sorted.into_iter().map(|new| (new.file.id.as_str(), new)).collect()
}

/// Returns how many bytes of each earlier file the history needs. Fails if one is missing.
fn needed_bytes(
    session: &str,
    incoming: &[Incoming],
    here: &[Found],
) -> Result<BTreeMap<String, u64>, HandoverError> {
    let head = heads(incoming).get(session).map(|head| &head.file);
    let head = head.ok_or_else(|| HandoverError::Damaged("it has no session".to_owned()))?;
    // An older nexus sends a fork without its parent, which may be here already.
    let all = here.iter().chain(incoming.iter().map(|new| &new.file)).cloned().collect();
    let bases = complete_lineage(head, &by_rollout(all))?.bases;
    Ok(bases.into_iter().map(|base| (base.file.rollout().to_owned(), base.bytes)).collect())
}

/// Resolves the history of a thread, and fails unless all its bytes exist.
pub(super) fn complete_lineage(
    head: &Found,
    all: &BTreeMap<String, Found>,
) -> Result<Lineage, HandoverError> {
    let incomplete = |rollout: &str| HandoverError::Lineage {
        session: head.id.clone(),
        rollout: rollout.to_owned(),
    };
    let lineage = Lineage::resolve(head, |id| all.get(id).cloned()).map_err(at(&head.path))?;
    if let Some(rollout) = &lineage.missing {
        return Err(incomplete(rollout));
    }
    for base in lineage.bases.iter().filter(|base| files::is_packed(&base.file.path)) {
        let count =
            |file: Box<dyn io::BufRead>| io::copy(&mut file.take(base.bytes), &mut io::sink());
        if source::open_all(&base.file.path).and_then(count).ok() != Some(base.bytes) {
            return Err(incomplete(base.file.rollout()));
        }
    }
    Ok(lineage)
}

/// Fails if a fork on this machine needs more of a file than the bytes that will remain.
fn check_unreferenced(file: &Found, remaining: u64, here: &[Found]) -> Result<(), HandoverError> {
    let needs_it = |other: &&Found| {
        let base = reference(&other.path).ok().flatten();
        base.is_some_and(|base| base.rollout == file.rollout() && base.bytes > remaining)
    };
    match here.iter().filter(|other| other.id != file.id).find(needs_it) {
        Some(fork) => Err(conflict(&fork.id, "is a fork of turns that the move would replace")),
        None => Ok(()),
    }
}

fn conflict(thread: &str, why: &'static str) -> HandoverError {
    HandoverError::Conflict { thread: thread.to_owned(), why }
}

impl Switch {
    /// Checks that the switch is possible; `None` if Codex has no database here.
    fn prepare(homes: &Homes, thread: &str, file: &Path) -> Result<Option<Self>, HandoverError> {
        let folder = std::env::var_os("CODEX_SQLITE_HOME").filter(|folder| !folder.is_empty());
        let folder = folder.map_or_else(|| homes.codex.clone(), PathBuf::from);
        let version = |path: &Path| -> Option<u32> {
            path.file_name()?
                .to_str()?
                .strip_prefix("state_")?
                .strip_suffix(".sqlite")?
                .parse()
                .ok()
        };
        let all = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path());
        let Some((_, database)) = all.filter_map(|it| Some((version(&it)?, it))).max() else {
            return Ok(None);
        };
        // Codex records the unpacked name.
        let file = if files::is_packed(file) { source::other_name(file) } else { file.to_owned() };
        let switch = Self { database, thread: thread.to_owned(), file };
        switch.update("ROLLBACK")?;
        Ok(Some(switch))
    }

    /// Makes Codex resume from the new file.
    pub(super) fn apply(&self) -> Result<(), HandoverError> {
        self.update("COMMIT")
    }

    fn update(&self, end: &str) -> Result<(), HandoverError> {
        let quoted = |text: &str| format!("'{}'", text.replace('\'', "''"));
        let (file, thread) = (quoted(&self.file.to_string_lossy()), quoted(&self.thread));
        let sql = format!(
            "PRAGMA busy_timeout = {BUSY_MILLIS}; BEGIN IMMEDIATE; \
             UPDATE threads SET rollout_path = {file} WHERE id = {thread}; {end};"
        );
        let mut sqlite = Command::new("sqlite3");
        sqlite.args(["-batch", "-bail", "-init", "/dev/null"]).arg(&self.database).arg(sql);
        let why = match sqlite.stdin(Stdio::null()).output() {
            Ok(output) if output.status.success() => return Ok(()),
            Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            Err(error) => format!("cannot run sqlite3: {error}"),
        };
        Err(HandoverError::Switch { thread: self.thread.clone(), why })
    }
}
