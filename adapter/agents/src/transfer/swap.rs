//! Replaces files in a work tree by renaming, so that each step can be undone.
//!
//! New files are written to a hidden folder in the work tree first, and replaced files move there.
//! That folder is emptied only through [`preserve::clear`]: after a crash, it still has them.

use std::fs;
use std::path::{Path, PathBuf};

use nexus_git::Checkout;
use nexus_git::preserve::{self, SetAside, children, is_folder};

use super::{MoveError, at, scratch};

/// A replacement in progress.
#[derive(Debug)]
pub(super) struct Swap {
    root: PathBuf,
    folder: PathBuf,
    /// The paths whose old content was moved out, in order.
    removed: Vec<PathBuf>,
    /// The paths whose new content was moved in, in order.
    added: Vec<PathBuf>,
}

impl Swap {
    pub(super) fn new(root: &Path) -> Result<Self, MoveError> {
        let folder = scratch(root)?.keep();
        for name in ["new", "old", "undone"] {
            fs::create_dir(folder.join(name)).map_err(at(&folder))?;
        }
        Ok(Self { root: root.to_owned(), folder, removed: Vec::new(), added: Vec::new() })
    }

    /// Returns the folder into which the caller writes the new files.
    pub(super) fn staging(&self) -> PathBuf {
        self.folder.join("new")
    }

    /// Moves the file at a path out of the work tree, if there is one.
    pub(super) fn remove(&mut self, path: &Path) -> Result<(), MoveError> {
        if is_file(&self.root, path) {
            rename(&self.root, &self.folder.join("old"), path)?;
            self.removed.push(path.to_owned());
            prune(&self.root, path);
        }
        Ok(())
    }

    /// Moves a new file into the work tree. Its path has to be free.
    pub(super) fn add(&mut self, path: &Path) -> Result<(), MoveError> {
        rename(&self.staging(), &self.root, path)?;
        self.added.push(path.to_owned());
        Ok(())
    }

    /// Deletes the replaced files that `commit` has, and sets the others aside.
    pub(super) fn finish(
        self,
        checkout: &Checkout,
        commit: Option<&str>,
        aside: &mut SetAside,
    ) -> Result<(), MoveError> {
        preserve::clear(checkout, &self.folder.join("old"), commit, aside)?;
        fs::remove_dir_all(&self.folder).map_err(at(&self.folder))
    }

    /// Restores the old files. New files that no longer match `incoming` are set aside.
    pub(super) fn undo(
        self,
        checkout: &Checkout,
        incoming: &str,
        aside: &mut SetAside,
    ) -> Result<(), MoveError> {
        let undone = self.folder.join("undone");
        for path in self.added.iter().rev().filter(|path| is_file(&self.root, path)) {
            rename(&self.root, &undone, path)?;
            prune(&self.root, path);
        }
        for path in self.removed.iter().rev() {
            rename(&self.folder.join("old"), &self.root, path)?;
        }
        preserve::clear(checkout, &undone, Some(incoming), aside)?;
        fs::remove_dir_all(&self.folder).map_err(at(&self.folder))
    }

    /// Returns the hidden folder.
    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }
}

/// Returns whether a path is a file or a link that is reached through no link.
pub(super) fn is_file(root: &Path, path: &Path) -> bool {
    path.ancestors().skip(1).all(|parent| is_folder(&root.join(parent)))
        && root.join(path).symlink_metadata().is_ok_and(|metadata| !metadata.is_dir())
}

/// Returns a file that blocks a new file at `path` and for which `is_outgoing` is false.
pub(super) fn obstacle(
    root: &Path,
    path: &Path,
    is_outgoing: &dyn Fn(&Path) -> bool,
) -> Option<PathBuf> {
    if let Some(file) = path.ancestors().find(|part| is_file(root, part)) {
        return (!is_outgoing(file)).then(|| file.to_owned());
    }
    children(root, path).ok()?.iter().find_map(|child| obstacle(root, child, is_outgoing))
}

/// Moves `path` from one folder to another, and never replaces a file.
fn rename(from: &Path, to: &Path, path: &Path) -> Result<(), MoveError> {
    let target = to.join(path);
    if let Some(file) = obstacle(to, path, &|_| false) {
        return Err(at(&to.join(file))(std::io::ErrorKind::AlreadyExists.into()));
    }
    if is_folder(&target) {
        remove_empty(&target).map_err(at(&target))?;
    }
    fs::create_dir_all(target.parent().unwrap_or(to)).map_err(at(&target))?;
    fs::rename(from.join(path), &target).map_err(at(&target))
}

/// Removes a folder that contains only empty folders.
fn remove_empty(folder: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            remove_empty(&entry.path())?;
        }
    }
    fs::remove_dir(folder)
}

/// Removes the parents of a path that have become empty.
fn prune(root: &Path, path: &Path) {
    for parent in path.ancestors().skip(1).filter(|parent| *parent != Path::new("")) {
        if fs::remove_dir(root.join(parent)).is_err() {
            break;
        }
    }
}
