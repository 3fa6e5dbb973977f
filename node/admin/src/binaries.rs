//! Packs the nexus binaries into a tar archive for other machines, without debug information.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use data_encoding::HEXLOWER;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use nexus_node_format::to_u64;
use nexus_rt::platform;
use sha2::{Digest as _, Sha256};

/// The file name of the main binary.
const MAIN_BINARY: &str = "nexus";
/// The file name of the hook binary, next to the main one.
const HOOK_BINARY: &str = "nexus-hook";
/// The start of a 64-bit, little-endian ELF file.
const ELF_MAGIC: &[u8] = b"\x7fELF\x02\x01";
/// The prefix of glibc's symbol versions.
const GLIBC_PREFIX: &[u8] = b"GLIBC_2.";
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

/// An archive of the binaries.
#[derive(Debug)]
pub struct Packed {
    /// The archive.
    pub tar: Vec<u8>,
    /// Its SHA-256, in hexadecimal.
    pub hash: String,
    /// The minimum glibc version; empty if glibc is not needed.
    pub glibc: String,
}

/// Returns the path of the running binary. It is cached at the node's start, because an upgrade may
/// replace the file.
///
/// # Errors
/// If the operating system cannot report the path.
pub fn own_path() -> io::Result<&'static Path> {
    static OWN: OnceLock<PathBuf> = OnceLock::new();
    if let Some(own) = OWN.get() {
        return Ok(own);
    }
    let own = platform::own_executable()?;
    Ok(OWN.get_or_init(|| own))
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
pub(crate) fn pack(binary: &Path) -> io::Result<Packed> {
    let main = strip_sections(std::fs::read(binary)?);
    let glibc = glibc(&main);
    let mut archive = tar::Builder::new(Vec::with_capacity(main.len().saturating_add(4_096)));
    add(&mut archive, MAIN_BINARY, &main)?;
    if let Ok(hook) = std::fs::read(binary.with_file_name(HOOK_BINARY)) {
        add(&mut archive, HOOK_BINARY, &strip_sections(hook))?;
    }
    let tar = archive.into_inner()?;
    Ok(Packed { hash: HEXLOWER.encode(&Sha256::digest(&tar)), glibc, tar })
}

/// Repacks the binaries from an `ops/package` archive, which may be for another platform.
///
/// # Errors
/// If the archive cannot be read, or contains no nexus binary.
pub fn pack_archive(path: &Path) -> io::Result<Packed> {
    let file = io::BufReader::new(std::fs::File::open(path)?);
    let mut from = tar::Archive::new(GzDecoder::new(file));
    let mut binaries = BTreeMap::new();
    for entry in from.entries()? {
        let mut entry = entry?;
        let name = entry.path()?.file_name().map(|name| name.to_string_lossy().into_owned());
        let name = name.filter(|name| entry.header().entry_type().is_file() && is_binary(name));
        if let Some(name) = name {
            let mut binary = Vec::new();
            io::Read::read_to_end(&mut entry, &mut binary)?;
            binaries.insert(name, binary);
        }
    }
    let main = binaries.get(MAIN_BINARY).ok_or(io::ErrorKind::InvalidData)?;
    let glibc = glibc(main);
    let mut archive = tar::Builder::new(Vec::new());
    for (name, binary) in &binaries {
        add(&mut archive, name, binary)?;
    }
    let tar = archive.into_inner()?;
    Ok(Packed { hash: HEXLOWER.encode(&Sha256::digest(&tar)), glibc, tar })
}

fn is_binary(name: &str) -> bool {
    [MAIN_BINARY, HOOK_BINARY].contains(&name)
}

fn add(archive: &mut tar::Builder<Vec<u8>>, name: &str, binary: &[u8]) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o755);
    header.set_size(to_u64(binary.len()));
    archive.append_data(&mut header, name, binary)
}

/// Compresses an archive at a fast level, which suits a LAN.
///
/// # Errors
/// Never in practice, since it writes to memory.
pub fn compress(tar: &[u8]) -> io::Result<Vec<u8>> {
    let mut packed = GzEncoder::new(Vec::with_capacity(tar.len() / 2), Compression::fast());
    io::Write::write_all(&mut packed, tar)?;
    packed.finish()
}

