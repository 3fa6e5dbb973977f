//! The effects of seeded logs, so that no rule changes without a new state version.
//!
//! `tests/golden/effects.txt` has the state version, and for each seed a hash of its entries and
//! one of their answers, events and rows.

use nexus_domain::testing::Sequence;
use nexus_domain::{Entry, MemoryStore, Overlay, STATE_VERSION, apply, codec, digest};
use sha2::{Digest as _, Sha256};

use crate::golden::{golden, short};
use crate::transitions::Observed;

const SEEDS: std::ops::RangeInclusive<u64> = 1..=8;
/// The length of a seeded log.
const ENTRIES: usize = 3_000;

/// Applies a log, each entry as a batch of its own. Returns the hashes of entries and effects.
fn hashes(log: impl Iterator<Item = Entry>, observed: &mut Observed) -> String {
    observed.begin_log();
    let mut store = MemoryStore::default();
    let mut entries = Sha256::new();
    let mut effects = Sha256::new();
    for entry in log {
        let mut overlay = Overlay::new(&store);
        let mut events = Vec::new();
        let answer = apply(&mut overlay, &entry, &mut events).unwrap();
        digest::seal(&mut overlay, entry.index).unwrap();
        store.absorb(overlay.into_changes());
        observed.record(&store, &entry, &events);

        // The text of a refusal may change within a version.
        let answer = answer.map_or_else(|it| it.code().into(), |it| codec::encode_value(&it));
        let state = digest::read(&store).unwrap();
        entries.update(codec::encode_entry(&entry.stamp, &entry.proposal));
        effects.update(answer);
        effects.update(format!("{events:?}"));
        effects.update([state.content, state.bookkeeping].concat());
    }
    format!("{} {}", short(entries), short(effects))
}

#[test]
fn state_version_keeps_its_effects() {
    let mut observed = Observed::default();
    let mut lines = vec![format!("state version {STATE_VERSION}")];
    for seed in SEEDS {
        let log = Sequence::new(seed).take(ENTRIES);
        lines.push(format!("seed {seed} {}", hashes(log, &mut observed)));
    }
    golden("effects.txt", &lines);

    // Scripts reach the stage changes that are too rare for a seeded log.
    let scripts = nexus_script::scripts(&crate::tests_folder().join("scripts")).unwrap();
    for script in
        scripts.values().filter(|script| script.contains("plan ") || script.contains("-worker"))
    {
        hashes(nexus_script::log(script).unwrap().into_iter(), &mut observed);
    }
    observed.check();
}
