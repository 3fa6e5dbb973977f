//! The macOS side of [`super`].

#![cfg_attr(target_os = "linux", expect(dead_code, reason = "Linux compiles this only for tests"))]

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::{Pid, Signal, getpgid};
use rustix::time::ClockId;
use sysinfo::{ProcessRefreshKind, UpdateKind};

use crate::process_table::inspect;

pub(super) const HAS_LAUNCHD: bool = true;
pub(super) const HAS_BUILT_IN_SANDBOX: bool = true;
pub(super) const HAS_NATIVE_CONTAINERS: bool = false;
pub(super) const RECEIVE_FILES: rustix::net::RecvFlags = rustix::net::RecvFlags::empty();
pub(super) const PREVENT_IDLE_SLEEP: (&str, &[&str]) = ("/usr/bin/caffeinate", &["-i", "cat"]);
pub(super) const NEEDS_DISPLAY_VARIABLE: bool = false;
pub(super) const HAS_NOTIFICATION_CENTER: bool = true;
pub(super) const HAS_NETWORK_PERMISSIONS: bool = true;
pub(super) const PROCESS_FOLDER: Option<&str> = None;
pub(super) const SOCKET_BUFFER_FACTOR: usize = 1;
pub(super) const PROCESS_START_IS_UNIX_TIME: bool = true;
/// `CLOCK_MONOTONIC` counts sleep on macOS. The clock that stops is `CLOCK_UPTIME_RAW`.
pub(super) const BOOT_CLOCK: ClockId = ClockId::Monotonic;
pub(super) const OWN_EXECUTABLE_LINK: Option<&str> = None;

/// `EHOSTUNREACH`, "No route to host".
const NO_ROUTE_TO_HOST: i32 = 65;

/// Returns `IOPlatformUUID`. The host name would not do: macOS changes it with the network.
pub(super) fn machine_id() -> Option<String> {
    sysinfo::Product::uuid().ok()
}

pub(super) fn network_namespace() -> Option<String> {
    None
}

/// macOS has one space of PIDs. The name only has to differ from those in Linux containers.
pub(super) fn pid_namespace() -> Option<String> {
    Some("macos".to_owned())
}

pub(super) fn has_battery() -> bool {
    let output = Command::new("/usr/bin/pmset").args(["-g", "batt"]).output();
    output.is_ok_and(|output| lists_internal_battery(&String::from_utf8_lossy(&output.stdout)))
}

pub(super) fn is_on_battery() -> bool {
    let output = Command::new("/usr/bin/pmset").args(["-g", "batt"]).output();
    output.is_ok_and(|output| String::from_utf8_lossy(&output.stdout).contains("'Battery Power'"))
}

fn lists_internal_battery(pmset_output: &str) -> bool {
    pmset_output.lines().any(|line| line.trim_start().starts_with("-InternalBattery"))
}

pub(super) fn is_in_dark_wake() -> bool {
    let output = Command::new("/usr/bin/pmset").args(["-g", "systemstate"]).output();
    output.is_ok_and(|output| lists_dark_wake(&String::from_utf8_lossy(&output.stdout)))
}

/// A Mac that is awake has the capability `Graphics`, even while its display is off.
fn lists_dark_wake(pmset_output: &str) -> bool {
    let capabilities = pmset_output.lines().find(|line| line.contains("System Capabilities"));
    capabilities.is_some_and(|line| line.contains("CPU") && !line.contains("Graphics"))
}

pub(super) fn boot_clock_misses_sleep() -> bool {
    false
}

/// A child inherits ignored signals, so a shell survives its own `SIGHUP` only if we ignore it.
/// `sigaction` would answer directly, but needs unsafe code.
pub(super) fn ignores_hangup() -> Option<bool> {
    let status = Command::new("/bin/sh").args(["-c", "kill -HUP $$"]).output().ok()?.status;
    (status.success() || status.signal() == Some(Signal::HUP.as_raw())).then_some(status.success())
}

pub(super) fn process_start(id: u32) -> Option<u64> {
    // sysinfo reports 0 for a process that it may not inspect.
    inspect(id, ProcessRefreshKind::nothing(), sysinfo::Process::start_time).filter(|at| *at > 0)
}

pub(super) fn process_group(id: u32) -> Option<i32> {
    let id = Pid::from_raw(i32::try_from(id).ok()?)?;
    Some(getpgid(Some(id)).ok()?.as_raw_nonzero().get())
}

pub(super) fn process_executable(id: u32) -> Option<PathBuf> {
    let details = ProcessRefreshKind::nothing().with_exe(UpdateKind::Always);
    inspect(id, details, |process| process.exe().map(PathBuf::from)).flatten()
}

