//! A workspace in which sandboxes or containers work. Nothing that they write may act on the host.
//! The rules are the same for both:
//!
//! - A container sees the work tree, a home of its own, and `exports` in place of the replica.
//! - git on the host runs none of the owner's filters and merge drivers, which may be scripts of
//!   the work tree. Commit hooks run in a container.
//! - The node changes the work tree only while no container exists. A snapshot, which cannot wait
//!   for that, reads the files through hard links, so that no symbolic link can replace them.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::Path;
use std::time::Duration;

use nexus_git::{GitError, at, files, index};
use nexus_ids::{CommitId, RepoId};

use super::private_git::{PrivateGit, Record};
use super::visits::Visits;
use super::{Workspace, borrowed_folder, exports, is_state_folder, state_folder, submodules};
use crate::containers::{Mount, changes_of_home};
use crate::executor::Executor;
use crate::repos::OwnerClone;
use crate::sandbox::{NetworkLog, SandboxWorkspace, remove_folder};

/// The file in the node's state that records [`Isolation::Container`], with the image's name.
const MARKER: &str = "container";
/// The content of that file for [`Isolation::Sandbox`]. No image has this name.
const SANDBOX: &str = "(sandbox)";
/// The file beside it with the [`NetworkLog`].
const NETWORK_LOG: &str = "network";
/// The file beside it on which each container has a shared lock.
const LOCK: &str = "container.lock";
/// The folder beside it that containers have as their home.
const HOME: &str = "home";
/// The folder beside it with the home of sandboxes.
const SANDBOX_HOME: &str = "sandbox";
/// The owner's git settings that commands get, each with its default.
const GIT_SETTINGS: [(&str, &str, Option<&str>); 3] = [
    ("user", "name", Some("nexus")),
    ("user", "email", Some("nexus@localhost")),
    ("init", "defaultbranch", None),
];
/// The wait for containers to be removed: this many intervals.
const WAITS_MAX: u32 = 600;
const WAIT_INTERVAL: Duration = Duration::from_millis(50);
/// The command that replaces a filter.
const BLOCKED_FILTER: &str = "\"echo 'nexus runs no custom git filter for a task in a container \
                              or a sandbox, because it would run on the host' >&2; false\"";

/// The place in which a workspace's agents and commands run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Isolation {
    /// On the host.
    Host,
    /// In sandboxes.
    Sandbox,
    /// In containers.
    Container {
        /// The image, if it is not the repository's.
        image: Option<String>,
    },
}

/// Returns the repository's id and the recorded isolation, if a folder is a workspace. The folder's
/// parent must be out of the reach of agents.
pub fn workspace_isolation(folder: &Path) -> Option<(RepoId, Isolation)> {
    let repo = borrowed_folder(folder)?.parent()?.file_stem()?.to_str()?.into();
    let marker = state_folder(folder).join(MARKER);
    if !marker.exists() {
        return Some((repo, Isolation::Host));
    }
    let image = fs::read_to_string(marker).ok().filter(|image| !image.is_empty());
    let is_sandbox = image.as_deref() == Some(SANDBOX);
    Some((repo, if is_sandbox { Isolation::Sandbox } else { Isolation::Container { image } }))
}

impl PrivateGit {
    /// Returns whether sandboxes or containers work in this git directory's workspace.
    pub(super) fn is_isolated(&self) -> bool {
        let is_state = |folder: &&Path| folder.file_name().is_some_and(is_state_folder);
        self.directory.ancestors().find(is_state).is_some_and(|it| it.join(MARKER).exists())
    }
}

impl Workspace {
    /// Returns a handle whose operations record this isolation. Other handles keep what they find.
    #[must_use]
    pub fn with_isolation(self, isolation: Isolation) -> Self {
        Self { isolation: Some(isolation), ..self }
    }

    /// Returns a handle that runs commit hooks in this place.
    #[must_use]
    pub fn with_executor(self, executor: Executor) -> Self {
        Self { executor, ..self }
    }

