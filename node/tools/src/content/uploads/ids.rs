//! The request ids of an upload, which needs several commands for one call.
//!
//! The first attempt begins under the call's own id, so a different call with that id is refused,
//! and a retry finds the upload and resumes it. The final command has a derived id. An aborted
//! attempt can never commit, because its final command is always refused, and the next attempt has
//! new ids. So at most one attempt takes effect, on whichever node the call is retried, and a retry
//! gets its result.
//!
//! If the call has no id, this node generates one for each command.

use super::digest;
use crate::content::assets::hex;

/// The request ids of one attempt.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct AttemptIds {
    /// For the command that begins the upload.
    pub(super) begin: Option<String>,
    /// For the command that names the finished upload.
    pub(super) end: Option<String>,
}

impl AttemptIds {
    /// Returns the ids of an attempt, counted from 0.
    pub(super) fn of(request: Option<&str>, attempt: u32) -> Self {
        let Some(given) = request else { return Self { begin: None, end: None } };
        // Callers' own ids never have a control character in them. The given id may already have
        // the maximum length, so its hash is used.
        let derived = |step| format!("\u{1}{step}/{attempt}/{}", hex(&digest(given.as_bytes())));
        let begin = if attempt == 0 { given.to_owned() } else { derived("begin") };
        Self { begin: Some(begin), end: Some(derived("end")) }
    }
}

#[cfg(test)]
mod tests {
    use nexus_contract::ids;
    use nexus_domain::limits;

    use super::*;

    #[test]
    fn every_step_of_every_attempt_has_an_id_of_its_own() {
        let long = "x".repeat(limits::CLIENT_ID_BYTES_MAX);
        let mut all = Vec::new();
        for request in ["a", "b", &long] {
            for attempt in 0..3 {
                let AttemptIds { begin, end } = AttemptIds::of(Some(request), attempt);
                assert_eq!(AttemptIds::of(Some(request), attempt).begin, begin);
                all.extend([begin.unwrap(), end.unwrap()]);
            }
        }
        let own = all.iter().filter(|id| ids::check_request("requestId", id).is_ok());
        assert_eq!(own.collect::<Vec<_>>(), ["a", "b", long.as_str()]);
        assert!(all.iter().all(|id| id.len() <= limits::CLIENT_ID_BYTES_MAX), "{all:?}");
        let count = all.len();
        all.sort();
        all.dedup();
        assert_eq!(all.len(), count);
        assert_eq!(AttemptIds::of(None, 1), AttemptIds { begin: None, end: None });
    }
}
