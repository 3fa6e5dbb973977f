//! The processes that make up a sandbox. They use threads, so that they start without a runtime.
//!
//! The `supervisor` runs on the host, with the `proxy`. The `server` starts `services` and commands
//! inside, and its `client` hands it a command and three standard streams. Both sides `watch` for
//! what commands miss. `ports` finds the server of a preview.

mod client;
mod ports;
mod proxy;
mod server;
mod services;
mod supervisor;
mod watch;

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::Path;
use std::process::{Command, ExitCode, ExitStatus};
use std::sync::Arc;
use std::thread;

use nexus_vendors::driver::task_sandbox::ENTER;
use rustix::net::{Shutdown, shutdown};

use super::plan::{INSIDE, Inside};
use super::user_folder::Pin;

/// The first argument with which `nexus` and `nexus-hook` run [`main`].
pub const ARGUMENT: &str = "__sandbox";
/// The exit code of a helper that has failed.
const FAILED: u8 = 125;
/// The exit code of a program that cannot be started, as in a shell.
const NOT_FOUND: u8 = 127;
/// The maximum number of connections that one listener serves at a time. Further ones are closed.
const CONNECTIONS_MAX: usize = 480;
/// The version that the helpers must have.
pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Runs the helper that the process's second argument names. `run_hook` is `nexus hook`.
pub fn main(run_hook: fn(Vec<OsString>) -> ExitCode) -> ExitCode {
    let words = std::env::args_os().skip(2).map(|word| word.to_string_lossy().into_owned());
    let words: Vec<String> = words.collect();
    let result = match words.split_first().map(|(role, rest)| (role.as_str(), rest)) {
        Some(("supervise", [folder, program @ ..])) => supervisor::run(Path::new(folder), program),
        Some(("serve", [])) => server::run(),
        Some(("agent", [program, arguments @ ..])) => {
            read_confined().and_then(|_| Err(Command::new(program).args(arguments).exec()))
        }
        Some(("enter", program)) => client::enter(program),
        // The hooks of nexus need the node, and so stay with the agent.
        Some((ENTER, [line])) => match client::hook_arguments(line) {
            Some(arguments) => return run_hook(arguments.into_iter().map(Into::into).collect()),
            None => client::enter(&["bash", "-c", line].map(str::to_owned)),
        },
        Some(("has-version", [version])) => Ok(u8::from(version != VERSION)),
        _ => Err(io::Error::other("only a node starts this command")),
    };
    ExitCode::from(result.unwrap_or_else(|error| {
        // A failure to print cannot be reported.
        writeln!(io::stderr(), "nexus: {error}").ok();
        FAILED
    }))
}

/// Reads the instructions inside a sandbox, and checks that the host's files are out of reach.
fn read_confined() -> io::Result<Inside> {
    let inside: Inside = serde_json::from_slice(&std::fs::read(INSIDE)?)?;
    let flags = rustix::fs::statvfs("/etc")?.f_flag;
    if inside.canary.exists() || !flags.contains(rustix::fs::StatVfsMountFlags::RDONLY) {
        return Err(io::Error::other("bubblewrap has not hidden the host's files"));
    }
    inside.pins.iter().try_for_each(Pin::check)?;
    Ok(inside)
}

/// Returns an exit code as a shell reports it.
fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| Some(128 + status.signal()?));
    code.and_then(|code| code.try_into().ok()).unwrap_or(FAILED)
}

/// Handles each connection on a thread of its own, until the process ends.
fn serve_each<T: Send + 'static>(
    accept: impl Fn() -> io::Result<T> + Send + 'static,
    handle: impl Fn(T) -> io::Result<()> + Send + Sync + 'static,
) {
    let handle = Arc::new(handle);
    thread::spawn(move || {
        loop {
            let Ok(connection) = accept() else {
                pause();
                continue;
            };
            if Arc::strong_count(&handle) <= CONNECTIONS_MAX {
                let handle = Arc::clone(&handle);
                // The client notices a connection that ends early.
                thread::Builder::new().spawn(move || handle(connection).ok()).ok();
            }
        }
    });
}

#[expect(clippy::disallowed_methods, reason = "a helper has no runtime")]
fn pause() {
    thread::sleep(std::time::Duration::from_millis(10));
}

/// Copies between two sockets until both directions have ended.
fn join(one: impl Into<OwnedFd>, other: impl Into<OwnedFd>) {
    let one = File::from(one.into());
    let other = File::from(other.into());
    let copy = |mut from: &File, mut to: &File| {
        let mut buffer = vec![0; 64 * 1024];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            if to.write_all(buffer.split_at(length).0).is_err() {
                break;
            }
        }
        // The other end may be gone.
        shutdown(to, Shutdown::Write).ok();
    };
    thread::scope(|scope| {
        scope.spawn(|| copy(&one, &other));
        copy(&other, &one);
    });
}
