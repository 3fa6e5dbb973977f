//! Searches the raw bytes of files, as a person with access to a disk could.

use std::path::Path;

/// Returns whether a file, or any file below a folder, has a text.
pub fn has_text(path: &Path, text: &str) -> bool {
    has_bytes(path, text.as_bytes())
}

/// Like [`has_text`], for bytes.
pub fn has_bytes(path: &Path, wanted: &[u8]) -> bool {
    if let Ok(entries) = std::fs::read_dir(path) {
        return entries.flatten().any(|entry| has_bytes(&entry.path(), wanted));
    }
    // A running node deletes files.
    let bytes = if path.is_file() { std::fs::read(path).unwrap_or_default() } else { Vec::new() };
    bytes.windows(wanted.len()).any(|part| part == wanted)
}
