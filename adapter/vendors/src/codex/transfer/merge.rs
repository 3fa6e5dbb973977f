//! Merges the files of an arriving Codex thread with the ones that are on this machine.
//!
//! A thread arrives with all its own files and, if it is a fork, with the files of its parents that
//! its history needs. The history of another thread on this machine is never changed.

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::check_unlocked;
use crate::codex::sessions::{history_base, list};
use crate::sessions::files::{self, SessionFile};
use crate::sessions::lineage::{Lineage, by_file_id};
use crate::sessions::source;
use crate::transfer::{IndexUpdate, Merge, TransferError, at, common_bytes, is_prefix};

/// Milliseconds that sqlite3 waits for a running Codex to release its database.
const BUSY_MILLIS: u32 = 5_000;

/// An unpacked file of the archive.
#[derive(Debug)]
pub(super) struct Arriving {
    /// The file at its temporary path.
    pub(super) file: SessionFile,
    /// Its destination.
    pub(super) target: PathBuf,
}

/// A change of the file from which Codex resumes a thread.
///
/// Codex records that file in its database and never looks for a newer one. Without this change,
/// a thread that was rewound on another machine would resume with the discarded turns. Codex has no
/// call for this, and the case is too rare to link `SQLite`, so nexus runs the `sqlite3` program.
#[derive(Debug)]
struct Switch {
    database: PathBuf,
    thread: String,
    file: PathBuf,
}

/// Decides what happens to each file. Changes nothing.
pub(super) fn plan(
    home: &Path,
    session: &str,
    incoming: &[Arriving],
) -> Result<Merge, TransferError> {
    let here = files::sorted(list(home, None));
    let needed = needed_bytes(session, incoming, &here)?;
    let mut merge = Merge::default();
    for Arriving { file: new, target } in incoming {
        if new.id != session && !needed.contains_key(new.file_id()) {
            let name = target.file_name().unwrap_or_default();
            return Err(TransferError::Damaged(format!(
                "{name:?} does not belong to this session"
            )));
        }
        let Some(old) = here.iter().find(|old| old.file_id() == new.file_id()) else { continue };
        let common = common_bytes(&old.path, &new.path).map_err(at(&old.path))?;
        let is_enough = needed.get(new.file_id()).is_some_and(|bytes| common >= *bytes);
        let is_contained = is_prefix(&old.path, &new.path).map_err(at(&old.path))?;
        let is_own = new.id == session;
        if is_own && !is_contained {
            merge.diverged.push(old.path.clone());
        }
        if is_enough && !(is_own && is_contained) {
            merge.unchanged.push(target.clone());
            continue;
        }
        if !is_own && !is_contained {
            return Err(conflict(&old.id, "has a different history"));
        }
        check_unlocked(home, &old.id)?;
        if !is_contained {
            check_unreferenced(old, common, &here)?;
        }
        let copies = [old.path.clone(), source::other_name(&old.path)];
        merge.superfluous.extend(copies.into_iter().filter(|it| it != target && it.exists()));
    }
    let is_arriving =
        |old: &SessionFile| incoming.iter().any(|new| new.file.file_id() == old.file_id());
    for (thread, head) in heads(incoming) {
        let olds: Vec<_> = here.iter().filter(|old| old.id == thread).collect();
        let is_switched = olds.first().is_some_and(|old| old.segment != head.file.segment);
        if thread == session {
            for old in olds.into_iter().filter(|old| !is_arriving(old)) {
                merge.diverged.push(old.path.clone());
                // It would be taken for the current file.
                if old.segment > head.file.segment {
                    check_unreferenced(old, 0, &here)?;
                    merge.superfluous.push(old.path.clone());
                }
            }
        } else if let Some(old) = olds.first().filter(|old| old.segment < head.file.segment) {
            let new = incoming.iter().find(|new| new.file.file_id() == old.file_id());
            if !new.is_some_and(|new| is_prefix(&old.path, &new.file.path).unwrap_or(false)) {
                return Err(conflict(
                    thread,
                    "was rewound on the source machine, and has different turns",
                ));
            }
            check_unlocked(home, thread)?;
        } else {
            continue;
        }
        if is_switched && let Some(switch) = Switch::prepare(home, thread, &head.target)? {
            merge.updates.push(Box::new(switch));
        }
    }
    Ok(merge)
}

