//! Non-blocking standard error and standard output.
//!
//! A terminal may be paused (Ctrl-S), a pipe may be full, and either may be closed, while the node
//! runs for months. So lines are queued, and a dedicated thread writes them. If the queue is full
//! or a write fails, lines are dropped and counted. The count is logged once writing works again.
//!
//! Only long-running commands use this; short ones wait for their reader, so a pager loses nothing.
//! `tracing-appender` does not report what it drops, and can panic at exit.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::PathBuf;
use std::sync::{Condvar, LazyLock, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use crate::platform::duplicate;
use crate::{lock, log_limit};

/// The log target of the warning about dropped lines, which no filter disables.
pub const LOST_LINES_TARGET: &str = "nexus_log";

/// The capacity of the queue: thousands of lines, or hours of a node's log.
const QUEUE_BYTES_MAX: usize = 1 << 20;
/// The time that [`Console::finish`] waits for a reader that makes no progress.
const STALL_TIMEOUT: Duration = Duration::from_millis(200);
/// The maximum number of such waits for a reader that does make progress.
const WAITS_MAX: u32 = 25;
/// The retry delay for a non-blocking stream that is full.
const WOULD_BLOCK_DELAY: Duration = Duration::from_millis(10);

/// Returns standard error.
pub fn stderr() -> &'static Console {
    static STDERR: LazyLock<Console> =
        LazyLock::new(|| Console::new("nexus-stderr", duplicate(std::io::stderr())));
    &STDERR
}

/// Returns standard output.
pub fn stdout() -> &'static Console {
    static STDOUT: LazyLock<Console> =
        LazyLock::new(|| Console::new("nexus-stdout", duplicate(std::io::stdout())));
    &STDOUT
}

/// An output stream whose writes never block or fail.
#[derive(Debug)]
pub struct Console {
    thread: &'static str,
    stream: Option<File>,
    copy: OnceLock<File>,
    limited: OnceLock<PathBuf>,
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Queue {
    lines: VecDeque<Box<[u8]>>,
    bytes: usize,
    /// The total number of lines that were queued.
    accepted: u64,
    /// The number of queued lines that were written or failed to be written.
    done: u64,
    /// The number of lines dropped since the last warning.
    lost: u64,
    has_thread: bool,
}

impl Console {
    fn new(thread: &'static str, stream: Option<File>) -> Self {
        Self {
            thread,
            stream,
            copy: OnceLock::new(),
            limited: OnceLock::new(),
            queue: Mutex::default(),
            changed: Condvar::new(),
        }
    }

    /// Also writes all further lines to a file. Only the first call has an effect.
    pub fn copy_to(&self, file: File) {
        self.copy.set(file).ok();
    }

    /// Limits the size of the file to which the stream or its copy appends. Only the first call has
    /// an effect.
    pub fn limit(&self, file: PathBuf) {
        self.limited.set(file).ok();
    }

    /// Queues a line, which includes its newline. Drops it if the queue is full.
    pub fn send(&'static self, line: &[u8]) {
        let mut queue = lock(&self.queue);
        if queue.bytes + line.len() > QUEUE_BYTES_MAX {
            queue.lost += 1;
            return;
        }
        queue.bytes += line.len();
        queue.accepted += 1;
        queue.lines.push_back(line.into());
        if !queue.has_thread {
            // If the thread cannot be spawned, the next line retries.
            let thread = std::thread::Builder::new().name(self.thread.to_owned());
            queue.has_thread = thread.spawn(|| self.write_lines()).is_ok();
        }
        drop(queue);
        self.changed.notify_all();
    }

    /// Waits until the queued lines are written, or the reader stalls.
    pub fn finish(&self) {
        let mut queue = lock(&self.queue);
        let last = queue.accepted;
        for _ in 0..WAITS_MAX {
            let before = queue.done;
            queue = self.wait(queue, |queue| queue.done < last);
            if queue.done >= last || queue.done == before {
                return;
            }
        }
    }

