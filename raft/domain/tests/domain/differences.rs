//! Compares a conversion with the exact replay under the old rules, at many cuts of many logs.
//!
//! The report is written to `tmp/differences.txt` in the build folder.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::Path;

use minicbor::bytes::ByteVec;
use nexus_domain::migrate::{self, Migration};
use nexus_domain::tasks::{self, Stage};
use nexus_domain::testing::Sequence;
use nexus_domain::{
    Actor, Entry, MemoryStore, Overlay, Read as _, Reply, SUPPORTED, Store, apply, codec, digest,
    invariants, requests, saved_entries, system,
};

use crate::replay::tests_folder;

/// For each kind of difference: its count, its versions and an example.
#[derive(Default)]
struct Report {
    counts: BTreeMap<String, u64>,
    kinds: BTreeMap<String, (u64, BTreeSet<u32>, String)>,
}

impl Report {
    fn count(&mut self, what: &str) {
        *self.counts.entry(what.into()).or_default() += 1;
    }

    fn note(&mut self, kind: String, version: u32, example: impl FnOnce() -> String) {
        let (count, versions, shown) = self.kinds.entry(kind).or_default();
        *count += 1;
        if versions.last().is_none_or(|last| *last < version) {
            *shown = example();
        }
        versions.insert(version);
    }
}

fn sealed<T>(store: &mut MemoryStore, change: impl FnOnce(&mut dyn Store) -> T) -> T {
    let mut overlay = Overlay::new(&*store);
    let result = change(&mut overlay);
    digest::seal(&mut overlay, 1).unwrap();
    store.absorb(overlay.into_changes());
    result
}

fn migrated(state: &MemoryStore) -> MemoryStore {
    let mut state = state.clone();
    let mut migration = Migration::new(&state).unwrap();
    while !sealed(&mut state, |store| migration.step(store).unwrap()) {}
    state
}

fn finished(mut state: MemoryStore, index: u64) -> MemoryStore {
    sealed(&mut state, |store| migrate::finish(store, index).unwrap());
    state
}

/// Applies entries under the state's own rules, and returns which of them took effect.
fn replay(state: &mut MemoryStore, entries: &[Entry]) -> Vec<bool> {
    sealed(state, |store| {
        let run = |entry: &Entry| {
            let is_repeated = is_done(store, entry);
            let outcome = apply(store, entry, &mut Vec::new()).unwrap();
            !is_repeated && outcome.is_ok_and(|reply| !matches!(reply, Reply::Held { .. }))
        };
        entries.iter().map(run).collect()
    })
}

fn is_done(state: &dyn Store, entry: &Entry) -> bool {
    let proposal = &entry.proposal;
    let reply = requests::reply(state, &proposal.actor, entry.stamp.node, &proposal.request);
    reply.unwrap().is_some_and(|reply| !matches!(reply, Reply::Held { .. }))
}

/// Returns the tables of the content that differ, each with an example.
fn differing(one: &MemoryStore, other: &MemoryStore) -> BTreeMap<u8, String> {
    let mut tables = BTreeMap::new();
    for (key, _) in one.rows().chain(other.rows()).filter(|(key, _)| key[0] >= 0x10) {
        let values = [one, other].map(|state| state.get(key).unwrap());
        if values[0] != values[1] {
            tables.entry(key[0]).or_insert_with(|| {
                let [one, other] = values.map(Option::unwrap_or_default);
                let same = one.iter().zip(&other).skip(3).take_while(|(a, b)| a == b).count();
                let show = |it: &[u8]| {
                    let part: Vec<u8> =
                        it.iter().skip(same.saturating_sub(8)).take(60).copied().collect();
                    part.escape_ascii().to_string()
                };
                format!("{}: {} | {}", key.escape_ascii(), show(&one), show(&other))
            });
        }
    }
    tables
}

