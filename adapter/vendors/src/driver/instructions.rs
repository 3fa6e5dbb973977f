//! A project's instructions for agents, as plain text.
//!
//! A restricted agent must not load its folder's settings, which can start programs, and so loads
//! no instructions either. Its driver passes these texts instead.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::sessions::files::within;

/// The limits of the files that are read.
const FILES_MAX: usize = 200;
const FILE_BYTES_MAX: u64 = 256 * 1024;
/// The limits of the search in a folder that is not a task's workspace.
const DEPTH_MAX: usize = 5;
const FOLDERS_MAX: usize = 2_000;
/// Folders with the files of other projects.
const FOREIGN: [&str; 4] = ["node_modules", "target", "vendor", "venv"];

/// The instruction files of a project, and the files that they import.
#[derive(Debug, Clone, Default)]
pub struct ProjectInstructions {
    /// The texts, by their paths relative to the project.
    files: BTreeMap<String, String>,
}

impl ProjectInstructions {
    /// Reads the instructions among a project's paths.
    pub fn collect(paths: Vec<String>, read: impl Fn(&str) -> Option<Vec<u8>>) -> Self {
        let mut pending: Vec<_> = paths.into_iter().filter(|path| is_instruction(path)).collect();
        // The files at the top are taken first.
        pending.sort_by_key(|path| std::cmp::Reverse(path.matches('/').count()));
        let mut files = BTreeMap::new();
        for _ in 0..FILES_MAX {
            let Some(path) = pending.pop() else { break };
            let Some(bytes) = read(&path) else { continue };
            let text = String::from_utf8_lossy(&bytes);
            let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\0', "");
            files.insert(path.clone(), text);
            let known = Self { files };
            let new = known.imports_of(&path).into_iter().filter(|it| !known.has(it));
            pending.extend(new);
            files = known.files;
        }
        Self { files }
    }

    /// Reads the instructions in a folder. Links that leave it are ignored.
    pub fn of_folder(root: &Path) -> Self {
        let mut paths = Vec::new();
        let mut folders = std::collections::VecDeque::from([String::new()]);
        for _ in 0..FOLDERS_MAX {
            let Some(folder) = folders.pop_front() else { break };
            for entry in fs::read_dir(root.join(&folder)).into_iter().flatten().flatten() {
                let name = entry.file_name().to_string_lossy().into_owned();
                let is_own =
                    name == ".claude" || !(name.starts_with('.') || FOREIGN.contains(&&*name));
                if !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    paths.extend(Some(format!("{folder}{name}")).filter(|it| is_instruction(it)));
                } else if is_own && folder.matches('/').count() < DEPTH_MAX {
                    folders.push_back(format!("{folder}{name}/"));
                }
            }
        }
        Self::collect(paths, |path| {
            let file = within(root, &root.join(path))?;
            let found = file.metadata().ok()?;
            (found.is_file() && found.len() <= FILE_BYTES_MAX).then(|| fs::read(file).ok())?
        })
    }

    fn has(&self, path: &str) -> bool {
        self.files.contains_key(path)
    }

    /// Returns the text of a file.
    pub(crate) fn text(&self, path: &str) -> Option<&str> {
        self.files.get(path).map(String::as_str)
    }

    /// Returns the paths of all files, with those at the top first.
    pub(crate) fn paths(&self) -> Vec<&str> {
        let mut paths: Vec<_> = self.files.keys().map(String::as_str).collect();
        paths.sort_by_key(|path| path.matches('/').count());
        paths
    }

    /// Returns the paths inside the project that a file imports with `@path`, outside code blocks.
    pub(crate) fn imports_of(&self, path: &str) -> Vec<String> {
        let folder = path.rsplit_once('/').map_or("", |(folder, _)| folder);
        let prose = self.text(path).unwrap_or_default().split("```").step_by(2);
        let named = prose.flat_map(str::split_whitespace).filter_map(|word| word.strip_prefix('@'));
        named
            .filter_map(|name| joined(folder, name.trim_end_matches([',', ';', ':', ')', '.'])))
            .collect()
    }
}

fn is_instruction(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    let is_markdown = Path::new(name).extension().is_some_and(|it| it == "md");
    let is_below = |folder: &str| path.starts_with(folder);
    name == "CLAUDE.md"
        || ["AGENTS.md", "AGENTS.override.md"].contains(&path)
        || (is_markdown && (is_below(".claude/rules/") || is_below(".claude/agents/")))
        || (name == "SKILL.md" && is_below(".claude/skills/"))
}

/// Resolves a relative path; `None` if it leaves the project.
fn joined(folder: &str, relative: &str) -> Option<String> {
    if relative.is_empty() || relative.starts_with(['/', '~']) {
        return None;
    }
    let mut parts = Vec::new();
    for part in folder.split('/').chain(relative.split('/')) {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()?),
            name => parts.push(name),
        }
    }
    Some(parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn imports_are_followed_once_and_never_leave_the_project() {
        let home = tempfile::tempdir().unwrap();
        let root = home.path().join("shop");
        fs::create_dir_all(root.join("api/node_modules")).unwrap();
        fs::write(home.path().join("secret"), "key").unwrap();
        std::os::unix::fs::symlink("../secret", root.join("link")).unwrap();
        for (path, text) in [
            ("CLAUDE.md", "\u{feff}@api/style.md, @../secret @link\r\n```\n@code.md\n```"),
            ("api/style.md", "@../CLAUDE.md"),
            ("api/CLAUDE.md", "nested"),
            ("api/node_modules/CLAUDE.md", "foreign"),
            ("code.md", "an example"),
        ] {
            fs::write(root.join(path), text).unwrap();
        }
        let found = ProjectInstructions::of_folder(&root);
        assert_eq!(found.paths(), ["CLAUDE.md", "api/CLAUDE.md", "api/style.md"]);
    }
}
