//! A machine's copy of a repository: a bare repository that only nexus configures.
//!
//! Every ref of a replica names a complete commit, whose history and trees are all on disk. So a
//! check of a new commit can stop where it meets a ref.
//!
//! `refs` reads and writes refs, and `log_refs` makes them follow the log. `packs` sends objects,
//! `incoming` receives them, `checkouts` does both for repositories on this machine, and
//! `large_files` handles Git LFS. `maintenance` repacks and collects garbage, `archive` makes
//! backups, `copies` makes ordinary bare repositories for users, and `changes` identifies changes.
//! `ref_files` and `answers` save most starts of git.

mod answers;
mod archive;
mod changes;
mod checkouts;
mod copies;
mod erasure;
mod grafts;
mod incoming;
mod large_files;
mod log_refs;
mod maintenance;
mod packs;
mod ref_files;
mod refs;
mod resolution;
mod reverts;
mod test_merges;
#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Deref;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

pub use changes::LoggedCommit;
pub(super) use erasure::Borrower;
pub use erasure::Garbage;
pub use incoming::Incoming;
pub(super) use incoming::PACK_GIB_MAX;
pub use large_files::LargeFile;
pub use log_refs::{LoggedRefs, TaskRefs};
use nexus_git::{Git, GitError, at, copy_output, records};
use nexus_ids::{CommitId, RepoId};
use nexus_rt::CancellationToken;
pub use packs::Wanted;
pub use test_merges::TestMerge;

/// The lengths of an object id with SHA-1 and with SHA-256.
const ID_LENGTHS: [usize; 2] = [40, 64];

/// The folder with the objects and large files. A sandbox can show it without the config and refs.
const SHARED: &str = "shared";

/// Settings in the replica's config file, so that they also apply to a user's fetch or push. Pushed
/// objects stay packed, because git before 2.36 does not sync loose ones. Every pushed ref goes to
/// the `proc-receive` hook, and is refused without it.
const CONFIG: &str = "\
[core]
\tfsync = objects,derived-metadata,reference
\tfsyncMethod = fsync
\tfilesRefLockTimeout = 2000
\tpackedRefsTimeout = 5000
\thooksPath = hooks
[receive]
\tprocReceiveRefs = refs
\tfsckObjects = true
\tautogc = false
[transfer]
\thideRefs = refs/nexus
\tunpackLimit = 1
[gc]
\tauto = 0
[maintenance]
\tauto = false
";

/// Settings for the node's own commands. Most of them bound git's memory and threads.
const SETTINGS: [(&str, &str); 4] = [
    ("core.attributesFile", "/dev/null"),
    ("core.packedGitLimit", "512m"),
    ("pack.threads", "2"),
    ("pack.windowMemory", "64m"),
];

/// Findings of fsck that are accepted. Old tools have put them into the histories of real projects,
/// and none of them affects a checkout. All other findings reject a pack, such as a `.git` or `..`
/// in a tree, or a malicious `.gitmodules`. git fails on an id that it does not know.
const HARMLESS_FINDINGS: [&str; 13] = [
    "badDate",
    "badDateOverflow",
    "badEmail",
    "badFilemode",
    "badName",
    "badTimezone",
    "missingEmail",
    "missingNameBeforeEmail",
    "missingSpaceBeforeDate",
    "missingSpaceBeforeEmail",
    "multipleAuthors",
    "zeroPaddedDate",
    "zeroPaddedFilemode",
];

/// A machine's copy of a repository.
#[derive(Debug, Clone)]
pub struct Replica {
    folder: PathBuf,
    cancel: CancellationToken,
}

/// The difference between two commits.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Changes {
    /// The paths of the changed files.
    pub files: Vec<String>,
    /// A patch that `git apply` takes; `None` if it is over the limit.
    pub diff: Option<String>,
}

impl Replica {
    /// Opens the replica in a folder, and creates it if it is missing. `repo` is the repository's
    /// id, whose length tells the hash algorithm.
    ///
    /// # Errors
    /// If the folder cannot be created.
    pub fn open(folder: &Path, repo: &RepoId) -> Result<Self, GitError> {
        let folder = std::path::absolute(folder).map_err(at(folder))?;
        if !is_replica(&folder) {
            create(&folder, repo)?;
        }
        Ok(Self { folder, cancel: CancellationToken::new() })
    }

