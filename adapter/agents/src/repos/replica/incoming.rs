//! Receives a pack into a quarantine, and moves it into the replica once it has passed all checks.
//!
//! A pack that is cut off, corrupt, dangerous, incomplete or too large leaves nothing behind.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read};
use std::path::{Path, PathBuf};

use nexus_git::{GitError, at, check_space, quoted};
use nexus_ids::CommitId;
use nexus_rt::disk::CHECK_INTERVAL_BYTES;
use tempfile::TempDir;

use super::packs::revisions;
use super::{HARMLESS_FINDINGS, LargeFile, Replica, check_id, entries, lines, sync};

/// The size limit of one pack, in GiB. A machine's first copy of a repository is one pack.
pub(crate) const PACK_GIB_MAX: u64 = 4;

/// A pack that has passed all checks, and is still in quarantine. Dropping it discards the pack.
#[derive(Debug)]
pub struct Incoming {
    replica: Replica,
    quarantine: TempDir,
    commits: Vec<CommitId>,
    large_files: Vec<LargeFile>,
    /// The replica's count of erasures before the checks.
    erasures: u64,
}

impl Replica {
    /// Reads a pack, checks it with fsck, and checks that it completes these commits.
    ///
    /// # Errors
    /// If a check fails, the pack is over the size limit, the disk is nearly full, or the input
    /// fails.
    pub fn receive(
        &self,
        commits: &[CommitId],
        pack: impl Read + Send,
    ) -> Result<Incoming, GitError> {
        self.receive_at_most(commits, pack, PACK_GIB_MAX << 30)
    }

    /// Like [`Self::receive`], for a sender that may read only the history of `readable`. Every
    /// other object has to be in the pack, or the sender could refer to one and fetch it back.
    ///
    /// # Errors
    /// As for [`Self::receive`], and if the pack is thin or relies on other objects.
    pub fn receive_restricted(
        &self,
        commit: &CommitId,
        readable: &[CommitId],
        pack: &[u8],
    ) -> Result<Incoming, GitError> {
        let commits = std::slice::from_ref(commit);
        let incoming = self.index_pack(commits, pack, PACK_GIB_MAX << 30, None)?;
        let packed = self.git().env("GIT_OBJECT_DIRECTORY", incoming.quarantine.path());
        let all = packed.clone().env("GIT_ALTERNATE_OBJECT_DIRECTORIES", quoted(&self.objects()));
        let walk = ["rev-list", "--objects", "--no-object-names", "--stdin"];
        let new = all.run_with_input(&walk, &revisions(commits, readable))?;
        let found = packed.run_with_input(&["cat-file", "--batch-check"], &new)?;
        let found = String::from_utf8_lossy(&found);
        let mut absent: BTreeSet<&str> =
            found.lines().filter_map(|line| line.strip_suffix(" missing")).collect();
        if !absent.is_empty() {
            // The first walk also lists objects that only older readable commits have.
            all.stream(&walk, &self.cancel, lines(readable).as_slice(), |objects| {
                for id in BufReader::new(objects).lines() {
                    absent.remove(id.map_err(GitError::Interrupted)?.as_str());
                }
                Ok(())
            })?;
        }
        if absent.is_empty() {
            return Ok(incoming);
        }
        let why = "the commit needs objects that are neither in the push nor on the task's \
                   branches: fetch, and push again";
        Err(GitError::Rejected(why.to_owned()))
    }

    pub(super) fn receive_at_most(
        &self,
        commits: &[CommitId],
        pack: impl Read + Send,
        bytes_max: u64,
    ) -> Result<Incoming, GitError> {
        self.index_pack(commits, pack, bytes_max, Some("--fix-thin"))
    }

