//! What a call expects to replace, and whose text or file it did replace.
//!
//! A caller that says which revision it has read is refused if somebody wrote a newer one. A caller
//! that says nothing replaces what is there, and is told whose that was, unless it was its own.

use nexus_contract::ApiError;
use nexus_contract::documents::{Replaced, invalid_expected_time};
use nexus_domain::command::revisions::{Expected, Revise, Revision};
use nexus_domain::{Command, Reply};
use nexus_node_core::Call;
use nexus_node_format::time;
use nexus_raft::Committed;

/// What the caller of a change should do who had not read what it replaced.
const ADVICE: &str = "If you had not read that text, what was new in it is lost: ask its author, \
                      and next time give expectedUpdatedAt.";

/// Parses the `expectedUpdatedAt` of a call.
pub(crate) fn expected(call: &Call<'_>, given: Option<&str>) -> Result<Option<Expected>, ApiError> {
    let invalid = || ApiError::invalid_arguments(call.tool, invalid_expected_time());
    let written_at = |given| time::millis(given).map(Expected::WrittenAt).ok_or_else(invalid);
    given.map(written_at).transpose()
}

/// Returns the command for a change. If something is expected, it replaces nothing else.
pub(crate) fn command(expected: Option<&Expected>, change: Revision) -> Command {
    match (expected, change) {
        (Some(expected), change) => Command::Revise(Revise { expected: expected.clone(), change }),
        (None, Revision::Project(change)) => Command::Project(change),
        (None, Revision::Document(change)) => Command::Document(change),
    }
}

/// Returns whose text or file a change has replaced, if that may be news to its caller.
pub(super) fn replaced(expected: Option<&Expected>, committed: &Committed) -> Option<Replaced> {
    let Reply::Replaced { at, by } = &committed.reply else { return None };
    expected.is_none().then(|| Replaced {
        last_updated: time::text(*at),
        updated_by: by.clone(),
        note: ADVICE.to_owned(),
    })
}
