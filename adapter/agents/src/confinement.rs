//! Prepares the restrictions of a run, and checks that the agent's sandbox works here.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use nexus_rt::Jobs;
use nexus_vendors::VendorRef;
use nexus_vendors::driver::{BuiltInSandbox, Confinement, Driver, ProjectInstructions};
use tokio::process::Command;

use crate::repos::{OwnerClone, borrowed_folder, is_state_folder};
use crate::runs::RunRequest;

/// Timeout for checking that a sandbox can start.
const PROBE_TIMEOUT: Duration = Duration::from_secs(20);

/// The node's data folder, which a run must neither read nor write.
#[derive(Debug, Clone)]
pub struct Protected {
    /// The data folder, with symbolic links resolved.
    pub data: PathBuf,
    /// The folder of task worktrees. A run may use the worktree in which it starts.
    pub worktrees: PathBuf,
    /// The owner's clones of added repositories. The node trusts their git config and hooks.
    pub clones: Vec<PathBuf>,
    /// True if the sender may steer the machine. The agent then keeps the owner's allow rules and
    /// the folder's settings, unless the run is read-only.
    pub is_sender_trusted: bool,
    /// The rules with which the agent's own sandbox replaces approvals, in a strict run.
    pub built_in: Option<BuiltInSandbox>,
    /// The instructions of a task's target branch; `None` to read those in the run's folder.
    pub instructions: Option<ProjectInstructions>,
}

impl Protected {
    /// Returns whether a folder is the node's. The worktrees may lie outside its data folder.
    fn contains(&self, folder: &Path) -> bool {
        folder.starts_with(&self.data) || folder.starts_with(&self.worktrees)
    }

    /// Returns whether a run may start in a folder. The node's state of a workspace lies beside
    /// the workspace, and must stay out of reach.
    pub(crate) fn admits(&self, folder: &Path) -> bool {
        if !self.contains(folder) {
            return true;
        }
        let Ok(below) = folder.strip_prefix(&self.worktrees) else { return false };
        let mut names = below.iter();
        match (names.next(), names.next()) {
            (Some(_), Some(name)) => !is_state_folder(name),
            (Some(_), None) => std::fs::read_dir(folder).is_ok_and(|entries| {
                !entries.flatten().any(|entry| is_state_folder(&entry.file_name()))
            }),
            (None, _) => false,
        }
    }

    /// Returns the replica's objects if a folder is a workspace. Deeper down, an agent could have
    /// made a folder that looks like one.
    pub(crate) fn borrowed_by(&self, folder: &Path) -> Option<PathBuf> {
        let depth = folder.strip_prefix(&self.worktrees).ok()?.iter().count();
        if depth == 2 { borrowed_folder(folder) } else { None }
    }
}

/// Returns the restrictions without a sandbox.
async fn describe(
    agent_home: &Path,
    folder: &Path,
    protected: Option<&Protected>,
    is_strict: bool,
    jobs: &Jobs,
) -> io::Result<Confinement> {
    let folder = folder.canonicalize()?;
    if protected.is_some_and(|protected| !protected.admits(&folder)) {
        return Err(io::Error::other(
            "the run's folder is inside the data folder of nexus: choose another",
        ));
    }
    let read_only = match protected.filter(|it| is_strict && !it.contains(&folder)) {
        Some(protected) if !protected.clones.is_empty() => {
            let clones = protected.clones.clone();
            let paths = jobs.blocking("find git config", move || trusted_paths(&clones));
            let mut paths = paths.await.map_err(|error| io::Error::other(error.to_string()))?;
            // That folder also has the workspaces of checks.
            let outside =
                protected.worktrees.parent().filter(|it| !it.starts_with(&protected.data));
            paths.extend(outside.map(Path::to_owned));
            paths
        }
        Some(_) | None => Vec::new(),
    };
    let instructions = match protected.and_then(|protected| protected.instructions.clone()) {
        _ if !is_strict => ProjectInstructions::default(),
        Some(instructions) => instructions,
        None => {
            let root = folder.clone();
            let read =
                jobs.blocking("read instructions", move || ProjectInstructions::of_folder(&root));
            read.await.map_err(|error| io::Error::other(error.to_string()))?
        }
    };
    Ok(Confinement {
        instructions,
        borrowed: protected.and_then(|protected| protected.borrowed_by(&folder)),
        read_only,
        folder,
        hidden: protected.map(|protected| protected.data.clone()),
        agent_home: agent_home.into(),
        temporary: tempfile::Builder::new().prefix("nexus-run-").tempdir()?,
        shell: None,
        has_sandbox: false,
        is_strict,
        is_in_container: false,
        built_in: if is_strict {
            protected.and_then(|protected| protected.built_in.clone())
        } else {
            None
        },
    })
}