    /// Returns the replica in a folder, if there is one.
    pub fn existing(folder: &Path) -> Option<Self> {
        let folder = std::path::absolute(folder).ok().filter(|folder| is_replica(folder))?;
        Some(Self { folder, cancel: CancellationToken::new() })
    }

    /// Returns a handle whose long commands are killed when the token is cancelled.
    #[must_use]
    pub fn until(self, cancel: CancellationToken) -> Self {
        Self { cancel, ..self }
    }

    /// Returns the git directory.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the folder that has `objects` and `lfs`, which workspaces read.
    pub fn shared_folder(&self) -> PathBuf {
        self.folder.join(SHARED)
    }

    /// Returns a git that works in the replica, and reads neither global nor system config.
    pub(crate) fn git(&self) -> Git {
        let git = isolated(&self.folder).env("GIT_DIR", &self.folder);
        SETTINGS.into_iter().fold(git, |git, (name, value)| git.set(name, value))
    }

    fn objects(&self) -> PathBuf {
        self.shared_folder().join("objects")
    }

    /// Returns whether a commit is here with all of its history and trees.
    ///
    /// # Errors
    /// If the id is invalid, or git fails.
    pub fn has(&self, commit: &CommitId) -> Result<bool, GitError> {
        Ok(self.missing(&[commit.to_owned()])?.is_empty())
    }

    /// Returns whether a commit is in the history of another one, or is that one.
    ///
    /// # Errors
    /// If one of the commits is not here.
    pub fn is_ancestor(&self, ancestor: &CommitId, of: &CommitId) -> Result<bool, GitError> {
        let question = ["merge-base", "--is-ancestor", check_id(ancestor)?, check_id(of)?];
        Ok(self.ask(&[ancestor, of], &question, &[])?.code == Some(0))
    }

    /// Returns the best common ancestor of two commits; `None` if their histories are unrelated.
    ///
    /// # Errors
    /// If one of the commits is not here.
    pub fn merge_base(&self, a: &CommitId, b: &CommitId) -> Result<Option<CommitId>, GitError> {
        let found = self.ask(&[a, b], &["merge-base", check_id(a)?, check_id(b)?], &[])?;
        Ok((found.code == Some(0)).then(|| String::from_utf8_lossy(&found.output).trim().into()))
    }

    /// Returns the content of a file in a commit; `None` if the commit has no such file.
    ///
    /// # Errors
    /// If the commit is not here, or the file has more than `bytes_max` bytes.
    pub fn read_file(
        &self,
        commit: &CommitId,
        path: &str,
        bytes_max: u64,
    ) -> Result<Option<Vec<u8>>, GitError> {
        let entry =
            self.ask(&[commit], &["ls-tree", "--long", check_id(commit)?, "--", path], &[])?;
        let entry = String::from_utf8_lossy(&entry.output);
        let fields: Vec<_> = entry.split_ascii_whitespace().take(4).collect();
        let [_mode, "blob", id, bytes] = *fields.as_slice() else { return Ok(None) };
        if bytes.parse::<u64>().is_ok_and(|bytes| bytes > bytes_max) {
            return Err(GitError::Rejected(format!(
                "{path} has {bytes} bytes, which is over the limit of {bytes_max}: make it smaller"
            )));
        }
        Ok(Some(self.ask(&[commit], &["cat-file", "blob", id], &[])?.output))
    }

    /// Returns the paths of a commit's files that are at or below one of these paths.
    ///
    /// # Errors
    /// If the commit is not here.
    pub fn files_in(&self, commit: &CommitId, paths: &[&str]) -> Result<Vec<String>, GitError> {
        let list = ["ls-tree", "-r", "--name-only", "-z", check_id(commit)?, "--"];
        let names = self.git().run(&[&list[..], paths].concat())?;
        Ok(records(&names).map(|name| String::from_utf8_lossy(name).into()).collect())
    }

