//! `nexus up`: runs the node until it stops.

pub(super) mod join;
mod join_file;
pub(super) mod join_process;

use std::ffi::OsString;
use std::pin::pin;
use std::process::Command;

use nexus_node_cli::out::Out;
use nexus_node_cli::{Exit, Failure, detach, pause};
use nexus_node_config::{Config, Flags, Folder, Holder, predecessor};
use nexus_rt::console;
use tokio_util::sync::CancellationToken;

use crate::app::{App, Running, Signals, StopReason, exit_immediately, unfinished_join};
use crate::telemetry::LogFormat;

const AFTER_HELP: &str = "\
Prints one line to standard output when the node is ready:
  nexus ready http=http://127.0.0.1:5688 node=NAME cluster=ID

Logs go to standard error. Ctrl-C, SIGTERM or closing the terminal stops the node. It first finishes
running calls and hands its role in the cluster to another machine, which takes up to about 15
seconds. A second signal stops it immediately. With --detach, it keeps running after the terminal
closes.

Stopping the node during --join cancels the join. The data folder stays unchanged, unless the
cluster has already received the join request.

Examples:
  nexus up                                      start this machine's node
  nexus up --detach                             start it in the background
  nexus up --join CODE                          join a cluster with a code from `nexus invite`
  nexus up --join CODE --seed 192.168.1.5:5689  the same, on a LAN without multicast
  nexus up --data /tmp/a --http 127.0.0.1:0 --cluster 127.0.0.1:0   a second node, for testing";

/// Arguments of `nexus up`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct UpArgs {
    /// Data folder [default on Linux: ~/.local/share/n2n-nexus]
    #[arg(long, value_name = "DIR", env = "NEXUS_ROOT")]
    data: Option<std::path::PathBuf>,
    #[command(flatten)]
    flags: Flags,
    /// Without --join, take the invite code from this file. A machine that is in no cluster waits
    /// for the file, and creates a cluster only if the file says `new`
    #[arg(long, value_name = "FILE", env = "NEXUS_JOIN_FILE", conflicts_with = "new")]
    join_file: Option<std::path::PathBuf>,
    /// Run the node in the background
    #[arg(long)]
    detach: bool,
    /// Format of log lines (`NEXUS_LOG` sets the log level)
    #[arg(long = "log-format", value_name = "FORMAT")]
    #[arg(value_enum, default_value_t = LogFormat::Text)]
    pub(crate) log: LogFormat,
}

impl UpArgs {
    /// Returns the running node for which this command only joins, if there is one.
    pub(crate) fn rejoining_node(&self) -> Option<Holder> {
        if !self.flags.discard {
            return None;
        }
        let folder = Folder::find(self.data.as_deref()).ok()?;
        folder.holder().filter(|holder| holder.http.is_some())
    }
}

/// Runs the node.
pub(crate) async fn run(args: UpArgs, out: &mut Out) -> Result<Exit, Failure> {
    let folder = Folder::find(args.data.as_deref())?;
    if let Some(holder) = args.rejoining_node() {
        let join = join_process::Join { folder, flags: args.flags, is_attended: false };
        return join::for_running_node(join, &holder, out).await;
    }
    if args.detach {
        return detach::run(&folder, out).await;
    }
    nexus_rt::secrets::Store::of(folder.path()).activate();
    // Caches the binary's path before an upgrade can replace the file.
    nexus_rt::platform::installed_executable().map_err(anyhow::Error::new)?;
    let mut signals = Signals::listen();
    tokio::select! {
        () = pause::wait(&folder) => {}
        () = signals.next() => return Ok(Exit::Done),
    }
    undo_unfinished_join(&folder, out)?;
    let mut flags = args.flags;
    if let Some(file) = args.join_file
        && flags.join.is_none()
    {
        tokio::select! {
            applied = join_file::apply(&file, &folder, &mut flags, out) => applied?,
            () = signals.next() => return Ok(Exit::Done),
        }
    }
    let config = load(folder, flags)?;
    nexus_node_cli::log_file::attach(&config.folder, out);
    let old_data = predecessor::home_warning(config.folder.path());
    for warning in config.warnings.iter().chain(&old_data) {
        out.warning(warning);
    }
    let stop = CancellationToken::new();
    let running = match start(config, &stop, &mut signals, out).await? {
        Ok(running) => running,
        Err(exit) => return Ok(exit),
    };
    // `nexus logs` tells by this line that its file belongs to the running node.
    tracing::info!(version = env!("CARGO_PKG_VERSION"), "started");
    running.finish_join(out).await;
    // Scripts take this line to mean that the node keeps running.
    if !stop.is_cancelled() {
        out.line(&running.ready_line());
    }
    match running.wait(&mut signals).await {
        StopReason::Requested => Ok(Exit::Done),
        StopReason::Restart => Err(restart()?.into()),
        StopReason::Fatal(message) => {
            out.error(&message);
            Ok(Exit::Failed)
        }
    }
}

