//! The rule for deleting and overwriting in a user's folder: content is either proved to exist in a
//! commit, or set aside. If neither works, it stays where it is.
//!
//! The proof hashes the bytes on disk. It does not rely on the index, so `assume-unchanged`,
//! `skip-worktree`, ignore rules and timestamps cannot hide an edit.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::path::{Path, PathBuf};

use ring::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY, SHA256};

use crate::{Checkout, Entries, Git, GitError, at};

/// The length of a SHA-256 object id in hexadecimal.
const SHA256_ID_CHARS: usize = 64;

/// A folder for content that exists nowhere else. It is created when first needed.
#[derive(Debug)]
pub struct SetAside {
    folder: PathBuf,
    is_used: bool,
}

impl SetAside {
    /// Uses this folder, or a numbered sibling if it exists already.
    pub fn new(folder: &Path) -> Self {
        let numbered = (2_u64..).map(|number| {
            let mut name = folder.as_os_str().to_owned();
            name.push(format!("-{number}"));
            PathBuf::from(name)
        });
        let mut candidates = std::iter::once(folder.to_owned()).chain(numbered);
        let free = candidates.find(|folder| folder.symlink_metadata().is_err());
        Self { folder: free.unwrap_or_else(|| folder.to_owned()), is_used: false }
    }

    /// Returns the folder that receives the files.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the folder if anything was put into it.
    pub fn used(&self) -> Option<PathBuf> {
        self.is_used.then(|| self.folder.clone())
    }

    /// Copies a file or a folder to `name` in this folder, and syncs the copy.
    ///
    /// # Errors
    /// If the file system refuses.
    pub fn copy(&mut self, from: &Path, name: &Path) -> Result<(), GitError> {
        copy_all(from, &self.free_path(name)?).map_err(at(from))
    }

    /// Moves a file or a folder to `name` in this folder.
    fn take(&mut self, from: &Path, name: &Path) -> Result<(), GitError> {
        let to = self.free_path(name)?;
        match fs::rename(from, &to) {
            Err(error) if error.kind() == ErrorKind::CrossesDevices => copy_all(from, &to)
                .and_then(|()| match is_folder(from) {
                    true => fs::remove_dir_all(from),
                    false => fs::remove_file(from),
                }),
            moved => moved,
        }
        .map_err(at(from))
    }

    fn free_path(&mut self, name: &Path) -> Result<PathBuf, GitError> {
        let path = self.folder.join(name);
        if path.symlink_metadata().is_ok() {
            return Err(at(&path)(ErrorKind::AlreadyExists.into()));
        }
        // Ignored files are often secrets.
        let parent = path.parent().unwrap_or(&self.folder);
        fs::DirBuilder::new().recursive(true).mode(0o700).create(parent).map_err(at(parent))?;
        self.is_used = true;
        Ok(path)
    }
}

/// Empties `folder`, except for a `.git` at its top.
///
/// A file is deleted if `commit` has the same content at the same path. Everything else is moved
/// to `aside`. The caller keeps `commit` reachable.
///
/// # Errors
/// If git fails, or a file cannot be moved or deleted.
pub fn clear(
    checkout: &Checkout,
    folder: &Path,
    commit: Option<&str>,
    aside: &mut SetAside,
) -> Result<(), GitError> {
    let entries = commit.map_or(Ok(Entries::new()), |commit| checkout.git.tree(commit))?;
    let parents: BTreeSet<_> = entries.keys().flat_map(|path| path.ancestors().skip(1)).collect();
    let mut folders = vec![PathBuf::new()];
    let mut visited = Vec::new();
    let mut differing = Entries::new();
    while let Some(below) = folders.pop() {
        for name in children(folder, &below)?.into_iter().filter(|name| name != Path::new(".git")) {
            let path = folder.join(&name);
            let entry = entries.get(&name);
            if is_folder(&path) && (parents.contains(&*name) || entry.is_some()) {
                folders.push(name.clone());
                visited.push(path);
            } else if let Some(entry) = entry {
                if has_id(&path, &entry.id) {
                    fs::remove_file(&path).map_err(at(&path))?;
                } else {
                    differing.insert(name, entry.clone());
                }
            } else if fs::remove_dir(&path).is_err() {
                aside.take(&path, &name)?;
            }
        }
    }
    if let Some(commit) = commit
        && !differing.is_empty()
    {
        // If git cannot tell, the files count as edited.
        let edited = edited_after_conversion(checkout, folder, commit).ok();
        for name in differing.keys() {
            let path = folder.join(name);
            if edited.as_ref().is_none_or(|edited| edited.contains(name)) {
                aside.take(&path, name)?;
            } else {
                fs::remove_file(&path).map_err(at(&path))?;
            }
        }
    }
    visited.iter().rev().try_for_each(|path| fs::remove_dir(path).map_err(at(path)))
}

