//! Serves the nexus binary to invited machines that do not have it. One pasted command downloads
//! it, verifies it against the hash in the command, and joins.
//!
//! Binaries for other platforms come from `ops/package` archives in `programs/` of the data folder.
//!
//! The server listens on the LAN, on the cluster's port number, only while a single-use invite is
//! open. The binaries and scripts that it serves are not secret: the invite code is only in the
//! command.

mod catalog;
mod pasted;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_LENGTH;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use catalog::Catalog;
use data_encoding::HEXLOWER;
use futures::stream;
use nexus_contract::http::NewInvite;
use nexus_node_admin::binaries::Packed;
use nexus_node_admin::invites;
use nexus_node_config::VERSION;
use nexus_node_format::join_names;
use nexus_raft::Cluster;
use nexus_rt::{Jobs, boxed};
use sha2::{Digest as _, Sha256};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::socket::HttpListener;

/// The script that the joining machine runs.
const SCRIPT: &str = include_str!("../../handout/join.sh");
/// The folder with archives for other platforms.
const ARCHIVE_FOLDER: &str = "programs";
/// The interval between checks for an open invite.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum number of scripts to keep: one for each set of addresses that this machine had.
const SCRIPTS_MAX: usize = 16;
/// The maximum number of concurrent downloads.
const DOWNLOADS_MAX: usize = 4;
/// The size of one part of a download.
const PART_BYTES: usize = 64 * 1_024;

/// Serves the binary while an invite is open.
#[derive(Debug)]
pub struct BootstrapServer {
    binaries: PathBuf,
    cluster: Cluster,
    jobs: Jobs,
    open: Arc<tokio::sync::Mutex<Option<Arc<ServerState>>>>,
}

/// The state of the running server.
#[derive(Debug)]
struct ServerState {
    port: u16,
    catalog: Mutex<Arc<Catalog>>,
    /// The scripts, by a prefix of their hash.
    scripts: Mutex<BTreeMap<String, String>>,
    downloads: Arc<Semaphore>,
    jobs: Jobs,
}

impl ServerState {
    fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&nexus_rt::lock(&self.catalog))
    }
}

impl BootstrapServer {
    /// Creates the server, which does not listen yet.
    pub fn new(data: &std::path::Path, cluster: Cluster, jobs: Jobs) -> Self {
        Self { binaries: data.join(ARCHIVE_FOLDER), cluster, jobs, open: Arc::default() }
    }

    /// Starts the server, and returns the invite with the command that downloads the binary and
    /// joins. Returns `None` on failure, in which case the invite still works.
    #[boxed]
    pub async fn with_download(&self, node: &str, invite: &NewInvite) -> Option<NewInvite> {
        let addresses = invite.addresses.iter().filter_map(|address| address.parse().ok());
        let mut addresses: Vec<SocketAddr> = addresses.collect();
        addresses.sort_by_key(SocketAddr::is_ipv6);
        let preferred = *addresses.first()?;
        let open = match self.open().await {
            Ok(open) => open,
            Err(error) => {
                tracing::warn!(%error, "cannot start the bootstrap server");
                return None;
            }
        };
        let seeds: Vec<String> = addresses.iter().map(|at| format!("--seed {at}")).collect();
        let catalog = open.catalog();
        let script = script(node, &seeds.join(" "), &catalog);
        let hash = HEXLOWER.encode(&Sha256::digest(&script));
        let name: String = hash.chars().take(8).collect();
        let mut scripts = nexus_rt::lock(&open.scripts);
        if scripts.len() >= SCRIPTS_MAX {
            scripts.pop_first();
        }
        scripts.insert(name.clone(), script);
        let arguments = format!("{}{}", invite.code, if invite.mine { " --mine" } else { "" });
        let ports = [(preferred.port(), "udp"), (open.port, "tcp")];
        let sources =
            Vec::from_iter(addresses.iter().map(|it| SocketAddr::new(it.ip(), open.port)));
        let firewall = if nexus_rt::platform::HAS_NETWORK_PERMISSIONS {
            pasted::Firewall::Permissions
        } else {
            pasted::Firewall::Ports(&ports)
        };
        let line = Some(pasted::command(node, &sources, (&name, &hash), firewall, &arguments));
        let platforms = catalog.binaries.keys().cloned().collect();
        let mut warnings = Vec::from_iter(catalog.damaged.values().cloned());
        warnings.extend(pasted::firewall_warning("/".as_ref(), firewall));
        Some(NewInvite { line, platforms, warnings, ..invite.clone() })
    }

