//! Bounded disk: few snapshots, half-received ones that resume, a log that shrinks, hostile offers.

use std::fs;
use std::io;
use std::path::Path;

use bytes::Bytes;
use openraft::entry::RaftEntry as _;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _, RaftStateMachine as _};

use super::{NODE, Script, Stores, names};
use crate::snapshot::SnapshotFolder;
use crate::snapshot::manifest::{FileEntry, Manifest};
use crate::snapshot::receive::{Missing, Receiver};
use crate::store::folder::copy_all;
use crate::types::{LogData, LogEntry, Payload, log_id};

async fn write(stores: &mut Stores, script: &Script, range: std::ops::Range<u64>) {
    let entries = script.range(1, range);
    stores.append(entries.clone()).await;
    stores.apply(entries).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_snapshots_leave_at_most_two_folders() {
    let script = Script::new(8, 900);
    let data = tempfile::tempdir().unwrap();
    let mut stores = Stores::open(data.path()).unwrap();
    let root = stores.state.root().to_owned();

    let mut reader: Option<SnapshotFolder> = None;
    let mut postponed = 0;
    for round in 0..30_u64 {
        write(&mut stores, &script, round * 20..round * 20 + 20).await;
        match stores.machine.try_create_snapshot_builder(false).await {
            Some(mut builder) => {
                use openraft::RaftSnapshotBuilder as _;
                builder.build_snapshot().await.unwrap();
            }
            None => postponed += 1,
        }

        // Every sixth snapshot is read for four rounds.
        if round % 6 == 0 {
            reader = stores.snapshots.newest_folder();
        } else if round % 6 == 4 {
            drop(reader.take());
        }
        let folders = names(&root, "s-");
        assert!(folders.len() <= 2, "round {round}: {folders:?}");
        if let Some(reader) = &reader {
            assert!(reader.path().exists(), "round {round}: deleted while it is read");
        }
    }
    assert!(postponed > 0, "nothing was put off, though one was read");
    drop(reader);

    // The same state again gives the same snapshot again.
    let index = stores.build().await;
    assert_eq!(stores.build().await, index);
    assert_eq!(names(&root, "s-").len(), 1);

    // Leftovers of a crash: a partial checkpoint, one that was not renamed, and one without a
    // manifest.
    let newest = stores.snapshots.newest_folder().unwrap().path().to_owned();
    drop(stores);
    copy_all(&newest, &root.join(format!("s-{:020}.new", 5)));
    copy_all(&newest, &root.join(format!("s-{:020}-0000", 7)));
    fs::remove_file(root.join(format!("s-{:020}-0000", 7)).join("MANIFEST.nexus")).unwrap();
    fs::create_dir(root.join(format!("s-{:020}.new.tmp", 9))).unwrap();
    let stores = Stores::open(data.path()).unwrap();
    assert_eq!(names(&root, "s-").len(), 1, "{:?}", names(&root, "s-"));
    assert_eq!(stores.snapshots.newest_folder().unwrap().path(), newest);
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_snapshot_is_postponed() {
    let data = tempfile::tempdir().unwrap();
    let script = Script::new(5, 200);
    let mut stores = Stores::open(data.path()).unwrap();
    let root = stores.state.root().to_owned();
    for (range, earlier) in [(0..50, 0), (50..100, 49)] {
        let index = range.end - 1;
        write(&mut stores, &script, range).await;
        // A file in the way makes the checkpoint fail.
        let place = root.join(format!("s-{index:020}.new"));
        fs::write(&place, "").unwrap();
        assert_eq!(stores.build().await, earlier);
        fs::remove_file(&place).unwrap();
        assert_eq!(stores.build().await, index);
    }
}

/// Has every checkpoint at this index fail, as on a file system without hard links.
fn refuse_links(root: &Path, index: u64) {
    fs::write(root.join(format!("s-{index:020}.new.tmp")), "").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_is_copied_without_hard_links() {
    let data = tempfile::tempdir().unwrap();
    let script = Script::new(6, 900);
    let mut stores = Stores::open(data.path()).unwrap();
    write(&mut stores, &script, 0..800).await;
    refuse_links(stores.state.root(), 799);
    assert_eq!(stores.build().await, 799);
    let snapshot = stores.snapshots.newest_folder().unwrap();
    assert_eq!(snapshot.verify(nexus_domain::STATE_VERSION).unwrap(), None);
    // Another member can install it.
    let data = tempfile::tempdir().unwrap();
    let mut other = Stores::open(data.path()).unwrap();
    let receiver = Receiver::new(other.state.root());
    let manifest = snapshot.manifest();
    let missing = receiver.begin(manifest.clone(), None).unwrap();
    send(&receiver, &snapshot, &missing, usize::MAX);
    let received = receiver.finish(&manifest.id()).unwrap();
    other.machine.install_snapshot(&manifest.meta().unwrap(), received).await.unwrap();
    assert_eq!(other.digests(), stores.digests());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_abandoned_transfer_stops_no_snapshot() {
    let donor = Donor::new().await;
    let data = tempfile::tempdir().unwrap();
    let script = Script::new(7, 200);
    let mut stores = Stores::open(data.path()).unwrap();
    write(&mut stores, &script, 0..50).await;
    stores.build().await;
    let receiver = Receiver::new(stores.state.root());
    let own = stores.snapshots.newest_folder();
    receiver.begin(donor.snapshot().manifest().clone(), own.as_ref()).unwrap();
    drop(own);
    for end in [100, 150] {
        write(&mut stores, &script, end - 50..end).await;
        assert!(stores.machine.try_create_snapshot_builder(false).await.is_some(), "{end}");
        assert_eq!(stores.build().await, end - 1);
    }
}

/// A donor with a snapshot of several files.
struct Donor {
    _data: tempfile::TempDir,
    stores: Stores,
    script: Script,
}

impl Donor {
    async fn new() -> Self {
        let data = tempfile::tempdir().unwrap();
        let script = Script::new(21, 900);
        let mut stores = Stores::open(data.path()).unwrap();
        // So few tables that RocksDB does not merge them in the meantime.
        write(&mut stores, &script, 0..200).await;
        stores.state.current().flush().unwrap();
        write(&mut stores, &script, 200..400).await;
        stores.build().await;
        Self { _data: data, stores, script }
    }

    fn snapshot(&self) -> SnapshotFolder {
        self.stores.snapshots.newest_folder().unwrap()
    }
}

fn file(manifest: &Manifest, part: Missing) -> &FileEntry {
    &manifest.files[usize::try_from(part.file).unwrap()]
}

/// Sends what is missing in small chunks, `most` bytes at most.
fn send(receiver: &Receiver, from: &SnapshotFolder, missing: &[Missing], mut most: usize) {
    let manifest = from.manifest();
    for part in missing {
        let bytes = fs::read(from.path().join(&file(manifest, *part).name)).unwrap();
        let mut offset = part.offset;
        for chunk in bytes[usize::try_from(offset).unwrap()..].chunks(700) {
            if most < chunk.len() {
                return;
            }
            most -= chunk.len();
            receiver.chunk(&manifest.id(), part.file, offset, chunk).unwrap();
            offset += u64::try_from(chunk.len()).unwrap();
        }
    }
}

fn wanted(manifest: &Manifest, missing: &[Missing]) -> u64 {
    missing.iter().map(|part| file(manifest, *part).bytes - part.offset).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn transfer_resumes_with_only_the_missing_parts() {
    let mut donor = Donor::new().await;
    let data = tempfile::tempdir().unwrap();
    let mut stores = Stores::open(data.path()).unwrap();
    let root = stores.state.root().to_owned();
    let snapshot = donor.snapshot();
    let manifest = snapshot.manifest().clone();

    let receiver = Receiver::new(&root);
    let missing = receiver.begin(manifest.clone(), None).unwrap();
    assert_eq!(wanted(&manifest, &missing), manifest.total());
    send(&receiver, &snapshot, &missing, 7000);
    // The node dies, and is offered the same snapshot again.
    drop(stores);
    stores = Stores::open(data.path()).unwrap();
    let receiver = Receiver::new(&root);
    let missing = receiver.begin(manifest.clone(), None).unwrap();
    assert_eq!(wanted(&manifest, &missing), manifest.total() - 7000);

    // The donor advances and offers a newer snapshot. Complete tables are not sent again.
    write(&mut donor.stores, &donor.script, 400..500).await;
    send(&receiver, &snapshot, &missing, usize::MAX);
    donor.stores.build().await;
    let newer = donor.snapshot();
    let next = newer.manifest().clone();
    let missing = receiver.begin(next.clone(), None).unwrap();
    let tables = |manifest: &Manifest| -> Vec<FileEntry> {
        manifest.files.iter().filter(|file| file.name.ends_with(".sst")).cloned().collect()
    };
    let shared = tables(&next).iter().filter(|file| tables(&manifest).contains(file)).count();
    assert!(shared >= 2, "{next:?}");
    let asked = missing.iter().filter(|part| file(&next, **part).name.ends_with(".sst")).count();
    assert_eq!(asked, tables(&next).len() - shared);
    assert_eq!(names(&root, "r-").len(), 1, "the older half-received one is gone");

    // A byte is damaged on this disk: that is found at the end, and only that file is requested
    // again.
    send(&receiver, &newer, &missing, usize::MAX);
    let victim = tables(&next)[0].name.clone();
    let path = root.join(format!("r-{}", next.id())).join(&victim);
    let mut bytes = fs::read(&path).unwrap();
    bytes[20] ^= 1;
    fs::remove_file(&path).unwrap();
    fs::write(&path, bytes).unwrap();
    let error = receiver.finish(&next.id()).unwrap_err();
    assert!(error.to_string().contains(&victim), "{error}");
    let missing = receiver.begin(next.clone(), None).unwrap();
    assert_eq!(missing.len(), 1, "{missing:?}");
    assert_eq!(file(&next, missing[0]).name, victim);
    send(&receiver, &newer, &missing, usize::MAX);

    // Received completely but not installed: a start makes it half-received again, and nothing is
    // lost.
    let folder = receiver.finish(&next.id()).unwrap();
    let place = folder.path().to_owned();
    let spare = data.path().join("spare");
    fs::rename(&place, &spare).unwrap();
    fs::create_dir(&place).unwrap();
    drop((folder, stores));
    // As if the process had died instead.
    fs::rename(&spare, &place).unwrap();
    let mut stores = Stores::open(data.path()).unwrap();
    assert!(stores.snapshots.newest_folder().is_none());
    stores.start().await.unwrap();
    assert_eq!(stores.applied(), None);
    let receiver = Receiver::new(&root);
    assert_eq!(receiver.begin(next.clone(), None).unwrap(), []);
    let folder = receiver.finish(&next.id()).unwrap();
    assert_eq!(folder.verify(nexus_domain::STATE_VERSION).unwrap(), None);
    let meta = folder.manifest().meta().unwrap();
    stores.machine.install_snapshot(&meta, folder).await.unwrap();
    assert_eq!(stores.digests(), donor.stores.digests());

    // Offered once more, it is taken from this disk, and is the same folder.
    let own = stores.snapshots.newest_folder().unwrap();
    let missing = receiver.begin(next.clone(), Some(&own)).unwrap();
    assert!(missing.iter().all(|part| !file(&next, *part).name.ends_with(".sst")));
    send(&receiver, &newer, &missing, usize::MAX);
    let again = receiver.finish(&next.id()).unwrap();
    assert_eq!(again.path(), own.path());
    drop(again);
    assert!(own.path().exists());
    assert_eq!(names(&root, "r-"), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_is_not_installed_is_deleted_with_its_last_handle() {
    let donor = Donor::new().await;
    let data = tempfile::tempdir().unwrap();
    let stores = Stores::open(data.path()).unwrap();
    let root = stores.state.root().to_owned();
    let snapshot = donor.snapshot();
    let receiver = Receiver::new(&root);
    let missing = receiver.begin(snapshot.manifest().clone(), None).unwrap();
    send(&receiver, &snapshot, &missing, usize::MAX);
    let folder = receiver.finish(&snapshot.manifest().id()).unwrap();
    assert_eq!(names(&root, "s-").len(), 1);
    drop(folder);
    assert_eq!(names(&root, "s-").len(), 0);
}

fn refusal(result: io::Result<Vec<Missing>>) -> String {
    result.expect_err("a hostile offer was taken").to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn hostile_offers_are_refused_and_leave_nothing() {
    let donor = Donor::new().await;
    let good = donor.snapshot().manifest().clone();
    let data = tempfile::tempdir().unwrap();
    let stores = Stores::open(data.path()).unwrap();
    let root = stores.state.root().to_owned();
    let receiver = Receiver::new(&root);
    let before = names(&root, "");
    let long = "a".repeat(65);
    let bad_names = [
        "../../log/CURRENT",
        "/etc/passwd",
        "..",
        ".",
        "",
        "a/b",
        "a\\b",
        "sub/../x.sst",
        ".hidden",
        "CON\0",
        "MANIFEST.nexus",
        "manifest.NEXUS",
        "ü.sst",
        &long,
    ];
    for name in bad_names {
        let mut manifest = good.clone();
        manifest.files[0].name = name.into();
        let text = refusal(receiver.begin(manifest, None));
        assert!(text.contains("is not a plain file name"), "{name:?}: {text}");
    }
    let with = |change: &dyn Fn(&mut Manifest)| {
        let mut manifest = good.clone();
        change(&mut manifest);
        refusal(receiver.begin(manifest, None))
    };
    let one = good.files[0].clone();
    assert!(with(&|bad| bad.format = 2).contains("snapshot format 2"));
    assert!(with(&|bad| bad.files = vec![one.clone(); 10_001]).contains("10001 files"));
    assert!(with(&|bad| bad.files.push(one.clone())).contains("named twice"));
    assert!(with(&|bad| bad.files[0].sha256 = vec![1; 31]).contains("no SHA-256"));
    assert!(with(&|bad| bad.meta.last = None).contains("no log position"));
    let huge = |bad: &mut Manifest| {
        bad.files[0].bytes = u64::MAX;
        bad.files[1].bytes = u64::MAX;
    };
    assert!(with(&huge).contains("the total size is impossible"));
    assert_eq!(names(&root, ""), before, "something was written for a refused offer");
    let text = with(&|bad| bad.files[0].bytes = 1 << 60);
    assert!(text.contains("bytes, ") && text.contains(" free"), "{text}");
    assert!(Manifest::load(Path::new("/nonexistent")).is_err());

    // Chunks: only the next one of a file in the offer, and never beyond its end.
    let id = good.id();
    let missing = receiver.begin(good.clone(), None).unwrap();
    let part = missing[0];
    let bytes = file(&good, part).bytes;
    let chunk = |id: &str, file, offset, bytes: &[u8]| receiver.chunk(id, file, offset, bytes);
    assert!(chunk("another", part.file, 0, b"x").is_err());
    assert!(chunk(&id, 9999, 0, b"x").is_err());
    assert!(chunk(&id, part.file, bytes, b"x").is_err());
    assert!(chunk(&id, part.file, u64::MAX, b"x").is_err());
    assert!(chunk(&id, part.file, 1, b"x").is_err());
    assert!(receiver.finish(&id).is_err(), "nothing was received");
    assert!(receiver.finish("../..").is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn chunks_never_reach_a_table_in_use() {
    let donor = Donor::new().await;
    let snapshot = donor.snapshot();
    let manifest = snapshot.manifest().clone();
    let copy = tempfile::tempdir().unwrap();
    let receiver = Receiver::new(copy.path());
    let missing = receiver.begin(manifest.clone(), Some(&snapshot)).unwrap();
    let linked = (0_u32..).zip(&manifest.files).find(|(number, file)| {
        file.name.ends_with(".sst") && missing.iter().all(|part| part.file != *number)
    });
    let (number, entry) = linked.unwrap();
    let before = fs::read(snapshot.path().join(&entry.name)).unwrap();
    assert!(receiver.chunk(&manifest.id(), number, 0, b"garbage").is_err());
    assert_eq!(fs::read(snapshot.path().join(&entry.name)).unwrap(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purged_log_shrinks_on_disk() {
    let data = tempfile::tempdir().unwrap();
    let mut stores = Stores::open(data.path()).unwrap();
    let folder = data.path().join("log");
    let size = || -> u64 {
        let files = names(&folder, "").into_iter();
        files.filter_map(|name| fs::metadata(folder.join(name)).ok()).map(|file| file.len()).sum()
    };
    let mut most = 0;
    let mut next = 0;
    // 160 MiB of incompressible entries through a log that keeps the last 16 MiB.
    let mut random = nexus_domain::testing::Random::new(1);
    for _ in 0..160 {
        let entries: Vec<LogEntry> = (next..next + 16)
            .map(|index| {
                let bytes: Vec<u8> =
                    (0..8 << 10).flat_map(|_| random.number().to_be_bytes()).collect();
                LogEntry::new(log_id(1, NODE, index), Payload::Normal(LogData(Bytes::from(bytes))))
            })
            .collect();
        stores.append(entries).await;
        next += 16;
        if let Some(upto) = next.checked_sub(257) {
            stores.log.purge(log_id(1, NODE, upto)).await.unwrap();
        }
        most = most.max(size());
    }
    println!("log of 16 MiB kept: {} MiB at most, {} at the end", most >> 20, size() >> 20);
    assert!(most < 96 << 20, "{most} bytes");
    let kept = stores.log.try_get_log_entries(..).await.unwrap();
    assert_eq!(kept.len(), 256);
    let kept = stores.log.kept_bytes();
    assert!((16 << 20..17 << 20).contains(&kept), "{kept} bytes of 16 MiB");
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_of_a_newer_binary_is_detected_before_install() {
    let data = tempfile::tempdir().unwrap();
    let script = Script::new(21, 200);
    let mut stores = Stores::open(data.path()).unwrap();
    write(&mut stores, &script, 0..100).await;
    // The state version, one row.
    let newer = nexus_domain::codec::encode_value(&(nexus_domain::STATE_VERSION + 1));
    stores.state.current().put([0x02], newer).unwrap();
    stores.build().await;
    let folder = stores.snapshots.newest_folder().unwrap();
    let why = folder.verify(nexus_domain::STATE_VERSION).unwrap();
    assert!(why.as_ref().is_some_and(|why| why.contains("install a newer nexus")), "{why:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn open_database_is_not_reopened_or_modified() {
    let data = tempfile::tempdir().unwrap();
    let stores = Stores::open(data.path()).unwrap();
    let logs = |path: &Path| names(path, "LOG");
    let state = stores.state.current().path().to_owned();
    let before = (logs(&data.path().join("log")), logs(&state));
    let refused = Stores::open(data.path()).err().unwrap().to_string();
    assert!(refused.contains("is open in this process already"), "{refused}");
    assert_eq!((logs(&data.path().join("log")), logs(&state)), before);
    // A reader of the state keeps it open; when the reader is gone, it can be opened again.
    let reader = stores.state.current();
    drop(stores);
    let refused = Stores::open(data.path()).err().unwrap().to_string();
    assert!(refused.contains(&format!("{}: is open", state.display())), "{refused}");
    drop(reader);
    Stores::open(data.path()).unwrap();
}