/// Restores the data that a killed join has moved aside.
fn undo_unfinished_join(folder: &Folder, out: &mut Out) -> Result<(), Failure> {
    if folder.holder().is_none() && unfinished_join::undo(folder)? {
        out.note("A join was not finished. Restored the old cluster's data.");
    }
    Ok(())
}

fn load(folder: Folder, flags: Flags) -> Result<Config, Failure> {
    Config::load(folder, flags).map_err(|error| {
        if error.is_usage() {
            Failure::Usage(nexus_rt::error_chain(&error))
        } else {
            anyhow::Error::new(error).into()
        }
    })
}

/// Starts the node, or reports why it cannot start. A signal cancels `stop`.
async fn start(
    config: Config,
    stop: &CancellationToken,
    signals: &mut Signals,
    out: &mut Out,
) -> Result<Result<Running, Exit>, Failure> {
    if let Err(error) = nexus_rt::platform::raise_open_file_limit() {
        tracing::warn!("cannot raise the limit of open files: {error}");
    }

    let built = {
        let mut build = pin!(App::build(config, out, stop.clone()));
        tokio::select! {
            built = &mut build => built,
            () = signals.next() => {
                stop.cancel();
                tracing::info!("stopping once the node has started; a second signal stops at once");
                tokio::select! {
                    built = &mut build => built,
                    () = signals.next() => exit_immediately(),
                }
            }
        }
    };
    match built {
        Ok(app) => Ok(Ok(app.spawn().map_err(anyhow::Error::new)?)),
        Err(error) => {
            let hint = error.hint();
            let is_usage = error.is_usage();
            out.error(&nexus_rt::error_chain(&error));
            if let Some(hint) = hint {
                out.hint(&hint);
            }
            Ok(Err(if is_usage { Exit::Usage } else { Exit::Failed }))
        }
    }
}

/// Replaces this process with the installed binary, keeping the process id for supervisors such as
/// systemd. Returns only on failure.
fn restart() -> Result<anyhow::Error, Failure> {
    let program = nexus_rt::platform::installed_executable().map_err(anyhow::Error::new)?;
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    let mut command = Command::new(program);
    command.args(without_first_start_flags(arguments));
    console::stdout().finish();
    console::stderr().finish();
    let error = std::os::unix::process::CommandExt::exec(&mut command);
    let text = format!("cannot start {}", program.display());
    Ok(anyhow::Error::new(error).context(text))
}

/// Removes `--join` and the other flags that a restart must not repeat.
fn without_first_start_flags(arguments: Vec<OsString>) -> Vec<OsString> {
    let mut kept = Vec::new();
    let mut arguments = arguments.into_iter();
    while let Some(argument) = arguments.next() {
        let text = argument.to_string_lossy();
        if text == "--join" {
            arguments.next();
        } else if !text.starts_with("--join=")
            && !["--discard", "--mine", "--moved", "--new"].contains(&&*text)
        {
            kept.push(argument);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_does_not_join_again() {
        let words = |text: &str| text.split(' ').map(OsString::from).collect::<Vec<_>>();
        for (before, after) in [
            ("up --join CODE --seed 10.0.0.1:5689 --discard", "up --seed 10.0.0.1:5689"),
            ("up --join=CODE --mine --data /new --new", "up --data /new"),
            ("up --name joined", "up --name joined"),
        ] {
            assert_eq!(without_first_start_flags(words(before)), words(after));
        }
    }
}
