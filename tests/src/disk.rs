//! Small disks that a test can fill.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::command::scratch;
use crate::skip;

/// A small tmpfs, unmounted on drop.
#[derive(Debug)]
pub struct Disk {
    folder: tempfile::TempDir,
}

impl Disk {
    /// Mounts the file system with these options. If that fails, records a skip and returns `None`.
    ///
    /// # Panics
    /// When no folder can be made.
    pub fn mount(options: &str) -> Option<Self> {
        let folder = tempfile::tempdir_in(scratch()).expect("a folder can be made");
        let mut command = Command::new("mount");
        command.args(["-t", "tmpfs", "-o", options, "nexus-tests"]).arg(folder.path());
        let why = match command.output() {
            Ok(output) if output.status.success() => return Some(Self { folder }),
            Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            Err(error) => format!("mount cannot be run: {error}"),
        };
        skip("disks that are full or read-only, which need root", why);
        None
    }

    /// Returns the mount point.
    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Fills the free space, and returns the filler file.
    ///
    /// # Panics
    /// When the file cannot be made.
    pub fn fill(&self) -> PathBuf {
        let path = self.path().join("filler");
        let mut file = File::create(&path).expect("a file can be made");
        let block = vec![0_u8; 64 * 1024];
        // The write fails once the disk is full.
        while file.write_all(&block).is_ok() {}
        path
    }

    /// Fills the disk except for this many MiB, and returns the filler file. The disk is never
    /// full meanwhile, which would stop a node on it.
    ///
    /// # Panics
    /// When the disk has less space.
    pub fn leave_free(&self, mebibytes: u64) -> PathBuf {
        let disk = rustix::fs::statvfs(self.path()).expect("the disk can be measured");
        let bytes = disk.f_bavail * disk.f_frsize - (mebibytes << 20);
        let path = self.path().join("filler");
        let mut file = File::create(&path).expect("a file can be made");
        io::copy(&mut io::repeat(0).take(bytes), &mut file).expect("the filler fits");
        path
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // A leftover mount is harmless, because its nodes have exited.
        Command::new("umount").arg("-l").arg(self.path()).status().ok();
    }
}
