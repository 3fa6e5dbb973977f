//! The table of transitions agrees with the state machine, and with its diagram.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use nexus_domain::tasks::{self, Stage, TRANSITIONS};
use nexus_domain::{Entry, Event, MemoryStore, TaskId};

/// The stage changes that logs have made, each with the kind of its first command.
#[derive(Default)]
pub(crate) struct Observed {
    changes: BTreeMap<(Stage, Stage), &'static str>,
    stages: BTreeMap<TaskId, Stage>,
}

impl Observed {
    /// Forgets the tasks of the previous log.
    pub(crate) fn begin_log(&mut self) {
        self.stages.clear();
    }

    /// Records the changes of an entry that was just applied.
    pub(crate) fn record(&mut self, store: &MemoryStore, entry: &Entry, events: &[Event]) {
        for event in events {
            let Event::Task { id } = event else { continue };
            let Some(work) = tasks::task(store, *id).unwrap().and_then(|it| it.workflow) else {
                continue;
            };
            if let Some(before) = self.stages.insert(*id, work.stage).filter(|it| *it != work.stage)
            {
                self.changes.entry((before, work.stage)).or_insert(entry.proposal.command.kind());
            }
        }
    }

    /// Checks that the table has these changes, and that they include each of its usual ones.
    pub(crate) fn check(mut self) {
        for it in TRANSITIONS {
            let usual = (*it.from.first().unwrap(), it.to);
            assert!(self.changes.contains_key(&usual), "no log takes {it:?}");
        }
        self.changes.retain(|(from, to), _| {
            !TRANSITIONS.iter().any(|it| it.to == *to && it.from.contains(from))
        });
        assert!(self.changes.is_empty(), "the table lacks {:?}", self.changes);
    }
}

#[test]
fn architecture_has_the_diagram_of_the_table() {
    const START: &str = "stateDiagram-v2\n";
    let package = std::env::var_os("CARGO_MANIFEST_DIR").unwrap();
    let path = std::path::Path::new(&package).join("../../ARCHITECTURE.md");
    let text = std::fs::read_to_string(&path).unwrap();
    let (before, rest) = text.split_once(START).unwrap();
    let (shown, after) = rest.split_once("```").unwrap();
    let mut diagram = String::new();
    for it in TRANSITIONS {
        writeln!(diagram, "    {:?} --> {:?}: {}", it.from[0], it.to, it.cause).unwrap();
    }
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(&path, format!("{before}{START}{diagram}```{after}")).unwrap();
    } else {
        assert_eq!(shown, diagram, "the diagram is outdated, so run `fix`");
    }
}
