//! The child process that joins a cluster for `nexus join`.
//!
//! A join runs a whole node. Only the end of a process certainly closes its databases and frees the
//! data folder, which the lasting node needs next.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use nexus_node_cli::out::Out;
use nexus_node_cli::{Exit, Failure};
use nexus_node_config::{Config, Flags, Folder};
use nexus_raft::Folder as FolderState;
use nexus_rt::Jobs;
use tokio_util::sync::CancellationToken;

use crate::app::{Signals, StopReason, unfinished_join};

const PARENT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Arguments of the hidden command `nexus join-process`.
#[derive(Debug, clap::Args)]
pub(crate) struct JoinProcessArgs {
    /// Data folder
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Process id of `nexus join`, whose end cancels the join
    #[arg(long, value_name = "ID")]
    parent: u32,
    /// Leave a cluster of one machine without --discard, and give up if no machine answers
    #[arg(long)]
    attended: bool,
    #[command(flatten)]
    flags: Flags,
}

/// A join, as its parent process describes it.
#[derive(Debug)]
pub(super) struct Join {
    pub(super) folder: Folder,
    pub(super) flags: Flags,
    /// True if a person waits for it.
    pub(super) is_attended: bool,
}

impl Join {
    /// Runs the child process to its end. `pause` is a lock that it holds as its standard input, so
    /// that a paused node keeps waiting even if this process is killed.
    pub(super) async fn run(&self, pause: Stdio, out: &mut Out) -> Result<Exit, Failure> {
        let before = nexus_raft::inspect(self.folder.path()).ok();
        let mut signals = Signals::listen();
        let program = nexus_rt::platform::own_command().context("cannot find the nexus binary")?;
        let mut command = Command::new(program);
        command.args(self.arguments()).stdin(pause).env_remove("NEXUS_SEEDS");
        // Other users can read a command line.
        command.envs(self.flags.join.as_ref().map(|code| ("NEXUS_JOIN", code)));
        // Otherwise it would get Ctrl-C twice: from the terminal, and from this process.
        command.process_group(0);
        let mut child = command.spawn().context("cannot start the join")?;
        drop(command);

        let id = child.id();
        let jobs = Jobs::new();
        let ending = jobs.blocking("join process", move || child.wait());
        tokio::pin!(ending);
        let status = loop {
            tokio::select! {
                status = &mut ending => break status,
                () = signals.next() => nexus_rt::platform::terminate_process(id),
            }
        };
        let status = status.map_err(anyhow::Error::new)?.context("cannot wait for the join")?;

        // The folder knows the outcome, however the process has ended.
        let after = nexus_raft::inspect(self.folder.path()).ok();
        let has_joined = matches!(after, Some(FolderState::Member { .. })) && after != before;
        if status.success() || has_joined {
            return Ok(Exit::Done);
        }
        if status.code().is_none() {
            out.error("the join was interrupted: run the same command again");
        }
        super::undo_unfinished_join(&self.folder, out)?;
        Ok(if status.code() == Some(2) { Exit::Usage } else { Exit::Failed })
    }

    fn arguments(&self) -> Vec<OsString> {
        let flags = &self.flags;
        let mut words = vec![format!("--parent={}", std::process::id())];
        words.extend(flags.name.iter().map(|name| format!("--name={name}")));
        words.extend(flags.http.map(|address| format!("--http={address}")));
        words.extend(flags.cluster.map(|address| format!("--cluster={address}")));
        words.extend(flags.seeds.iter().map(|seed| format!("--seed={seed}")));
        let switches = [
            ("--attended", self.is_attended),
            ("--no-mdns", flags.no_mdns),
            ("--discard", flags.discard),
            ("--mine", flags.mine),
        ];
        words.extend(switches.into_iter().filter(|it| it.1).map(|it| it.0.to_owned()));

        let mut all = vec!["join-process".into(), "--data".into(), self.folder.path().into()];
        all.extend(words.into_iter().map(OsString::from));
        all
    }
}

/// Cancels the join once its parent was killed, because nobody would see the outcome.
async fn stop_when_orphaned(parent: u32) {
    while std::os::unix::process::parent_id() == parent {
        tokio::time::sleep(PARENT_POLL_INTERVAL).await;
    }
    nexus_rt::platform::terminate_process(std::process::id());
}

/// Runs a node until it has joined. It keeps its name.
pub(crate) async fn run(args: JoinProcessArgs, out: &mut Out) -> Result<Exit, Failure> {
    let folder = Folder::find(Some(&args.data))?;
    let mut signals = Signals::listen();
    let jobs = Jobs::new();
    jobs.spawn("parent watch", stop_when_orphaned(args.parent));
    if folder.holder().is_none() {
        unfinished_join::undo(&folder)?;
    }
    let mut config = Config { is_attended: args.attended, ..super::load(folder, args.flags)? };
    if !config.name_given
        && let Ok(summary) = nexus_raft::summarize_folder(config.folder.path()).await
    {
        config.name = summary.name;
    }
    nexus_rt::secrets::Store::of(config.folder.path()).activate();

    let stop = CancellationToken::new();
    let running = match super::start(config, &stop, &mut signals, out).await? {
        Ok(running) => running,
        Err(exit) => return Ok(exit),
    };
    running.finish_join(out).await;
    stop.cancel();
    if let StopReason::Fatal(message) = running.wait(&mut signals).await {
        out.warning(&message);
    }
    Ok(Exit::Done)
}