    /// Waits while a condition holds, up to [`STALL_TIMEOUT`].
    fn wait<'q>(
        &self,
        queue: MutexGuard<'q, Queue>,
        condition: impl Fn(&Queue) -> bool,
    ) -> MutexGuard<'q, Queue> {
        let waited =
            self.changed.wait_timeout_while(queue, STALL_TIMEOUT, |queue| condition(queue));
        waited.unwrap_or_else(PoisonError::into_inner).0
    }

    /// Writes lines as they come, until the process ends.
    fn write_lines(&self) {
        let mut unchecked_bytes = log_limit::CHECK_INTERVAL_BYTES;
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
            // Only this thread appends to the file, so no line is lost while it is shortened.
            if let Some(file) = self.limited.get()
                && unchecked_bytes >= log_limit::CHECK_INTERVAL_BYTES
            {
                // There is nowhere to report a failure, and the next check tries again.
                log_limit::shorten(file).ok();
                unchecked_bytes = 0;
            }
            unchecked_bytes = unchecked_bytes.saturating_add(line.len());
            if let Some(mut copy) = self.copy.get() {
                // The stream still gets the line.
                copy.write_all(&line).ok();
            }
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

    /// Writes one line, blocking as long as needed. Returns whether it was written.
    fn write_line(&self, line: &[u8]) -> bool {
        let Some(mut stream) = self.stream.as_ref() else { return false };
        let mut rest = line;
        while !rest.is_empty() {
            match stream.write(rest) {
                Ok(0) => return false,
                Ok(written) => rest = rest.get(written..).unwrap_or_default(),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // Another process on the same terminal may have made it non-blocking.
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    std::thread::park_timeout(WOULD_BLOCK_DELAY);
                }
                // The stream is probably closed. There is nowhere to report that.
                Err(_) => return false,
            }
        }
        true
    }
}

/// A writer for a logger that writes each line with one call.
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
    fn stalled_reader_does_not_block_writers() {
        let (console, reader) = piped();
        let line = [&[b'x'; 1023][..], b"\n"].concat();
        // A pipe holds 64 KiB, and the queue a MiB.
        for _ in 0..2_000 {
            console.send(&line);
        }
        console.finish();
        let (done, accepted) = {
            let queue = lock(&console.queue);
            (queue.done, queue.accepted)
        };
        assert!(done < 100 && accepted < 1_200, "{done} {accepted}");
        // Once the pipe is read, all queued lines arrive, and the loss is reported.
        let lines = BufReader::new(reader).lines().take(usize::try_from(accepted).unwrap());
        assert!(lines.map(Result::unwrap).all(|line| line.len() == 1023));
        console.finish();
        assert_eq!(lock(&console.queue).lost, 0);
    }

    #[test]
    fn limited_file_keeps_its_newest_lines() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let stream = File::options().append(true).open(file.path()).unwrap();
        let console: &Console = Box::leak(Box::new(Console::new("test", Some(stream))));
        console.limit(file.path().to_owned());
        for number in 0..200 {
            console.send(format!("{number} {}\n", "x".repeat(100_000)).as_bytes());
            let queue = lock(&console.queue);
            drop(console.changed.wait_while(queue, |it| it.done < it.accepted).unwrap());
        }
        let text = std::fs::read_to_string(file.path()).unwrap();
        let mut lines = text.lines();
        assert_eq!(lines.next(), Some("(older lines were deleted to limit this file's size)"));
        let numbers: Vec<u32> =
            lines.map(|it| it.split(' ').next().unwrap().parse().unwrap()).collect();
        assert!(numbers[0] > 80 && numbers[0] < 120, "{numbers:?}");
        assert_eq!(numbers, Vec::from_iter(numbers[0]..200));
    }

    #[test]
    fn lines_to_a_closed_stream_count_as_lost() {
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
