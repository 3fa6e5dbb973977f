//! The data folder: its location, its lock, and the small files that are not part of the log.

use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Read as _, Seek as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use nexus_adapter::endpoint::{ENDPOINT_FILE, TOKEN_FILE, default_data};
use nexus_contract::http::EndpointFile;
use nexus_node_format::time::local_time;
use nexus_rt::secrets;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The file that a running node holds locked.
const LOCK_FILE: &str = "lock";
/// The maximum size of the lock file that is read.
const LOCK_BYTES_MAX: u64 = 1024 * 1024;
/// The file that names the old data, while a join has moved that aside.
pub const JOIN_MARK_FILE: &str = "left-for-join";
/// The folder in which a restore or recovery builds the new cluster.
pub const REBUILD_FOLDER: &str = "refounding";
/// The folder of the secret keys for direct messages and webhooks.
pub const KEYS_FOLDER: &str = "keys";
/// The file that makes a data folder a member's.
const MEMBER_FILE: &str = "member";
/// The start of the name under which old data is kept.
const ASIDE_PREFIX: &str = "before-";
/// The subfolders with messages, code or sessions.
const PRIVATE_FOLDERS: [&str; 7] =
    ["log", "state", "local", "coding", "repos", nexus_domain::tasks::WORKTREES, BACKUPS];
/// The number of random bytes in the token.
const TOKEN_BYTES: usize = 32;

/// An error in using the data folder.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// The platform has no data folder.
    #[error("cannot find a default data folder: pass --data DIR, or set NEXUS_ROOT")]
    Unknown,
    /// The user has no home folder.
    #[error(
        "HOME is not set to a folder: set it to the home folder of the user who runs the agents"
    )]
    NoHome,
    /// A file operation failed.
    #[error("{} cannot be {verb}{}", path.display(), advice(source))]
    File {
        /// The path of the file or folder.
        path: PathBuf,
        /// The operation that failed.
        verb: &'static str,
        /// The cause.
        source: std::io::Error,
    },
    /// Another process has locked the folder.
    #[error("data folder {} is in use by {holder}", path.display())]
    Held {
        /// The path of the file or folder.
        path: PathBuf,
        /// The process that holds the lock.
        holder: Box<Holder>,
    },
    /// The token file is damaged.
    #[error("token file {} is empty: delete it, and the next start creates one", .0.display())]
    Token(PathBuf),
}

/// Returns advice on a disk error, or an empty string if the user cannot fix it.
pub(super) fn advice(error: &std::io::Error) -> &'static str {
    let kind = error.kind();
    if kind == ErrorKind::StorageFull || kind == ErrorKind::QuotaExceeded {
        ": the disk is full; free some space and start again"
    } else if kind == ErrorKind::PermissionDenied {
        ": permission denied: change the folder's owner or give another --data DIR"
    } else if kind == ErrorKind::ReadOnlyFilesystem {
        ": the file system is read-only; give another --data DIR"
    } else if kind == ErrorKind::NotADirectory || kind == ErrorKind::AlreadyExists {
        ": there is a file where a folder should be; give another --data DIR"
    } else {
        ""
    }
}

/// Returns a function that adds the path to an I/O error. `verb` names the operation, such as
/// `written`.
pub fn file_error(path: &Path, verb: &'static str) -> impl FnOnce(std::io::Error) -> FolderError {
    move |source| FolderError::File { path: path.to_owned(), verb, source }
}

/// The process that holds a data folder, as recorded in the lock file.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Holder {
    /// The process id.
    pub pid: u32,
    /// The time the lock was taken, in milliseconds since 1970.
    pub since: u64,
    /// The node's HTTP address, once it is listening.
    #[serde(default)]
    pub http: Option<String>,
    /// The settings that have the effect of the node's flags; `None` for an older or starting node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flag_settings: Option<Map<String, Value>>,
}

impl std::fmt::Display for Holder {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.pid == 0 {
            return out.write_str("another process");
        }
        write!(out, "the node with process id {}", self.pid)?;
        if self.since > 0 {
            write!(out, ", running since {}", local_time(self.since))?;
        }
        match &self.http {
            Some(http) => write!(out, ", at {http}"),
            None => out.write_str(", which is still starting"),
        }
    }
}

/// The data folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Folder(PathBuf);

impl Folder {
    /// Returns the given folder, or the platform's default.
    ///
    /// # Errors
    /// If no folder is given and the platform has no data folder.
    pub fn find(given: Option<&Path>) -> Result<Self, FolderError> {
        if let Some(given) = given.filter(|given| !given.as_os_str().is_empty()) {
            let whole = std::path::absolute(given).map_err(file_error(given, "found"))?;
            return Ok(Self(whole));
        }
        default_data().ok_or(FolderError::Unknown).map(Self)
    }

