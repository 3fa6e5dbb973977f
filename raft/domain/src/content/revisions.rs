//! Revisions of texts and files: the writer and the time of the content that a change replaces.
//!
//! Two callers that read the same text and both write it back must not lose the first one's work
//! unnoticed. So a change can state what it expects to replace, and is refused if that is not what
//! is there.

use alloc::string::String;

use crate::content::{bodies, documents, projects};
use crate::conversation::people;
use crate::kernel::codec;
use crate::kernel::context::{CommandError, Context};
use crate::protocol::command::ProjectCommand;
use crate::protocol::command::revisions::{Expected, Revise, Revision};
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

/// The last write to a text or file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Written {
    /// The time of the write, in milliseconds since 1970. It rises with every change, so it
    /// identifies the revision.
    pub(crate) at: u64,
    /// The writer.
    pub(crate) by: String,
    /// The SHA-256 of a file.
    pub(crate) sha256: Option<[u8; 32]>,
}

pub(crate) fn run(context: &mut Context<'_>, command: &Revise) -> Result<Reply, CommandError> {
    let current = match &command.change {
        Revision::Project(change) => projects::written(context, change)?,
        Revision::Document(change) => documents::written(context.state, change)?,
    };
    let is_expected = match (&command.expected, &current) {
        (Expected::Nothing, current) => current.is_none(),
        (Expected::LastRead(_), None) => true,
        (_, None) => false,
        // A person also writes through the web UI, so their own text may be newer than their copy.
        (Expected::LastRead(at), Some(current)) => {
            *at == Some(current.at)
                || (current.by == context.caller()?.id && !people::is_person(&current.by))
                || has_same_bytes(context, &command.change, current)?
        }
        (Expected::Something, Some(_)) => true,
        (Expected::WrittenAt(at), Some(current)) => current.at == *at,
        (Expected::Hash(hash), Some(current)) => {
            current.sha256.is_some_and(|sha256| sha256 == hash.as_slice())
        }
    };
    if !is_expected {
        return Err(changed(current).into());
    }
    match &command.change {
        // Only a revision that the caller has named shows which of two similar names it means.
        Revision::Project(change) if matches!(command.expected, Expected::LastRead(_)) => {
            projects::run_unconditional(context, change)
        }
        Revision::Project(change) => projects::run(context, change),
        Revision::Document(change) => documents::run(context, change),
    }
}

/// Returns whether a change stores the bytes that a file already has, and so loses nothing. Two
/// people may attach the same file to their tasks.
fn has_same_bytes(
    context: &Context<'_>,
    change: &Revision,
    current: &Written,
) -> Result<bool, CommandError> {
    let sha256 = if let Revision::Project(ProjectCommand::PutAsset { bytes, .. }) = change {
        codec::sha256(bytes)
    } else if let Revision::Project(ProjectCommand::CommitAsset { upload }) = change {
        bodies::complete(context, *upload)?.sha256
    } else {
        return Ok(false);
    };
    Ok(current.sha256 == Some(sha256))
}

/// Returns the refusal that describes the current revision.
fn changed(current: Option<Written>) -> Rejection {
    let at = current.as_ref().map(|current| current.at);
    Rejection::TextChanged {
        updated_at: at,
        by: current.map_or_else(String::new, |current| current.by),
    }
}

/// Returns the time of a change, which is always later than that of the text that it replaces.
pub(crate) fn time(context: &Context<'_>, replaced: Option<u64>) -> u64 {
    let now = context.now.at;
    match replaced {
        Some(at) => now.max(at.saturating_add(1)),
        None => now,
    }
}

/// Returns the answer to a change by `by`, which names the previous writer if that was another
/// caller.
pub(crate) fn answer(replaced: Option<Written>, by: &str, answer: Reply) -> Reply {
    match replaced {
        Some(old) if old.by != by => Reply::Replaced { at: old.at, by: old.by },
        _ => answer,
    }
}
