//! Shows one of the user's own folders in a sandbox, for a run that is not a task.
//!
//! Unlike a workspace, such a folder was not made for agents. It may be the home, or have a clone
//! whose hooks the user runs. Another run may be changing it while this one starts, so the helpers
//! inside check each mount against a [`Pin`].

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nexus_contract::agents::PermissionMode;
use nexus_vendors::driver::{PROJECT_SETTINGS, ProjectInstructions};
use rustix::fs::{Mode, OFlags, StatVfsMountFlags};
use serde::{Deserialize, Serialize};

use super::built_in::SECRETS;
use super::instance::process_file;
use super::{Sandbox, node_folders};
use crate::confinement::{Protected, trusted_paths};
use crate::containers::{Mount, settings_in};
use crate::programs::Programs;
use crate::runs::RunRequest;

/// The system's folders with devices, processes and sockets. A read-only mount leaves those usable.
const LIVE: [&str; 7] = ["/dev", "/nexus", "/proc", "/run/user", "/sys", "/tmp", "/var/tmp"];
/// Those of them in which no project lies.
const WITHOUT_PROJECTS: [&str; 4] = ["/nexus", "/proc", "/run/user", "/sys"];
/// The folders in the home that have programs' data, although their names start with no dot.
const PROGRAM_DATA: [&str; 2] = ["Library", "snap"];

/// A folder of the user, as a sandbox shows it.
#[derive(Debug, Clone)]
pub struct UserFolder {
    /// Its path, with symbolic links resolved.
    pub(super) path: PathBuf,
    /// True for the home, of which only the ordinary files and folders are visible.
    pub(super) is_home: bool,
    /// True if none of its entries are visible.
    is_emptied: bool,
    is_writable: bool,
    /// The logins and the node's data, wherever their links lead. No path is inside another.
    pub(super) secrets: Vec<PathBuf>,
    /// The config and the hooks of added clones.
    trusted: Vec<PathBuf>,
    /// The git objects that a task's workspace borrows.
    borrowed: Option<PathBuf>,
    pub(crate) instructions: ProjectInstructions,
}

impl UserFolder {
    /// Checks that a sandbox may show a folder. `path` has its symbolic links resolved.
    ///
    /// # Errors
    /// The reason why it may not, and the fix.
    pub fn open(
        path: PathBuf,
        request: &RunRequest,
        protected: &Protected,
        programs: &Programs,
    ) -> Result<Self, String> {
        let home = programs.user_home();
        let home = home.canonicalize().unwrap_or_else(|_| home.to_owned());
        let is_home = path == home;
        let is_workspace = path.starts_with(&protected.worktrees) && protected.admits(&path);
        let secrets = secrets(programs, &protected.data);

        let is_granted =
            request.within.is_empty() || request.within.iter().any(|it| path.starts_with(it));
        let has_secrets = secrets.iter().any(|it| it.starts_with(&path) || path.starts_with(it));
        // A grant that names no folder, or the whole home, does not mean its settings.
        let is_unnamed_setting = request.is_restricted
            && program_data_around(&path, &home)
                .is_some_and(|top| !request.within.iter().any(|it| it.starts_with(&top)));
        let is_live = LIVE.iter().any(|it| Path::new(it).starts_with(&path))
            || WITHOUT_PROJECTS.iter().any(|it| path.starts_with(it));
        let is_private = has_secrets || is_unnamed_setting || home.starts_with(&path);
        if !is_granted || is_live || (is_private && !is_home && !is_workspace) {
            return Err(format!(
                "a run in {} could reach logins, the system or the data of nexus: choose the \
                 folder of a project",
                path.display()
            ));
        }

        let trusted = trusted_paths(&protected.clones);
        let is_setting = trusted.iter().any(|it| path.starts_with(it))
            || path.iter().any(|name| PROJECT_SETTINGS.iter().any(|it| name == *it));
        let instructions = match &protected.instructions {
            Some(instructions) => instructions.clone(),
            // A project's instructions could import the hidden files.
            None if is_home => ProjectInstructions::default(),
            None => ProjectInstructions::of_folder(&path),
        };
        Ok(Self {
            is_writable: request.permission_mode == PermissionMode::Edit && !is_home && !is_setting,
            borrowed: protected.borrowed_by(&path),
            path,
            is_home,
            is_emptied: false,
            secrets,
            trusted,
            instructions,
        })
    }

