//! Starts an agent's process, listens to it, and kills what is left of it.

use std::convert::Infallible;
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
use super::fence::Fence;
use super::gate::Gate;
use super::listening::{Controls, EndReason, Listener, Sources, listen};
use super::process_tree::ProcessTree;
use crate::executor::Started;

/// The command to start.
#[derive(Debug)]
pub(super) struct Launch<'a> {
    pub(super) run: &'a str,
    pub(super) fence: &'a Fence,
    /// True if the agent runs [`Gate::COMMAND`] before each tool call.
    pub(super) is_gated: bool,
    pub(super) program: PathBuf,
    pub(super) arguments: Vec<OsString>,
    pub(super) folder: PathBuf,
    pub(super) environment: Vec<(OsString, OsString)>,
    /// The sandbox or container in which the program runs; `None` for the host.
    pub(super) place: Option<&'a Started>,
    /// The lines for standard input; `None` if the agent reads none.
    pub(super) input: Option<mpsc::UnboundedReceiver<String>>,
}

/// The end of an agent's process.
#[derive(Debug)]
pub(super) struct Ended {
    pub(super) why: EndReason,
    /// The exit code; `None` after a signal.
    pub(super) code: Option<i32>,
    /// The tail of standard error.
    pub(super) errors: String,
}

/// Starts an agent, and listens to it until it ends.
///
/// After a clean exit, its remaining processes stay: the user may have asked for a server. After a
/// failure or a stop all of them are killed, and also after a run with a deadline, which nothing
/// would enforce on them.
///
/// # Errors
/// If the agent cannot be started.
pub(super) async fn run_process(
    mut launch: Launch<'_>,
    controls: Controls<'_>,
    (limits, until): (&Limits, Instant),
    listener: &mut impl Listener,
) -> std::io::Result<Ended> {
    if controls.stop.is_cancelled() {
        return Ok(Ended { why: EndReason::Stopped, code: None, errors: String::new() });
    }
    let run = launch.run;
    let fence = launch.fence;
    let input = launch.input.take();
    let gate = match launch.place.and_then(Started::run_folder) {
        _ if !launch.is_gated => None,
        Some(folder) => Some(Gate::create_in(&folder).await?),
        None => Some(Gate::create().await?),
    };
    if launch.place.is_none() {
        launch.environment.extend(gate.as_ref().map(Gate::variable));
    }
    let mut child = start(launch, input.is_some())?;
    let group = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
    let _guard = group.and_then(guard);
    let tree = ProcessTree { run, group };
    let stop = controls.stop;
    let feeding = feed(child.stdin().take(), input, fence);
    let pipes = child.stdout().take().zip(child.stderr().take());
    let (output, errors) = pipes.ok_or_else(|| std::io::Error::other("it has no output"))?;
    let listening = async {
        let sources = Sources { output, errors, exited: child.wait() };
        let listening = listen(sources, controls, (limits, until), listener);
        tokio::pin!(feeding, listening);
        tokio::select! {
            result = &mut listening => result,
            () = &mut feeding => listening.await,
        }
    };
    let (why, errors) = tokio::select! {
        biased;
        () = fence.stopped_while_suspended(stop, limits) => (EndReason::Stopped, String::new()),
        never = Box::pin(fence.enforce(&tree)) => match never {},
        never = serve(gate.as_ref(), fence) => match never {},
        ended = Box::pin(listening) => ended,
    };
    // A process that survives `SIGKILL` has no exit code.
    let mut code = || child.try_wait().ok().flatten().and_then(|status| status.code());
    if fence.is_closed() {
        tree.kill().await;
    } else if why != EndReason::Exited || code() != Some(0) || fence.is_used() {
        tree.end(limits.kill_grace).await;
    }
    Ok(Ended { why, code: code(), errors })
}

async fn serve(gate: Option<&Gate>, fence: &Fence) -> Infallible {
    match gate {
        Some(gate) => gate.serve(fence).await,
        None => std::future::pending().await,
    }
}

/// Kills the agent's process group if this node dies: the run could no longer be stopped, and its
/// task is reassigned. A shell waits for a pipe from this process to close; dropping the guard
/// kills that shell first.
pub(super) fn guard(group: Pid) -> Option<Child> {
    let mut shell = Command::new("/bin/sh");
    shell.arg("-c").arg(format!("read -r _; kill -s TERM -- -{}", group.as_raw_nonzero()));
    shell.env_clear().stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    // Without a guard, the node's next start kills the agent.
    shell.process_group(0).kill_on_drop(true).spawn().ok()
}

/// Writes lines to the agent's standard input while the fence is open, and closes the input after
/// the last one.
async fn feed(
    input: Option<ChildStdin>,
    lines: Option<mpsc::UnboundedReceiver<String>>,
    fence: &Fence,
) {
    let (Some(mut input), Some(mut lines)) = (input, lines) else { return };
    while let Some(line) = lines.recv().await {
        fence.opened().await;
        // The agent has exited, which the listener notices.
        if input.write_all(format!("{line}\n").as_bytes()).await.is_err() {
            return;
        }
    }
}

/// Starts an agent as a session leader, so that neither it nor its tools can prompt for a password
/// on the node's terminal, or be suspended for trying.
fn start(launch: Launch<'_>, reads: bool) -> std::io::Result<Box<dyn ChildWrapper>> {
    let mut command;
    for (name, value) in &launch.environment {
        nexus_rt::secrets::protect_variable(name, value);
    }
    if let Some(place) = launch.place {
        command = Command::from(place.command(launch.run, &launch.folder, &launch.program));
        if matches!(place, Started::Sandbox(_)) {
            command.envs(launch.environment);
        }
    } else {
        command = Command::new(launch.program);
        command.current_dir(launch.folder);
        command.env_clear().envs(launch.environment).env(ENV_RUN, launch.run);
    }
    command.args(launch.arguments);
    // An agent that takes its prompt as an argument may still wait for the end of its input.
    command
        .stdin(if reads { Stdio::piped() } else { Stdio::null() })
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command.kill_on_drop(true);
    let child = CommandWrap::from(command).wrap(ProcessSession).spawn()?;
    // The wrapper would wait for the whole group, and reap behind the runtime's back.
    Ok(child.into_inner())
}