/// Converts `state` with a tail, and advances it by the exact replay of that tail.
fn compare(name: &str, state: &mut MemoryStore, tail: &[Entry], report: &mut Report) {
    let version = system::state_version(state).unwrap();
    let index = tail.last().unwrap().index + 1;
    let name = format!("{name}@{}", tail[0].index);
    let mut converted = migrated(state);
    let mut mixed = converted.clone();
    let accepted = replay(state, tail);
    let exact = finished(migrated(state), index);

    for (entry, was_accepted) in tail.iter().zip(accepted) {
        let bytes = codec::encode_entry(&entry.stamp, &entry.proposal);
        let was_done = is_done(&converted, entry);
        sealed(&mut converted, |store| migrate::apply_old(store, entry.index, &bytes).unwrap());
        let saved = saved_entries::entry(&converted, entry.index).unwrap();
        let kind = entry.proposal.command.kind();
        let example =
            || format!("{name} {} {:?}", entry.index, saved.as_ref().map(|it| &it.refusal));
        report.count("entries");
        match (was_accepted, !was_done && is_done(&converted, entry), saved.is_some()) {
            (true, _, true) => {
                report.note(format!("accepted, now saved: {kind}"), version, example)
            }
            (true, false, false) => {
                report.note(format!("accepted, now skipped: {kind}"), version, example)
            }
            (false, true, _) => {
                report.note(format!("refused, now accepted: {kind}"), version, example)
            }
            (false, _, true) => report.count("refused by both, and saved"),
            (true, true, false) | (false, false, false) => report.count("same outcome"),
        }
    }
    let converted = finished(converted, index);
    for state in [&converted, &exact] {
        for found in invariants::check(state).unwrap() {
            let kind: String = found.chars().filter(|it| !it.is_ascii_digit()).take(60).collect();
            report.note(format!("INVARIANT {kind}"), version, || format!("{name} {found}"));
        }
    }

    let mut tables = differing(&converted, &exact);
    tables.remove(&0xa6);
    // The event of the conversion names the version at the cut.
    let is_upgraded = system::state_version(state).unwrap() != version;
    report.count(if tables.is_empty() { "cuts with equal content" } else { "cuts that differ" });
    for (table, example) in tables {
        if !(is_upgraded && (0x28..=0x2a).contains(&table)) {
            report
                .note(format!("rules: table {table:02x}"), version, || format!("{name} {example}"));
        }
    }

    // The old rules on the migrated state show the differences that the migration itself causes.
    if !is_upgraded && tail[0].index > 2 {
        sealed(&mut mixed, |store| {
            store.delete(&[0x0a]).unwrap();
            store.put(&[0x02], codec::encode_value(&version)).unwrap();
        });
        replay(&mut mixed, tail);
        for (table, example) in differing(&finished(migrated(&mixed), index), &exact) {
            report.note(format!("migration: table {table:02x}"), version, || {
                format!("{name} {example}")
            });
        }
    }
}

fn seeded_log(version: u32, count: usize) -> Vec<Entry> {
    let mut sequence = Sequence::new(2 + 100 * u64::from(version));
    let mut log = Vec::new();
    for (held, count) in [(version.saturating_sub(1), count / 4), (version, count - count / 4)] {
        sequence.hold_at(held.max(1));
        log.extend(sequence.by_ref().take(count));
    }
    log
}

fn script_logs(folder: &str) -> Vec<(String, Vec<Entry>)> {
    let scripts = nexus_script::scripts(&tests_folder().join("scripts")).unwrap();
    let scripts = scripts.into_iter().filter(|(name, script)| {
        name.starts_with(folder)
            && !name.starts_with("compat/system/upgrade")
            && !script.contains("\ntimes ")
    });
    let log = |script: &str| nexus_script::replay_log(script, SUPPORTED).unwrap().entries;
    scripts.map(|(name, script)| (name, log(&script))).collect()
}

