//! Recognizes the ignored files that a build or a package manager can make again, and deletes
//! those that a check must not reuse.

use std::path::Path;

use nexus_git::{GitError, files};

use super::private_git::PrivateGit;
use super::submodules;

/// The names of such folders, and the files that mark one.
const NAMES: [&str; 10] = [
    ".gradle",
    ".next",
    ".nox",
    ".parcel-cache",
    ".pixi",
    ".pnpm-store",
    ".tox",
    ".turbo",
    "__pycache__",
    "node_modules",
];
const MARKERS: [&str; 4] = ["CACHEDIR.TAG", "CMakeCache.txt", ".rustc_info.json", "pyvenv.cfg"];
/// The default caches of checks: a tracked file, and the folder beside it. These tools notice a
/// removed source or dependency, which make, Maven and pip do not.
const SELF_VALIDATING: [(&str, &str); 3] =
    [("Cargo.toml", "target"), ("package.json", "node_modules"), ("uv.lock", ".venv")];

/// Returns whether an ignored path of the work tree `root` is a build cache, or lies in one.
pub(super) fn is_cache(root: &Path, name: &Path) -> bool {
    let mut folders = name.ancestors().filter(|folder| folder.file_name().is_some());
    files::has_real_parents(root, name)
        && folders.any(|folder| {
            NAMES.iter().any(|known| folder.ends_with(known))
                || MARKERS.iter().any(|marker| files::is_file(&root.join(folder).join(marker)))
        })
}

/// Deletes the untracked files that match no pattern of `kept`, in submodules too. `None` keeps the
/// default caches.
pub(super) fn delete_other_ignored(
    private: &PrivateGit,
    kept: Option<&[String]>,
) -> Result<(), GitError> {
    let git = private.git();
    let tracked = git.index()?;
    let patterns = match kept {
        Some(patterns) => patterns.to_vec(),
        None => tracked.keys().filter_map(|name| cache_beside(&private.folder, name)).collect(),
    };
    let mut clean = vec!["clean", "-ffdxq"];
    clean.extend(patterns.iter().flat_map(|pattern| ["--exclude", pattern.as_str()]));
    git.run(&clean)?;
    for (path, submodule) in submodules::checked_out(private)? {
        // Ordinary files may have replaced the submodule.
        if tracked.get(&path).is_some_and(|entry| entry.is_gitlink()) {
            delete_other_ignored(&submodule, kept)?;
        }
    }
    Ok(())
}

/// Returns the pattern of the default cache that belongs to a tracked file, if that cache exists.
fn cache_beside(root: &Path, name: &Path) -> Option<String> {
    let (_, folder) = SELF_VALIDATING.into_iter().find(|(file, _)| name.ends_with(file))?;
    let cache = Some(name.with_file_name(folder)).filter(|it| files::exists(&root.join(it)))?;
    let mut pattern = String::from("/");
    for letter in cache.to_str()?.chars() {
        pattern.extend(r"\*?[".contains(letter).then_some('\\'));
        pattern.push(letter);
    }
    Some(pattern)
}