    /// Shows the home as an empty folder, unless a grant names it. `granted` has the folders of the
    /// grants that cover this one. Returns whether it is now empty.
    pub fn empty_unnamed_home(&mut self, granted: &[PathBuf]) -> bool {
        self.is_emptied = self.is_home && !granted.iter().any(|it| self.path.starts_with(it));
        self.is_emptied
    }

    /// Returns whether commands can change the folder.
    pub fn is_writable(&self) -> bool {
        self.is_writable
    }

    /// Describes the sandbox with this folder.
    pub fn into_sandbox(self, programs: &Programs, data: &Path) -> Sandbox {
        // The agent would run what commands have put into the folder, beside its login.
        let is_safe = |folder: &PathBuf| {
            let is_inside = folder.starts_with(&self.path)
                || folder.canonicalize().is_ok_and(|real| real.starts_with(&self.path));
            folder.is_absolute() && (self.is_home || !is_inside)
        };
        let path = programs.path_for(Path::new(""));
        let path = std::env::join_paths(std::env::split_paths(&path).filter(is_safe));
        Sandbox {
            path: path.unwrap_or_default(),
            home: programs.user_home().to_owned(),
            data: data.to_owned(),
            user_folder: Some(self),
            ..Sandbox::default()
        }
    }

    /// Returns the mounts for the folder as it is now.
    pub(crate) fn mounts(&self) -> io::Result<Vec<Mount>> {
        let mount = |path: &Path, is_writable| Mount {
            source: path.to_owned(),
            target: path.to_owned(),
            is_writable,
        };
        if self.is_emptied {
            return Ok(Vec::new());
        }
        if self.is_home {
            let entries = fs::read_dir(&self.path)?.flatten().map(|entry| entry.path());
            let is_shown =
                |path: &PathBuf| is_plain(path) && program_data_around(path, &self.path).is_none();
            return Ok(entries.filter(is_shown).map(|path| mount(&path, false)).collect());
        }

        let mut mounts = vec![mount(&self.path, self.is_writable)];
        mounts.extend(self.borrowed.iter().map(|path| mount(path, false)));
        if !self.is_writable {
            return Ok(mounts);
        }

        let mut kept = settings_in(&self.path);
        kept.extend(self.trusted.iter().filter(|path| path.starts_with(&self.path)).cloned());
        let mut kept = Vec::from_iter(kept.into_iter().filter(|path| is_plain(path)));
        kept.dedup_by(|path, earlier| path.starts_with(earlier));
        for path in &kept {
            // As mount points, its parents cannot be renamed and replaced.
            let parents = path.ancestors().skip(1).take_while(|parent| *parent != self.path);
            mounts.extend(parents.map(|parent| mount(parent, true)));
            mounts.push(mount(path, false));
        }
        Ok(mounts)
    }
}

/// Returns whether a path is a file or a folder, and neither a link nor a socket.
fn is_plain(path: &Path) -> bool {
    path.to_str().is_some() && path.symlink_metadata().is_ok_and(|it| it.is_dir() || it.is_file())
}

/// Returns the entry of the home that contains a path, if programs keep their data in it.
fn program_data_around(path: &Path, home: &Path) -> Option<PathBuf> {
    let name = path.strip_prefix(home).ok()?.iter().next()?;
    let is_data =
        name.as_encoded_bytes().starts_with(b".") || PROGRAM_DATA.iter().any(|it| name == *it);
    is_data.then(|| home.join(name))
}

fn secrets(programs: &Programs, data: &Path) -> Vec<PathBuf> {
    let homes = programs.homes();
    let usual = SECRETS.iter().map(|name| programs.user_home().join(name));
    let of_agents = homes.vendors().map(|vendor| homes.of(vendor.kind()).to_owned());
    let mut paths: Vec<PathBuf> = usual.chain(of_agents).flat_map(fs::canonicalize).collect();
    paths.extend(node_folders(data));
    paths.sort();
    paths.dedup_by(|path, earlier| path.starts_with(earlier));
    paths
}

/// The identity of a mounted file. bubblewrap follows links, which another run can swap in.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Pin {
    path: PathBuf,
    device: u64,
    inode: u64,
    is_writable: bool,
}

