//! Tar archives with valid checksums and any file names.

use tar::{Builder, EntryType, Header};

const BLOCK_BYTES: usize = 512;

/// Returns an archive with these files. Unlike `tar`'s own functions, it refuses no name.
pub(crate) fn write(files: &[(String, &[u8])]) -> Vec<u8> {
    let mut archive = Builder::new(Vec::new());
    let mut append = |kind, name: &[u8], content: &[u8]| {
        let mut header = Header::new_gnu();
        header.as_old_mut().name.iter_mut().zip(name).for_each(|(to, from)| *to = *from);
        header.set_entry_type(kind);
        header.set_size(content.len() as u64);
        header.set_cksum();
        archive.append(&header, content).expect("memory is writable");
    };
    for (name, content) in files {
        if name.len() > Header::new_gnu().as_old().name.len() {
            append(EntryType::GNULongName, b"././@LongLink", name.as_bytes());
        }
        append(EntryType::Regular, name.as_bytes(), content);
    }
    archive.into_inner().expect("memory is writable")
}

/// Corrects the checksum of every block that is marked as a header.
pub(crate) fn seal(archive: &[u8]) -> Vec<u8> {
    let mut archive = archive.to_vec();
    for block in archive.as_chunks_mut::<BLOCK_BYTES>().0 {
        let mut header = Header::from_byte_slice(block).clone();
        if header.as_gnu().is_some() || header.as_ustar().is_some() {
            header.set_cksum();
            *block = *header.as_bytes();
        }
    }
    archive
}
