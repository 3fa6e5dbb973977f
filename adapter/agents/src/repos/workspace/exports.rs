//! The objects that containers see in place of those which a workspace borrows.
//!
//! A replica also holds the sessions of other tasks, and an owner's submodule unpublished commits.
//! So containers get a read-only folder with only the code that workspaces were built from. All
//! workspaces share it, so the history is copied once.

use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use nexus_git::{Git, GitError, STREAM_TIMEOUT, at, quoted};
use ring::digest::{SHA256, digest};

use super::private_git::PrivateGit;
use crate::repos::Replica;

/// The parent of the exports, in the replica's folder.
const FOLDER: &str = "exports";
/// The file that lists the latest exported commits. It is also the lock.
const TIPS: &str = "tips";
/// The length of that list. Without an older commit, some objects are merely exported twice.
const TIPS_MAX: usize = 64;
/// The number of packs above which all but the largest are merged.
const PACKS_MAX: usize = 32;

/// Exports objects of a git directory, with all that they refer to. Returns the folder of the
/// exported objects, and that of the borrowed ones.
pub(super) fn export(
    private: &PrivateGit,
    replica: &Replica,
    ids: &[String],
) -> Result<(PathBuf, PathBuf), GitError> {
    let link = private.directory.join("objects");
    let borrowed = link.canonicalize().map_err(at(&link))?;
    let folder = folder_for(replica, &borrowed);
    let objects = folder.join("objects");
    let tips = folder.join(TIPS);
    let packs = objects.join("pack");
    fs::create_dir_all(&packs).map_err(at(&packs))?;
    let lock = File::options().append(true).create(true).open(&tips).map_err(at(&tips))?;
    lock.lock().map_err(at(&tips))?;

    let exported = private.git().env("GIT_OBJECT_DIRECTORY", &objects).timeout(STREAM_TIMEOUT);
    let known = find(&exported, ids)?;
    let missing = ids.iter().filter(|id| !known.iter().any(|(known, _)| known == *id));
    let missing: Vec<String> = missing.cloned().collect();
    if missing.is_empty() {
        return Ok((objects, borrowed));
    }
    let both = exported.clone().env("GIT_ALTERNATE_OBJECT_DIRECTORIES", quoted(&borrowed));
    // A submodule may be shallow. git takes a missing file for an empty one.
    let both = both.env("GIT_SHALLOW_FILE", borrowed.with_file_name("shallow"));
    let new = find(&both, &missing)?;
    let earlier = fs::read_to_string(&tips).map_err(at(&tips))?;
    let earlier: Vec<String> = earlier.lines().map(str::to_owned).collect();
    let earlier = find(&exported, &earlier)?;
    let excluded = earlier.iter().map(|(id, _)| format!("^{id}\n"));
    let revisions: String = new.iter().map(|(id, _)| format!("{id}\n")).chain(excluded).collect();
    pack(&both, "--revs", &revisions, &packs)?;
    let commits = new.iter().chain(&earlier).filter(|(_, kind)| kind == "commit");
    let commits: String = commits.take(TIPS_MAX).map(|(id, _)| format!("{id}\n")).collect();
    fs::write(&tips, commits).map_err(at(&tips))?;
    merge_packs(&exported, &packs)?;
    Ok((objects, borrowed))
}

impl Replica {
    /// Returns the containers' copy of this replica's objects. Submodules have other folders.
    pub(crate) fn exported_objects(&self) -> Result<PathBuf, GitError> {
        let objects = self.shared_folder().join("objects");
        Ok(folder_for(self, &objects.canonicalize().map_err(at(&objects))?).join("objects"))
    }

    /// Locks that copy, if there is one, and clears its list of exported commits.
    pub(crate) fn lock_export_for_erasure(&self) -> Result<Option<File>, GitError> {
        let tips = self.exported_objects()?.with_file_name(TIPS);
        if !tips.exists() {
            return Ok(None);
        }
        let lock = File::options().append(true).open(&tips).map_err(at(&tips))?;
        lock.lock().and_then(|()| lock.set_len(0)).map_err(at(&tips))?;
        Ok(Some(lock))
    }
}

/// Returns the export of an object folder, given the folder's canonical path.
fn folder_for(replica: &Replica, borrowed: &Path) -> PathBuf {
    let hash = digest(&SHA256, borrowed.as_os_str().as_bytes());
    let name: String = hash.as_ref().iter().take(8).map(|byte| format!("{byte:02x}")).collect();
    replica.folder().join(FOLDER).join(name)
}

/// Returns those of the objects that exist, each with its type.
fn find(git: &Git, ids: &[String]) -> Result<Vec<(String, String)>, GitError> {
    let input: String = ids.iter().map(|id| format!("{id}\n")).collect();
    let output = git.run_with_input(&["cat-file", "--batch-check"], input.as_bytes())?;
    let output = String::from_utf8_lossy(&output);
    // The fields are the id, the type and the size. A missing object has only two.
    let found = output.lines().filter_map(|line| line.rsplit_once(' ')?.0.split_once(' '));
    Ok(found.map(|(id, kind)| (id.to_owned(), kind.to_owned())).collect())
}

/// Writes a pack, and returns its name. The option says what the input lists.
fn pack(git: &Git, option: &str, input: &str, packs: &Path) -> Result<String, GitError> {
    let base = packs.join("pack");
    let base = base.to_string_lossy();
    let arguments = ["pack-objects", option, "-q", "--non-empty", "--delta-base-offset", &base];
    let hash = git.run_with_input(&arguments, input.as_bytes())?;
    Ok(format!("pack-{}.pack", String::from_utf8_lossy(&hash).trim()))
}

/// Merges the small packs. A running git looks for new packs when it misses an object.
fn merge_packs(git: &Git, packs: &Path) -> Result<(), GitError> {
    let entries = fs::read_dir(packs).map_err(at(packs))?.flatten();
    let sized = entries.filter_map(|entry| {
        Some((entry.metadata().ok()?.len(), entry.file_name().into_string().ok()?))
    });
    let mut small: Vec<(u64, String)> = sized.filter(|(_, name)| name.ends_with(".pack")).collect();
    // A pack without an index is the remainder of a crash.
    small.retain(|(_, name)| packs.join(name).with_extension("idx").exists());
    if small.len() <= PACKS_MAX {
        return Ok(());
    }
    small.sort();
    small.pop();
    let list: String = small.iter().map(|(_, name)| format!("{name}\n")).collect();
    let merged = pack(git, "--stdin-packs", &list, packs)?;
    for (_, name) in small.iter().filter(|(_, name)| *name != merged) {
        for extension in ["idx", "pack", "rev"] {
            // Not every git writes the last one.
            fs::remove_file(packs.join(name).with_extension(extension)).ok();
        }
    }
    Ok(())
}
