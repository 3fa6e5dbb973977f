//! Detects changes that no hook reports: an interrupted turn, or a client that has died.

use std::io::SeekFrom;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nexus_adapter::process;
use nexus_contract::CallerId as _;
use nexus_contract::agents::AgentKind;
use nexus_contract::hook::Process;
use nexus_domain::command::Status;
use nexus_domain::conversations::caller_row;
use nexus_node_core::hook::ParsedHook;
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _};

use super::Delivery;

/// The silence after which a working conversation's status file is read. Hooks run at every step,
/// but a tool may take long.
const STATUS_CHECK_MILLIS: u64 = 2 * 1_000;
/// The silence after which a turn may have been interrupted, so that no hook delivers its news.
const HOOK_GAP_MILLIS: u64 = 60 * 1_000;
/// The timeout for reading a status file. The home folder may be on a network file system.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// The number of bytes to read from the end. The file may hold the whole session.
const TAIL_BYTES: u64 = 64 * 1024;

/// The client process of a conversation, as reported by hooks.
#[derive(Debug, Clone, Default)]
pub(super) struct Client {
    process: Option<Process>,
    status: Option<StatusFile>,
    /// The time of the last hook event.
    last_event_at: u64,
}

impl Client {
    /// Records the process and the status file from an event.
    pub(super) fn record_event(&mut self, event: &ParsedHook, now: u64) {
        self.last_event_at = now;
        if let Some(process) = event.process() {
            let process: Option<Process> = process.parse().ok();
            // Tool events name the process but not the file, so keep the file of the same process.
            let known = if self.process == process { self.status.take() } else { None };
            let named = event.status_file().map(|path| StatusFile {
                agent: event.agent(),
                session: event.session().to_owned(),
                path: path.into(),
            });
            self.process = process;
            self.status = named.or(known);
        }
    }
}

/// The file in which a client records its status.
#[derive(Debug, Clone)]
struct StatusFile {
    agent: AgentKind,
    /// The client's own session id.
    session: String,
    path: PathBuf,
}

impl StatusFile {
    /// Returns whether a turn is in progress; `None` if the file does not say.
    async fn is_working(&self) -> Option<bool> {
        let read = tokio::time::timeout(READ_TIMEOUT, tail(&self.path)).await;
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
    /// Returns whether a conversation's last hook event is so recent that another is likely to
    /// follow.
    pub(super) fn expects_hook(&self, id: &str, now: u64) -> bool {
        let last = self.lock().conversations.get(id).map(|it| it.client.last_event_at);
        last.is_some_and(|at| now.saturating_sub(at) < HOOK_GAP_MILLIS)
    }

    /// Keeps an instance online for as long as its `nexus mcp` process runs.
    pub(crate) fn watch_process(&self, id: &str, process: &str) {
        self.with_state(id, |_| ());
        if let Some(known) = self.lock().conversations.get_mut(id) {
            known.client.process = process.parse().ok();
        }
    }

    /// Returns whether a conversation's client process is known.
    pub(super) fn knows_process(&self, id: &str) -> bool {
        self.lock().conversations.get(id).is_some_and(|known| known.client.process.is_some())
    }

    /// Returns the conversations whose client process is known, each with that process.
    pub(super) fn client_processes(&self) -> Vec<(String, Process)> {
        let inner = self.lock();
        let all = inner.conversations.iter();
        all.filter_map(|(id, it)| Some((id.clone(), it.client.process.clone()?))).collect()
    }

    /// Watches the clients from before this node's restart. One that has exited meanwhile would
    /// otherwise stay listed, and keep its name from its successor.
    pub(super) fn restore_clients(&self) {
        for (id, process) in self.presence.client_processes() {
            let row = self.cluster.read_local(|view| caller_row(view, &id)).ok().flatten();
            let is_online_here = row.is_some_and(|row| {
                row.home == self.cluster.node() && row.status != Status::Offline
            });
            if is_online_here {
                let mut inner = self.lock();
                inner.conversations.entry(id).or_default().client.process.get_or_insert(process);
            }
        }
    }

    /// Records ended turns and exited clients that no hook reported.
    pub(super) async fn check_clients(&self) {
        let now = self.clock.boot_millis();
        let clients: Vec<(String, bool, Client)> = {
            let inner = self.lock();
            let all = inner.conversations.iter();
            all.map(|(id, it)| (id.clone(), it.state.is_working(), it.client.clone())).collect()
        };

        for (id, is_working, client) in clients {
            let is_running = client.process.as_ref().and_then(process::is_running);
            // An instance may start another process at any time, so only silence ends it.
            if !id.caller_kind().is_conversation() {
                match is_running {
                    Some(true) => self.presence.keep_online(&id),
                    Some(false) => self.with_conversation(&id, |known| {
                        known.client.process.take_if(|it| Some(&*it) == client.process.as_ref());
                    }),
                    None => {}
                }
                continue;
            }
            if is_running == Some(false) {
                tracing::debug!(id, "a conversation's client has exited");
                if self.presence.is_watched(&id) {
                    self.note_exit(&id);
                }
                self.with_state(&id, |state| state.set_working(false));
                self.lock().conversations.remove(&id);
                self.presence.record_gone(&id);
                continue;
            }

            let is_silent = now.saturating_sub(client.last_event_at) >= STATUS_CHECK_MILLIS;
            let Some(file) = client.status else { continue };
            if !is_working || !is_silent {
                continue;
            }
            if file.is_working().await == Some(false) {
                self.abort_turn(&id);
                self.wake(&id);
                self.presence.record_status(&id, self.idle_status(&id));
            }
        }
    }
}
