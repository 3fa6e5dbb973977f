//! Safe edits to the user's files.
//!
//! Users keep these files in repositories, comment them, and edit them while nexus is installed. So
//! a file is replaced atomically, a symbolic link stays a link, a read-only file is left alone, and
//! one backup beside the file holds its content from before nexus. Uninstalling restores the backup
//! byte for byte if the file has not been edited since. Otherwise it removes the entries of nexus,
//! restores the replaced entries from the backup, and keeps everything else.

use std::fs::Permissions;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::compare::is_same;
use super::servers::{self, Server};
use super::{InstallError, Step, toml_edit};

/// Suffix of the backup's file name.
const BACKUP_SUFFIX: &str = ".before-nexus";
/// Some editors begin a file with this; parsers do not expect it.
const BYTE_ORDER_MARK: char = '\u{feff}';

/// The entries that a removal covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The entries that nexus installed.
    Ours,
    /// Those, and the entries that nexus replaces. Empty containers are removed too, so that two
    /// files which differ only in such entries become equal.
    AllOfNexus,
}

/// A problem in a file, with its position.
#[derive(Debug)]
pub(crate) struct EditError {
    at: Option<(usize, usize)>,
    what: String,
    /// The fix, worded so that `and try again` can follow.
    fix: String,
}

impl EditError {
    pub(crate) fn new(what: impl Into<String>) -> Self {
        Self { at: None, what: what.into(), fix: "fix it".to_owned() }
    }

    /// Returns an error at a line and a column.
    pub(crate) fn at(at: Option<(usize, usize)>, what: impl Into<String>) -> Self {
        Self { at, ..Self::new(what) }
    }

    /// Returns an error for a valid file that only the user can edit.
    pub(crate) fn manual_fix(what: impl Into<String>, fix: impl Into<String>) -> Self {
        Self { at: None, what: what.into(), fix: fix.into() }
    }

    fn of(self, path: &Path) -> InstallError {
        let Self { at, what, fix } = self;
        InstallError::Broken { path: path.to_owned(), at, what, fix }
    }
}

/// The entries of nexus in one kind of file. Other content never changes, including white space.
pub(crate) trait Entries {
    /// Returns the text with the entries of nexus, and without those that they replace.
    fn put(&self, text: &str) -> Result<String, EditError>;

    /// Returns the text without the entries in `scope`.
    fn remove_entries(&self, text: &str, scope: Scope) -> Result<String, EditError>;

    /// Returns the text with the entries of nexus and n2n-nexus that only `old` has.
    fn restore_entries(&self, text: &str, old: &str) -> Result<String, EditError>;
}

/// Two kinds of entries in one file, which has only one backup.
pub(crate) struct Combined<'a>(pub(crate) &'a dyn Entries, pub(crate) &'a dyn Entries);

impl Entries for Combined<'_> {
    fn put(&self, text: &str) -> Result<String, EditError> {
        self.1.put(&self.0.put(text)?)
    }

    fn remove_entries(&self, text: &str, scope: Scope) -> Result<String, EditError> {
        self.1.remove_entries(&self.0.remove_entries(text, scope)?, scope)
    }

    fn restore_entries(&self, text: &str, old: &str) -> Result<String, EditError> {
        self.1.restore_entries(&self.0.restore_entries(text, old)?, old)
    }
}

/// The result of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The step was applied.
    Done,
    /// A file is read-only, so the user has to apply the step.
    ReadOnly,
}

/// The change to a file's backup.
#[derive(Debug, PartialEq, Eq)]
enum BackupChange {
    Leave,
    Write(Vec<u8>),
    Remove,
}

/// A planned change to a file.
pub(crate) struct Change {
    path: PathBuf,
    before: Option<Vec<u8>>,
    after: Option<Vec<u8>>,
    backup: BackupChange,
}

impl std::fmt::Debug for Change {
    /// Prints only the path: settings contain secrets.
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "Change({})", self.path.display())
    }
}

/// Plans adding entries to a file, which need not exist. `None` if the file has them already.
pub(crate) fn put(path: &Path, entries: &dyn Entries) -> Result<Option<Change>, InstallError> {
    let before = read(path)?;
    let (mark, text) = decode(path, before.as_deref().unwrap_or_default())?;
    let after = entries.put(text).map_err(|error| error.of(path))?;
    if after == text {
        return Ok(None);
    }
    let backup = match &before {
        Some(before) => backup(path, entries, text)?.map_or(BackupChange::Leave, |backup| {
            // Keeps the original bytes if the text is unchanged.
            BackupChange::Write(if backup == text {
                before.clone()
            } else {
                [mark, &backup].concat().into()
            })
        }),
        None => BackupChange::Remove,
    };
    let after = Some(format!("{mark}{after}").into_bytes());
    Ok(Some(Change { path: path.to_owned(), before, after, backup }))
}

