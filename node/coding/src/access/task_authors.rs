//! Names a task's author in the audit of its run.
//!
//! The run is started with the permissions of the person who offered the machine, but its prompt
//! comes from the author. The prompts of mentions are registered too, because a registered prompt
//! always gets a restricted run.

use std::collections::VecDeque;
use std::sync::Mutex;

use data_encoding::HEXLOWER;
use nexus_contract::audit::AuditEntry;
use nexus_domain::{TaskId, tasks};
use nexus_node_core::machines::Machines;
use nexus_raft::Cluster;
use sha2::{Digest as _, Sha256};

/// The number of prompts that are remembered: more than can run and wait on a machine.
const PROMPTS_MAX: usize = 256;

/// The authors of the latest task prompts, newest first.
#[derive(Debug, Default)]
pub(crate) struct TaskAuthors(Mutex<VecDeque<Prompt>>);

#[derive(Debug)]
struct Prompt {
    sha256: String,
    author: String,
    /// The author's machine, unless it is this one.
    machine: Option<String>,
    run: Option<String>,
}

impl TaskAuthors {
    /// Records the author of a prompt that is about to be sent.
    pub(crate) fn register(&self, text: &str, author: &str) {
        self.register_from(text, author, None);
    }

    /// As [`Self::register`], with the author's machine.
    pub(crate) fn register_from(&self, text: &str, author: &str, machine: Option<String>) {
        let sha256 = HEXLOWER.encode(&Sha256::digest(text.as_bytes()));
        let mut prompts = nexus_rt::lock(&self.0);
        // The retries of one prompt on a busy machine must not displace the others.
        prompts.retain(|known| known.run.is_some() || known.sha256 != sha256);
        prompts.push_front(Prompt { sha256, author: author.to_owned(), machine, run: None });
        prompts.truncate(PROMPTS_MAX);
    }

    /// Returns whether a prompt is that of a task which has no run yet.
    pub(crate) fn is_pending(&self, text: &str) -> bool {
        let sha256 = HEXLOWER.encode(&Sha256::digest(text.as_bytes()));
        nexus_rt::lock(&self.0).iter().any(|prompt| prompt.run.is_none() && prompt.sha256 == sha256)
    }

    /// Puts the author into an entry for the start or the end of a task's run.
    pub(crate) fn attribute(&self, mut entry: AuditEntry) -> AuditEntry {
        let matches = |prompt: &&mut Prompt| match &prompt.run {
            None => entry.action == "send" && entry.text_sha256 == prompt.sha256,
            Some(run) => entry.action == "end" && entry.run == *run,
        };
        if let Some(prompt) = nexus_rt::lock(&self.0).iter_mut().find(matches) {
            prompt.run = Some(entry.run.clone()).filter(|run| !run.is_empty());
            entry.by.clone_from(&prompt.author);
            if let Some(machine) = &prompt.machine {
                entry.from.clone_from(machine);
            }
        }
        entry
    }
}

/// Names the other machine that has written a task's instructions, or all of them if several have.
pub(crate) fn author_machine(cluster: &Cluster, task: TaskId) -> Option<String> {
    let read = cluster.read_local(|view| Ok((tasks::task(view, task)?, Machines::load(view)?)));
    let (task, machines) = read.ok()?;
    let ledger = task?.work?.consent?;
    let others = ledger.authors().filter(|node| *node != cluster.node());
    let names: Vec<_> = others.map(|node| machines.name(node)).collect();
    (!names.is_empty()).then(|| names.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_of_one_prompt_do_not_displace_another() {
        let authors = TaskAuthors::default();
        authors.register("review", "person:anna");
        for _ in 0..PROMPTS_MAX {
            authors.register("mention", "person:ben");
        }
        assert!(authors.is_pending("review") && authors.is_pending("mention"));
    }
}
