//! The git data that builds read from a clone: its tags, and the address of origin.
//!
//! A clone from `nexus repo clone` has neither, and others may be stale. So each worker keeps the
//! facts of the other machines' clones beside its replica.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use nexus_git::{GitError, at, files, quoted};
use nexus_ids::CommitId;

use super::owner_clone::FETCHED_TAGS;
use super::{OwnerClone, Replica, is_object_id};
use crate::sandbox::without_credentials;

/// The folder in the replica with one file for each other machine.
const FOLDER: &str = "nexus-clone-facts";

/// A tag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Tag {
    /// The full name of the ref.
    pub(super) name: String,
    /// The id of the commit, or of the annotation.
    pub(super) id: String,
    pub(super) commit: String,
}

/// The facts of one clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CloneFacts {
    /// The address of origin, without credentials.
    pub(super) origin: Option<String>,
    pub(super) tags: Vec<Tag>,
    /// A pack with the annotations; empty if there are none.
    pub(super) pack: Vec<u8>,
}

impl CloneFacts {
    /// The size limit of the encoded facts.
    pub const BYTES_MAX: u64 = 32 << 20;

    /// Reads a clone's tags of a commit of the replica, and of its ancestors. Origin's tags add
    /// those that the owner has not fetched.
    ///
    /// # Errors
    /// If git fails.
    pub fn read(
        owner: &OwnerClone,
        replica: &Replica,
        commit: &CommitId,
    ) -> Result<Self, GitError> {
        let objects = replica.shared_folder().join("objects");
        let git = owner.git().env("GIT_ALTERNATE_OBJECT_DIRECTORIES", quoted(&objects));
        let origin =
            git.line(&["config", "--get", &format!("remote.{}.url", owner.origin_name()?)])?;
        let origin =
            origin.map(|it| if it.starts_with("http") { without_credentials(&it) } else { it });
        let format = "--format=%(refname) %(objectname) %(*objectname)";
        let list = ["for-each-ref", "--merged", commit, format, FETCHED_TAGS, "refs/tags"];
        let list = git.text(&list)?.replace(FETCHED_TAGS, "refs/tags");
        // git lists the owner's own tags last, so they win.
        let named = list.lines().filter_map(parse_tag).map(|tag| (tag.name.clone(), tag));
        let mut by_name = BTreeMap::new();
        by_name.extend(named);
        let tags = Vec::from_iter(by_name.into_values());
        let annotated = tags.iter().filter(|tag| tag.id != tag.commit);
        let ids: String = annotated.flat_map(|tag| [&tag.id, "\n"]).collect();
        let pack = match ids.as_bytes() {
            [] => Vec::new(),
            ids => git.run_with_input(&["pack-objects", "-q", "--stdout"], ids)?,
        };
        Ok(Self { origin, tags, pack })
    }

    /// Returns a line with the origin, a line for each tag, a zero byte and the pack.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let tags = self.tags.iter().map(|it| format!("\n{} {} {}", it.name, it.id, it.commit));
        let text = self.origin.clone().unwrap_or_default() + &tags.collect::<String>();
        [text.as_bytes(), &[0], &self.pack].concat()
    }

    /// Decodes another machine's facts, without the lines that are invalid.
    fn decode(bytes: &[u8]) -> Self {
        let mut parts = bytes.splitn(2, |byte| *byte == 0);
        let text = String::from_utf8_lossy(parts.next().unwrap_or_default());
        let mut lines = text.split('\n');
        // A path or a transport's command would mean something else on this machine.
        let is_address =
            |it: &&str| it.contains(':') && !it.contains("::") && !it.contains(char::is_control);
        Self {
            origin: lines.next().filter(is_address).map(str::to_owned),
            tags: lines.filter_map(parse_tag).collect(),
            pack: parts.next().unwrap_or_default().to_vec(),
        }
    }
}

fn parse_tag(line: &str) -> Option<Tag> {
    let mut words = line.split_whitespace();
    let name = words.next()?;
    let id = words.next()?;
    let commit = words.next().unwrap_or(id);
    let is_forbidden = |it: char| it.is_control() || "~^:?*[\\".contains(it);
    let is_valid =
        name.starts_with("refs/tags/") && !name.contains(is_forbidden) && !name.contains("..");
    (is_valid && is_object_id(id) && is_object_id(commit)).then(|| Tag {
        name: name.into(),
        id: id.into(),
        commit: commit.into(),
    })
}

impl Replica {
    /// Stores the encoded facts of another machine's clone.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn store_clone_facts(&self, machine: u64, bytes: &[u8]) -> Result<(), GitError> {
        let folder = self.facts_folder();
        fs::create_dir_all(&folder).map_err(at(&folder))?;
        files::write(&folder, &machine.to_string(), bytes)
    }

    /// Returns the facts of the other machines' clones, in the order of the machines.
    pub(super) fn clone_facts(&self) -> Vec<CloneFacts> {
        let entries = fs::read_dir(self.facts_folder()).into_iter().flatten().flatten();
        let mut machines =
            Vec::from_iter(entries.filter_map(|it| it.file_name().to_str()?.parse().ok()));
        machines.sort_unstable();
        let file = |machine: u64| self.facts_folder().join(machine.to_string());
        let read =
            machines.into_iter().filter_map(|it| files::read(&file(it), CloneFacts::BYTES_MAX));
        read.map(|bytes| CloneFacts::decode(&bytes)).collect()
    }

    fn facts_folder(&self) -> PathBuf {
        self.folder().join(FOLDER)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn decoding_keeps_valid_facts_and_only_tags(
            name in "refs/(tags|heads)/[a-b.é/ \n^]{1,5}",
            pack in proptest::collection::vec(any::<u8>(), 0..8),
        ) {
            let tag = Tag { name: name.clone(), id: "a".repeat(40), commit: "b".repeat(40) };
            let origin = Some("git@forge.test:shop".to_owned());
            let facts = CloneFacts { origin, tags: vec![tag], pack };
            let decoded = CloneFacts::decode(&facts.encode());
            if name.contains("tags") && !name.contains([' ', '\n', '^']) && !name.contains("..") {
                prop_assert_eq!(&decoded, &facts);
            }
            for Tag { name, .. } in decoded.tags {
                prop_assert!(name.starts_with("refs/tags/") && !name.contains([' ', '\n', '^']));
            }
        }
    }
}
