//! Careful changes to files that belong to the user.
//!
//! People keep these files in repositories, write comments into them, and change them while nexus
//! is installed. So a file is replaced as a whole or not at all; a link stays a link; what is
//! read-only stays as it is; and beside the file there is one copy of what it was before nexus
//! came. Uninstalling puts that copy back, byte for byte, if nobody has changed the file since.
//! Otherwise it takes out what nexus put in, and puts back what nexus had taken out, which is in
//! the copy; all else stays as it is by then.

use std::fs::Permissions;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::servers::{self, Server};
use super::{InstallError, Step, toml_edit};

/// What the name of the copy ends with.
const BACKUP_SUFFIX: &str = ".before-nexus";
/// Some editors begin a file with this; parsers do not expect it.
const BYTE_ORDER_MARK: char = '\u{feff}';

/// Whose entries are meant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// What nexus installed.
    Ours,
    /// That, and what nexus takes the place of. Nothing empty is left behind, so that two files
    /// that differ in such entries alone become the same.
    AllOfNexus,
}

/// What is wrong with a file, and where.
#[derive(Debug)]
pub(crate) struct EditError {
    at: Option<(usize, usize)>,
    what: String,
    /// What its user has to do about it, in words that `and run this again` may follow.
    cure: String,
}

impl EditError {
    pub(crate) fn new(what: impl Into<String>) -> Self {
        Self { at: None, what: what.into(), cure: "mend it".to_owned() }
    }

    /// Returns one at a line and a column.
    pub(crate) fn at(at: Option<(usize, usize)>, what: impl Into<String>) -> Self {
        Self { at, ..Self::new(what) }
    }

    /// Returns that of a file with which nothing is wrong, but which its user has to edit.
    pub(crate) fn by_hand(what: impl Into<String>, cure: impl Into<String>) -> Self {
        Self { at: None, what: what.into(), cure: cure.into() }
    }

    fn of(self, path: &Path) -> InstallError {
        let Self { at, what, cure } = self;
        InstallError::Broken { path: path.to_owned(), at, what, cure }
    }
}

/// What nexus has to say in one kind of file. Nothing foreign changes, white space included.
pub(crate) trait Entries {
    /// Returns the text with all that nexus needs, and without what it takes the place of.
    fn put(&self, text: &str) -> Result<String, EditError>;

    /// Returns the text without such entries.
    fn remove_entries(&self, text: &str, scope: Scope) -> Result<String, EditError>;

    /// Returns the text with the entries of nexus and n2n-nexus that an older one has besides.
    fn restore_entries(&self, text: &str, old: &str) -> Result<String, EditError>;
}

/// What became of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// It is done.
    Done,
    /// The user has to do it.
    ReadOnly,
}

/// What happens to the copy beside a file.
#[derive(Debug, PartialEq, Eq)]
enum Copy {
    Leave,
    Write(Vec<u8>),
    Remove,
}

/// A file that changes.
pub(crate) struct Change {
    path: PathBuf,
    before: Option<Vec<u8>>,
    after: Option<Vec<u8>>,
    copy: Copy,
}

impl std::fmt::Debug for Change {
    /// Names the file alone: settings hold secrets.
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "Change({})", self.path.display())
    }
}

/// Puts entries into a file, which may not be there yet. Returns nothing if they are there already.
pub(crate) fn put(path: &Path, entries: &dyn Entries) -> Result<Option<Change>, InstallError> {
    let before = read(path)?;
    let (mark, text) = decode(path, before.as_deref().unwrap_or_default())?;
    let after = entries.put(text).map_err(|error| error.of(path))?;
    if after == text {
        return Ok(None);
    }
    let copy = match &before {
        Some(before) => copy(path, entries, text)?.map_or(Copy::Leave, |copy| {
            // What is the same as text is so to the byte.
            Copy::Write(if copy == text { before.clone() } else { [mark, &copy].concat().into() })
        }),
        None => Copy::Remove,
    };
    let after = Some(format!("{mark}{after}").into_bytes());
    Ok(Some(Change { path: path.to_owned(), before, after, copy }))
}

