//! The replay: every state version must keep giving the same answers, events and rows.
//!
//! `tests/golden/replay/` has a line for each seeded log and each script, with a hash of its
//! entries and one of their effects. `UPDATE_GOLDENFILES=1` adds lines, and follows an edited
//! script, but never accepts other effects for the same entries.
//!
//! A script is replayed at the version in its first line. A script without one stays at the version
//! that was current when its line was added, and is listed as `NAME@VERSION`.
//!
//! To find the first entry that differs, run `NEXUS_TEST_REPLAY=NAME ops/test replay::` at two
//! commits, and compare `tmp/replay.txt` in the build folder.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use nexus_domain::testing::Sequence;
use nexus_domain::{Entry, MemoryStore, Overlay, SUPPORTED, apply, codec, digest, system};
use sha2::{Digest as _, Sha256};

use crate::transitions::Observed;

/// The seeds of each version. The log of an even one begins with the version before.
const SEEDS: [u64; 4] = [1, 2, 3, 4];
/// The length of a seeded log.
const ENTRIES: usize = 3_000;

/// The hashes of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Record {
    entries: String,
    effects: String,
}

impl Record {
    /// Applies a log, each entry as a batch of its own.
    fn of(name: &str, log: &[Entry], observed: &mut Observed) -> Self {
        observed.begin_log();
        let is_shown = std::env::var_os("NEXUS_TEST_REPLAY").is_some_and(|shown| shown == name);
        let mut shown = String::new();
        let mut store = MemoryStore::default();
        let mut entries = Sha256::new();
        let mut effects = Sha256::new();
        for entry in log {
            let mut overlay = Overlay::new(&store);
            let mut events = Vec::new();
            let answer = apply(&mut overlay, entry, &mut events).unwrap();
            digest::seal(&mut overlay, entry.index).unwrap();
            store.absorb(overlay.into_changes());
            observed.record(&store, entry, &events);
            let state = digest::read(&store).unwrap();
            entries.update(entry.index.to_be_bytes());
            entries.update(codec::encode_entry(&entry.stamp, &entry.proposal));
            effects.update(answer.as_ref().map_or_else(codec::encode_value, codec::encode_value));
            effects.update(format!("{events:?}"));
            effects.update([state.content, state.bookkeeping].concat());
            if is_shown {
                let hash = short(effects.clone());
                writeln!(shown, "{entry:?}\n  {hash} {answer:?} {events:?}").unwrap();
            }
        }
        if is_shown {
            std::fs::write(Path::new(env!("CARGO_TARGET_TMPDIR")).join("replay.txt"), shown)
                .unwrap();
        }
        Self { entries: short(entries), effects: short(effects) }
    }
}

fn short(hash: Sha256) -> String {
    format!("{:016x}", u64::from_be_bytes(*hash.finalize().first_chunk().unwrap()))
}

pub(crate) fn tests_folder() -> PathBuf {
    Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("tests")
}

/// Returns a seed's log for a state version.
fn seeded_log(version: u32, seed: u64) -> Vec<Entry> {
    let mut sequence = Sequence::new(seed + 100 * u64::from(version));
    let mut log = Vec::new();
    for held in [version - u32::from(seed.is_multiple_of(2)), version] {
        sequence.hold_at(held.max(1));
        log.extend(sequence.by_ref().take(ENTRIES / 2));
    }
    let reached = system::state_version(sequence.state()).unwrap();
    assert_eq!((log.len(), reached), (ENTRIES, version), "seed {seed}");
    log
}

/// Returns a script's name in the golden file, whose text is `recorded`, and its log.
fn script_log(name: &str, script: &str, recorded: &str) -> (String, Vec<Entry>) {
    let first_version = recorded.lines().find_map(|line| {
        let (version, _) = line.strip_prefix(name)?.strip_prefix('@')?.split_once(' ')?;
        version.parse().ok()
    });
    // After an edit, the script may no longer run at its first version.
    if let Some(version) = first_version
        && let Ok(log) = nexus_script::replay_log(script, version)
        && !log.is_pinned
    {
        return (format!("{name}@{version}"), log.entries);
    }
    let log = nexus_script::replay_log(script, SUPPORTED).unwrap();
    let name = if log.is_pinned { name.to_owned() } else { format!("{name}@{SUPPORTED}") };
    (name, log.entries)
}

/// Compares records with a golden file. `are_editable` is true if people change the logs.
fn compare(file: &str, found: &BTreeMap<String, Record>, are_editable: bool) {
    let path = tests_folder().join("golden/replay").join(file);
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    let mut faults = Vec::new();
    for line in text.lines() {
        let [name, entries, effects] = line.split(' ').collect::<Vec<_>>().try_into().unwrap();
        match found.get(name) {
            Some(record) if record.entries == entries && record.effects == effects => {}
            Some(record) if record.entries == entries => {
                faults.push(format!("{name}: the same entries have other effects"));
            }
            Some(_) | None if are_editable => {}
            Some(_) | None => faults.push(format!("{name}: `apply` or the generator has changed")),
        }
    }
    assert!(faults.is_empty(), "a change needs a new state version:\n{}", faults.join("\n"));
    let mut current = String::new();
    for (name, Record { entries, effects }) in found {
        writeln!(current, "{name} {entries} {effects}").unwrap();
    }
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, current).unwrap();
    } else {
        let new: Vec<_> = current.lines().filter(|line| !text.contains(line)).collect();
        assert!(current == text, "{file} is outdated, so run `fix`: {new:#?}");
    }
}

#[test]
fn every_state_version_keeps_its_effects() {
    let mut observed = Observed::default();
    let mut seeded = BTreeMap::new();
    for version in 1..=SUPPORTED {
        for seed in SEEDS {
            let name = format!("v{version:02}/{seed}");
            let record = Record::of(&name, &seeded_log(version, seed), &mut observed);
            seeded.insert(name, record);
        }
    }
    compare("seeds.txt", &seeded, false);

    let recorded = std::fs::read_to_string(tests_folder().join("golden/replay/scripts.txt"));
    let recorded = recorded.unwrap_or_default();
    let mut scripted = BTreeMap::new();
    for (name, script) in nexus_script::scripts(&tests_folder().join("scripts")).unwrap() {
        let (name, log) = script_log(&name, &script, &recorded);
        let record = Record::of(&name, &log, &mut observed);
        scripted.insert(name, record);
    }
    compare("scripts.txt", &scripted, true);
    observed.check();
}
