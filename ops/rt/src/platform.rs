//! Everything that differs between Linux and macOS. Tidy keeps such code out of other modules.
//!
//! The Linux side reads `/proc` and `/sys` directly, because hooks call it and must start quickly.
//! The macOS side uses only portable APIs, so its tests also compile and run on Linux.
//!
//! On Windows, `platform/windows.rs` replaces this module, with the items that the client needs.

mod installed;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(any(not(target_os = "linux"), test))]
mod macos;
mod unix;

use std::io;
use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};

pub use installed::installed_executable;
#[cfg(target_os = "linux")]
use linux as system;
#[cfg(not(target_os = "linux"))]
use macos as system;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::ClockId;
pub use unix::*;

/// True if the service manager is launchd, and not systemd.
pub const HAS_LAUNCHD: bool = system::HAS_LAUNCHD;
/// True if the system has a sandbox that needs no user namespaces, as macOS has Seatbelt.
pub const HAS_BUILT_IN_SANDBOX: bool = system::HAS_BUILT_IN_SANDBOX;
/// True if containers share this system's kernel, and so its binaries, sockets and processes.
pub const HAS_NATIVE_CONTAINERS: bool = system::HAS_NATIVE_CONTAINERS;
/// The flags for receiving open files over a socket, so that no child inherits them.
pub const RECEIVE_FILES: rustix::net::RecvFlags = system::RECEIVE_FILES;
/// A command that prevents idle sleep until its input ends. Closing the lid still works.
pub const PREVENT_IDLE_SLEEP: (&str, &[&str]) = system::PREVENT_IDLE_SLEEP;
/// True if graphical programs need `DISPLAY` or `WAYLAND_DISPLAY`.
pub const NEEDS_DISPLAY_VARIABLE: bool = system::NEEDS_DISPLAY_VARIABLE;
/// True if desktop notifications go to the Notification Center, and not to a D-Bus service.
pub const HAS_NOTIFICATION_CENTER: bool = system::HAS_NOTIFICATION_CENTER;
/// True if a program needs a permission for the local network, and the firewall knows programs
/// instead of ports.
pub const HAS_NETWORK_PERMISSIONS: bool = system::HAS_NETWORK_PERMISSIONS;
/// The folder that exposes the files and environments of other processes, if there is one.
pub const PROCESS_FOLDER: Option<&str> = system::PROCESS_FOLDER;
/// The factor by which the system overstates the size of a socket buffer.
pub const SOCKET_BUFFER_FACTOR: usize = system::SOCKET_BUFFER_FACTOR;
/// True if [`process_start`] returns seconds since 1970, and not clock ticks since boot.
pub const PROCESS_START_IS_UNIX_TIME: bool = system::PROCESS_START_IS_UNIX_TIME;
/// The monotonic clock that keeps running during sleep.
const BOOT_CLOCK: ClockId = system::BOOT_CLOCK;

/// The number of open files with which a node accepts the most connections.
pub const OPEN_FILES_WANTED: u64 = 5_120;

/// Returns a stable id of this machine, if the system has one.
#[must_use]
pub fn machine_id() -> Option<String> {
    system::machine_id()
}

/// Returns the name of this process's network namespace, on systems that have namespaces.
#[must_use]
pub fn network_namespace() -> Option<String> {
    system::network_namespace()
}

/// Returns whether this process runs in a container of Docker or Podman.
#[must_use]
pub fn is_in_container() -> bool {
    ["/.dockerenv", "/run/.containerenv"].iter().any(|mark| Path::new(mark).exists())
}

/// Returns the IPv4 routes as `/proc/net/route` lists them, on systems that have that file.
#[must_use]
pub fn route_table() -> Option<String> {
    std::fs::read_to_string(Path::new(PROCESS_FOLDER?).join("net/route")).ok()
}

/// Returns the name of the namespace in which the PIDs that this process sees are valid.
#[must_use]
pub fn pid_namespace() -> Option<String> {
    system::pid_namespace()
}

