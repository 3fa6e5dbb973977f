//! Whether a program called `agent` is Cursor's, by what it says of itself.
//!
//! It may be anybody's: it gets none of our environment, and is asked once until its file changes.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Mutex;
use std::time::SystemTime;

use nexus_rt::lock;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::Command;
use tokio::time::timeout;

use super::{VERSION_BYTES_MAX, VERSION_LIMIT};

/// How Cursor's program calls itself. The word alone is in the help of many others.
const NAMES: [&str; 3] = ["cursor agent", "cursor-agent", "cursor cli"];
/// In how many lines a program says what it is: further down, it may speak of others.
const HEAD_LINES: usize = 3;

/// The length of a file and when it was written: with another, it is another program.
type Stamp = (u64, SystemTime);

/// What programs have answered; at most one entry for each folder that is searched.
#[derive(Debug, Default)]
pub(super) struct Identities(Mutex<BTreeMap<PathBuf, (Stamp, bool)>>);

impl Identities {
    /// Returns whether a program has said that it is Cursor's; `None` if it was not asked.
    pub(super) fn is_cursor(&self, program: &Path) -> Option<bool> {
        let (asked, is_cursor) = *lock(&self.0).get(program)?;
        (stamp(program) == Some(asked)).then_some(is_cursor)
    }

    /// Asks a program for its version and its help, unless that was done.
    pub(super) async fn ask(&self, program: &Path, path: &OsStr, home: &Path) {
        let Some(stamp) = stamp(program).filter(|_| self.is_cursor(program).is_none()) else {
            return;
        };
        let printed = |option| printed(program, option, path, home);
        let (version, help) = tokio::join!(printed("--version"), printed("--help"));
        let is_cursor = version.iter().chain(&help).any(|text| names_cursor(text));
        lock(&self.0).insert(program.to_owned(), (stamp, is_cursor));
    }

    /// Has those asked again that did not name Cursor: they may only have been slow or broken.
    pub(super) fn forget_strangers(&self) {
        lock(&self.0).retain(|_, (_, is_cursor)| *is_cursor);
    }
}

fn stamp(program: &Path) -> Option<Stamp> {
    let file = program.metadata().ok()?;
    Some((file.len(), file.modified().ok()?))
}

fn names_cursor(text: &str) -> bool {
    let text = text.to_lowercase();
    let mut head = text.lines().filter(|line| !line.trim().is_empty()).take(HEAD_LINES);
    text.split_whitespace().next() == Some("cursor")
        || head.any(|line| NAMES.iter().any(|name| line.contains(name)))
}

/// Returns the beginnings of a program's output and of its errors, as far as they came in time.
async fn printed(program: &Path, option: &str, path: &OsStr, home: &Path) -> [String; 2] {
    let mut command = Command::new(program);
    command.arg(option).env_clear().env("PATH", path).env("HOME", home).env("NO_COLOR", "1");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let Ok(mut child) = command.process_group(0).kill_on_drop(true).spawn() else {
        return Default::default();
    };
    let (mut output, mut errors) = (Vec::new(), Vec::new());
    let reading = async {
        tokio::join!(read(child.stdout.take(), &mut output), read(child.stderr.take(), &mut errors))
    };
    timeout(VERSION_LIMIT, reading).await.ok();
    // One that knows neither option may have begun its work.
    if let Some(group) = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?)) {
        kill_process_group(group, Signal::KILL).ok();
    }
    [output, errors].map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}

async fn read(from: Option<impl AsyncRead + Unpin>, into: &mut Vec<u8>) {
    if let Some(from) = from {
        // What was read before an error counts too.
        from.take(VERSION_BYTES_MAX).read_to_end(into).await.ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_names_cursor_only_where_a_program_says_what_it_is() {
        for (text, is_cursor) in [
            ("Cursor 1.2", true),
            ("cursor-agent 2026.01.02", true),
            ("Usage: agent [options] [prompt...]\n\n\n\nStart the Cursor Agent\n", true),
            ("2026.01.02-abc", false),
            ("Other Agent 3, with a cursor", false),
            ("Usage: agent\n  --cursor N  where to go on", false),
            ("Other Agent\nUsage: agent\nOptions:\n  --import  the rules of Cursor Agent", false),
            ("", false),
        ] {
            assert_eq!(names_cursor(text), is_cursor, "{text}");
        }
    }
}
