//! A log of state version 10.

use nexus_domain::Entry;
use nexus_domain::command::projects::Content;
use nexus_domain::command::{Command, DocumentCommand, SystemCommand};

use super::{Call, base, v4};

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    base::entries((2u64..).zip(begin().into_iter().chain(revisions())), u64::MAX)
}

/// Founds a cluster of state version 10, with the person anna.
pub(super) fn begin() -> Vec<Call> {
    let upgrades = (5..=10).map(|to| ("", Command::System(SystemCommand::Upgrade { to })));
    v4::begin(10).into_iter().chain(upgrades).collect()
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