#[test]
fn conversion_is_compared_with_the_exact_replay() {
    let mut logs = Vec::new();
    for version in 1..=SUPPORTED {
        logs.push((format!("seed/{version}"), seeded_log(version, 1_600), 40));
    }
    logs.extend(crate::logs::all().map(|log| (log.prefix.to_owned(), log.entries, 7)));
    logs.extend(script_logs("").into_iter().map(|(name, log)| (name, log, 12)));

    let mut report = Report::default();
    for (name, mut log, length) in logs {
        // Some logs have entries that no node could have stored.
        log.retain(|entry| {
            let bytes = codec::encode_entry(&entry.stamp, &entry.proposal);
            codec::decode_entry(entry.index, &bytes).is_ok()
        });
        report.count("logs");
        let mut state = MemoryStore::default();
        for tail in log.chunks(length) {
            compare(&name, &mut state, tail, &mut report);
        }
    }

    let mut text = format!("{:#?}\n", report.counts);
    for (kind, (count, versions, example)) in &report.kinds {
        let range = (versions.first().unwrap(), versions.last().unwrap());
        writeln!(text, "{kind}: {count} in {range:?}: {example}").unwrap();
    }
    std::fs::write(Path::new(env!("CARGO_TARGET_TMPDIR")).join("differences.txt"), text).unwrap();
    assert!(report.kinds.keys().all(|kind| !kind.starts_with("INVARIANT")));
}

/// Scripts for the parts of the migration, each with the length of its tail.
const CASES: [(&str, &str, usize); 12] = [
    (
        "pushed",
        "one-worker version=12 land=push tasks=2\ndeliver 1 2\ndeliver 2 3\n\
      task-report 1 landed 1 4\ntask-report 2 landed 4 5",
        2,
    ),
    (
        "pull_request",
        "one-worker version=12 land=pr\ndeliver 1 2\n\
      task-report 1 pull-request \"https://example.org/pull/1\"",
        1,
    ),
    ("queued", "one-worker version=12\ndeliver 1 2", 0),
    (
        "merged_during_fix",
        "one-worker version=24 land=pr\ndeliver 1 2\ndecided 1 proposed 3\n\
      forge 1 round broken keys=a\ntask-report 1 submitted 4 base=2 exit=0\nforge 1 merged 9",
        0,
    ),
    (
        "cancelled_dependency",
        "team version=24\nplan one as=pia\nplan two needs=1 as=pia\n\
      call-off 1 \"no longer needed\" as=pia\nfire-due",
        0,
    ),
    ("to_do", "two-workers version=16\ncreate-task title=Buy node=50 as=pat", 0),
    (
        "before_consent",
        "two-workers version=15\nrepo-add shop most=0 node=50 as=pat\n\
      plan one project=shop node=50 as=pat",
        0,
    ),
    ("removal", "two-workers version=19\nremove 50", 1),
    (
        "plan",
        "one-worker version=17 tasks=0\nplan Cart project=shop planned=true as=pia\nfire-due\n\
      saw 1 began \"codex:s1\"\nsaw 1 proposed Parts subtasks=\"Model|Page\"\nconfirm 1 as=pia",
        0,
    ),
    (
        "problems",
        "one-worker version=17\nstuck \"origin was rewritten\" branch=main\n\
      stuck \"alpha cannot open or follow pull requests: no login\"\ntask-report 1 not-committed \
      \"A checkpoint may already have copied the rejected files to other machines\"",
        0,
    ),
    (
        "refused",
        "team version=8\noffer shop folder=\"/shop\" as=pia\n\
      offer shop folder=\"/other\" as=pia\nsend early as=\"claude:new\" req=a\n\
      register claude as=\"claude:new\" cwd=\"/x\"\nsend early as=\"claude:new\" req=a\n\
      send late as=ada until=0 version=9",
        5,
    ),
    ("meeting", "team version=6\nregister instance as=mcp-1\nstart plan as=ada", 0),
];

