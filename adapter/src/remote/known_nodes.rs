//! The facts about nodes that the hooks, waiters and MCP servers of one token share.
//!
//! Hooks live for milliseconds. Without this file, each would wait for a sleeping node again, and
//! the processes of one agent could end up at different nodes. The file holds no secret, and may be
//! lost at any time.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use data_encoding::HEXLOWER;
use nexus_contract::client_url::{ClientUrl, is_address};
use nexus_rt::{Clock as _, SystemClock};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::dial::Route;

/// The maximum number of learned addresses. Each may get a thread during a failover.
pub(super) const LEARNED_MAX: usize = 32;

/// The contents of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct KnownNodes {
    /// The address to use; `None` for the first route of the URL.
    pub(super) current: Option<String>,
    /// The addresses that a node has listed.
    pub(super) learned: Vec<String>,
    /// The time in which the list is not requested again.
    pub(super) fresh: Period,
    /// The time in which hooks assume that no node is reachable.
    pub(super) outage: Period,
}

/// A span of wall time, in milliseconds since 1970. It has a start, because clocks can be set back.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Period(u64, u64);

impl Period {
    pub(super) fn starting_now(length: Duration) -> Self {
        let now = SystemClock.wall_millis();
        Self(now, now.saturating_add(u64::try_from(length.as_millis()).unwrap_or_default()))
    }

    pub(super) fn is_now(self) -> bool {
        (self.0..self.1).contains(&SystemClock.wall_millis())
    }
}

impl KnownNodes {
    /// Returns all routes, in the order to try them.
    pub(super) fn routes(&self, url: &ClientUrl) -> Vec<Route> {
        // Addresses end up in requests to a proxy, and the file may have been edited.
        let tls = |address: &String| {
            (url.authority.is_some() && is_address(address)).then(|| Route::Tls(address.clone()))
        };
        let current = self.current.iter().filter_map(tls);
        let socket = url.socket.clone().map(Route::Socket);
        let others = url.addresses.iter().chain(self.learned.iter().take(LEARNED_MAX));
        let mut routes = Vec::new();
        for route in current.chain(socket).chain(others.filter_map(tls)) {
            if !routes.contains(&route) {
                routes.push(route);
            }
        }
        routes
    }
}

/// The file, and a copy for a process that cannot write it.
pub(super) struct Cache {
    state: Mutex<State>,
}

struct State {
    file: Option<PathBuf>,
    known: KnownNodes,
}

impl State {
    fn reload(&mut self) {
        let bytes = self.file.as_ref().and_then(|file| std::fs::read(file).ok());
        if let Some(known) = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()) {
            self.known = known;
        }
    }
}

impl Cache {
    pub(super) fn new(folder: Option<&Path>, url: &ClientUrl) -> Self {
        let file = folder.map(|folder| {
            let hash = HEXLOWER.encode(&Sha256::digest(url.expose()));
            folder.join(format!("nodes-{hash:.16}.json"))
        });
        Self { state: Mutex::new(State { file, known: KnownNodes::default() }) }
    }

    pub(super) fn load(&self) -> KnownNodes {
        let mut state = nexus_rt::lock(&self.state);
        state.reload();
        state.known.clone()
    }

    /// Changes the facts. Of two processes that do so at once, the later one wins.
    pub(super) fn update(&self, change: impl FnOnce(&mut KnownNodes)) {
        let mut state = nexus_rt::lock(&self.state);
        state.reload();
        change(&mut state.known);
        if state.file.as_ref().is_some_and(|file| write(file, &state.known).is_err()) {
            state.file = None;
        }
    }
}

/// Replaces the file. Unlike [`nexus_rt::write_atomic`], this allows concurrent writers, and does
/// not wait for the disk.
fn write(file: &Path, known: &KnownNodes) -> std::io::Result<()> {
    std::fs::create_dir_all(file.parent().unwrap_or(file))?;
    let temporary = file.with_extension(HEXLOWER.encode(&nexus_rt::unique_bytes::<8>()));
    let written = std::fs::write(&temporary, serde_json::to_vec(known)?)
        .and_then(|()| std::fs::rename(&temporary, file));
    if written.is_err() {
        std::fs::remove_file(&temporary).ok();
    }
    written
}
