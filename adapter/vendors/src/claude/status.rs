//! Which sessions a program has open now. Claude Code lets two programs go on with one session, and
//! then it has two ends, of which each program knows only its own.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;
use std::path::Path;

use rustix::process::{Pid, test_kill_process};
use serde::Deserialize;

use crate::programs::processes::start_ticks;

/// Where Claude Code says what each of its processes does.
const PROCESSES: &str = "sessions";
/// How it says that no turn goes on: the second while a monitor or a command runs beside it.
const RESTING: [&str; 2] = ["idle", "shell"];
/// How many bytes of such a file are read: it has a few lines.
const BYTES_MAX: u64 = 64 * 1024;
/// How many of them are read.
const FILES_MAX: usize = 1_000;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Process {
    pid: i32,
    session_id: String,
    #[serde(default)]
    status: String,
    /// Since when, in milliseconds since 1970.
    #[serde(default)]
    status_updated_at: u64,
    /// Only one in the background has it.
    job_id: Option<String>,
    /// The start time of the process; on Linux, in clock ticks since boot.
    proc_start: Option<String>,
    /// Identifies the PID namespace in which `pid` is valid.
    pid_domain: Option<String>,
}

impl Process {
    /// Returns true if the file is stale or from a container, so that its PID now belongs to an
    /// unrelated process.
    fn names_another_process(&self) -> bool {
        let recorded = self.proc_start.as_ref().and_then(|start| start.parse::<u64>().ok());
        let own = nexus_rt::platform::pid_namespace();
        let domain = self.pid_domain.as_ref().filter(|domain| domain.contains("pid:["));
        recorded.zip(start_ticks(self.pid)).is_some_and(|(recorded, actual)| recorded != actual)
            || domain.zip(own).is_some_and(|(domain, own)| !domain.contains(&own))
    }
}

/// Returns the sessions that run in the background, each with the name to attach to it by.
pub(super) fn jobs(home: &Path) -> BTreeMap<String, String> {
    let job = |process: Process| Some((process.session_id, process.job_id?));
    running(home).into_iter().filter_map(job).collect()
}

/// Returns the sessions that are open, each with whether a turn goes on there.
pub(super) fn turns(home: &Path) -> BTreeMap<String, bool> {
    let mut turns = BTreeMap::new();
    for process in running(home).into_iter().filter(|process| !process.status.is_empty()) {
        *turns.entry(process.session_id).or_default() |=
            !RESTING.contains(&process.status.as_str());
    }
    turns
}

/// Returns the ids of Claude Code's sessions that are open.
pub(super) fn of_claude(home: &Path) -> BTreeSet<String> {
    running(home).into_iter().map(|process| process.session_id).collect()
}

/// Returns the processes of Claude Code that have a session open, each with since when it does what
/// it does, in seconds since 1970.
pub(super) fn processes(home: &Path, session: &str) -> BTreeMap<i32, u64> {
    let running = running(home).into_iter();
    running
        .filter(|process| process.session_id == session)
        .map(|process| (process.pid, process.status_updated_at / 1_000))
        .collect()
}

/// Returns whether a session waits for an answer on its screen.
pub(super) fn shows_dialog(home: &Path, session: &str) -> bool {
    running(home).iter().any(|process| process.session_id == session && process.status == "waiting")
}

fn running(home: &Path) -> Vec<Process> {
    let files = std::fs::read_dir(home.join(PROCESSES)).into_iter().flatten().flatten();
    let processes = files.take(FILES_MAX).filter(|file| file.path().is_file()).filter_map(|file| {
        let mut text = Vec::new();
        let opened = std::fs::File::open(file.path()).ok()?;
        opened.take(BYTES_MAX).read_to_end(&mut text).ok()?;
        serde_json::from_slice::<Process>(&text).ok()
    });
    let is_running = |process: &Process| {
        Pid::from_raw(process.pid).is_some_and(|id| test_kill_process(id).is_ok())
            && !process.names_another_process()
    };
    processes.filter(is_running).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_is_open_as_long_as_its_process_runs() {
        let home = tempfile::tempdir().unwrap();
        assert!(of_claude(home.path()).is_empty());
        std::fs::create_dir(home.path().join(PROCESSES)).unwrap();
        let own = std::process::id();
        for (name, text) in [
            ("1.json", format!("{{\"pid\": {own}, \"sessionId\": \"a\", \"status\":\"shell\"}}")),
            ("2.json", "{\"pid\": 2147483000, \"sessionId\": \"b\"}".to_owned()),
            ("4.json", format!(r#"{{"pid": {own}, "sessionId": "old", "procStart": "0"}}"#)),
            ("5.json", format!(r#"{{"pid": {own}, "sessionId": "far", "pidDomain": "pid:[1]"}}"#)),
            ("3.json", "{\"pid\": ".to_owned()),
        ] {
            std::fs::write(home.path().join(PROCESSES).join(name), text).unwrap();
        }
        assert_eq!(of_claude(home.path()), BTreeSet::from(["a".to_owned()]));
        assert_eq!(processes(home.path(), "a"), [(i32::try_from(own).unwrap(), 0)].into());
        assert!(processes(home.path(), "b").is_empty());
        assert_eq!(turns(home.path()), [("a".to_owned(), false)].into());
    }
}
