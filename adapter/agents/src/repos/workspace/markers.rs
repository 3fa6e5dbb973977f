//! Finds files that still have the conflict markers of a merge.
//!
//! The index cannot tell: a sandboxed agent resolves conflicts without `git add`, and another one
//! commits the markers. So the files are searched. Markers are content, and not a conflict, if they
//! were there before the merge, or are in a new file that has not conflicted.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use nexus_git::{Git, GitError, files, index, joined};
use nexus_ids::CommitId;

use super::Workspace;
use super::history::History;

/// The length of a marker, unless the attribute `conflict-marker-size` sets another.
const MARKER_CHARS: usize = 7;
/// The size limit of the files that are searched.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// A changed file that has markers.
struct Suspect {
    path: PathBuf,
    marker_chars: usize,
    conflicts: usize,
}

impl Workspace {
    /// Returns the files with unresolved conflicts; `tree` has the staged files.
    pub(super) fn unresolved(
        &self,
        history: &History,
        base: &CommitId,
        tree: &str,
    ) -> Result<Vec<PathBuf>, GitError> {
        let git = self.private.git();
        let changes = index::changes(&git, base, tree)?;
        let paths = changes.iter().filter(|change| change.new.is_some()).map(|change| &change.path);
        let check = ["check-attr", "-z", "--stdin", "conflict-marker-size"];
        let sizes = git.run_with_input(&check, &joined(paths))?;
        let fields: Vec<_> = sizes.split(|byte| *byte == 0).collect();
        let mut suspects: Vec<_> = fields.chunks(3).filter_map(|it| self.suspect(it)).collect();
        if suspects.is_empty() {
            return Ok(Vec::new());
        }
        suspects = with_new_conflicts(&git, base, suspects)?;
        if let Some(agent) = &history.git
            && let Some(commit) = before_first_merge(agent, history, base)?
        {
            suspects = with_new_conflicts(agent, &commit, suspects)?;
        } else {
            let conflicts = self.open_conflicts()?;
            suspects.retain(|suspect| {
                changes.iter().any(|change| change.path == suspect.path && change.old.is_some())
                    || conflicts.contains(&*suspect.path.to_string_lossy())
            });
        }
        Ok(suspects.into_iter().map(|suspect| suspect.path).collect())
    }

    /// Searches the file that a record of `git check-attr` names.
    fn suspect(&self, fields: &[&[u8]]) -> Option<Suspect> {
        let [path, _, size] = *fields else { return None };
        let path = PathBuf::from(OsStr::from_bytes(path));
        let size = String::from_utf8_lossy(size).parse::<usize>().ok();
        let marker_chars = size.filter(|size| *size > 0).unwrap_or(MARKER_CHARS);
        let content = files::read(&self.folder().join(&path), FILE_BYTES_MAX)?;
        let conflicts = count_conflicts(&content, marker_chars);
        (conflicts > 0).then_some(Suspect { path, marker_chars, conflicts })
    }
}

/// Returns the agent's side of the first merge since `base`, if there is any merge.
fn before_first_merge(
    git: &Git,
    history: &History,
    base: &CommitId,
) -> Result<Option<String>, GitError> {
    let list = ["rev-list", "--merges", "--first-parent", &history.head, "--not", base, "--"];
    let merges = git.line(&list)?.unwrap_or_default();
    Ok(match merges.lines().next_back() {
        Some(first) => Some(format!("{first}^")),
        None => history.merge.as_ref().map(|_| history.head.to_string()),
    })
}

/// Keeps the suspects that have more conflicts than their version in `commit`.
fn with_new_conflicts(
    git: &Git,
    commit: &str,
    suspects: Vec<Suspect>,
) -> Result<Vec<Suspect>, GitError> {
    let entries = git.tree(commit)?;
    let mut kept = Vec::new();
    for suspect in suspects {
        let before = match entries.get(&suspect.path) {
            Some(entry) => {
                git.try_run(&["cat-file", "blob", &entry.id], &[], FILE_BYTES_MAX)?.output
            }
            None => Vec::new(),
        };
        if suspect.conflicts > count_conflicts(&before, suspect.marker_chars) {
            kept.push(suspect);
        }
    }
    Ok(kept)
}

/// Counts the lines that open or close a conflict. A line of `=` could be a heading's underline.
fn count_conflicts(content: &[u8], marker_chars: usize) -> usize {
    let is_marker = |line: &&[u8]| {
        let Some(first) = line.first().filter(|first| matches!(**first, b'<' | b'>')) else {
            return false;
        };
        // A conflict between renamed files has longer markers.
        let length = line.iter().take_while(|byte| *byte == first).count();
        (marker_chars..=marker_chars.saturating_add(1)).contains(&length)
            && line.get(length) == Some(&b' ')
    };
    if content.contains(&0) {
        return 0;
    }
    content.split(|byte| *byte == b'\n').filter(is_marker).count()
}