    /// Gives a place the workspace to work in, and records the isolation for the runs in it.
    ///
    /// # Errors
    /// If the workspace does not exist or is meant for the host, or git fails.
    pub fn mount(&self, executor: Executor) -> Result<Executor, GitError> {
        let _lock = self.open()?;
        if matches!(executor, Executor::Host { .. }) {
            return Ok(executor);
        }
        // The workspace may have been created for the host.
        self.configure(&self.private.commit(Record::Base)?)?;
        self.add_mounts(executor)
    }

    /// Returns the connections that the workspace's sandboxes did not make.
    pub fn network_log(&self) -> NetworkLog {
        NetworkLog::read(&state_folder(self.folder()).join(NETWORK_LOG))
    }

    /// Empties that log.
    pub fn clear_network_log(&self) {
        // It may not exist.
        fs::remove_file(state_folder(self.folder()).join(NETWORK_LOG)).ok();
    }

    pub(super) fn add_mounts(&self, mut executor: Executor) -> Result<Executor, GitError> {
        if !self.private.is_isolated() {
            return Err(self.refused("the workspace is prepared only for the host: try again"));
        }
        let state = state_folder(self.folder());
        let lock = state.join(LOCK);
        File::create(&lock).map_err(at(&lock))?;
        let folder = self.folder().canonicalize().map_err(at(self.folder()))?;
        match &mut executor {
            Executor::Host { .. } => {
                return Err(self.refused("its hooks have no container or sandbox: try again"));
            }
            Executor::Sandbox(sandbox) => {
                sandbox.network_log = Some(state.join(NETWORK_LOG));
                sandbox.lock = Some(lock);
                sandbox.workspace = Some(SandboxWorkspace {
                    folder: folder.clone(),
                    path: self.path_in(sandbox, &folder),
                    own: state.join(SANDBOX_HOME),
                    clone: self.owner.root().to_owned(),
                    allowed: self.allowed_in_clone(sandbox)?,
                    git_settings: git_settings(&self.owner),
                });
                sandbox.additions = self.trusted_additions()?;
                if let Some(keys) = self.mount_keys()? {
                    executor.add_mount(keys);
                }
            }
            Executor::Container(container) => {
                container.home = Some(state.join(HOME));
                container.lock = Some(lock);
                container.additions = self.trusted_additions()?;
            }
        }
        executor.add_mount(Mount { source: folder.clone(), target: folder, is_writable: true });
        let mut needed = vec![(self.private.clone(), self.needed_objects()?)];
        for (_, submodule) in submodules::checked_out(&self.private)? {
            let commit = submodule.commit(Record::Saved)?;
            needed.push((submodule, vec![commit.0]));
        }
        for (private, objects) in needed {
            let (source, target) = exports::export(&private, &self.replica, &objects)?;
            executor.add_mount(Mount { source, target, is_writable: false });
        }
        Ok(executor)
    }

    /// Returns the commits and the staged files to which the node has pointed the agent's git.
    fn needed_objects(&self) -> Result<Vec<String>, GitError> {
        let git = self.private.git();
        let base = self.private.commit(Record::Base)?;
        let mut needed = vec![self.private.required(Record::Saved)?];
        needed.push(git.text(&["rev-parse", "--verify", "HEAD"])?);
        needed.extend(self.replica.target()?.map(|(_, tip)| tip.0));
        // The agent could name any commit, but a session shares no history with the code.
        let is_code =
            |id: &CommitId| self.replica.merge_base(id, &base).is_ok_and(|it| it.is_some());
        needed.extend(self.agent().id_in("MERGE_HEAD").filter(is_code).map(String::from));
        let staged = index::staged(&git)?.into_iter().filter_map(|change| change.new);
        needed.extend(staged.filter(|entry| !entry.is_gitlink()).map(|entry| entry.id));
        needed.push(base.0);
        Ok(needed)
    }

