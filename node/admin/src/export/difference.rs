//! Exports the data that one state has and another lacks, for the side of a fork that is given up.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use nexus_domain::Read;
use serde_json::Value;

use super::{ExportError, README};

const NOTE: &str = "\
This export has only what the cluster lacked, or had in another version, when this machine joined it
again. The JSON files in this folder list just those items. All other files are whole.
";

/// Writes an export of `old` into a new folder, without the files and items that `kept` has too.
/// Returns the number of items that are left in each list, by the name of its file.
///
/// # Errors
/// If a state cannot be read, or a file cannot be written.
pub fn write(
    old: &dyn Read,
    kept: &dyn Read,
    folder: &Path,
) -> Result<BTreeMap<String, usize>, ExportError> {
    let failed = |source| ExportError::Write { path: folder.into(), source };
    super::write(old, folder)?;
    let scratch = tempfile::tempdir_in(folder.parent().unwrap_or(folder)).map_err(failed)?;
    let other = scratch.path().join("kept");
    super::write(kept, &other)?;
    remove_shared_files(folder, &other).map_err(failed)?;
    let counts = remove_shared_items(folder, &other).map_err(failed)?;
    fs::write(folder.join("README.md"), format!("{README}\n{NOTE}")).map_err(failed)?;
    Ok(counts)
}

fn remove_shared_files(folder: &Path, other: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        let path = folder.join(&name);
        let theirs = other.join(&name);
        if path.is_dir() {
            remove_shared_files(&path, &theirs)?;
            if fs::read_dir(&path)?.next().is_none() {
                fs::remove_dir(&path)?;
            }
        } else if theirs.is_file() && fs::read(&path)? == fs::read(&theirs)? {
            fs::remove_file(&path)?;
        }
    }
    Ok(())
}

/// Shortens the lists at the top of an export. An empty one is removed with its Markdown form.
fn remove_shared_items(folder: &Path, other: &Path) -> io::Result<BTreeMap<String, usize>> {
    let mut counts = BTreeMap::new();
    let read =
        |path: &Path| io::Result::Ok(serde_json::from_slice::<Vec<Value>>(&fs::read(path)?)?);
    for entry in fs::read_dir(folder)?.collect::<io::Result<Vec<_>>>()? {
        let path = entry.path();
        if path.extension().is_none_or(|extension| extension != "json") {
            continue;
        }
        let theirs = read(&other.join(entry.file_name()))?;
        let theirs: BTreeSet<String> = theirs.iter().map(Value::to_string).collect();
        let mut items = read(&path)?;
        items.retain(|item| !theirs.contains(&item.to_string()));
        if items.is_empty() {
            [path.with_extension("md"), path]
                .iter()
                .filter(|it| it.exists())
                .try_for_each(fs::remove_file)?;
        } else {
            fs::write(&path, serde_json::to_vec_pretty(&items)?)?;
            counts.insert(entry.file_name().to_string_lossy().into_owned(), items.len());
        }
    }
    Ok(counts)
}
