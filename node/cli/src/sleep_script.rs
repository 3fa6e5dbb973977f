//! The `NetworkManager` script that keeps the network up during the handover before a sleep.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::Context as _;
use nexus_adapter::doctor::Finding;

/// The text of the script.
pub(crate) const SCRIPT: &str = include_str!("../../handout/pre-down.sh");
/// The path at which setup installs the script.
pub(crate) const PATH: &str = "/etc/NetworkManager/dispatcher.d/pre-down.d/50-nexus";
/// The path at which the Debian package installs the script.
const PACKAGED_PATH: &str = "/usr/lib/NetworkManager/dispatcher.d/pre-down.d/50-nexus";
/// The folders that exist once `NetworkManager` and systemd have started.
const RUNTIME_FOLDERS: [&str; 2] = ["/run/NetworkManager", "/run/systemd/system"];
/// The arguments of sudo that install the script from standard input.
const SUDO_ARGUMENTS: [&str; 6] = ["install", "-D", "-m", "755", "/dev/stdin", PATH];
/// The consequence of a missing script.
pub(crate) const PROBLEM: &str = "NetworkManager may disconnect this machine before nexus has \
    handed over its work for a sleep";

/// Returns whether this machine needs the script and does not have it.
pub(crate) fn is_missing() -> bool {
    is_missing_in(Path::new("/"))
}

fn is_missing_in(root: &Path) -> bool {
    let exists = |path: &str| below(root, path).exists();
    RUNTIME_FOLDERS.into_iter().all(exists) && !exists(PATH) && !exists(PACKAGED_PATH)
}

fn below(root: &Path, path: &str) -> PathBuf {
    root.join(path.trim_start_matches('/'))
}

/// Returns the shell command that installs the script.
pub(crate) fn install_command() -> String {
    format!("nexus setup --sleep-script | sudo {}", SUDO_ARGUMENTS.join(" "))
}

/// Returns the doctor's warning if the script is missing.
pub(crate) fn check() -> Option<Finding> {
    is_missing().then(|| Finding::warning(PROBLEM, install_command()))
}

/// Installs the script through sudo, which asks for a password on the terminal. The text goes
/// through a pipe, because another process of the user could change a temporary file.
pub(crate) fn install() -> anyhow::Result<()> {
    let mut command = Command::new("sudo");
    command.args(SUDO_ARGUMENTS).stdin(Stdio::piped());
    let mut sudo = command.spawn().context("cannot run sudo")?;
    let written = sudo.stdin.take().map_or(Ok(()), |mut pipe| pipe.write_all(SCRIPT.as_bytes()));
    let status = sudo.wait().context("cannot wait for sudo")?;
    anyhow::ensure!(status.success(), "sudo failed ({status})");
    written.context("cannot pass the script to sudo")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn script_is_missing_only_with_network_manager_and_without_a_copy() {
        for path in [PATH, PACKAGED_PATH] {
            let root = tempfile::tempdir().unwrap();
            for folder in RUNTIME_FOLDERS {
                assert!(!is_missing_in(root.path()));
                std::fs::create_dir_all(below(root.path(), folder)).unwrap();
            }
            assert!(is_missing_in(root.path()));
            let file = below(root.path(), path);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, SCRIPT).unwrap();
            assert!(!is_missing_in(root.path()));
        }
    }
}
