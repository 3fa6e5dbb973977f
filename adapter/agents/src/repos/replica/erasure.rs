//! Erases unreferenced objects at once, for a purge. Ordinary maintenance keeps them for days.
//!
//! Nothing records which task an outdated checkpoint belonged to, so all garbage is erased. It is
//! listed first and erased later, and whatever a ref or a workspace uses by then is kept.
//!
//! git stores no second copy of an object that it finds, so garbage can come into use for as long
//! as git can see it. The garbage therefore moves to a trash folder before the last scan.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, BufWriter, Read, Write as _};
use std::path::{Path, PathBuf};

use nexus_git::{Git, GitError, STREAM_TIMEOUT, at, check_space, files, quoted};
use nexus_ids::CommitId;

use super::large_files::POINTER_BYTES_LIMIT;
use super::packs::revisions;
use super::refs::RECENT;
use super::{Replica, entries, lines, sync};

/// The file that grows by one byte before and after each erasure.
const ERASURES: &str = "nexus-erasures";
/// Lists the ids of all objects.
const ALL_OBJECTS: [&str; 4] =
    ["cat-file", "--batch-all-objects", "--unordered", "--batch-check=%(objectname)"];
/// The files of a pack. git stops using a pack when its index is gone.
const PACK_EXTENSIONS: [&str; 5] = ["idx", "bitmap", "rev", "mtimes", "pack"];

/// The ids of objects that no ref reached when they were listed.
#[derive(Debug, Clone, Default)]
pub struct Garbage(BTreeSet<String>);

/// A git directory that may use a replica's unreferenced objects.
#[derive(Debug)]
pub(crate) struct Borrower {
    /// A git with its refs, reflogs and index.
    pub(crate) git: Git,
    /// Further commits that it needs.
    pub(crate) commits: Vec<CommitId>,
    /// True if it is set aside, and so may be damaged for good.
    pub(crate) is_set_aside: bool,
}

impl Replica {
    /// Deletes the refs that keep the latest arrivals until the log names them.
    ///
    /// # Errors
    /// If git fails.
    pub fn forget_arrivals(&self) -> Result<(), GitError> {
        let recent = self.refs()?.into_keys().filter(|name| name.starts_with(RECENT));
        self.update_refs(&recent.map(|name| (name, None)).collect())
    }

    /// Lists the objects that no ref reaches.
    ///
    /// # Errors
    /// If the replica is damaged, or git fails.
    pub fn garbage(&self) -> Result<Garbage, GitError> {
        // Without any ref, fsck reports nothing.
        if self.refs()?.is_empty() {
            return Ok(Garbage(self.git().text(&ALL_OBJECTS)?.lines().map(Into::into).collect()));
        }
        let list = ["fsck", "--unreachable", "--connectivity-only", "--no-progress"];
        let list = self.git().timeout(STREAM_TIMEOUT).text(&list)?;
        let found = list.lines().filter_map(|it| it.strip_prefix("unreachable ")?.split_once(' '));
        Ok(Garbage(found.map(|(_kind, id)| id.to_owned()).collect()))
    }