    /// Returns the id of a folder in a commit; `None` if it has none. The empty path is the top.
    ///
    /// # Errors
    /// If the id is invalid, or git cannot be run.
    pub fn tree_at(&self, commit: &CommitId, path: &str) -> Result<Option<String>, GitError> {
        let resolve = |name: String| self.git().line(&["rev-parse", "--verify", "--quiet", &name]);
        let Some(id) = resolve(format!("{}:{path}", check_id(commit)?))? else { return Ok(None) };
        Ok(resolve(format!("{id}^{{tree}}"))?.filter(|tree| *tree == id))
    }

    /// Writes the files of a tree into an empty folder, without any filter.
    ///
    /// # Errors
    /// If the tree is not here, or the files cannot be written.
    pub fn extract(&self, tree: &str, folder: &Path) -> Result<(), GitError> {
        let git = self.git().with_index(None)?.0.in_work_tree(folder);
        git.run(&["read-tree", check_id(tree)?])?;
        git.run(&["checkout-index", "--all"]).map(drop)
    }

    /// Returns the files that differ between two commits, and the diff if it is small enough.
    ///
    /// # Errors
    /// If one of the commits is not here.
    pub fn changes(
        &self,
        base: &CommitId,
        commit: &CommitId,
        diff_bytes_max: usize,
    ) -> Result<Changes, GitError> {
        let list = ["diff-tree", "-r", "--name-only", "-z", check_id(base)?, check_id(commit)?];
        let names = self.ask(&[base, commit], &list, &[])?.output;
        let files = records(&names).map(|name| String::from_utf8_lossy(name).into()).collect();
        Ok(Changes { files, diff: self.git().text_diff(base, commit, diff_bytes_max)? })
    }

    /// Returns the files that a commit has deleted rather than renamed.
    ///
    /// # Errors
    /// If one of the commits is not here.
    pub fn deleted_files(
        &self,
        base: &CommitId,
        commit: &CommitId,
    ) -> Result<Vec<String>, GitError> {
        let list = ["diff-tree", "-r", "-M", "--diff-filter=D", "--name-only", "-z"];
        let names = self.git().run(&[&list[..], &[check_id(base)?, check_id(commit)?]].concat())?;
        Ok(records(&names).map(|name| String::from_utf8_lossy(name).into()).collect())
    }

    /// Writes the difference between two commits, of any size, as a patch that `git apply` takes.
    ///
    /// # Errors
    /// If one of the commits is not here, or the output fails. A part may have been written.
    pub fn write_diff(
        &self,
        base: &CommitId,
        commit: &CommitId,
        to: &mut dyn Write,
    ) -> Result<(), GitError> {
        let diff = ["diff-tree", "-p", "-M", "--binary", check_id(base)?, check_id(commit)?];
        self.git().stream(&diff, &self.cancel, io::empty(), |output| copy_output(output, to))
    }

    /// Writes the contents that a file has in a commit.
    ///
    /// # Errors
    /// If the commit or the file is not here, or the output fails. A part may have been written.
    pub fn write_contents(
        &self,
        commit: &CommitId,
        path: &str,
        to: &mut dyn Write,
    ) -> Result<(), GitError> {
        // Access is checked for commits, so the id of a tree must not work.
        let object = format!("{}^{{commit}}:{path}", check_id(commit)?);
        let show = ["cat-file", "blob", object.as_str()];
        self.git().stream(&show, &self.cancel, io::empty(), |output| copy_output(output, to))
    }

    /// Returns those of `paths` that have the attribute `linguist-generated` in a commit.
    ///
    /// # Errors
    /// If the commit is not here, or git fails.
    pub fn generated(&self, commit: &CommitId, paths: &[String]) -> Result<Vec<String>, GitError> {
        // Before git 2.40, attributes can be read only from an index or a work tree.
        let (git, _index) = self.git().with_index(None)?;
        git.run(&["read-tree", check_id(commit)?])?;
        let input: String = paths.iter().map(|path| format!("{path}\0")).collect();
        let query = ["check-attr", "--cached", "-z", "--stdin", "linguist-generated"];
        let output = git.run_with_input(&query, input.as_bytes())?;
        let fields: Vec<_> = output.split(|byte| *byte == 0).map(String::from_utf8_lossy).collect();
        let marked = fields.chunks_exact(3).filter_map(|answer| match answer {
            [path, _attribute, value] if *value == "set" || *value == "true" => {
                Some(path.clone().into_owned())
            }
            _ => None,
        });
        Ok(marked.collect())
    }
}