/// `ps` would name the controlling terminal, which a process has even if it reads from a pipe.
pub(super) fn process_terminal(id: u32) -> Option<PathBuf> {
    let mut lsof = Command::new("/usr/sbin/lsof");
    let output = lsof.args(["-n", "-P", "-a", "-d", "0", "-p", &id.to_string()]).output().ok()?;
    listed_terminal(&String::from_utf8_lossy(&output.stdout))
}

/// The shells of macOS replace themselves with a single command.
pub(super) fn parent_of_waiting_shell(_id: u32) -> Option<u32> {
    None
}

fn listed_terminal(lsof_output: &str) -> Option<PathBuf> {
    let device = lsof_output.lines().find(|line| line.contains(" CHR "))?;
    device.split_whitespace().next_back().filter(|it| it.starts_with("/dev/ttys")).map(Into::into)
}

/// Uses a socket of its own, because quinn and mdns-sd only log the errors of theirs.
pub(super) fn is_local_network_refused(address: SocketAddrV4) -> bool {
    let Ok(socket) = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)) else { return false };
    socket.set_nonblocking(true).is_ok() && is_refused(|| socket.send_to(&[], address))
}

/// Sends twice: a host that is switched off can cause the same error once, and then "Host is down".
fn is_refused(mut send: impl FnMut() -> io::Result<usize>) -> bool {
    (0..2).all(|_| send().is_err_and(|error| error.raw_os_error() == Some(NO_ROUTE_TO_HOST)))
}

pub(super) fn sign_binary(path: &Path, identifier: &str) -> io::Result<()> {
    let mut codesign = Command::new("/usr/bin/codesign");
    let output =
        codesign.args(["--force", "--sign", "-", "--identifier", identifier]).arg(path).output()?;
    if output.status.success() {
        return Ok(());
    }
    Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::CommandExt as _;
    use std::process::Stdio;

    use super::*;

    #[test]
    fn dark_wake_is_recognised_by_missing_graphics() {
        let state = |capabilities: &str| {
            format!("Current System Capabilities are: {capabilities} \nCurrent Power State: 4\n")
        };
        assert!(lists_dark_wake(&state("CPU Network")));
        assert!(!lists_dark_wake(&state("CPU Graphics Audio Network")));
        assert!(!lists_dark_wake("Error: unhandled argument systemstate\n"));
    }

    /// The outputs are those that users posted in the named pull requests on GitHub.
    #[test]
    fn pmset_output_shows_whether_there_is_a_battery() {
        // spaceship-prompt/spaceship-prompt#640
        let with_id = "Now drawing from 'Battery Power'\n -InternalBattery-0 (id=5374051)\t95%; \
                       discharging; 3:06 remaining present: true\n";
        // Powerlevel9k/powerlevel9k#376
        let without_id = "Now drawing from 'AC Power'\n -InternalBattery-0 \t43%; charging; 2:13 \
                          remaining present: true\n";
        // liquidprompt/liquidprompt#317
        let desktop = "Now drawing from 'AC Power'\n";
        assert_eq!([with_id, without_id, desktop].map(lists_internal_battery), [true, true, false]);
    }

    #[test]
    fn lsof_output_names_the_terminal() {
        // Posted in tstack/lnav#914 on GitHub. The other cases are derived from this line.
        let line = "lnav       7060               root    0u      CHR               16,2 \
                    0x2a4991d7                1161 /dev/ttys002\n";
        assert_eq!(listed_terminal(line), Some("/dev/ttys002".into()));
        for other in [line.replace("ttys002", "null"), line.replace("CHR", "REG"), String::new()] {
            assert_eq!(listed_terminal(&other), None, "{other}");
        }
    }

    #[test]
    fn only_repeated_error_65_is_a_refusal() {
        // kunobi-ninja/kache#798 on GitHub shows error 65 for a launchd agent. 64 is `EHOSTDOWN`.
        let refuses = |errors: &[i32]| {
            let mut errors = errors.iter().map(|code| io::Error::from_raw_os_error(*code));
            is_refused(|| errors.next().map_or(Ok(0), Err))
        };
        assert!(refuses(&[65, 65]));
        assert!(!refuses(&[65, 64]) && !refuses(&[65]) && !refuses(&[]));
    }

    #[test]
    fn start_time_and_group_are_known_while_a_process_lives() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).process_group(0).spawn().unwrap();
        let id = child.id();
        assert!(process_start(id).unwrap() >= process_start(std::process::id()).unwrap());
        assert_eq!(process_group(id), Some(id.cast_signed()));
        child.wait().unwrap();
        assert_eq!((process_start(id), process_group(id)), (None, None));
    }
}
