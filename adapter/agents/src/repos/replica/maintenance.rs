//! Keeps a replica fast and small: merges packs, writes bitmaps, and collects garbage.
//!
//! Workspaces borrow the replica's objects, and git cannot see which ones they use. So an object is
//! deleted only if an earlier collection has found it unreferenced before the oldest workspace was
//! created, and at least [`GRACE_SECONDS`] ago.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, BufWriter, Read, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use nexus_git::{GitError, STREAM_TIMEOUT, at, check_space};

use super::large_files::POINTER_BYTES_LIMIT;
use super::{Replica, entries, files_below, modified_seconds};

/// The number of packs above which the small ones are merged. Each transfer adds one.
const PACKS_MAX: usize = 24;
/// The minimum time between two collections.
const COLLECTION_INTERVAL_SECONDS: u64 = 24 * 3600;
/// The minimum time for which an unreferenced object is kept.
pub(super) const GRACE_SECONDS: u64 = 3 * 24 * 3600;
/// The size from which a new replica gets its bitmaps and commit graph at once.
const LARGE_BYTES: u64 = 8 << 20;
/// The size limit for a workspace's list of the folders that it borrows from.
const ALTERNATES_BYTES_MAX: u64 = 64 * 1024;
/// The file whose modification time is that of the last collection.
const COLLECTED: &str = "nexus-collected";

impl Replica {
    /// Does the maintenance that is due, and runs no git if there is none. `workspaces` is the
    /// folder with one folder for each task, and `now` the time in seconds since 1970.
    ///
    /// Other commands may use the replica meanwhile, except another call of this one.
    ///
    /// # Errors
    /// If the disk has no room for a second copy of the packs, or git or the disk fails.
    pub fn maintain(&self, workspaces: &Path, now: u64) -> Result<(), GitError> {
        self.remove_leftovers(now);
        let packs = self.packs();
        let bytes: u64 = packs.iter().filter_map(|pack| Some(pack.metadata().ok()?.len())).sum();
        let collected = modified_seconds(&self.folder.join(COLLECTED));
        let since = collected.or_else(|| modified_seconds(&self.shared_folder())).unwrap_or(0);
        let is_due = now.saturating_sub(since) >= COLLECTION_INTERVAL_SECONDS;
        if is_due || (collected.is_none() && bytes >= LARGE_BYTES) {
            let expiry = now.saturating_sub(GRACE_SECONDS);
            let expiry = self.oldest_borrower(workspaces).map_or(expiry, |it| it.min(expiry));
            // The old packs are deleted only after the new one is complete.
            check_space(&self.folder, bytes)?;
            return self.collect_garbage(&packs, expiry, now);
        }
        if packs.len() > PACKS_MAX {
            check_space(&self.folder, bytes)?;
            // This rewrites only the small packs, and drops no object.
            let merge = ["repack", "-d", "-q", "--geometric=2", "--no-write-bitmap-index"];
            self.git().stream(&merge, &self.cancel, io::empty(), |_| Ok(()))?;
        }
        Ok(())
    }

    pub(super) fn packs(&self) -> Vec<PathBuf> {
        let is_pack = |file: &PathBuf| file.extension().is_some_and(|it| it == "pack");
        entries(&self.objects().join("pack")).filter(is_pack).collect()
    }

    /// Repacks everything, with bitmaps, and deletes what has been unreferenced since `expiry`.
    fn collect_garbage(&self, packs: &[PathBuf], expiry: u64, now: u64) -> Result<(), GitError> {
        let touch = |file: File| file.set_modified(UNIX_EPOCH + Duration::from_secs(now));
        // git takes the time of a pack for the last use of its objects. Only a cruft pack, which
        // holds the unreferenced objects of an earlier collection, has a time for each.
        for pack in packs.iter().filter(|pack| !pack.with_extension("mtimes").exists()) {
            File::open(pack).and_then(touch).map_err(at(pack))?;
        }
        let git = self.git().set("gc.cruftPacks", "true").set("repack.writeBitmaps", "true");
        let prune = format!("--prune=@{} +0000", expiry.saturating_sub(1));
        git.stream(&["gc", "--quiet", &prune], &self.cancel, io::empty(), |_| Ok(()))?;
        self.collect_large_files(expiry)?;
        let stamp = self.folder.join(COLLECTED);
        File::create(&stamp).and_then(touch).map_err(at(&stamp))
    }