    fn index_pack(
        &self,
        commits: &[CommitId],
        pack: impl Read + Send,
        bytes_max: u64,
        option: Option<&str>,
    ) -> Result<Incoming, GitError> {
        commits.iter().try_for_each(|commit| check_id(commit).map(drop))?;
        let quarantine = self.quarantine()?;
        let erasures = self.erasures();
        let git = self
            .git()
            .env("GIT_OBJECT_DIRECTORY", quarantine.path())
            .env("GIT_ALTERNATE_OBJECT_DIRECTORIES", quoted(&self.objects()));
        let allowed = HARMLESS_FINDINGS.map(|id| format!("{id}=ignore")).join(",");
        let strict = format!("--strict={allowed}");
        let mut index = vec!["index-pack", "--stdin", strict.as_str()];
        index.extend(option);
        let mut intake =
            Intake { pack, folder: quarantine.path(), bytes: 0, bytes_max, refusal: None };
        let indexed = git.stream(&index, &self.cancel, &mut intake, |_| Ok(()));
        intake.refusal.map_or(indexed, Err)?;
        // The walk that finds the pointers also fails on any missing object.
        let mut large_files = self.large_files_in(&git, &lines(commits), &["--not", "--all"])?;
        large_files.retain(|file| self.open_large_file(file).is_none());
        let replica = self.clone();
        let commits = commits.to_vec();
        Ok(Incoming { replica, quarantine, commits, large_files, erasures })
    }

    /// Returns the parent of the temporary folders, which is on the same disk as the objects.
    pub(super) fn incoming_folder(&self) -> PathBuf {
        self.folder.join("incoming")
    }

    /// Creates a temporary folder, which is deleted when it is dropped.
    pub(super) fn quarantine(&self) -> Result<TempDir, GitError> {
        let parent = self.incoming_folder();
        // It exists after the first use. A deleted replica must not come back as an empty folder.
        fs::create_dir(&parent).ok();
        tempfile::tempdir_in(&parent).map_err(at(&parent))
    }
}

impl Incoming {
    /// Returns the Git LFS files that the new commits point to and the replica lacks. Store them
    /// before accepting the pack: a later transfer does not ask for them again.
    pub fn large_files(&self) -> &[LargeFile] {
        &self.large_files
    }

    /// Moves the pack into the replica. When this returns, the commits survive a power cut.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn accept(self) -> Result<(), GitError> {
        let packs = self.replica.objects().join("pack");
        // `index-pack` has synced the files. git uses a pack as soon as its index is there.
        let mut files: Vec<_> = entries(&self.quarantine.path().join("pack")).collect();
        files.sort_by_key(|file| file.extension().is_some_and(|extension| extension == "idx"));
        if files.is_empty() {
            return Err(at(self.quarantine.path())(ErrorKind::NotFound.into()));
        }
        for file in files {
            let name = file.file_name().unwrap_or_default();
            fs::rename(&file, packs.join(name)).map_err(at(&packs))?;
        }
        sync(&packs).map_err(at(&packs))?;
        if self.replica.erasures() != self.erasures
            && !self.replica.missing(&self.commits)?.is_empty()
        {
            let why = "a purge has erased objects that the transfer left out";
            return Err(GitError::Interrupted(io::Error::other(why)));
        }
        self.replica.add_recent(&self.replica.refs()?, &self.commits)
    }
}

/// A pack's bytes, which end early if they exceed the limit or the free space.
struct Intake<'a, R> {
    pack: R,
    folder: &'a Path,
    bytes: u64,
    bytes_max: u64,
    refusal: Option<GitError>,
}

impl<R: Read> Read for Intake<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.pack.read(buffer)?;
        let checks_before = self.bytes.div_ceil(CHECK_INTERVAL_BYTES);
        self.bytes += count as u64;
        if self.bytes > self.bytes_max {
            self.refusal = Some(GitError::Rejected(format!(
                "the new git objects are over the limit of {PACK_GIB_MAX} GiB for one transfer: \
                 keep large files out of git, or store them with Git LFS"
            )));
        } else if self.bytes.div_ceil(CHECK_INTERVAL_BYTES) > checks_before {
            self.refusal = check_space(self.folder, CHECK_INTERVAL_BYTES).err();
        }
        Ok(if self.refusal.is_some() { 0 } else { count })
    }
}
