//! The `platform` module on Windows, with only the items that `nexus-client` and its crates use.
//!
//! `ops/windows/smoke-test` tests it in Wine.

use std::ffi::OsString;
use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Read};
use std::os::windows::io::AsHandle;
use std::path::{Path, PathBuf};
use std::time::Duration;

use data_encoding::HEXLOWER;
pub use uds_windows::UnixStream;
use winsafe::co::{CREATE, PROCESS, PROCESS_NAME, STARTF, TH32CS};
use winsafe::guard::CloseHandleGuard;
use winsafe::{CreateProcess, HPROCESS, HPROCESSLIST, STARTUPINFO};

/// True on Windows.
pub const IS_WINDOWS: bool = true;
/// The variable with the user's home folder. Agents ignore `HOME`, which Git Bash may set.
pub const HOME_VARIABLE: &str = "USERPROFILE";
/// The suffixes that the file name of a program can have. npm installs `.cmd` launchers.
pub const PROGRAM_SUFFIXES: &[&str] = &[".exe", ".cmd"];
/// True if the system has a sandbox that nexus can use.
pub const HAS_BUILT_IN_SANDBOX: bool = false;
/// The folder that exposes the files and environments of other processes, if there is one.
pub const PROCESS_FOLDER: Option<&str> = None;
/// True if [`process_start`] returns seconds since 1970.
pub const PROCESS_START_IS_UNIX_TIME: bool = false;

/// The shells through which agents start their hooks.
const SHELLS: [&str; 5] = ["cmd.exe", "powershell.exe", "pwsh.exe", "bash.exe", "sh.exe"];
/// The maximum number of nested shells. Git Bash alone takes up to three processes.
const SHELLS_MAX: usize = 8;
/// The exit code that Windows reports for a running process.
const STILL_ACTIVE: u32 = 259;
/// The prefix of the argument that carries the input of a detached process, in hex.
const INPUT_PREFIX: &str = "--detached-input=";

/// Reads the monotonic clock that keeps running during sleep.
pub(crate) fn boot_time() -> Duration {
    Duration::from_millis(winsafe::GetTickCount64())
}

/// Returns whether the boot clock stops while the machine sleeps.
pub(crate) fn boot_clock_misses_sleep() -> bool {
    false
}

/// Returns the name of the only space of PIDs, which differs from those in WSL and containers.
#[must_use]
pub fn pid_namespace() -> Option<String> {
    Some("windows".to_owned())
}

/// Returns false: the client's containers are those of Linux.
#[must_use]
pub fn is_in_container() -> bool {
    false
}

/// Returns nothing: only a container needs its routes.
#[must_use]
pub fn route_table() -> Option<String> {
    None
}

/// Opens a running process. One that has exited stays visible while any program has it open.
fn open_process(id: u32) -> Option<CloseHandleGuard<HPROCESS>> {
    let process = HPROCESS::OpenProcess(PROCESS::QUERY_LIMITED_INFORMATION, false, id).ok()?;
    (process.GetExitCodeProcess().ok()? == STILL_ACTIVE).then_some(process)
}

/// Returns whether a process exists, and this user has access to it.
#[must_use]
pub fn process_exists(id: u32) -> bool {
    open_process(id).is_some()
}

/// Returns the start time of a live process, in units of 100 ns since 1601.
#[must_use]
pub fn process_start(id: u32) -> Option<u64> {
    let (created, ..) = open_process(id)?.GetProcessTimes().ok()?;
    Some(created.into())
}

/// Returns the path of a process's executable.
#[must_use]
pub fn process_executable(id: u32) -> Option<PathBuf> {
    open_process(id)?.QueryFullProcessImageName(PROCESS_NAME::WIN32).ok().map(PathBuf::from)
}

/// Returns `None`, because a console has no device file.
#[must_use]
pub fn process_terminal(_id: u32) -> Option<PathBuf> {
    None
}

