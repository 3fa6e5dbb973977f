//! The self-test's probes of this machine. Their findings name no private path and no address.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use nexus_adapter::doctor::Finding;
use nexus_discovery::{
    Announcement, ClusterHint, Config, Discovery, Hint, Lan, Record, Role, interfaces, mdns,
};
use nexus_rt::{Jobs, SystemClock, platform};
use tokio::time::{Instant, timeout};

/// The timeout for a disk, a program or a system service that hangs.
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for receiving an announcement, which usually takes a second.
const MULTICAST_TIMEOUT: Duration = Duration::from_secs(6);
/// The number of synced writes that are timed.
const SYNC_COUNT: u32 = 10;
/// The time for one sync above which users notice that every write waits for it.
const SYNC_TIME_MAX: Duration = Duration::from_millis(100);

/// Checks that the disk of the data folder has space, and can lock and sync files.
pub(super) async fn disk(data: PathBuf) -> Finding {
    match blocking(move || sync_time(&data).map_err(|error| error.kind().to_string())).await {
        Ok(time) => {
            let millis = time.as_secs_f64() * 1000.0;
            let text = format!("the data folder's disk syncs a write in {millis:.1} ms");
            if time <= SYNC_TIME_MAX {
                return Finding::good(text);
            }
            Finding::warning(text, "for faster writes, set NEXUS_ROOT to a folder on a local SSD")
        }
        Err(error) => Finding::bad(
            format!("cannot write to the data folder: {error}"),
            "set NEXUS_ROOT to a writable folder on a local disk with free space",
        ),
    }
}

/// Returns the mean time of a synced write. The file has no name, and no folder is created.
fn sync_time(data: &Path) -> io::Result<Duration> {
    let folder = data.ancestors().find(|folder| folder.exists()).unwrap_or(data);
    nexus_rt::disk::check_space(folder, 0)?;
    let mut file = tempfile::tempfile_in(folder)?;
    file.lock()?;
    let start = Instant::now();
    for _ in 0..SYNC_COUNT {
        file.write_all(&[1; 4096])?;
        file.sync_all()?;
    }
    Ok(start.elapsed() / SYNC_COUNT)
}

/// Checks that the sandbox for tasks can start.
pub(super) async fn sandbox() -> Finding {
    let result = if platform::HAS_BUILT_IN_SANDBOX {
        blocking(probe_seatbelt).await
    } else {
        blocking(nexus_node_cli::doctor::probe_sandbox).await
    };
    match result {
        Ok(()) => Finding::good("the sandbox for tasks starts"),
        Err(advice) => Finding::warning("tasks would have no sandbox", advice),
    }
}

/// Starts the sandbox of macOS, on which the agents' own sandboxes are built.
fn probe_seatbelt() -> Result<(), String> {
    let arguments = ["-p", "(version 1) (allow default)", "/usr/bin/true"];
    let output = Command::new("/usr/bin/sandbox-exec").args(arguments).output();
    if output.is_ok_and(|output| output.status.success()) {
        return Ok(());
    }
    Err("sandbox-exec cannot run: start nexus outside any other sandbox".to_owned())
}

/// Announces a random cluster on the LAN, and searches for it. One machine cannot tell whether the
/// network also forwards the announcement.
pub(super) async fn multicast() -> Finding {
    if interfaces::lan_names(&interfaces::list().unwrap_or_default()).is_empty() {
        return Finding::warning(
            "multicast was not tested, because this machine is on no local network",
            "connect to a network, or join over a VPN with `--seed HOST:PORT`",
        );
    }
    let jobs = Jobs::new();
    let start = |announce| {
        let lan = Lan::Mdns(mdns::Options::default());
        let clock = Arc::new(SystemClock);
        Discovery::start(Config { announce, seeds: Vec::new(), lan, clock, jobs: jobs.clone() })
    };
    let id = nexus_rt::unique_bytes::<8>();
    let cluster = ClusterHint::of(id);
    let boot = u64::from_le_bytes(id);
    let record = Record { cluster, node: 1, role: Role::Learner, boot, invites: Vec::new() };
    // No node dials an unknown cluster, so the discard port will do.
    let _announcer = start(Some(Announcement { record, port: 9, addresses: Vec::new() }));
    let found = start(None).find(Hint::Cluster(cluster), MULTICAST_TIMEOUT).await;
    jobs.shutdown(MULTICAST_TIMEOUT).await;
    if !found.is_empty() {
        return Finding::good("this machine sends and receives multicast DNS");
    }
    let fix = if platform::HAS_LAUNCHD {
        "allow your terminal in System Settings > Privacy & Security > Local Network"
    } else {
        "allow UDP port 5353 in the firewall"
    };
    Finding::warning(
        "multicast DNS does not work, so machines cannot discover each other",
        format!("{fix}, or join with `--seed HOST:PORT`"),
    )
}

/// Checks that the system lets nexus delay a sleep.
pub(super) async fn sleep() -> Finding {
    if timeout(PROBE_TIMEOUT, crate::sleep::can_delay_sleep()).await.unwrap_or_default() {
        return Finding::good("the system notifies nexus before it sleeps");
    }
    Finding::warning(
        "sleep notifications are unavailable, so nexus cannot hand over before a sleep",
        "if this machine sleeps, run `nexus down` first. On Linux, nexus needs systemd-logind",
    )
}

/// Runs a blocking probe with a timeout.
async fn blocking<T: Send + 'static>(
    probe: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let jobs = Jobs::new();
    match timeout(PROBE_TIMEOUT, jobs.blocking("self-test probe", probe)).await {
        Ok(result) => result.map_err(|error| error.to_string())?,
        Err(_) => Err("the probe timed out: try again when the machine is less busy".to_owned()),
    }
}
