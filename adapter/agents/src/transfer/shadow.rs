//! A temporary git directory for the files of another repository, or of a plain folder.
//!
//! It reads the repository's objects and writes its own, so the repository's index, references and
//! settings stay untouched. Filters and line-ending conversion are disabled, so files are stored
//! and written byte for byte.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nexus_git::{Git, GitError, copy_with_time, quoted, scratch_folder};

use super::repository::Repository;
use super::snapshot::text;
use super::{MoveError, SCRATCH_PREFIX, at};

/// Attributes that disable all conversions. They override every `.gitattributes`.
const NO_CONVERSION: &str = "* -text !eol !crlf !filter !ident !working-tree-encoding\n";
/// Added to the modification time of a copied index, so that git trusts its cached file metadata.
const INDEX_TIME_OFFSET: Duration = Duration::from_secs(3600);

/// A temporary git directory with its own index.
#[derive(Debug)]
pub(super) struct Shadow {
    /// Runs in `root`.
    pub(super) git: Git,
    pub(super) root: PathBuf,
    _folder: tempfile::TempDir,
}

impl Shadow {
    /// Creates the directory for the files in `root`, with a copy of the repository's index.
    pub(super) fn new(root: &Path, repository: Option<&Repository>) -> Result<Self, MoveError> {
        let scratch = scratch_folder()?;
        let folder = scratch.path();
        init(folder, repository.is_some_and(Repository::is_sha256))?;
        let own = folder.join(".git");
        let index = folder.join("index");
        let info = own.join("info");
        fs::create_dir_all(&info).map_err(at(&info))?;
        fs::write(info.join("attributes"), NO_CONVERSION).map_err(at(&info))?;
        let mut ignored = format!("{SCRATCH_PREFIX}*\n").into_bytes();
        let mut git = Git::unconfined(root)
            .env("GIT_DIR", &own)
            .env("GIT_WORK_TREE", root)
            .env("GIT_INDEX_FILE", &index);
        if let Some(repository) = repository {
            let objects = format!("{}\n", quoted(&repository.checkout.common.join("objects")));
            let alternates = own.join("objects/info/alternates");
            fs::write(&alternates, objects).map_err(at(&alternates))?;
            ignored.extend(
                fs::read(repository.checkout.common.join("info/exclude")).unwrap_or_default(),
            );
            for (name, value) in repository.settings() {
                git = git.set(name, value);
            }
            copy(&repository.checkout.common.join("shallow"), &own.join("shallow"))?;
            copy_index(repository, &index)?;
        }
        fs::write(info.join("exclude"), ignored).map_err(at(&info))?;
        Ok(Self { git, root: root.to_owned(), _folder: scratch })
    }

    /// Returns the tree of HEAD, or the empty tree before the first commit.
    pub(super) fn base(&self, repository: &Repository) -> Result<String, GitError> {
        let Some(commit) = &repository.commit else {
            return self.git.run(&["hash-object", "-w", "-t", "tree", "/dev/null"]).map(text);
        };
        self.git.run(&["rev-parse", "--verify", &format!("{commit}^{{tree}}")]).map(text)
    }
}

/// Creates an empty repository, without the user's templates.
pub(super) fn init(folder: &Path, is_sha256: bool) -> Result<(), MoveError> {
    let format = is_sha256.then_some("--object-format=sha256");
    let arguments: Vec<_> = ["init", "-q", "--template="].into_iter().chain(format).collect();
    Git::unconfined(folder).run(&arguments)?;
    Ok(())
}

/// Copies the index, and refreshes it with the repository's own conversion rules.
///
/// git compares the content of a file that was written in the same second as the index. The shadow
/// directory would do that byte for byte, and report converted files as changed.
fn copy_index(repository: &Repository, index: &Path) -> Result<(), MoveError> {
    if !copy(&repository.checkout.own.join("index"), index)? {
        return Ok(());
    }
    let git = repository.checkout.git.clone().skipping_blocked_filters();
    let git = git.env("GIT_INDEX_FILE", index);
    // The exit code is nonzero if files have changed. Other errors show in the next step.
    git.try_run(
        &["update-index", "-q", "--unmerged", "--refresh", "--force-write-index"],
        &[],
        u64::MAX,
    )?;
    let file = File::options().append(true).open(index).map_err(at(index))?;
    let now = file.metadata().and_then(|metadata| metadata.modified()).map_err(at(index))?;
    file.set_modified(now + INDEX_TIME_OFFSET).map_err(at(index))
}

fn copy(from: &Path, to: &Path) -> Result<bool, MoveError> {
    copy_with_time(from, to).map_err(at(from))
}
