//! Pauses a running node, so that a command such as `nexus recover` can change its data folder.
//!
//! The command locks a file, and restarts the node, which waits for that lock before it opens
//! anything. So the node keeps its process id, its flags and its supervisor, and it returns however
//! the command ends.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use nexus_contract::http::Done;
use nexus_contract::upgrade::PATH_RESTART;
use nexus_node_config::Folder;
use nexus_rt::boxed;
use serde_json::json;
use tokio::time::Instant;

use crate::{Failure, LocalArgs, restart};

/// The file in the data folder. The node writes to it once it waits.
const FILE: &str = "pause";
/// The time in which a node stops. Running calls end within ten seconds.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Keeps a node from starting again.
#[derive(Debug)]
pub struct Pause {
    file: File,
    path: PathBuf,
    local: LocalArgs,
}

impl Pause {
    /// Stops the node of a folder, until the pause ends or is dropped.
    ///
    /// # Errors
    /// If the node does not answer or wait, or another command has paused it.
    #[boxed]
    pub async fn begin(folder: &Folder) -> Result<Self, Failure> {
        let path = folder.path().join(FILE);
        let failed = || format!("cannot write {}", path.display());
        let file = OpenOptions::new().append(true).create(true).open(&path).with_context(failed)?;
        file.try_lock().context("another command is changing this data folder: try again")?;
        file.set_len(0).with_context(failed)?;
        let pause = Self { file, path, local: LocalArgs::of(folder) };
        let started_at = || folder.read_endpoint().map(|endpoint| endpoint.started_at);
        let before = started_at();
        let since = Instant::now();
        let _asked: Done =
            pause.local.node()?.of_any_version().post(PATH_RESTART, &json!({})).await?;
        while pause.file.metadata().is_ok_and(|written| written.len() == 0) {
            // An older binary does not wait.
            let has_restarted = started_at().is_some_and(|at| Some(at) != before);
            if has_restarted || since.elapsed() >= STOP_TIMEOUT {
                let text = "the node did not release its data folder, so nothing was done: run \
                            `nexus down`, and try again";
                return Err(anyhow!(text).into());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(pause)
    }

    /// Returns another handle on the lock. The node waits until that is closed too.
    ///
    /// # Errors
    /// If this process has too many open files.
    pub fn share(&self) -> Result<File, Failure> {
        Ok(self.file.try_clone().with_context(|| format!("cannot open {}", self.path.display()))?)
    }

    /// Lets the node start, and waits until it serves. The folder must be unlocked.
    ///
    /// # Errors
    /// If the node does not start.
    #[boxed]
    pub async fn end(self) -> Result<(), Failure> {
        let local = self.local.clone();
        let before = local.folder()?.read_endpoint();
        drop(self);
        restart::await_start(&local, before.map(|endpoint| endpoint.started_at)).await?;
        Ok(())
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        // It may have moved with the old data, and an unlocked file has no effect.
        std::fs::remove_file(&self.path).ok();
    }
}

/// Waits while a command has paused the node of a folder.
#[boxed]
pub async fn wait(folder: &Folder) {
    let Ok(mut file) = OpenOptions::new().append(true).open(folder.path().join(FILE)) else {
        return;
    };
    let is_paused = |file: &File| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock));
    if !is_paused(&file) || writeln!(file, "{}", std::process::id()).is_err() {
        return;
    }
    while is_paused(&file) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
