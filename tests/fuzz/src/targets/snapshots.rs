//! Snapshots: the manifest, and the receiver.
//!
//! The parts are the manifest without its checksum, the script of a faulty sender, and the contents
//! of the files.

use std::path::Path;

use nexus_raft::fuzzing::{check_receiver, seal_manifest};

use super::backups::golden_manifest;
use crate::input::join;
use crate::sandbox::{Sandbox, is_confined};

pub(crate) fn run(parts: &[&[u8]]) -> bool {
    let [manifest, script, contents @ ..] = parts else { return false };
    if !seal_manifest(manifest).is_some_and(|(_, names)| names.iter().all(|it| is_confined(it))) {
        return false;
    }
    let sandbox = Sandbox::new();
    let is_accepted = check_receiver(&sandbox.path("state"), manifest, script, contents);
    sandbox.assert_only(&["state"]);
    let root = sandbox.path("state");
    for path in sandbox.files().keys() {
        assert_eq!(path.ancestors().nth(2), Some(&*root), "a file has left its snapshot's folder");
    }
    is_accepted
}

pub(crate) fn seeds(_root: &Path) -> Vec<Vec<u8>> {
    let every_step: Vec<u8> = (0..8).flat_map(|step| [step, step % 5, 0]).collect();
    let contents = join(&[b"", b"table", b"current", b"manifest", b"options"]);
    [&[][..], &every_step].map(|script| join(&[&golden_manifest(), script, &contents])).into()
}
