//! Reads a replica's refs from their files, because almost every operation begins with them.
//!
//! Only nexus configures a replica, so it has plain loose and packed refs. On anything else, such
//! as a ref that a crash has left empty, the reader gives up, and the caller asks git.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use super::is_object_id;
use super::refs::Refs;

/// Returns all refs of a git directory; `None` if any is unusual, or disappears meanwhile.
pub(super) fn read(directory: &Path) -> Option<Refs> {
    // git packs a ref before it deletes the file, so in this order none is missed.
    let mut refs = Refs::new();
    read_loose(directory, "refs", &mut refs)?;
    let packed = match fs::read_to_string(directory.join("packed-refs")) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        read => read.ok()?,
    };
    for line in packed.split_inclusive('\n').filter(|line| !line.starts_with(['#', '^'])) {
        let (id, name) = line.strip_suffix('\n')?.split_once(' ')?;
        if !is_object_id(id) || !name.starts_with("refs/") {
            return None;
        }
        refs.entry(name.to_owned()).or_insert_with(|| id.into());
    }
    Some(refs)
}

fn read_loose(directory: &Path, folder: &str, refs: &mut Refs) -> Option<()> {
    for entry in fs::read_dir(directory.join(folder)).ok()? {
        let entry = entry.ok()?;
        // macOS may spell other names in another Unicode form than git does.
        let file = entry.file_name().into_string().ok().filter(|name| name.is_ascii())?;
        if file.starts_with('.') || file.ends_with(".lock") {
            continue;
        }
        let name = format!("{folder}/{file}");
        if entry.file_type().ok()?.is_dir() {
            read_loose(directory, &name, refs)?;
        } else {
            let content = fs::read_to_string(entry.path()).ok()?;
            refs.insert(name, content.strip_suffix('\n').filter(|id| is_object_id(id))?.into());
        }
    }
    Some(())
}
