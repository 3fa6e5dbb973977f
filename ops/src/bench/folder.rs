//! The temporary folder of a benchmark's nodes. A benchmark that fails keeps it for diagnosis.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use nexus_rt::boxed;
use tokio::time::Instant;

/// The time in which a killed node may still create files.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the folder for the nodes of this process.
pub(super) fn data(parent: &Path) -> PathBuf {
    parent.join(format!("nexus-bench-{}", std::process::id()))
}

/// Removes the data of a benchmark whose future was dropped, which killed its nodes.
///
/// # Errors
/// If the folder cannot be removed.
#[boxed]
pub async fn remove_data(parent: &Path) -> anyhow::Result<()> {
    let folder = data(parent);
    let start = Instant::now();
    loop {
        let Err(error) = std::fs::remove_dir_all(&folder) else { return Ok(()) };
        if error.kind() == ErrorKind::NotFound {
            return Ok(());
        }
        if error.kind() != ErrorKind::DirectoryNotEmpty || start.elapsed() > REMOVAL_TIMEOUT {
            return Err(error).with_context(|| format!("cannot remove {}", folder.display()));
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