    /// Writes or deletes the marker. The caller holds the workspace's lock.
    pub(super) fn record_isolation(&self) -> Result<(), GitError> {
        let marker = state_folder(self.folder()).join(MARKER);
        let image = match &self.isolation {
            None => return Ok(()),
            Some(Isolation::Host) => return files::remove(&marker),
            Some(Isolation::Sandbox) => SANDBOX,
            Some(Isolation::Container { image }) => image.as_deref().unwrap_or_default(),
        };
        if fs::read_to_string(&marker).is_ok_and(|recorded| recorded == image) {
            return Ok(());
        }
        nexus_rt::write_atomic(&marker, image.as_bytes(), 0o600).map_err(at(&marker))
    }

    /// Waits until no container can change the work tree, and keeps new ones from starting until
    /// the file is dropped. The caller holds the workspace's lock.
    pub(super) fn exclude_commands(&self) -> Result<Option<File>, GitError> {
        let path = state_folder(self.folder()).join(LOCK);
        if !path.exists() {
            return Ok(None);
        }
        let file = File::open(&path).map_err(at(&path))?;
        for _ in 0..WAITS_MAX {
            match file.try_lock() {
                Ok(()) => return Ok(Some(file)),
                Err(TryLockError::WouldBlock) => pause(),
                Err(TryLockError::Error(error)) => return Err(at(&path)(error)),
            }
        }

        let folder = self.folder().display();
        let text = if Visits::of(self.folder()).has_shell() {
            format!("a shell of `nexus task open` is still open in {folder}: exit that shell")
        } else {
            format!("a command is still working in {folder}")
        };
        Err(GitError::Run(io::Error::other(text)))
    }

    /// Deletes the home of the workspace's sandboxes, with the environments in it.
    ///
    /// # Errors
    /// If a part of it remains.
    pub fn clear_sandbox_home(&self) -> Result<(), GitError> {
        let home = state_folder(self.folder()).join(SANDBOX_HOME);
        remove_folder(&home).map_err(at(&home))
    }

    /// Deletes the homes of sandboxes and containers.
    pub(super) fn remove_home(&self) -> Result<(), GitError> {
        self.clear_sandbox_home()?;
        let home = state_folder(self.folder()).join(HOME);
        remove_folder(&home)
            .and_then(|()| remove_folder(&changes_of_home(&home)))
            .map_err(at(&home))
    }
}

#[expect(clippy::disallowed_methods, reason = "this thread may block, and the wait is bounded")]
fn pause() {
    std::thread::sleep(WAIT_INTERVAL);
}

/// Returns a global git config with which commands can commit in repositories of their own.
fn git_settings(owner: &OwnerClone) -> String {
    let setting = |(section, key, default): (&str, &str, Option<&str>)| {
        let value = owner.checkout().config.get(&format!("{section}.{key}")).or(default)?;
        let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', " ");
        Some(format!("[{section}]\n\t{key} = \"{value}\"\n"))
    };
    GIT_SETTINGS.into_iter().filter_map(setting).collect()
}

/// Returns the settings that disable the commands of the owner's git config. A file that needs a
/// filter makes git fail, and one that needs a merge driver conflicts.
pub(super) fn blocked_commands(owner: &OwnerClone) -> String {
    let config = &owner.checkout().config;
    let section = |kind: &str, name: &str, settings: &str| {
        let name = name.replace('\\', "\\\\").replace('"', "\\\"");
        format!("[{kind} \"{name}\"]\n{settings}")
    };
    let commands =
        ["clean", "smudge", "process"].map(|key| format!("\t{key} = {BLOCKED_FILTER}\n"));
    let blocked = commands.concat() + "\trequired = true\n";
    let filters = config.custom_filters().into_iter().map(|it| section("filter", &it, &blocked));
    // `true` is the usual way to keep our side.
    let drivers = config.each("merge", "driver").filter(|(_, command)| *command != "true");
    let drivers = drivers.map(|(name, _)| section("merge", name, "\tdriver = false\n"));
    let hooks = config.each("hook", "command");
    let hooks = hooks.map(|(name, _)| section("hook", name, "\tenabled = false\n"));
    filters.chain(drivers).chain(hooks).collect()
}
