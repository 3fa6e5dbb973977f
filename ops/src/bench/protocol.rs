//! The protocol between the measuring process and its nodes: one JSON value per line.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The start parameters of a benchmark node, passed as the only argument of its process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct NodeStart {
    /// Its data folder.
    pub(crate) data: PathBuf,
    /// Its name.
    pub(crate) name: String,
    /// The invite code and address of a member to join; `None` founds or resumes a cluster.
    pub(crate) join: Option<(String, String)>,
}

/// A request to a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Open an invite for a voter.
    Invite,
    /// Report this node's view of the cluster.
    Status,
    /// Report the resource use since the start.
    Usage,
    /// Run clients.
    Load(Load),
    /// Stop gracefully.
    Stop,
}

/// Clients in a closed loop: each sends its next message when the last one is applied.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Load {
    /// The number of clients.
    pub(crate) clients: usize,
    /// Bytes of a message's text.
    pub(crate) bytes: usize,
    /// The warm-up time, which is not counted.
    pub(crate) warm_millis: u64,
    /// The measured time.
    pub(crate) run_millis: u64,
    /// The number of messages after which the load ends early.
    pub(crate) messages: u64,
}

/// A node's response: exactly one to each request, and one when the node is ready.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Response {
    /// The node is serving, at this QUIC address.
    Ready { address: String },
    /// An invite code.
    Invited { code: String },
    /// The cluster as seen from here.
    Status { node: u64, leader: Option<u64>, voters: usize, applied: u64 },
    /// The node's resource use.
    Usage(Usage),
    /// The clients' results.
    Load(LoadResult),
    /// The node has stopped.
    Stopped,
    /// The request failed.
    Failed { text: String },
}

/// The resources that a process has used since its start.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Usage {
    /// Processor time, user and system.
    pub(crate) cpu_millis: u64,
    /// Flushes of the log to disk.
    pub(crate) fsyncs: f64,
    /// Seconds spent in them.
    pub(crate) fsync_seconds: f64,
    /// Appends and other writes that they served.
    pub(crate) flushed: f64,
}

impl Usage {
    /// Returns the resource use since `before`.
    pub(crate) fn since(self, before: Self) -> Self {
        Self {
            cpu_millis: self.cpu_millis.saturating_sub(before.cpu_millis),
            fsyncs: self.fsyncs - before.fsyncs,
            fsync_seconds: self.fsync_seconds - before.fsync_seconds,
            flushed: self.flushed - before.flushed,
        }
    }
}

/// The results of a load.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LoadResult {
    /// Messages applied during the measured time.
    pub(crate) done: u64,
    /// Messages applied in all.
    pub(crate) sent: u64,
    /// Messages that failed.
    pub(crate) failed: u64,
    /// The last failure.
    pub(crate) failure: Option<String>,
    /// The measured time.
    pub(crate) counted_micros: u64,
    /// The latency histogram, as pairs of microseconds and count.
    pub(crate) latencies: Vec<(u64, u64)>,
}
