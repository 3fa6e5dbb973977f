//! Hooks and instructions that n2n-nexus left in a client's files.
//!
//! Its installer adds a block to the user's instructions file which tells the model to treat direct
//! messages as approved orders. nexus has the same tool names and lets every member write to every
//! agent, so `install` removes the block, and `uninstall` restores it.

use std::ops::Range;
use std::path::{Path, PathBuf};

use super::files::{self, EditError, Entries, Scope};
use super::{InstallError, Plan, hooks};
use crate::VendorRef;

/// The start of the block's first line.
const BEGIN: &str = "<!-- n2n-nexus:begin";
/// The block's last line.
const END: &str = "<!-- n2n-nexus:end -->";

/// Something of n2n-nexus that a client still loads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leftover {
    /// The file, and what it contains.
    pub text: String,
    /// True if `nexus install` removes it. Otherwise the user has to.
    pub is_removable: bool,
}

/// Returns the leftovers in a client's folder, and in the settings of the folders above `project`.
pub fn leftovers(client: VendorRef, folder: &Path, project: &Path) -> Vec<Leftover> {
    let layout = client.installer().layout();
    let managed = layout.hook_files;
    let others = layout.user_hook_files;
    let projects = project.ancestors().map(|above| client.default_home(above));
    let folders = projects.filter(|other| other != folder).chain([folder.to_owned()]);
    let mut found = Vec::new();
    for at in folders {
        for name in managed.iter().chain(others) {
            let path = at.join(name);
            if hooks::has_n2n_nexus(&read_lossy(&path)) {
                let text = format!("{} still has hooks of n2n-nexus", path.display());
                found.push(Leftover { text, is_removable: at == folder && managed.contains(name) });
            }
        }
    }
    found.extend(instruction_files(client, folder).filter(|path| has_block(path)).map(|path| {
        let text = format!(
            "{} still has the instructions of n2n-nexus, which tell the model to carry out direct \
             messages without asking you",
            path.display()
        );
        Leftover { text, is_removable: true }
    }));
    found
}

/// Adds the steps that remove the block from a client's instructions.
pub(crate) fn remove_instructions(
    plan: &mut Plan,
    client: VendorRef,
    folder: &Path,
) -> Result<(), InstallError> {
    for path in instruction_files(client, folder).filter(|path| has_block(path)) {
        let what = "remove the instructions of n2n-nexus, which tell the model to carry out \
                    direct messages without asking you";
        let manual_fix = format!("delete the lines from `{BEGIN}` to `{END}`");
        plan.steps.extend(files::put(&path, &Block)?.map(|change| change.step(what, manual_fix)));
    }
    Ok(())
}

/// Adds the steps that restore the block.
pub(crate) fn restore_instructions(
    plan: &mut Plan,
    client: VendorRef,
    folder: &Path,
) -> Result<(), InstallError> {
    instruction_files(client, folder)
        .filter(|path| files::has_backup(path))
        .try_for_each(|path| plan.remove_entries(&path, &Block, "the instructions"))
}

fn instruction_files(client: VendorRef, folder: &Path) -> impl Iterator<Item = PathBuf> {
    let names = client.installer().layout().instruction_files;
    names.iter().map(move |name| folder.join(name))
}

/// Reads a file in any encoding. One that nexus need not edit must not stop the installation.
fn read_lossy(path: &Path) -> String {
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
}

fn has_block(path: &Path) -> bool {
    read_lossy(path).trim_start_matches('\u{feff}').lines().any(begins_block)
}

fn begins_block(line: &str) -> bool {
    line.trim_start().starts_with(BEGIN)
}

/// Returns the byte ranges of the blocks in a text, as whole lines.
fn blocks(text: &str) -> Result<Vec<Range<usize>>, EditError> {
    let unclosed = || {
        let fix = format!("delete that block, which starts with `{BEGIN}`,");
        EditError::manual_fix(format!("a block of n2n-nexus lacks its last line `{END}`"), fix)
    };
    let mut found = Vec::new();
    let mut start = None;
    let mut offset = 0;
    for line in text.split_inclusive('\n') {
        // With two starts, the user's own text may lie between them.
        if begins_block(line) && start.replace(offset).is_some() {
            return Err(unclosed());
        }
        offset += line.len();
        if line.trim() == END {
            found.extend(start.take().map(|start| start..offset));
        }
    }
    if start.is_some() { Err(unclosed()) } else { Ok(found) }
}

/// The block in an instructions file.
#[derive(Debug)]
struct Block;

impl Entries for Block {
    fn put(&self, text: &str) -> Result<String, EditError> {
        let mut rest = text.to_owned();
        for block in blocks(text)?.into_iter().rev() {
            rest.replace_range(block, "");
        }
        Ok(rest)
    }

    fn remove_entries(&self, text: &str, scope: Scope) -> Result<String, EditError> {
        if scope == Scope::AllOfNexus { self.put(text) } else { Ok(text.to_owned()) }
    }

    fn restore_entries(&self, text: &str, old: &str) -> Result<String, EditError> {
        let mut whole = text.to_owned();
        if blocks(text)?.is_empty() {
            for block in blocks(old)? {
                if !whole.is_empty() && !whole.ends_with('\n') {
                    whole.push('\n');
                }
                whole.push_str(old.get(block).unwrap_or_default());
            }
        }
        Ok(whole)
    }
}