    /// Erases garbage with its Git LFS content, except what is in use again. `workspaces` lists the
    /// folders that may borrow objects. [`Self::maintain`] must not run meanwhile.
    ///
    /// # Errors
    /// If a workspace cannot be read, the disk has no room for a second copy, or git fails.
    pub fn erase(
        &self,
        Garbage(mut garbage): Garbage,
        workspaces: &dyn Fn() -> Vec<PathBuf>,
    ) -> Result<(), GitError> {
        let tips = Vec::from_iter(self.refs()?.into_values());
        let own = Borrower { git: self.git(), commits: tips.clone(), is_set_aside: false };
        self.spare(&mut garbage, &own, &[])?;
        self.spare_borrowed(&mut garbage, &workspaces(), &tips)?;
        if garbage.is_empty() {
            return Ok(());
        }
        let objects = self.objects();
        let exported = self.exported_objects()?;
        let mut old_packs = self.repack_without(&objects, &garbage)?;
        let export_lock = self.lock_export_for_erasure()?;
        if export_lock.is_some() {
            old_packs.extend(self.repack_without(&exported, &garbage)?);
        }
        let restore_used = |garbage: &mut BTreeSet<String>| {
            self.spare_borrowed(garbage, &workspaces(), &tips)?;
            self.spare(garbage, &own, &tips)?;
            self.restore_except(garbage)
        };

        // Repacking may have taken minutes.
        self.count_erasure()?;
        let restored = restore_used(&mut garbage)?;
        old_packs.retain(|pack| !restored.contains(pack));
        for index in ["info/commit-graph", "info/commit-graphs", "pack/multi-pack-index"] {
            files::remove(&objects.join(index))?;
        }
        for (folder, name) in garbage.iter().filter_map(|id| id.split_at_checked(2)) {
            files::remove(&objects.join(folder).join(name))?;
        }
        delete_packs(&old_packs)?;
        self.count_erasure()?;

        Self::wait_for_staging(&workspaces());
        restore_used(&mut garbage)?;
        self.delete_large_files(&garbage)?;
        self.delete_trash()
    }

    /// Restores the objects that an interrupted erasure has left in the trash. Call it before
    /// [`Self::garbage`].
    ///
    /// # Errors
    /// If git or the disk fails.
    pub fn restore_trash(&self) -> Result<(), GitError> {
        self.restore_except(&BTreeSet::new())?;
        self.delete_trash()
    }

    /// Copies all other objects back from the trash, and returns their packs.
    fn restore_except(&self, garbage: &BTreeSet<String>) -> Result<Vec<PathBuf>, GitError> {
        let folders = [self.objects(), self.exported_objects()?];
        let with_trash = folders.iter().filter(|it| trash_of(it).join("pack").exists());
        with_trash
            .map(|it| self.pack_where(&trash_of(it), it, |id| !garbage.contains(id)))
            .collect()
    }

    fn delete_trash(&self) -> Result<(), GitError> {
        files::remove(&trash_of(&self.exported_objects()?))?;
        files::remove(&trash_of(&self.objects()))
    }

    /// Returns a git that also reads the objects in the trash.
    fn with_trash(&self, git: Git) -> Git {
        match trash_of(&self.objects()).canonicalize() {
            Ok(trash) => git.env("GIT_ALTERNATE_OBJECT_DIRECTORIES", quoted(&trash)),
            Err(_) => git,
        }
    }

    /// Returns a number that changes whenever objects may have been erased.
    pub(super) fn erasures(&self) -> u64 {
        self.folder.join(ERASURES).metadata().map_or(0, |file| file.len())
    }

    fn count_erasure(&self) -> Result<(), GitError> {
        let path = self.folder.join(ERASURES);
        let file = File::options().append(true).create(true).open(&path);
        file.and_then(|mut file| file.write_all(b".")).map_err(at(&path))
    }

    fn spare_borrowed(
        &self,
        garbage: &mut BTreeSet<String>,
        workspaces: &[PathBuf],
        known: &[CommitId],
    ) -> Result<(), GitError> {
        for folder in workspaces {
            for borrower in self.borrowers_in(folder)? {
                match self.spare(garbage, &borrower, known) {
                    Err(error) if borrower.is_set_aside && !error.is_transient() => {}
                    spared => spared?,
                }
            }
        }
        Ok(())
    }

    /// Takes the objects that a borrower uses out of the garbage. Those of `known` are out already.
    fn spare(
        &self,
        garbage: &mut BTreeSet<String>,
        Borrower { git, commits, .. }: &Borrower,
        known: &[CommitId],
    ) -> Result<(), GitError> {
        let mut walk = vec!["rev-list", "--objects", "--no-object-names", "--ignore-missing"];
        walk.extend(["--missing=allow-any", "--all", "--reflog", "--indexed-objects", "--stdin"]);
        let git = self.with_trash(git.clone());
        git.stream(&walk, &self.cancel, revisions(commits, known).as_slice(), |ids| {
            for id in BufReader::new(ids).lines() {
                garbage.remove(&id.map_err(GitError::Run)?);
            }
            Ok(())
        })
    }

