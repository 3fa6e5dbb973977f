//! A snapshot's receiver, driven by a faulty sender and then by a correct one.

use std::fs;
use std::io;
use std::path::Path;

use super::file_entry;
use crate::snapshot::SnapshotFolder;
use crate::snapshot::manifest::Manifest;
use crate::snapshot::receive::Receiver;
use crate::wire::decode;

/// The maximum number of steps of the faulty sender.
const STEPS_MAX: usize = 32;

/// Offers an encoded manifest to a receiver in `root`, and runs `script`, three bytes to a step.
/// Asserts that a correct sender can then finish the transfer, with exactly these contents.
///
/// The first files get the sizes and checksums of `contents`; the others keep those of the input.
pub fn check_receiver(root: &Path, manifest: &[u8], script: &[u8], contents: &[&[u8]]) -> bool {
    let Ok(mut manifest) = decode::<Manifest>(manifest) else { return false };
    for (file, content) in manifest.files.iter_mut().zip(contents) {
        *file = file_entry(&file.name, content);
    }

    let stored = Manifest::from_bytes(&manifest.to_bytes()).ok();
    let mut receiver = Receiver::new(root);
    if receiver.begin(manifest.clone(), None).is_err() {
        return false;
    }
    assert_eq!(stored.as_ref(), Some(&manifest));

    // The faulty sender: each step sends a valid or invalid chunk, finishes, offers, or restarts.
    let id = manifest.id();
    let mut held = None;
    for &[step, file, number] in script.as_chunks().0.iter().take(STEPS_MAX) {
        let file = file % 8;
        let offset = number % 32;
        let content = contents.get(usize::from(file)).copied().unwrap_or_default();
        let rest = content.get(usize::from(offset)..).unwrap_or_default();
        let chunk = |bytes: &[u8]| drop(receiver.chunk(&id, file.into(), offset.into(), bytes));
        match step % 8 {
            0 => chunk(rest),
            1 => chunk(rest.get(..1).unwrap_or_default()),
            2 => chunk(&vec![number; rest.len()]),
            3 => drop(receiver.chunk(&id, file.into(), u64::MAX - u64::from(offset), rest)),
            4 => held = receiver.finish(&id).ok().or(held),
            5 => drop(receiver.begin(manifest.clone(), held.as_ref())),
            6 => drop(receiver.begin(later(&manifest), held.as_ref())),
            _ => {
                held = None;
                receiver = Receiver::new(root);
            }
        }
    }
    if contents.len() < manifest.files.len() {
        return true;
    }

    // Each attempt discards one damaged file.
    let mut attempts = (0..=manifest.files.len()).map(|_| send(&receiver, &manifest, contents));
    let folder = attempts.find_map(Result::ok).expect("a correct sender finishes the transfer");
    for (file, content) in manifest.files.iter().zip(contents) {
        assert_eq!(fs::read(folder.path().join(&file.name)).ok().as_deref(), Some(*content));
    }
    true
}

/// Returns another snapshot with the same files, which the receiver may take over.
fn later(manifest: &Manifest) -> Manifest {
    let mut later = manifest.clone();
    if let Some(last) = &mut later.meta.last {
        last.index = last.index.wrapping_add(1);
    }
    later
}

fn send(
    receiver: &Receiver,
    manifest: &Manifest,
    contents: &[&[u8]],
) -> io::Result<SnapshotFolder> {
    let id = manifest.id();
    for missing in receiver.begin(manifest.clone(), None)? {
        let rest = || {
            let content = contents.get(usize::try_from(missing.file).ok()?)?;
            content.get(usize::try_from(missing.offset).ok()?..)
        };
        let rest = rest().expect("the receiver asks only for parts of the snapshot");
        receiver.chunk(&id, missing.file, missing.offset, rest)?;
    }
    receiver.finish(&id)
}
