//! A Compose project for the commands of one workspace on the host.
//!
//! Compose names a project after its folder, so a check could take over the owner's containers, or
//! find those of an earlier check. With a name of its own, it starts with none, and leaves none.
//! A shell removes them, because that has to happen even if the node dies.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use data_encoding::HEXLOWER;
use nexus_rt::boxed;
use ring::digest::{SHA256, digest};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{ChildStdin, ChildStdout, Command};
use tokio::time::{sleep, timeout};

use crate::executor::Executor;
use crate::repos::state_folder;
use crate::runs::environment;

/// The longest wait for a removal, which continues afterwards.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A project whose parts are removed when this is dropped.
#[derive(Debug)]
pub struct ComposeProject {
    guard_input: ChildStdin,
    guard_output: Lines<BufReader<ChildStdout>>,
}

impl ComposeProject {
    /// Gives the host's commands in a workspace an empty project. Other places get none.
    ///
    /// # Errors
    /// If the parts of an earlier command are not removed in time.
    #[boxed]
    pub async fn begin(workspace: &Path, executor: &mut Executor) -> io::Result<Option<Self>> {
        let Executor::Host { path, compose_project, .. } = executor else { return Ok(None) };
        let hash = digest(&SHA256, workspace.as_os_str().as_encoded_bytes());
        let name = format!("nexus-{:.12}", HEXLOWER.encode(hash.as_ref()));
        *compose_project = Some(name.clone());

        let state = state_folder(workspace);
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", include_str!("compose.sh"), "sh", &name]).arg(state.join("compose"));
        shell.env_clear().envs(environment::of_command(std::env::vars_os()));
        shell.envs(path.iter().map(|path| ("PATH", path))).current_dir("/").process_group(0);
        let lock = state.join("compose.lock");
        let started = timeout(REMOVAL_TIMEOUT, Self::start(shell, &lock));
        started.await.map(|project| project.map(Some)).unwrap_or_else(|_elapsed| {
            Err(io::Error::other(format!(
                "the containers of an earlier check are not removed yet: see `docker ps --filter \
                 name={name}`"
            )))
        })
    }

    /// Starts the shell once the earlier one has ended. Its standard error holds the lock.
    async fn start(mut shell: Command, lock: &Path) -> io::Result<Self> {
        let lock = File::create(lock)?;
        loop {
            match lock.try_lock() {
                Ok(()) => break,
                Err(TryLockError::WouldBlock) => sleep(POLL_INTERVAL).await,
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }

        let mut child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(lock).spawn()?;
        let pipes = child.stdin.take().zip(child.stdout.take());
        let (guard_input, output) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
        let mut guard_output = BufReader::new(output).lines();
        guard_output.next_line().await?.ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(Self { guard_input, guard_output })
    }

    /// Removes the project's parts, and returns whether it had any. `has_exited` is false if the
    /// last command was killed.
    #[boxed]
    pub async fn end(self, has_exited: bool) -> bool {
        let Self { mut guard_input, mut guard_output } = self;
        if has_exited {
            // Without this line, the shell only waits longer.
            guard_input.write_all(b"exited\n").await.ok();
        }
        drop(guard_input);
        matches!(timeout(REMOVAL_TIMEOUT, guard_output.next_line()).await, Ok(Ok(Some(_))))
    }
}