    /// Deletes the Git LFS files from before `expiry` to which no blob in the replica points.
    fn collect_large_files(&self, expiry: u64) -> Result<(), GitError> {
        let mut old = files_below(&self.large_file_storage().join("objects"));
        old.retain(|file| modified_seconds(file).is_some_and(|modified| modified < expiry));
        if old.is_empty() {
            return Ok(());
        }
        let git = self.git();
        let folder = self.quarantine()?;
        let path = folder.path().join("blobs");
        let list = ["cat-file", "--batch-all-objects", "--unordered", "--batch-check"];
        git.stream(&list, &self.cancel, io::empty(), |objects| {
            write_small_blobs(objects, &path).map_err(at(&path))
        })?;
        let used = self.read_pointers(&git, File::open(&path).map_err(at(&path))?)?;
        let used: BTreeSet<_> = used.into_iter().map(|file| file.id).collect();
        for file in old {
            if !used.contains(&*file.file_name().unwrap_or_default().to_string_lossy()) {
                fs::remove_file(&file).map_err(at(&file))?;
            }
        }
        Ok(())
    }

    /// Returns the creation time of the oldest workspace that borrows this replica's objects.
    pub(super) fn oldest_borrower(&self, workspaces: &Path) -> Option<u64> {
        let name = self.folder.file_name()?.to_string_lossy();
        let folders: Vec<_> = entries(workspaces).flat_map(|task| entries(&task)).collect();
        // The node's own git directory of a workspace. Unlike `.git`, no agent can change it.
        let links = folders.iter().map(|folder| folder.join("git/objects")).filter(|link| {
            fs::read_link(link).is_ok_and(|target| target.to_string_lossy().contains(&*name))
        });
        let lists = folders.iter().map(|folder| folder.join(".git/objects/info/alternates"));
        let names_this = |list: &PathBuf| {
            // An agent can replace the file.
            list.metadata().is_ok_and(|file| file.is_file() && file.len() <= ALTERNATES_BYTES_MAX)
                && fs::read_to_string(list).is_ok_and(|list| list.contains(&*name))
        };
        lists.filter(names_this).chain(links).filter_map(|path| modified_seconds(&path)).min()
    }

    /// Deletes the temporary files of commands that were killed.
    fn remove_leftovers(&self, now: u64) {
        let stale = now.saturating_sub(2 * STREAM_TIMEOUT.as_secs());
        let is_stale = |path: &PathBuf| modified_seconds(path).is_some_and(|time| time < stale);
        for quarantine in entries(&self.incoming_folder()).filter(is_stale) {
            fs::remove_dir_all(quarantine).ok();
        }
        let is_temporary = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name.starts_with("tmp_") || name.starts_with(".tmp-") || name.ends_with(".lock")
        };
        let files =
            entries(&self.objects().join("pack")).chain(entries(&self.objects().join("info")));
        for file in files.filter(is_temporary).filter(is_stale) {
            fs::remove_file(file).ok();
        }
    }
}

/// Writes the ids of the blobs that may be pointers to a file, given `git cat-file`'s list of all
/// objects.
fn write_small_blobs(objects: impl Read, path: &Path) -> io::Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    for line in BufReader::new(objects).lines() {
        if let Some((id, bytes)) = line?.split_once(" blob ")
            && bytes.parse::<u64>().is_ok_and(|bytes| bytes < POINTER_BYTES_LIMIT)
        {
            writeln!(file, "{id}")?;
        }
    }
    file.flush()
}
