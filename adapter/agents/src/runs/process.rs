//! The life of a program: it is started, listened to, and ended with all that belongs to it.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Stdio;

use process_wrap::tokio::{ChildWrapper, CommandWrap, ProcessSession};
use rustix::process::Pid;
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::Limits;
use super::environment::ENV_RUN;
use super::family::Family;
use super::listening::{Listener, Others, Sources, Why, listen};

/// What is started.
#[derive(Debug)]
pub(super) struct Launch<'a> {
    pub(super) run: &'a str,
    pub(super) program: PathBuf,
    pub(super) arguments: Vec<OsString>,
    pub(super) folder: PathBuf,
    pub(super) environment: Vec<(OsString, OsString)>,
    /// What it reads, line by line, until the sender is gone. Others read nothing.
    pub(super) input: Option<mpsc::UnboundedReceiver<String>>,
}

/// How the life of a program ended.
#[derive(Debug)]
pub(super) struct Ended {
    pub(super) why: Why,
    /// Its exit code; none if a signal ended it.
    pub(super) code: Option<i32>,
    /// The end of what it wrote to its standard error.
    pub(super) errors: String,
}

/// Starts a program, and listens to it until it ends.
///
/// What the program leaves running when it ends well is left alone: somebody may have asked for a
/// server. When it fails, or has to be ended, all that belongs to it ends too.
///
/// # Errors
///
/// If it cannot be started.
pub(super) async fn live(
    mut launch: Launch<'_>,
    others: Others<'_>,
    (limits, until): (&Limits, Instant),
    listener: &mut impl Listener,
) -> std::io::Result<Ended> {
    if others.stop.is_cancelled() {
        return Ok(Ended { why: Why::Stopped, code: None, errors: String::new() });
    }
    let (run, input) = (launch.run, launch.input.take());
    let mut child = start(launch, input.is_some())?;
    let group = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
    let _guard = group.and_then(guard);
    let feeding = feed(child.stdin().take(), input);
    let pipes = child.stdout().take().zip(child.stderr().take());
    let (output, errors) = pipes.ok_or_else(|| std::io::Error::other("it has no output"))?;
    let listening = async {
        let sources = Sources { output, errors, exited: child.wait() };
        let listening = listen(sources, others, (limits, until), listener);
        tokio::pin!(feeding, listening);
        tokio::select! {
            heard = &mut listening => heard,
            () = &mut feeding => listening.await,
        }
    };
    let (why, errors) = listening.await;
    // A program that cannot even be killed has none.
    let mut code = || child.try_wait().ok().flatten().and_then(|status| status.code());
    if why != Why::Exited || code() != Some(0) {
        Family { run, group }.end(limits.polite).await;
    }
    Ok(Ended { why, code: code(), errors })
}

/// Has a program's group ended if this node is killed: nobody could stop it then, and its task goes
/// to somebody else. A shell waits for the end of a pipe from here; dropped, it is killed first.
fn guard(group: Pid) -> Option<Child> {
    let mut shell = Command::new("/bin/sh");
    shell.arg("-c").arg(format!("read -r _; kill -s TERM -- -{}", group.as_raw_nonzero()));
    shell.env_clear().stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    // Without one, the node's next start ends the program.
    shell.process_group(0).kill_on_drop(true).spawn().ok()
}

/// Writes lines to a program, and closes its input at their end.
async fn feed(input: Option<ChildStdin>, lines: Option<mpsc::UnboundedReceiver<String>>) {
    let (Some(mut input), Some(mut lines)) = (input, lines) else { return };
    while let Some(line) = lines.recv().await {
        // One that has ended reads nothing, and its end is noticed elsewhere.
        if input.write_all(format!("{line}\n").as_bytes()).await.is_err() {
            return;
        }
    }
}

/// Starts a program as the leader of a session, and so of a group: neither it nor its tools can ask
/// for a password in the node's terminal, or be halted for trying.
fn start(launch: Launch<'_>, reads: bool) -> std::io::Result<Box<dyn ChildWrapper>> {
    let mut command = Command::new(launch.program);
    command.args(launch.arguments).current_dir(launch.folder);
    command.env_clear().envs(launch.environment).env(ENV_RUN, launch.run);
    // Codex waits for the end of its standard input.
    command
        .stdin(if reads { Stdio::piped() } else { Stdio::null() })
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command.kill_on_drop(true);
    let child = CommandWrap::from(command).wrap(ProcessSession).spawn()?;
    // The wrapper would wait for the whole group, and reap behind the runtime's back.
    Ok(child.into_inner())
}
