//! Recognizes the ignored files that a build or a package manager can make again.

use std::path::Path;

use nexus_git::files;

/// The names of such folders, and the files that mark one.
const NAMES: [&str; 9] = [
    ".gradle",
    ".next",
    ".nox",
    ".parcel-cache",
    ".pnpm-store",
    ".tox",
    ".turbo",
    "__pycache__",
    "node_modules",
];
const MARKERS: [&str; 3] = ["CACHEDIR.TAG", ".rustc_info.json", "pyvenv.cfg"];

/// Returns whether an ignored path of the work tree `root` is a build cache, or lies in one.
pub(super) fn is_cache(root: &Path, name: &Path) -> bool {
    let mut folders = name.ancestors().filter(|folder| folder.file_name().is_some());
    files::has_real_parents(root, name)
        && folders.any(|folder| {
            NAMES.iter().any(|known| folder.ends_with(known))
                || MARKERS.iter().any(|marker| files::is_file(&root.join(folder).join(marker)))
        })
}
