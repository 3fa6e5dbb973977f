//! A property test: any set of files arrives unchanged.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use proptest::collection::vec;
use proptest::prelude::*;

use super::support::{Machines, commit, files, status};

#[derive(Debug, Clone)]
pub(crate) enum Kind {
    File(Vec<u8>, bool),
    Link(u8),
    Gone,
}

fn name() -> impl Strategy<Value = Vec<u8>> {
    let byte = prop_oneof![4 => 0x20..0x7f_u8, 1 => any::<u8>()];
    let is_name = |name: &Vec<u8>| {
        // git refuses its reserved names in any letter case.
        let text = String::from_utf8_lossy(name).to_lowercase();
        !name.contains(&0) && !name.contains(&b'/') && name != b"." && name != b".."
            && !text.starts_with(".git") && !text.starts_with("git~")
            // macOS refuses names that are not UTF-8.
            && (cfg!(target_os = "linux") || name.is_ascii())
            // A backslash is a path separator on Windows.
            && !name.contains(&b'\\')
    };
    vec(byte, 1..12).prop_filter("is no name", is_name)
}

pub(crate) fn kind() -> impl Strategy<Value = Kind> {
    let text =
        prop_oneof![vec(any::<u8>(), 0..200), "[a-c\r\n]{0,30}".prop_map(String::into_bytes)];
    prop_oneof![
        6 => (text, any::<bool>()).prop_map(|(text, runs)| Kind::File(text, runs)),
        1 => any::<u8>().prop_map(Kind::Link),
        2 => Just(Kind::Gone),
    ]
}

/// Replaces or deletes the file at a path, unless the path conflicts with existing entries.
pub(crate) fn put(folder: &Path, names: &[Vec<u8>], kind: &Kind) {
    let path =
        names.iter().fold(folder.to_owned(), |path, name| path.join(OsStr::from_bytes(name)));
    if fs::create_dir_all(path.parent().unwrap()).is_err() || path.is_dir() {
        return;
    }
    fs::remove_file(&path).ok();
    match kind {
        Kind::File(text, runs) => {
            fs::write(&path, text).unwrap();
            let mode = if *runs { 0o755 } else { 0o644 };
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        }
        Kind::Link(to) => symlink(format!("../{to}"), &path).unwrap(),
        Kind::Gone => {}
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]
    #[test]
    fn any_files_arrive(
        old in vec((vec(name(), 1..4), kind()), 0..12),
        new in vec((vec(name(), 1..4), kind()), 0..12),
        again in vec((any::<prop::sample::Index>(), kind()), 0..6),
        is_repository: bool,
    ) {
        let machines = Machines::new();
        let folder = machines.here.user.join("pot");
        fs::create_dir(&folder).unwrap();
        if is_repository {
            machines.repository("pot");
        }
        old.iter().for_each(|(names, kind)| put(&folder, names, kind));
        if is_repository {
            commit(&folder, "old");
        }
        new.iter().for_each(|(names, kind)| put(&folder, names, kind));
        if !old.is_empty() {
            for (which, kind) in &again {
                put(&folder, &which.get(&old).0, kind);
            }
        }
        let there = machines.move_folder(&folder);
        prop_assert_eq!(files(&there), files(&folder));
        if is_repository {
            prop_assert_eq!(status(&there), status(&folder));
        }
    }
}
