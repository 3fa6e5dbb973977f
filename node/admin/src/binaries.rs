//! Packs the nexus binaries into a tar archive for other machines, without debug information.
//!
//! The binaries are streamed: once for the hash, and again if a machine downloads them. Only the
//! compressed archive is ever in memory.

use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use nexus_node_format::to_u64;
use nexus_rt::platform;
use ring::digest::{Context, SHA256};

/// The file name of the main binary.
const MAIN_BINARY: &str = "nexus";
/// The file name of the hook binary, next to the main one.
const HOOK_BINARY: &str = "nexus-hook";
/// The file with the checksums of a release's archives.
const CHECKSUMS: &str = "SHA256SUMS";
/// The start of a 64-bit, little-endian ELF file.
const ELF_MAGIC: &[u8] = b"\x7fELF\x02\x01";
/// The prefix of glibc's symbol versions.
const GLIBC_PREFIX: &[u8] = b"GLIBC_2.";
/// The number of digits that are read after that prefix.
const GLIBC_DIGITS_MAX: usize = 3;
/// The size of the start of a file that is searched for the segment table.
const HEADER_BYTES: u64 = 64 * 1_024;
/// Offsets in a 64-bit ELF header: the segment table's position, entry size and entry count.
const SEGMENTS_AT: usize = 0x20;
const SEGMENT_BYTES_AT: usize = 0x36;
const SEGMENT_COUNT_AT: usize = 0x38;
/// Offsets of the section table's position, and of its count and name index.
const SECTIONS_AT: usize = 0x28;
const SECTION_COUNT_AT: usize = 0x3c;
/// Offsets in a segment entry: its position and its size in the file.
const OFFSET_AT: usize = 0x08;
const SIZE_AT: usize = 0x20;

/// An archive of the binaries, which is written on request.
#[derive(Debug)]
pub struct Packed {
    /// The SHA-256 of the uncompressed archive, in hexadecimal.
    pub hash: String,
    /// The minimum glibc version; empty if glibc is not needed.
    pub glibc: String,
    source: Source,
}

/// The files that an archive is made from.
#[derive(Debug)]
enum Source {
    /// They stay open, so that an upgrade which replaces them does not change the archive.
    Binaries { main: File, hook: Option<File> },
    /// An `ops/package` archive.
    Package(PathBuf),
}

impl Packed {
    fn new(source: Source) -> io::Result<Self> {
        let mut hasher = HashWriter::new();
        let glibc = source.write_tar(&mut hasher)?;
        Ok(Self { hash: hasher.finish(), glibc, source })
    }

    /// Returns the archive, compressed at a fast level, which suits a LAN.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn compress(&self) -> io::Result<Vec<u8>> {
        let mut compressed = GzEncoder::new(Vec::new(), Compression::fast());
        self.source.write_tar(&mut compressed)?;
        compressed.finish()
    }
}

impl Source {
    /// Writes the archive, and returns the glibc version that the main binary needs.
    fn write_tar(&self, to: &mut dyn Write) -> io::Result<String> {
        let mut archive = tar::Builder::new(to);
        let mut glibc = None;
        match self {
            Self::Binaries { main, hook } => {
                glibc = Some(add(&mut archive, MAIN_BINARY, without_sections(main)?)?);
                if let Some(hook) = hook {
                    add(&mut archive, HOOK_BINARY, without_sections(hook)?)?;
                }
            }
            Self::Package(path) => {
                let mut from = tar::Archive::new(GzDecoder::new(BufReader::new(File::open(path)?)));
                for entry in from.entries()? {
                    let entry = entry?;
                    let path = entry.path()?.into_owned();
                    let name = [MAIN_BINARY, HOOK_BINARY].into_iter().find(|it| path.ends_with(it));
                    if let Some(name) = name
                        && entry.header().entry_type().is_file()
                    {
                        let needed = add(&mut archive, name, (entry.size(), entry))?;
                        if name == MAIN_BINARY {
                            glibc = Some(needed);
                        }
                    }
                }
                // The decoder verifies gzip's checksum only at the end of the file.
                io::copy(&mut from.into_inner(), &mut io::sink())?;
            }
        }
        archive.finish()?;
        glibc.ok_or_else(|| io::ErrorKind::InvalidData.into())
    }
}

/// Packs the running binary; on Linux, even if its file has been replaced.
///
/// # Errors
/// If a file cannot be read.
pub fn pack_own() -> io::Result<Packed> {
    pack(&platform::readable_executable()?)
}

/// Packs a binary, together with the hook binary if that is next to it.
///
/// # Errors
/// If a file cannot be read.
pub fn pack(binary: &Path) -> io::Result<Packed> {
    let hook = File::open(binary.with_file_name(HOOK_BINARY)).ok();
    let hook = hook.filter(|hook| hook.metadata().is_ok_and(|found| found.is_file()));
    Packed::new(Source::Binaries { main: File::open(binary)?, hook })
}