/// Returns the new content of the backup, if it has to change: the user's own settings, and every
/// entry that nexus has replaced.
fn backup(path: &Path, entries: &dyn Entries, text: &str) -> Result<Option<String>, InstallError> {
    let rest = entries.remove_entries(text, Scope::Ours).map_err(|error| error.of(path))?;
    let older = read_text(&beside(path, BACKUP_SUFFIX)).ok().flatten();
    if rest == text {
        let whole = older.and_then(|older| entries.restore_entries(text, &older).ok());
        return Ok(Some(whole.unwrap_or(rest)));
    }
    // A file with our entries is not the user's original, so an existing backup is kept.
    let Some(older) = older else {
        let bare =
            entries.remove_entries(&rest, Scope::AllOfNexus).map_err(|error| error.of(path))?;
        return Ok((!is_same(&bare, &rest)).then_some(rest));
    };
    Ok(entries.restore_entries(&older, &rest).ok().filter(|whole| *whole != older))
}

/// The plan for a file when nexus is uninstalled.
#[derive(Debug, Default)]
pub(crate) struct Removal {
    pub(crate) change: Option<Change>,
    pub(crate) restoration: Restoration,
    /// The backup, if its entries cannot be restored automatically.
    pub(crate) kept_backup: Option<PathBuf>,
}

/// The state of a file after uninstalling.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Restoration {
    /// The original, byte for byte.
    AsBefore,
    /// The current content, with the replaced entries restored.
    Restored,
    /// The current content, without the entries of nexus.
    #[default]
    Stripped,
}

/// Plans removing entries from a file, or restoring its backup.
pub(crate) fn remove_entries(path: &Path, entries: &dyn Entries) -> Result<Removal, InstallError> {
    let Some(before) = read(path)? else { return Ok(Removal::default()) };
    let (mark, text) = decode(path, &before)?;
    let rest = entries.remove_entries(text, Scope::Ours).map_err(|error| error.of(path))?;
    let is_changed = rest != text;
    let whole = |text: &str| Some(format!("{mark}{text}").into_bytes());
    let change = |after, backup| Change {
        path: path.to_owned(),
        before: Some(before.clone()),
        after,
        backup,
    };
    let backup = beside(path, BACKUP_SUFFIX);
    let Some(old) = read(&backup)? else {
        // Without a backup, nexus created the file. A symbolic link still belongs to the user.
        let is_left = !is_same(&rest, "{}") || path.is_symlink();
        let after = if is_left { whole(&rest) } else { None };
        let change = is_changed.then(|| change(after, BackupChange::Leave));
        return Ok(Removal { change, ..Removal::default() });
    };
    let restored = decode(&backup, &old).ok().and_then(|(_, old)| restore(entries, &rest, old));
    let (restoration, after, kept_backup) = match restored {
        Some((Restoration::AsBefore, _)) => (Restoration::AsBefore, Some(old), None),
        Some((restoration, restored)) => (restoration, whole(&restored), None),
        // An unreadable backup was edited by the user, who may still want it.
        None => (Restoration::Stripped, whole(&rest), Some(backup)),
    };
    let change = match &kept_backup {
        Some(_) => is_changed.then(|| change(after, BackupChange::Leave)),
        None => Some(change(after, BackupChange::Remove)),
    };
    Ok(Removal { change, restoration, kept_backup })
}

/// Restores the replaced entries from the backup `old`; `None` if the two cannot be merged.
fn restore(entries: &dyn Entries, text: &str, old: &str) -> Option<(Restoration, String)> {
    let bare = |text: &str| entries.remove_entries(text, Scope::AllOfNexus).ok();
    let restored = entries.restore_entries(text, old).ok()?;
    // The user may have added entries of nexus that the backup lacks.
    let has_all = is_same(&entries.restore_entries(old, text).ok()?, old);
    let restoration = if has_all && is_same(&bare(old)?, &bare(text)?) {
        Restoration::AsBefore
    } else if restored == text {
        Restoration::Stripped
    } else {
        Restoration::Restored
    };
    Some((restoration, restored))
}

/// Plans writing a file that nexus owns; `None` if it is up to date.
pub(crate) fn write(path: PathBuf, text: &str) -> Result<Option<Change>, InstallError> {
    let before = read(&path)?;
    let is_there = before.as_deref() == Some(text.as_bytes());
    let after = Some(text.as_bytes().to_vec());
    Ok((!is_there).then_some(Change { path, before, after, backup: BackupChange::Leave }))
}

/// Plans removing a file that nexus owns; `None` if it does not exist.
pub(crate) fn remove(path: PathBuf) -> Result<Option<Change>, InstallError> {
    let before = read(&path)?;
    Ok(before.map(|before| Change {
        path,
        before: Some(before),
        after: None,
        backup: BackupChange::Leave,
    }))
}

/// Returns true if a file has a backup.
pub(crate) fn has_backup(path: &Path) -> bool {
    beside(path, BACKUP_SUFFIX).exists()
}

/// Reads a file as text; `None` if it does not exist.
pub(crate) fn read_text(path: &Path) -> Result<Option<String>, InstallError> {
    let Some(bytes) = read(path)? else { return Ok(None) };
    Ok(Some(decode(path, &bytes)?.1.to_owned()))
}

