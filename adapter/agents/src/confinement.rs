//! Prepares the restrictions of a run, and checks that the agent's sandbox works here.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use nexus_vendors::driver::{Confinement, Driver};
use tokio::process::Command;

/// Timeout for checking that a sandbox can start.
const PROBE_TIMEOUT: Duration = Duration::from_secs(20);

/// The node's data folder, which a run must neither read nor write.
#[derive(Debug, Clone)]
pub struct Protected {
    /// The data folder, with symbolic links resolved.
    pub data: PathBuf,
    /// The folder of task worktrees. A run may use the worktree in which it starts.
    pub worktrees: PathBuf,
    /// True if the sender may steer the machine. The agent then keeps the owner's allow rules and
    /// the folder's settings, unless the run is read-only.
    pub is_sender_trusted: bool,
}

/// Prepares the restrictions; `path` is the agent's `PATH`.
///
/// # Errors
/// If the folder is part of the node's data, or a temporary file cannot be written.
pub(crate) async fn prepare(
    (driver, agent_home): (&dyn Driver, &Path),
    folder: &Path,
    protected: Option<&Protected>,
    is_strict: bool,
    path: &std::ffi::OsStr,
) -> io::Result<Confinement> {
    let folder = folder.canonicalize()?;
    if let Some(Protected { data, worktrees, .. }) = protected
        && folder.starts_with(data)
        && !folder.parent().is_some_and(|parent| parent.starts_with(worktrees))
    {
        return Err(io::Error::other(
            "the run's folder is inside the data folder of nexus: choose another",
        ));
    }
    let confinement = Confinement {
        folder,
        hidden: protected.map(|protected| protected.data.clone()),
        agent_home: agent_home.into(),
        temporary: tempfile::Builder::new().prefix("nexus-run-").tempdir()?,
        shell: None,
        has_sandbox: false,
        is_strict,
    };
    let Some(protected) = protected else { return Ok(confinement) };
    let sandbox = driver.sandbox(&confinement, &protected.data)?;
    let mut has_sandbox = sandbox.is_built_in;
    for (program, arguments) in &sandbox.probes {
        has_sandbox = has_sandbox || succeeds(program, arguments, path).await;
    }
    Ok(Confinement { shell: sandbox.shell.filter(|_| has_sandbox), has_sandbox, ..confinement })
}

async fn succeeds(program: &Path, arguments: &[&str], path: &std::ffi::OsStr) -> bool {
    let mut command = Command::new(program);
    command.args(arguments).env("PATH", path).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let status = tokio::time::timeout(PROBE_TIMEOUT, command.status()).await;
    matches!(status, Ok(Ok(status)) if status.success())
}