impl Pin {
    /// Identifies the source of a mount on the host, and fails if a link leads to it.
    pub(super) fn of(mount: &Mount) -> io::Result<Self> {
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(mount.source.as_path(), flags, Mode::empty())?);
        let opened = fs::read_link(process_file(&format!("self/fd/{}", file.as_raw_fd())))?;
        if opened != mount.source {
            return Err(replaced_error(&mount.source));
        }

        let found = file.metadata()?;
        Ok(Self {
            path: mount.target.clone(),
            device: found.dev(),
            inode: found.ino(),
            is_writable: mount.is_writable,
        })
    }

    /// Checks inside a sandbox that this file was mounted, in its place.
    pub(super) fn check(&self) -> io::Result<()> {
        let found = self.path.symlink_metadata()?;
        let flags = rustix::fs::statvfs(self.path.as_path())?.f_flag;
        let is_same = found.dev() == self.device && found.ino() == self.inode;
        if is_same && (self.is_writable || flags.contains(StatVfsMountFlags::RDONLY)) {
            return Ok(());
        }
        Err(replaced_error(&self.path))
    }
}

fn replaced_error(path: &Path) -> io::Error {
    let text = format!("{} was replaced during the run: try again", path.display());
    io::Error::other(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(path: &Path, is_home: bool) -> UserFolder {
        UserFolder {
            path: path.to_owned(),
            is_home,
            is_emptied: false,
            is_writable: !is_home,
            secrets: Vec::new(),
            trusted: vec![path.join("team/shop/.git"), "/elsewhere/.git".into()],
            borrowed: None,
            instructions: ProjectInstructions::default(),
        }
    }

    #[test]
    fn settings_are_hidden_in_the_home_and_read_only_in_a_project() {
        let top = tempfile::tempdir().unwrap();
        let top = top.path().canonicalize().unwrap();
        for name in [".claude", ".ssh", "snap", "team/shop/.git"] {
            fs::create_dir_all(top.join(name)).unwrap();
        }
        std::os::unix::fs::symlink(top.join(".ssh"), top.join("keys")).unwrap();
        std::os::unix::fs::symlink(top.join(".ssh"), top.join(".codex")).unwrap();
        let mounted = |is_home| {
            let mounts = folder(&top, is_home).mounts().unwrap();
            Vec::from_iter(mounts.into_iter().map(|it| (it.target, it.is_writable)))
        };

        assert_eq!(mounted(true), [(top.join("team"), false)]);
        let expected = [
            ("", true),
            (".claude", false),
            ("team/shop", true),
            ("team", true),
            ("team/shop/.git", false),
        ];
        assert_eq!(
            mounted(false),
            expected.map(|(name, is_writable)| (top.join(name), is_writable))
        );
    }

    #[test]
    fn folder_that_was_replaced_by_a_link_fails_its_check() {
        // Only Linux has this sandbox.
        if !nexus_rt::platform::HAS_NATIVE_CONTAINERS {
            return;
        }
        let top = tempfile::tempdir().unwrap();
        let top = top.path().canonicalize().unwrap();
        for name in ["shop/src", "private/src"] {
            fs::create_dir_all(top.join(name)).unwrap();
        }
        let source = top.join("shop/src");
        let mount = Mount { source: source.clone(), target: source, is_writable: true };
        let pin = Pin::of(&mount).unwrap();
        pin.check().unwrap();

        fs::rename(top.join("shop"), top.join("old")).unwrap();
        std::os::unix::fs::symlink("private", top.join("shop")).unwrap();
        assert!(pin.check().is_err() && Pin::of(&mount).is_err());
    }

    #[test]
    fn home_is_empty_unless_a_grant_names_it() {
        let top = tempfile::tempdir().unwrap();
        let top = top.path().canonicalize().unwrap();
        fs::write(top.join("diary.txt"), "").unwrap();
        let count = |is_home, granted: &[PathBuf]| {
            let mut opened = folder(&top, is_home);
            opened.empty_unnamed_home(granted);
            opened.mounts().unwrap().len()
        };
        assert_eq!(count(true, &[]), 0);
        assert_eq!(count(true, std::slice::from_ref(&top)), 1);
        assert_eq!(count(false, &[]), 1);
    }
}
