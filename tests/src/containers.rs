//! Real containers, run by podman with the storage and images that `ops/containers.sh` prepares.
//!
//! Podman is rootless in the tests that `ops/test-runner` starts as an ordinary user.

use std::path::PathBuf;
use std::process::Command;

use crate::command;

/// The host's release of Debian, with git, curl, ca-certificates, python3 and procps, but no agent.
pub const BASE_IMAGE: &str = "localhost/nexus-test-base";

/// Podman, configured for tests.
#[derive(Debug, Clone)]
pub struct Engine {
    /// The folder with `containers.conf` and `storage.conf`.
    folder: PathBuf,
}

impl Engine {
    /// Finds the configuration in `NEXUS_TEST_CONTAINERS`, or where `ops/test` writes it.
    ///
    /// # Errors
    /// If podman or the base image is missing, with the command that installs them.
    pub fn find() -> Result<Self, String> {
        let engine = Self { folder: command::installed("NEXUS_TEST_CONTAINERS", "containers")? };
        let has_image = || {
            let output = engine.podman().args(["image", "exists", BASE_IMAGE]).output();
            output.is_ok_and(|output| output.status.success())
        };
        if engine.folder.join("storage.conf").exists() && has_image() {
            return Ok(engine);
        }
        Err(format!(
            "podman has no image {BASE_IMAGE} in {}; `ops/test` builds it when run as root",
            engine.folder.display()
        ))
    }

    /// Returns the variables that make podman use the tests' storage and configuration. A node that
    /// starts containers needs them.
    pub fn environment(&self) -> Vec<(String, String)> {
        [("CONTAINERS_CONF", "containers.conf"), ("CONTAINERS_STORAGE_CONF", "storage.conf")]
            .map(|(name, file)| (name.to_owned(), self.folder.join(file).display().to_string()))
            .into()
    }

    /// Returns a podman command without arguments.
    pub fn podman(&self) -> Command {
        let mut command = Command::new("podman");
        command.envs(self.environment());
        command
    }

    /// Returns true if podman runs without root. It then enforces no resource limits, because the
    /// tests' user has no cgroup of its own.
    pub fn is_rootless(&self) -> bool {
        !rustix::process::geteuid().is_root()
    }
}
