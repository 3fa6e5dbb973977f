//! Finds the attachments that go with a purged task.

use std::collections::BTreeSet;

use nexus_domain::{Fault, Read, TaskId, projects, tasks};
use nexus_node_format::attachments::{self, PROJECT};

/// The stored files that a task attaches, by their names.
#[derive(Debug, Default)]
pub(super) struct Attachments {
    /// The files that only this task attaches.
    pub(super) own: BTreeSet<String>,
    /// The files that another task still needs, each with such a task. A file is named after its
    /// content, so tasks that attach the same one share it.
    pub(super) shared: Vec<(String, TaskId)>,
}

impl Attachments {
    /// Reads a task's attachments. Its purge erases the comments that name some of them.
    pub(super) fn read(state: &dyn Read, task: TaskId) -> Result<Self, Fault> {
        let mut found = Self::default();
        for name in named_by(state, task)? {
            if projects::asset(state, PROJECT, &name)?.is_some() {
                found.own.insert(name);
            }
        }
        if found.own.is_empty() {
            return Ok(found);
        }

        // A purged task keeps its description, but needs no file.
        let purged = tasks::purged(state).map(|it| it.map(|purged| purged.id));
        let purged: BTreeSet<TaskId> = purged.collect::<Result<_, _>>()?;
        for other in tasks::changed_since(state, 0)? {
            if other == task || purged.contains(&other) {
                continue;
            }
            for name in named_by(state, other)? {
                found.shared.extend(found.own.take(&name).map(|name| (name, other)));
            }
        }
        Ok(found)
    }
}

/// Returns the names of the files in a task's description and history.
fn named_by(state: &dyn Read, task: TaskId) -> Result<BTreeSet<String>, Fault> {
    let description = tasks::text(state, task)?.unwrap_or_default();
    let mut names: BTreeSet<String> = attachments::names(&description).map(str::to_owned).collect();
    for step in tasks::steps(state, task) {
        names.extend(attachments::names(&step?.text).map(str::to_owned));
    }
    Ok(names)
}
