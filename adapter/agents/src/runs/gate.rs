//! A gate for an agent that can run a command before each tool call, but cannot ask the node.
//!
//! The command reads a named pipe, which blocks until the node opens the other end. The node does
//! that only while the run's fence is open, so the gate is shut while the node sleeps or hangs.

use std::convert::Infallible;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use rustix::fs::{Mode, OFlags};
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::sleep;

use super::fence::Fence;

/// The variable that has the path of the pipe.
const ENV_GATE: &str = "NEXUS_GATE";
/// The pipe's file name.
const PIPE: &str = "gate";
/// The interval for finding a waiting command. Half of it is added to each tool call.
const POLL_INTERVAL: Duration = Duration::from_millis(4);

/// The pipe of one run, which is deleted when this is dropped.
#[derive(Debug)]
pub(super) struct Gate {
    pipe: PathBuf,
    /// The pipe's folder, unless it is that of a container.
    _folder: Option<TempDir>,
}

impl Gate {
    /// The shell command that waits at the gate. Its exit code 2 refuses the tool call.
    pub(super) const COMMAND: &str = r#"cat "$NEXUS_GATE" || exit 2"#;

    /// Creates the pipe in a folder that the agent's sandbox cannot write.
    pub(super) async fn create() -> io::Result<Self> {
        let folder = nexus_git::scratch_folder().map_err(io::Error::other)?;
        let gate = Self::create_in(folder.path()).await?;
        Ok(Self { _folder: Some(folder), ..gate })
    }

    /// Creates the pipe in a folder that the caller deletes.
    pub(super) async fn create_in(folder: &Path) -> io::Result<Self> {
        let pipe = std::path::absolute(folder.join(PIPE))?;
        // rustix cannot create a pipe on macOS.
        let mut command = Command::new("mkfifo");
        command.arg(&pipe).stdin(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
        if !command.status().await.is_ok_and(|status| status.success()) {
            return Err(io::Error::other(format!("`mkfifo {}` failed", pipe.display())));
        }
        Ok(Self { pipe, _folder: None })
    }

    /// Returns the variable that [`Self::COMMAND`] needs.
    pub(super) fn variable(&self) -> (OsString, OsString) {
        (ENV_GATE.into(), self.pipe.clone().into())
    }

    /// Returns that variable for an agent that sees the pipe's folder at this path.
    pub(super) fn variable_in(folder: &str) -> (OsString, OsString) {
        (ENV_GATE.into(), Path::new(folder).join(PIPE).into())
    }

    /// Lets the waiting commands pass whenever the fence is open.
    pub(super) async fn serve(&self, fence: &Fence) -> Infallible {
        let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        loop {
            fence.opened().await;
            // This fails if no command waits. Closing the pipe ends those that do.
            drop(rustix::fs::open(self.pipe.as_path(), flags, Mode::empty()));
            sleep(POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use nexus_rt::{Clock, SystemClock};
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn command_passes_only_while_the_fence_is_open_and_fails_without_the_gate() {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock);
        let fence = Fence::new(&clock);
        let gate = Gate::create().await.unwrap();
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", Gate::COMMAND]).envs([gate.variable()]).stderr(Stdio::null());
        let mut waiting = shell.kill_on_drop(true).spawn().unwrap();
        let steps = async {
            assert!(timeout(Duration::from_millis(300), waiting.wait()).await.is_err());
            fence.allow_until(None);
            assert!(waiting.wait().await.unwrap().success());
        };
        tokio::select! {
            () = steps => {}
            never = gate.serve(&fence) => match never {},
        }
        drop(gate);
        assert_eq!(shell.status().await.unwrap().code(), Some(2));
    }
}
