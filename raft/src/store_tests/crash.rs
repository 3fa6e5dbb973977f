//! Kills between any two steps: a separate process works on a folder, and dies at a named point as
//! with `kill -9`. Then the folder is opened again, and compared with what was acknowledged.
//!
//! Bytes in the log's write-ahead buffer die with the process; bytes that the kernel has are kept.
//! That is the difference between the two databases that decision 15 is about.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use nexus_domain::testing::Random;
use openraft::entry::RaftEntry as _;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _, RaftStateMachine as _};

use super::{NODE, Script, Stores, names};
use crate::snapshot::SnapshotFolder;
use crate::snapshot::manifest::{Manifest, checksum};
use crate::snapshot::receive::Receiver;
use crate::store::failpoint::arm;
use crate::types::{LogEntry, LogId, Payload, Vote, log_id};

/// The variable that tells the child process what to do.
const TASK: &str = "NEXUS_CRASH_TASK";
const SEED: u64 = 20_261_201;
/// Entries of the whole log.
const COUNT: usize = 420;
/// The last index of the donor's snapshot.
const DONOR_LAST_INDEX: u64 = 300;
/// The term of the donor's entries, above all earlier ones.
const DONOR_TERM: u64 = 100;
/// The term of what is written after the crash.
const LATE_TERM: u64 = 200;

/// Each point, and at which passes of it the process dies.
const POINTS: &[(&str, &[u32])] = &[
    ("append.before", &[2, 31]),
    ("append.written", &[1, 17, 40]),
    ("flush.before", &[2, 9, 23, 45]),
    ("flush.after", &[3, 20, 41]),
    ("flush.numbered", &[2, 28]),
    ("flush.released", &[4, 33]),
    ("mark.write", &[1, 12]),
    ("mark.written", &[1, 14]),
    ("vote.before", &[1, 3]),
    ("truncate.marked", &[1, 3]),
    ("truncate.written", &[1, 2, 4]),
    ("purge.before", &[1, 2]),
    ("purge.written", &[1, 2]),
    ("state.before", &[1, 18, 44]),
    ("state.written", &[2, 19, 47]),
    ("build.taken", &[1, 2]),
    ("build.described", &[1, 2]),
    ("build.synced", &[1, 2]),
    ("build.renamed", &[1, 2]),
    ("receive.begun", &[1]),
    ("receive.chunk", &[1, 3]),
    ("receive.checked", &[1]),
    ("receive.renamed", &[1]),
    ("install.folder", &[1]),
    ("install.file", &[1, 3]),
    ("install.filled", &[1]),
    ("install.opened", &[1]),
    ("install.named", &[1]),
    ("install.swapped", &[1]),
    ("install.adopted", &[1]),
    ("file.written", &[2, 3, 4]),
    ("file.renamed", &[1, 2, 3, 4]),
];

/// The work of a child process.
#[derive(Clone, Debug)]
struct Task {
    data: PathBuf,
    donor: PathBuf,
    acks: PathBuf,
    point: String,
    count: u32,
    /// True if the node has its own snapshot before the donor's arrives.
    older: bool,
    /// True if another leader's entries are truncated just before that, without a flush.
    truncation: bool,
}

impl Task {
    fn to_text(&self) -> String {
        let data = self.data.display();
        let donor = self.donor.display();
        let acks = self.acks.display();
        let Self { point, count, older, truncation, .. } = self;
        format!("{data};{donor};{acks};{point};{count};{older};{truncation}")
    }

    fn from_text(text: &str) -> Self {
        let parts: Vec<&str> = text.split(';').collect();
        Self {
            data: parts[0].into(),
            donor: parts[1].into(),
            acks: parts[2].into(),
            point: parts[3].into(),
            count: parts[4].parse().unwrap(),
            older: parts[5].parse().unwrap(),
            truncation: parts[6].parse().unwrap(),
        }
    }
}

/// A record of what was acknowledged, or about to be done, line by line; the kernel keeps it.
struct Acks(File);

impl Acks {
    fn record(&mut self, what: &str, index: u64, term: u64) {
        self.0.write_all(format!("{what} {index} {term}\n").as_bytes()).unwrap();
    }
}

/// A node's storage workload: appends, votes, truncations, applies, snapshots, purges and an
/// install.
struct Workload {
    stores: Stores,
    script: Script,
    acks: Acks,
    random: Random,
    next: u64,
    /// The leader's term, and those of the entries so far.
    term: u64,
    terms: Vec<u64>,
}

