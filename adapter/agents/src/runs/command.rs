//! Runs a repository's `setup`, `check` or `preview` command, with bounded output.
//!
//! The command runs code that an agent wrote, and every machine can read its output. So it gets
//! only the secrets that the owner passes, its output is redacted, and none of its processes
//! outlives it.

use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use nexus_rt::secrets::Redactor;
use nexus_rt::{CancellationToken, boxed};
use process_wrap::tokio::{CommandWrap, ProcessSession};
use rustix::process::Pid;
use tokio::io::AsyncReadExt as _;
use tokio::process::{ChildStderr, ChildStdout, Command};
use tokio::time::{Instant, sleep};

use super::fence::Fence;
use super::process::guard;
use super::process_tree::ProcessTree;
use crate::containers::{explain_exit, privilege_hint};
use crate::executor::{Executor, Started};
use crate::sandbox::{self, Sandbox, ServerPort};

/// Time between `SIGTERM` and `SIGKILL`.
const KILL_GRACE: Duration = Duration::from_secs(2);
/// Timeout for the last output. A process that could not be found may keep the pipe open.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// The room for the lines that say how much was cut, at which limit, and how to get it.
const CUT_NOTE_BYTES_MAX: usize = 120;
/// The number of bytes that are read of a container engine's standard error.
const ENGINE_ERRORS_BYTES_MAX: u64 = 4_096;
/// The exit code of a shell whose command has got `SIGKILL`.
const KILLED: i32 = 137;
/// The size up to which [`CommandOutput::uncut`] is kept.
const UNCUT_BYTES_MAX: usize = 8 << 20;
/// The size of one read.
const READ_BYTES: usize = 64 * 1024;

/// The result of [`run_command`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandOutput {
    /// The exit code; `None` after a signal or a timeout.
    pub exit_code: Option<i32>,
    /// True if the command was killed because of its timeout.
    pub timed_out: bool,
    /// Standard output and standard error, in the order of writing.
    pub output: String,
    /// True if `output` lacks its middle.
    pub is_cut: bool,
    /// All of it, if `output` is cut and the whole has at most 8 MiB.
    pub uncut: Option<String>,
    /// The time until the command exited or timed out.
    pub duration: Duration,
}

/// Runs a shell command in a folder, and keeps the start and the end of its output. A command of
/// several lines ends at the first one that fails.
///
/// All of its processes are killed when it exits or times out, and when the future is dropped.
/// While its fence is closed, it does not start or is suspended, and its timeout stands still.
///
/// # Errors
/// If the shell cannot be started, or its sandbox or container fails.
#[boxed]
pub async fn run_command(
    command: &str,
    folder: &Path,
    executor: &Executor,
    timeout: Duration,
    output_chars_max: usize,
    fence: Option<&Fence>,
) -> io::Result<CommandOutput> {
    if let Some(fence) = fence {
        fence.opened().await;
    }
    let place = executor.clone().start()?;
    let limit = Limit::Timeout(timeout, fence);
    run_in(place, command, folder, executor.redactor(), output_chars_max, limit).await
}

/// Like [`run_command`], for a server in a sandbox. It runs until `stop` is cancelled, which counts
/// as its timeout. `on_start` gets the way to its port.
///
/// # Errors
/// As [`run_command`].
#[boxed]
pub async fn run_server(
    command: &str,
    folder: &Path,
    sandbox: Sandbox,
    output_chars_max: usize,
    on_start: &(dyn Fn(ServerPort) + Sync),
    stop: &CancellationToken,
) -> io::Result<CommandOutput> {
    let instance = sandbox::Instance::create(&sandbox, None)?;
    on_start(instance.server_port());
    let place = Started::Sandbox(instance);
    let redactor = Executor::Sandbox(Box::new(sandbox)).redactor();
    run_in(place, command, folder, redactor, output_chars_max, Limit::Stop(stop)).await
}