/// Repacks the binaries from an `ops/package` archive, which may be for another platform.
///
/// # Errors
/// If the archive cannot be read, or contains no nexus binary.
pub fn pack_archive(path: &Path) -> io::Result<Packed> {
    Packed::new(Source::Package(path.to_owned()))
}

/// Verifies an archive against the `SHA256SUMS` in its folder, if that file lists it.
///
/// # Errors
/// If a file cannot be read, or the checksum differs.
pub fn verify_checksum(archive: &Path) -> io::Result<()> {
    let sums = match std::fs::read_to_string(archive.with_file_name(CHECKSUMS)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        read => read?,
    };
    let mut lines = sums.lines().filter_map(|line| line.split_once(' '));
    let listed = lines.find(|(_, name)| {
        Path::new(name.trim_matches([' ', '*'])).file_name() == archive.file_name()
    });
    let Some((expected, _)) = listed else { return Ok(()) };
    let mut hasher = HashWriter::new();
    io::copy(&mut File::open(archive)?, &mut hasher)?;
    if hasher.finish().eq_ignore_ascii_case(expected) {
        return Ok(());
    }
    Err(io::Error::other(format!("the checksum differs from {CHECKSUMS}: download both again")))
}

/// Appends a binary of a given size, and returns the glibc version that it needs.
fn add(
    archive: &mut tar::Builder<impl Write>,
    name: &str,
    (bytes, binary): (u64, impl Read),
) -> io::Result<String> {
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o755);
    header.set_size(bytes);
    let mut scanner = GlibcScanner::new(binary);
    archive.append_data(&mut header, name, &mut scanner)?;
    Ok(scanner.version())
}

/// Returns the size and the content of an ELF file up to the end of its segments. The rest is only
/// for linkers and debuggers, and is most of a development build. Other files are unchanged.
fn without_sections(file: &File) -> io::Result<(u64, impl Read)> {
    let mut rest = FileReader { file, offset: 0 };
    let mut header = Vec::new();
    rest.by_ref().take(HEADER_BYTES).read_to_end(&mut header)?;
    let mut bytes = file.metadata()?.len();
    if let Some(end) = end_of_segments(&header).map(to_u64).filter(|end| *end <= bytes) {
        bytes = end;
        for (at, length) in [(SECTIONS_AT, 8), (SECTION_COUNT_AT, 4)] {
            if let Some(field) = header.get_mut(at..at + length) {
                field.fill(0);
            }
        }
    }
    Ok((bytes, io::Cursor::new(header).chain(rest).take(bytes)))
}

/// Returns where the last segment of an ELF file ends, given the start of the file.
fn end_of_segments(file: &[u8]) -> Option<usize> {
    file.strip_prefix(ELF_MAGIC)?;
    let number = |at: usize, bytes: usize| {
        let bytes = file.get(at..at.checked_add(bytes)?)?;
        let number = bytes.iter().rev().fold(0_u64, |sum, byte| (sum << 8) | u64::from(*byte));
        usize::try_from(number).ok()
    };
    let table = number(SEGMENTS_AT, 8)?;
    let length = number(SEGMENT_BYTES_AT, 2)?;
    let mut end = 0;
    for index in 0..number(SEGMENT_COUNT_AT, 2)? {
        let segment = table.checked_add(index.checked_mul(length)?)?;
        let last = number(segment.checked_add(OFFSET_AT)?, 8)?
            .checked_add(number(segment.checked_add(SIZE_AT)?, 8)?)?;
        end = end.max(last);
    }
    (end > table).then_some(end)
}

/// Returns the newest minor version of glibc that these bytes name.
fn glibc_minor(bytes: &[u8]) -> Option<u32> {
    let minor = |at: usize| {
        let rest = bytes.get(at + GLIBC_PREFIX.len()..)?;
        let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).take(GLIBC_DIGITS_MAX);
        digits.fold(None, |sum: Option<u32>, byte| {
            Some(sum.unwrap_or(0) * 10 + u32::from(byte - b'0'))
        })
    };
    memchr::memmem::find_iter(bytes, GLIBC_PREFIX).filter_map(minor).max()
}

/// A reader that finds the newest glibc version whose symbols a binary requires.
struct GlibcScanner<R> {
    binary: R,
    /// The first bytes of the binary.
    start: Vec<u8>,
    /// The last bytes that were read, because a version may span two reads.
    window: Vec<u8>,
    minor: Option<u32>,
}

impl<R> GlibcScanner<R> {
    fn new(binary: R) -> Self {
        Self { binary, start: Vec::new(), window: Vec::new(), minor: None }
    }

    fn version(&self) -> String {
        // A binary for macOS contains the prefix too, as the constant of this module.
        let minor = if self.start.starts_with(b"\x7fELF") { self.minor } else { None };
        minor.map_or_else(String::new, |minor| format!("2.{minor}"))
    }
}

