//! The messages of a transfer, and the two sides of sending commits.
//!
//! ```text
//! receiver                               sender
//!    Wanted (in Fetch, or after Copy) ─▶
//!                                     ◀─ the commits that it has; if there are any, the pack
//!    Receipt::LargeFiles, repeatedly  ─▶
//!                                     ◀─ for each file: whether it has it, and the content
//!    Receipt::Stored                  ─▶
//! ```

use std::io;

use nexus_agents::GitError;
use nexus_agents::repos::{LargeFile, Replica, Wanted};
use nexus_domain::{CommitId, RepoId, TaskId};
use serde::{Deserialize, Serialize};

use super::channel::{BlockingChannel, STALL_TIMEOUT, WORK_TIMEOUT};
use crate::error::RepoError;

/// The maximum number of Git LFS files in one message.
const LARGE_FILES_MAX: usize = 1_000;

/// The first message of a stream.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub(super) enum Opening {
    Transfer(Request),
    Check(CheckRequest),
    Preview(PreviewRequest),
}

/// A request of a reviewer's machine, which chooses the key.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PreviewRequest {
    /// Asks that a task's result run for as long as this stream lives.
    StartPreview { key: String, task: TaskId, commit: CommitId },
    /// Asks for a connection to that server. The answer is an empty message, and then its data.
    ConnectToPreview { key: String },
}

/// A request that another worker check a commit: any for a merger, and the head for other workers.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CheckRequest {
    pub(crate) repo: RepoId,
    pub(crate) branch: String,
    /// The branch's head, from which the commands come.
    pub(crate) head: CommitId,
    pub(crate) commit: CommitId,
    /// The tasks whose changes the commit adds to the head.
    #[serde(default)]
    pub(crate) tasks: Vec<TaskId>,
}

/// The start of a transfer.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Asks the other node to send commits.
    Fetch { repo: RepoId, wanted: Wanted },
    /// Asks the other node to fetch commits on this stream.
    Copy { repo: RepoId, commits: Vec<CommitId> },
    /// Asks for a diff. The answer is an empty message, and then the patch.
    Diff {
        repo: RepoId,
        base: CommitId,
        commit: CommitId,
        /// The base and the result of an approved change, which the diff leaves out.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        approved: Option<[CommitId; 2]>,
    },
    /// Asks for a file of a commit. The answer is an empty message, and then the contents.
    File { repo: RepoId, commit: CommitId, path: String },
    /// Asks for the tags and the origin of the other machine's clone. The answer is their data.
    CloneFacts { repo: RepoId },
}

impl Request {
    pub(super) fn repo(&self) -> &RepoId {
        let (Self::Fetch { repo, .. }
        | Self::Copy { repo, .. }
        | Self::Diff { repo, .. }
        | Self::File { repo, .. }
        | Self::CloneFacts { repo }) = self;
        repo
    }
}

/// The receiver's answer to a pack.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Receipt {
    /// The pack is good, and points to these files, which the receiver lacks.
    LargeFiles(Vec<LargeFile>),
    /// Everything is on the receiver's disk.
    Stored,
}

/// Sends the `offered` commits that the receiver asks for in answer to a [`Request::Copy`].
pub(super) fn send_copy(
    replica: &Replica,
    channel: &mut BlockingChannel,
    offered: &[CommitId],
) -> Result<(), RepoError> {
    let wanted: Wanted = channel.receive(WORK_TIMEOUT)?;
    if wanted.commits.iter().any(|commit| !offered.contains(commit)) {
        return Err(RepoError::Invalid("it asked for a commit that was not offered".to_owned()));
    }
    if wanted.commits.is_empty() {
        return Ok(());
    }
    send_commits(replica, channel, &wanted)
}

/// Answers a [`Request::Copy`].
pub(super) fn receive_copy(
    replica: &Replica,
    channel: &mut BlockingChannel,
    wanted: &Wanted,
) -> Result<(), RepoError> {
    channel.send(wanted)?;
    if wanted.commits.is_empty() {
        return Ok(());
    }
    receive_commits(replica, channel).map(drop)
}

/// Sends commits, which must be in the replica, and waits until the receiver has stored them.
pub(super) fn send_commits(
    replica: &Replica,
    channel: &mut BlockingChannel,
    wanted: &Wanted,
) -> Result<(), RepoError> {
    channel.send(&wanted.commits)?;
    if wanted.commits.is_empty() {
        return Ok(());
    }
    channel.write_data(STALL_TIMEOUT, |to| replica.write_pack(wanted, to))?;
    while let Receipt::LargeFiles(files) = channel.receive::<Receipt>(WORK_TIMEOUT)? {
        for file in &files {
            let content = replica.open_large_file(file);
            channel.send(&content.is_some())?;
            if let Some(mut content) = content {
                // The receiver may still be flushing the previous file.
                channel.write_data(WORK_TIMEOUT, |to| {
                    io::copy(&mut content, to).map(drop).map_err(GitError::Interrupted)
                })?;
            }
        }
    }
    Ok(())
}

/// Receives commits and stores them durably; returns those that the sender had.
pub(super) fn receive_commits(
    replica: &Replica,
    channel: &mut BlockingChannel,
) -> Result<Vec<CommitId>, RepoError> {
    let commits: Vec<CommitId> = channel.receive(STALL_TIMEOUT)?;
    if commits.is_empty() {
        return Ok(commits);
    }
    let incoming = replica.receive(&commits, channel.read_data())?;
    for files in incoming.large_files().chunks(LARGE_FILES_MAX) {
        channel.send(&Receipt::LargeFiles(files.to_vec()))?;
        for file in files {
            if channel.receive::<bool>(STALL_TIMEOUT)? {
                replica.store_large_file(file, channel.read_data())?;
            }
        }
    }
    incoming.accept()?;
    // The commits are here, whether the sender learns it or not.
    channel.send(&Receipt::Stored).ok();
    Ok(commits)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn stream_opens_with_a_transfer_or_a_check() {
        let copy = json!({"copy": {"repo": "r", "commits": ["c"]}});
        assert!(matches!(from_value(copy), Ok(Opening::Transfer(Request::Copy { .. }))));
        let check = json!({"repo": "r", "branch": "main", "head": "h", "commit": "c"});
        assert!(matches!(from_value(check), Ok(Opening::Check(_))));
        assert!(from_value::<Opening>(json!({"repo": "r"})).is_err());
    }
}
