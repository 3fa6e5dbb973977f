//! Runs git with streamed input and output, for packs and diffs that must not be held in memory.

use std::io::{self, ErrorKind, Read, Write};
use std::process::{ChildStdin, ChildStdout};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use nexus_rt::CancellationToken;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, kill_process_group, setpriority_pgrp, waitid,
};

use crate::capture::read_errors;
use crate::{Git, GitError};

/// Timeout for a streaming command: enough for the largest pack at five megabits per second.
pub const STREAM_TIMEOUT: Duration = Duration::from_secs(2 * 3600);
/// The interval at which a running command's cancellation is checked.
const CANCEL_INTERVAL: Duration = Duration::from_millis(100);
/// The time after which a command counts as bulk work. Short ones keep their priority, because
/// callers wait for them.
const BULK_AFTER: Duration = Duration::from_millis(500);
/// The nice value of bulk work, which leaves the processors to the node and to the agents.
const BULK_NICENESS: i32 = 10;
/// The size of one read or write: the capacity of a pipe.
const CHUNK_BYTES: usize = 64 * 1024;

impl Git {
    /// Runs a command that has to succeed. `input` is copied to it on another thread, while
    /// `read_output` reads its output, and may pass that to a second command.
    ///
    /// # Errors
    /// If git fails.
    pub fn stream<T>(
        &self,
        arguments: &[&str],
        cancel: &CancellationToken,
        input: impl Read + Send,
        read_output: impl FnOnce(&mut ChildStdout) -> Result<T, GitError>,
    ) -> Result<T, GitError> {
        let command = arguments.first().copied().unwrap_or_default();
        let mut child = self.spawn(arguments)?;
        let id = Pid::from_child(&child);
        let (Some(stdin), Some(mut stdout), Some(stderr)) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take())
        else {
            return Err(GitError::Run(ErrorKind::BrokenPipe.into()));
        };
        let (done, done_signal) = mpsc::channel::<()>();
        let (watched, fed, result, errors) = thread::scope(|scope| {
            let watchdog = scope.spawn(move || watch(id, command, &done_signal, cancel));
            let feeder = scope.spawn(move || feed(input, stdin));
            let errors = scope.spawn(move || read_errors(stderr));
            let result = read_output(&mut stdout);
            if result.is_err() || io::copy(&mut stdout, &mut io::sink()).is_err() {
                kill_process_group(id, Signal::KILL).ok();
            }
            // The child is not reaped yet, so its PID cannot be reused while the watchdog runs.
            waitid(WaitId::Pid(id), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT).ok();
            drop(done);
            (watchdog.join(), feeder.join(), result, errors.join())
        });
        let code = child.wait().map_err(GitError::Run)?.code();
        // Each of these failures causes the later ones, so the first explains best.
        watched.unwrap_or(Ok(()))?;
        fed.unwrap_or(Ok(())).map_err(GitError::Interrupted)?;
        match code {
            Some(0) => result,
            Some(_) => Err(self.failure(command, errors.unwrap_or_default())),
            None => result.and(Err(interrupted(format!("`git {command}` was killed")))),
        }
    }
}

/// Copies a command's output to its destination.
///
/// # Errors
/// If the stream breaks.
pub fn copy_output(stdout: &mut ChildStdout, to: &mut dyn Write) -> Result<(), GitError> {
    let mut stdout = io::BufReader::with_capacity(CHUNK_BYTES, stdout);
    io::copy(&mut stdout, to).map(drop).map_err(GitError::Interrupted)
}

fn interrupted(why: String) -> GitError {
    GitError::Interrupted(io::Error::other(why))
}

/// Copies the input to git; fails only if the input does.
fn feed(mut input: impl Read, mut stdin: ChildStdin) -> io::Result<()> {
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        let count = match input.read(&mut buffer) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            count => count?,
        };
        // git may exit before it has read all input. Its exit code then decides.
        if count == 0 || stdin.write_all(buffer.get(..count).unwrap_or_default()).is_err() {
            return Ok(());
        }
    }
}

/// Lowers the priority of a long command, and kills one that is cancelled or times out.
fn watch(
    id: Pid,
    command: &str,
    done: &Receiver<()>,
    cancel: &CancellationToken,
) -> Result<(), GitError> {
    let mut elapsed = Duration::ZERO;
    while done.recv_timeout(CANCEL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        elapsed += CANCEL_INTERVAL;
        if elapsed == BULK_AFTER {
            // It fails if the node itself has a lower priority.
            setpriority_pgrp(Some(id), BULK_NICENESS).ok();
        }
        let error = if cancel.is_cancelled() {
            interrupted(format!("`git {command}` was cancelled"))
        } else if elapsed >= STREAM_TIMEOUT {
            GitError::TimedOut { command: command.to_owned(), limit: STREAM_TIMEOUT }
        } else {
            continue;
        };
        kill_process_group(id, Signal::KILL).ok();
        return Err(error);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An input whose source has broken.
    struct Broken;

    impl Read for Broken {
        fn read(&mut self, _buffer: &mut [u8]) -> io::Result<usize> {
            Err(io::Error::other("the link broke"))
        }
    }

    fn hash(input: impl Read + Send, cancel: &CancellationToken) -> Result<Vec<u8>, GitError> {
        let folder = tempfile::tempdir().unwrap();
        let mut output = Vec::new();
        let copy = |stdout: &mut ChildStdout| copy_output(stdout, &mut output);
        Git::unconfined(folder.path()).stream(&["hash-object", "--stdin"], cancel, input, copy)?;
        Ok(output)
    }

    #[test]
    fn broken_input_fails_although_git_succeeds() {
        let cancel = CancellationToken::new();
        let whole = hash(b"hello\n".as_slice(), &cancel).unwrap();
        assert_eq!(whole, b"ce013625030ba8dba906f756967f9e9ca394464a\n");
        let error = hash(b"hel".as_slice().chain(Broken), &cancel).unwrap_err();
        assert!(matches!(error, GitError::Interrupted(_)) && error.is_transient(), "{error}");
    }

    #[test]
    fn cancelling_kills_the_command() {
        let folder = tempfile::tempdir().unwrap();
        let git = Git::unconfined(folder.path()).set("alias.wait", "!sleep 1000");
        let cancel = CancellationToken::new();
        cancel.cancel();
        let error = git.stream(&["wait"], &cancel, io::empty(), |_| Ok(())).unwrap_err();
        assert!(nexus_rt::error_chain(&error).ends_with("was cancelled"), "{error:?}");
    }
}
