//! The process table, read through `sysinfo`.
//!
//! Every call reads it afresh. Lists contain only live processes of this user, and are empty if the
//! table cannot be read, so a caller that signals only listed processes fails closed.

use std::path::PathBuf;

use sysinfo::UpdateKind::Always;
use sysinfo::{Pid, ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System};

use crate::platform;

/// A live process.
#[derive(Debug, Clone, Default)]
pub struct Process {
    /// The PID.
    pub id: i32,
    /// The PID of the parent, or 0 if it is not visible.
    pub parent: i32,
    /// The id of the process group, or 0 if it is not visible.
    pub group: i32,
    /// The start time in seconds since 1970. It can be up to two seconds early.
    pub started: u64,
    /// The command name. For scripts and links it differs from the executable's name.
    pub name: String,
    /// The path of the executable; empty if unknown.
    pub executable: PathBuf,
    /// The command line, including the program.
    pub arguments: Vec<String>,
    /// True if the environment has the entry that was passed to [`own_processes`].
    pub is_marked: bool,
}

/// The resources that a process uses.
#[derive(Debug, Clone, Copy)]
pub struct Usage {
    /// User and system CPU time since its start.
    pub cpu_millis: u64,
    /// Resident memory.
    pub resident_bytes: u64,
}

/// Lists this user's processes. With a `mark` (`NAME=value`), it also searches their environments.
pub async fn own_processes(mark: Option<String>) -> Vec<Process> {
    #[expect(clippy::disallowed_methods, reason = "a read that shutdown need not wait for")]
    let list = tokio::task::spawn_blocking(move || own_processes_blocking(mark.as_deref()));
    list.await.unwrap_or_default()
}

/// Returns the resource usage of a live process.
#[must_use]
pub fn usage(id: u32) -> Option<Usage> {
    inspect(id, ProcessRefreshKind::nothing().with_cpu().with_memory(), |process| Usage {
        cpu_millis: process.accumulated_cpu_time(),
        resident_bytes: process.memory(),
    })
}

/// Returns the load average of the last minute.
#[must_use]
pub fn load_average() -> Option<f64> {
    Some(System::load_average().ok()?.one)
}

/// Returns the working folder of a live process, if the system shows it.
#[must_use]
pub fn working_folder(id: u32) -> Option<PathBuf> {
    let details = ProcessRefreshKind::nothing().with_cwd(Always);
    inspect(id, details, |process| process.cwd().map(PathBuf::from))?
}

/// Reads the given details of one live process.
pub(crate) fn inspect<T>(
    id: u32,
    details: ProcessRefreshKind,
    read: impl FnOnce(&sysinfo::Process) -> T,
) -> Option<T> {
    let mut system = System::new().ok()?;
    let id = Pid::from_u32(id);
    system.refresh_processes_specifics(
        ProcessesToUpdate::Some(&[id]),
        true,
        details.without_tasks(),
    );
    system.process(id).filter(|process| is_live(process)).map(read)
}

/// Like [`own_processes`], but blocks.
#[must_use]
pub fn own_processes_blocking(mark: Option<&str>) -> Vec<Process> {
    let Ok(mut system) = System::new() else { return Vec::new() };
    let user = rustix::process::geteuid().as_raw();
    let is_own = |process: &&sysinfo::Process| {
        is_live(process) && process.effective_user_id().is_some_and(|owner| **owner == user)
    };
    // Two passes, so that the command lines of other users are not read.
    let owner = ProcessRefreshKind::nothing().without_tasks().with_user(Always);
    system.refresh_processes_specifics(ProcessesToUpdate::All, true, owner);
    let ids: Vec<_> = system.processes().values().filter(is_own).map(|it| it.pid()).collect();
    let details = owner.with_exe(Always).with_cmd(Always);
    let details = if mark.is_some() { details.with_environ(Always) } else { details };
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&ids), true, details);
    let own = ids.iter().filter_map(|id| system.process(*id)).filter(is_own);
    own.filter_map(|process| convert(process, mark)).collect()
}

fn convert(process: &sysinfo::Process, mark: Option<&str>) -> Option<Process> {
    let id = process.pid().as_u32();
    Some(Process {
        id: id.cast_signed(),
        parent: process.parent().map_or(0, |parent| parent.as_u32().cast_signed()),
        group: platform::process_group(id)?,
        started: process.start_time(),
        name: process.name().to_string_lossy().into_owned(),
        executable: process.exe().map(PathBuf::from).unwrap_or_default(),
        arguments: process.cmd().iter().map(|it| it.to_string_lossy().into_owned()).collect(),
        is_marked: mark.is_some_and(|mark| process.environ().iter().any(|entry| entry == mark)),
    })
}

/// `Dead` counts as live: on macOS, `sysinfo` reports it for a process that waits for the disk.
fn is_live(process: &sysinfo::Process) -> bool {
    process.status() != ProcessStatus::Zombie
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::os::unix::process::CommandExt as _;
    use std::process::{Command, Stdio};

    use rustix::process::{WaitId, WaitIdOptions, waitid};

    use super::*;

    #[tokio::test]
    async fn child_is_listed_with_its_details_until_it_exits() {
        let script = "echo; read -r line";
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]).env("NEXUS_TEST_MARK", "7").process_group(0);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let id = child.id().cast_signed();
        let find = async |mark: &str| {
            own_processes(Some(mark.to_owned())).await.into_iter().find(|it| it.id == id)
        };
        let listed = find("NEXUS_TEST_MARK=7").await.unwrap();
        assert_eq!((listed.parent.cast_unsigned(), listed.group), (std::process::id(), id));
        assert_eq!(listed.arguments[1..], ["-c", script]);
        assert!(listed.is_marked && !find("NEXUS_TEST_MARK=").await.unwrap().is_marked);
        assert!(usage(child.id()).unwrap().resident_bytes > 0);

        drop(child.stdin.take());
        let exited = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(rustix::process::Pid::from_child(&child)), exited).unwrap();
        assert!(find("").await.is_none(), "a zombie is not listed");
        assert_eq!(platform::process_start(child.id()), None);
        child.wait().unwrap();
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn threads_are_not_listed() {
        let all = own_processes(None).await;
        let threads = std::fs::read_dir("/proc/self/task").unwrap().flatten();
        let ids: Vec<i32> =
            threads.map(|it| it.file_name().to_str().unwrap().parse().unwrap()).collect();
        assert!(ids.len() > 1);
        assert_eq!(all.iter().filter(|process| ids.contains(&process.id)).count(), 1);
    }
}
