//! Identifies a binary with an ambiguous name by its `--version` and `--help` output.
//!
//! The binary may be anyone's, so it gets an empty environment and runs once until it changes.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Mutex;
use std::time::SystemTime;

use nexus_rt::lock;
use nexus_vendors::SharedName;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::Command;
use tokio::time::timeout;

use super::{VERSION_BYTES_MAX, VERSION_TIMEOUT};

/// The size and modification time of a binary.
type Stamp = (u64, SystemTime);

/// The output of the binaries that were run; at most one entry per searched folder and name.
#[derive(Debug, Default)]
pub(super) struct Identities(Mutex<BTreeMap<PathBuf, (Stamp, Vec<String>)>>);

impl Identities {
    /// Returns whether a binary identified itself as the agent; `None` if it has not been run.
    pub(super) fn matches(&self, shared: &SharedName, program: &Path) -> Option<bool> {
        let (probed, texts) = lock(&self.0).get(program)?.clone();
        let is_match = || texts.iter().any(|text| (shared.matches_output)(text));
        (stamp(program) == Some(probed)).then(is_match)
    }

    /// Runs a binary with `--version` and `--help`, unless its output is known.
    pub(super) async fn probe(&self, program: &Path, path: &OsStr, home: &Path) {
        let Some(stamp) = stamp(program) else { return };
        if lock(&self.0).get(program).is_some_and(|(probed, _)| *probed == stamp) {
            return;
        }
        let printed = |option| printed(program, option, path, home);
        let (version, help) = tokio::join!(printed("--version"), printed("--help"));
        lock(&self.0).insert(program.to_owned(), (stamp, [version, help].concat()));
    }

    /// Forgets the binaries that matched no agent: they may only have been slow or broken.
    pub(super) fn forget_unmatched(&self, names: &[&SharedName]) {
        let is_match = |text: &String| names.iter().any(|shared| (shared.matches_output)(text));
        lock(&self.0).retain(|_, (_, texts)| texts.iter().any(is_match));
    }
}

fn stamp(program: &Path) -> Option<Stamp> {
    let file = program.metadata().ok()?;
    Some((file.len(), file.modified().ok()?))
}

/// Returns the start of a binary's standard output and error, as far as they arrive in time.
async fn printed(program: &Path, option: &str, path: &OsStr, home: &Path) -> [String; 2] {
    let mut command = Command::new(program);
    command.arg(option).env_clear().env("PATH", path).env("HOME", home).env("NO_COLOR", "1");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let Ok(mut child) = command.process_group(0).kill_on_drop(true).spawn() else {
        return Default::default();
    };
    let mut output = Vec::new();
    let mut errors = Vec::new();
    let reading = async {
        tokio::join!(read(child.stdout.take(), &mut output), read(child.stderr.take(), &mut errors))
    };
    timeout(VERSION_TIMEOUT, reading).await.ok();
    // A binary that knows neither option may have started its normal work.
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
