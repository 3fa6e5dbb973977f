//! The language of the scripts: the first line, which creates a cluster and chooses its version.

use goldenscript::ArgumentConsumer;
use nexus_domain::command::{ClusterCommand, Command};
use nexus_domain::{
    Direction, Entry, FIRST_VERSION, KeyRange, MemoryStore, NodeId, Overlay, Read as _, Rule,
    Store as _, cluster, digest, system,
};

use super::{Mode, Result, Runner, key};

/// The numbers of the tables of events: the rows, the range of their numbers, and their index.
const EVENT_TABLES: [u8; 3] = [0x28, 0x29, 0x2a];

impl Runner {
    /// Runs a script's first line.
    pub(super) fn open(&mut self, word: &str, args: &mut ArgumentConsumer<'_>) -> Result<String> {
        let pinned = key(args, "version")?;
        let replayed = key(args, "replay")?;
        if let Some(version) = pinned
            && self.mode == Mode::Current
        {
            return Err(format!(
                "version={version}: only a script in compat/ may be pinned to a state version; \
                 remove the key, or move the script there"
            )
            .into());
        }
        self.pinned = if self.mode == Mode::Replay { pinned.or(replayed) } else { pinned };
        self.is_trusting = key(args, "trusting")?.unwrap_or(false);
        if word == "no-cluster" {
            return Ok(String::new());
        }

        let output = self.cluster(pinned.or(replayed).unwrap_or(FIRST_VERSION))?;
        self.trust_all(NodeId(1))?;
        match word {
            "team" => self.team(),
            "two-workers" => self.two_workers(),
            "one-worker" => self.one_worker(args),
            _ => Ok(output),
        }
    }

    /// Creates a cluster of node 1, for a script that was written for the version `written_for`.
    fn cluster(&mut self, written_for: u32) -> Result<String> {
        let supports = if self.pinned.is_some() { FIRST_VERSION } else { self.current };
        self.line("found")?;
        let mut output = self.line(&format!("started 1 11 supports={supports}"))?;
        if written_for == FIRST_VERSION {
            return Ok(output);
        }

        if self.pinned.is_some() {
            output.push_str(&self.line(&format!("started 2 22 boot=2 supports={written_for}"))?);
            for to in 2..=written_for {
                output.push_str(&self.line(&format!("upgrade {to}"))?);
            }
        } else {
            // The script's lines depend on the boot number and the log index that its own upgrades
            // would have left: a machine's id is the index of its admission.
            self.line(&format!("started 2 22 boot=2 supports={supports}"))?;
            self.index += u64::from(written_for - FIRST_VERSION);
        }
        Ok(output)
    }

    /// Applies the entries that follow a successful one without a line in the script.
    pub(super) fn follow_up(&mut self, entry: &Entry) -> Result<()> {
        let Command::Cluster(command) = &entry.proposal.command else { return Ok(()) };
        if matches!(command, ClusterCommand::Found { .. }) && self.pinned.is_none() {
            self.upgrade_to_current()?;
        } else if matches!(command, ClusterCommand::Admit { .. }) {
            self.trust_all(NodeId(entry.index))?;
        }
        Ok(())
    }

    /// Upgrades a cluster that was just founded.
    ///
    /// The upgrades leave no request records and no events, so that no script's output depends on
    /// the number of versions. For that, the requests belong to boot 0 and count as answered at
    /// once.
    fn upgrade_to_current(&mut self) -> Result<()> {
        let events = event_rows(&self.store)?;
        self.insert(&format!("started 0 0 supports={} boot=0 n=1 below=2", self.current))?;
        for to in 2..=self.current {
            self.insert(&format!("upgrade {to} boot=0 n={to} below={}", to + 1))?;
        }

        let mut overlay = Overlay::new(&self.store);
        for (key, _) in event_rows(&self.store)? {
            overlay.delete(&key)?;
        }
        for (key, value) in events {
            overlay.put(&key, value)?;
        }
        digest::seal(&mut overlay, self.index - 1)?;
        self.store.absorb(overlay.into_changes());
        Ok(())
    }

    /// Lets a permanent machine trust all others, if the script asks for that with `trusting=`.
    fn trust_all(&mut self, node: NodeId) -> Result<()> {
        let has_consent = system::state_version(&self.store)? >= Rule::MachinesConsent.version();
        let member = cluster::member(&self.store, node)?;
        if self.is_trusting && has_consent && member.is_some_and(|it| it.temporary.is_none()) {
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

fn event_rows(state: &MemoryStore) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let mut rows = Vec::new();
    for table in EVENT_TABLES {
        for row in state.scan(KeyRange::prefix(&[table]), Direction::Forward) {
            rows.push(row?);
        }
    }
    Ok(rows)
}