/// Prepares the restrictions of an agent whose container hides the host.
pub(crate) async fn in_container(
    vendor: VendorRef,
    folder: &Path,
    protected: Option<&Protected>,
    is_strict: bool,
    jobs: &Jobs,
) -> io::Result<Confinement> {
    let home = vendor.default_home(Path::new(crate::containers::HOME));
    let on_host = describe(&home, folder, protected, is_strict, jobs).await?;
    Ok(Confinement { hidden: None, borrowed: None, is_in_container: true, ..on_host })
}

/// Prepares the restrictions; `path` is the agent's `PATH`.
///
/// # Errors
/// If the folder is part of the node's data, or a temporary file cannot be written.
pub(crate) async fn prepare(
    (driver, agent_home): (&dyn Driver, &Path),
    folder: &Path,
    request: &RunRequest,
    is_strict: bool,
    path: &std::ffi::OsStr,
    jobs: &Jobs,
) -> io::Result<Confinement> {
    let protected = request.protected.as_ref();
    let confinement = describe(agent_home, folder, protected, is_strict, jobs).await?;
    let Some(protected) = protected else { return Ok(confinement) };
    let sandbox = driver.sandbox(&confinement, &protected.data, request.permission_mode)?;
    let mut has_sandbox = sandbox.is_built_in;
    for (program, arguments) in &sandbox.probes {
        has_sandbox = has_sandbox || succeeds(program, arguments, path).await;
    }
    Ok(Confinement {
        shell: if has_sandbox { sandbox.shell } else { None },
        has_sandbox,
        ..confinement
    })
}

/// Returns the config and the hooks of these clones. No path is inside another.
pub(crate) fn trusted_paths(clones: &[PathBuf]) -> Vec<PathBuf> {
    let of_clone = |clone: &PathBuf| {
        let paths = OwnerClone::open(clone).and_then(|clone| clone.trusted_paths());
        // A run must not put a repository of its own in the place of a missing one.
        paths.unwrap_or_else(|_| [clone.clone()].into())
    };
    let mut paths: Vec<_> = clones.iter().flat_map(of_clone).collect();
    paths.sort();
    paths.dedup_by(|path, earlier| path.starts_with(earlier));
    paths
}

async fn succeeds(program: &Path, arguments: &[&str], path: &std::ffi::OsStr) -> bool {
    let mut command = Command::new(program);
    command.args(arguments).env("PATH", path).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let status = tokio::time::timeout(PROBE_TIMEOUT, command.status()).await;
    matches!(status, Ok(Ok(status)) if status.success())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use nexus_git::Git;

    #[test]
    fn a_run_cannot_reach_the_nodes_state_of_a_workspace() {
        let root = tempfile::tempdir().unwrap();
        let data = root.path().join("data");
        let worktrees = data.join("tasks");
        let protected = Protected {
            data,
            worktrees,
            clones: Vec::new(),
            is_sender_trusted: false,
            built_in: None,
            instructions: None,
        };
        let cases = [
            ("data/tasks/1/.shop.nexus/git", false),
            ("data/tasks/1/shop/src", true),
            ("data/tasks/1", false),
            ("data/tasks/2", true),
            ("data/tasks", false),
            ("data/repos", false),
            ("shop", true),
        ];
        for (name, is_admitted) in cases {
            let folder = root.path().join(name);
            fs::create_dir_all(&folder).unwrap();
            assert_eq!(protected.admits(&folder), is_admitted, "{name}");
        }
    }

    #[test]
    fn included_config_and_hooks_of_a_clone_are_protected() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        let git = Git::unconfined(&root);
        git.run(&["init", "--quiet"]).unwrap();
        git.run(&["config", "include.path", "../team.gitconfig"]).unwrap();
        fs::write(root.join("team.gitconfig"), "[core]\nhooksPath = hooks\n").unwrap();
        fs::create_dir(root.join("hooks")).unwrap();
        let mut paths = trusted_paths(&[root.clone(), root.join("moved")]);
        paths.retain(|path| path.starts_with(&root));
        assert_eq!(paths, [".git", "hooks", "moved", "team.gitconfig"].map(|it| root.join(it)));
    }
}