/// Returns a log of version 24 in which Anna's second machine first claims a person of its own.
fn second_name_log() -> Vec<Entry> {
    use crate::logs::owners::{ANNA, BEN};
    use crate::logs::{v20, v24, v25};

    let mut owners = v24::start(24);
    let gamma = v20::join(&mut owners, "gamma");
    owners.run(gamma, v20::claim("person:asmith"));
    owners.register((gamma.0, "person:asmith"));
    owners.run(gamma, v20::set_owner(gamma, ANNA.1));
    owners.register((gamma.0, "person:visitor"));
    owners.run(BEN, v25::send("person:asmith", "Lunch?"));
    owners.entries
}

/// Writes the old states with which the conversion is tested once the old rules are gone.
#[test]
#[ignore = "writes a fixture"]
fn write_old_states() {
    let mut logs = Vec::new();
    for log in crate::logs::all() {
        let tail = (log.entries.len() / 5).min(10);
        logs.push((format!("log/{}", log.prefix), log.entries, tail));
    }
    for (name, log) in script_logs("compat/") {
        let Some(name) = name.strip_prefix("compat/") else { continue };
        let [folder, file] = name.split('/').collect::<Vec<_>>().try_into().unwrap();
        if ["repos", "changes", "consent"].contains(&folder) && !file.contains("_version_") {
            logs.push((format!("whole/{name}"), log.clone(), log.len()));
        }
        if name == "changes/merged_during_fixes" {
            for cut in (log.len() / 2..log.len()).step_by(3) {
                logs.push((format!("cut/{name}/{cut}"), log[..cut].to_vec(), 0));
            }
        }
    }
    for name in ["v15/", "v17/", "v22/", "v25/"] {
        let log = crate::logs::all().into_iter().find(|log| log.prefix == name).unwrap().entries;
        let merge = log.iter().position(|it| it.proposal.command.kind() == "merge_person");
        let cut = merge.unwrap_or(log.len() * 2 / 3);
        logs.push((format!("cut/{name}{cut}"), log[..cut].to_vec(), 0));
    }

    logs.push(("case/second_name".into(), second_name_log(), 0));
    for (name, lines, tail) in CASES {
        let log = nexus_script::log(&format!("{lines}\n---\n")).unwrap().entries;
        logs.push((format!("case/{name}"), log, tail));
    }
    for version in 1..=SUPPORTED {
        logs.push((format!("seed/{version}"), seeded_log(version, 360), 40));
    }

    let mut fixtures = Vec::new();
    for (name, mut log, tail) in logs {
        let encode = |entry: &Entry| codec::encode_entry(&entry.stamp, &entry.proposal);
        log.retain(|entry| codec::decode_entry(entry.index, &encode(entry)).is_ok());
        let (applied, tail) = log.split_at(log.len().saturating_sub(tail));
        let mut state = MemoryStore::default();
        replay(&mut state, applied);
        let rows = state
            .rows()
            .map(|(key, value)| (ByteVec::from(key.clone()), ByteVec::from(value.clone())));
        let rows: Vec<_> = rows.collect();

        let accepted = replay(&mut state, tail);
        let tail = tail.iter().zip(accepted).map(|(entry, is_accepted)| {
            let is_by_caller = entry.proposal.actor != Actor::Node;
            (entry.index, ByteVec::from(encode(entry)), is_accepted && is_by_caller)
        });
        let done = tasks::in_stage(&state, Stage::Done).map(|task| task.unwrap().id.0);
        let index = log.last().unwrap().index + 1;
        fixtures.push((name, rows, tail.collect::<Vec<_>>(), index, done.collect::<Vec<_>>()));
    }

    let file = std::fs::File::create(tests_folder().join("golden/old_states.cbor.gz")).unwrap();
    let mut file = flate2::write::GzEncoder::new(file, flate2::Compression::best());
    file.write_all(&minicbor::to_vec(fixtures).unwrap()).unwrap();
    file.finish().unwrap();
}
