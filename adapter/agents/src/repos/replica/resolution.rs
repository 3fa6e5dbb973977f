//! Finds the part of a task's change that differs from the change that was approved.

use std::fs::File;
use std::io::{self, Write};

use nexus_git::index::{self, Change};
use nexus_git::{Entry, GitError, at, copy_output};
use nexus_ids::CommitId;

use super::{Replica, check_id};

impl Replica {
    /// Writes the diff from `base` to `result`. With the base and the result of an `approved`
    /// change, the diff starts after that change instead, whose conflicts have markers.
    ///
    /// # Errors
    /// If one of the commits is not here, or the output fails. A part may have been written.
    pub fn write_diff_since(
        &self,
        approved: Option<&[CommitId; 2]>,
        [base, result]: [&CommitId; 2],
        to: &mut dyn Write,
    ) -> Result<(), GitError> {
        let Some([old_base, old_result]) = approved else {
            return self.write_diff(base, result, to);
        };
        let (git, _index) = self.git().with_index(None)?;
        let in_base = git.tree(check_id(base)?)?;
        let in_result = git.tree(check_id(result)?)?;
        let mut entries = Vec::new();
        for Change { path, old, new, .. } in
            index::changes(&git, check_id(old_base)?, check_id(old_result)?)?
        {
            let current = in_base.get(&path);
            if current == old.as_ref() || current == new.as_ref() {
                entries.push((path, new));
            } else if let Some(merged) = self.merge_file([current, old.as_ref(), new.as_ref()])? {
                entries.push((path, Some(merged)));
            } else if in_result.get(&path) != new.as_ref() {
                // Without markers, the diff starts from the side that the result has dropped.
                entries.push((path, new));
            }
        }
        git.run(&["read-tree", base])?;
        index::set_entries(&git, entries.iter().map(|(path, it)| (path, it.as_ref())), base)?;
        self.write_diff(&CommitId(git.text(&["write-tree"])?), result, to)
    }

    /// Merges two versions of a text file, with markers; `None` for any other kind of file.
    fn merge_file(&self, versions: [Option<&Entry>; 3]) -> Result<Option<Entry>, GitError> {
        let [Some(current), old, Some(new)] = versions else { return Ok(None) };
        if !versions.iter().flatten().all(|entry| entry.mode.starts_with("100")) {
            return Ok(None);
        }
        let folder = self.quarantine()?;
        let git = self.git().in_work_tree(folder.path());
        // The names become the labels of the markers.
        let names = ["branch", "base", "approved"];
        for (name, version) in names.into_iter().zip(versions) {
            let path = folder.path().join(name);
            let mut file = File::create(&path).map_err(at(&path))?;
            if let Some(Entry { id, .. }) = version {
                let read = ["cat-file", "blob", id];
                git.stream(&read, &self.cancel, io::empty(), |blob| copy_output(blob, &mut file))?;
            }
        }
        let merged = git.try_run(&[&["merge-file", "-q"], &names[..]].concat(), &[], u64::MAX)?;
        // The exit code counts the conflicts, and is higher for a binary file.
        if !matches!(merged.code, Some(0..=127)) {
            return Ok(None);
        }
        let id = git.text(&["hash-object", "-w", "--no-filters", "branch"])?;
        let with_mode = if old.is_some_and(|old| old.mode == new.mode) { current } else { new };
        Ok(Some(Entry { mode: with_mode.mode.clone(), id }))
    }
}