/// Returns the current file of each arriving thread.
fn heads(incoming: &[Arriving]) -> BTreeMap<&str, &Arriving> {
    let mut sorted: Vec<_> = incoming.iter().collect();
    sorted.sort_by_key(|new| &new.file.segment);
    sorted.into_iter().map(|new| (new.file.id.as_str(), new)).collect()
}

/// Returns how many bytes of each earlier file the history needs. Fails if one is missing.
fn needed_bytes(
    session: &str,
    incoming: &[Arriving],
    here: &[SessionFile],
) -> Result<BTreeMap<String, u64>, TransferError> {
    let head = heads(incoming).get(session).map(|head| &head.file);
    let head = head.ok_or_else(|| TransferError::Damaged("it has no session file".to_owned()))?;
    // An older nexus sends a fork without its parent, which may be here already.
    let all = here.iter().chain(incoming.iter().map(|new| &new.file)).cloned().collect();
    let bases = complete_lineage(head, &by_file_id(all))?.bases;
    Ok(bases.into_iter().map(|base| (base.file.file_id().to_owned(), base.bytes)).collect())
}

/// Resolves the history of a thread, and fails unless all its bytes exist.
pub(super) fn complete_lineage(
    head: &SessionFile,
    all: &BTreeMap<String, SessionFile>,
) -> Result<Lineage, TransferError> {
    let incomplete = |rollout: &str| {
        TransferError::Incomplete(format!(
            "the history of session {} is incomplete: Codex's file of rollout {rollout} is \
             missing or cut off. Restore it, and upgrade nexus on the machine that has the session",
            head.id
        ))
    };
    let lineage = Lineage::resolve(head, |id| all.get(id).cloned()).map_err(at(&head.path))?;
    if let Some(rollout) = &lineage.missing {
        return Err(incomplete(rollout));
    }
    for base in lineage.bases.iter().filter(|base| files::is_compressed(&base.file.path)) {
        let count =
            |file: Box<dyn io::BufRead>| io::copy(&mut file.take(base.bytes), &mut io::sink());
        if source::open_all(&base.file.path, None).and_then(count).ok() != Some(base.bytes) {
            return Err(incomplete(base.file.file_id()));
        }
    }
    Ok(lineage)
}

/// Fails if a fork on this machine needs more of a file than the bytes that will remain.
fn check_unreferenced(
    file: &SessionFile,
    remaining: u64,
    here: &[SessionFile],
) -> Result<(), TransferError> {
    let needs_it = |other: &&SessionFile| {
        let base = history_base(other).ok().flatten();
        base.is_some_and(|base| base.file_id == file.file_id() && base.bytes > remaining)
    };
    match here.iter().filter(|other| other.id != file.id).find(needs_it) {
        Some(fork) => Err(conflict(&fork.id, "is a fork of turns that the move would replace")),
        None => Ok(()),
    }
}

fn conflict(thread: &str, why: &'static str) -> TransferError {
    TransferError::Conflict(format!(
        "Codex session {thread} on the target machine {why}: move that session here or delete it \
         there with `codex delete {thread}`, then try again"
    ))
}

impl Switch {
    /// Checks that the switch is possible; `None` if Codex has no database here.
    fn prepare(home: &Path, thread: &str, file: &Path) -> Result<Option<Self>, TransferError> {
        let folder = std::env::var_os("CODEX_SQLITE_HOME").filter(|folder| !folder.is_empty());
        let folder = folder.map_or_else(|| home.to_owned(), PathBuf::from);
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
        let file =
            if files::is_compressed(file) { source::other_name(file) } else { file.to_owned() };
        let switch = Self { database, thread: thread.to_owned(), file };
        switch.update("ROLLBACK")?;
        Ok(Some(switch))
    }

    fn update(&self, end: &str) -> Result<(), TransferError> {
        let quoted = |text: &str| format!("'{}'", text.replace('\'', "''"));
        let file = quoted(&self.file.to_string_lossy());
        let thread = quoted(&self.thread);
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
        Err(TransferError::Conflict(format!(
            "Codex would resume session {0} from its old copy on the target machine ({why}): \
             install sqlite3 there, or delete that copy with `codex delete {0}`",
            self.thread
        )))
    }
}

impl IndexUpdate for Switch {
    fn apply(&self) -> Result<(), TransferError> {
        self.update("COMMIT")
    }
}