/// Keeps a commit from garbage collection, and returns the name of its new reference.
///
/// # Errors
/// If git fails.
pub fn keep_commit(git: &Git, commit: &str) -> Result<String, GitError> {
    let name = format!("refs/nexus/kept/{commit:.12}");
    git.run(&["update-ref", &name, commit]).map(|_| name)
}

/// Returns whether a path is a folder, and not a link to one.
pub fn is_folder(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir())
}

/// Returns the entries of the folder `below` in `root`, relative to `root`.
///
/// # Errors
/// If the file system refuses.
pub fn children(root: &Path, below: &Path) -> Result<Vec<PathBuf>, GitError> {
    let folder = root.join(below);
    let entries = fs::read_dir(&folder).map_err(at(&folder))?;
    entries.map(|entry| Ok(below.join(entry.map_err(at(&folder))?.file_name()))).collect()
}

/// Returns the files that differ from a commit even after the conversions that git can undo: line
/// endings, encodings, Git LFS and git-crypt.
fn edited_after_conversion(
    checkout: &Checkout,
    folder: &Path,
    commit: &str,
) -> Result<BTreeSet<PathBuf>, GitError> {
    // A new index has no flags and no timestamps, so git compares the content.
    let mut git = checkout.git.with_index(None)?.0.in_work_tree(folder);
    for filter in checkout.config.custom_filters() {
        for (key, value) in [("clean", ""), ("process", ""), ("required", "false")] {
            git = git.set(format!("filter.{filter}.{key}"), value);
        }
    }
    let git = git.set("core.sparseCheckout", "false").set("index.sparse", "false");
    git.run(&["read-tree", commit])?;
    git.paths(&["ls-files", "-z", "--modified"])
}

/// Returns whether the bytes of a file, or the target of a link, are the blob with this id.
fn has_id(path: &Path, id: &str) -> bool {
    let hash = |length: u64, mut content: Box<dyn Read>| {
        let is_sha256 = id.len() == SHA256_ID_CHARS;
        let mut context = Context::new(if is_sha256 { &SHA256 } else { &SHA1_FOR_LEGACY_USE_ONLY });
        context.update(format!("blob {length}\0").as_bytes());
        let mut buffer = vec![0; 64 * 1024];
        loop {
            match content.read(&mut buffer).ok()? {
                0 => break,
                bytes => context.update(buffer.get(..bytes)?),
            }
        }
        Some(context.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect::<String>())
    };
    let found = path.symlink_metadata().ok().and_then(|metadata| {
        if metadata.is_symlink() {
            let target = fs::read_link(path).ok()?.as_os_str().as_bytes().to_vec();
            hash(target.len() as u64, Box::new(io::Cursor::new(target)))
        } else if metadata.is_file() {
            hash(metadata.len(), Box::new(File::open(path).ok()?))
        } else {
            None
        }
    });
    found.as_deref() == Some(id)
}

fn copy_all(from: &Path, to: &Path) -> io::Result<()> {
    let kind = from.symlink_metadata()?.file_type();
    if kind.is_symlink() {
        symlink(fs::read_link(from)?, to)
    } else if kind.is_dir() {
        fs::create_dir(to)?;
        fs::read_dir(from)?.try_for_each(|entry| {
            entry.and_then(|entry| copy_all(&entry.path(), &to.join(entry.file_name())))
        })
    } else if kind.is_file() {
        fs::copy(from, to).and_then(|_| File::open(to)?.sync_all())
    } else {
        // Sockets and pipes have no content.
        Ok(())
    }
}
