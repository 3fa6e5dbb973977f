//! Serves the nexus binary to invited machines that do not have it. One pasted command downloads
//! it, verifies it against the hash in the command, and joins.
//!
//! Binaries for other platforms come from `ops/package` archives in `programs/` of the data folder.
//!
//! The server listens on the LAN, on the cluster's port number, only while a single-use invite is
//! open. The binaries and scripts that it serves are not secret: the invite code is only in the
//! command.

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
use data_encoding::HEXLOWER;
use futures::stream;
use nexus_contract::http::NewInvite;
use nexus_node_admin::binaries::{self, Packed};
use nexus_node_admin::invites;
use nexus_node_format::join_names;
use nexus_raft::Cluster;
use nexus_rt::{Jobs, boxed};
use sha2::{Digest as _, Sha256};
use tokio::net::TcpListener;
use tokio::sync::{OnceCell, Semaphore};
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
    binaries: Vec<Binary>,
    /// The scripts, by a prefix of their hash.
    scripts: Mutex<BTreeMap<String, String>>,
    downloads: Arc<Semaphore>,
    jobs: Jobs,
}

/// The binary for one platform.
#[derive(Debug)]
struct Binary {
    /// The platform, as printed by `uname -s` and `uname -m`.
    system: String,
    packed: Arc<Packed>,
    /// The archive, compressed on the first request.
    compressed: OnceCell<Bytes>,
}

impl Binary {
    fn new(system: String, packed: Packed) -> Self {
        Self { system, packed: Arc::new(packed), compressed: OnceCell::new() }
    }

    /// Returns the running binary, and those in the folder.
    fn all(folder: &std::path::Path) -> io::Result<Vec<Self>> {
        let mut all = vec![Self::new(system(), binaries::pack_own()?)];
        for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
            let (path, name) = (entry.path(), entry.file_name());
            let Some(system) = system_of(&name.to_string_lossy()) else { continue };
            if all.iter().any(|known| known.system == system) {
                continue;
            }
            match binaries::pack_archive(&path) {
                Ok(packed) => all.push(Self::new(system, packed)),
                Err(error) => {
                    let path = path.display();
                    tracing::warn!(%path, %error, "cannot serve this binary archive");
                }
            }
        }
        Ok(all)
    }
}

impl BootstrapServer {
    /// Creates the server, which does not listen yet.
    pub fn new(data: &std::path::Path, cluster: Cluster, jobs: Jobs) -> Self {
        Self { binaries: data.join(ARCHIVE_FOLDER), cluster, jobs, open: Arc::default() }
    }

    /// Starts the server, and returns the command that downloads the binary and joins. Returns
    /// `None` on failure, in which case the invite still works.
    #[boxed]
    pub async fn join_command(&self, node: &str, invite: &NewInvite) -> Option<String> {
        let addresses = invite.addresses.iter().filter_map(|address| address.parse().ok());
        let addresses: Vec<SocketAddr> = addresses.collect();
        let preferred = addresses.iter().find(|address| address.is_ipv4()).or(addresses.first())?;
        let open = match self.open().await {
            Ok(open) => open,
            Err(error) => {
                tracing::warn!(%error, "cannot start the bootstrap server");
                return None;
            }
        };
        let url = format!("http://{}", SocketAddr::new(preferred.ip(), open.port));
        let seeds: Vec<String> = addresses.iter().map(|at| format!("--seed {at}")).collect();
        let script = script(node, &url, &seeds.join(" "), &open.binaries);
        let hash = HEXLOWER.encode(&Sha256::digest(&script));
        let name: String = hash.chars().take(8).collect();
        let mut scripts = nexus_rt::lock(&open.scripts);
        if scripts.len() >= SCRIPTS_MAX {
            scripts.pop_first();
        }
        scripts.insert(name.clone(), script);
        let arguments = format!("{}{}", invite.code, if invite.mine { " --mine" } else { "" });
        let no_answer = format!("{node} does not answer: has the invite expired or been revoked?");
        // Before version 15, macOS has only `shasum`, which picks the algorithm by the hash length.
        let check = "if command -v sha256sum; then sha256sum -c -; else shasum -c -; fi";
        Some(format!(
            "f=$(mktemp) && (curl -fsSo $f {url}/{name} || wget -qO $f {url}/{name} || \
             ! echo '{no_answer}' >&2) && echo \"{hash}  $f\" | {check} >/dev/null && sh $f \
             {arguments}"
        ))
    }

