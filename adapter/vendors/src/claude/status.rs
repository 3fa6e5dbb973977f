//! The status files of Claude Code: `sessions/PID.json`, one for each running process.
//!
//! They tell which sessions are open, and that the user interrupted a turn, which no hook reports.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use nexus_rt::platform;
use serde::Deserialize;

use crate::sessions::{Activity, OpenSession};

/// The folder of the files, relative to the configuration folder.
const PROCESSES: &str = "sessions";
/// Size limit of a status file, which has a few lines.
const BYTES_MAX: u64 = 64 * 1024;
/// Maximum number of status files that are read.
const FILES_MAX: usize = 1_000;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StatusFile {
    #[serde(default)]
    pid: i32,
    session_id: String,
    #[serde(default)]
    status: String,
    /// The time of the last status change, in milliseconds since 1970.
    #[serde(default)]
    status_updated_at: u64,
    /// Set for background sessions only.
    job_id: Option<String>,
    /// The start time of the process: clock ticks since boot on Linux, and a date on macOS.
    proc_start: Option<String>,
    /// Identifies the PID namespace in which `pid` is valid.
    pid_domain: Option<String>,
}

impl StatusFile {
    /// Returns the state of the turn; `None` for a missing or unknown status.
    fn activity(&self) -> Option<Activity> {
        match self.status.as_str() {
            "busy" => Some(Activity::Busy),
            "waiting" => Some(Activity::Waiting),
            // `shell` means that only a monitor or a background command is running.
            "idle" | "shell" => Some(Activity::Idle),
            _ => None,
        }
    }

    /// Returns true if the file is stale or from a container, so that its PID now belongs to an
    /// unrelated process.
    fn names_another_process(&self) -> bool {
        let recorded = self.proc_start.as_deref().and_then(recorded_start);
        let actual = u32::try_from(self.pid).ok().and_then(platform::process_start);
        let own = platform::pid_namespace();
        let domain = self.pid_domain.as_ref().filter(|domain| domain.contains("pid:["));
        recorded.zip(actual).is_some_and(|(recorded, actual)| recorded != actual)
            || domain.zip(own).is_some_and(|(domain, own)| !domain.contains(&own))
    }
}

/// Returns the status file of a process.
pub(super) fn file(home: &Path, process: u32) -> PathBuf {
    home.join(PROCESSES).join(format!("{process}.json"))
}

/// Returns whether a status file reports a turn in this session; `None` if it does not say.
pub(super) fn is_working(contents: &[u8], session: &str) -> Option<bool> {
    let process: StatusFile = serde_json::from_slice(contents).ok()?;
    let activity = process.activity()?;
    if process.session_id != session {
        return None;
    }
    Some(activity != Activity::Idle)
}

/// Returns the sessions of all running processes.
pub(super) fn open_sessions(home: &Path) -> Vec<OpenSession> {
    let open = |process: StatusFile| OpenSession {
        // An unknown status counts as busy, so that nothing is typed into a dialog.
        activity: process.activity().or((!process.status.is_empty()).then_some(Activity::Busy)),
        id: process.session_id,
        process: process.pid,
        since: process.status_updated_at / 1_000,
        background_job: process.job_id,
    };
    running(home).into_iter().map(open).collect()
}

/// Parses `procStart` into the unit of [`platform::process_start`].
fn recorded_start(text: &str) -> Option<u64> {
    // On Linux, a date cannot be compared with the clock ticks of the process.
    let date = || if platform::PROCESS_START_IS_UNIX_TIME { parse_date(text) } else { None };
    text.parse().ok().or_else(date)
}

/// Parses a date as `ps -o lstart=` prints it in UTC, into seconds since 1970.
fn parse_date(text: &str) -> Option<u64> {
    // The weekday is redundant, and a day of one digit is padded with a space.
    let words: Vec<&str> = text.split_whitespace().skip(1).collect();
    let date = DateTime::strptime("%b %d %H:%M:%S %Y", words.join(" ")).ok()?;
    u64::try_from(TimeZone::UTC.to_timestamp(date).ok()?.as_second()).ok()
}

fn running(home: &Path) -> Vec<StatusFile> {
    let files = std::fs::read_dir(home.join(PROCESSES)).into_iter().flatten().flatten();
    let processes = files.take(FILES_MAX).filter(|file| file.path().is_file()).filter_map(|file| {
        let mut text = Vec::new();
        let opened = std::fs::File::open(file.path()).ok()?;
        opened.take(BYTES_MAX).read_to_end(&mut text).ok()?;
        serde_json::from_slice::<StatusFile>(&text).ok()
    });
    let is_running = |process: &StatusFile| {
        u32::try_from(process.pid).is_ok_and(platform::process_exists)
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
        assert!(open_sessions(home.path()).is_empty());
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
        let open = OpenSession {
            id: "a".to_owned(),
            process: i32::try_from(own).unwrap(),
            activity: Some(Activity::Idle),
            since: 0,
            background_job: None,
        };
        assert_eq!(open_sessions(home.path()), [open]);
    }

    #[test]
    fn start_date_from_macos_is_read_as_utc() {
        // Posted in vivekchand/clawmetry#5543 on GitHub, with a `startedAt` seven seconds later.
        assert_eq!(parse_date("Thu Sep  3 21:30:14 2026"), Some(1_788_471_021 - 7));
        // Posted in mjjo16/marmonitor#71.
        assert_eq!(parse_date("Mon Aug 17 05:43:19 2026"), Some(1_786_945_399));
        assert_eq!(["", "12345", "Thu Sep  3"].map(parse_date), [None; 3]);
    }

    #[test]
    fn an_unknown_status_is_ignored() {
        for (status, says) in [
            ("busy", Some(true)),
            ("waiting", Some(true)),
            ("idle", Some(false)),
            ("shell", Some(false)),
            ("dreaming", None),
        ] {
            let text = format!(r#"{{"pid": 7, "sessionId": "s", "status": "{status}"}}"#);
            assert_eq!(is_working(text.as_bytes(), "s"), says, "{status}");
            assert_eq!(is_working(text.as_bytes(), "other"), None);
        }
        for wrong in ["", "{", "[]", r#"{"sessionId": "s"}"#, r#"{"sessionId": "s", "status": 1}"#]
        {
            assert_eq!(is_working(wrong.as_bytes(), "s"), None, "{wrong}");
        }
    }
}
