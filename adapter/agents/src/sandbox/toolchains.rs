//! Finds the folders of the user's toolchains, without the logins that lie beside them.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::iter::successors;
use std::path::{Path, PathBuf};

use nexus_vendors::driver::task_sandbox::link_target;

/// The system's programs and settings. A read-only mount leaves sockets usable, so `/run` and
/// `/var` stay out.
pub(super) const SYSTEM: [&str; 12] = [
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib32",
    "/lib64",
    "/etc",
    "/opt",
    "/sys",
    "/nix/store",
    "/home/linuxbrew",
    "/var/cache/fontconfig",
];
const MISE_SETTINGS: &str = ".config/mise/config.toml";
/// The places of version managers in the home.
const IN_HOME: [&str; 25] = [
    ".asdf",
    ".config/git/ignore",
    MISE_SETTINGS,
    ".gem/ruby",
    ".gitignore_global",
    ".local/lib",
    ".local/pipx/venvs",
    ".local/share/fnm",
    ".local/share/gem/ruby",
    ".local/share/mise",
    ".local/share/pipx/venvs",
    ".local/share/pypoetry/venv",
    ".local/share/uv/python",
    ".local/share/uv/tools",
    ".nvm",
    ".pyenv",
    ".python-version",
    ".rbenv",
    ".rustup",
    ".rvm",
    ".sdkman/candidates",
    ".tool-versions",
    ".volta",
    "go/bin",
    "sdk",
];
/// The variables that move those places.
const MOVED_BY: [&str; 12] = [
    "ASDF_DATA_DIR",
    "GEM_HOME",
    "GOROOT",
    "JAVA_HOME",
    "MISE_DATA_DIR",
    "NVM_DIR",
    "PLAYWRIGHT_BROWSERS_PATH",
    "PYENV_ROOT",
    "RBENV_ROOT",
    "RUSTUP_HOME",
    "UV_PYTHON_INSTALL_DIR",
    "VOLTA_HOME",
];
/// The entries by which the parent of a `bin` folder is recognized as one installation.
const MARKERS: [&str; 6] =
    ["conda-meta", "lib/modules", "lib/node_modules", "lib/rustlib", "pkg/tool", "pyvenv.cfg"];
/// The folders beside a `bin` folder that its programs load.
const LIBRARIES: [&str; 3] = ["lib", "lib64", "libexec"];
/// The number of links in a row that Linux follows.
const CHAIN_MAX: usize = 40;

/// Returns the paths that the programs in `path` and those of version managers need.
pub(super) fn find(home: &Path, path: &OsStr) -> BTreeSet<PathBuf> {
    let mut found: BTreeSet<_> = IN_HOME.map(|name| home.join(name)).into();
    found.extend(MOVED_BY.iter().filter_map(std::env::var_os).map(PathBuf::from));
    found.extend(links(path).filter_map(|link| of_program(&link, home)));
    for folder in std::env::split_paths(path) {
        // A system's folder may lead out of the system, as /usr/local does on Fedora Silverblue.
        let folder =
            if is_system(&folder) { folder.canonicalize().unwrap_or(folder) } else { folder };
        found.insert(installation(&folder, home).unwrap_or(&folder).to_owned());
        if folder.ends_with("bin") && folder.parent() != Some(home) {
            found.extend(LIBRARIES.map(|name| folder.with_file_name(name)));
        }
    }
    found.retain(|path| path.is_absolute() && !home.starts_with(path) && !is_system(path));
    found
}

/// Returns the settings files among the toolchains, which may have credentials.
pub(super) fn settings(home: &Path, path: &OsStr) -> BTreeSet<PathBuf> {
    let installed = fs::read_dir(home.join(".nvm/versions/node")).into_iter().flatten().flatten();
    let prefixes = std::env::split_paths(path).map(|bin| bin.with_file_name(""));
    let of_npm = prefixes.chain(installed.map(|it| it.path())).map(|it| it.join("etc/npmrc"));
    of_npm.chain([home.join(MISE_SETTINGS)]).collect()
}

/// Returns the paths through which the links in `path` lead, each with the program at its end.
pub(super) fn link_chains(path: &OsStr) -> Vec<(PathBuf, PathBuf)> {
    let next = |link: &PathBuf| link_target(link);
    let chains = links(path).flat_map(|link| successors(next(&link), next).take(CHAIN_MAX));
    let ends = chains.filter_map(|step| step.canonicalize().ok().map(|real| (step, real)));
    ends.filter(|(step, real)| step != real && real.is_file()).collect()
}

fn links(path: &OsStr) -> impl Iterator<Item = PathBuf> {
    // Links in the system's other folders stay within the system, and there are thousands.
    let may_lead_out = |it: &PathBuf| !is_system(it) || it.starts_with("/usr/local");
    let folders = std::env::split_paths(path).filter(may_lead_out);
    let entries = folders.flat_map(fs::read_dir).flatten().flatten();
    entries.filter(|entry| entry.file_type().is_ok_and(|it| it.is_symlink())).map(|it| it.path())
}

/// Returns the file or folder that a program needs.
pub(super) fn of_program(program: &Path, home: &Path) -> Option<PathBuf> {
    let real = program.canonicalize().ok().filter(|real| real.is_file())?;
    let modules = real.ancestors().filter(|folder| folder.ends_with("node_modules")).last();
    Some(modules.or_else(|| installation(real.parent()?, home)).unwrap_or(&real).to_owned())
}

fn installation<'a>(bin: &'a Path, home: &Path) -> Option<&'a Path> {
    // `npm --prefix ~/.local` puts a marker beside the user's keyring.
    let root = bin.parent().filter(|root| !home.join(".local").starts_with(root))?;
    MARKERS.iter().any(|marker| root.join(marker).exists()).then_some(root)
}

fn is_system(path: &Path) -> bool {
    SYSTEM.iter().any(|system| path.starts_with(system))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn installations_are_shown_without_the_folders_around_them() {
        let folder = tempfile::tempdir().unwrap();
        let home = folder.path().canonicalize().unwrap();
        for name in [".cargo/bin", ".local/bin", ".local/lib/node_modules", "tools/go/pkg/tool"] {
            fs::create_dir_all(home.join(name)).unwrap();
        }
        fs::write(home.join("tools/just"), "").unwrap();
        std::os::unix::fs::symlink("../../tools/just", home.join(".local/bin/just")).unwrap();
        let path = ["", ".cargo/bin", ".local/bin", "tools/go/bin"].map(|name| home.join(name));
        let found = find(&home, &std::env::join_paths(path).unwrap());
        let is_shown = |name| found.iter().any(|shown| home.join(name).starts_with(shown));
        for name in
            [".cargo/bin/cargo", ".cargo/lib", "tools/go/pkg", "tools/just", ".rustup/toolchains"]
        {
            assert!(is_shown(name), "{name}");
        }
        for name in [".cargo/credentials.toml", ".local/share/keyrings", ".ssh", "tools/other"] {
            assert!(!is_shown(name), "{name}");
        }
    }
}