/// Returns what the copy beside a file has to say, if it does not say so yet: what the user has
/// without nexus, and all that nexus ever took the place of.
fn copy(path: &Path, entries: &dyn Entries, text: &str) -> Result<Option<String>, InstallError> {
    let rest = entries.remove_entries(text, Scope::Ours).map_err(|error| error.of(path))?;
    let older = read_text(&beside(path, BACKUP_SUFFIX)).ok().flatten();
    if rest == text {
        let whole = older.and_then(|older| entries.restore_entries(text, &older).ok());
        return Ok(Some(whole.unwrap_or(rest)));
    }
    // With entries of ours in it, it is not what the user had: then an older copy stays.
    let Some(older) = older else {
        let bare =
            entries.remove_entries(&rest, Scope::AllOfNexus).map_err(|error| error.of(path))?;
        return Ok((!is_same(&bare, &rest)).then_some(rest));
    };
    Ok(entries.restore_entries(&older, &rest).ok().filter(|whole| *whole != older))
}

/// What is left to do for a file when nexus goes.
#[derive(Debug, Default)]
pub(crate) struct TakenOut {
    pub(crate) change: Option<Change>,
    pub(crate) restoration: Restoration,
    /// A copy with entries that nexus took the place of, if they cannot be put back by themselves.
    pub(crate) kept_copy: Option<PathBuf>,
}

/// What a file is without nexus.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Restoration {
    /// What it was before nexus, to the byte.
    AsBefore,
    /// What it is by now, with the entries that nexus had taken out.
    Restored,
    /// What it is by now.
    #[default]
    Stripped,
}

/// Takes entries out of a file again, or puts back what it was.
pub(crate) fn remove_entries(path: &Path, entries: &dyn Entries) -> Result<TakenOut, InstallError> {
    let Some(before) = read(path)? else { return Ok(TakenOut::default()) };
    let (mark, text) = decode(path, &before)?;
    let rest = entries.remove_entries(text, Scope::Ours).map_err(|error| error.of(path))?;
    let is_changed = rest != text;
    let whole = |text: &str| Some(format!("{mark}{text}").into_bytes());
    let change =
        |after, copy| Change { path: path.to_owned(), before: Some(before.clone()), after, copy };
    let copy = beside(path, BACKUP_SUFFIX);
    let Some(old) = read(&copy)? else {
        // Without a copy there was no file. But a link is not ours to remove.
        let is_left = !matches!(rest.trim(), "" | "{}") || path.is_symlink();
        let after = whole(&rest).filter(|_| is_left);
        let change = is_changed.then(|| change(after, Copy::Leave));
        return Ok(TakenOut { change, ..TakenOut::default() });
    };
    let restored = decode(&copy, &old).ok().and_then(|(_, old)| restore(entries, &rest, old));
    let (restoration, after, kept_copy) = match restored {
        Some((Restoration::AsBefore, _)) => (Restoration::AsBefore, Some(old), None),
        Some((restoration, restored)) => (restoration, whole(&restored), None),
        // A copy that nobody can read any more was changed by its user, who may want to have it.
        None => (Restoration::Stripped, whole(&rest), Some(copy)),
    };
    let change = match &kept_copy {
        Some(_) => is_changed.then(|| change(after, Copy::Leave)),
        None => Some(change(after, Copy::Remove)),
    };
    Ok(TakenOut { change, restoration, kept_copy })
}

