//! Opens a session file, which may be compressed with zstd.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ruzstd::decoding::StreamingDecoder;

use super::files::is_compressed;

/// Maximum size of a session that is read completely for a list.
pub const WHOLE_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Maximum number of bytes that are unpacked of one file. A longer session is marked as truncated.
pub const UNPACKED_BYTES_MAX: u64 = 4 << 30;
/// Maximum length of a line. Longer ones hold images or tool output, and are skipped.
pub const LINE_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// Size of the read buffer.
const BUFFER_BYTES: usize = 128 * 1024;
/// Retries, and their delay, for a file that exists under neither name.
const RETRIES: usize = 3;
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Opens a range of a file, in uncompressed bytes.
///
/// An agent may compress or decompress a file at any time, so both of its names are tried.
/// `other_home` is that of [`super::files::SessionFile`].
///
/// # Errors
/// If the file cannot be read under either name.
pub fn open(
    path: &Path,
    other_home: Option<&Path>,
    from: u64,
    to: u64,
) -> io::Result<Box<dyn BufRead>> {
    #[expect(clippy::disallowed_methods, reason = "this thread may block, and it is bounded")]
    let pause = || std::thread::sleep(RETRY_DELAY);
    under_either_name(path, |name| open_as(name, other_home, from, to), pause)
}

fn under_either_name<T>(
    path: &Path,
    open: impl Fn(&Path) -> io::Result<T>,
    mut pause: impl FnMut(),
) -> io::Result<T> {
    let other = other_name(path);
    for attempt in 0..=RETRIES {
        if attempt > 0 {
            pause();
        }
        for name in [path, &other] {
            match open(name) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                opened => return opened,
            }
        }
    }
    Err(ErrorKind::NotFound.into())
}

/// Opens a whole file, without a size limit.
///
/// # Errors
/// If the file cannot be read.
pub fn open_all(path: &Path, other_home: Option<&Path>) -> io::Result<Box<dyn BufRead>> {
    let file = BufReader::with_capacity(BUFFER_BYTES, open_file(path, other_home)?);
    if !is_compressed(path) {
        return Ok(Box::new(file));
    }
    let unpacked = StreamingDecoder::new(file).map_err(io::Error::other)?;
    Ok(Box::new(BufReader::with_capacity(BUFFER_BYTES, unpacked)))
}

/// Opens a file. Below an untrusted home, whose owner can replace any name at any time, it follows
/// no link and opens only a regular file.
pub(crate) fn open_file(path: &Path, other_home: Option<&Path>) -> io::Result<File> {
    let Some(home) = other_home else { return File::open(path) };
    let below = path.strip_prefix(home).map_err(io::Error::other)?;
    // The home itself may be a link: the user has named it.
    nexus_rt::platform::open_below(&home.canonicalize()?, below)
}

/// Returns the compressed name of an uncompressed file, and the reverse.
pub(crate) fn other_name(path: &Path) -> PathBuf {
    if is_compressed(path) { path.with_extension("") } else { path.with_added_extension("zst") }
}

fn open_as(
    path: &Path,
    other_home: Option<&Path>,
    from: u64,
    to: u64,
) -> io::Result<Box<dyn BufRead>> {
    let mut file = open_file(path, other_home)?;
    if !is_compressed(path) {
        file.seek(SeekFrom::Start(from))?;
        let part = file.take(to.saturating_sub(from));
        return Ok(Box::new(BufReader::with_capacity(BUFFER_BYTES, part)));
    }
    let packed = BufReader::with_capacity(BUFFER_BYTES, file);
    let mut unpacked = StreamingDecoder::new(packed).map_err(io::Error::other)?;
    io::copy(&mut unpacked.by_ref().take(from.min(UNPACKED_BYTES_MAX)), &mut io::sink())?;
    let part = unpacked.take(to.min(UNPACKED_BYTES_MAX).saturating_sub(from));
    Ok(Box::new(BufReader::with_capacity(BUFFER_BYTES, part)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use ruzstd::encoding::{CompressionLevel, compress_to_vec};

    use super::*;

    #[test]
    fn file_is_found_after_compression_or_decompression() {
        let folder = tempfile::tempdir().unwrap();
        let plain = folder.path().join("a.jsonl");
        let packed = folder.path().join("a.jsonl.zst");
        let read = |path| open(path, None, 1, 4).and_then(io::read_to_string);
        assert_eq!(read(&plain).unwrap_err().kind(), ErrorKind::NotFound);
        std::fs::write(&packed, compress_to_vec(&b"lines"[..], CompressionLevel::Fastest)).unwrap();
        assert_eq!(read(&plain).unwrap(), "ine");
        std::fs::remove_file(&packed).unwrap();
        std::fs::write(&plain, "lines").unwrap();
        assert_eq!(read(&packed).unwrap(), "ine");
    }

    #[test]
    fn a_missing_file_is_retried_three_times() {
        for (comes_in, is_found) in [(1, true), (3, true), (4, false)] {
            let folder = tempfile::tempdir().unwrap();
            let mut pauses = 0;
            let pause = || {
                pauses += 1;
                if pauses == comes_in {
                    std::fs::write(folder.path().join("a.jsonl.zst"), "").unwrap();
                }
            };
            let found =
                under_either_name(&folder.path().join("a.jsonl"), |it| File::open(it), pause);
            assert_eq!((found.is_ok(), pauses), (is_found, comes_in.min(3)));
        }
        assert!(open(Path::new("/nowhere/a.jsonl"), None, 0, 1).is_err());
    }

    proptest! {
        #[test]
        fn damaged_zstd_does_not_panic(at in 0usize..300, byte: u8, cut in 0usize..300) {
            let lines = (0..200).map(|number| format!("{{\"line\": {number}}}\n"));
            let text = lines.collect::<String>();
            let mut packed = compress_to_vec(text.as_bytes(), CompressionLevel::Fastest);
            packed.truncate(packed.len() - cut.min(packed.len()));
            if let Some(damaged) = packed.get_mut(at) {
                *damaged = byte;
            }
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("a.zst");
            std::fs::write(&path, packed).unwrap();
            let mut read = Vec::new();
            let opened = open(&path, None, 0, u64::MAX);
            let unpacked = opened.and_then(|mut file| file.read_to_end(&mut read));
            prop_assert!(unpacked.is_err() || read.len() as u64 <= WHOLE_BYTES_MAX);
        }
    }
}
