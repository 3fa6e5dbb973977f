//! Restrictions for read-only runs and for runs started on behalf of someone else.
//!
//! The drivers translate a `Confinement` into the settings of their agent. The agent's process
//! itself is not confined, because its MCP server and hooks need the node's token.

use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use nexus_contract::agents::AgentKind;
use tempfile::TempDir;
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

/// The restrictions of one run.
#[derive(Debug)]
pub(crate) struct Confinement {
    /// The working directory, with symbolic links resolved.
    pub(crate) folder: PathBuf,
    /// The data folder, if it is hidden from the run.
    pub(crate) hidden: Option<PathBuf>,
    /// The agent's configuration folder.
    pub(crate) agent_home: PathBuf,
    /// The run's own temporary folder.
    pub(crate) temporary: TempDir,
    /// For Claude Code, a shell that cannot see the data folder.
    pub(crate) shell: Option<PathBuf>,
    /// True if this system can hide the data folder from the agent's commands.
    pub(crate) has_sandbox: bool,
    /// True if the owner's allow rules and the folder's settings are overridden.
    pub(crate) is_strict: bool,
}

impl Confinement {
    /// Prepares the restrictions; `path` is the agent's `PATH`.
    ///
    /// # Errors
    /// If the folder is part of the node's data, or a temporary file cannot be written.
    pub(crate) async fn prepare(
        (agent, agent_home): (AgentKind, &Path),
        folder: &Path,
        protected: Option<&Protected>,
        is_strict: bool,
        path: &std::ffi::OsStr,
    ) -> io::Result<Self> {
        let folder = folder.canonicalize()?;
        if let Some(Protected { data, worktrees, .. }) = protected
            && folder.starts_with(data)
            && !folder.parent().is_some_and(|parent| parent.starts_with(worktrees))
        {
            return Err(io::Error::other(
                "its folder is in the node's data folder: choose another",
            ));
        }
        let hidden = protected.map(|protected| protected.data.clone());
        let temporary = tempfile::Builder::new().prefix("nexus-run-").tempdir()?;
        let (mut shell, mut has_sandbox) = (None, false);
        match (agent, &hidden) {
            (AgentKind::Claude, Some(data)) => {
                let script = write_shell(temporary.path(), data, &folder)?;
                has_sandbox = succeeds(&script, &["-c", "true"], path).await;
                shell = has_sandbox.then_some(script);
            }
            (AgentKind::Codex, Some(_)) => {
                has_sandbox = cfg!(target_os = "macos")
                    || succeeds(Path::new("unshare"), &["-Urm", "true"], path).await
                    || succeeds(Path::new("bwrap"), &["--bind", "/", "/", "true"], path).await;
            }
            (AgentKind::Cursor, _) | (_, None) => {}
        }
        let agent_home = agent_home.into();
        Ok(Self { folder, hidden, agent_home, temporary, shell, has_sandbox, is_strict })
    }

    /// Returns the data folder if the run works inside it, in a task worktree.
    pub(crate) fn enclosing_data(&self) -> Option<&Path> {
        self.hidden.as_deref().filter(|data| self.folder.starts_with(data))
    }
}

/// Writes a script that starts bash with an empty data folder. The user namespace also blocks
/// access to the files and the environment of other processes through `/proc`.
fn write_shell(temporary: &Path, data: &Path, folder: &Path) -> io::Result<PathBuf> {
    let quoted = |path: &Path| format!("'{}'", path.to_string_lossy().replace('\'', r"'\''"));
    let worktree = match folder.starts_with(data) {
        true => format!("--bind {0} {0}", quoted(folder)),
        false => String::new(),
    };
    let (own, data) = (quoted(temporary), quoted(data));
    let text = format!(
        "#!/bin/sh\nexec bwrap --unshare-user --cap-drop ALL --dev-bind / / --ro-bind {own} {own} \
         --tmpfs {data} {worktree} --remount-ro {data} -- bash \"$@\"\n"
    );
    // Claude Code only accepts a shell with this name.
    let script = temporary.join("bash");
    std::fs::write(&script, text)?;
    std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o700))?;
    Ok(script)
}

async fn succeeds(program: &Path, arguments: &[&str], path: &std::ffi::OsStr) -> bool {
    let mut command = Command::new(program);
    command.args(arguments).env("PATH", path).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let status = tokio::time::timeout(PROBE_TIMEOUT, command.status()).await;
    matches!(status, Ok(Ok(status)) if status.success())
}
