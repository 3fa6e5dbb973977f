//! Captures the output of a child process, with a timeout and a size limit.

use std::io::{self, Read, Write as _};
use std::process::Child;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};

/// Number of bytes of standard error that are kept.
const ERRORS_BYTES_MAX: u64 = 4_000;

/// The output and the exit code of a command.
#[derive(Debug, Clone)]
pub struct GitOutput {
    /// The standard output.
    pub output: Vec<u8>,
    /// True if the output exceeded the size limit.
    pub is_truncated: bool,
    /// The standard error.
    pub errors: String,
    /// The exit code; `None` if git was killed, for example because of the size limit.
    pub code: Option<i32>,
}

/// Waits for a child process and returns its output; `None` if it timed out and was killed.
///
/// # Errors
/// If the output cannot be read.
pub fn capture(
    mut child: Child,
    input: &[u8],
    bytes_max: u64,
    limit: Duration,
) -> io::Result<Option<GitOutput>> {
    let stdin = child.stdin.take();
    let stdout = child.stdout.take();
    let stderr = child.stderr.take();
    let id = i32::try_from(child.id()).ok().and_then(Pid::from_raw);
    // The child has its own process group, so this kills its descendants too.
    let kill = || id.map(|id| kill_process_group(id, Signal::KILL));
    let (done, done_signal) = mpsc::channel::<()>();
    let result = thread::scope(|scope| {
        let watchdog = scope.spawn(move || {
            let timed_out = done_signal.recv_timeout(limit) == Err(RecvTimeoutError::Timeout);
            if timed_out {
                kill();
            }
            timed_out
        });
        // git may exit before it has read all input. The write then fails, and the exit code
        // decides.
        scope.spawn(move || stdin.map(|mut stdin| stdin.write_all(input)));
        let errors = scope.spawn(move || stderr.map(read_errors).unwrap_or_default());
        let mut output = Vec::new();
        let read = stdout.map(|stdout| {
            let read = stdout.take(bytes_max.saturating_add(1)).read_to_end(&mut output);
            // Stops the child instead of waiting for output beyond the limit.
            if read.is_err() || output.len() as u64 > bytes_max {
                kill();
            }
            read
        });
        let errors = errors.join().unwrap_or_default();
        // The child is not reaped yet, so its PID cannot be reused while the watchdog may kill it.
        if let Some(id) = id {
            waitid(WaitId::Pid(id), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT).ok();
        }
        drop(done);
        let timed_out = watchdog.join().unwrap_or_default();
        read.transpose().map(|_| (!timed_out).then_some((output, errors)))
    });
    let code = child.wait()?.code();
    Ok(result?.map(|(mut output, errors)| {
        let is_truncated = output.len() as u64 > bytes_max;
        output.truncate(usize::try_from(bytes_max).unwrap_or(usize::MAX));
        GitOutput { output, is_truncated, errors, code }
    }))
}

pub(crate) fn read_errors(mut stderr: impl Read) -> String {
    let mut errors = Vec::new();
    // Drains the rest, or git would block on the pipe.
    let read = stderr.by_ref().take(ERRORS_BYTES_MAX).read_to_end(&mut errors);
    let read = read.and_then(|_| io::copy(&mut stderr, &mut io::sink()));
    let text = String::from_utf8_lossy(&errors).trim().to_owned();
    read.map_or_else(|error| error.to_string(), |_| text)
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::CommandExt as _;
    use std::process::{Command, Stdio};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(60);

    fn sh(script: &str) -> Child {
        let mut command = Command::new("sh");
        command.args(["-c", script]).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().unwrap()
    }

    #[test]
    fn timeout_kills_the_process_group() {
        let limit = Duration::from_millis(200);
        let result = capture(sh("sleep 1000 & sleep 1000"), &[], u64::MAX, limit).unwrap();
        assert!(result.is_none(), "{result:?}");
    }

    #[test]
    fn output_is_truncated_at_the_limit() {
        let result = capture(sh("yes; echo never"), &[], 10, TIMEOUT).unwrap().unwrap();
        assert_eq!((result.output.len(), result.is_truncated, result.code), (10, true, None));
        let result =
            capture(sh("cat; echo oh >&2; exit 3"), b"words", 5, TIMEOUT).unwrap().unwrap();
        assert_eq!((&result.output[..], result.is_truncated), (&b"words"[..], false));
        assert_eq!((result.errors.as_str(), result.code), ("oh", Some(3)));
    }
}
