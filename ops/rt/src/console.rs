//! Standard error and standard output, for a process that must never wait for whoever reads them.
//!
//! A terminal may stand still (Ctrl-S), a pipe may be full while nobody reads it, and either may be
//! gone, while the node goes on for months. So lines wait in a queue, and a thread of their own
//! writes them. If the queue is full or writing fails, lines are lost and counted; once writing
//! works again, the log says how many.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::os::fd::AsFd;
use std::sync::{Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::lock;

/// Under this target the log says how many of its lines were lost, whatever else is filtered out.
pub const LOST_LINES_TARGET: &str = "nexus_log";

/// How many bytes may wait: thousands of lines, as a node writes in hours.
const WAITING_BYTES_MAX: usize = 1 << 20;
/// How long the end of the process waits for a reader that takes nothing.
const STILL_LIMIT: Duration = Duration::from_millis(200);
/// How many times as long it waits for one that takes something.
const WAITS_MAX: u32 = 25;
/// How long to wait if the stream says that it is full instead of waiting itself.
const FULL_PAUSE: Duration = Duration::from_millis(10);

/// Returns standard error.
pub fn stderr() -> &'static Console {
    static STDERR: LazyLock<Console> =
        LazyLock::new(|| Console::new("nexus-stderr", open(std::io::stderr())));
    &STDERR
}

/// Returns standard output.
pub fn stdout() -> &'static Console {
    static STDOUT: LazyLock<Console> =
        LazyLock::new(|| Console::new("nexus-stdout", open(std::io::stdout())));
    &STDOUT
}

/// Opens a stream once more, so that a write that does not end holds no lock of the standard
/// library.
fn open(stream: impl AsFd) -> Option<File> {
    stream.as_fd().try_clone_to_owned().ok().map(File::from)
}

/// A stream that takes lines without ever waiting, and without ever failing.
#[derive(Debug)]
pub struct Console {
    thread: &'static str,
    stream: Option<File>,
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Queue {
    lines: VecDeque<Box<[u8]>>,
    bytes: usize,
    /// How many lines were let in, ever.
    taken: u64,
    /// How many of them are written or lost.
    done: u64,
    /// How many lines were lost since the log last said so.
    lost: u64,
    has_thread: bool,
}

impl Console {
    fn new(thread: &'static str, stream: Option<File>) -> Self {
        Self { thread, stream, queue: Mutex::default(), changed: Condvar::new() }
    }

    /// Takes a line, with its end, or loses it if too many are waiting.
    pub fn send(&'static self, line: &[u8]) {
        let mut queue = lock(&self.queue);
        if queue.bytes + line.len() > WAITING_BYTES_MAX {
            queue.lost += 1;
            return;
        }
        queue.bytes += line.len();
        queue.taken += 1;
        queue.lines.push_back(line.into());
        if !queue.has_thread {
            // If no thread can be had now, the next line tries again.
            let thread = std::thread::Builder::new().name(self.thread.to_owned());
            queue.has_thread = thread.spawn(|| self.write_lines()).is_ok();
        }
        drop(queue);
        self.changed.notify_all();
    }

    /// Waits until all lines so far are written, but not for a reader that does not read.
    pub fn finish(&self) {
        let mut queue = lock(&self.queue);
        let last = queue.taken;
        for _ in 0..WAITS_MAX {
            let before = queue.done;
            queue = self.wait(queue, |queue| queue.done < last);
            if queue.done >= last || queue.done == before {
                return;
            }
        }
    }

    /// Waits for as long as a condition holds, with a limit.
    fn wait<'q>(
        &self,
        queue: MutexGuard<'q, Queue>,
        condition: impl Fn(&Queue) -> bool,
    ) -> MutexGuard<'q, Queue> {
        let waited = self.changed.wait_timeout_while(queue, STILL_LIMIT, |queue| condition(queue));
        waited.unwrap_or_else(PoisonError::into_inner).0
    }

    /// Writes lines as they come, until the process ends.
    fn write_lines(&self) {
        loop {
            let mut queue = lock(&self.queue);
            let line = loop {
                match queue.lines.pop_front() {
                    Some(line) => break line,
                    None => {
                        queue = self.changed.wait(queue).unwrap_or_else(PoisonError::into_inner);
                    }
                }
            };
            queue.bytes -= line.len();
            drop(queue);
            let is_written = self.write_line(&line);
            let mut queue = lock(&self.queue);
            queue.done += 1;
            let lost = if is_written { std::mem::take(&mut queue.lost) } else { 0 };
            queue.lost += u64::from(!is_written);
            drop(queue);
            self.changed.notify_all();
            if lost > 0 {
                tracing::warn!(
                    target: LOST_LINES_TARGET,
                    lines = lost,
                    "lines of this log were lost, since nobody read them or the disk was full"
                );
            }
        }
    }

    /// Writes one line, and waits for as long as that takes. Returns whether it is written.
    fn write_line(&self, line: &[u8]) -> bool {
        let Some(mut stream) = self.stream.as_ref() else { return false };
        let mut rest = line;
        while !rest.is_empty() {
            match stream.write(rest) {
                Ok(0) => return false,
                Ok(written) => rest = rest.get(written..).unwrap_or_default(),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // Another process that has the same terminal may have told it not to wait.
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    std::thread::park_timeout(FULL_PAUSE);
                }
                // A closed stream is no error: nobody wants to read this.
                Err(_) => return false,
            }
        }
        true
    }
}

/// For a log that writes each line with one call.
impl Write for &'static Console {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        self.send(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, PipeReader};
    use std::os::fd::OwnedFd;

    use super::*;

    fn piped() -> (&'static Console, PipeReader) {
        let (reader, writer) = std::io::pipe().unwrap();
        let console = Console::new("test", Some(File::from(OwnedFd::from(writer))));
        (Box::leak(Box::new(console)), reader)
    }

    #[test]
    fn nobody_waits_for_a_reader_that_does_not_read() {
        let (console, reader) = piped();
        let line = [&[b'x'; 1023][..], b"\n"].concat();
        // A pipe holds 64 KiB, and the queue a MiB.
        for _ in 0..2_000 {
            console.send(&line);
        }
        console.finish();
        let (done, taken) = {
            let queue = lock(&console.queue);
            (queue.done, queue.taken)
        };
        assert!(done < 100 && taken < 1_200, "{done} {taken}");
        // Once somebody reads, all that was let in comes, and the loss is told.
        let lines = BufReader::new(reader).lines().take(usize::try_from(taken).unwrap());
        assert!(lines.map(Result::unwrap).all(|line| line.len() == 1023));
        console.finish();
        assert_eq!(lock(&console.queue).lost, 0);
    }

    #[test]
    fn a_closed_stream_is_no_error() {
        let (console, reader) = piped();
        console.send(b"one\n");
        console.finish();
        drop(reader);
        for _ in 0..10 {
            console.send(b"two\n");
        }
        console.finish();
        let queue = lock(&console.queue);
        assert_eq!((queue.done, queue.lost), (11, 10));
    }
}
