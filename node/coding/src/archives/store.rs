//! The files of session archives: packing, expiry, and transfer in parts.

use std::collections::BTreeMap;
use std::io::{Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use nexus_agents::sessions::Sessions;
use nexus_agents::transfer;
use nexus_contract::agents::AgentKind;
use nexus_contract::{ApiError, Reason};
use nexus_domain::NodeId;
use nexus_node_core::peer;
use nexus_node_format::to_u64;
use nexus_raft::Cluster;
use nexus_rt::Jobs;
use tokio::time::Instant;

use crate::protocol::{PeerRequest, SessionArchive, internal_error};

/// The size of one part.
const PART_BYTES: u64 = 1 << 20;
/// The timeout for fetching one part.
const PART_TIMEOUT: Duration = Duration::from_secs(20);
/// The time for which an archive is kept after its last access.
const IDLE_TTL: Duration = Duration::from_secs(120);
/// Free space that archives must leave for the node's databases.
const RESERVE_BYTES: u64 = 256 * 1024 * 1024;
/// An archive is stored, unpacked, read into a repository and checked out.
const SPACE_FACTOR: u64 = 4;

/// The archives that other machines may fetch, by ticket.
#[derive(Debug, Clone)]
pub(crate) struct ArchiveStore {
    folder: PathBuf,
    jobs: Jobs,
    last_access: Arc<Mutex<BTreeMap<String, Instant>>>,
}

impl ArchiveStore {
    /// Creates the store, and deletes archives left by an earlier process.
    pub(crate) fn new(folder: PathBuf, jobs: Jobs) -> Self {
        // The folder does not exist on the first start.
        std::fs::remove_dir_all(&folder).ok();
        nexus_agents::set_git_scratch_folder(&folder.with_file_name("git"));
        Self { folder, jobs, last_access: Arc::default() }
    }

    /// Packs a session.
    pub(crate) async fn pack(
        &self,
        sessions: Arc<Sessions>,
        (agent, id): (AgentKind, String),
        conversation: String,
        known_commits: Vec<String>,
    ) -> Result<SessionArchive, ApiError> {
        let ticket = HEXLOWER.encode(&nexus_rt::unique_bytes::<16>());
        let folder = self.folder.clone();
        let file = self.file(&ticket);
        let packing = move || {
            std::fs::create_dir_all(&folder).map_err(internal_error)?;
            check_space(free_bytes(&folder), 0)?;
            let manifest = transfer::pack(&sessions, agent, &id, &known_commits, &file)
                .map_err(internal_error)?;
            let bytes = file.metadata().map_err(internal_error)?.len();
            check_space(free_bytes(&folder), 0)
                .inspect_err(|_| drop(std::fs::remove_file(&file)))?;
            Ok((bytes, manifest))
        };
        let result = self.jobs.blocking("pack session", packing).await;
        let (bytes, manifest) = result.map_err(internal_error).flatten()?;
        nexus_rt::lock(&self.last_access).insert(ticket.clone(), Instant::now());
        self.jobs.spawn("expire archive", self.clone().expire(ticket.clone()));
        Ok(SessionArchive { ticket, bytes, manifest, conversation })
    }

    /// Returns one part of an archive; empty past its end.
    pub(crate) async fn part(&self, ticket: &str, offset: u64) -> Result<Bytes, String> {
        let gone = "the session archive has expired: try the move again";
        match nexus_rt::lock(&self.last_access).get_mut(ticket) {
            Some(accessed) => *accessed = Instant::now(),
            None => return Err(gone.to_owned()),
        }
        let file = self.file(ticket);
        let reading = move || {
            let mut part = Vec::new();
            let mut file = std::fs::File::open(file)?;
            file.seek(SeekFrom::Start(offset))?;
            file.take(PART_BYTES).read_to_end(&mut part)?;
            Ok::<_, std::io::Error>(Bytes::from(part))
        };
        let read = self.jobs.blocking("read archive", reading).await;
        read.map_err(std::io::Error::other).flatten().map_err(|error| format!("{gone}: {error}"))
    }

    /// Returns the temporary path for an incoming archive.
    pub(crate) fn incoming_path(&self, archive: &SessionArchive) -> PathBuf {
        let name: String = archive.ticket.chars().filter(char::is_ascii_alphanumeric).collect();
        self.folder.join(format!("from-{name}"))
    }

    fn file(&self, ticket: &str) -> PathBuf {
        self.folder.join(ticket)
    }

    /// Deletes an archive once it has been idle for `IDLE_TTL`.
    async fn expire(self, ticket: String) {
        let token = self.jobs.token();
        let is_old = || {
            let last_access = nexus_rt::lock(&self.last_access);
            last_access.get(&ticket).is_none_or(|accessed| accessed.elapsed() >= IDLE_TTL)
        };
        while !is_old() && !token.is_cancelled() {
            token.run_until_cancelled(tokio::time::sleep(IDLE_TTL)).await;
        }
        nexus_rt::lock(&self.last_access).remove(&ticket);
        std::fs::remove_file(self.file(&ticket)).ok();
    }
}

/// Fetches an archive from another machine into a new file.
pub(crate) async fn fetch(
    cluster: &Cluster,
    node: NodeId,
    archive: &SessionArchive,
    to: &Path,
) -> Result<(), ApiError> {
    if let Some(folder) = to.parent() {
        std::fs::create_dir_all(folder).map_err(internal_error)?;
        check_space(free_bytes(folder), archive.bytes)?;
    }
    let mut file = tempfile::NamedTempFile::new_in(to.parent().unwrap_or(Path::new(".")))
        .map_err(internal_error)?;
    let mut offset = 0;
    while offset < archive.bytes {
        let part = PeerRequest::ArchivePart { ticket: archive.ticket.clone(), offset };
        let part = peer::request(cluster, node, &part, PART_TIMEOUT).await;
        let part = part.map_err(|text| ApiError::because(Reason::DeviceOffline, text))?;
        if part.is_empty() {
            return Err(ApiError::internal("the session archive is incomplete: try again"));
        }
        file.write_all(&part).map_err(internal_error)?;
        offset = offset.saturating_add(to_u64(part.len()));
    }
    file.as_file().sync_all().map_err(internal_error)?;
    file.persist(to).map_err(internal_error)?;
    Ok(())
}

fn free_bytes(folder: &Path) -> Option<u64> {
    rustix::fs::statvfs(folder).ok().map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Checks that an archive of this size leaves the reserve free. Unknown free space passes.
fn check_space(free: Option<u64>, bytes: u64) -> Result<(), ApiError> {
    let needed = bytes.saturating_mul(SPACE_FACTOR).saturating_add(RESERVE_BYTES);
    let Some(free) = free.filter(|free| *free < needed) else { return Ok(()) };
    let text = format!(
        "not enough disk space for the session archive ({} MB free, {} MB needed): free up space \
         on the disk of the data folder",
        free / 1_000_000,
        needed.div_ceil(1_000_000),
    );
    Err(ApiError::internal(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn archive_that_would_fill_the_disk_is_refused() {
        assert_eq!(check_space(Some(RESERVE_BYTES + 4_000), 1_000), Ok(()));
        let error = check_space(Some(1_000_000_000), 500_000_000).unwrap_err().to_string();
        assert!(error.contains("1000 MB free, 2269 MB needed"), "{error}");
    }
}