    /// Returns the running server, starting it if needed. Picks up new archives.
    async fn open(&self) -> io::Result<Arc<ServerState>> {
        let mut slot = self.open.lock().await;
        let folder = self.binaries.clone();
        let known = slot.as_ref().map(|open| open.catalog());
        let packing = self.jobs.blocking("pack program", move || Catalog::load(&folder, known));
        let catalog = packing.await.map_err(io::Error::other)??;
        if let Some(open) = &*slot {
            *nexus_rt::lock(&open.catalog) = catalog;
            return Ok(Arc::clone(open));
        }
        let mut address = self.cluster.address();
        let listener = match TcpListener::bind(address).await {
            Ok(listener) => listener,
            Err(_taken) => {
                address.set_port(0);
                TcpListener::bind(address).await?
            }
        };
        let open = Arc::new(ServerState {
            port: listener.local_addr()?.port(),
            catalog: Mutex::new(catalog),
            scripts: Mutex::default(),
            downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
            jobs: self.jobs.clone(),
        });
        *slot = Some(Arc::clone(&open));
        drop(slot);
        self.serve(listener, Arc::clone(&open));
        Ok(open)
    }

    /// Serves until no invite is open any more.
    fn serve(&self, listener: TcpListener, open: Arc<ServerState>) {
        let routes = Router::new()
            .route("/program/{hash}", get(send_binary))
            .route("/{name}", get(send_script))
            .with_state(open);
        let ends = CancellationToken::new();
        let slot = Arc::clone(&self.open);
        let cluster = self.cluster.clone();
        let ended = ends.clone();
        let token = self.jobs.token();
        self.jobs.spawn("bootstrap server", async move {
            let closes = async move { ended.cancelled().await };
            let served = axum::serve(HttpListener::new(listener), routes);
            if let Err(error) = served.with_graceful_shutdown(closes).await {
                tracing::warn!(%error, "the bootstrap server failed");
            }
        });
        self.jobs.spawn("stop bootstrap server", async move {
            let over = async {
                loop {
                    tokio::time::sleep(POLL_INTERVAL).await;
                    let mut slot = slot.lock().await;
                    if !invites::any_open(&cluster) {
                        *slot = None;
                        return;
                    }
                }
            };
            token.run_until_cancelled(over).await;
            ends.cancel();
        });
    }
}

/// Returns the script that the pasted command runs.
fn script(node: &str, seeds: &str, catalog: &Catalog) -> String {
    let cases = catalog.binaries.iter().map(|(system, binary)| {
        let Packed { hash, glibc, .. } = &*binary.packed;
        format!("  \"{system}\") hash=\"{hash}\" glibc=\"{glibc}\" ;;")
    });
    let damaged = catalog.damaged.keys().map(|system| format!("  \"{system}\") damaged ;;"));
    let cases: Vec<String> = cases.chain(damaged).collect();
    let systems: Vec<&str> = catalog.binaries.keys().map(String::as_str).collect();
    SCRIPT
        .replace("@VERSION@", VERSION)
        .replace("@NODE@", node)
        .replace("@SEEDS@", seeds)
        .replace("@PROGRAMS@", &cases.join("\n"))
        .replace("@SYSTEMS@", &join_names(&systems, "and"))
}

