//! The Linux side of [`super`].

use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::time::ClockId;

pub(super) const HAS_LAUNCHD: bool = false;
pub(super) const HAS_BUILT_IN_SANDBOX: bool = false;
pub(super) const HAS_NATIVE_CONTAINERS: bool = true;
pub(super) const RECEIVE_FILES: rustix::net::RecvFlags = rustix::net::RecvFlags::CMSG_CLOEXEC;
pub(super) const PREVENT_IDLE_SLEEP: (&str, &[&str]) =
    ("systemd-inhibit", &["--what=idle", "--who=nexus", "--why=A task is in progress", "cat"]);
pub(super) const NEEDS_DISPLAY_VARIABLE: bool = true;
pub(super) const HAS_NOTIFICATION_CENTER: bool = false;
pub(super) const HAS_NETWORK_PERMISSIONS: bool = false;
pub(super) const PROCESS_FOLDER: Option<&str> = Some("/proc");
/// Linux doubles the requested size, to make room for its bookkeeping.
pub(super) const SOCKET_BUFFER_FACTOR: usize = 2;
pub(super) const PROCESS_START_IS_UNIX_TIME: bool = false;
/// `CLOCK_MONOTONIC` stops during suspend.
pub(super) const BOOT_CLOCK: ClockId = ClockId::Boottime;
pub(super) const OWN_EXECUTABLE_LINK: Option<&str> = Some("/proc/self/exe");

/// Positions among the fields of `/proc/PID/stat` that follow the command name.
const GROUP_FIELD: usize = 2;
const PARENT_FIELD: usize = 1;
const START_FIELD: usize = 19;

pub(super) fn machine_id() -> Option<String> {
    let files = ["/etc/machine-id", "/var/lib/dbus/machine-id"].into_iter();
    let texts = files.filter_map(|path| fs::read_to_string(path).ok());
    texts.map(|text| text.trim().to_owned()).find(|text| !text.is_empty())
}

pub(super) fn network_namespace() -> Option<String> {
    Some(fs::read_link("/proc/self/ns/net").ok()?.display().to_string())
}

pub(super) fn pid_namespace() -> Option<String> {
    Some(fs::read_link("/proc/self/ns/pid").ok()?.display().to_string())
}

pub(super) fn has_battery() -> bool {
    let supplies = fs::read_dir("/sys/class/power_supply").into_iter().flatten();
    supplies.flatten().any(|supply| is_internal_battery(&supply.path()))
}

pub(super) fn is_on_battery() -> bool {
    let supplies = fs::read_dir("/sys/class/power_supply").into_iter().flatten().flatten();
    supplies.map(|supply| supply.path()).filter(|it| is_internal_battery(it)).any(|battery| {
        fs::read_to_string(battery.join("status")).is_ok_and(|it| it.trim() == "Discharging")
    })
}

pub(super) fn is_in_dark_wake() -> bool {
    false
}

/// Windows pauses the virtual machine of WSL 2 without telling its kernel, which containers share.
pub(super) fn boot_clock_misses_sleep() -> bool {
    fs::read_to_string("/proc/sys/kernel/osrelease").is_ok_and(|release| is_wsl_kernel(&release))
}

fn is_wsl_kernel(release: &str) -> bool {
    release.contains("microsoft") || release.contains("WSL2")
}

/// The batteries of mice and headsets are listed too, with the scope `Device`.
fn is_internal_battery(supply: &Path) -> bool {
    let has =
        |file, value| fs::read_to_string(supply.join(file)).is_ok_and(|it| it.trim() == value);
    has("type", "Battery") && !has("scope", "Device")
}

pub(super) fn ignores_hangup() -> Option<bool> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    // The lowest bit stands for signal 1, SIGHUP.
    Some(u64::from_str_radix(mask.trim(), 16).ok()? & 1 == 1)
}

pub(super) fn process_start(id: u32) -> Option<u64> {
    stat_field(&read_stat(id)?, START_FIELD)?.parse().ok()
}

