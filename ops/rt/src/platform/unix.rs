//! The parts of [`super`] that Linux and macOS share, and that Windows has in another form.

use std::ffi::OsString;
use std::fs::{DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Read, Write as _};
use std::os::fd::AsFd;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
pub use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, getppid, kill_process, test_kill_process};

/// True on Windows.
pub const IS_WINDOWS: bool = false;
/// The variable with the user's home folder.
pub const HOME_VARIABLE: &str = "HOME";
/// The suffixes that the file name of a program can have.
pub const PROGRAM_SUFFIXES: &[&str] = &[""];

/// Reads the monotonic clock that keeps running during sleep.
pub(crate) fn boot_time() -> Duration {
    rustix::time::clock_gettime(super::BOOT_CLOCK).try_into().unwrap_or_default()
}

/// Returns the PID of the program that started this one. Unlike bash, Debian's `sh -c` stays
/// between an agent and its hook, so it is skipped.
#[must_use]
pub fn parent_process() -> Option<u32> {
    let parent = getppid()?.as_raw_nonzero().get().try_into().ok()?;
    Some(super::system::parent_of_waiting_shell(parent).unwrap_or(parent))
}

/// Returns whether a process exists, and this user has access to it.
#[must_use]
pub fn process_exists(id: u32) -> bool {
    id.try_into().ok().and_then(Pid::from_raw).is_some_and(|id| test_kill_process(id).is_ok())
}

/// Asks a child process to stop. One that has ended already needs no signal.
pub fn terminate_process(id: u32) {
    if let Some(id) = id.try_into().ok().and_then(Pid::from_raw) {
        kill_process(id, Signal::TERM).ok();
    }
}

/// Starts this command again in the background, with one more flag. Ctrl-C does not end the new
/// process, which must read [`arguments`] and [`standard_input`].
///
/// # Errors
/// If the process cannot be started.
pub fn respawn_detached(flag: &str, input: &[u8]) -> io::Result<()> {
    let mut command = Command::new(super::own_command()?);
    command.args(arguments()).arg(flag).process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    command.spawn()?.stdin.map_or(Ok(()), |mut pipe| pipe.write_all(input))
}

/// Returns the arguments after the program's name.
pub fn arguments() -> impl Iterator<Item = OsString> {
    std::env::args_os().skip(1)
}

/// Returns the standard input.
#[must_use]
pub fn standard_input() -> impl Read {
    io::stdin().lock()
}

/// Duplicates a stream's descriptor, so that a blocked write holds no lock of the standard library.
pub(crate) fn duplicate(stream: impl AsFd) -> Option<File> {
    stream.as_fd().try_clone_to_owned().ok().map(File::from)
}

/// Returns options that give a new file this mode, less the umask.
#[must_use]
pub fn file_options(mode: u32) -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(mode);
    options
}

/// Creates a folder and its missing parents, for this user alone.
///
/// # Errors
/// If the disk refuses.
pub fn create_private_folder(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Writes a script that only this user can read and run.
///
/// # Errors
/// If the disk refuses.
pub fn write_script(path: &Path, text: &str) -> io::Result<()> {
    std::fs::write(path, text)?;
    std::fs::set_permissions(path, Permissions::from_mode(0o700))
}

/// Makes the renaming of an open file in this folder survive a power cut.
pub(crate) fn sync_rename(_file: &File, folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Opens a regular file below an untrusted folder, without following symbolic links.
///
/// # Errors
/// If a part of the path is a link or cannot be opened, or the file is not regular.
pub fn open_below(folder: &Path, path: &Path) -> io::Result<File> {
    crate::no_follow::Folder::open(folder)?.file(path)
}