impl Workload {
    /// Appends the next entries and applies them at once, as openraft does with what is committed.
    async fn write(&mut self, count: u64) {
        let until = self.next + count;
        let entries = self.script.range(self.term, self.next..until);
        let term = self.term;
        let last = until - 1;
        self.terms.resize(usize::try_from(until).unwrap(), term);
        let flushed = self.stores.append_soon(entries.clone()).await;
        let committed = Some(log_id(term, NODE, last));
        self.stores.log.save_committed(committed).await.unwrap();
        if self.random.chance(50) {
            flushed.await.unwrap().unwrap();
            self.acks.record("log", last, term);
            self.stores.apply(entries).await;
        } else {
            self.stores.apply(entries).await;
            self.acks.record("log", last, term);
        }
        self.acks.record("applied", last, term);
        self.next = until;
    }

    /// Lets the leader append entries that nobody else gets, and the next leader truncate them.
    async fn tail(&mut self, count: u64) {
        let range = self.next..self.next + count;
        let tail = range.map(|index| LogEntry::new(log_id(self.term, NODE, index), Payload::Blank));
        let flushed = self.stores.append_soon(tail.collect()).await;
        if self.random.chance(60) {
            flushed.await.unwrap().unwrap();
            self.acks.record("tail", self.next + count - 1, self.term);
        }
        self.acks.record("truncates", self.next - 1, 0);
        let keep = Some(self.id(self.next - 1));
        self.stores.log.truncate_after(keep).await.unwrap();
        self.term += 1;
    }

    fn id(&self, index: u64) -> LogId {
        log_id(self.terms[usize::try_from(index).unwrap()], NODE, index)
    }

    async fn vote(&mut self, term: u64) {
        self.stores.log.save_vote(&Vote::new(term, NODE)).await.unwrap();
        self.acks.record("vote", 0, term);
    }

    async fn purge(&mut self, upto: u64) {
        self.acks.record("purges", upto, 0);
        self.stores.log.purge(self.id(upto)).await.unwrap();
    }

    async fn install(&mut self, donor: &Path) {
        let manifest = Manifest::load(&donor.join("MANIFEST.nexus")).unwrap();
        let receiver = Receiver::new(self.stores.state.root());
        let own: Option<SnapshotFolder> = self.stores.snapshots.newest_folder();
        for part in receiver.begin(manifest.clone(), own.as_ref()).unwrap() {
            let file = &manifest.files[usize::try_from(part.file).unwrap()];
            let bytes = fs::read(donor.join(&file.name)).unwrap();
            let mut offset = part.offset;
            for chunk in bytes[usize::try_from(offset).unwrap()..].chunks(16 << 10) {
                receiver.chunk(&manifest.id(), part.file, offset, chunk).unwrap();
                offset += u64::try_from(chunk.len()).unwrap();
            }
        }
        let folder = receiver.finish(&manifest.id()).unwrap();
        assert_eq!(folder.verify(nexus_domain::STATE_VERSION).unwrap(), None);
        let meta = manifest.meta().unwrap();
        self.stores.machine.install_snapshot(&meta, folder).await.unwrap();
        self.acks.record("installed", DONOR_LAST_INDEX, DONOR_TERM);
        self.next = DONOR_LAST_INDEX + 1;
        self.term = DONOR_TERM;
        self.terms.resize(usize::try_from(self.next).unwrap(), DONOR_TERM);
        self.purge(DONOR_LAST_INDEX).await;
    }
}

async fn run_workload(task: &Task) {
    let acks = File::options().create(true).append(true).open(&task.acks).unwrap();
    arm(&task.point, task.count);
    let mut workload = Workload {
        stores: Stores::open(&task.data).unwrap(),
        script: Script::new(SEED, COUNT),
        acks: Acks(acks),
        random: Random::new(u64::from(task.count)),
        next: 0,
        term: 1,
        terms: Vec::new(),
    };

    workload.vote(1).await;
    for round in 0..24 {
        let count = 1 + workload.random.below(9);
        workload.write(count).await;
        if round % 9 == 4 {
            workload.vote(2 + round).await;
        }
        if round % 7 == 3 {
            workload.tail(1 + round % 5).await;
        }
        if task.older && round == 8 {
            let index = workload.stores.build().await;
            workload.acks.record("built", index, 0);
            workload.purge(index - 3).await;
        }
    }

    if task.truncation {
        let beyond = DONOR_LAST_INDEX + 5 - workload.next;
        workload.tail(beyond).await;
    }
    workload.install(&task.donor).await;
    for _ in 0..4 {
        workload.write(3).await;
    }

    let index = workload.stores.build().await;
    workload.acks.record("built", index, 0);
    workload.purge(index).await;
    workload.write(5).await;
}

