//! The steps of a trial that change a workspace. It must be one in which no agent works.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nexus_git::{Git, GitError, files, index};

use super::hooks::{self, HookFailure, Hooked};
use super::private_git::Record;
use super::{Workspace, caches};

/// The message of the trial's commit, in the form that most hooks accept.
const MESSAGE: &str = "chore: try the commit hooks";
/// The content of a broken source file, which no language accepts.
const BROKEN: &[u8] = b"<?php nexus has broken this file to see the check fail ( ] } ' \"\n";
/// The extensions of source files.
const SOURCES: &str = "c cc cjs cpp cs cxx dart erl ex go h hpp hs java js jsx kt lua mjs mts php \
    pl pm py rb rs scala svelte swift ts tsx vue zig";
/// The words in the paths of tests, and of the tools and settings that run them. A check that fails
/// because those are broken has not shown that it reads the sources.
const HARNESS: &str = "test tests testing spec specs e2e conftest noxfile config conf scripts \
    fixtures";
const HARNESS_FILES: [&str; 4] = ["build.rs", "manage.py", "setup.py", "gulpfile.js"];

impl Workspace {
    /// Runs the commit hooks for an empty commit, and returns their failure.
    ///
    /// # Errors
    /// If the workspace is meant for the host, or its sandbox or git fails.
    pub fn try_hooks(&self, timeout: Duration) -> Result<Option<HookFailure>, GitError> {
        let _lock = self.open()?;
        let head = self.private.commit(Record::Base)?;
        Ok(match self.run_hooks(&head, MESSAGE.to_owned(), timeout.min(hooks::TIMEOUT))? {
            Hooked::Passed(_) => None,
            Hooked::Refused(failure) => Some(failure),
        })
    }

    /// Returns a text that changes with the owner's hooks.
    ///
    /// # Errors
    /// If git fails.
    pub fn hooks_fingerprint(&self) -> Result<String, GitError> {
        let hooks = self.owner.root().join(self.owner.hooks_setting()?);
        let paths = fs::read_dir(hooks).into_iter().flatten().flatten().map(|entry| entry.path());
        let times = paths.map(|path| (path.metadata().and_then(|it| it.modified()).ok(), path));
        Ok(format!("{:?}", BTreeSet::from_iter(times)))
    }

    /// Replaces each source file with a syntax error, and returns whether there was any. Tests stay
    /// as they are, and so do the files that `commands` name.
    ///
    /// # Errors
    /// If the workspace does not exist, or git or a write fails.
    pub fn break_sources(&self, commands: &str) -> Result<bool, GitError> {
        let _lock = self.open()?;
        let _commands = self.exclude_commands()?;
        let root = self.folder();
        let mut has_any = false;
        for name in self.private.git().paths(&["ls-files", "-z"])? {
            let is_real = files::has_real_parents(root, &name) && files::is_file(&root.join(&name));
            if let Some(name) = name.to_str().filter(|it| is_real && is_source(it, commands)) {
                // A new file, because a package manager may have linked the old one elsewhere.
                let path = root.join(name);
                files::remove(&path)?;
                fs::write(&path, BROKEN).map_err(nexus_git::at(&path))?;
                has_any = true;
            }
        }
        Ok(has_any)
    }

    /// Returns those of some paths that the owner's clone ignores, without build caches.
    ///
    /// # Errors
    /// If git fails.
    pub fn ignored_in_clone(&self, names: &[PathBuf]) -> Result<BTreeSet<PathBuf>, GitError> {
        let root = self.owner.root();
        let is_candidate = |name: &&PathBuf| {
            let is_internal = name.iter().any(|part| part == ".git");
            !is_internal && files::has_real_parents(root, name) && !caches::is_cache(root, name)
        };
        index::ignored(&Git::unconfined(root), names.iter().filter(is_candidate))
    }
}

fn is_source(name: &str, commands: &str) -> bool {
    let path = Path::new(name);
    let extension = path.extension().and_then(|it| it.to_str()).unwrap_or_default();
    let lower = name.to_lowercase();
    let mut words = lower.split(|letter: char| !letter.is_alphanumeric());
    let mut named = commands.split(|it: char| it.is_whitespace() || "'\";&|()=".contains(it));
    SOURCES.split_whitespace().any(|known| known == extension)
        && !name.split('/').any(|part| part.starts_with('.'))
        && !words.any(|word| HARNESS.split_whitespace().any(|known| known == word))
        && !HARNESS_FILES.iter().any(|file| path.ends_with(file))
        && !named.any(|word| !word.is_empty() && path.ends_with(word.trim_start_matches("./")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_and_what_runs_them_are_not_broken() {
        let is_broken = |name| is_source(name, "(cd api && python ./run.py) && node 'tool/a.js'");
        for name in ["src/shop/__init__.py", "index.ts", "latest.go", "lib/contest.rb"] {
            assert!(is_broken(name), "{name}");
        }
        let kept = "tests/a.py a_test.go src/a.Spec.ts vite.config.js .eslintrc.js api/manage.py \
                    api/run.py tool/a.js README.md check.sh";
        for name in kept.split(' ') {
            assert!(!is_broken(name), "{name}");
        }
    }
}
