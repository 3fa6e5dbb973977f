//! Limits the size of a log file by deleting its oldest lines.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;

/// The number of bytes that are written between two checks of the size.
pub(crate) const CHECK_INTERVAL_BYTES: usize = 1 << 20;
/// The size above which the file is shortened.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// The size of the end that stays.
const KEPT_BYTES: u64 = FILE_BYTES_MAX / 2;
const FIRST_LINE: &str = "(older lines were deleted to limit this file's size)\n";

/// Shortens a file in place if it is too large, because its writer keeps it open for appending.
pub(crate) fn shorten(path: &Path) -> io::Result<()> {
    let mut file = File::options().read(true).append(true).open(path)?;
    let length = file.metadata()?.len();
    if length <= FILE_BYTES_MAX {
        return Ok(());
    }
    file.seek(SeekFrom::Start(length - KEPT_BYTES))?;
    let mut reader = BufReader::new(&file);
    let mut kept = Vec::from(FIRST_LINE);
    reader.skip_until(b'\n')?;
    reader.read_to_end(&mut kept)?;
    file.set_len(0)?;
    file.write_all(&kept)
}