/// The child process; does nothing unless a crash test started it.
#[test]
#[ignore = "started by the crash tests as a process of its own"]
fn child() {
    let Some(text) = std::env::var_os(TASK) else { return };
    let task = Task::from_text(text.to_str().unwrap());
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).build().unwrap();
    runtime.block_on(run_workload(&task));
}

/// Returns the command that starts a child process.
fn command(task: &Task) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command
        .args(["--exact", "store_tests::crash::child", "--ignored", "--nocapture"])
        .env(TASK, task.to_text())
        .stdin(Stdio::null());
    command
}

/// Runs a child process, and returns whether it reached its point and died there.
fn dies(task: &Task) -> bool {
    let output = command(task).output().unwrap();
    if output.status.success() {
        return false;
    }
    let signal = std::os::unix::process::ExitStatusExt::signal(&output.status);
    let text = String::from_utf8_lossy(&output.stderr);
    assert_eq!(signal, Some(9), "{task:?}: {}\n{text}", String::from_utf8_lossy(&output.stdout));
    true
}

/// The contents that the folder must have, according to the acknowledgements.
#[derive(Debug, Default)]
struct Expectations {
    /// Entries that must exist: index, term, and whether the script wrote them.
    entries: Vec<(u64, u64, bool)>,
    vote: u64,
    applied: u64,
    purged: u64,
}

impl Expectations {
    fn read(path: &Path) -> Self {
        let mut expected = Self::default();
        for line in fs::read_to_string(path).unwrap_or_default().lines() {
            let words: Vec<&str> = line.split(' ').collect();
            let index: u64 = words[1].parse().unwrap();
            let term: u64 = words[2].parse().unwrap();
            match words[0] {
                "log" => expected.entries.push((index, term, true)),
                "tail" => expected.entries.push((index, term, false)),
                "truncates" => expected.entries.retain(|(known, ..)| *known <= index),
                "vote" => expected.vote = term,
                "applied" | "installed" => expected.applied = index,
                "purges" => expected.purged = index,
                _ => {}
            }
        }
        expected
    }
}

struct World {
    script: Script,
    digests: Vec<nexus_domain::digest::Digests>,
    donor: PathBuf,
    _folder: tempfile::TempDir,
}

impl World {
    async fn new() -> Self {
        let script = Script::new(SEED, COUNT);
        let folder = tempfile::tempdir().unwrap();
        let mut stores = Stores::open(folder.path()).unwrap();
        let entries = script.range(DONOR_TERM, 0..DONOR_LAST_INDEX + 1);
        stores.append(entries.clone()).await;
        stores.apply(entries).await;
        stores.build().await;
        let donor = stores.snapshots.newest_folder().unwrap().path().to_owned();
        let digests = script.digests();
        Self { script, digests, donor, _folder: folder }
    }

    /// Kills a child process at a point, and checks its folder; returns whether it got to that
    /// point.
    async fn crash(&self, point: &str, count: u32, older: bool, truncation: bool) -> bool {
        let folder = tempfile::tempdir().unwrap();
        let task = self.task(folder.path(), point, count);
        let task = Task { older, truncation, ..task };
        let died = dies(&task);
        self.compare(&task, &Expectations::read(&task.acks)).await;
        died
    }

    fn task(&self, folder: &Path, point: &str, count: u32) -> Task {
        let task = Task {
            data: folder.join("data"),
            donor: self.donor.clone(),
            acks: folder.join("acks"),
            point: point.into(),
            count,
            older: true,
            truncation: true,
        };
        fs::create_dir(&task.data).unwrap();
        task
    }

