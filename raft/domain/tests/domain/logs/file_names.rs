//! A log with a project file is replaced only under its original name.

use nexus_domain::Entry;
use nexus_domain::command::projects::{Content, Manifest};
use nexus_domain::command::revisions::{Expected, Revise, Revision};
use nexus_domain::command::{Command, ProjectCommand};

use super::base;

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let manifest = Manifest { id: "web_shop".into(), name: "Shop".into(), ..Manifest::default() };
    let docs = Content::Inline(String::new());
    let put = |name: &str, text: &str| ProjectCommand::PutAsset {
        project: "web_shop".into(),
        name: name.into(),
        bytes: text.into(),
    };
    let change = Revision::Project(put("x_y", "three"));
    let uploads = [
        Command::Project(ProjectCommand::Sync { manifest: manifest.into(), docs }),
        Command::Project(put("x|y", "one")),
        Command::Project(put("x_y", "two")),
        Command::Revise(Revise { expected: Expected::Something, change }),
    ];
    let uploads = uploads.map(|command| ("person:anna", command));
    let commands = base::founding().into_iter().chain(uploads);
    base::entries((9u64..).zip(commands), u64::MAX)
}
