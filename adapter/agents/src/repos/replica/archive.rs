//! Copies a replica for a backup or a recovery.
//!
//! An archive is a stored format. It has a line of JSON that names its commits and branches, the
//! size of a pack in eight big-endian bytes, and that pack. Each Git LFS file follows as a line of
//! JSON and its content. Sessions are left out, because only hidden refs name them.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read as _, Seek as _, Write as _};
use std::os::unix::fs::{FileExt as _, symlink};
use std::path::Path;

use nexus_git::{GitError, at, check_space, copy_output};
use nexus_ids::CommitId;
use nexus_rt::disk::CheckedWriter;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::refs::Refs;
use super::{LargeFile, Replica, SHARED, files_below, lines, sync};

/// The prefix of all branches.
const BRANCHES: &str = "refs/heads/";
/// The maximum length of a line of JSON, which is enough for 100,000 tasks.
const LINE_BYTES_MAX: u64 = 32 << 20;

/// The first line of an archive.
#[derive(Debug, Serialize, Deserialize)]
struct Contents {
    /// The commits that the pack has with their whole history, including those of the branches.
    commits: Vec<CommitId>,
    /// The replica's branches. The log forgets old tasks, whose unmerged branches are only here.
    branches: Refs,
}

impl Replica {
    /// Writes these commits and all branches into an empty file, with their history and Git LFS
    /// files. Returns the commits that it had to leave out because they are not here.
    ///
    /// # Errors
    /// If git fails, the replica's disk has no room for a second copy, or the file cannot be
    /// written.
    pub fn write_archive(
        &self,
        commits: &[CommitId],
        to: &mut File,
    ) -> Result<Vec<CommitId>, GitError> {
        check_space(&self.folder, self.stored_bytes())?;
        let mut branches = self.refs()?;
        let missing = self.missing_given(&branches, commits)?;
        branches.retain(|name, _| name.starts_with(BRANCHES));
        let present = commits.iter().filter(|commit| !missing.contains(commit));
        let commits: BTreeSet<_> = present.chain(branches.values()).cloned().collect();
        let contents = Contents { commits: Vec::from_iter(commits), branches };
        let git = self.git();
        let failed = GitError::Interrupted;
        write_line(to, &contents).and_then(|()| to.write_all(&[0; 8])).map_err(failed)?;
        let start = to.stream_position().map_err(failed)?;
        self.pack(&git, &contents.commits, &[], |pack| {
            copy_output(pack, &mut CheckedWriter::new(&*to, 0))
        })?;
        let pack_bytes = to.stream_position().map_err(failed)? - start;
        to.write_all_at(&pack_bytes.to_be_bytes(), start - 8).map_err(failed)?;
        for file in self.large_files_in(&git, &lines(&contents.commits), &[])? {
            if let Some(mut content) = self.open_large_file(&file) {
                write_line(to, &file).map_err(failed)?;
                io::copy(&mut content, &mut CheckedWriter::new(&*to, file.bytes))
                    .map_err(failed)?;
            }
        }
        Ok(missing)
    }

    /// Adds the content of an archive, with the same checks as for a transfer.
    ///
    /// # Errors
    /// If the archive is damaged, git fails, or the disk is full.
    pub fn read_archive(&self, path: &Path) -> Result<(), GitError> {
        let mut archive = BufReader::new(File::open(path).map_err(at(path))?);
        let Contents { commits, branches } = read_line(&mut archive).map_err(at(path))?;
        let mut pack_bytes = [0; 8];
        archive.read_exact(&mut pack_bytes).map_err(at(path))?;
        let pack = archive.by_ref().take(u64::from_be_bytes(pack_bytes));
        let incoming = self.receive_at_most(&commits, pack, u64::MAX)?;
        while !archive.fill_buf().map_err(at(path))?.is_empty() {
            let file: LargeFile = read_line(&mut archive).map_err(at(path))?;
            self.store_large_file(&file, archive.by_ref().take(file.bytes))?;
        }
        incoming.accept()?;
        self.update_refs(&branches.into_iter().map(|(name, id)| (name, Some(id))).collect())
    }

    /// Returns the size of all objects and Git LFS files, which an archive does not exceed by much.
    pub fn stored_bytes(&self) -> u64 {
        // A sandboxed Codex can write beside these two folders.
        let files = [self.objects(), self.large_file_storage()].map(|it| files_below(&it)).concat();
        files.iter().filter_map(|file| Some(file.metadata().ok()?.len())).sum()
    }

    /// Copies a replica that nothing writes to. Objects never change, so they become hard links.
    ///
    /// # Errors
    /// If a file cannot be copied, or `folder` has files.
    pub fn copy_to(&self, folder: &Path) -> Result<(), GitError> {
        let parent = folder.parent().unwrap_or(folder);
        let copy = || {
            fs::create_dir_all(parent)?;
            let staging = tempfile::Builder::new().prefix(".new-").tempdir_in(parent)?;
            let new = staging.path().join("new.git");
            copy_folder(&self.folder, &new, false)?;
            fs::rename(&new, folder)?;
            sync(parent)
        };
        copy().map_err(at(folder))
    }
}

fn write_line(to: &mut File, value: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    to.write_all(&line)
}

fn read_line<T: DeserializeOwned>(from: &mut impl BufRead) -> io::Result<T> {
    let mut line = Vec::new();
    from.take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
    Ok(serde_json::from_slice(&line)?)
}

fn copy_folder(from: &Path, to: &Path, may_link: bool) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let source = entry.path();
        let target = to.join(entry.file_name());
        if kind.is_symlink() {
            symlink(fs::read_link(&source)?, &target)?;
        } else if kind.is_dir() {
            copy_folder(&source, &target, may_link || entry.file_name() == SHARED)?;
        } else if !may_link || fs::hard_link(&source, &target).is_err() {
            fs::copy(&source, &target)?;
            sync(&target)?;
        }
    }
    sync(to)
}
