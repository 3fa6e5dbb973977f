//! Chooses the files of a user's folder that a container must not change.
//!
//! The engine follows links when it mounts a path. So a path is mounted only if no running
//! container can replace it with a link to other files of the host. Each container records its
//! folder and its read-only paths for the containers that start after it.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use nexus_vendors::driver::PROJECT_SETTINGS;

use crate::repos::OwnerClone;

/// The record in a container's own folder: paths, separated by null bytes.
const RECORD_FILE: &str = "user-folder";

/// Returns and records the paths to mount read-only for the container `name`, which is about to
/// start. `instances` holds the folders of all containers.
pub(super) fn protect(folder: &Path, instances: &Path, name: &str) -> io::Result<Vec<PathBuf>> {
    let mut paths = settings_in(folder);
    for other in fs::read_dir(instances)? {
        // Most containers share no user's folder.
        let Ok(record) = fs::read(other?.path().join(RECORD_FILE)) else { continue };
        let recorded: Vec<&Path> =
            record.split(|byte| *byte == 0).map(|it| Path::new(OsStr::from_bytes(it))).collect();
        if recorded.first().is_some_and(|shared| folder.starts_with(shared)) {
            paths.retain(|path| recorded.contains(&path.as_path()));
        }
    }
    paths.retain(|path| path.symlink_metadata().is_ok_and(|it| it.is_dir() || it.is_file()));
    let mut record = folder.as_os_str().as_bytes().to_vec();
    for path in &paths {
        record.push(0);
        record.extend_from_slice(path.as_os_str().as_bytes());
    }
    // A container that starts at the same time must not read a part of the record.
    let unfinished = instances.join(name).join("unfinished");
    fs::write(&unfinished, record)?;
    fs::rename(&unfinished, unfinished.with_file_name(RECORD_FILE))?;
    Ok(paths.into_iter().collect())
}

/// Returns the entries of a folder that may hold settings, or git's hooks and included configs. A
/// path deeper down would not be safe, because a container could rename its parent.
pub(crate) fn settings_in(folder: &Path) -> BTreeSet<PathBuf> {
    let mut paths: BTreeSet<PathBuf> = PROJECT_SETTINGS.map(|name| folder.join(name)).into();
    // The folder need not be a clone.
    let of_git = OwnerClone::open(folder).and_then(|clone| clone.trusted_paths());
    for path in of_git.unwrap_or_default() {
        let top = path.strip_prefix(folder).ok().and_then(|below| below.iter().next());
        paths.extend(top.map(|name| folder.join(name)));
    }
    paths
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn settings_and_hooks_are_read_only_unless_they_could_lead_out_of_the_folder() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path().canonicalize().unwrap();
        let folder = root.join("shop");
        let instances = root.join("instances");
        for name in [".claude", ".husky/_", "src"] {
            fs::create_dir_all(folder.join(name)).unwrap();
        }
        fs::write(folder.join(".mcp.json"), "{}").unwrap();
        std::os::unix::fs::symlink(&root, folder.join(".codex")).unwrap();
        for arguments in [&["init", "--quiet"][..], &["config", "core.hooksPath", ".husky/_"]] {
            assert!(
                Command::new("git")
                    .current_dir(&folder)
                    .args(arguments)
                    .status()
                    .unwrap()
                    .success()
            );
        }
        let start = |name: &str| {
            fs::create_dir_all(instances.join(name)).unwrap();
            protect(&folder, &instances, name).unwrap()
        };
        let expected = [".claude", ".git", ".husky", ".mcp.json"].map(|name| folder.join(name));
        assert_eq!(start("first"), expected);

        // The first container can still replace a folder that it has created.
        fs::create_dir(folder.join(".qwen")).unwrap();
        assert_eq!(start("second"), expected);
        fs::remove_dir_all(&instances).unwrap();
        assert!(start("third").contains(&folder.join(".qwen")));
    }
}
