//! Reads the end of a session file, for hooks, which have no time to read all of it.

use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;

use serde_json::Value;

use super::Lookup;

/// Number of bytes that are read.
const TAIL_BYTES: u64 = 64 * 1024;

/// Returns the last bytes of a file; empty if it cannot be read.
pub(crate) fn read(path: &Path) -> Vec<u8> {
    let read = || {
        let mut file = Lookup::open(path)?;
        let length = file.metadata().ok()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES))).ok()?;
        let mut tail = Vec::new();
        file.take(TAIL_BYTES).read_to_end(&mut tail).ok()?;
        Some(tail)
    };
    read().unwrap_or_default()
}

/// Parses the complete JSON lines that contain `marker`, newest first.
pub(crate) fn lines_with(tail: &[u8], marker: &str) -> impl Iterator<Item = Value> {
    let lines = tail.rsplit(|byte| *byte == b'\n');
    let marked = lines.filter(move |line| memchr::memmem::find(line, marker.as_bytes()).is_some());
    marked.filter_map(|line| serde_json::from_slice(line).ok())
}