impl<R: Read> Read for GlibcScanner<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.binary.read(buffer)?;
        let bytes = buffer.get(..count).unwrap_or_default();
        self.start.extend(bytes.iter().take(ELF_MAGIC.len().saturating_sub(self.start.len())));
        self.window.extend_from_slice(bytes);
        self.minor = self.minor.max(glibc_minor(&self.window));
        let scanned = self.window.len().saturating_sub(GLIBC_PREFIX.len() + GLIBC_DIGITS_MAX);
        self.window.drain(..scanned);
        Ok(count)
    }
}

/// A reader with a position of its own, so that several can share a file.
struct FileReader<'a> {
    file: &'a File,
    offset: u64,
}

impl Read for FileReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read_at(buffer, self.offset)?;
        self.offset += to_u64(count);
        Ok(count)
    }
}

/// A writer that only hashes. Without SHA instructions, `ring` is twice as fast as `sha2`, and
/// `nexus invite` waits for this hash.
struct HashWriter(Context);

impl HashWriter {
    fn new() -> Self {
        Self(Context::new(&SHA256))
    }

    /// Returns the SHA-256 in hexadecimal.
    fn finish(self) -> String {
        HEXLOWER.encode(self.0.finish().as_ref())
    }
}

impl Write for HashWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use ring::digest::digest;

    use super::*;

    /// Returns the uncompressed archive, after checking its hash.
    fn download(packed: &Packed) -> Vec<u8> {
        let compressed = packed.compress().unwrap();
        let mut tar = Vec::new();
        GzDecoder::new(compressed.as_slice()).read_to_end(&mut tar).unwrap();
        assert!(compressed.len() < tar.len());
        assert_eq!(HEXLOWER.encode(digest(&SHA256, &tar).as_ref()), packed.hash);
        tar
    }

    #[test]
    fn stripped_binary_still_runs() {
        let own = std::env::current_exe().unwrap();
        let folder = tempfile::tempdir().unwrap();
        let packed = pack(&own).unwrap();
        tar::Archive::new(download(&packed).as_slice()).unpack(folder.path()).unwrap();
        let stripped = folder.path().join("nexus");
        let is_elf = cfg!(target_os = "linux");
        let sizes = [&stripped, &own].map(|file| file.metadata().unwrap().len());
        assert_eq!(sizes[0] < sizes[1], is_elf, "{sizes:?}");
        let listed = Command::new(stripped).arg("--list").output().unwrap();
        assert!(listed.status.success(), "{listed:?}");
        assert_eq!(packed.glibc.starts_with("2."), is_elf, "{}", packed.glibc);
    }

    #[test]
    fn archive_keeps_its_hash_when_the_binary_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let binary = folder.path().join("nexus");
        fs::write(&binary, "old").unwrap();
        let packed = pack(&binary).unwrap();
        fs::remove_file(&binary).unwrap();
        fs::write(&binary, "newer").unwrap();
        download(&packed);
    }

    #[test]
    fn damaged_package_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let [binary, archive, sums] =
            ["nexus", "a.tar.gz", CHECKSUMS].map(|name| folder.path().join(name));
        fs::write(&binary, "binary").unwrap();
        let mut bytes = pack(&binary).unwrap().compress().unwrap();
        fs::write(&archive, &bytes).unwrap();
        verify_checksum(&archive).unwrap();
        let hash = HEXLOWER.encode(digest(&SHA256, &bytes).as_ref());
        fs::write(sums, format!("00  b.tar.gz\n{hash}  a.tar.gz\n")).unwrap();
        verify_checksum(&archive).unwrap();
        download(&pack_archive(&archive).unwrap());

        *bytes.last_mut().unwrap() ^= 1;
        fs::write(&archive, bytes).unwrap();
        assert!(verify_checksum(&archive).is_err() && pack_archive(&archive).is_err());
    }

    #[test]
    fn non_elf_files_are_unchanged() {
        let mut malformed = ELF_MAGIC.to_vec();
        malformed.resize(200, 0xff);
        let long = vec![0xff; 100_000];
        for content in [&b""[..], b"#!/bin/sh\n", ELF_MAGIC, &malformed, &long] {
            let mut file = tempfile::tempfile().unwrap();
            let mut read = Vec::new();
            file.write_all(content).unwrap();
            let (bytes, mut reader) = without_sections(&file).unwrap();
            reader.read_to_end(&mut read).unwrap();
            assert!(bytes == to_u64(content.len()) && read == content);
        }
    }

    #[test]
    fn only_elf_files_need_glibc_wherever_a_read_ends() {
        let glibc = |binary: &[u8], at: usize| {
            let (first, second) = binary.split_at(at);
            let mut scanner = GlibcScanner::new(first.chain(second));
            io::copy(&mut scanner, &mut io::sink()).unwrap();
            scanner.version()
        };
        let versions = b"GLIBC_2.4 GLIBC_2.28\0GLIBC_2. GLIBC_2.9".as_slice();
        let binary = [ELF_MAGIC, versions].concat();
        for at in 0..binary.len() {
            assert_eq!(glibc(&binary, at), "2.28", "{at}");
        }
        assert_eq!([glibc(ELF_MAGIC, 0), glibc(versions, 0)], ["", ""]);
    }
}
