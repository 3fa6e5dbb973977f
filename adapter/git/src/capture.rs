//! Captures the output of a child process, with a timeout and a size limit.

use std::io::{self, Read, Write as _};
use std::process::Child;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};

/// The number of bytes that are kept of the start of standard error, and of its end. A hook that
/// runs tests prints its verdict last.
const ERRORS_START_BYTES: usize = 1_000;
const ERRORS_END_BYTES: usize = 3_000;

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

/// Reads standard error to its end, or git would block on the pipe. Leaves out the middle of a long
/// text, and says so.
pub(crate) fn read_errors(mut stderr: impl Read) -> String {
    let mut kept = Vec::new();
    let mut omitted = 0;
    loop {
        match stderr.by_ref().take(ERRORS_END_BYTES as u64).read_to_end(&mut kept) {
            Ok(0) => break,
            Ok(_) => {}
            Err(error) => return error.to_string(),
        }
        let excess = kept.len().saturating_sub(ERRORS_START_BYTES + ERRORS_END_BYTES);
        if excess > 0 {
            kept.drain(ERRORS_START_BYTES..ERRORS_START_BYTES + excess);
            omitted += excess;
        }
    }

    if omitted > 0 {
        let notice = format!("\n[{omitted} bytes are left out]\n");
        kept.splice(ERRORS_START_BYTES..ERRORS_START_BYTES, notice.into_bytes());
    }
    String::from_utf8_lossy(&kept).trim().to_owned()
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
    fn long_errors_keep_their_start_and_their_end() {
        let text = format!("first{}last", "-".repeat(20_000));
        let errors = read_errors(text.as_bytes());
        assert!(errors.starts_with("first") && errors.ends_with("last"));
        assert!(errors.contains("\n[16009 bytes are left out]\n"), "{errors}");
        assert_eq!(read_errors(&b"short\n"[..]), "short");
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
