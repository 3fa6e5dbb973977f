//! Proposes setup and check commands from a project's CI workflows, task runner and lock files.
//!
//! A *part* is one ecosystem in one folder. Its check is the test command of the CI workflow, else
//! the task runner's `test` target, else the default in the table of `ecosystems`.
//!
//! Layers: tests → parts → python, scripts, `task_runners` → workflows → ecosystems →
//! documents, folder, shell.

mod documents;
mod ecosystems;
mod folder;
mod parts;
mod python;
mod scripts;
mod shell;
mod task_runners;
#[cfg(test)]
mod tests;
mod workflows;

use std::path::Path;

use nexus_contract::repos::Proposal;
use nexus_domain::limits::repos::COMMAND_CHARS_MAX;

use self::folder::Folder;
use self::workflows::Workflows;

/// The maximum number of parts in a proposal.
const PARTS_MAX: usize = 8;

/// Returns the commands for the projects at the top of a clone and in its subfolders.
pub(super) fn for_project(root: &Path) -> Proposal {
    let top = Folder::top(root);
    let mut proposal = Proposal::default();
    for part in parts::find(&top, &Workflows::read(&top)).iter().take(PARTS_MAX) {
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
