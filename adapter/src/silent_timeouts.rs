//! Notices the reads that a client has probably given up without a cancellation, as the Python
//! SDK 1 does. The node cannot: the calls that a stalled node finds in its socket all look prompt.

use std::collections::BTreeMap;
use std::sync::Mutex;

use nexus_contract::limits::CLIENT_PATIENCE_MIN;
use nexus_rt::lock;
use serde_json::{Map, Value};
use tokio::time::Instant;

/// The doubtful reads of a client's conversations. The empty key stands for the client itself.
#[derive(Debug, Default)]
pub(crate) struct SilentTimeouts(Mutex<BTreeMap<String, Reads>>);

#[derive(Debug, Default, PartialEq, Eq)]
struct Reads {
    unanswered: u32,
    /// True if the last one has repeated messages, and was late.
    has_late_repeat: bool,
}

/// A read that has no result yet.
#[derive(Debug)]
pub(crate) struct OpenRead<'a> {
    timeouts: &'a SilentTimeouts,
    reader: String,
    began: Instant,
    /// True if the client may have given up its previous read.
    pub(crate) follows_lost_read: bool,
    has_late_repeat: bool,
}

impl SilentTimeouts {
    /// Begins a read.
    pub(crate) fn begin(&self, reader: String) -> OpenRead<'_> {
        let mut all = lock(&self.0);
        let reads = all.entry(reader.clone()).or_default();
        let follows_lost_read = *reads != Reads::default();
        reads.unanswered += 1;

        let began = Instant::now();
        OpenRead { timeouts: self, reader, began, follows_lost_read, has_late_repeat: false }
    }
}

impl OpenRead<'_> {
    /// Ends the read with its result. A wait may be late for a new message, which comes again.
    pub(crate) fn end(mut self, result: &Map<String, Value>) {
        let last = result.get("messages").and_then(Value::as_array).and_then(|all| all.last());
        let has_only_repeats = last.is_some_and(|message| message.get("again").is_some());
        self.has_late_repeat = has_only_repeats && self.began.elapsed() >= CLIENT_PATIENCE_MIN;
    }
}

impl Drop for OpenRead<'_> {
    fn drop(&mut self) {
        let mut all = lock(&self.timeouts.0);
        let Some(reads) = all.get_mut(&self.reader) else { return };
        reads.unanswered -= 1;
        reads.has_late_repeat = self.has_late_repeat;
        if *reads == Reads::default() {
            all.remove(&self.reader);
        }
    }
}
