//! Opens files in a folder that an agent can write, without following symbolic links.
//!
//! Each name is opened relative to its open parent. A link that replaces a name after a check is
//! therefore refused too.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Dir, Mode, OFlags, linkat, openat, unlinkat};

/// An open folder.
#[derive(Debug)]
pub struct Folder(OwnedFd);

impl Folder {
    /// Opens a folder whose parents are trusted.
    ///
    /// # Errors
    /// If it is a link, or cannot be opened.
    pub fn open(path: &Path) -> io::Result<Self> {
        open(CWD, path, OFlags::DIRECTORY).map(Self)
    }

    /// Opens a folder below this one.
    ///
    /// # Errors
    /// If a part of the path is a link, or cannot be opened.
    pub fn folder(&self, path: &Path) -> io::Result<Self> {
        let mut folder = self.0.try_clone()?;
        for part in path.components() {
            let Component::Normal(name) = part else { return Err(ErrorKind::InvalidInput.into()) };
            folder = open(&folder, Path::new(name), OFlags::DIRECTORY)?;
        }
        Ok(Self(folder))
    }

    /// Opens a regular file below this folder.
    ///
    /// # Errors
    /// If a part of the path is a link or cannot be opened, or the file is not regular.
    pub fn file(&self, path: &Path) -> io::Result<File> {
        let (parent, name) = path.parent().zip(path.file_name()).ok_or(ErrorKind::InvalidInput)?;
        regular_file(&self.folder(parent)?.0, Path::new(name))
    }

    /// Deletes a file or a link below this folder.
    ///
    /// # Errors
    /// If a parent is a link or cannot be opened, or the file cannot be deleted.
    pub fn remove(&self, path: &Path) -> io::Result<()> {
        let (parent, name) = path.parent().zip(path.file_name()).ok_or(ErrorKind::InvalidInput)?;
        Ok(unlinkat(&self.folder(parent)?.0, name, AtFlags::empty())?)
    }

    /// Returns the names of its entries.
    ///
    /// # Errors
    /// If the folder cannot be read.
    pub fn names(&self) -> io::Result<Vec<PathBuf>> {
        let mut names = Vec::new();
        for entry in Dir::read_from(&self.0)? {
            let entry = entry?;
            let name = entry.file_name().to_bytes();
            if !matches!(name, b"." | b"..") {
                names.push(OsStr::from_bytes(name).into());
            }
        }
        Ok(names)
    }

    /// Puts one of its regular files at a new path, as a hard link or else as a copy.
    ///
    /// # Errors
    /// If the file is not regular, or the new path cannot be written.
    pub fn share(&self, name: &Path, to: &Path) -> io::Result<()> {
        if linkat(&self.0, name, CWD, to, AtFlags::empty()).is_err() {
            return io::copy(&mut self.file(name)?, &mut File::create_new(to)?).map(drop);
        }
        // The new name is out of the agent's reach, so its type cannot change after this check.
        regular_file(CWD, to).map(drop)
    }
}

/// Opens a regular file whose parents are trusted.
///
/// # Errors
/// If it is a link or not regular, or cannot be opened.
pub fn open_file(path: &Path) -> io::Result<File> {
    regular_file(CWD, path)
}

fn regular_file(parent: impl AsFd, name: &Path) -> io::Result<File> {
    // Opening a named pipe would block.
    let file = File::from(open(parent, name, OFlags::NONBLOCK)?);
    if file.metadata()?.is_file() { Ok(file) } else { Err(ErrorKind::InvalidInput.into()) }
}

fn open(parent: impl AsFd, name: &Path, flags: OFlags) -> io::Result<OwnedFd> {
    let flags = flags | OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(openat(parent, name, flags, Mode::empty())?)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_that_appear_after_a_folder_was_listed_are_not_followed() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        for name in ["own", "private"] {
            fs::create_dir(path(name)).unwrap();
            fs::write(path(name).join("object"), name).unwrap();
        }
        let own = Folder::open(&path("own")).unwrap();
        let name = &own.names().unwrap().remove(0);

        fs::rename(path("own"), path("moved")).unwrap();
        symlink(path("private"), path("own")).unwrap();
        own.share(name, &path("first")).unwrap();
        Folder::open(root.path()).unwrap().file(Path::new("own/object")).unwrap_err();

        fs::remove_file(path("moved/object")).unwrap();
        symlink(path("private/object"), path("moved/object")).unwrap();
        own.share(name, &path("second")).unwrap_err();
        assert_eq!(fs::read_to_string(path("first")).unwrap(), "own");
    }
}
