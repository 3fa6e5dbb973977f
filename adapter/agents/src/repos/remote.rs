//! The git remote `nexus`, which leads from a user's clone to this machine's replica.
//!
//! ```text
//! git fetch ─▶ launcher ─▶ nexus git-service: the node syncs ─▶ git upload-pack
//! git push  ─▶ launcher ─▶ nexus git-service: the node syncs ─▶ git receive-pack
//!           ─▶ proc-receive hook ─▶ launcher ─▶ nexus git-service: the node moves the ref
//! ```
//!
//! Only the launcher, a script beside the replicas, names the binary and the data folder. The node
//! rewrites it at each start, so clones keep working when the binary moves. The replica's config
//! sends every pushed ref to the hook, so a push that skips the launcher cannot move a ref either.

mod clone_queries;
mod lfs;
mod pkt_line;
mod proc_receive;
#[cfg(test)]
mod tests;

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use nexus_git::{Git, GitError, at, check_space, foreground};
use nexus_ids::RepoId;
use nexus_rt::disk::{CHECK_INTERVAL_BYTES, Space};
use nexus_vendors::install::quoted;
pub use proc_receive::{Push, RefUpdate};

use super::replica::PACK_GIB_MAX;
use super::{OwnerClone, Replica, is_object_id};

/// The launcher's name, in the folder of the replicas.
const LAUNCHER: &str = "nexus-git";
/// The error in a clone whose data folder was moved, deleted or replaced.
const NO_LAUNCHER: &str = "error: the remote nexus is not set up: start nexus, and run `nexus repo \
                           add` in this clone";

/// A replica, as the remote of clones.
#[derive(Debug, Clone)]
pub struct Remote {
    replica: Replica,
    repo: RepoId,
}

impl Remote {
    /// Returns the remote for the replica in a folder.
    ///
    /// # Errors
    /// If there is no replica.
    pub fn new(folder: &Path) -> Result<Self, GitError> {
        let repo = folder.file_stem().and_then(OsStr::to_str).filter(|id| is_object_id(id));
        let (Some(replica), Some(repo)) = (Replica::existing(folder), repo) else {
            return Err(GitError::Rejected(format!(
                "nexus has no repository in {}: run `nexus repo add` in your clone",
                folder.display()
            )));
        };
        Ok(Self { replica, repo: repo.into() })
    }