/// Reads a file as JSON; `None` if it does not exist.
pub(crate) fn read_json(path: &Path) -> Result<Option<Value>, InstallError> {
    let Some(text) = read_text(path)? else { return Ok(None) };
    super::json::read(&text).map(Some).map_err(|error| error.of(path))
}

/// Returns the servers of nexus and n2n-nexus in a TOML file.
pub(crate) fn read_toml(path: &Path) -> Result<Vec<(String, Server)>, InstallError> {
    let text = read_text(path)?.unwrap_or_default();
    let root = toml_edit::parse(&text).map_err(|error| error.of(path))?;
    Ok(servers::in_toml(&root))
}

/// Renders entries as a whole file.
pub(crate) fn render(entries: &dyn Entries) -> String {
    // Only existing content can cause an error.
    entries.put("").unwrap_or_default()
}

impl Change {
    /// Wraps the change in a step.
    pub(crate) fn step(self, what: impl Into<String>, manual_fix: impl Into<String>) -> Step {
        let path = self.path.clone();
        Step {
            path,
            what: what.into(),
            manual_fix: manual_fix.into(),
            changes: vec![self],
            emptied: Vec::new(),
        }
    }

    /// Returns a remark for the description if the file had entries of n2n-nexus.
    pub(crate) fn replacement_note(&self) -> &'static str {
        let before = self.before.as_deref().and_then(|before| std::str::from_utf8(before).ok());
        let had = before.is_some_and(|before| before.contains("n2n-nexus"));
        if had { ", replacing the existing n2n-nexus entries" } else { "" }
    }

    /// Returns true if the file is marked read-only.
    ///
    /// The system would still allow a rename over the file, and root can write anywhere.
    pub(crate) fn is_read_only(&self) -> bool {
        std::fs::metadata(&self.path).is_ok_and(|found| found.permissions().readonly())
    }

    /// Writes the file and its backup, unless the file has changed since the plan was made.
    pub(crate) fn apply(&self) -> Result<Outcome, InstallError> {
        let current = read(&self.path)?;
        if current != self.before {
            // Two clients may share a file through a link, and an earlier step has changed it.
            if current == self.after {
                return Ok(Outcome::Done);
            }
            return Err(InstallError::Changed(self.path.clone()));
        }
        match self.write() {
            Ok(()) => Ok(Outcome::Done),
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem
                ) =>
            {
                Ok(Outcome::ReadOnly)
            }
            Err(source) => Err(InstallError::Write { path: self.path.clone(), source }),
        }
    }

    fn write(&self) -> std::io::Result<()> {
        // Replaces the target of a symbolic link, not the link.
        let target = real_path(&self.path)?;
        let permissions = std::fs::metadata(&target).ok().map(|found| found.permissions());
        let backup = beside(&self.path, BACKUP_SUFFIX);
        if let BackupChange::Write(text) = &self.backup {
            replace(&backup, text, permissions.clone())?;
        }
        match &self.after {
            after if *after == self.before => {}
            Some(after) => replace(&target, after, permissions)?,
            None => std::fs::remove_file(&target)?,
        }
        if self.backup == BackupChange::Remove { remove_if_there(&backup) } else { Ok(()) }
    }
}

fn remove_if_there(path: &Path) -> std::io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Resolves symbolic links, the last of which may be dangling.
fn real_path(path: &Path) -> std::io::Result<PathBuf> {
    match path.canonicalize() {
        Err(error) if error.kind() == ErrorKind::NotFound && path.is_symlink() => {
            let target = std::fs::read_link(path)?;
            Ok(path.parent().map_or_else(|| target.clone(), |folder| folder.join(&target)))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(path.to_owned()),
        found => found,
    }
}

/// Replaces a file as a whole: readers see either the old or the new one, even after a crash.
fn replace(path: &Path, bytes: &[u8], permissions: Option<Permissions>) -> std::io::Result<()> {
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder)?;
    }
    let Some(permissions) = permissions else { return nexus_rt::write_atomic(path, bytes, 0o666) };
    // The file may hold secrets of other programs, so it is private until its mode is set.
    let staged = nexus_rt::StagedFile::create(path, bytes, 0o600)?;
    staged.set_permissions(permissions)?;
    staged.commit()
}

fn read(path: &Path) -> Result<Option<Vec<u8>>, InstallError> {
    match std::fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(source) => Err(InstallError::Read { path: path.to_owned(), source }),
    }
}

/// Returns the byte order mark, if there is one, and the text after it.
fn decode<'a>(path: &Path, bytes: &'a [u8]) -> Result<(&'a str, &'a str), InstallError> {
    let text = std::str::from_utf8(bytes).map_err(|error| {
        let line = bytes.iter().take(error.valid_up_to()).filter(|byte| **byte == b'\n').count();
        EditError::at(Some((line + 1, 1)), "this line is not UTF-8").of(path)
    })?;
    let rest = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text);
    Ok(text.split_at(text.len() - rest.len()))
}

fn beside(path: &Path, end: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(end);
    PathBuf::from(name)
}
