//! Optimistic concurrency for documents, manifests and files.
//!
//! A call that names an expected revision is refused if a newer one exists. Without one, it
//! replaces only a text or file that its caller knows.

use nexus_contract::ApiError;
use nexus_contract::documents::invalid_expected_time;
use nexus_domain::Command;
use nexus_domain::command::revisions::{Expected, Revise, Revision};
use nexus_node_core::read_revisions::Subject;
use nexus_node_core::{Call, Context};
use nexus_node_format::time;

/// Parses the `expectedUpdatedAt` of a call.
pub(crate) fn expected(call: &Call<'_>, given: Option<&str>) -> Result<Option<Expected>, ApiError> {
    let invalid = || ApiError::invalid_arguments(call.tool, invalid_expected_time());
    let written_at = |given| time::millis(given).map(Expected::WrittenAt).ok_or_else(invalid);
    given.map(written_at).transpose()
}

/// Like [`expected`], but defaults to the revision that the caller last read, if any.
pub(super) fn expected_or_read(
    context: &Context,
    call: &Call<'_>,
    subject: Subject<'_>,
    given: Option<&str>,
) -> Result<Option<Expected>, ApiError> {
    let read = context.revisions.get(call, subject).map(|at| Expected::LastRead(Some(at)));
    Ok(expected(call, given)?.or(read))
}

/// Like [`expected_or_read`], for a call that replaces a whole text, and so must know it.
pub(super) fn required(
    context: &Context,
    call: &Call<'_>,
    subject: Subject<'_>,
    given: Option<&str>,
) -> Result<Expected, ApiError> {
    Ok(expected_or_read(context, call, subject, given)?.unwrap_or(Expected::LastRead(None)))
}

/// Records that the caller is shown the text that was written at `at`.
pub(super) fn note_read(context: &Context, call: &Call<'_>, subject: Subject<'_>, at: &str) {
    if let Some(at) = time::millis(at) {
        context.revisions.note(call, subject, at);
    }
}

/// Returns the command for a change. With `expected`, only that revision is replaced.
pub(crate) fn command(expected: Option<&Expected>, change: Revision) -> Command {
    match (expected, change) {
        (Some(expected), change) => Command::Revise(Revise { expected: expected.clone(), change }),
        (None, Revision::Project(change)) => Command::Project(change),
        (None, Revision::Document(change)) => Command::Document(change),
    }
}