/// Returns the PID of the program that started this one. Shells are skipped: Windows has no `exec`,
/// so a shell stays between an agent and its hook.
#[must_use]
pub fn parent_process() -> Option<u32> {
    let mut snapshot = HPROCESSLIST::CreateToolhelp32Snapshot(TH32CS::SNAPPROCESS, None).ok()?;
    let entries = snapshot.iter_processes().map_while(Result::ok);
    let table: Vec<_> =
        entries.map(|it| (it.th32ProcessID, it.th32ParentProcessID, it.szExeFile())).collect();
    let find = |wanted: u32| table.iter().find(|(id, ..)| *id == wanted);
    let own = std::process::id();
    let ancestors = std::iter::successors(find(own), |(_, parent, _)| find(*parent)).skip(1);
    let is_shell = |name: &str| SHELLS.iter().any(|shell| shell.eq_ignore_ascii_case(name));
    let (id, ..) = ancestors.take(SHELLS_MAX + 1).find(|(.., name)| !is_shell(name))?;
    // A process keeps the PID of a parent that has exited, and Windows soon reuses that PID.
    (process_start(*id)? <= process_start(own)?).then_some(*id)
}

/// Returns the path that starts this program again.
///
/// # Errors
/// If the system cannot report the path.
pub fn own_command() -> io::Result<PathBuf> {
    std::env::current_exe()
}

/// Starts this command again in the background, with one more flag. Ctrl-C does not end the new
/// process, which must read [`arguments`] and [`standard_input`].
///
/// A child of `std::process::Command` would inherit all of the caller's pipes, and an agent waits
/// until they close. This child inherits no handle, so its input is an argument.
///
/// # Errors
/// If the process cannot be started.
pub fn respawn_detached(flag: &str, input: &[u8]) -> io::Result<()> {
    let program = own_command()?;
    let program = program.to_str().ok_or(ErrorKind::InvalidFilename)?;
    let line =
        format!("{} {flag} {INPUT_PREFIX}{}", winsafe::GetCommandLine(), HEXLOWER.encode(input));
    let start = |flags| {
        let startup = &mut STARTUPINFO::default();
        // These handles are null. Without the flag, the child may get copies of the standard ones.
        startup.dwFlags = STARTF::USESTDHANDLES;
        // The list of variables must stay empty: winsafe 0.0.29 frees it before the call.
        CreateProcess(Some(program), Some(&line), None, None, false, flags, &[], None, startup)
    };
    let flags = CREATE::NO_WINDOW | CREATE::NEW_PROCESS_GROUP;
    // The caller's job object may end with the caller, but not every job lets a process leave.
    let started = start(flags | CREATE::BREAKAWAY_FROM_JOB).or_else(|_| start(flags));
    started.map(drop).map_err(|error| io::Error::from_raw_os_error(error.raw().cast_signed()))
}

fn detached_input(argument: &OsString) -> Option<Vec<u8>> {
    HEXLOWER.decode(argument.to_str()?.strip_prefix(INPUT_PREFIX)?.as_bytes()).ok()
}

/// Returns the arguments after the program's name, without the input of [`respawn_detached`].
pub fn arguments() -> impl Iterator<Item = OsString> {
    std::env::args_os().skip(1).filter(|argument| detached_input(argument).is_none())
}

/// Returns the input of [`respawn_detached`], or else the standard input.
#[must_use]
pub fn standard_input() -> Box<dyn Read> {
    match std::env::args_os().find_map(|argument| detached_input(&argument)) {
        Some(input) => Box::new(io::Cursor::new(input)),
        None => Box::new(io::stdin().lock()),
    }
}

/// Duplicates a stream's handle, so that a blocked write holds no lock of the standard library.
pub(crate) fn duplicate(stream: impl AsHandle) -> Option<File> {
    stream.as_handle().try_clone_to_owned().ok().map(File::from)
}

/// Returns default options. A new file inherits the access list of its folder, which is private
/// inside the user's profile.
#[must_use]
pub fn file_options(_mode: u32) -> OpenOptions {
    OpenOptions::new()
}

/// Flushes the renamed file with its metadata, because `File::open` cannot open a folder.
pub(crate) fn sync_rename(file: &File, _folder: &Path) -> io::Result<()> {
    file.sync_all()
}

/// Refuses to create a folder for secrets.
///
/// # Errors
/// Always: only a node needs this.
pub fn create_private_folder(_path: &Path) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// Refuses to write a shell script.
///
/// # Errors
/// Always: only a node needs this.
pub fn write_script(_path: &Path, _text: &str) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// Refuses to open a file below an untrusted folder.
///
/// # Errors
/// Always: only a node needs this.
pub fn open_below(_folder: &Path, _path: &Path) -> io::Result<File> {
    Err(ErrorKind::Unsupported.into())
}
