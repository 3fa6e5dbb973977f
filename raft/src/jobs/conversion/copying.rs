//! Fetches the converted state from another member, and serves it.
//!
//! openraft sends no snapshot to a member that has the log, so the member asks for one. The files
//! are received and checked like those that a leader sends.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::NodeId;
use tokio::time::Instant;

use crate::core::Core;
use crate::messages::{Answer, Call, failed};
use crate::network::snapshots::{self, CHUNK_BYTES_MAX, CHUNK_TIMEOUT, Progress, SendError};
use crate::snapshot::SnapshotFolder;
use crate::snapshot::manifest::Manifest;
use crate::snapshot::receive::Missing;

/// The pause before the members are asked again.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// The interval between checks whether the log has reached a fetched snapshot.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A failure to fetch the converted state from one member.
#[derive(Debug, thiserror::Error)]
enum CopyError {
    #[error(transparent)]
    Call(#[from] SendError),
    #[error(transparent)]
    Disk(#[from] io::Error),
    #[error("the answer does not fit the request")]
    UnexpectedAnswer,
    #[error("the leader sends a snapshot of its own")]
    Superseded,
}

/// Copies the state whenever the log has a Convert entry of another member. Never returns.
pub(super) async fn run(core: &Arc<Core>) {
    let mut waiting = core.progress.waiting.subscribe();
    let mut has_warned = false;
    loop {
        let convert = waiting.borrow_and_update().and_then(|waiting| waiting.convert);
        let Some(convert) = convert else {
            let _never_closed = waiting.changed().await;
            continue;
        };

        for member in core.holders_of_the_state() {
            match core.fetch_state(member, convert).await {
                Ok(copy) => {
                    core.install_copy(copy).await;
                    break;
                }
                // This does not end by itself, so the log says it once.
                Err(CopyError::Disk(error)) if !std::mem::replace(&mut has_warned, true) => {
                    tracing::warn!("state: the converted one cannot be stored: {error}");
                }
                Err(error) => tracing::debug!(from = member.0, "state: not copied: {error}"),
            }
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

impl Core {
    /// Returns the members to ask for the converted state: the leader, then the other voters.
    fn holders_of_the_state(&self) -> Vec<NodeId> {
        // The source may have given up its vote, and still leads because nobody else can write.
        let leader = self.leader();
        let voters = self.voters().into_iter().filter(|voter| Some(*voter) != leader);
        let mut members: Vec<NodeId> = leader.into_iter().chain(voters).collect();
        members.retain(|member| *member != self.node && !self.peers.versions().differs(*member));
        members
    }

    /// Fetches a member's snapshot that reaches at least to the Convert entry at `convert`.
    async fn fetch_state(
        self: &Arc<Self>,
        member: NodeId,
        convert: u64,
    ) -> Result<SnapshotFolder, CopyError> {
        self.give_way_to_leader()?;
        let request = Call::DescribeSnapshot { from: convert };
        let answer = snapshots::call(&*self.transport, member, &request, CHUNK_TIMEOUT).await?;
        let Answer::Snapshot(manifest) = answer else { return Err(CopyError::UnexpectedAnswer) };
        let _copying = self.progress.begin_copying();

        self.give_way_to_leader()?;
        let core = self.clone();
        let offered = manifest.clone();
        let begin = move || {
            let own = core.snapshots.newest_folder();
            core.snapshots.receiver().begin(offered, own.as_ref())
        };
        let missing = self.blocking("snapshot-begin", begin).await?;

        let total = missing.iter().map(|part| snapshots::size(&manifest, *part)).sum();
        let mut progress = Progress::new(member, total);
        for part in missing {
            self.fetch_file(member, &manifest, part, &mut progress).await?;
        }

        let core = self.clone();
        let finish = move || {
            let folder = core.snapshots.receiver().finish(&manifest.id())?;
            let too_new = folder.verify(core.state.version())?;
            too_new.map_or(Ok(folder), |text| Err(io::Error::other(text)))
        };
        Ok(self.blocking("snapshot-finish", finish).await?)
    }

    /// Fetches the missing part of one file, a chunk at a time.
    async fn fetch_file(
        self: &Arc<Self>,
        member: NodeId,
        manifest: &Manifest,
        part: Missing,
        progress: &mut Progress,
    ) -> Result<(), CopyError> {
        let snapshot = manifest.id();
        let Missing { file, mut offset } = part;
        let end = offset.saturating_add(snapshots::size(manifest, part));

        while offset < end {
            let length = progress.chunk_bytes().min(end.saturating_sub(offset));
            let id = snapshot.clone();
            let request = Call::ReadChunk { id: id.clone(), file, offset, length };
            let begun = Instant::now();
            let answer = snapshots::call(&*self.transport, member, &request, CHUNK_TIMEOUT).await?;
            let Answer::Chunk(bytes) = answer else { return Err(CopyError::UnexpectedAnswer) };

            self.give_way_to_leader()?;
            let core = self.clone();
            let write = move || core.snapshots.receiver().chunk(&id, file, offset, &bytes);
            self.blocking("snapshot-chunk", write).await?;

            offset = offset.saturating_add(length);
            progress.advance(length, begun.elapsed()).await;
        }
        Ok(())
    }

    /// Fails while the leader sends a snapshot. Only one can be received at a time, and this node
    /// gets no entries before the leader's.
    fn give_way_to_leader(&self) -> Result<(), CopyError> {
        let is_sending = self.snapshots.receiver().was_offered_within(CHUNK_TIMEOUT);
        if is_sending { Err(CopyError::Superseded) } else { Ok(()) }
    }

    /// Gives a fetched snapshot to the state machine, once the log has reached its last entry.
    async fn install_copy(&self, copy: SnapshotFolder) {
        let _copying = self.progress.begin_copying();
        let index = copy.manifest().index();
        let is_behind = || {
            let committed = self.progress.waiting.borrow().and_then(|waiting| waiting.committed);
            committed.is_some_and(|id| id.index < index)
        };
        while is_behind() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }

        let installing = self.raft().with_state_machine(|it| Box::pin(it.install_copy(copy)));
        if let Err(error) = installing.await {
            tracing::debug!("state: the copy was not installed: {error}");
        }
    }

    /// Answers a member that needs a snapshot which reaches at least to the index `from`.
    pub(crate) async fn describe_snapshot(&self, from: u64) -> Answer {
        // The source may learn only after its followers that its entry is committed.
        if !self.wait_applied(from, RETRY_DELAY).await {
            return failed("this node has not converted its state");
        }
        match self.snapshot_from(from).await {
            Some(snapshot) => Answer::Snapshot(snapshot.manifest().clone()),
            None => failed("no snapshot could be made"),
        }
    }

    /// Answers a request for a piece of the newest snapshot.
    pub(crate) async fn read_chunk(&self, id: &str, file: u32, offset: u64, length: u64) -> Answer {
        let newest = self.snapshots.newest_folder();
        let Some(snapshot) = newest.filter(|folder| folder.manifest().id() == id) else {
            return failed("snapshot: has been replaced");
        };
        let read = move || snapshot.read(file, offset, length.min(CHUNK_BYTES_MAX));
        self.blocking("snapshot-read", read).await.map_or_else(failed, Answer::Chunk)
    }
}
