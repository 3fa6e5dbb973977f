//! The marked texts, and the search for them in answers and files.
//!
//! RocksDB and the search index compress with LZ4, which stores bytes literally unless they repeat
//! earlier ones. A mark is random, so its first copy in a block stays readable, except where four
//! letters repeat by chance. The search therefore accepts any one of three pieces of a mark, which
//! also finds a shortened text. Git compresses with zlib, so its objects are unpacked.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use data_encoding::{BASE64, BASE64URL, HEXLOWER, HEXUPPER};
use sha2::{Digest as _, Sha256};

/// The length of a piece: nine bytes for base64, at each of its three alignments.
const PIECE_BYTES: usize = 11;

/// A form in which a piece of a mark may be stored.
type Needle = (Vec<u8>, Mark);

/// All needles, indexed by their first two bytes, so that one pass finds them all.
static NEEDLES: LazyLock<Vec<Vec<Needle>>> = LazyLock::new(|| {
    let mut needles = vec![Vec::new(); 1 << 16];
    for mark in Mark::ALL {
        for piece in mark.text().as_bytes().windows(PIECE_BYTES).step_by(PIECE_BYTES - 1) {
            let mut forms = vec![piece.to_vec()];
            forms.extend([HEXLOWER.encode(piece), HEXUPPER.encode(piece)].map(String::into_bytes));
            for groups in piece.windows(9) {
                forms.push(BASE64.encode(groups).into_bytes());
                forms.push(BASE64URL.encode(groups).into_bytes());
            }
            for form in forms {
                let start = index(&form);
                needles[start].push((form, mark));
            }
        }
    }
    needles
});

/// A text that Ann plants, named after its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mark {
    MessageToAgent,
    MessageFromAgent,
    MessageBetweenAgents,
    MessageToBob,
    MessageFromBob,
    PendingReminder,
    DeliveredReminder,
    Session,
    Home,
    Webhook,
    /// A post in the global chat. Finding it proves that the search can read a file.
    Public,
}

impl Mark {
    pub(super) const ALL: [Self; 11] = [
        Self::MessageToAgent,
        Self::MessageFromAgent,
        Self::MessageBetweenAgents,
        Self::MessageToBob,
        Self::MessageFromBob,
        Self::PendingReminder,
        Self::DeliveredReminder,
        Self::Session,
        Self::Home,
        Self::Webhook,
        Self::Public,
    ];

    /// Returns 32 lower-case letters, which no interface escapes or splits into words.
    pub(super) fn text(self) -> String {
        let digest = Sha256::digest(format!("{self:?}").as_bytes());
        digest.iter().map(|byte| char::from(b'a' + byte % 26)).collect()
    }

    /// Returns whether an outsider of this name may read the mark.
    pub(super) fn is_readable_by(self, name: &str) -> bool {
        let is_shared_with_bob = matches!(self, Self::MessageToBob | Self::MessageFromBob);
        self == Self::Public || (is_shared_with_bob && name == "bob")
    }
}

fn index(bytes: &[u8]) -> usize {
    usize::from(u16::from_be_bytes([bytes[0], bytes[1]]))
}

/// Returns the marks in some bytes, whether plain, in hex or in base64.
pub(super) fn find(bytes: &[u8]) -> BTreeSet<Mark> {
    let needles = NEEDLES.as_slice();
    let mut found = BTreeSet::new();
    for at in 0..bytes.len().saturating_sub(1) {
        let rest = &bytes[at..];
        for (needle, mark) in &needles[index(rest)] {
            if rest.starts_with(needle) {
                found.insert(*mark);
            }
        }
    }
    found
}

/// Returns each mark in a file or below a folder, with the file that has it.
pub(super) fn find_in_files(path: &Path) -> Vec<(Mark, PathBuf)> {
    let mut found = Vec::new();
    for file in files(path) {
        let mut bytes = match std::fs::read(&file) {
            Ok(bytes) => bytes,
            // A running node replaces its files.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
            Err(error) => panic!("{}: {error}", file.display()),
        };
        if file.ends_with("HEAD") && file.with_file_name("objects").is_dir() {
            bytes.extend(git_objects(file.parent().unwrap()));
        }
        found.extend(find(&bytes).into_iter().map(|mark| (mark, file.clone())));
    }
    found
}

fn git_objects(repository: &Path) -> Vec<u8> {
    let mut git = Command::new("git");
    git.arg("--git-dir").arg(repository).args(["cat-file", "--batch-all-objects", "--batch"]);
    let output = git.output().unwrap();
    assert!(output.status.success(), "{git:?}: {}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

/// Returns the regular files at or below a path, without following links.
pub(super) fn files(path: &Path) -> Vec<PathBuf> {
    let Ok(metadata) = path.symlink_metadata() else { return Vec::new() };
    if metadata.is_file() {
        return vec![path.to_owned()];
    }
    if !metadata.is_dir() {
        return Vec::new();
    }
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    entries.flat_map(|entry| files(&entry.path())).collect()
}

#[test]
fn search_finds_a_mark_that_is_encoded_or_cut() {
    for padding in ["", "x", "xx"] {
        let text = format!("{padding}{}", Mark::Home.text());
        let bytes = text.as_bytes();
        for form in [BASE64.encode(bytes), HEXLOWER.encode(bytes), text[..14].to_owned()] {
            assert_eq!(find(form.as_bytes()), BTreeSet::from([Mark::Home]), "{form}");
        }
    }
    assert_eq!(find(b"an ordinary answer"), BTreeSet::new());
}
