//! A temporary folder that shows which files a parser has written.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The number of folders between the temporary folder and the one that a parser gets.
const DEPTH: usize = 4;

pub(crate) type Files = BTreeMap<PathBuf, Vec<u8>>;

pub(crate) struct Sandbox {
    outer: tempfile::TempDir,
    inner: PathBuf,
}

impl Sandbox {
    pub(crate) fn new() -> Self {
        let temporary = std::env::temp_dir().canonicalize().expect("a temporary folder exists");
        let outer = tempfile::tempdir_in(temporary).expect("the temporary folder is writable");
        let inner = outer.path().join(["d"; DEPTH].join("/"));
        fs::create_dir_all(&inner).expect("the sandbox is writable");
        Self { outer, inner }
    }

    pub(crate) fn root(&self) -> &Path {
        &self.inner
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.inner.join(name)
    }

    pub(crate) fn write(&self, name: impl AsRef<Path>, content: &[u8]) -> PathBuf {
        let path = self.inner.join(name);
        let written = path.parent().map_or(Ok(()), fs::create_dir_all);
        written.and_then(|()| fs::write(&path, content)).expect("the sandbox is writable");
        path
    }

    pub(crate) fn files(&self) -> Files {
        read_files(self.outer.path())
    }

    /// Asserts that every file and folder is one of these, inside one, or above one.
    pub(crate) fn assert_only(&self, allowed: &[&str]) {
        let allowed: Vec<_> = allowed.iter().map(|name| self.path(name)).collect();
        for path in walk(self.outer.path()) {
            let is_allowed = allowed.iter().any(|it| path.starts_with(it) || it.starts_with(&path));
            assert!(is_allowed, "{} was written outside the target folder", path.display());
        }
    }
}

/// Returns true if a file name stays in the sandbox even if the parser's own check is broken.
/// Targets skip other names, so that a finding cannot damage the machine.
pub(crate) fn is_confined(name: &str) -> bool {
    !name.starts_with('/') && !name.contains("//") && name.matches("..").count() <= DEPTH
}

/// Reads all files below a folder, which need not exist.
pub(crate) fn read_files(folder: &Path) -> Files {
    walk(folder).into_iter().filter_map(|path| Some((path.clone(), fs::read(path).ok()?))).collect()
}

fn walk(folder: &Path) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            paths.extend(walk(&entry.path()));
        }
        paths.push(entry.path());
    }
    paths
}