/// The event that ends a command which does not exit.
#[derive(Clone, Copy)]
enum Limit<'a> {
    Timeout(Duration, Option<&'a Fence>),
    Stop(&'a CancellationToken),
}

async fn run_in(
    place: Started,
    command: &str,
    folder: &Path,
    redactor: Redactor,
    output_chars_max: usize,
    limit: Limit<'_>,
) -> io::Result<CommandOutput> {
    let mark = format!("command_{:x}", u128::from_le_bytes(nexus_rt::unique_bytes()));
    let mut shell =
        Command::from(place.command(&mark, &folder.canonicalize()?, "/bin/sh".as_ref()));
    let has_engine = matches!(place, Started::Container(_));
    let is_sandboxed = matches!(place, Started::Sandbox(_));
    // Vite and other servers for development exit at the end of their input.
    shell.stdin(if matches!(limit, Limit::Stop(_)) { Stdio::piped() } else { Stdio::null() });
    shell.stderr(if has_engine { Stdio::piped() } else { Stdio::null() });
    shell.args(shell_arguments(command));
    shell.stdout(Stdio::piped()).kill_on_drop(true);
    let started = Instant::now();
    // In a session of its own, the command cannot prompt on the node's terminal.
    let mut child = CommandWrap::from(shell).wrap(ProcessSession).spawn()?.into_inner();
    let _input = child.stdin().take();
    let group = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
    let _guard = group.and_then(guard);
    let mut cleanup = KillOnDrop { tree: ProcessTree { run: &mark, group }, is_needed: true };
    let mut pipe = child.stdout().take().ok_or_else(|| io::Error::other("it has no output"))?;
    let mut excerpt = Excerpt::new(output_chars_max, redactor);
    let status = {
        let reading = async {
            excerpt.read(&mut pipe).await;
            std::future::pending::<()>().await;
        };
        tokio::select! {
            biased;
            status = child.wait() => Some(status?),
            () = Box::pin(supervise(&cleanup.tree, limit)) => None,
            () = reading => None,
        }
    };
    let duration = started.elapsed();
    cleanup.tree.end(KILL_GRACE).await;
    cleanup.is_needed = false;
    tokio::time::timeout(DRAIN_TIMEOUT, excerpt.read(&mut pipe)).await.ok();
    let exit_code = status.and_then(|status| status.code());
    let errors = engine_errors(child.stderr().take()).await;
    // At a timeout, the node has ended the sandbox itself.
    let failure = status.and_then(|_| place.failure(exit_code, &errors));
    if let (Started::Container(instance), Some(0)) = (&place, exit_code) {
        instance.skip_engine_removal();
    }
    place.remove().await;
    if let Some(error) = failure {
        return Err(io::Error::other(error));
    }
    if has_engine && exit_code != Some(0) {
        excerpt.explain_container_failure(exit_code, &errors);
    } else if is_sandboxed && exit_code == Some(KILLED) {
        excerpt.push(b"\nnexus: the command was killed, most likely because memory ran out\n");
    }
    let (output, is_cut, uncut) = excerpt.into_texts();
    Ok(CommandOutput { exit_code, timed_out: status.is_none(), output, is_cut, uncut, duration })
}

/// Returns the arguments with which `sh` runs a command. CRLF is read as LF.
fn shell_arguments(command: &str) -> Vec<&str> {
    if !command.trim().contains('\n') {
        // With two shells, syntax errors are redirected too.
        return vec!["-c", "exec /bin/sh -c \"$1\" 2>&1", "sh", command.trim_matches(['\r', '\n'])];
    }
    let lines = command.lines().map(|line| line.trim_end_matches('\r'));
    ["-c", include_str!("every_line.sh"), "sh"].into_iter().chain(lines).collect()
}

/// Reads the standard error of an engine that has exited.
async fn engine_errors(pipe: Option<ChildStderr>) -> String {
    let mut errors = Vec::new();
    if let Some(pipe) = pipe {
        let mut start = pipe.take(ENGINE_ERRORS_BYTES_MAX);
        tokio::time::timeout(DRAIN_TIMEOUT, start.read_to_end(&mut errors)).await.ok();
    }
    String::from_utf8_lossy(&errors).into_owned()
}

/// Enforces the fence of a command, and returns at its limit.
async fn supervise(tree: &ProcessTree<'_>, limit: Limit<'_>) {
    let (timeout, fence) = match limit {
        Limit::Stop(stop) => return stop.cancelled().await,
        Limit::Timeout(timeout, None) => return sleep(timeout).await,
        Limit::Timeout(timeout, Some(fence)) => (timeout, fence),
    };
    tokio::select! {
        biased;
        never = fence.enforce(tree) => match never {},
        () = fence.sleep_while_open(timeout) => {}
    }
}

/// Kills the processes of a command whose future is dropped.
struct KillOnDrop<'a> {
    tree: ProcessTree<'a>,
    is_needed: bool,
}

