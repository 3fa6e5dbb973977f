//! Disaster recovery: restoring a backup, and recovering from a surviving machine.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::command::Room;
use nexus_domain::{NodeId, chat, cluster, digest, invariants};
use nexus_rt::{Clock as _, Jobs, SystemClock};
use openraft::ChangeMembers;
use tempfile::TempDir;

use super::{Node, TIMEOUT, config, wait_for};
use crate::recovery::unpack::unpack;
use crate::snapshot::build::copy_state;
use crate::store::state::first_generation;
use crate::{
    ATTACHMENTS_FOLDER, BackupError, Folder, OpenError, RebuildError, RebuildTarget, Rebuilt, Role,
    Start, attachment_names, inspect, recover, remove_attachments, restore, summarize_folder,
    wait_until_closed,
};

fn destination(folder: &Path) -> RebuildTarget {
    RebuildTarget {
        data: folder.to_owned(),
        name: "new".to_owned(),
        host: "new".to_owned(),
        wall_millis: SystemClock.wall_millis(),
        jobs: Jobs::new(),
    }
}

async fn backup(node: &Node, file: &Path) {
    let backup = node.cluster.backup().await.unwrap();
    assert_eq!(backup.stale, None);
    backup.value.write(fs::File::create(file).unwrap()).unwrap();
    assert_eq!(fs::metadata(file).unwrap().len(), backup.value.bytes());
}

async fn restored(file: &Path, folder: &TempDir) -> Result<Rebuilt, RebuildError> {
    let made = restore(&destination(folder.path()), file, |read, of| assert!(read <= of)).await?;
    made.damage.map_or(Ok(made.cluster), |damage| Err(damage.into()))
}

fn messages(node: &Node) -> u64 {
    node.cluster.read_local(|view| chat::last_id(view, &Room::Global)).unwrap()
}

