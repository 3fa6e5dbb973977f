//! The texts about a task's commits, its failover and the merge queue. They appear in the task's
//! history, and after a colon in notifications.

use alloc::format;
use alloc::string::String;

use crate::kernel::wording::Text;
use crate::protocol::command::repos::Check;
use crate::protocol::limits::team;
use crate::protocol::texts;

/// The reason why a machine cannot continue its tasks.
#[derive(Clone, Copy)]
pub(crate) enum Absence {
    Asleep,
    Offline,
    NoWorker,
}

/// Returns the machine in a stored [`RepoText::Absent`], if it was asleep or offline.
pub(crate) fn absent_machine(text: &str) -> Option<(&str, Absence)> {
    [Absence::Asleep, Absence::Offline].into_iter().find_map(|absence| {
        let machine = text.strip_suffix(&RepoText::Absent { machine: "", absence }.render())?;
        Some((machine, absence))
    })
}

/// Returns the machine in the stored text of an assignment to a worker.
pub(crate) fn assigned_machine(text: &str) -> Option<&str> {
    let resumed = || text.strip_prefix("to ")?.strip_suffix(", which resumes it");
    text.strip_prefix("to a new agent on ").or_else(resumed)
}

/// A text about a task of a repository. Machines are given by name.
pub(crate) enum RepoText<'a> {
    Prepared { base: &'a str, notes: &'a [String] },
    CheckFailed { check: &'a Check },
    CheckFailedTooOften,
    Absent { machine: &'a str, absence: Absence },
    Resumed { machine: &'a str },
    Moved { from: &'a str, to: &'a str },
    Rescued { machine: &'a str, branch: &'a str },
    Queued { branch: &'a str },
    Conflict { branch: &'a str, head: &'a str, files: &'a [String] },
    MergeCheckFailed { branch: &'a str, head: &'a str, check: &'a Check },
    ReturnedTooOften,
    MergeTimedOut,
    MergeTimedOutTooOften,
    Landed { branch: &'a str, commit: &'a str },
    PullRequest { url: &'a str },
}

impl Text for RepoText<'_> {
    fn render(&self) -> String {
        match self {
            Self::Prepared { base, notes: [] } => format!("a workspace at {base:.7}"),
            Self::Prepared { base, notes } => {
                let text = format!("a workspace at {base:.7}\n{}", notes.join("\n"));
                texts::shorten(&text, team::OUTPUT_CHARS_MAX, "")
            }
            Self::CheckFailed { check } => check_outcome(check),
            Self::CheckFailedTooOften => "its check or its commit failed four times".into(),
            Self::Absent { machine, absence } => match absence {
                Absence::Asleep => format!("{machine} went to sleep"),
                Absence::Offline => format!("{machine} went offline"),
                Absence::NoWorker => format!("{machine} stopped working in this repository"),
            },
            Self::Resumed { machine } => format!("to {machine}, which resumes it"),
            Self::Moved { from, to } => format!("it moved from {from} to {to}"),
            Self::Rescued { machine, branch } => format!("unsaved work on {machine}, as {branch}"),
            Self::Queued { branch } => format!("for {branch}"),
            Self::Conflict { branch, head, files: [] } => {
                format!("it conflicts with {branch} at {head:.7}")
            }
            Self::Conflict { branch, head, files } => {
                let files = texts::truncate(&files.join(", "), team::NOTE_CHARS_MAX);
                format!("it conflicts with {branch} at {head:.7} in {files}")
            }
            Self::MergeCheckFailed { branch, head, check } => {
                format!("after a merge with {branch} at {head:.7}, {}", check_outcome(check))
            }
            Self::ReturnedTooOften => "the merge queue returned it six times".into(),
            Self::MergeTimedOut => "the merge timed out, and starts again".into(),
            Self::MergeTimedOutTooOften => "the merge timed out three times".into(),
            Self::Landed { branch, commit } => format!("on {branch} as {commit:.7}"),
            Self::PullRequest { url } => format!("as the pull request {url}"),
        }
    }
}

/// Returns a clause that says how a check ended.
pub(super) fn check_outcome(check: &Check) -> String {
    let outcome = match (check.timed_out, check.exit_code) {
        (true, _) => "timed out".into(),
        (false, Some(0)) if check.flake.is_some() => "is flaky: it failed, then passed".into(),
        (false, Some(0)) => "passed".into(),
        (false, Some(code)) => format!("exited with code {code}"),
        (false, None) => String::from("was killed"),
    };
    let command = texts::truncate(&check.command, team::LINE_CHARS_MAX);
    format!("`{command}` {outcome} on commit {:.7}", check.commit)
}