/// Returns whether a text is a full object id. Only such texts may reach git's arguments or a path.
pub fn is_object_id(text: &str) -> bool {
    ID_LENGTHS.contains(&text.len())
        && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

fn check_id(commit: &str) -> Result<&str, GitError> {
    if is_object_id(commit) {
        return Ok(commit);
    }
    Err(GitError::Rejected(format!(
        "invalid commit id {commit:?}: use its 40 or 64 lower-case hexadecimal digits"
    )))
}

fn is_replica(folder: &Path) -> bool {
    folder.join("HEAD").is_file()
}

fn isolated(folder: &Path) -> Git {
    Git::unconfined(folder).env("GIT_CONFIG_GLOBAL", "/dev/null").env("GIT_CONFIG_NOSYSTEM", "1")
}

/// Builds a replica beside its place and renames it, so that nobody sees half of one.
fn create(folder: &Path, repo: &RepoId) -> Result<(), GitError> {
    let parent = folder.parent().unwrap_or(folder);
    fs::create_dir_all(parent).map_err(at(parent))?;
    let staging =
        tempfile::Builder::new().prefix(".new-").tempdir_in(parent).map_err(at(parent))?;
    let format = if repo.len() == 64 { "--object-format=sha256" } else { "--object-format=sha1" };
    let git = isolated(staging.path()).env("GIT_DEFAULT_REF_FORMAT", "files");
    git.run(&["init", "--quiet", "--bare", "--template=", format, "new.git"])?;
    let new = staging.path().join("new.git");
    arrange(&new).map_err(at(&new))?;
    match fs::rename(&new, folder) {
        Ok(()) => sync(parent).map_err(at(parent)),
        // Another thread has created it meanwhile.
        Err(_) if is_replica(folder) => Ok(()),
        Err(error) => Err(at(folder)(error)),
    }
}

/// Gives a new bare repository the layout and the config of a replica.
fn arrange(new: &Path) -> io::Result<()> {
    let shared = new.join(SHARED);
    fs::create_dir_all(shared.join("lfs/objects"))?;
    fs::rename(new.join("objects"), shared.join("objects"))?;
    for name in ["objects", "lfs"] {
        symlink(Path::new(SHARED).join(name), new.join(name))?;
    }
    let harmless = HARMLESS_FINDINGS.map(|id| format!("\t{id} = ignore\n")).concat();
    let limit = PACK_GIB_MAX;
    let config =
        format!("{CONFIG}[receive]\n\tmaxInputSize = {limit}g\n[receive \"fsck\"]\n{harmless}");
    File::options().append(true).open(new.join("config"))?.write_all(config.as_bytes())?;
    let written = ["config", "HEAD", "refs", "objects", "lfs", SHARED, "."];
    written.into_iter().try_for_each(|name| sync(&new.join(name)))
}

/// Flushes a file or a folder to the disk.
fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Returns the entries of a folder; none if it cannot be read.
fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Returns the files below a folder, without following links.
fn files_below(folder: &Path) -> Vec<PathBuf> {
    let is_folder = |path: &Path| path.symlink_metadata().is_ok_and(|it| it.is_dir());
    let expand = |path: PathBuf| if is_folder(&path) { files_below(&path) } else { vec![path] };
    entries(folder).flat_map(expand).collect()
}

/// Returns a file's modification time, in seconds since 1970.
fn modified_seconds(path: &Path) -> Option<u64> {
    let modified = path.symlink_metadata().and_then(|metadata| metadata.modified()).ok()?;
    Some(modified.duration_since(std::time::UNIX_EPOCH).ok()?.as_secs())
}

/// Encodes lines for git's standard input.
fn lines<'a, T: Deref<Target = str> + 'a>(lines: impl IntoIterator<Item = &'a T>) -> Vec<u8> {
    lines.into_iter().flat_map(|line| line.bytes().chain([b'\n'])).collect()
}