/// Returns whether this machine has an internal battery, as laptops do.
#[must_use]
pub fn has_battery() -> bool {
    system::has_battery()
}

/// Returns whether the machine is running on its battery.
#[must_use]
pub fn is_on_battery() -> bool {
    system::is_on_battery()
}

/// Returns whether the machine runs only for maintenance, as a sleeping Mac does periodically.
#[must_use]
pub fn is_in_dark_wake() -> bool {
    system::is_in_dark_wake()
}

/// Returns whether the boot clock stops while the machine sleeps, as it does in WSL 2.
pub(crate) fn boot_clock_misses_sleep() -> bool {
    system::boot_clock_misses_sleep()
}

/// Returns whether this process ignores `SIGHUP`, as under `nohup`; `None` if that is unknown.
#[must_use]
pub fn ignores_hangup() -> Option<bool> {
    system::ignores_hangup()
}

/// Returns the start time of a live process, which distinguishes it from a later one with the same
/// PID. The unit is clock ticks since boot on Linux, and seconds since 1970 on macOS.
#[must_use]
pub fn process_start(id: u32) -> Option<u64> {
    system::process_start(id)
}

/// Returns the path of a process's executable.
#[must_use]
pub fn process_executable(id: u32) -> Option<PathBuf> {
    system::process_executable(id)
}

/// Returns the terminal that is the standard input of a process, if it is one.
#[must_use]
pub fn process_terminal(id: u32) -> Option<PathBuf> {
    system::process_terminal(id)
}

/// Returns the path of this process's binary, with symbolic links resolved.
///
/// # Errors
/// If the system cannot report the path.
pub fn own_executable() -> io::Result<PathBuf> {
    // macOS reports the path by which the binary was started, which may be a link.
    let path = std::env::current_exe()?;
    Ok(path.canonicalize().unwrap_or(path))
}

/// The file name of the host's dynamic loader in a container whose own C library is too old.
pub const LOADER: &str = "ld.so";

/// Returns the path that starts this program again, also if it was started through [`LOADER`].
///
/// # Errors
/// If the system cannot report the path.
pub fn own_command() -> io::Result<PathBuf> {
    let path = std::env::current_exe()?;
    if path.ends_with(LOADER)
        && let Some(script) = std::env::args_os().next()
    {
        return Ok(PathBuf::from(script));
    }
    Ok(path)
}

/// Returns a path at which this process's binary can be read. If the file has been replaced, that
/// is still the running binary on Linux, but the new one on macOS.
///
/// # Errors
/// If the system cannot report the path.
pub fn readable_executable() -> io::Result<PathBuf> {
    let path = own_executable()?;
    let link = system::OWN_EXECUTABLE_LINK.map(PathBuf::from);
    Ok(link.filter(|link| !path.is_file() && link.exists()).unwrap_or(path))
}

pub(crate) fn process_group(id: u32) -> Option<i32> {
    system::process_group(id)
}

/// Returns whether the system refuses to send to this LAN address, as macOS does for a process that
/// lacks the Local Network permission. On macOS, it sends empty UDP datagrams to find out.
#[must_use]
pub fn is_local_network_refused(address: SocketAddrV4) -> bool {
    system::is_local_network_refused(address)
}

/// Gives a binary an ad-hoc code signature with this identifier, on systems that have signatures.
///
/// # Errors
/// If `codesign` fails.
pub fn sign_binary(path: &Path, identifier: &str) -> io::Result<()> {
    system::sign_binary(path, identifier)
}

/// Raises the soft limit of open files towards [`OPEN_FILES_WANTED`]. macOS starts with 256.
///
/// # Errors
/// If the system refuses.
pub fn raise_open_file_limit() -> io::Result<()> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.unwrap_or(u64::MAX).min(OPEN_FILES_WANTED);
    if current.is_some_and(|current| current < wanted) {
        setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum })?;
    }
    Ok(())
}

/// Returns the soft limit of open files.
pub fn open_file_limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}
