//! A log with revisions of documents.

use nexus_domain::Entry;
use nexus_domain::command::projects::Content;
use nexus_domain::command::{Command, DocumentCommand};

use super::{Call, base};

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    base::entries((11u64..).zip(base::founding().into_iter().chain(revisions())), u64::MAX)
}

/// Replaces two documents and the strategy, and deletes one document with its revisions.
fn revisions() -> Vec<Call> {
    let inline = |text: &str| Content::Inline(text.into());
    let sync = |id: &str, text: &str| DocumentCommand::Sync {
        id: id.into(),
        title: "Rounding".into(),
        content: inline(text),
    };
    let commands = [
        sync("kept", "Half up."),
        sync("kept", "Half even."),
        sync("gone", "First."),
        sync("gone", "Second."),
        DocumentCommand::Delete { id: "gone".into() },
        DocumentCommand::SetStrategy { content: inline("Grow.") },
        DocumentCommand::SetStrategy { content: inline("Ship.") },
    ];
    commands.into_iter().map(|command| ("person:anna", Command::Document(command))).collect()
}
