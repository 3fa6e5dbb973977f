//! The language of the scripts: the first line, which creates a cluster.

use goldenscript::ArgumentConsumer;
use nexus_domain::command::{ClusterCommand, Command};
use nexus_domain::{Entry, NodeId, cluster};

use super::{Result, Runner, key};

impl Runner {
    /// Runs a script's first line.
    pub(super) fn open(&mut self, word: &str, args: &mut ArgumentConsumer<'_>) -> Result<String> {
        let skipped = key(args, "skip")?;
        self.is_trusting = key(args, "trusting")?.unwrap_or(false);
        if word == "no-cluster" {
            return Ok(String::new());
        }

        let output = self.cluster(skipped)?;
        self.trust_all(NodeId(1))?;
        match word {
            "team" => self.team(),
            "two-workers" => self.two_workers(),
            "one-worker" => self.one_worker(args),
            _ => Ok(output),
        }
    }

    /// Creates a cluster of node 1, and then skips some log indexes.
    fn cluster(&mut self, skipped: Option<u64>) -> Result<String> {
        self.line("found")?;
        let output = self.line("started 1 11 supports=current")?;
        if let Some(skipped) = skipped {
            self.line("started 2 22 boot=2 supports=current")?;
            self.index += skipped;
        }
        Ok(output)
    }

    /// Applies the entries that follow a successful one without a line in the script.
    pub(super) fn follow_up(&mut self, entry: &Entry) -> Result<()> {
        if matches!(entry.proposal.command, Command::Cluster(ClusterCommand::Admit { .. })) {
            self.trust_all(NodeId(entry.index))?;
        }
        Ok(())
    }

    /// Lets a permanent machine trust all others, if the script asks for that with `trusting=`.
    fn trust_all(&mut self, node: NodeId) -> Result<()> {
        let member = cluster::member(&self.store, node)?;
        if self.is_trusting && member.is_some_and(|it| it.temporary.is_none()) {
            self.insert(&format!("always node={node} n=0"))?;
        }
        Ok(())
    }

    /// Applies a command under the previous entry's index, so that later entries keep theirs.
    fn insert(&mut self, line: &str) -> Result<()> {
        let was_repeating = std::mem::replace(&mut self.repeating, true);
        self.index -= 1;
        let answer = self.line(line)?;
        self.repeating = was_repeating;
        if answer.starts_with("Done") { Ok(()) } else { Err(format!("{line}: {answer}").into()) }
    }
}
