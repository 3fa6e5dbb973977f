//! Backups.
//!
//! The parts are `tar` and an archive, or `manifest`, a manifest without its checksum, and a name
//! and a content for each attachment. The database's files are always those of the golden backup:
//! RocksDB parses them, not nexus.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::path::Path;

use nexus_raft::fuzzing::{attachment_list, seal_manifest, unpack_backup};
use nexus_raft::{attachment_names, remove_attachments};

use crate::archive;
use crate::input::{join, text};
use crate::sandbox::{Sandbox, is_confined, read_files};

const GOLDEN: &[u8] = include_bytes!("../../../golden/backup-1.tar");
/// The version byte and the checksum before a manifest.
const SEAL_BYTES: usize = 5;

pub(crate) fn run(parts: &[&[u8]]) -> bool {
    match parts {
        [b"tar", backup] => check(&archive::seal(backup)),
        [b"manifest", manifest, attachments @ ..] => {
            build(manifest, attachments).is_some_and(|backup| check(&backup))
        }
        _ => false,
    }
}

fn check(backup: &[u8]) -> bool {
    let sandbox = Sandbox::new();
    let file = sandbox.write("backup.tar", backup);
    let state = sandbox.path("state");
    let attachments = sandbox.path("attachments");
    let is_valid = unpack_backup(&file, &state, &attachments).is_ok();
    sandbox.assert_only(&["backup.tar", "state", "attachments"]);
    let listed = attachment_names(&file);
    let size = remove_attachments(&file);
    if !is_valid {
        return false;
    }
    let listed = listed.expect("a valid backup lists its attachments");
    let listed: BTreeSet<_> = listed.iter().map(|name| attachments.join(name)).collect();
    assert_eq!(listed, read_files(&attachments).into_keys().collect());
    assert_eq!(size.ok(), file.metadata().ok().map(|it| it.len()));
    let unused = sandbox.path("unused");
    unpack_backup(&file, &sandbox.path("again"), &unused)
        .expect("a backup stays valid without its attachments");
    assert!(!unused.exists());
    true
}

fn build(manifest: &[u8], attachments: &[&[u8]]) -> Option<Vec<u8>> {
    let (manifest, names) = seal_manifest(manifest)?;
    let attachments = attachments.as_chunks().0.iter();
    let attachments: Vec<_> = attachments.map(|[name, content]| (text(name), *content)).collect();
    let mut all_names = names.iter().chain(attachments.iter().map(|(name, _)| name));
    if !all_names.all(|name| is_confined(name)) {
        return None;
    }
    let golden = golden_files();
    let list = attachment_list(&attachments);
    let mut files = vec![("MANIFEST.nexus".to_owned(), manifest.as_slice())];
    files.extend(names.into_iter().zip(golden.iter().skip(1).map(Vec::as_slice)));
    if !attachments.is_empty() {
        files.push(("attachments".to_owned(), &list));
        files.extend(attachments);
    }
    Some(archive::write(&files))
}

/// Returns the contents of the golden backup's files, starting with its manifest.
fn golden_files() -> Vec<Vec<u8>> {
    let mut archive = tar::Archive::new(GOLDEN);
    let read = |entry: std::io::Result<tar::Entry<'_, &[u8]>>| {
        let mut content = Vec::new();
        entry?.read_to_end(&mut content).map(|_| content)
    };
    let files = archive.entries().and_then(|entries| entries.map(read).collect());
    files.expect("the golden backup is an archive")
}

/// Returns the golden backup's manifest, without its checksum.
pub(super) fn golden_manifest() -> Vec<u8> {
    golden_files().swap_remove(0).split_off(SEAL_BYTES)
}

pub(crate) fn seeds(_root: &Path) -> Vec<Vec<u8>> {
    let manifest = golden_manifest();
    let attachments: [&[u8]; 4] = [b"shop.bundle", b"commits", b"shop.lfs", b"objects"];
    let with_attachments = build(&manifest, &attachments).expect("the golden manifest is valid");
    vec![
        join(&[b"tar", GOLDEN]),
        join(&[b"tar", &with_attachments]),
        join(&[b"manifest", &manifest, &join(&attachments)]),
    ]
}