    /// Returns the running server, starting it if needed.
    async fn open(&self) -> io::Result<Arc<ServerState>> {
        let mut slot = self.open.lock().await;
        if let Some(open) = &*slot {
            return Ok(Arc::clone(open));
        }
        let folder = self.binaries.clone();
        let packing = self.jobs.blocking("pack program", move || Binary::all(&folder));
        let binaries = packing.await.map_err(io::Error::other)??;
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
            binaries,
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
            .route("/program/{at}", get(send_binary))
            .route("/{name}", get(send_script))
            .with_state(open);
        let ends = CancellationToken::new();
        let (slot, cluster, ended) = (Arc::clone(&self.open), self.cluster.clone(), ends.clone());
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

/// Returns the script for a machine that reaches this one at `url`.
fn script(node: &str, url: &str, seeds: &str, binaries: &[Binary]) -> String {
    let cases = binaries.iter().enumerate().map(|(at, binary)| {
        let (system, Packed { hash, glibc, .. }) = (&binary.system, &*binary.packed);
        format!("  \"{system}\") program={at} hash=\"{hash}\" glibc=\"{glibc}\" ;;")
    });
    let cases: Vec<String> = cases.collect();
    let systems: Vec<&str> = binaries.iter().map(|binary| binary.system.as_str()).collect();
    SCRIPT
        .replace("@NODE@", node)
        .replace("@URL@", url)
        .replace("@SEEDS@", seeds)
        .replace("@PROGRAMS@", &cases.join("\n"))
        .replace("@SYSTEMS@", &join_names(&systems, "and"))
}

/// Returns this platform in the format of `uname`.
fn system() -> String {
    uname(std::env::consts::OS, std::env::consts::ARCH)
}

/// Converts Rust's names of a system and a processor to the output of `uname -sm`.
fn uname(system: &str, processor: &str) -> String {
    match (system, processor) {
        ("macos", "aarch64") => "Darwin arm64".to_owned(),
        ("macos", _) => format!("Darwin {processor}"),
        _ => format!("Linux {processor}"),
    }
}

/// Parses the platform from an archive's file name.
fn system_of(archive: &str) -> Option<String> {
    let mut parts = archive.strip_suffix(".tar.gz")?.split('-');
    let system = parts.find(|part| ["linux", "macos"].contains(part))?;
    let processor = parts.next().filter(|name| !name.is_empty())?;
    let is_plain = processor.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
    is_plain.then(|| uname(system, processor))
}

/// `GET /{name}`: a script.
async fn send_script(State(open): State<Arc<ServerState>>, Path(name): Path<String>) -> Response {
    let found = nexus_rt::lock(&open.scripts).get(&name).cloned();
    found.map_or_else(|| StatusCode::NOT_FOUND.into_response(), |script| script.into_response())
}

/// `GET /program/{at}`: the archive of a binary.
async fn send_binary(State(open): State<Arc<ServerState>>, Path(at): Path<usize>) -> Response {
    let Some(binary) = open.binaries.get(at) else {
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
        binaries::pack(&binary).unwrap()
    }

    #[test]
    fn script_has_no_unfilled_placeholders() {
        let own = Binary::new(system(), packed(b"\x7fELF GLIBC_2.28"));
        let other = Binary::new("Linux riscv64".to_owned(), packed(b""));
        let needs = format!("hash=\"{}\" glibc=\"2.28\"", own.packed.hash);
        let script = script("desk", "http://10.0.0.1:5689", "--seed 10.0.0.1:5689", &[own, other]);
        assert!(!script.contains('@'), "{script}");
        let (first, second) = (format!("\"{}\") program=0", system()), "riscv64\") program=1");
        for part in [needs.as_str(), "--seed 10.0.0.1:5689", &first, second] {
            assert!(script.contains(part), "{part}");
        }
    }

    #[test]
    fn platform_is_parsed_from_the_archive_name() {
        for (name, system) in [
            ("nexus-0.2.0-linux-aarch64-glibc2.28.tar.gz", Some("Linux aarch64")),
            ("nexus-0.2.0-linux-x86_64-glibc2.28.tar.gz", Some("Linux x86_64")),
            ("nexus-0.8.0-macos-aarch64.tar.gz", Some("Darwin arm64")),
            ("nexus-0.8.0-macos-x86_64.tar.gz", Some("Darwin x86_64")),
            ("nexus-0.2.0.tar.gz", None),
            ("a-linux-$(reboot)-b.tar.gz", None),
            ("a-linux-.tar.gz", None),
        ] {
            assert_eq!(system_of(name).as_deref(), system, "{name}");
        }
    }

    #[tokio::test]
    async fn download_holds_its_slot_until_complete() {
        let content: Vec<u8> = (0..200_000_u32).flat_map(u32::to_le_bytes).collect();
        let open = Arc::new(ServerState {
            port: 0,
            binaries: vec![Binary::new(system(), packed(&content))],
            scripts: Mutex::default(),
            downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
            jobs: Jobs::new(),
        });
        let mut downloads = Vec::new();
        for _ in 0..DOWNLOADS_MAX {
            downloads.push(send_binary(State(Arc::clone(&open)), Path(0)).await);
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
