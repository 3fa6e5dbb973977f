//! Bounded reading of a clone's folders. Only regular files are read, and links are not followed.

use std::cell::OnceCell;
use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

/// The number of bytes that are read from the start of a file.
const FILE_BYTES_MAX: u64 = 512 * 1024;
/// The number of entries that are read from one folder, or in one search for tests.
const ENTRIES_MAX: usize = 5_000;
/// Folders with dependencies, build results or sample projects.
const FOREIGN: &str = "__fixtures__ __pycache__ _build build demo demos deps dist doc docs example \
    examples extern external fixture fixtures node_modules sample samples site-packages target \
    template templates testdata third-party third_party thirdparty vendor vendored venv";

/// A folder of the clone.
#[derive(Debug, Clone)]
pub(super) struct Folder {
    root: PathBuf,
    /// The path from the top of the clone, with `/` as the separator. It is empty for the top.
    pub(super) name: String,
    /// The `.gitignore` patterns that apply to the folder's entries, outermost first.
    patterns: Vec<String>,
    listing: OnceCell<Listing>,
}

/// The files in a folder and below it.
#[derive(Debug, Clone, Default)]
pub(super) struct Listing {
    pub(super) files: Vec<String>,
    /// True if the search stopped at its limit, so that a missing file proves nothing.
    pub(super) is_partial: bool,
}

impl Folder {
    pub(super) fn top(root: &Path) -> Self {
        Self::new(root, String::new(), Vec::new())
    }

    fn new(root: &Path, name: String, patterns: Vec<String>) -> Self {
        let mut folder = Self { root: root.to_owned(), name, patterns, listing: OnceCell::new() };
        let text = folder.read(".gitignore");
        folder.patterns.extend(text.lines().take(ENTRIES_MAX).map(|line| {
            let line = line.trim().trim_start_matches("**/");
            line.trim_end_matches("/**").trim_end_matches("/*").trim_end_matches('/').to_owned()
        }));
        folder
    }

    /// Returns the subfolders that may hold the project's own code.
    pub(super) fn children(&self) -> impl Iterator<Item = Self> {
        let names = self.entries("").into_iter().filter(|(_, is_folder)| *is_folder);
        names.filter(|(name, _)| self.is_own(name) && !self.ignores(name)).map(|(name, _)| {
            let prefix = format!("/{name}/");
            let inherited = self.patterns.iter().filter_map(|pattern| {
                if !pattern.contains('/') {
                    return Some(pattern.clone());
                }
                let anchored = format!("/{}", pattern.trim_start_matches('/'));
                Some(format!("/{}", anchored.strip_prefix(&prefix)?))
            });
            Self::new(&self.root, join(&self.name, &name), inherited.collect())
        })
    }

    /// Returns whether a subfolder is neither hidden, nor foreign, nor another repository.
    fn is_own(&self, path: &str) -> bool {
        let name = file_name(path);
        !name.starts_with(['.', '-'])
            && !FOREIGN.split(' ').any(|it| it.eq_ignore_ascii_case(name))
            && ![".git", "pyvenv.cfg"].iter().any(|it| self.exists(&join(path, it)))
    }

    /// Returns whether `.gitignore` names an entry. Patterns with more than one `*` never match.
    pub(super) fn ignores(&self, name: &str) -> bool {
        let last = self.patterns.iter().rfind(|pattern| {
            let pattern = pattern.trim_start_matches(['!', '/']);
            pattern.split_once('*').map_or(pattern == name, |(start, end)| {
                name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end))
            })
        });
        last.is_some_and(|pattern| !pattern.starts_with('!'))
    }

    /// Returns the type of an entry, unless its path leaves the folder or passes through a link.
    fn kind(&self, name: &str) -> Option<fs::FileType> {
        let mut path = self.root.join(&self.name);
        let mut kind: Option<fs::FileType> = None;
        for step in name.trim_end_matches('/').split('/') {
            if ["", ".."].contains(&step) || kind.is_some_and(|it| !it.is_dir()) {
                return None;
            }
            path.push(step);
            kind = Some(fs::symlink_metadata(&path).ok()?.file_type());
        }
        kind
    }

    pub(super) fn exists(&self, name: &str) -> bool {
        self.kind(name).is_some()
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.kind(name).is_some_and(|kind| kind.is_file())
    }

    /// Returns the start of a file, without a BOM or CRs. An unreadable file counts as empty.
    pub(super) fn read(&self, name: &str) -> String {
        let bytes = self.has(name).then(|| {
            let file = File::open(self.root.join(&self.name).join(name)).ok()?;
            let mut bytes = Vec::new();
            file.take(FILE_BYTES_MAX).read_to_end(&mut bytes).ok().map(|_| bytes)
        });
        let bytes = bytes.flatten().unwrap_or_default();
        String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').replace('\r', "")
    }

    /// Returns the sorted names in a subfolder, each with `true` if it is a folder.
    pub(super) fn entries(&self, path: &str) -> Vec<(String, bool)> {
        let entries = fs::read_dir(self.root.join(&self.name).join(path)).into_iter().flatten();
        let named = entries.take(ENTRIES_MAX).flatten().filter_map(|entry| {
            let name = entry.file_name().into_string().ok()?;
            let is_folder = entry.file_type().ok()?.is_dir();
            (!name.contains(char::is_control)).then_some((name, is_folder))
        });
        let mut entries = Vec::from_iter(named);
        entries.sort();
        entries
    }

    /// Returns the project's own files, nearest first.
    pub(super) fn listing(&self) -> &Listing {
        self.listing.get_or_init(|| {
            let mut files = Vec::new();
            let mut seen = 0;
            let mut queue = VecDeque::from([String::new()]);
            while let Some(parent) = queue.pop_front()
                && seen < ENTRIES_MAX
            {
                for (name, is_folder) in self.entries(&parent) {
                    seen += 1;
                    let path = join(&parent, &name);
                    if !is_folder {
                        files.push(path);
                    } else if self.is_own(&path) && !(parent.is_empty() && self.ignores(&name)) {
                        queue.push_back(path);
                    }
                }
            }
            Listing { files, is_partial: seen >= ENTRIES_MAX }
        })
    }
}

/// Appends a name to a path, which may be empty.
pub(super) fn join(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}/{name}") }
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Returns the folders that contain a path, outermost first.
pub(super) fn parents(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').filter_map(|(end, _)| path.get(..end))
}
