//! The temporary folder and the child processes of a run.
//!
//! All children share one process group. Its leader is a shell that kills the group when its
//! standard input closes, so no node survives this program, even if the program is killed.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::Context as _;
use tokio::process::{Child, Command};

use crate::flags::Flags;

/// A temporary folder, and a process group for the programs that use it.
#[derive(Debug)]
pub(crate) struct Workspace {
    root: PathBuf,
    watchdog: Child,
    pub(crate) group: i32,
}

impl Workspace {
    /// Creates the folder and the process group.
    pub(crate) fn create(flags: &Flags) -> anyhow::Result<Self> {
        let name = format!("nexus-benchmark-{}", std::process::id());
        let root = std::path::absolute(flags.folder.join(name))?;
        let watchdog = Command::new("sh")
            .args(["-c", "read -r line; kill -s KILL 0"])
            .stdin(Stdio::piped())
            .process_group(0)
            .spawn()
            .context("cannot start sh")?;
        let group = i32::try_from(watchdog.id().context("sh has ended")?)?;
        create_folder(&root.join("home"))?;
        Ok(Self { root, watchdog, group })
    }

    /// Returns the folder.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns a command with an empty home folder and none of the user's settings.
    pub(crate) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .env("HOME", self.root.join("home"))
            .env("NEXUS_DESKTOP", "off")
            .stdin(Stdio::null())
            .process_group(self.group)
            .kill_on_drop(true);
        command
    }

    /// Kills all children and removes the folder.
    pub(crate) async fn remove(mut self) -> anyhow::Result<()> {
        // `wait` closes the shell's standard input first.
        self.watchdog.wait().await?;
        remove_folder(&self.root)
    }
}

/// Creates a folder and its parents.
pub(crate) fn create_folder(path: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(path).with_context(|| format!("cannot create {}", path.display()))
}

/// Removes a folder and its content.
pub(crate) fn remove_folder(path: &Path) -> anyhow::Result<()> {
    std::fs::remove_dir_all(path).with_context(|| format!("cannot remove {}", path.display()))
}
