//! Tells without starting git whether a clone's place and config may have changed.

use std::env::var_os;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nexus_rt::{Clock as _, SystemClock};

/// The lifetime of a stamp. The system's config has no fixed place, so it is not watched.
const AGE_MILLIS_MAX: u64 = 30_000;

/// The state of a clone's git directory, and of the config files of the clone and its owner.
#[derive(Debug)]
pub(super) struct Stamp {
    files: Vec<(PathBuf, Option<FileState>)>,
    boot_millis: u64,
}

#[derive(Debug, PartialEq, Eq)]
struct FileState {
    real_path: PathBuf,
    inode: u64,
    /// Times are too coarse to tell two quick edits apart.
    content: Option<Vec<u8>>,
    /// A new clone may get the inode of a deleted one.
    changed: (i64, i64),
}

impl Stamp {
    /// Records the state. Call this before git reads the files.
    pub(super) fn take(folder: &Path) -> Self {
        let home = PathBuf::from(var_os("HOME").unwrap_or_default());
        let xdg = var_os("XDG_CONFIG_HOME").filter(|it| !it.is_empty());
        let xdg = xdg.map_or_else(|| home.join(".config"), PathBuf::from);
        let paths = [".git", ".git/config", ".git/config.worktree"].map(|name| folder.join(name));
        let paths = paths
            .into_iter()
            .chain([home.join(".gitconfig"), xdg.join("git/config")])
            .chain(var_os("GIT_CONFIG_GLOBAL").map(PathBuf::from));
        let files = paths.map(|path| (path.clone(), FileState::of(&path))).collect();
        Self { files, boot_millis: SystemClock.boot_millis() }
    }

    pub(super) fn is_current(&self) -> bool {
        SystemClock.boot_millis().saturating_sub(self.boot_millis) < AGE_MILLIS_MAX
            && self.files.iter().all(|(path, state)| FileState::of(path) == *state)
    }
}

impl FileState {
    fn of(path: &Path) -> Option<Self> {
        let metadata = path.metadata().ok()?;
        Some(Self {
            real_path: path.canonicalize().ok()?,
            inode: metadata.ino(),
            content: metadata.is_file().then(|| std::fs::read(path).ok()).flatten(),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        })
    }
}
