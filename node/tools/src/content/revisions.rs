//! Optimistic concurrency for documents, manifests and files.
//!
//! A call that names an expected revision is refused if a newer one exists. A call without one
//! overwrites, and its result names the previous author, unless that was the caller.

use nexus_contract::ApiError;
use nexus_contract::documents::{Replaced, invalid_expected_time};
use nexus_domain::command::revisions::{Expected, Revise, Revision};
use nexus_domain::{Command, Reply};
use nexus_node_core::Call;
use nexus_node_format::time;
use nexus_raft::Committed;

/// The advice for a caller that overwrote a text without naming a revision.
const ADVICE: &str = "You overwrote this version. If you had not read it, its changes are lost: \
                      ask its author, and next time give expectedUpdatedAt.";

/// Parses the `expectedUpdatedAt` of a call.
pub(crate) fn expected(call: &Call<'_>, given: Option<&str>) -> Result<Option<Expected>, ApiError> {
    let invalid = || ApiError::invalid_arguments(call.tool, invalid_expected_time());
    let written_at = |given| time::millis(given).map(Expected::WrittenAt).ok_or_else(invalid);
    given.map(written_at).transpose()
}

/// Returns the command for a change. With `expected`, only that revision is replaced.
pub(crate) fn command(expected: Option<&Expected>, change: Revision) -> Command {
    match (expected, change) {
        (Some(expected), change) => Command::Revise(Revise { expected: expected.clone(), change }),
        (None, Revision::Project(change)) => Command::Project(change),
        (None, Revision::Document(change)) => Command::Document(change),
    }
}

/// Returns the author and time of the overwritten revision, unless the caller expected it.
pub(super) fn replaced(expected: Option<&Expected>, committed: &Committed) -> Option<Replaced> {
    let Reply::Replaced { at, by } = &committed.reply else { return None };
    expected.is_none().then(|| Replaced {
        last_updated: time::text(*at),
        updated_by: by.clone(),
        note: ADVICE.to_owned(),
    })
}
