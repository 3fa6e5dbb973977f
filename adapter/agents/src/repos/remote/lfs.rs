//! Gives a clone the Git LFS content of a replica.
//!
//! After `git pull nexus main`, Git LFS asks the branch's upstream for missing content, which is
//! usually origin. Its setting `lfs.remote.searchall` does not help: it fails with a `file://`
//! remote whenever origin is unreachable.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

/// The levels of folders in a store: an object is at `ab/cd/abcd…`.
const FOLDER_LEVELS: u8 = 2;

/// Adds the objects of one store that another lacks, as hard links where possible.
pub(super) fn share(from: &Path, to: &Path) -> io::Result<()> {
    share_level(from, to, FOLDER_LEVELS)
}

fn share_level(from: &Path, to: &Path, levels_below: u8) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        // A file that is still being written has another kind of name.
        if !entry.file_name().as_encoded_bytes().iter().all(u8::is_ascii_hexdigit) {
            continue;
        }
        let kind = entry.file_type()?;
        let target = to.join(entry.file_name());
        let shared = match levels_below.checked_sub(1) {
            Some(levels) if kind.is_dir() => share_level(&entry.path(), &target, levels),
            None if kind.is_file() && !target.exists() => link_or_copy(&entry.path(), to, &target),
            Some(_) | None => Ok(()),
        };
        match shared {
            // The node has collected it, or another fetch was first.
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::AlreadyExists) => {}
            other => other?,
        }
    }
    Ok(())
}

fn link_or_copy(file: &Path, folder: &Path, target: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    if fs::hard_link(file, target).is_ok() {
        return Ok(());
    }
    let copy = tempfile::NamedTempFile::new_in(folder)?;
    fs::copy(file, copy.path())?;
    copy.persist(target).map(drop).map_err(|error| error.error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_objects_that_are_missing_are_added() {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        for name in ["ab/cd/abcd01", "ab/cd/abcd02", "ab/cd/.tmp1", "12/34/123456"] {
            write(&format!("replica/{name}"), "replica");
        }
        write("clone/ab/cd/abcd02", "clone");
        share(&root.path().join("replica"), &root.path().join("clone")).unwrap();
        let read = |name: &str| fs::read_to_string(root.path().join("clone").join(name)).ok();
        assert_eq!(read("ab/cd/abcd01").as_deref(), Some("replica"));
        assert_eq!(read("12/34/123456").as_deref(), Some("replica"));
        assert_eq!(read("ab/cd/abcd02").as_deref(), Some("clone"));
        assert_eq!(read("ab/cd/.tmp1"), None);
    }
}
