//! Finds the values of `nexus secret` in files, commits and trees, before they are shared.
//!
//! A value that the base's files contain does not count: every machine has it already, and it may
//! be an ordinary word, such as the password `postgres`.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use nexus_rt::CancellationToken;
use nexus_rt::no_follow::Folder;
use nexus_rt::secrets::Redactor;

use crate::{Git, GitError, at, records};

/// The number of bytes that are searched at once.
const WINDOW_BYTES: u64 = 1024 * 1024;

impl Git {
    /// Returns whether any commit after `base`, up to `tip`, adds a secret in a file or a message.
    ///
    /// # Errors
    /// If git fails.
    pub fn history_has_secret(&self, base: &str, tip: &str) -> Result<bool, GitError> {
        Ok(!self.new_secrets(base, tip)?.is_empty())
    }

    /// Returns the files of a tree or commit that contain a secret which `base` lacks.
    ///
    /// # Errors
    /// If git fails.
    pub fn files_with_secrets(&self, base: &str, tip: &str) -> Result<BTreeSet<PathBuf>, GitError> {
        let found = self.new_secrets(base, &format!("{tip}^{{tree}}"))?;
        if found.is_empty() { Ok(BTreeSet::new()) } else { self.grep(tip, &found.join("\n")) }
    }

    /// Returns those files of the work tree that contain a secret which `base` lacks. Files with a
    /// filter do not count, because the filter may encrypt or remove the value.
    pub(crate) fn work_files_with_secrets<'a>(
        &self,
        base: &str,
        names: impl Iterator<Item = &'a PathBuf>,
    ) -> Result<BTreeSet<PathBuf>, GitError> {
        let redactor = Redactor::new(Vec::new());
        let mut found = BTreeSet::new();
        if redactor.patterns().is_empty() {
            return Ok(found);
        }
        let root = Folder::open(&self.folder).map_err(at(&self.folder))?;
        let mut by_secret = BTreeMap::<String, Vec<PathBuf>>::new();
        for name in names {
            // Staging reads no content from a deleted file, an unreadable file or a link.
            let Ok(file) = root.file(name) else { continue };
            for secret in search(file, &redactor).map_err(at(name))? {
                by_secret.entry(secret).or_default().push(name.clone());
            }
        }
        for (secret, paths) in by_secret {
            if self.grep(base, &secret)?.is_empty() {
                let filtered = BTreeMap::from_iter(self.filters_of(&paths)?);
                found.extend(paths.into_iter().filter(|path| !filtered.contains_key(path)));
            }
        }
        Ok(found)
    }

    /// Reads only the new objects, unless one of them has a secret.
    fn new_secrets(&self, base: &str, tip: &str) -> Result<Vec<String>, GitError> {
        let redactor = Redactor::new(Vec::new());
        let mut new = Vec::new();
        if redactor.patterns().is_empty() {
            return Ok(new);
        }
        let files = format!("{base}^{{tree}}");
        let list = ["rev-list", "--objects", "--no-object-names", tip, "--not", base, &files, "--"];
        let ids = self.run(&list)?;
        let cancel = CancellationToken::new();
        let found = self.stream(&["cat-file", "--batch="], &cancel, ids.as_slice(), |objects| {
            search(objects, &redactor).map_err(GitError::Interrupted)
        })?;
        for secret in found {
            if self.grep(base, &secret)?.is_empty() {
                new.push(secret);
            }
        }
        Ok(new)
    }

    /// Returns the files that contain one of the lines, which stay out of the process's arguments.
    fn grep(&self, tree: &str, lines: &str) -> Result<BTreeSet<PathBuf>, GitError> {
        let grep = ["grep", "-lzF", "--no-color", "--no-recurse-submodules", "-f", "-", tree, "--"];
        let result = self.try_run(&grep, lines.as_bytes(), u64::MAX)?;
        if !matches!(result.code, Some(0 | 1)) {
            return Err(self.failure("grep", result.errors));
        }
        // Each record is `TREE:PATH`.
        let names = records(&result.output).filter_map(|record| record.get(tree.len() + 1..));
        Ok(names.map(|name| OsStr::from_bytes(name).into()).collect())
    }
}

/// Returns the secrets that occur in a stream.
fn search(mut input: impl Read, redactor: &Redactor) -> io::Result<BTreeSet<String>> {
    let mut window = Vec::new();
    let mut found = BTreeSet::new();
    while input.by_ref().take(WINDOW_BYTES).read_to_end(&mut window)? > 0 {
        let text = String::from_utf8_lossy(&window).into_owned();
        found.extend(redactor.patterns().iter().filter(|it| text.contains(it.as_str())).cloned());
        window.drain(..window.len().saturating_sub(redactor.longest()));
    }
    Ok(found)
}