impl Drop for KillOnDrop<'_> {
    fn drop(&mut self) {
        if self.is_needed {
            self.tree.kill_blocking();
        }
    }
}

/// The first quarter and the last three quarters of a limited amount of output.
struct Excerpt {
    start: Vec<u8>,
    end: VecDeque<u8>,
    bytes_max: usize,
    bytes_cut: usize,
    /// All output, until it exceeds its own limit.
    whole: Option<Vec<u8>>,
    /// Sees the output before it is cut, because a cut can split a secret.
    redactor: Redactor,
}

impl Excerpt {
    fn new(bytes_max: usize, redactor: Redactor) -> Self {
        let whole = Some(Vec::new());
        Self { start: Vec::new(), end: VecDeque::new(), bytes_max, bytes_cut: 0, whole, redactor }
    }

    /// Reads until the pipe closes. Cancelling it loses nothing.
    async fn read(&mut self, pipe: &mut ChildStdout) {
        let mut buffer = vec![0; READ_BYTES];
        while let Ok(length @ 1..) = pipe.read(&mut buffer).await {
            self.push(buffer.get(..length).unwrap_or_default());
        }
    }

    fn push(&mut self, bytes: &[u8]) {
        let redacted = self.redactor.push(bytes, false);
        self.keep(&redacted);
    }

    /// Appends the reason for a failure, if the container is its cause.
    fn explain_container_failure(&mut self, exit_code: Option<i32>, errors: &str) {
        let kept: Vec<u8> = self.start.iter().chain(&self.end).copied().collect();
        let hint = privilege_hint(&String::from_utf8_lossy(&kept));
        if let Some(reason) = explain_exit(exit_code, errors).as_deref().or(hint) {
            self.push(format!("\nnexus: {reason}\n").as_bytes());
        }
    }

    fn keep(&mut self, bytes: &[u8]) {
        self.whole.take_if(|whole| whole.len() + bytes.len() > UNCUT_BYTES_MAX);
        self.whole.iter_mut().for_each(|whole| whole.extend(bytes));

        let room = self.bytes_max / 4 - self.start.len();
        let (first, rest) = bytes.split_at(room.min(bytes.len()));
        self.start.extend(first);
        self.end.extend(rest);
        self.cut((self.start.len() + self.end.len()).saturating_sub(self.bytes_max));
    }

    fn cut(&mut self, bytes: usize) {
        let bytes = bytes.min(self.end.len());
        self.end.drain(..bytes);
        self.bytes_cut = self.bytes_cut.saturating_add(bytes);
    }

    /// Returns the excerpt, whether it is cut, and the whole output if that is longer and was kept.
    fn into_texts(mut self) -> (String, bool, Option<String>) {
        let rest = self.redactor.push(&[], true);
        self.keep(&rest);
        let mut uncut = None;
        if self.bytes_cut > 0 {
            uncut = self.whole.take().map(|whole| String::from_utf8_lossy(&whole).into_owned());
            self.cut(CUT_NOTE_BYTES_MAX);
            self.start.extend(format!("\n[{} bytes omitted]\n", self.bytes_cut).bytes());
            let max = self.bytes_max;
            let rerun = format!("[The limit is {max} bytes. Run the command to see all output.]\n");
            self.start.extend(rerun.bytes());
        }
        self.start.extend(self.end);
        let text = without_colours(&String::from_utf8_lossy(&self.start));
        (text.chars().take(self.bytes_max).collect(), self.bytes_cut > 0, uncut)
    }
}

/// Removes the sequences that set colours. `NO_COLOR` would prevent them, but it fails the tests of
/// programs that print in colour.
fn without_colours(text: &str) -> String {
    let mut pieces = text.split("\u{1b}[");
    let mut plain = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let rest = piece.trim_start_matches(|it: char| it.is_ascii_digit() || ";:".contains(it));
        plain.extend(rest.strip_prefix('m').map_or(["\u{1b}[", piece], |rest| ["", rest]));
    }
    plain
}
