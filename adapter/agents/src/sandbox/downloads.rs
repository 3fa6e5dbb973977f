//! The parts of the home that the workspaces of a repository share.
//!
//! They hold only what a tool has downloaded, or has stored under a hash of its inputs. Everything
//! else, such as Poetry's environments, stays in the workspace's own home and goes with it. Agents
//! and checks each have their own set, because an agent may patch a dependency where it finds it.
//! For the same reason, work for other people has its own copy of both sets.

use std::path::{Path, PathBuf};
use std::{fs, io};

use nexus_git::preserve::is_folder;

use super::remove_folder;

/// The shared folders. Gradle's dependencies are not among them, because its processes ask each
/// other for their lock over the loopback, which sandboxes do not share.
pub(super) const FOLDERS: [&str; 27] = [
    ".bun/install/cache",
    ".bundle/cache",
    ".cache/composer",
    ".cache/deno",
    ".cache/go-build",
    ".cache/huggingface",
    ".cache/ms-playwright",
    ".cache/node",
    ".cache/node-gyp",
    ".cache/pip",
    ".cache/pipenv",
    ".cache/pnpm",
    ".cache/pre-commit",
    ".cache/pypoetry/artifacts",
    ".cache/pypoetry/cache",
    ".cache/rattler/cache/pkgs",
    ".cache/uv",
    ".cache/yarn",
    ".cargo/git",
    ".cargo/registry",
    ".gradle/wrapper",
    MAVEN,
    ".m2/wrapper",
    ".npm",
    ".nuget/packages",
    ".yarn/berry",
    "go/pkg",
];
/// Maven's repository, into which `mvn install` also puts the project's own artifacts.
const MAVEN: &str = ".m2/repository";
/// The file that marks such an artifact.
const MAVEN_INSTALLED: &str = "maven-metadata-local.xml";
/// The extension of the files in which Maven remembers a failed download for a day.
const MAVEN_FAILED: &str = "lastUpdated";
/// The name of the checks' set, beside that of the agents.
const OF_CHECKS: &str = "check-caches";
/// The start of the name of a folder that only work for other people uses.
const COLLEAGUE_PREFIX: &str = "colleague-";
/// The file that marks a set with which commands have passed.
const PASSED: &str = "passed";
/// The files with which cargo locks its downloads.
pub(super) const LOCKS: [&str; 2] = [".cargo/.package-cache", ".cargo/.package-cache-mutate"];
/// The places of pnpm's packages, and of the versions of itself that it fetches.
pub(super) const PNPM_STORE: &str = ".cache/pnpm/store";
pub(super) const PNPM_HOME: &str = ".cache/pnpm/home";
/// The folder in which releases before 0.21 shared all of `~/.cache`.
pub(super) const WHOLE_CACHE: &str = "cache";
/// The folders in which test tools keep one folder for each browser.
const BROWSERS: [&str; 4] =
    [".cache/Cypress", ".cache/ms-playwright", ".cache/puppeteer", ".cache/selenium"];

/// One set of downloads, by its folder on the host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Downloads(pub PathBuf);

impl Downloads {
    /// Returns the checks' set, given that of the agents.
    #[must_use]
    pub fn of_checks(&self) -> Self {
        Self(self.0.with_file_name(OF_CHECKS))
    }

    /// Returns the set of work for other people, given the owner's set of agents or of checks.
    #[must_use]
    pub fn of_colleagues(&self) -> Self {
        Self(colleagues_folder(&self.0))
    }

    /// Returns a set that may take this one's place.
    #[must_use]
    pub fn candidate(&self) -> Self {
        Self(self.0.with_extension("new"))
    }

    /// Returns whether commands have ever passed with this set.
    pub fn has_worked(&self) -> bool {
        self.0.join(PASSED).exists()
    }

    /// Records that commands have passed. Without the record, a repair only comes later.
    pub fn record_pass(&self) {
        fs::write(self.0.join(PASSED), "").ok();
    }

    /// Empties the set, or replaces it with its candidate. Running sandboxes keep the old files,
    /// which are deleted at the next replacement.
    ///
    /// # Errors
    /// If a folder cannot be moved or deleted.
    pub fn replace(&self, candidate: Option<&Self>) -> io::Result<()> {
        let old = self.0.with_extension("old");
        remove_folder(&old)?;
        if self.0.exists() {
            fs::rename(&self.0, old)?;
        }
        candidate.map_or(Ok(()), |new| fs::rename(&new.0, &self.0))
    }

    /// Deletes the set, with its predecessor and its candidate.
    ///
    /// # Errors
    /// If a part of it remains.
    pub fn delete(&self) -> io::Result<()> {
        ["", "old", "new"].iter().try_for_each(|it| remove_folder(&self.0.with_extension(it)))
    }

    /// Returns the folders of artifacts that a build has installed among the downloads. Also makes
    /// Maven retry the downloads that have failed, whose host may be allowed by now.
    pub fn find_installed(&self) -> Vec<PathBuf> {
        let top = source(&self.0, MAVEN);
        let mut pending = vec![top.clone()];
        let mut installed = Vec::new();
        while let Some(folder) = pending.pop() {
            let entries = fs::read_dir(&folder).into_iter().flatten().flatten();
            let paths = Vec::from_iter(entries.map(|entry| entry.path()));
            if folder != top && paths.iter().any(|path| path.ends_with(MAVEN_INSTALLED)) {
                installed.push(folder);
                continue;
            }
            for path in paths {
                if is_folder(&path) {
                    pending.push(path);
                } else if path.extension().is_some_and(|it| it == MAVEN_FAILED) {
                    fs::remove_file(path).ok();
                }
            }
        }
        installed
    }
}

/// Returns the folder that work for other people uses in place of one with the owner's caches.
pub fn colleagues_folder(folder: &Path) -> PathBuf {
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let name = name.strip_prefix(COLLEAGUE_PREFIX).unwrap_or(&name);
    folder.with_file_name(format!("{COLLEAGUE_PREFIX}{name}"))
}

/// Returns the place of a shared folder or lock, below the repository's folder of downloads.
pub(super) fn source(caches: &Path, name: &str) -> PathBuf {
    caches.join(name.replace('.', "").replace('/', "-"))
}

/// Returns the user's installed browsers. Their parents stay writable, because installers take a
/// lock there even if they have nothing to do.
pub(super) fn browsers(home: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = BROWSERS.iter().flat_map(|name| fs::read_dir(home.join(name))).flatten();
    // Playwright's MCP server keeps profiles there, with their cookies.
    let is_program = |name: &str| !name.starts_with(['.', '_']) && !name.starts_with("mcp-");
    let programs =
        entries.flatten().filter(move |it| is_program(&it.file_name().to_string_lossy()));
    programs.map(|entry| entry.path()).filter(|path| path.is_dir())
}
