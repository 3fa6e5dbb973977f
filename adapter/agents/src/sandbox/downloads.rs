//! The parts of the home that the workspaces of a repository share.
//!
//! They hold only what a tool has downloaded, or has stored under a hash of its inputs. Everything
//! else, such as Poetry's environments, stays in the workspace's own home and goes with it.

use std::fs;
use std::path::{Path, PathBuf};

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
    ".m2/repository",
    ".m2/wrapper",
    ".npm",
    ".nuget/packages",
    ".yarn/berry",
    "go/pkg",
];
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
