//! The process on the host that starts a sandbox, runs one program, and exits with its code.
//!
//! It works in the instance's folder. When it ends, the kernel kills everything inside.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, mpsc};
use std::thread;

use super::client::Request;
use super::{ARGUMENT, FAILED, exit_code, proxy, serve_each, watch};
use crate::error_line;
use crate::runs::environment::ENV_RUN;
use crate::sandbox::plan::{FAILURE_FILE, HELPER, PLAN_FILE, PROXY_FILE, Plan, SERVER_FILE};

/// The error if the server ends before the program.
const DIED: &str = "the sandbox has died: a command may have killed it, or memory ran out";
/// The lowest exit code that stands for a signal.
const KILLED: u8 = 128;
/// The number of bytes that are kept of the server's errors.
const ERRORS_BYTES_MAX: u64 = 16 * 1024;

pub(super) fn run(folder: &Path, program: &[String]) -> io::Result<u8> {
    supervise(folder, program).inspect_err(|error| {
        // The error is printed too.
        fs::write(FAILURE_FILE, error.to_string()).ok();
    })
}

fn supervise(folder: &Path, program: &[String]) -> io::Result<u8> {
    let plan: Arc<Plan> = Arc::new(serde_json::from_slice(&fs::read(PLAN_FILE)?)?);
    let lock = plan.lock.as_ref().map(File::create).transpose()?;
    lock.as_ref().map_or(Ok(()), File::lock_shared)?;
    let listener = UnixListener::bind(PROXY_FILE)?;
    let rules = Arc::clone(&plan);
    serve_each(move || listener.accept(), move |(client, _)| proxy::serve(client, &rules));
    let mut server = start_server(&plan)?;
    let watched = server.stdout.take().zip(plan.watch_log.clone());
    let recorder = thread::spawn(|| watched.map(|(reports, log)| watch::record(reports, &log)));
    let Some(mounts) = &plan.agent else {
        let request = Request { program: program.into(), folder: folder.into(), variables: vec![] };
        // The command may be the cause, so it fails, and is not retried.
        let ran = request.run(SERVER_FILE);
        let code = ran.or_else(|_| writeln!(io::stdout(), "nexus: {DIED}").map(|()| FAILED));
        // The last reports are in the pipe, which ends with the sandbox.
        server.kill().map(|()| drop(recorder.join())).ok();
        return code;
    };
    let mut agent = bwrap(&plan, mounts);
    agent.args(["--share-net", "--chdir"]).arg(folder);
    let mut agent = agent.args([HELPER, ARGUMENT, "agent"]).args(program).spawn()?;
    let (ended, first) = mpsc::channel();
    let died = ended.clone();
    thread::spawn(move || ended.send(agent.wait().map(exit_code)));
    thread::spawn(move || died.send(Err(wait_for_death(server))));
    first.recv().map_err(io::Error::other)?
}

/// Waits until the server has ended, and returns the reason. It ends with the driver's service,
/// whose errors are its own.
fn wait_for_death(mut server: Child) -> io::Error {
    let mut start = Vec::new();
    if let Some(mut errors) = server.stderr.take() {
        // Without the errors, the reason is only less exact.
        (&mut errors).take(ERRORS_BYTES_MAX).read_to_end(&mut start).ok();
        io::copy(&mut errors, &mut io::sink()).ok();
    }
    let has_exited = server.wait().is_ok_and(|status| exit_code(status) < KILLED);
    match error_line::of(&String::from_utf8_lossy(&start)) {
        line if has_exited && !line.is_empty() => {
            io::Error::other(format!("the agent's server in the sandbox has failed: {line:.300}"))
        }
        _ => io::Error::other(DIED),
    }
}

/// Starts the sandbox of commands, and waits until its server has probed the confinement.
fn start_server(plan: &Plan) -> io::Result<Child> {
    let mut command = bwrap(plan, &plan.commands);
    command.args(["--new-session", "--chdir", "/", HELPER, ARGUMENT, "serve"]);
    let mark = std::env::var_os(ENV_RUN).unwrap_or_default();
    command.env_clear().envs(&plan.variables).env(ENV_RUN, mark);
    command.stdin(OwnedFd::from(UnixListener::bind(SERVER_FILE)?));
    let mut server = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    if server.stdout.as_mut().is_some_and(|ready| ready.read_exact(&mut [0]).is_ok()) {
        return Ok(server);
    }
    let errors = server.wait_with_output()?.stderr;
    Err(io::Error::other(format!(
        "the sandbox cannot start ({}): run `nexus doctor` on this machine",
        String::from_utf8_lossy(&errors).trim()
    )))
}

fn bwrap(plan: &Plan, mounts: &[String]) -> Command {
    let mut command = Command::new(&plan.bwrap);
    command.args(["--unshare-all", "--unshare-user", "--die-with-parent", "--cap-drop", "ALL"]);
    command.args(mounts);
    command
}
