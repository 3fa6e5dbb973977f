//! Corrects git's view of a disk that ignores letter case or normalises Unicode, as a Mac's does.
//!
//! There, a path that opens need not exist under that name. The disk itself is asked, because git's
//! settings describe the owner's clone, which may be on another one.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use unicode_normalization::UnicodeNormalization as _;

use super::Differences;
use crate::{Entries, Git, GitError, files};

/// The names that git has for the files of a folder.
struct Names<'a> {
    git: &'a Git,
    index: &'a Entries,
    /// The files and folders of the index, by their composed lower-case form.
    spellings: BTreeMap<String, BTreeSet<&'a Path>>,
    /// The files and folders that were checked out, in their composed form.
    checked_out: BTreeSet<String>,
}

/// Returns whether a file also opens under a name in another letter case or Unicode form.
pub fn has_other_spelling(root: &Path, name: &Path) -> bool {
    let Some(text) = name.to_str() else { return false };
    let others =
        [text.to_lowercase(), text.to_uppercase(), text.nfc().collect(), text.nfd().collect()];
    others.iter().any(|other| other != text && is_same_file(root, name, Path::new(other)))
}

/// Removes the differences that only the disk has made, and finds renames of letter case.
pub(super) fn correct(git: &Git, base: &str, found: &mut Differences) -> Result<(), GitError> {
    keep_hidden_namesakes(git, base, found)?;
    if !found.modified.union(&found.untracked).any(|name| has_other_spelling(&git.folder, name)) {
        return Ok(());
    }
    let index = git.index()?;
    let checked_out = git.tree(base)?.keys().flat_map(|it| it.ancestors()).map(composed).collect();
    let mut names = Names { git, index: &index, spellings: BTreeMap::new(), checked_out };
    for name in index.keys().flat_map(|name| name.ancestors()) {
        names.spellings.entry(composed(name).to_lowercase()).or_default().insert(name);
    }
    for name in std::mem::take(&mut found.untracked) {
        match *names.entries_of(&name) {
            [] => drop(found.untracked.insert(names.in_known_folder(&name))),
            [old] if names.is_rename(old, &name) => {
                found.modified.remove(old);
                found.renamed.push((old.to_owned(), names.in_known_folder(&name)));
            }
            _ => {}
        }
    }
    for name in found.modified.clone() {
        let entries = names.entries_of(&name);
        if entries.len() > 1 && names.visible(&entries)? != Some(&name) {
            found.modified.remove(&name);
            found.hidden.insert(name);
        }
    }
    Ok(())
}

/// Keeps the entries that are gone only because a later one, which git wrote over them, is gone.
fn keep_hidden_namesakes(git: &Git, base: &str, found: &mut Differences) -> Result<(), GitError> {
    let is_gone = |name: &&PathBuf| git.folder.join(name).symlink_metadata().is_err();
    let gone: Vec<_> = found.modified.iter().filter(is_gone).cloned().collect();
    if gone.is_empty() || !has_other_spelling(&git.folder, Path::new(".git")) {
        return Ok(());
    }
    let tree = git.tree(base)?;
    let last: BTreeMap<_, _> =
        tree.keys().map(|name| (composed(name).to_lowercase(), name)).collect();
    for name in gone.into_iter().filter(|name| tree.contains_key(name)) {
        if last.get(&composed(&name).to_lowercase()) != Some(&&name) {
            found.modified.remove(&name);
            found.hidden.insert(name);
        }
    }
    Ok(())
}

impl<'a> Names<'a> {
    /// Returns the index's names for a file or folder on the disk.
    fn known_as(&self, name: &Path) -> impl Iterator<Item = &'a Path> {
        let similar = self.spellings.get(&composed(name).to_lowercase()).into_iter().flatten();
        similar.copied().filter(move |known| is_same_file(&self.git.folder, name, known))
    }

    fn entries_of(&self, name: &Path) -> Vec<&'a Path> {
        self.known_as(name).filter(|known| self.index.contains_key(*known)).collect()
    }

    /// Spells a new file's folder in the Unicode form that the index has.
    fn in_known_folder(&self, name: &Path) -> PathBuf {
        let respelled = name.ancestors().skip(1).find_map(|folder| {
            let known = self.known_as(folder).find(|known| composed(known) == composed(folder))?;
            Some(known.join(name.strip_prefix(folder).ok()?))
        });
        respelled.unwrap_or_else(|| name.to_owned())
    }

    /// Returns false if the names differ only because the disk has normalised one, or has merged
    /// two folders such as `Docs` and `docs`.
    fn is_rename(&self, old: &Path, new: &Path) -> bool {
        old.ancestors().zip(new.ancestors()).any(|(old, new)| {
            last_part(old) != last_part(new)
                && ![old, new].iter().all(|name| self.checked_out.contains(&composed(name)))
        })
    }

    /// Returns the one among several entries that their common file stands for: that with its
    /// content, or else that with its name. git checks the last one out last.
    fn visible(&self, entries: &[&'a Path]) -> Result<Option<&'a Path>, GitError> {
        let Some(first) = entries.first() else { return Ok(None) };
        let path = self.git.folder.join(first);
        let hash = ["hash-object", "--", &first.to_string_lossy()];
        let id = if files::is_file(&path) { self.git.line(&hash)? } else { None };
        let has_content = |name: &&&Path| self.index.get(**name).map(|it| &it.id) == id.as_ref();
        let listing = path.parent().and_then(|folder| fs::read_dir(folder).ok());
        let listed: Vec<_> =
            listing.into_iter().flatten().flatten().map(|it| last_part(&it.path())).collect();
        let named = entries.iter().rfind(|name| listed.contains(&last_part(name)));
        let same = named.filter(has_content).or_else(|| entries.iter().find(has_content));
        Ok(same.or(named).or(entries.last()).copied())
    }
}

/// Returns whether two names lead to one entry of a folder. Two hard links do not.
fn is_same_file(root: &Path, one: &Path, other: &Path) -> bool {
    let [Ok(first), Ok(second)] = [one, other].map(|name| root.join(name).symlink_metadata())
    else {
        return false;
    };
    let is_listed = |name: &Path| {
        let listing = name.parent().and_then(|parent| fs::read_dir(root.join(parent)).ok());
        listing.is_none_or(|all| all.flatten().any(|it| Some(&*it.file_name()) == name.file_name()))
    };
    let are_links = || one != other && one.ancestors().chain(other.ancestors()).all(is_listed);
    (first.dev(), first.ino()) == (second.dev(), second.ino())
        && (first.is_dir() || first.nlink() == 1 || !are_links())
}

fn composed(name: &Path) -> String {
    name.to_string_lossy().nfc().collect()
}

fn last_part(name: &Path) -> Option<String> {
    name.file_name().map(|part| composed(Path::new(part)))
}
