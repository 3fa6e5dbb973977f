//! Reads that may have moved a reader's cursor without returning the messages.
//!
//! Only the request id of such a read gets those messages from the log. So the reader's next read
//! of the same source is proposed under that id, instead of its own. If the first one took effect,
//! the log repeats its answer; if not, it never will. At most one id is open for each source,
//! because no other is proposed meanwhile.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The maximum number of remembered pairs of reader and source. Beyond that, the oldest is dropped.
const OPEN_READS_MAX: usize = 1_024;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct OpenRead {
    /// The id to propose under.
    request_id: String,
    /// The id of the call that has returned the messages. It may still be retried.
    returned_by: Option<String>,
    /// Orders the reads by age.
    number: u64,
}

/// The open read of each reader and source.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenReads(BTreeMap<String, OpenRead>);

impl OpenReads {
    /// Returns the id under which a call with the id `own` must be proposed, if it is an open one.
    pub(super) fn id_for(&self, key: &str, own: Option<&str>) -> Option<String> {
        let open = self.0.get(key)?;
        let applies = open.returned_by.is_none() || open.returned_by.as_deref() == own;
        applies.then(|| open.request_id.clone())
    }

    /// Records that the outcome of a read is unknown.
    pub fn open(&mut self, key: &str, request_id: &str) {
        let number = self.0.values().map(|open| open.number.saturating_add(1)).max().unwrap_or(0);
        let open = OpenRead { request_id: request_id.to_owned(), returned_by: None, number };
        self.0.insert(key.to_owned(), open);
        if self.0.len() > OPEN_READS_MAX {
            let oldest = self.0.values().map(|open| open.number).min();
            self.0.retain(|_, open| Some(open.number) != oldest);
        }
    }

    /// Ends an open read. Only a retry of the call `returned_by` gets its id from now on.
    pub fn close(&mut self, key: &str, returned_by: Option<&str>) {
        if let Some((open, id)) = self.0.get_mut(key).zip(returned_by) {
            open.returned_by = Some(id.to_owned());
        } else {
            self.0.remove(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_id_passes_to_one_call_and_its_retries() {
        let mut reads = OpenReads::default();
        reads.open("a", "first");
        assert_eq!(reads.id_for("b", Some("second")), None);
        for own in [None, Some("first"), Some("second")] {
            assert_eq!(reads.id_for("a", own).as_deref(), Some("first"));
        }
        reads.close("a", Some("second"));
        assert_eq!(reads.id_for("a", Some("second")).as_deref(), Some("first"));
        assert_eq!((reads.id_for("a", Some("third")), reads.id_for("a", None)), (None, None));
        reads.close("a", None);
        assert_eq!(reads, OpenReads::default());
    }

    #[test]
    fn the_oldest_read_is_dropped_at_the_limit() {
        let mut reads = OpenReads::default();
        for key in (0..=OPEN_READS_MAX).rev() {
            reads.open(&key.to_string(), "id");
        }
        assert_eq!(reads.0.len(), OPEN_READS_MAX);
        assert_eq!(reads.id_for(&OPEN_READS_MAX.to_string(), None), None);
    }
}