    /// Returns the folder's path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Returns the folder of the tasks' workspaces.
    pub fn workspaces(&self) -> PathBuf {
        self.0.join(nexus_domain::tasks::WORKTREES)
    }

    /// Returns whether a path is inside the worktree of a task. Resolves symbolic links.
    pub fn is_in_task_worktree(&self, path: &Path) -> bool {
        let worktrees = self.0.join(nexus_domain::tasks::WORKTREES).canonicalize();
        worktrees.is_ok_and(|root| path.canonicalize().is_ok_and(|path| path.starts_with(root)))
    }

    /// Returns the path of `settings.json`.
    pub fn settings(&self) -> PathBuf {
        self.0.join("settings.json")
    }

    fn endpoint(&self) -> PathBuf {
        self.0.join(ENDPOINT_FILE)
    }

    /// Creates the folder, accessible only to this user.
    ///
    /// # Errors
    /// If the folder cannot be created.
    pub fn create(&self) -> Result<(), FolderError> {
        if self.0.is_dir() {
            return Ok(());
        }
        let mut builder = std::fs::DirBuilder::new();
        builder.recursive(true);
        std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
        builder.create(&self.0).map_err(file_error(&self.0, "created"))
    }

    /// Closes the subfolders to other users, if those can enter the folder. The folder itself keeps
    /// its mode, since it may be a volume or have other uses. Call this once the log is open.
    pub fn make_contents_private(&self) {
        if !self.0.metadata().is_ok_and(|found| found.permissions().mode() & 0o011 != 0) {
            return;
        }
        for path in PRIVATE_FOLDERS.map(|name| self.0.join(name)) {
            // It may exist already.
            std::fs::create_dir(&path).ok();
            let private = std::fs::Permissions::from_mode(0o700);
            if path.symlink_metadata().is_ok_and(|found| found.is_dir())
                && let Err(error) = std::fs::set_permissions(&path, private)
            {
                tracing::warn!(%error, "other users may be able to read {}", path.display());
            }
        }
    }

    /// Locks the folder for this process.
    ///
    /// # Errors
    /// If another process holds the lock, or the lock file cannot be written.
    pub fn lock(&self, since: u64) -> Result<Lock, FolderError> {
        let path = self.0.join(LOCK_FILE);
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(file_error(&path, "opened"))?;
        match file.try_lock() {
            Ok(()) => {
                let holder =
                    Holder { pid: std::process::id(), since, http: None, flag_settings: None };
                let mut lock = Lock { file, path, holder };
                lock.write()?;
                Ok(lock)
            }
            Err(std::fs::TryLockError::WouldBlock) => Err(FolderError::Held {
                path: self.0.clone(),
                holder: Box::new(read_holder(&mut file)),
            }),
            Err(std::fs::TryLockError::Error(source)) => {
                Err(FolderError::File { path, verb: "locked", source })
            }
        }
    }

    /// Returns the process that holds the lock, if any. Creates no files.
    pub fn holder(&self) -> Option<Holder> {
        let mut file = OpenOptions::new().read(true).open(self.0.join(LOCK_FILE)).ok()?;
        match file.try_lock_shared() {
            Err(std::fs::TryLockError::WouldBlock) => Some(read_holder(&mut file)),
            // Closing the file releases the shared lock.
            Ok(()) | Err(std::fs::TryLockError::Error(_)) => None,
        }
    }

    /// Returns the endpoint file, if a node left one.
    pub fn read_endpoint(&self) -> Option<EndpointFile> {
        let text = std::fs::read(self.endpoint()).ok()?;
        serde_json::from_slice(&text).ok()
    }