/// `GET /{name}`: a script.
async fn send_script(State(open): State<Arc<ServerState>>, Path(name): Path<String>) -> Response {
    let found = nexus_rt::lock(&open.scripts).get(&name).cloned();
    found.map_or_else(|| StatusCode::NOT_FOUND.into_response(), |script| script.into_response())
}

/// `GET /program/{hash}`: the archive of a binary.
async fn send_binary(State(open): State<Arc<ServerState>>, Path(hash): Path<String>) -> Response {
    let catalog = open.catalog();
    let Some(binary) = catalog.binaries.values().find(|binary| binary.packed.hash == hash) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    // A 20 MB download takes a second or two.
    let Ok(permit) = Arc::clone(&open.downloads).acquire_owned().await else {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    };
    let compress = || async {
        let packed = Arc::clone(&binary.packed);
        let packing = open.jobs.blocking("compress program", move || packed.compress());
        packing.await.map_err(io::Error::other)?.map(Bytes::from)
    };
    match binary.compressed.get_or_try_init(compress).await {
        Ok(binary) => {
            // The permit is held until the last part is sent.
            let parts = stream::unfold((binary.clone(), permit), |(mut rest, permit)| async move {
                let part = rest.split_to(rest.len().min(PART_BYTES));
                (!part.is_empty()).then_some((Ok::<_, Infallible>(part), (rest, permit)))
            });
            ([(CONTENT_LENGTH, binary.len())], Body::from_stream(parts)).into_response()
        }
        Err(error) => {
            tracing::warn!(%error, "cannot compress the binary");
            StatusCode::INTERNAL_SERVER_ERROR.into_response()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packed(content: &[u8]) -> Packed {
        let folder = tempfile::tempdir().unwrap();
        let binary = folder.path().join("nexus");
        std::fs::write(&binary, content).unwrap();
        nexus_node_admin::binaries::pack(&binary).unwrap()
    }

    #[test]
    fn script_has_no_unfilled_placeholders() {
        let mut catalog = Catalog::default();
        let binary = packed(b"\x7fELF GLIBC_2.28");
        let case = format!("\"Linux riscv64\") hash=\"{}\" glibc=\"2.28\"", binary.hash);
        catalog.add("Linux riscv64".to_owned(), binary);
        catalog.damaged.insert("Darwin arm64".to_owned(), String::new());
        let script = script("desk", "--seed 10.0.0.1:5689", &catalog);
        assert!(!script.contains('@'), "{script}");
        for part in [case.as_str(), "--seed 10.0.0.1:5689", "\"Darwin arm64\") damaged"] {
            assert!(script.contains(part), "{part}");
        }
    }

    #[tokio::test]
    async fn download_holds_its_slot_until_complete() {
        let content: Vec<u8> = (0..200_000_u32).flat_map(u32::to_le_bytes).collect();
        let mut catalog = Catalog::default();
        let hash = packed(&content).hash;
        catalog.add("Linux riscv64".to_owned(), packed(&content));
        let open = Arc::new(ServerState {
            port: 0,
            catalog: Mutex::new(Arc::new(catalog)),
            scripts: Mutex::default(),
            downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
            jobs: Jobs::new(),
        });
        let mut downloads = Vec::new();
        for _ in 0..DOWNLOADS_MAX {
            downloads.push(send_binary(State(Arc::clone(&open)), Path(hash.clone())).await);
        }
        assert_eq!(open.downloads.available_permits(), 0);
        let response = downloads.remove(0);
        let length = response.headers()[CONTENT_LENGTH].to_str().unwrap().to_owned();
        let sent = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
        assert_eq!(sent.len().to_string(), length);
        assert!(sent.len() > PART_BYTES && sent == packed(&content).compress().unwrap());
        assert_eq!(open.downloads.available_permits(), 1);
        drop(downloads);
        assert_eq!(open.downloads.available_permits(), DOWNLOADS_MAX);
    }
}
