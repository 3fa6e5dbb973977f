//! Free disk space, and the reserve that large writes leave for the log.
//!
//! A node stops if it cannot write its log, so backups, transfers and checkouts fail first.

use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::path::Path;

use rustix::fs::{FileType, StatVfs};

/// The disk space that stays free, or a sixteenth of a smaller disk.
const RESERVE_BYTES: u64 = 256 << 20;
/// The number of bytes that a stream may write between two checks.
pub const CHECK_INTERVAL_BYTES: u64 = 1 << 20;

/// The free space of a disk.
#[derive(Debug, Clone, Copy)]
pub struct Space {
    free: u64,
    total: u64,
}

impl Space {
    /// Measures the disk of a path. Returns `None` if the file system does not tell.
    pub fn of(path: &Path) -> Option<Self> {
        Self::new(&rustix::fs::statvfs(path).ok()?)
    }

    /// Returns `None` for a pipe or a terminal too.
    fn of_file(file: &impl AsFd) -> Option<Self> {
        let kind = FileType::from_raw_mode(rustix::fs::fstat(file).ok()?.st_mode);
        if kind != FileType::RegularFile {
            return None;
        }
        Self::new(&rustix::fs::fstatvfs(file).ok()?)
    }

    fn new(disk: &StatVfs) -> Option<Self> {
        let total = disk.f_blocks.saturating_mul(disk.f_frsize);
        // Some network file systems report only zeros.
        (total > 0).then(|| Self { free: disk.f_bavail.saturating_mul(disk.f_frsize), total })
    }

    /// Returns the number of bytes that can be written without using the reserve.
    pub fn usable_bytes(self) -> u64 {
        self.free.saturating_sub(self.reserve())
    }

    fn reserve(self) -> u64 {
        RESERVE_BYTES.min(self.total / 16)
    }

    fn check(self, bytes: u64) -> io::Result<()> {
        let needed = bytes.saturating_add(self.reserve());
        if self.free >= needed {
            return Ok(());
        }
        let free = self.free >> 20;
        let needed = needed.div_ceil(1 << 20);
        let why =
            format!("the disk is full ({free} MiB free, {needed} MiB needed): free some space");
        Err(io::Error::new(ErrorKind::StorageFull, why))
    }
}

/// Checks that this many bytes fit on the disk of a path. A disk of unknown size passes.
///
/// # Errors
/// [`ErrorKind::StorageFull`] if they would use the reserve.
pub fn check_space(path: &Path, bytes: u64) -> io::Result<()> {
    Space::of(path).map_or(Ok(()), |space| space.check(bytes))
}

/// A writer that fails before it uses the reserve, also if others fill the disk meanwhile.
#[derive(Debug)]
pub struct CheckedWriter<W> {
    file: W,
    /// The number of bytes that are still expected.
    expected: u64,
    /// The number of bytes that may be written before the next check.
    allowed: u64,
}

impl<W> CheckedWriter<W> {
    /// Wraps a file. The first write fails unless `expected` bytes fit; 0 if the size is unknown.
    pub fn new(file: W, expected: u64) -> Self {
        Self { file, expected, allowed: 0 }
    }
}

impl<W: Write + AsFd> Write for CheckedWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.allowed < bytes.len() as u64 {
            let step = CHECK_INTERVAL_BYTES.max(bytes.len() as u64);
            if let Some(space) = Space::of_file(&self.file) {
                space.check(step.max(self.expected))?;
            }
            self.allowed = step;
        }
        let count = self.file.write(bytes)?;
        self.allowed = self.allowed.saturating_sub(count as u64);
        self.expected = self.expected.saturating_sub(count as u64);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserve_is_a_sixteenth_of_a_small_disk() {
        let small = Space { free: 10 << 20, total: 64 << 20 };
        assert_eq!(small.usable_bytes(), 6 << 20);
        small.check(6 << 20).unwrap();
        let error = small.check(7 << 20).unwrap_err().to_string();
        assert_eq!(error, "the disk is full (10 MiB free, 11 MiB needed): free some space");
        assert_eq!(Space { free: RESERVE_BYTES + 1, total: 1 << 40 }.usable_bytes(), 1);
    }

    #[test]
    fn file_that_cannot_fit_stays_empty_and_a_pipe_has_no_limit() {
        let file = tempfile::tempfile().unwrap();
        let error = CheckedWriter::new(&file, u64::MAX).write_all(b"start").unwrap_err();
        assert_eq!((error.kind(), file.metadata().unwrap().len()), (ErrorKind::StorageFull, 0));
        let (_reader, pipe) = io::pipe().unwrap();
        CheckedWriter::new(pipe, u64::MAX).write_all(b"start").unwrap();
    }
}