/// Returns a text with what nexus had taken out, according to the copy, and what that makes of it.
/// Returns nothing if the two cannot be brought together.
fn restore(entries: &dyn Entries, text: &str, old: &str) -> Option<(Restoration, String)> {
    let bare = |text: &str| entries.remove_entries(text, Scope::AllOfNexus).ok();
    let restored = entries.restore_entries(text, old).ok()?;
    // Its user may have added entries of nexus meanwhile, which the copy does not have.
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

/// Returns a change that writes a file of ours, if it is not so already.
pub(crate) fn write(path: PathBuf, text: &str) -> Result<Option<Change>, InstallError> {
    let before = read(&path)?;
    let is_there = before.as_deref() == Some(text.as_bytes());
    let after = Some(text.as_bytes().to_vec());
    Ok((!is_there).then_some(Change { path, before, after, copy: Copy::Leave }))
}

/// Returns a change that removes a file of ours, if it is there.
pub(crate) fn remove(path: PathBuf) -> Result<Option<Change>, InstallError> {
    let before = read(&path)?;
    Ok(before.map(|before| Change { path, before: Some(before), after: None, copy: Copy::Leave }))
}

/// Returns whether nexus has saved a copy of a file beside it.
pub(crate) fn has_copy(path: &Path) -> bool {
    beside(path, BACKUP_SUFFIX).exists()
}

/// Returns a file as text, or nothing if it is not there.
pub(crate) fn read_text(path: &Path) -> Result<Option<String>, InstallError> {
    let Some(bytes) = read(path)? else { return Ok(None) };
    Ok(Some(decode(path, &bytes)?.1.to_owned()))
}

/// Returns a file as JSON, or nothing if it is not there.
pub(crate) fn read_json(path: &Path) -> Result<Option<Value>, InstallError> {
    let Some(text) = read_text(path)? else { return Ok(None) };
    super::json::read(&text).map(Some).map_err(|error| error.of(path))
}

/// Returns the servers of nexus and n2n-nexus in a file as Codex has it.
pub(crate) fn read_toml(path: &Path) -> Result<Vec<(String, Server)>, InstallError> {
    let text = read_text(path)?.unwrap_or_default();
    let root = toml_edit::parse(&text).map_err(|error| error.of(path))?;
    Ok(servers::in_toml(&root))
}

/// Returns entries as the whole text of a file.
pub(crate) fn render(entries: &dyn Entries) -> String {
    // Only what is in a file can be in their way.
    entries.put("").unwrap_or_default()
}

impl Change {
    /// Makes a step of it.
    pub(crate) fn step(self, what: impl Into<String>, by_hand: impl Into<String>) -> Step {
        let path = self.path.clone();
        Step {
            path,
            what: what.into(),
            by_hand: by_hand.into(),
            changes: vec![self],
            emptied: Vec::new(),
        }
    }

    /// Returns what to add about n2n-nexus, if the file had entries of it.
    pub(crate) fn replacement_note(&self) -> &'static str {
        let before = self.before.as_deref().and_then(|before| std::str::from_utf8(before).ok());
        let had = before.is_some_and(|before| before.contains("n2n-nexus"));
        if had { ", in place of what it had of n2n-nexus" } else { "" }
    }

    /// Returns whether its user does not want the file to be changed.
    ///
    /// The system would let a file be replaced all the same, and root write everywhere.
    pub(crate) fn is_read_only(&self) -> bool {
        std::fs::metadata(&self.path).is_ok_and(|found| found.permissions().readonly())
    }

    /// Writes the file, unless somebody else has meanwhile, and the copy beside it.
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
        // A link stays a link: the file that it leads to is replaced.
        let target = real_path(&self.path)?;
        let permissions = std::fs::metadata(&target).ok().map(|found| found.permissions());
        let copy = beside(&self.path, BACKUP_SUFFIX);
        if let Copy::Write(text) = &self.copy {
            replace(&copy, text, permissions.clone())?;
        }
        match &self.after {
            after if *after == self.before => {}
            Some(after) => replace(&target, after, permissions)?,
            None => std::fs::remove_file(&target)?,
        }
        if self.copy == Copy::Remove { remove_if_there(&copy) } else { Ok(()) }
    }
}

fn remove_if_there(path: &Path) -> std::io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Follows links, the last of which may lead to a file that is not there.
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

/// Returns whether two texts differ in white space at most. An empty file is an empty object.
fn is_same(one: &str, other: &str) -> bool {
    let letters =
        |text: &str| -> String { text.chars().filter(|letter| !letter.is_whitespace()).collect() };
    let or_object = |text: String| if text.is_empty() { "{}".to_owned() } else { text };
    or_object(letters(one)) == or_object(letters(other))
}
