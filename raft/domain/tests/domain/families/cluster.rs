//! A cluster of one node, and helpers to read and change it.

use std::cell::Cell;

use nexus_domain::command::retention::{Periods, RetentionCommand};
use nexus_domain::command::{
    Client, ClusterCommand, Command, ConversationCommand, DueKind, SystemCommand,
};
use nexus_domain::store::Rows;
use nexus_domain::{
    Actor, Answered, Direction, Entry, Fault, KeyRange, MemoryStore, NodeId, Overlay, Proposal,
    Read, Reply, RequestId, Stamp, apply, codec, due, limits, testing,
};

/// A state that counts the rows that are read.
pub(crate) struct Counting<'a> {
    store: &'a MemoryStore,
    rows: Cell<usize>,
}

impl Counting<'_> {
    fn count(&self) {
        self.rows.set(self.rows.get() + 1);
    }
}

impl Read for Counting<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.count();
        self.store.get(key)
    }

    fn scan(&self, range: KeyRange, direction: Direction) -> Rows<'_> {
        Box::new(self.store.scan(range, direction).inspect(|_row| self.count()))
    }
}

/// The cost of a command, in rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cost {
    pub(crate) read: usize,
    pub(crate) changed: usize,
}

/// A cluster of node 1, and what was applied to it.
pub(crate) struct Cluster {
    pub(crate) store: MemoryStore,
    index: u64,
    pub(crate) tick: u64,
    /// The ticks that pass before each entry.
    pub(crate) step: u64,
}

impl Cluster {
    pub(crate) fn new() -> Self {
        let mut cluster = Self { store: MemoryStore::default(), index: 1, tick: 0, step: 0 };
        let found = ClusterCommand::Found {
            cluster: "c0ffee".into(),
            authority: vec![1; 9],
            public_key: vec![2; 44],
            name: "alpha".into(),
            host: "machine".into(),
        };
        cluster.run("", Command::Cluster(found));
        cluster
    }

    /// Creates a cluster with the person pia.
    pub(crate) fn of_team() -> Self {
        let mut cluster = Self::new();
        cluster.register("person:pia", Client::Other, 1);
        cluster
    }

    /// Makes an entry; without an actor it comes from the node itself.
    fn entry(&mut self, actor: &str, command: Command) -> Entry {
        self.index += 1;
        self.tick += self.step;
        let actor = match actor {
            "" => Actor::Node,
            id => Actor::Caller(id.into()),
        };
        let proposal = Proposal {
            version: nexus_domain::STATE_VERSION,
            request: RequestId::Node { node: NodeId(1), boot: 0, counter: self.index },
            actor,
            answered: Answered { boot: 0, below: self.index },
            not_after: u64::MAX,
            command,
        };
        let stamp = Stamp { tick: self.tick, at: 1_700_000_000_000 + self.tick, node: NodeId(1) };
        let length = codec::encode_entry(&stamp, &proposal).len();
        assert!(length <= limits::ENTRY_BYTES_MAX, "{length} bytes");
        Entry { index: self.index, stamp, proposal }
    }

    /// Applies a command that must succeed.
    pub(crate) fn run(&mut self, actor: &str, command: Command) -> Reply {
        let entry = self.entry(actor, command);
        let mut outcomes =
            testing::apply_batch(&mut self.store, std::slice::from_ref(&entry)).unwrap();
        outcomes.pop().unwrap().unwrap_or_else(|refusal| panic!("{entry:?}: {refusal}"))
    }

    /// Applies a command that must be refused; returns the refusal's text.
    pub(crate) fn refused(&mut self, actor: &str, command: Command) -> String {
        let entry = self.entry(actor, command);
        let mut outcomes = testing::apply_batch(&mut self.store, &[entry]).unwrap();
        outcomes.pop().unwrap().unwrap_err().to_string()
    }

    /// Applies a command that must succeed; returns its cost without the digests.
    pub(crate) fn cost(&mut self, actor: &str, command: Command) -> Cost {
        let entry = self.entry(actor, command);
        let counting = Counting { store: &self.store, rows: Cell::new(0) };
        let mut overlay = Overlay::new(&counting);
        let outcome = apply(&mut overlay, &entry, &mut Vec::new()).unwrap();
        outcome.unwrap_or_else(|refusal| panic!("{entry:?}: {refusal}"));
        let changed = overlay.into_changes().len();
        let read = counting.rows.get();
        testing::apply_batch(&mut self.store, &[entry]).unwrap();
        Cost { read, changed }
    }

    /// Returns how many rows a query reads.
    pub(crate) fn rows_read<T>(&self, ask: impl FnOnce(&dyn Read) -> Result<T, Fault>) -> usize {
        let counting = Counting { store: &self.store, rows: Cell::new(0) };
        ask(&counting).unwrap();
        counting.rows.get()
    }

    pub(crate) fn register(&mut self, id: &str, client: Client, incarnation: u64) {
        let cwd = format!("/{id}");
        let register = ConversationCommand::Register { client, cwd, incarnation };
        self.run(id, Command::Conversation(register));
    }

    /// Sets retention periods as pia, and returns the first step of the cleanup a day later.
    pub(crate) fn retain(&mut self, periods: Periods) -> Command {
        self.register("person:pia", Client::Other, 1);
        self.run("person:pia", Command::Retention(RetentionCommand::Set(periods)));
        self.first_due_of(DueKind::Retention)
    }

    /// Fires all timers that are due within so many days. None may change too many rows.
    pub(crate) fn pass_days(&mut self, days: u64) {
        let end = self.tick + days * limits::DAY_TICKS;
        while due::first(&self.store).unwrap().is_some_and(|first| first.due <= end) {
            let fire = self.first_due().unwrap();
            let changed = self.cost("", fire).changed;
            assert!(changed <= limits::FIRE_ROWS_MAX, "a step changed {changed} rows");
        }
        self.tick = end;
    }

    /// Fires timers in order until one of this kind comes; returns the command that fires it.
    pub(crate) fn first_due_of(&mut self, wanted: DueKind) -> Command {
        loop {
            let fire = self.first_due().unwrap();
            if let Command::System(SystemCommand::Fire { kind, .. }) = &fire
                && *kind == wanted
            {
                return fire;
            }
            self.run("", fire);
        }
    }

    /// Returns the command that fires the first timer, at its time; `None` if there is none.
    pub(crate) fn first_due(&mut self) -> Option<Command> {
        let due::Due { due, kind, id, generation } = due::first(&self.store).unwrap()?;
        self.tick = self.tick.max(due);
        Some(Command::System(SystemCommand::Fire { due, kind, id, generation }))
    }
}
