//! A folder of ours among those of a client.

use std::path::{Path, PathBuf};

use super::files::{self, Change};
use super::{InstallError, Step};

/// What the first file of such a folder says: then it is ours to change and to remove.
pub(crate) const MARK: &str = "nexus install";

/// Works out what writes the files that are not so already, the first one first.
///
/// # Errors
/// When something else has that name.
pub(crate) fn put(
    path: &Path,
    files: &[(&str, String)],
    what: &str,
) -> Result<Option<Step>, InstallError> {
    let is_taken =
        || path.read_dir().map_or_else(|_| path.exists(), |mut in_it| in_it.next().is_some());
    if !is_ours(path, files.first().map(|(first, _)| *first))? && is_taken() {
        return Err(InstallError::Taken(path.to_owned()));
    }
    let changes = files.iter().map(|(name, text)| files::write(path.join(name), text));
    step(path, changes, what, Vec::new())
}

/// Works out what removes the files, and the folder if nothing else is in it.
pub(crate) fn remove_entries(path: &Path, files: &[&str]) -> Result<Option<Step>, InstallError> {
    if !is_ours(path, files.first().copied())? {
        return Ok(None);
    }
    // The first one goes last: until then the folder is known as ours.
    let changes = files.iter().rev().map(|name| files::remove(path.join(name)));
    let mut emptied: Vec<PathBuf> = files
        .iter()
        .flat_map(|name| Path::new(name).ancestors().skip(1).map(|folder| path.join(folder)))
        .collect();
    emptied.sort_by_key(|folder| std::cmp::Reverse(folder.components().count()));
    emptied.dedup();
    // The client's folder for all of them may have been made for this one.
    emptied.extend(path.parent().map(Path::to_owned));
    step(path, changes, "is removed", emptied)
}

fn is_ours(path: &Path, first: Option<&str>) -> Result<bool, InstallError> {
    let Some(first) = first else { return Ok(false) };
    Ok(files::read_text(&path.join(first))?.is_some_and(|text| text.contains(MARK)))
}

fn step(
    path: &Path,
    changes: impl Iterator<Item = Result<Option<Change>, InstallError>>,
    what: &str,
    emptied: Vec<PathBuf>,
) -> Result<Option<Step>, InstallError> {
    let changes = changes.filter_map(Result::transpose).collect::<Result<Vec<_>, _>>()?;
    let step = Step {
        path: path.to_owned(),
        what: what.to_owned(),
        by_hand: "make this folder writable, and run this again".to_owned(),
        changes,
        emptied,
    };
    Ok((!step.changes.is_empty()).then_some(step))
}
