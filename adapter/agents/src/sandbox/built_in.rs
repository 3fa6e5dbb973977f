//! The rules for the agents' own sandboxes, which tasks use on macOS.
//!
//! Those sandboxes have no mounts, so they hide a list of secrets instead of the whole home, and
//! write the user's own package caches.

use std::path::{Path, PathBuf};
use std::process::Command;

use nexus_rt::platform;
pub use nexus_vendors::driver::BuiltInSandbox;

use super::hosts::{REGISTRIES, split_port};
use super::packages::Settings;
use super::{Sandbox, downloads};

/// The caches in the home, besides those of the task sandbox.
const MORE_CACHES: [&str; 8] = [
    ".cache",
    ".cargo/.global-cache",
    "Library/Caches/Yarn",
    "Library/Caches/go-build",
    "Library/Caches/node-gyp",
    "Library/Caches/pip",
    "Library/Caches/pnpm",
    "Library/pnpm/store",
];
/// The usual places of keys and logins in the home.
pub const SECRETS: [&str; 17] = [
    ".aws",
    ".azure",
    ".cargo/credentials",
    ".cargo/credentials.toml",
    ".claude.json",
    ".claude/.credentials.json",
    ".codex/auth.json",
    ".config/gcloud",
    ".config/gh",
    ".docker",
    ".git-credentials",
    ".gnupg",
    ".kube",
    ".netrc",
    ".pypirc",
    ".ssh",
    "Library/Keychains",
];
/// The programs behind the agents' sandboxes, with arguments that make all files read-only.
const SEATBELT: (&str, &[&str]) =
    ("/usr/bin/sandbox-exec", &["-p", "(version 1) (allow default) (deny file-write*)"]);
const BUBBLEWRAP: (&str, &[&str]) = ("bwrap", &["--ro-bind", "/", "/"]);

/// Translates a sandbox's description.
pub fn rules(sandbox: &Sandbox) -> BuiltInSandbox {
    let Sandbox { rules, home, .. } = sandbox;
    let configured = Settings::read(sandbox).registries();
    let named = configured.iter().chain(&rules.hosts).map(|rule| split_port(rule).0);
    let caches = downloads::FOLDERS.iter().chain(&downloads::LOCKS).chain(&MORE_CACHES);
    let caches = caches.map(|name| home.join(name));
    let writable = rules.paths.iter().filter_map(|path| path.strip_suffix(":rw"));
    let is_allowed = |secret: &Path| {
        rules.paths.iter().any(|path| secret.starts_with(path.trim_end_matches(":rw")))
    };
    let secrets = SECRETS.iter().map(|name| home.join(name)).filter(|path| !is_allowed(path));
    BuiltInSandbox {
        hosts: named.chain(REGISTRIES).map(str::to_owned).collect(),
        writable: caches.chain(writable.map(PathBuf::from)).collect(),
        secrets: secrets.flat_map(|path| path.canonicalize()).collect(),
    }
}

/// Checks that a sandbox of the system starts, and prevents a write.
///
/// # Errors
/// The reason, and its fix.
pub fn probe() -> Result<(), String> {
    let (program, arguments) = if platform::HAS_BUILT_IN_SANDBOX { SEATBELT } else { BUBBLEWRAP };
    let run = || {
        let folder = tempfile::tempdir()?;
        let mut command = Command::new(program);
        command.args(arguments).args(["/bin/sh", "-c", "! echo > file"]);
        command.current_dir(&folder).output()
    };
    let error = match run() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(format!("{program} does not confine commands ({error}): start nexus outside any sandbox"))
}