/// Strips everything after the segments of an ELF file. That part is only for linkers and
/// debuggers, and is most of a development build. Other files are returned unchanged.
fn strip_sections(mut file: Vec<u8>) -> Vec<u8> {
    let Some(end) = end_of_segments(&file) else { return file };
    file.truncate(end);
    for (at, length) in [(SECTIONS_AT, 8), (SECTION_COUNT_AT, 4)] {
        if let Some(field) = file.get_mut(at..at + length) {
            field.fill(0);
        }
    }
    file
}

/// Returns where the last segment of an ELF file ends.
fn end_of_segments(file: &[u8]) -> Option<usize> {
    file.strip_prefix(ELF_MAGIC)?;
    let number = |at: usize, bytes: usize| {
        let bytes = file.get(at..at.checked_add(bytes)?)?;
        let number = bytes.iter().rev().fold(0_u64, |sum, byte| (sum << 8) | u64::from(*byte));
        usize::try_from(number).ok()
    };
    let (table, length) = (number(SEGMENTS_AT, 8)?, number(SEGMENT_BYTES_AT, 2)?);
    let mut end = 0;
    for index in 0..number(SEGMENT_COUNT_AT, 2)? {
        let segment = table.checked_add(index.checked_mul(length)?)?;
        let last = number(segment.checked_add(OFFSET_AT)?, 8)?
            .checked_add(number(segment.checked_add(SIZE_AT)?, 8)?)?;
        end = end.max(last);
    }
    (end > table && end <= file.len()).then_some(end)
}

/// Returns the newest glibc version whose symbols a binary requires.
fn glibc(binary: &[u8]) -> String {
    // A binary for macOS contains the prefix too, as the constant of this module.
    if !binary.starts_with(b"\x7fELF") {
        return String::new();
    }
    let minor = |at: usize| {
        let rest = binary.get(at + GLIBC_PREFIX.len()..)?;
        let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).take(3);
        digits.fold(None, |sum: Option<u32>, byte| {
            Some(sum.unwrap_or(0) * 10 + u32::from(byte - b'0'))
        })
    };
    let found =
        binary.windows(GLIBC_PREFIX.len()).enumerate().filter(|(_, bytes)| *bytes == GLIBC_PREFIX);
    let newest = found.filter_map(|(at, _)| minor(at)).max();
    newest.map_or_else(String::new, |minor| format!("2.{minor}"))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn stripped_binary_still_runs() {
        let own = std::env::current_exe().unwrap();
        let original = std::fs::read(&own).unwrap();
        let stripped = strip_sections(original.clone());
        let is_elf = cfg!(target_os = "linux");
        assert_eq!(
            stripped.len() < original.len(),
            is_elf,
            "{} of {}",
            stripped.len(),
            original.len()
        );
        let folder = tempfile::tempdir().unwrap();
        let packed = pack(&own).unwrap();
        let unpacked = tar::Archive::new(&*packed.tar).unpack(folder.path());
        unpacked.unwrap();
        let listed = Command::new(folder.path().join("nexus")).arg("--list").output().unwrap();
        assert!(listed.status.success(), "{listed:?}");
        assert_eq!(packed.glibc.starts_with("2."), is_elf, "{}", packed.glibc);
        assert_eq!(packed.hash.len(), 64);
        assert!(compress(&packed.tar).unwrap().len() < packed.tar.len());
    }

    #[test]
    fn non_elf_files_are_unchanged() {
        for file in [&b""[..], b"#!/bin/sh\n", b"\x7fELF\x02\x01", &[0xff; 100]] {
            assert_eq!(strip_sections(file.to_vec()), file);
        }
        let mut malformed = b"\x7fELF\x02\x01".to_vec();
        malformed.resize(200, 0xff);
        assert_eq!(strip_sections(malformed.clone()), malformed);
    }

    #[test]
    fn only_elf_files_need_glibc() {
        let versions = b"GLIBC_2.4 GLIBC_2.28\0GLIBC_2. GLIBC_2.9".as_slice();
        assert_eq!(glibc(&[ELF_MAGIC, versions].concat()), "2.28");
        assert_eq!([glibc(ELF_MAGIC), glibc(versions)], ["", ""]);
    }
}
