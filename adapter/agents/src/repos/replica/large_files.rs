//! The content of Git LFS files. It travels with the commits that point to it, without `git-lfs`.
//!
//! Content that the sender lacks is not an error, because a clone normally has only that of its own
//! checkouts.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::path::{Path, PathBuf};

use nexus_git::{Git, GitError, at, check_space};
use nexus_rt::no_follow::Folder;
use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};

use super::{Replica, is_object_id, sync};

/// Git LFS takes only blobs below this size for pointers.
pub(super) const POINTER_BYTES_LIMIT: u64 = 1024;
/// The first line of a pointer.
const POINTER_START: &str = "version https://git-lfs.github.com/spec/v1\n";
/// The size of one read or write.
const CHUNK_BYTES: usize = 64 * 1024;

/// A file that is stored with Git LFS.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LargeFile {
    /// The SHA-256 of its content.
    pub(super) id: String,
    pub(super) bytes: u64,
}

impl LargeFile {
    /// Parses a pointer.
    fn parse(blob: &[u8]) -> Option<Self> {
        let fields = str::from_utf8(blob).ok()?.strip_prefix(POINTER_START)?;
        let field = |key: &str| fields.lines().find_map(|line| line.strip_prefix(key));
        let id = field("oid sha256:").filter(|id| is_object_id(id))?;
        Some(Self { id: id.to_owned(), bytes: field("size ")?.parse().ok()? })
    }

    /// Returns its path below the `lfs` folder of a repository; `None` if the id is invalid.
    pub(super) fn path(&self, storage: &Path) -> Option<PathBuf> {
        let id = Some(&self.id).filter(|id| is_object_id(id))?;
        Some(storage.join("objects").join(id.get(..2)?).join(id.get(2..4)?).join(id))
    }

    /// Opens the content in an `lfs` folder, if it is there.
    pub(super) fn open_in(&self, storage: &Path) -> Option<File> {
        let path = self.path(storage)?;
        // Opening a named pipe would block.
        path.metadata().ok().filter(|found| found.is_file() && found.len() == self.bytes)?;
        File::open(path).ok()
    }

    /// Opens the content in a git directory that an agent can write, if it is there.
    pub(super) fn open_below(&self, git_directory: &Folder) -> Option<File> {
        let file = git_directory.file(&self.path(Path::new("lfs"))?).ok()?;
        (file.metadata().ok()?.len() == self.bytes).then_some(file)
    }

    /// Stores the content in an `lfs` folder, if it has the right hash.
    pub(super) fn store_in(&self, storage: &Path, content: impl Read) -> Result<(), GitError> {
        let corrupt = || {
            GitError::Rejected(format!(
                "the Git LFS object {} is corrupt: run `git lfs fsck` in the clone that it is from",
                self.id
            ))
        };
        let path = self.path(storage).ok_or_else(corrupt)?;
        let folder = path.parent().unwrap_or(storage);
        fs::create_dir_all(folder).map_err(at(folder))?;
        check_space(folder, self.bytes)?;
        let mut file = tempfile::NamedTempFile::new_in(folder).map_err(at(folder))?;
        // One more byte reaches the end of the input, or shows that the content is too long.
        let content = content.take(self.bytes.saturating_add(1));
        let mut content = BufReader::with_capacity(CHUNK_BYTES, content);
        let mut hash = Context::new(&SHA256);
        loop {
            let chunk = content.fill_buf().map_err(GitError::Interrupted)?;
            let count = chunk.len();
            if count == 0 {
                break;
            }
            hash.update(chunk);
            file.write_all(chunk).map_err(at(&path))?;
            content.consume(count);
        }
        let hash: String = hash.finish().as_ref().iter().map(|it| format!("{it:02x}")).collect();
        if hash != self.id {
            return Err(corrupt());
        }
        file.as_file().sync_all().map_err(at(&path))?;
        file.persist(&path).map_err(|failed| at(&path)(failed.error))?;
        sync(folder).map_err(at(folder))
    }
}

impl Replica {
    /// Opens the content of a Git LFS file, if it is here.
    pub fn open_large_file(&self, file: &LargeFile) -> Option<File> {
        file.open_in(&self.large_file_storage())
    }

    /// Stores the content of a Git LFS file durably.
    ///
    /// # Errors
    /// If the content does not match its hash, the disk is nearly full, or the input fails.
    pub fn store_large_file(&self, file: &LargeFile, content: impl Read) -> Result<(), GitError> {
        file.store_in(&self.large_file_storage(), content)
    }

    pub(super) fn large_file_storage(&self) -> PathBuf {
        self.shared_folder().join("lfs")
    }

    /// Walks all objects of some revisions, and returns the files that they point to. Fails if an
    /// object is missing. `revisions` is the input of `git rev-list`; `more` are further options.
    pub(super) fn large_files_in(
        &self,
        git: &Git,
        revisions: &[u8],
        more: &[&str],
    ) -> Result<Vec<LargeFile>, GitError> {
        let small = format!("--filter=blob:limit={POINTER_BYTES_LIMIT}");
        let mut walk = vec!["rev-list", "--objects", "--no-object-names", small.as_str()];
        walk.extend(["--filter=object:type=blob", "--filter-provided-objects", "--stdin"]);
        walk.extend(more);
        git.stream(&walk, &self.cancel, revisions, |blobs| self.read_pointers(git, blobs))
    }

    /// Reads small blobs, whose ids are the lines of `blobs`, and returns the pointers among them.
    pub(super) fn read_pointers(
        &self,
        git: &Git,
        blobs: impl Read + Send,
    ) -> Result<Vec<LargeFile>, GitError> {
        let read = ["cat-file", "--batch=%(objectsize)", "--buffer"];
        git.stream(&read, &self.cancel, blobs, |output| parse_batch(output).map_err(GitError::Run))
    }
}

/// Parses the output of `git cat-file`: for each blob its size, its content and a newline.
fn parse_batch(output: impl Read) -> io::Result<Vec<LargeFile>> {
    let mut output = BufReader::new(output);
    let mut files = BTreeSet::new();
    let mut header = String::new();
    let mut blob = Vec::new();
    while output.read_line(&mut header)? > 0 {
        // The line of a missing blob has no size, and no content follows it.
        if let Ok(bytes) = header.trim_end().parse::<u64>() {
            blob.clear();
            output.by_ref().take(bytes.saturating_add(1)).read_to_end(&mut blob)?;
            files.extend(LargeFile::parse(&blob));
        }
        header.clear();
    }
    Ok(files.into_iter().collect())
}