    /// Writes a replica's hook, and the launcher that starts `program` for the data folder `data`.
    /// Callers serialize their calls.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn install(replica: &Replica, program: &Path, data: &Path) -> Result<Self, GitError> {
        let remote = Self::new(replica.folder())?;
        Self::install_launcher(replica.folder(), program, data)?;
        // git runs a hook in the repository.
        let hook = format!("#!/bin/sh\nexec ../{LAUNCHER} proc-receive \"$(pwd -P)\"\n");
        write_script(&replica.folder().join("hooks/proc-receive"), &hook)?;
        Ok(remote)
    }

    /// Writes only the launcher, for a replica's folder that need not exist.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn install_launcher(folder: &Path, program: &Path, data: &Path) -> Result<(), GitError> {
        let data = std::path::absolute(data).map_err(at(data))?;
        write_script(&folder.with_file_name(LAUNCHER), &launcher_script(program, &data))
    }

    /// Returns the id of the repository, if a URL is that of a replica in any data folder.
    pub fn repo_of(url: &str) -> Option<&str> {
        let (_, name) = url.strip_prefix("file://")?.rsplit_once("/repos/")?;
        name.strip_suffix(".git").filter(|id| is_object_id(id))
    }

    /// Returns the repository's id.
    pub fn repo(&self) -> &RepoId {
        &self.repo
    }

    /// Returns the replica's folder.
    pub fn folder(&self) -> &Path {
        self.replica.folder()
    }

    /// Returns the URL. Both git and Git LFS decode its percent escapes.
    pub fn url(&self) -> String {
        let mut url = "file://".to_owned();
        for byte in self.folder().as_os_str().as_bytes() {
            if byte.is_ascii_alphanumeric() || b"/-._~".contains(byte) {
                url.push(char::from(*byte));
            } else {
                url.push_str(&format!("%{byte:02X}"));
            }
        }
        url
    }

    /// Adds the remote to a clone, or updates it.
    ///
    /// # Errors
    /// If the clone has another remote called `nexus`, or its config cannot be written.
    pub fn add_to(&self, clone: &OwnerClone) -> Result<(), GitError> {
        let launcher = quoted(&self.launcher().to_string_lossy());
        // git runs this with a shell, and appends the replica's path.
        let guard = format!("test -x {launcher} || {{ echo '{NO_LAUNCHER}' >&2; exit 1; }}");
        let command = |service: &str| format!("{guard}; {launcher} {service}");
        clone.set_remote(&self.url(), &command("upload-pack"), &command("receive-pack"))
    }

    /// Runs `git clone` for the user, and gives the clone this remote.
    ///
    /// With `copies_files`, the packs are copied instead of being built and indexed again, which is
    /// many times faster. That also copies hidden objects, so the replica must have no sessions.
    ///
    /// # Errors
    /// If git fails. It has then printed the cause.
    pub fn clone_to(
        &self,
        folder: &Path,
        branch: &str,
        copies_files: bool,
    ) -> Result<(), GitError> {
        let url = self.url();
        // git refuses to copy from the replica itself, whose `objects` is a symbolic link.
        let copy = copies_files.then(|| self.replica.temporary_copy().ok()).flatten();
        let source = copy.as_ref().map_or(OsStr::new(&url), |copy| copy.path().as_os_str());
        let lfs_url = format!("remote.nexus.lfsurl={url}");
        let branch = format!("--branch={branch}");
        // With hard links, an agent that may write to the clone could damage the replica.
        let options = ["-c", &lfs_url, "clone", "--no-hardlinks", "--origin=nexus", &branch, "--"];
        let mut arguments = Vec::from(options.map(OsStr::new));
        arguments.extend([source, folder.as_os_str()]);
        if !foreground::run(&arguments)? {
            return Err(GitError::Rejected(format!("git cannot clone into {}", folder.display())));
        }
        Git::unconfined(folder).run(&["config", "--local", "remote.nexus.url", &url])?;
        self.add_to(&OwnerClone::open(folder)?)
    }

    /// Gives the clone that contains a folder the replica's Git LFS content, if it has this remote.
    ///
    /// # Errors
    /// If git or the disk fails.
    pub fn share_lfs_with(&self, folder: &Path) -> Result<(), GitError> {
        let store = self.folder().join("lfs/objects");
        if !fs::read_dir(&store).is_ok_and(|mut entries| entries.next().is_some()) {
            return Ok(());
        }
        // `git ls-remote` and `git clone` run outside of any clone.
        let Ok(clone) = OwnerClone::open(folder) else { return Ok(()) };
        if clone.remote_url()? != Some(self.url()) {
            return Ok(());
        }
        let own = clone.lfs_folder().join("objects");
        lfs::share(&store, &own).map_err(at(&own))
    }

    /// Replaces this process with git's server for fetches. Returns only if that fails.
    pub fn exec_upload_pack(&self) -> GitError {
        foreground::exec(&[OsStr::new("upload-pack"), self.folder().as_os_str()])
    }

    /// Returns the size of the largest push that fits on the disk, if that is less than the limit
    /// for any pack.
    ///
    /// # Errors
    /// If the disk has no room for a push.
    pub fn push_bytes_max(&self) -> Result<Option<u64>, GitError> {
        check_space(self.folder(), CHECK_INTERVAL_BYTES)?;
        // git takes 0 for no limit.
        let usable = Space::of(self.folder()).map(|space| space.usable_bytes().max(1));
        Ok(usable.filter(|bytes| *bytes < PACK_GIB_MAX << 30))
    }

    /// Replaces this process with git's server for pushes. Returns only if that fails.
    pub fn exec_receive_pack(&self, bytes_max: Option<u64>) -> GitError {
        let limit = bytes_max.map(|bytes| format!("receive.maxInputSize={bytes}"));
        let mut arguments: Vec<_> =
            limit.iter().flat_map(|limit| [OsStr::new("-c"), OsStr::new(limit)]).collect();
        arguments.extend([OsStr::new("receive-pack"), self.folder().as_os_str()]);
        foreground::exec(&arguments)
    }

    fn launcher(&self) -> PathBuf {
        self.folder().with_file_name(LAUNCHER)
    }
}

/// Returns the launcher. If an upgrade has moved the binary and the node has not started since, it
/// uses the one on the `PATH`, unless that is too old. A fetch works without any.
fn launcher_script(program: &Path, data: &Path) -> String {
    let program = quoted(&program.to_string_lossy());
    let data = quoted(&data.to_string_lossy());
    format!(
        r#"#!/bin/sh
# git runs this script for the remote `nexus`. The node rewrites it at each start.
if [ -x {program} ]; then exec {program} git-service {data} "$@"; fi
if nexus git-service --help > /dev/null 2>&1; then exec nexus git-service {data} "$@"; fi
if [ "$1" = upload-pack ]; then
  echo "warning: cannot find nexus; using this machine's copy, which may be outdated" >&2
  exec git upload-pack "$2"
fi
echo "error: cannot find nexus, so nothing was pushed: install it, and start it" >&2
exit 1
"#
    )
}

fn write_script(path: &Path, text: &str) -> Result<(), GitError> {
    if fs::read(path).is_ok_and(|current| current == text.as_bytes()) {
        return Ok(());
    }
    let folder = path.parent().unwrap_or(path);
    fs::create_dir_all(folder).map_err(at(folder))?;
    nexus_rt::write_atomic(path, text.as_bytes(), 0o700).map_err(at(path))
}
