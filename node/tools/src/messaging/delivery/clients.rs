//! Looks after the programs that run conversations, where their hooks say nothing: after a turn
//! that did not end by itself, and when a program has died.

use std::io::SeekFrom;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nexus_adapter::process;
use nexus_contract::agents::AgentKind;
use nexus_contract::hook::Process;
use nexus_node_core::hook::ParsedHook;
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _};

use super::Delivery;

/// How long a working conversation may be silent before its program's own files are read. Hooks
/// come at every step, but a tool may take long.
const SILENT_MILLIS: u64 = 2 * 1_000;
/// How long reading such a file may take: the user's home may be on another machine.
const READ_LIMIT: Duration = Duration::from_secs(1);
/// How many bytes at its end are read: it may hold the whole conversation.
const TAIL_BYTES: u64 = 64 * 1024;

/// What a hook said about the program that runs a conversation.
#[derive(Debug, Clone, Default)]
pub(super) struct Client {
    process: Option<Process>,
    status: Option<StatusFile>,
    /// When a hook was heard last.
    heard: u64,
}

impl Client {
    /// Notes what an event says.
    pub(super) fn hear(&mut self, event: &ParsedHook, now: u64) {
        self.heard = now;
        if let Some(process) = event.process() {
            self.process = process.parse().ok();
            self.status = event.status_file().map(|path| StatusFile {
                agent: event.agent(),
                session: event.session().to_owned(),
                path: path.into(),
            });
        }
    }
}

/// Where a program says what it is doing.
#[derive(Debug, Clone)]
struct StatusFile {
    agent: AgentKind,
    /// The program's id for the conversation.
    session: String,
    path: PathBuf,
}

impl StatusFile {
    /// Returns whether a turn is going on; `None` if the file does not say.
    async fn is_working(&self) -> Option<bool> {
        let read = tokio::time::timeout(READ_LIMIT, tail(&self.path)).await;
        let contents = read.ok()?.ok()?;
        nexus_vendors::of(self.agent)?.sessions().is_working(&contents, &self.session)
    }
}

/// Reads the end of a file.
async fn tail(path: &Path) -> std::io::Result<Vec<u8>> {
    let mut file = tokio::fs::File::open(path).await?;
    let bytes = file.metadata().await?.len();
    file.seek(SeekFrom::Start(bytes.saturating_sub(TAIL_BYTES))).await?;
    let mut tail = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut tail).await?;
    Ok(tail)
}

impl Delivery {
    /// Notes which conversations have ended a turn, or themselves, without a hook that said so.
    pub(super) async fn look_after_clients(&self) {
        let now = self.clock.boot_millis();
        let clients: Vec<(String, bool, Client)> = {
            let inner = self.lock();
            let all = inner.conversations.iter();
            all.map(|(id, it)| (id.clone(), it.memory.is_working(), it.client.clone())).collect()
        };
        for (id, is_working, client) in clients {
            if client.process.as_ref().and_then(process::is_running) == Some(false) {
                tracing::debug!(id, "the program of a conversation has gone");
                self.remember(&id, |memory| memory.set_working(false));
                self.lock().conversations.remove(&id);
                self.presence.record_gone(&id);
                continue;
            }
            let is_silent = now.saturating_sub(client.heard) >= SILENT_MILLIS;
            let Some(file) = client.status.filter(|_| is_working && is_silent) else { continue };
            if file.is_working().await == Some(false) {
                self.remember(&id, |memory| memory.set_working(false));
                self.wake(&id);
                self.presence.record_status(&id, self.resting(&id));
            }
        }
    }
}
