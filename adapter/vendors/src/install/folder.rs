//! A folder that nexus owns inside an agent's configuration folder.

use std::path::{Path, PathBuf};

use super::files::{self, Change};
use super::{InstallError, Step};

/// Text in the first file of a folder that marks the folder as ours.
pub(crate) const MARK: &str = "nexus install";

/// Plans writing the files that are not up to date, in order.
///
/// # Errors
/// If the folder exists and is not ours.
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

/// Plans removing the files, and the folder if it is empty afterwards.
pub(crate) fn remove_entries(path: &Path, files: &[&str]) -> Result<Option<Step>, InstallError> {
    if !is_ours(path, files.first().copied())? {
        return Ok(None);
    }
    // The marker file goes last, so that an interrupted removal can be repeated.
    let changes = files.iter().rev().map(|name| files::remove(path.join(name)));
    let mut emptied: Vec<PathBuf> = files
        .iter()
        .flat_map(|name| Path::new(name).ancestors().skip(1).map(|folder| path.join(folder)))
        .collect();
    emptied.sort_by_key(|folder| std::cmp::Reverse(folder.components().count()));
    emptied.dedup();
    // The parent folder may have been created for this one.
    emptied.extend(path.parent().map(Path::to_owned));
    step(path, changes, "remove the files of nexus", emptied)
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
        manual_fix: "make this folder writable, and try again".to_owned(),
        changes,
        emptied,
    };
    Ok((!step.changes.is_empty()).then_some(step))
}
