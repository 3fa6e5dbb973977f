//! Diffs and files of any size, from this machine's replica or from another machine.

use std::io::{self, ErrorKind, Write};

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _};
use nexus_agents::GitError;
use nexus_agents::repos::Replica;
use nexus_domain::command::repos::Stored;
use nexus_domain::tasks::Commits;
use nexus_domain::{CommitId, RepoId};
use nexus_node_core::replica_peers::Peer;
use nexus_node_format::tasks::short_commit;
use nexus_rt::{boxed, error_chain};
use tokio::sync::mpsc;

use super::channel::{CHUNK_BYTES, Channel, STALL_TIMEOUT, WORK_TIMEOUT};
use super::failures::all_failed;
use super::protocol::Request;
use super::{Replicas, server};
use crate::error::{RepoError, blocking};

/// The number of pieces that git may be ahead of the reader.
const PIECES_MAX: usize = 4;

impl Replicas {
    /// Returns the patch from `base` to `result`, which `git apply` takes. This machine need not
    /// hold the repository. If the patch is cut off, the stream's last item is an error.
    ///
    /// # Errors
    /// [`RepoError::Unavailable`] if no machine that has both commits can be reached.
    #[boxed]
    pub async fn diff(
        &self,
        repo: &RepoId,
        base: &CommitId,
        result: &Stored,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, RepoError> {
        self.diff_since(repo, None, base, result).await
    }

    /// Like [`Self::diff`], for only the part that differs from an approved change. The patch
    /// starts from that change on `base`, with conflict markers, and may be empty.
    ///
    /// # Errors
    /// [`RepoError::Unavailable`] if no machine that has all four commits can be reached.
    #[boxed]
    pub async fn resolution(
        &self,
        repo: &RepoId,
        approved: &Commits,
        base: &CommitId,
        result: &Stored,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, RepoError> {
        let approved = [approved.base.clone(), approved.result.clone()];
        self.diff_since(repo, Some(approved), base, result).await
    }

    #[boxed]
    async fn diff_since(
        &self,
        repo: &RepoId,
        approved: Option<[CommitId; 2]>,
        base: &CommitId,
        result: &Stored,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, RepoError> {
        let base = base.to_owned();
        let commit = result.commit.clone();
        let needed: Vec<_> = approved.iter().flatten().chain([&base, &commit]).cloned().collect();
        if let Some(replica) = self.replica_with(repo, needed).await? {
            let write = move |replica: &Replica, to: &mut PieceWriter| {
                replica.write_diff_since(approved.as_ref(), [&base, &commit], to)
            };
            return self.local_output(replica, write).await;
        }
        let request = Request::Diff { repo: repo.to_owned(), base, commit, approved };
        self.output_of_any_peer(&request, result, "the diff").await
    }

    /// Like [`Self::diff`], for the contents of one file in `result`.
    ///
    /// # Errors
    /// [`RepoError::Unavailable`] if no machine that has the commit can be reached.
    #[boxed]
    pub async fn file(
        &self,
        repo: &RepoId,
        result: &Stored,
        path: &str,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, RepoError> {
        let commit = result.commit.clone();
        let path = path.to_owned();
        if let Some(replica) = self.replica_with(repo, vec![commit.clone()]).await? {
            let write = move |replica: &Replica, to: &mut PieceWriter| {
                replica.write_contents(&commit, &path, to)
            };
            return self.local_output(replica, write).await;
        }
        let request = Request::File { repo: repo.to_owned(), commit, path };
        self.output_of_any_peer(&request, result, "a file").await
    }

    /// Returns this machine's replica, if it has all of these commits.
    async fn replica_with(
        &self,
        repo: &RepoId,
        commits: Vec<CommitId>,
    ) -> Result<Option<Replica>, RepoError> {
        let Some(replica) = Replica::existing(&self.folder(repo)?) else { return Ok(None) };
        let own = replica.clone();
        let missing = blocking(&self.context.jobs, move || own.missing(&commits)).await?;
        Ok(missing.is_empty().then_some(replica))
    }

    async fn output_of_any_peer(
        &self,
        request: &Request,
        result: &Stored,
        subject: &str,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, RepoError> {
        let peers = self.peers(request.repo(), &result.copies)?.all();
        let mut failures = Vec::new();
        for peer in &peers {
            match self.remote_output(peer, request).await {
                Ok(diff) => return Ok(diff),
                Err(error) => failures.push((peer, error)),
            }
        }
        let action = format!("cannot get {subject} of commit {}", short_commit(&result.commit));
        Err(all_failed(&action, &failures))
    }

    /// Returns those of `paths` that a commit's `.gitattributes` mark as generated. Without a
    /// replica on this machine, it returns none.
    ///
    /// # Errors
    /// If the replica lacks the commit, or git fails.
    #[boxed]
    pub async fn generated(
        &self,
        repo: &RepoId,
        commit: &CommitId,
        paths: Vec<String>,
    ) -> Result<Vec<String>, RepoError> {
        let Some(replica) = Replica::existing(&self.folder(repo)?) else { return Ok(Vec::new()) };
        let commit = commit.to_owned();
        blocking(&self.context.jobs, move || replica.generated(&commit, &paths)).await
    }

    async fn local_output(
        &self,
        replica: Replica,
        write: impl FnOnce(&Replica, &mut PieceWriter) -> Result<(), GitError> + Send + 'static,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, RepoError> {
        let permit = server::permit(&self.diffs).await?;
        let (sender, mut receiver) = mpsc::channel(PIECES_MAX);
        let replica = replica.until(self.context.jobs.token());
        let ended = self.context.jobs.blocking("git diff", move || {
            let _permit = permit;
            write(&replica, &mut PieceWriter(sender))
        });
        let failure = stream::once(ended).filter_map(|ended| {
            let why = match ended {
                Ok(written) => written.err().map(|error| error_chain(&error)),
                Err(error) => Some(error.to_string()),
            };
            std::future::ready(why.map(|why| Err(io::Error::other(why))))
        });
        let pieces = stream::poll_fn(move |context| receiver.poll_recv(context));
        Ok(pieces.map(Ok).chain(failure).boxed())
    }

    async fn remote_output(
        &self,
        peer: &Peer,
        request: &Request,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, RepoError> {
        let mut channel = self.connect(peer, request).await?;
        channel.receive::<()>(STALL_TIMEOUT).await?;
        Ok(stream::try_unfold(channel, next_piece).boxed())
    }
}

async fn next_piece(mut channel: Channel) -> io::Result<Option<(Bytes, Channel)>> {
    let piece = channel.receive_data(WORK_TIMEOUT).await.map_err(io::Error::other)?;
    Ok(piece.map(|piece| (piece, channel)))
}

/// Passes git's output to the reader of a diff, and fails once the reader is gone.
struct PieceWriter(mpsc::Sender<Bytes>);

impl Write for PieceWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = bytes.get(..CHUNK_BYTES).unwrap_or(bytes);
        match self.0.blocking_send(Bytes::copy_from_slice(piece)) {
            Ok(()) => Ok(piece.len()),
            Err(_closed) => Err(ErrorKind::BrokenPipe.into()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