    /// Writes the endpoint file, which tells clients this node's address.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write_endpoint(&self, endpoint: &EndpointFile) -> Result<(), FolderError> {
        let path = self.endpoint();
        let text = serde_json::to_vec(endpoint)
            .map_err(|error| file_error(&path, "written")(std::io::Error::other(error)))?;
        replace_file(&path, &text, 0o644)
    }

    /// Removes the endpoint file, if it exists.
    pub fn remove_endpoint(&self) {
        let path = self.endpoint();
        match std::fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                tracing::warn!(path = %path.display(), %error, "file cannot be removed");
            }
            Ok(()) | Err(_) => {}
        }
    }

    /// Returns this machine's token, creating it on first use.
    ///
    /// # Errors
    /// If the token file cannot be read or created, or is damaged.
    pub fn token(&self) -> Result<String, FolderError> {
        let path = self.0.join(TOKEN_FILE);
        match std::fs::read_to_string(&path) {
            Ok(text) => {
                let token = text.trim();
                if token.is_empty() {
                    return Err(FolderError::Token(path));
                }
                Ok(token.to_owned())
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let bytes = nexus_rt::unique_bytes::<TOKEN_BYTES>();
                let token = data_encoding::HEXLOWER.encode(&bytes);
                replace_file(&path, format!("{token}\n").as_bytes(), 0o600)?;
                Ok(token)
            }
            Err(source) => Err(FolderError::File { path, verb: "read", source }),
        }
    }

    /// Renames the folder, and creates a new one with the same settings and token. Returns the old
    /// folder's new path, whose name includes `verb`.
    ///
    /// A folder that cannot be renamed, such as a container's volume, keeps its old contents in a
    /// subfolder.
    ///
    /// # Errors
    /// If the data cannot be moved.
    pub fn set_aside(&self, verb: &str, stamp: &str) -> Result<PathBuf, FolderError> {
        use ErrorKind::{PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
        let name = format!("{ASIDE_PREFIX}{verb}-{stamp}");
        let mut beside = self.0.as_os_str().to_owned();
        beside.push(format!(".{name}"));
        let moved = match std::fs::rename(&self.0, &beside) {
            Ok(()) => Ok(PathBuf::from(beside)),
            Err(error)
                if matches!(error.kind(), ResourceBusy | PermissionDenied | ReadOnlyFilesystem) =>
            {
                self.move_into_subfolder(&name)
            }
            Err(error) => Err(error),
        };
        let aside = moved.map_err(file_error(&self.0, "moved aside"))?;
        self.create()?;
        // There may be no secrets. They are moved, so that `secret remove` leaves no copy.
        std::fs::rename(aside.join(secrets::FOLDER), self.0.join(secrets::FOLDER)).ok();
        for file in ["settings.json", TOKEN_FILE, crate::owner::FILE] {
            let from = aside.join(file);
            let to = self.0.join(file);
            match std::fs::copy(&from, &to) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(file_error(&to, "written")(error));
                }
                Ok(_) | Err(_) => {}
            }
        }
        // A cluster that continues the old one has messages that only these keys open.
        let keys = self.0.join(KEYS_FOLDER);
        copy_keys(&aside.join(KEYS_FOLDER), &keys).map_err(file_error(&keys, "written"))?;
        Ok(aside)
    }

    /// Returns the folders beside this one to which a join, restore or recovery has moved data.
    #[must_use]
    pub fn former_data(&self) -> Vec<PathBuf> {
        let name = self.0.file_name().unwrap_or_default().to_string_lossy();
        let prefix = format!("{name}.{ASIDE_PREFIX}");
        let beside = self.0.parent().and_then(|parent| std::fs::read_dir(parent).ok());
        let entries = beside.into_iter().flatten().flatten();
        let former = entries.filter(|it| it.file_name().to_string_lossy().starts_with(&prefix));
        let mut paths: Vec<_> = former.map(|entry| entry.path()).collect();
        paths.sort();
        paths
    }

    /// Moves the folder's contents into a new subfolder, and returns its path.
    pub(crate) fn move_into_subfolder(&self, name: &str) -> std::io::Result<PathBuf> {
        let aside = self.0.join(name);
        std::fs::create_dir(&aside)?;
        if let Err(error) = move_contents(&self.0, &aside) {
            // The first error is the one to report.
            move_contents(&aside, &self.0).ok();
            return Err(error);
        }
        Ok(aside)
    }

    /// Undoes [`Self::set_aside`], and removes the replacement folder, which holds only copies.
    ///
    /// # Errors
    /// If the folder cannot be renamed.
    pub fn put_back(&self, aside: &Path) -> Result<(), FolderError> {
        // There may be no secrets.
        std::fs::rename(self.0.join(secrets::FOLDER), aside.join(secrets::FOLDER)).ok();
        if aside.join(KEYS_FOLDER).exists() {
            std::fs::remove_dir_all(self.0.join(KEYS_FOLDER)).ok();
        }
        if aside.parent() == Some(self.path()) {
            let moved = move_contents(aside, &self.0).and_then(|()| std::fs::remove_dir(aside));
            return moved.map_err(file_error(aside, "put back"));
        }
        let mut name = aside.as_os_str().to_owned();
        name.push(".refused");
        let refused = PathBuf::from(name);
        std::fs::rename(&self.0, &refused).map_err(file_error(&self.0, "moved away"))?;
        if let Err(error) = std::fs::rename(aside, &self.0) {
            std::fs::rename(&refused, &self.0).ok();
            return Err(file_error(aside, "put back")(error));
        }
        for file in ["settings.json", TOKEN_FILE, LOCK_FILE, JOIN_MARK_FILE, crate::owner::FILE] {
            std::fs::remove_file(refused.join(file)).ok();
        }
        // Any other file was added by the user, so the folder is kept in that case.
        if let Err(error) = std::fs::remove_dir(&refused) {
            tracing::warn!(path = %refused.display(), %error, "folder cannot be removed");
        }
        Ok(())
    }
}