/// Avoids `getpgid`, whose wrapper cannot return the 0 of a group in another PID namespace.
pub(super) fn process_group(id: u32) -> Option<i32> {
    stat_field(&read_stat(id)?, GROUP_FIELD)?.parse().ok()
}

pub(super) fn parent_of_waiting_shell(id: u32) -> Option<u32> {
    let program = std::env::args_os().next()?;
    let arguments = fs::read_to_string(format!("/proc/{id}/cmdline")).ok()?;
    if !runs_only(&arguments, program.to_str()?) {
        return None;
    }
    stat_field(&read_stat(id)?, PARENT_FIELD)?.parse().ok().filter(|parent| *parent != 0)
}

/// Returns whether the arguments are those of a shell that runs nothing but this program.
fn runs_only(arguments: &str, program: &str) -> bool {
    let arguments: Vec<_> = arguments.split_terminator('\0').collect();
    matches!(arguments[..], [_, "-c" | "-lc", command]
        if command.contains(program) && !command.contains([';', '&', '|', '\n']))
}

pub(super) fn process_executable(id: u32) -> Option<PathBuf> {
    fs::read_link(format!("/proc/{id}/exe")).ok()
}

pub(super) fn process_terminal(id: u32) -> Option<PathBuf> {
    let input = fs::read_link(format!("/proc/{id}/fd/0")).ok()?;
    let name = input.to_str()?;
    (name.starts_with("/dev/pts/") || name.starts_with("/dev/tty")).then_some(input)
}

pub(super) fn is_local_network_refused(_address: SocketAddrV4) -> bool {
    false
}

pub(super) fn sign_binary(_path: &Path, _identifier: &str) -> io::Result<()> {
    Ok(())
}

fn read_stat(id: u32) -> Option<String> {
    Some(String::from_utf8_lossy(&fs::read(format!("/proc/{id}/stat")).ok()?).into_owned())
}

/// Returns a field of a process that has not exited.
fn stat_field(stat: &str, position: usize) -> Option<&str> {
    // The command name is in parentheses, and may itself contain parentheses and spaces.
    let (_, fields) = stat.rsplit_once(") ")?;
    if fields.starts_with(['Z', 'X']) { None } else { fields.split(' ').nth(position) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_shell_with_one_command_is_skipped() {
        for (arguments, expected) in [
            ("/bin/sh\0-lc\0/bin/nexus-hook codex\0", true),
            ("sh\0-c\0NEXUS_ROOT=/a '/bin/nexus-hook' codex\0", true),
            ("sh\0-c\0/bin/nexus-hook codex; sleep 9\0", false),
            ("codex\0-c\0model=small\0", false),
            ("sh\0agent.sh\0/bin/nexus-hook\0", false),
        ] {
            assert_eq!(runs_only(arguments, "/bin/nexus-hook"), expected, "{arguments:?}");
        }
    }

    #[test]
    fn wsl_is_recognised_by_its_kernel() {
        assert!(is_wsl_kernel("6.6.87.2-microsoft-standard-WSL2\n"));
        assert!(is_wsl_kernel("4.19.128-microsoft-standard\n"));
        assert!(!is_wsl_kernel("6.8.0-1021-azure\n"));
    }

    #[test]
    fn stat_fields_are_counted_from_the_end_of_the_name() {
        assert_eq!(stat_field("7 (a) Z 3 (b) S 1 5 6", GROUP_FIELD), Some("5"));
        assert_eq!(stat_field("7 (a) Z 1 5 6", GROUP_FIELD), None);
    }

    #[test]
    fn both_platforms_agree_about_this_process() {
        use crate::platform::macos;
        let id = std::process::id();
        assert_eq!(macos::process_executable(id).unwrap(), process_executable(id).unwrap());
        assert_eq!(macos::ignores_hangup().unwrap(), ignores_hangup().unwrap());
    }
}
