//! Makes a first guess at the setup and check commands, from a project's manifests and lock files.
//!
//! A *part* is one ecosystem in one folder, with the usual commands in the table of `ecosystems`.
//! Do not teach this module more: where the guess fails its trial, the user's agent reads the
//! project's own instructions, in the task of `nexus repo configure`.
//!
//! Layers: tests → parts → python, scripts → ecosystems → documents, folder, shell.

mod documents;
mod ecosystems;
mod folder;
mod parts;
mod python;
mod scripts;
mod shell;
#[cfg(test)]
mod tests;

use std::path::Path;

use nexus_contract::repos::Proposal;
use nexus_domain::limits::repos::COMMAND_CHARS_MAX;

use self::folder::Folder;

/// The maximum number of parts in a proposal.
const PARTS_MAX: usize = 8;

/// Returns the commands for the projects at the top of a clone and in its subfolders.
pub(super) fn for_project(root: &Path) -> Proposal {
    let top = Folder::top(root);
    let mut proposal = Proposal::default();
    for part in parts::find(&top).iter().take(PARTS_MAX) {
        let append = |before: &Option<String>, commands: &[String]| {
            let added = shell::in_folder(&part.folder.name, commands);
            let all = Vec::from_iter(before.iter().cloned().chain(added));
            (!all.is_empty()).then(|| all.join(" && "))
        };
        let setup = append(&proposal.setup, &part.commands.setup);
        let check = append(&proposal.check, &part.commands.check);
        // The settings would refuse a longer command. Later parts may need this part's setup.
        if setup.iter().chain(&check).any(|it| it.chars().count() > COMMAND_CHARS_MAX) {
            break;
        }
        proposal = Proposal { setup, check };
    }
    proposal
}