    async fn compare(&self, task: &Task, expected: &Expectations) {
        let mut stores =
            Stores::open(&task.data).unwrap_or_else(|error| panic!("{task:?}: {error}"));
        let applied = stores.applied().map_or(0, |id| id.index);
        let log = stores.log.get_log_state().await.unwrap();
        let last = log.last_log_id.map_or(0, |id| id.index);
        let purged = log.last_purged_log_id.map_or(0, |id| id.index);
        let snapshot =
            stores.snapshots.newest_folder().map_or(0, |newest| newest.manifest().index());
        let seen = format!(
            "{task:?}: applied {applied}, log {purged}..={last}, snapshot {snapshot}, {expected:?}"
        );

        // The state is never ahead of the log, unless a snapshot took it there.
        assert!(
            applied <= last || applied == DONOR_LAST_INDEX && snapshot == DONOR_LAST_INDEX,
            "{seen}"
        );
        assert!(applied >= expected.applied, "{seen}");
        assert!(purged <= expected.purged, "{seen}");
        assert!(snapshot <= applied, "{seen}");
        assert_eq!(stores.digests(), self.digests[usize::try_from(applied).unwrap()], "{seen}");

        let vote = stores.log.read_vote().await.unwrap();
        assert!(vote.map_or(0, |vote| vote.leader_id.term) >= expected.vote, "{seen}: {vote:?}");
        for (index, term, ours) in &expected.entries {
            if *index <= purged || *index <= DONOR_LAST_INDEX && applied >= DONOR_LAST_INDEX {
                continue;
            }
            let found = stores.log.try_get_log_entries(*index..=*index).await.unwrap();
            let found = found.first().unwrap_or_else(|| panic!("{seen}: entry {index} is lost"));
            assert_eq!(found.log_id, log_id(*term, NODE, *index), "{seen}");
            if *ours {
                assert_eq!(found.payload, self.script.entry(*term, *index).payload, "{seen}");
            }
        }

        self.check_snapshots(&stores, &seen);
        stores.start().await.unwrap_or_else(|error| panic!("{seen}: {error}"));
        self.finish(stores, &seen).await;
    }

    /// There are at most two complete snapshots, and they are intact.
    fn check_snapshots(&self, stores: &Stores, seen: &str) {
        let root = stores.state.root();
        let whole = names(root, "s-");
        assert!(whole.len() <= 2, "{seen}: {whole:?}");
        for name in whole {
            let path = root.join(name);
            let manifest = Manifest::load(&path.join("MANIFEST.nexus")).unwrap();
            for file in &manifest.files {
                let (bytes, sha256) = checksum(&path.join(&file.name)).unwrap();
                assert_eq!((bytes, &sha256), (file.bytes, &file.sha256), "{seen}: {}", file.name);
            }
        }
        assert_eq!(names(root, "g-").len(), 1, "{seen}: {:?}", names(root, "g-"));
    }

    /// Continues to the end of the log, as replication would.
    async fn finish(&self, mut stores: Stores, seen: &str) {
        let applied = stores.applied();
        let next = applied.map_or(0, |id| id.index + 1);
        let end = self.script.last() + 1;
        stores.log.truncate_after(applied).await.unwrap();
        let rest = self.script.range(LATE_TERM, next..end);
        stores.append(rest.clone()).await;
        stores.apply(rest).await;
        assert_eq!(stores.digests(), self.digests[self.digests.len() - 1], "{seen}: at the end");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kill_between_two_steps_loses_nothing_that_was_acknowledged() {
    let world = World::new().await;
    let mut never = Vec::new();
    for (place, (point, counts)) in POINTS.iter().enumerate() {
        let mut died = false;
        for (number, count) in counts.iter().enumerate() {
            // Every few points, both conditions occur in both ways; `every_kill` takes all
            // combinations.
            let kind = place + number;
            died |= world.crash(point, *count, kind % 2 == 0, kind % 4 < 2).await;
        }
        if !died {
            never.push(point);
        }
    }
    assert!(never.is_empty(), "no process came to {never:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kill_at_any_moment_loses_nothing_that_was_acknowledged() {
    let world = World::new().await;
    let mut random = Random::new(SEED);
    for round in 0..12 {
        let folder = tempfile::tempdir().unwrap();
        let task = world.task(folder.path(), "no such point", round);
        let mut child = command(&task).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let until = Duration::from_millis(30 + random.below(600));
        tokio::time::sleep(until).await;
        child.kill().unwrap();
        child.wait().unwrap();
        world.compare(&task, &Expectations::read(&task.acks)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes: every point, every pass, all four conditions"]
async fn every_kill() {
    let world = World::new().await;
    for (point, counts) in POINTS {
        for count in *counts {
            for (older, truncation) in [(false, false), (false, true), (true, false), (true, true)]
            {
                world.crash(point, *count, older, truncation).await;
            }
        }
    }
}