/// Starts the new cluster, joins a second machine, and checks that both have the old data.
async fn assert_resumes(folder: &TempDir, made: &Rebuilt, count: u64) {
    let held = inspect(folder.path()).unwrap();
    assert!(matches!(held, Folder::Member { cluster, .. } if cluster == made.cluster));
    let config = config(folder.path(), "new", Arc::new(SystemClock));
    let node = Node::open(config, Start::Resume).await.unwrap();

    assert!(node.cluster.ready(TIMEOUT).await, "{:?}", node.cluster.local_status());
    assert_eq!(node.cluster.node(), NodeId(made.index + 1), "ids are never used again");
    assert_eq!(messages(&node), count);
    node.register("mcp-a").await;
    node.post("mcp-a", 3, 10).await;

    let folder = tempfile::tempdir().unwrap();
    let two = Node::join(&folder, "two", &node, Role::Learner).await;
    let applied = node.cluster.local_status().applied;
    assert!(two.cluster.wait_applied(applied, TIMEOUT).await);
    assert_eq!(messages(&two), count + 3);

    let probe = |node: &Node| {
        let read = node.cluster.read_local(|view| {
            assert_eq!(digest::recompute(view)?, digest::read(view)?);
            assert_eq!(invariants::check(view)?, Vec::<String>::new());
            let names = cluster::members(view)?.into_iter().map(|member| member.name);
            Ok(names.collect::<Vec<_>>())
        });
        read.unwrap()
    };
    assert_eq!(probe(&node), ["new", "two"]);
    assert_eq!(probe(&two), ["new", "two"]);
    two.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_restores_as_a_new_cluster() {
    let folders = [(); 4].map(|()| tempfile::tempdir().unwrap());
    let node = Node::found(&folders[0], Arc::new(SystemClock)).await;
    node.register("mcp-a").await;
    node.post("mcp-a", 40, 2_000).await;
    let file = folders[1].path().join("backup.tar");
    backup(&node, &file).await;
    // Later writes are not in the backup.
    node.post("mcp-a", 5, 10).await;
    node.stop().await;
    let made = restored(&file, &folders[2]).await.unwrap();
    assert_eq!(made.members, ["one"]);
    assert_resumes(&folders[2], &made, 40).await;
    let again = restored(&file, &folders[3]).await.unwrap();
    assert_ne!(again.cluster, made.cluster, "each is a cluster of its own");
}

/// The position of a file in a tar archive.
struct Position {
    name: String,
    header: usize,
    content: usize,
    end: usize,
}

fn layout(archive: &[u8]) -> Vec<Position> {
    let offset = |offset: u64| usize::try_from(offset).unwrap();
    let mut archive = tar::Archive::new(archive);
    let entries = archive.entries().unwrap().map(Result::unwrap);
    let positions = entries.map(|entry| Position {
        name: entry.path().unwrap().display().to_string(),
        header: offset(entry.raw_header_position()),
        content: offset(entry.raw_file_position()),
        end: offset(entry.raw_file_position() + entry.size()),
    });
    positions.collect()
}

/// Returns a backup with an attachment of 1,000 bytes for each name.
async fn backup_with(names: &[&str]) -> Vec<u8> {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = Node::found(&folders[0], Arc::new(SystemClock)).await;
    let objects = folders[1].path().join("objects");
    fs::write(&objects, [7; 1_000]).unwrap();
    let mut backup = node.cluster.backup().await.unwrap().value;
    for name in names {
        backup.attach(name, fs::File::open(&objects).unwrap()).unwrap();
    }
    let mut whole = Vec::new();
    backup.write(&mut whole).unwrap();
    drop(backup);
    node.stop().await;
    whole
}

/// Unpacks a backup. Returns the damage after its state, and the names of the intact attachments.
fn unpacked(backup: &[u8]) -> Result<(Option<BackupError>, Vec<String>), BackupError> {
    let folder = tempfile::tempdir().unwrap();
    let [file, state, attached] = ["file", "state", "attached"].map(|it| folder.path().join(it));
    fs::write(&file, backup).unwrap();
    let damage = unpack(&file, &state, Some(&attached), &|_, _| {})?;
    let entries = fs::read_dir(attached).into_iter().flatten().map(Result::unwrap);
    let mut names: Vec<_> = entries.map(|it| it.file_name().into_string().unwrap()).collect();
    names.sort();
    Ok((damage, names))
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_and_truncation_are_told_apart_in_every_file() {
    let whole = backup_with(&["shop"]).await;
    let layout = layout(&whole);
    assert_eq!(layout.last().unwrap().name, "shop");
    for Position { name, header, content, end } in layout.into_iter().skip(1) {
        let assert_reported = |bytes: &[u8], expected: String| {
            let error = match name.as_str() {
                "attachments" | "shop" => unpacked(bytes).unwrap().0.unwrap(),
                _ => unpacked(bytes).unwrap_err(),
            };
            assert!(error.to_string().contains(&expected), "expected {expected:?}, got {error}");
        };
        let mut zeroed = whole.clone();
        zeroed[header..content].fill(0);
        assert_reported(&zeroed, format!("is damaged in {name}:"));
        // In an empty file, the last byte is the header's.
        for position in [header, header + 124, content - 1, content.min(end - 1), end - 1] {
            assert_reported(&whole[..position], format!("is truncated in {name}:"));
            let mut flipped = whole.clone();
            flipped[position] ^= 1;
            assert_reported(&flipped, format!("is damaged in {name}:"));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn zeroed_attachments_are_told_apart_from_the_end_of_a_backup() {
    let whole = backup_with(&["shop"]).await;
    let list = layout(&whole).into_iter().find(|it| it.name == "attachments").unwrap();
    let (state, attached) = whole.split_at(list.header);
    let damage_with = |zeros: usize, rest: &[u8]| {
        unpacked(&[state, vec![0; zeros].as_slice(), rest].concat()).unwrap().0
    };
    for zeros in (256..=attached.len()).step_by(256) {
        let error = damage_with(zeros, &attached[zeros..]).unwrap();
        assert!(error.to_string().contains("is damaged in attachments:"), "{zeros}: {error}");
    }
    for zeros in [512, 1_024] {
        assert!(damage_with(zeros, &[]).is_none(), "{zeros}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn intact_attachments_are_unpacked_beside_a_damaged_one() {
    let whole = backup_with(&["a", "b", "c"]).await;
    let middle = layout(&whole).into_iter().find(|it| it.name == "b").unwrap();
    let flipped = |position: usize| {
        let mut bytes = whole.clone();
        bytes[position] ^= 1;
        bytes
    };
    for (bytes, intact) in [
        (flipped(middle.content), "a c"),
        (flipped(middle.header), "a"),
        (whole[..middle.end - 1].to_vec(), "a"),
    ] {
        let (damage, names) = unpacked(&bytes).unwrap();
        assert!(damage.unwrap().to_string().contains(" in b:"));
        assert_eq!(names.join(" "), intact);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_backup_is_reported() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = Node::found(&folders[0], Arc::new(SystemClock)).await;
    node.register("mcp-a").await;
    node.post("mcp-a", 40, 2_000).await;
    let file = folders[1].path().join("backup.tar");
    backup(&node, &file).await;
    node.stop().await;
    let whole = fs::read(&file).unwrap();

    let last_byte = layout(&whole)[1].end - 1;
    let mut flipped = whole.clone();
    flipped[last_byte] ^= 1;
    let short = "is truncated in";
    let other = "is not a nexus backup";

    for (bytes, said) in [
        (&whole[..whole.len() / 2], short),
        (&whole[..600], short),
        (&whole[..100], other),
        (&[][..], other),
        (&b"{\"a\": 1}".repeat(200)[..], other),
        (&flipped[..], "is damaged in"),
    ] {
        fs::write(&file, bytes).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let error = restored(&file, &folder).await.unwrap_err();
        assert!(error.to_string().contains(said), "{} bytes: {error}", bytes.len());
        assert!(!matches!(inspect(folder.path()), Ok(Folder::Member { .. })));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn attachments_are_verified_and_can_be_removed() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = Node::found(&folders[0], Arc::new(SystemClock)).await;
    let file = folders[1].path().join("backup.tar");
    let objects = folders[1].path().join("objects");
    fs::write(&objects, [7; 10_000]).unwrap();
    let mut backup = node.cluster.backup().await.unwrap().value;
    let plain_bytes = backup.bytes();
    assert_eq!(cluster::members(&backup.state().unwrap()).unwrap().len(), 1);
    backup.attach("../shop", fs::File::open(&objects).unwrap()).unwrap_err();
    backup.attach("shop", fs::File::open(&objects).unwrap()).unwrap();
    backup.write(fs::File::create(&file).unwrap()).unwrap();
    let whole = fs::read(&file).unwrap();
    assert_eq!(u64::try_from(whole.len()).unwrap(), backup.bytes());
    drop(backup);
    node.stop().await;

    let mut flipped = whole.clone();
    flipped[whole.len() - 5_000] ^= 1;
    let cut = &whole[..whole.len() - 5_000];
    for (bytes, said) in [(cut, "is truncated in shop"), (&flipped[..], "is damaged in shop")] {
        fs::write(&file, bytes).unwrap();
        let error = restored(&file, &tempfile::tempdir().unwrap()).await.unwrap_err();
        assert!(error.to_string().contains(said), "{error}");
    }
    let [with, without] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    fs::write(&file, whole).unwrap();
    restored(&file, &with).await.unwrap();
    assert_eq!(fs::read(with.path().join(ATTACHMENTS_FOLDER).join("shop")).unwrap(), [7; 10_000]);
    assert_eq!(attachment_names(&file).unwrap(), ["shop"]);
    assert_eq!(remove_attachments(&file).unwrap(), plain_bytes);
    assert!(attachment_names(&file).unwrap().is_empty());
    assert_eq!(fs::metadata(&file).unwrap().len(), plain_bytes);
    restored(&file, &without).await.unwrap();
    assert!(!without.path().join(ATTACHMENTS_FOLDER).exists());
}

/// After the voter of two machines is lost, the other one has every acknowledged write.
#[tokio::test(flavor = "multi_thread")]
async fn recovery_keeps_all_acknowledged_writes() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let one = Node::found(&folders[0], Arc::new(SystemClock)).await;
    one.register("mcp-a").await;
    let two = Node::join(&folders[1], "two", &one, Role::Voter).await;
    wait_for("a copy", || one.cluster.core.copies.keeping_up().len(), |up| *up == 1).await;
    one.post("mcp-a", 60, 100).await;
    let as_of = || two.cluster.core.freshness.as_of();
    wait_for("word of a quorum", as_of, Option::is_some).await;

    // The voter stops without handing over.
    one.cluster.core.condition.begin_stopping();
    two.stop().await;
    assert!(wait_until_closed(folders[1].path(), TIMEOUT).await);

    let lost = recover(&destination(folders[2].path()), folders[1].path(), false).await.unwrap();
    assert_eq!(lost.cluster.members, ["one", "two"]);
    assert!(!lost.is_complete, "another machine may have answered alone");
    assert!(lost.complete_until.is_some());
    assert_resumes(&folders[2], &lost.cluster, 60).await;
    one.stop().await;

    // The old folder is unchanged.
    let config = config(folders[0].path(), "one", Arc::new(SystemClock));
    let one = Node::start(config).await.unwrap();
    assert_eq!(messages(&one), 60);
    one.stop().await;
}

/// A power failure takes the state's unsynced tail, and the note of the last commit.
#[tokio::test(flavor = "multi_thread")]
async fn only_voter_drops_no_write_as_unconfirmed() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let data = folders[0].path();
    let one = Node::found(&folders[0], Arc::new(SystemClock)).await;
    one.register("mcp-a").await;
    let synced = folders[1].path().join("synced");
    copy_state(&one.cluster.core.state.current(), &synced).unwrap();
    one.post("mcp-a", 1, 100).await;
    one.stop().await;
    assert!(wait_until_closed(data, TIMEOUT).await);

    fs::remove_dir_all(data.join("state")).unwrap();
    fs::create_dir(data.join("state")).unwrap();
    fs::rename(synced, first_generation(data)).unwrap();

    let saved = recover(&destination(folders[2].path()), data, true).await.unwrap();
    assert!(saved.is_complete && saved.unconfirmed.is_empty(), "{saved:?}");
    assert_resumes(&folders[2], &saved.cluster, 1).await;
}

/// The vote was being handed over when the machine that should get it was lost.
#[tokio::test(flavor = "multi_thread")]
async fn recovery_works_after_interrupted_vote_transfer() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let one = Node::found(&folders[0], Arc::new(SystemClock)).await;
    one.register("mcp-a").await;
    one.post("mcp-a", 10, 100).await;
    let two = Node::join(&folders[1], "two", &one, Role::Voter).await;
    let applied = one.cluster.local_status().applied;
    assert!(two.cluster.wait_applied(applied, TIMEOUT).await);
    let successor = two.cluster.node();
    two.stop().await;
    let change = ChangeMembers::ReplaceAllVoters([successor].into());
    let changing = one.cluster.core.raft().change_membership(change, true);
    let changed = tokio::time::timeout(Duration::from_millis(500), changing).await;
    assert!(changed.is_err(), "nobody is there to agree");
    one.stop().await;
    assert!(wait_until_closed(folders[0].path(), TIMEOUT).await);
    let summary = summarize_folder(folders[0].path()).await.unwrap();
    assert!(!summary.is_sole_voter(), "{summary:?}");
    assert_eq!(summary.voters, ["one", "two"]);
    let saved = recover(&destination(folders[2].path()), folders[0].path(), false).await.unwrap();
    assert_resumes(&folders[2], &saved.cluster, 10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_works_with_a_damaged_key() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let one = Node::found(&folders[0], Arc::new(SystemClock)).await;
    one.register("mcp-a").await;
    one.post("mcp-a", 5, 100).await;
    one.stop().await;
    assert!(wait_until_closed(folders[0].path(), TIMEOUT).await);
    fs::write(folders[0].path().join("node.key"), "torn").unwrap();
    let saved = recover(&destination(folders[1].path()), folders[0].path(), false).await.unwrap();
    // A damaged former key does not prevent the start either.
    let former = folders[1].path().join("former");
    fs::create_dir(&former).unwrap();
    fs::write(former.join("node.key"), "torn").unwrap();
    assert_resumes(&folders[1], &saved.cluster, 5).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_without_a_member_cannot_be_recovered() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let recovered = recover(&destination(folders[1].path()), folders[0].path(), false).await;
    let error = recovered.unwrap_err();
    assert!(matches!(error, RebuildError::Refused(_)), "{error}");
    let opened = Node::open(config(folders[1].path(), "new", Arc::new(SystemClock)), Start::Resume);
    assert!(matches!(opened.await, Err(OpenError::Folder { .. })));
}