/// Copies the folder of secret keys durably, if there is one.
fn copy_keys(from: &Path, to: &Path) -> std::io::Result<()> {
    if !from.exists() {
        return Ok(());
    }
    nexus_rt::platform::create_private_folder(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            let bytes = std::fs::read(entry.path())?;
            nexus_rt::write_atomic(&to.join(entry.file_name()), &bytes, 0o600)?;
        }
    }
    Ok(())
}

/// Moves a node's data to another folder. Data that was set aside stays, and so does the file
/// system's own `lost+found`.
///
/// A folder that has the member file must have all the rest, so that a node refuses to start after
/// an interrupted move. That file therefore leaves the data folder first, and returns last.
fn move_contents(from: &Path, to: &Path) -> std::io::Result<()> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(from)? {
        let name = entry?.file_name();
        if name != "lost+found" && !name.to_string_lossy().starts_with(ASIDE_PREFIX) {
            names.push(name);
        }
    }
    let is_leaving = to.starts_with(from);
    names.sort_by_key(|name| (name == MEMBER_FILE) != is_leaving);
    names.iter().try_for_each(|name| std::fs::rename(from.join(name), to.join(name)))
}

/// A lock on the folder, released when it is dropped or the process exits.
#[derive(Debug)]
pub struct Lock {
    file: File,
    path: PathBuf,
    holder: Holder,
}

impl Lock {
    /// Sets [`Holder::flag_settings`], which is written together with the HTTP address.
    pub fn set_flag_settings(&mut self, settings: Map<String, Value>) {
        self.holder.flag_settings = Some(settings);
    }

    /// Records the node's HTTP address in the lock file.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn set_http_address(&mut self, http: &str) -> Result<(), FolderError> {
        self.holder.http = Some(http.to_owned());
        self.write()
    }

    /// Removes the HTTP address from the lock file: a stopping node frees its port first.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn clear_http_address(&mut self) -> Result<(), FolderError> {
        self.holder.http = None;
        self.write()
    }

    /// Deletes the lock file if its folder has no other entries, so that the folder can be removed.
    pub fn remove_from_unused_folder(&self) {
        let entries = self.path.parent().and_then(|folder| folder.read_dir().ok());
        if entries.is_some_and(|entries| entries.count() == 1) {
            // A leftover lock file is harmless.
            std::fs::remove_file(&self.path).ok();
        }
    }

    fn write(&mut self) -> Result<(), FolderError> {
        let path = self.path.clone();
        let text = serde_json::to_vec(&self.holder).map_err(std::io::Error::other);
        let write = || {
            let text = text?;
            self.file.set_len(0)?;
            self.file.rewind()?;
            self.file.write_all(&text)?;
            self.file.sync_data()
        };
        write().map_err(file_error(&path, "written"))
    }
}

fn read_holder(file: &mut File) -> Holder {
    let mut text = Vec::new();
    let read = file.take(LOCK_BYTES_MAX).read_to_end(&mut text).ok();
    let holder = read.and_then(|_| serde_json::from_slice(&text).ok());
    // The holder may not have written its details.
    holder.unwrap_or(Holder { pid: 0, since: 0, http: None, flag_settings: None })
}

/// Replaces a file atomically: readers see the old or the new contents, even after a crash.
///
/// # Errors
/// If the file cannot be written.
pub fn replace_file(path: &Path, bytes: &[u8], mode: u32) -> Result<(), FolderError> {
    nexus_rt::write_atomic(path, bytes, mode).map_err(file_error(path, "written"))
}

/// The folder of the daily backups, in the data folder.
pub const BACKUPS: &str = "backups";

/// Returns the file name of a backup: its creation time (UTC) and, for a daily backup, the last
/// applied log index.
pub fn backup_name(wall_millis: u64, applied: Option<u64>) -> String {
    let millis = i64::try_from(wall_millis).unwrap_or(i64::MAX);
    let at = jiff::Timestamp::from_millisecond(millis).unwrap_or(jiff::Timestamp::MAX);
    let applied = applied.map(|applied| format!("-{applied}")).unwrap_or_default();
    format!("nexus-{}{applied}.tar", at.strftime("%Y%m%dT%H%M%SZ"))
}