    /// Copies a folder's garbage to its trash, packs the rest, and returns the replaced packs.
    fn repack_without(
        &self,
        objects: &Path,
        garbage: &BTreeSet<String>,
    ) -> Result<Vec<PathBuf>, GitError> {
        // Listed before the objects, so that a pack which arrives meanwhile stays.
        let is_index = |file: &PathBuf| file.extension().is_some_and(|it| it == "idx");
        let indexes = entries(&objects.join("pack")).filter(is_index);
        let mut old: Vec<_> = indexes.map(|index| index.with_extension("pack")).collect();
        check_space(objects, old.iter().filter_map(|it| Some(it.metadata().ok()?.len())).sum())?;
        let new = self.pack_where(objects, objects, |id| !garbage.contains(id))?;
        self.pack_where(objects, &trash_of(objects), |id| garbage.contains(id))?;
        old.retain(|pack| *pack != new);
        Ok(old)
    }

    /// Durably packs some objects of one folder into another, and returns the pack's path.
    fn pack_where(
        &self,
        from: &Path,
        to: &Path,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<PathBuf, GitError> {
        let folder = self.quarantine()?;
        let path = folder.path().join("ids");
        let packs = to.join("pack");
        let git = self.git().env("GIT_OBJECT_DIRECTORY", from);
        git.stream(&ALL_OBJECTS, &self.cancel, io::empty(), |ids| {
            write_wanted(ids, &is_wanted, &path).map_err(at(&path))
        })?;
        fs::create_dir_all(&packs).map_err(at(&packs))?;
        let ids = File::open(&path).map_err(at(&path))?;
        let prefix = packs.join("pack").to_string_lossy().into_owned();
        let pack = ["pack-objects", "-q", "--non-empty", "--delta-base-offset", &prefix];
        let hash = git.stream(&pack, &self.cancel, ids, |output| {
            io::read_to_string(output).map_err(GitError::Run)
        })?;
        sync(&packs).map_err(at(&packs))?;
        Ok(packs.join(format!("pack-{}.pack", hash.trim())))
    }

    fn delete_large_files(&self, garbage: &BTreeSet<String>) -> Result<(), GitError> {
        let git = self.with_trash(self.git());
        let storage = self.large_file_storage();
        let found = git.run_with_input(&["cat-file", "--batch-check"], &lines(garbage))?;
        let found = String::from_utf8_lossy(&found);
        let blobs = found.lines().filter_map(|line| line.split_once(" blob "));
        let is_small = |bytes: &str| bytes.parse::<u64>().is_ok_and(|it| it < POINTER_BYTES_LIMIT);
        let small: String =
            blobs.filter(|(_, bytes)| is_small(bytes)).flat_map(|(id, _)| [id, "\n"]).collect();
        let mut erased = self.read_pointers(&git, small.as_bytes())?;
        if !erased.is_empty() {
            // Two different pointers can name the same content.
            let used = self.large_files_in(&git, &[], &["--all"])?;
            erased.retain(|file| used.iter().all(|it| it.id != file.id));
        }
        erased.iter().filter_map(|file| file.path(&storage)).try_for_each(|it| files::remove(&it))
    }
}

/// Returns the folder in which the garbage of an object folder waits for the last scan.
fn trash_of(objects: &Path) -> PathBuf {
    objects.with_file_name("trash")
}

/// Copies some lines of `ids` to a file.
fn write_wanted(ids: impl Read, is_wanted: &dyn Fn(&str) -> bool, path: &Path) -> io::Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    for id in BufReader::new(ids).lines() {
        let id = id?;
        if is_wanted(&id) {
            writeln!(file, "{id}")?;
        }
    }
    file.flush()
}

fn delete_packs(packs: &[PathBuf]) -> Result<(), GitError> {
    let mut parts = packs.iter().flat_map(|pack| PACK_EXTENSIONS.map(|it| pack.with_extension(it)));
    parts.try_for_each(|part| files::remove(&part))
}
