//! `nexus logs`: shows the node's log, or the lines about one task.

use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, UNIX_EPOCH};

use nexus_node_config::{Folder, value};
use serde_json::{Value, json};

use super::{ScopeArgs, manager};
use crate::out::Out;
use crate::{Exit, Failure};

/// The largest number of lines that `journalctl` accepts.
const ALL_LINES: u32 = i32::MAX.unsigned_abs();
const LEVELS: [&str; 5] = ["ERROR", "WARN", "INFO", "DEBUG", "TRACE"];

/// Arguments of `nexus logs`.
#[derive(Debug, clap::Args)]
pub struct LogsArgs {
    /// Keep printing new lines
    #[arg(long, short)]
    follow: bool,
    /// Number of recent lines to show
    #[arg(long, short = 'n', value_name = "N", default_value_t = 100)]
    lines: u32,
    /// Show all of this machine's lines about a task, its runs and its merge
    #[arg(long, value_name = "ID", conflicts_with = "lines", value_parser = task_id)]
    task: Option<u64>,
    /// Data folder [default on Linux: ~/.local/share/n2n-nexus]
    #[arg(long, value_name = "DIR", env = "NEXUS_ROOT")]
    data: Option<PathBuf>,
    #[command(flatten)]
    scope: ScopeArgs,
}

impl LogsArgs {
    /// Returns whether the lines are JSON.
    pub fn json(&self) -> bool {
        self.scope.json
    }
}

/// Shows the log of the service, or of `nexus up`.
///
/// # Errors
/// If the log cannot be found or shown.
pub fn logs(args: &LogsArgs, out: &mut Out) -> Result<Exit, Failure> {
    let manager = args.scope.manager()?;
    let folder = Folder::find(args.data.as_deref())?;
    let file = crate::log_file::path(&folder);
    let is_installed = manager.file().exists();
    let is_current = folder.holder().map(|holder| was_written_since(&file, holder.since));
    let wants_service = is_installed && (args.scope.system || args.scope.user);
    let has_file = file.exists() && (!is_installed || is_current == Some(true));
    let lines = if args.task.is_some() { ALL_LINES } else { args.lines };
    let mut command = if has_file && !wants_service {
        if is_current == Some(false) {
            out.warning("this log is older than the running node, whose output goes elsewhere");
        }
        if file.metadata().is_ok_and(|metadata| metadata.len() == 0) {
            out.note(&format!("The log {} is empty.", file.display()));
        }
        manager::tail(lines, args.follow, &file)
    } else {
        if !is_installed {
            out.hint("no service is installed, and `nexus up` has written no log file");
        }
        manager.log(lines, args.follow, &manager.log_file()?)
    };
    let is_shown = show(&mut command, args.task, out).map_err(|error| {
        let what = format!("cannot run {}", command.get_program().display());
        anyhow::Error::new(error).context(what)
    })?;
    Ok(if is_shown { Exit::Done } else { Exit::Failed })
}

/// Parses an id as the task commands do, with or without `#`.
fn task_id(text: &str) -> Result<u64, String> {
    value::whole_number(text.strip_prefix('#').unwrap_or(text))
}

/// Returns whether a file was modified since a time in milliseconds.
fn was_written_since(file: &Path, millis: u64) -> bool {
    let modified = file.metadata().and_then(|metadata| metadata.modified()).ok();
    let since_1970 = modified.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    since_1970.is_some_and(|time| time >= Duration::from_millis(millis))
}

/// Runs a command that prints the log, and shows all lines or those of a task. Returns whether
/// the command succeeded.
fn show(command: &mut Command, task: Option<u64>, out: &mut Out) -> io::Result<bool> {
    if task.is_none() && !out.is_json() {
        return Ok(command.status()?.success());
    }
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let mut is_found = false;
    for line in child.stdout.take().into_iter().flat_map(|log| BufReader::new(log).split(b'\n')) {
        let line = String::from_utf8_lossy(&line?).into_owned() + "\n";
        if task.is_some_and(|task| !is_about(&line, task)) {
            continue;
        }
        is_found = true;
        let line = if out.is_json() { format!("{}\n", to_json(line.trim_end())) } else { line };
        if let Err(error) = out.contents_part(line.as_bytes()) {
            child.kill()?;
            return if error.kind() == io::ErrorKind::BrokenPipe { Ok(true) } else { Err(error) };
        }
    }
    if !is_found && let Some(task) = task {
        out.note(&format!("This machine's log has no line about task {task}."));
        out.hint(&format!("`nexus task show {task}` names the machines that worked on it"));
    }
    Ok(child.wait()?.success())
}

/// Converts a line to an object with the field names of `nexus up --log-format json`.
fn to_json(line: &str) -> Value {
    let from_text = || {
        let (timestamp, rest) = line.split_once(' ')?;
        let (level, message) = rest.trim_start().split_once(' ')?;
        let is_event = timestamp.ends_with('Z') && LEVELS.contains(&level);
        is_event.then(|| json!({"timestamp": timestamp, "level": level, "message": message}))
    };
    let object = serde_json::from_str(line).ok().filter(Value::is_object);
    object.or_else(from_text).unwrap_or_else(|| json!({"message": line}))
}

/// Returns whether a line in either log format has this id in a field `task`. The field of a
/// batch has several ids, such as `3+4`.
fn is_about(line: &str, task: u64) -> bool {
    let mut values =
        ["{task=", " task=", "\"task\":"].into_iter().flat_map(|name| line.split(name).skip(1));
    values.any(|rest| {
        rest.split([' ', ',', '}', '\n'])
            .next()
            .is_some_and(|ids| ids.trim_matches('"').split('+').any(|id| id.parse() == Ok(task)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_becomes_an_object() {
        let event =
            json!({"timestamp": "2026-01-02T03:04:05Z", "level": "WARN", "message": "a: b"});
        assert_eq!(to_json("2026-01-02T03:04:05Z  WARN a: b"), event);
        assert_eq!(to_json(&event.to_string()), event);
        for line in ["", "7", "[1]", "{\"cut", "an ERROR happened"] {
            assert_eq!(to_json(line), json!({"message": line}));
        }
    }

    #[test]
    fn task_id_may_have_a_number_sign() {
        assert_eq!(["12", "#12", "##12"].map(|id| task_id(id).ok()), [Some(12), Some(12), None]);
    }

    #[test]
    fn task_is_found_in_spans_and_fields_of_both_formats() {
        for line in [
            "merge{task=12}: x",
            "round{task=3+12+14}: x",
            "failed task=12\n",
            r#"{"task":"12"}"#,
            r#"{"spans":[{"task":12,"a":1}]}"#,
        ] {
            assert_eq!(
                [1, 12, 120].map(|task| is_about(line, task)),
                [false, true, false],
                "{line}"
            );
        }
        assert!(!is_about("subtask=12", 12));
    }
}
