//! An old folder that cannot be converted gives one clear error, stays as it is, and opens once the
//! cause is gone.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use nexus_tests::api::projects::sha256;
use nexus_tests::command::{self, Output};
use nexus_tests::disk::Disk;
use nexus_tests::process::Node;

use super::check_one_node;
use super::fixture::{Fixture, Kind, releases};

/// The files that hold the data, or say which binary may open it.
const DATA: [&str; 5] = ["format", "member", "log", "log.mark", "state"];

/// Unpacks the single node of the last release.
fn last_release(parent: &Path) -> (Fixture, Node) {
    let fixture = Fixture::unpack(releases().last().unwrap(), Kind::Single, parent);
    let [desk] = fixture.nodes(["desk"]);
    (fixture, desk)
}

/// Returns a file, or all files in a folder.
fn files(path: &Path) -> Vec<PathBuf> {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files(&entry.unwrap().path())).collect(),
        Err(_not_a_folder) => vec![path.to_owned()],
    }
}

fn hashes(node: &Node) -> BTreeMap<PathBuf, String> {
    let paths = DATA.iter().flat_map(|name| files(&node.data().join(name)));
    paths.map(|path| (path.clone(), sha256(&std::fs::read(path).unwrap()))).collect()
}

/// Asserts that every file of the old data still has its content.
fn assert_unchanged(before: &BTreeMap<PathBuf, String>, node: &Node) {
    let after = hashes(node);
    let changed = before.iter().filter(|(path, hash)| after.get(*path) != Some(hash));
    let changed: Vec<&PathBuf> = changed.map(|(path, _)| path).collect();
    assert!(changed.is_empty(), "a failed start has changed {changed:#?}");
}

/// Asserts that a start has failed with one error, which has these words.
fn assert_one_error(output: &Output, words: &[&str]) {
    assert_eq!(output.code(), 1, "{output}");
    assert!(!output.stderr.contains("panicked"), "{output}");
    let errors: Vec<&str> = output.stderr.split("error: ").skip(1).collect();
    let count = output.stderr.lines().filter(|line| line.starts_with("error: ")).count();
    assert_eq!(count, 1, "{output}");
    for word in words {
        assert!(errors.iter().any(|error| error.contains(word)), "no {word:?} in {output}");
    }
}

/// Asserts that two starts in a row fail in the same way, and change nothing.
async fn assert_refused(node: &mut Node, words: &[&str]) {
    let before = hashes(node);
    for _attempt in 0..2 {
        node.launch(&[]);
        let output = node.try_ready().await.expect_err("the node must not start");
        assert_one_error(&output, words);
        assert_unchanged(&before, node);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn folder_of_a_newer_release_is_refused() {
    let (fixture, mut desk) = last_release(&command::scratch());
    let path = desk.data().join("format");
    let format = std::fs::read(&path).unwrap();

    std::fs::write(&path, "3\n").unwrap();
    assert_refused(&mut desk, &[path.to_str().unwrap(), "format 3"]).await;

    std::fs::write(&path, format).unwrap();
    check_one_node(&fixture, desk).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_state_is_refused() {
    let (fixture, mut desk) = last_release(&command::scratch());
    // The snapshot beside it has the same tables, but a start does not read those.
    let state = desk.data().join("state/g-000001");
    let tables = files(&state).into_iter().filter(|path| path.extension() == Some("sst".as_ref()));
    let table = tables.max_by_key(|path| path.metadata().unwrap().len()).unwrap();
    let intact = std::fs::read(&table).unwrap();

    // A damaged row is noticed only when it is read, and a short table when it is opened.
    let mut flipped = intact.clone();
    flipped[intact.len() / 4] ^= 0xff;
    for damaged in [&flipped[..], &intact[..intact.len() / 2]] {
        std::fs::write(&table, damaged).unwrap();
        assert_refused(&mut desk, &[state.to_str().unwrap(), "damaged"]).await;
    }

    std::fs::write(&table, intact).unwrap();
    check_one_node(&fixture, desk).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_disk_is_refused() {
    let Some(disk) = Disk::mount("size=256m") else { return };
    let (fixture, mut desk) = last_release(disk.path());

    let filler = disk.fill();
    assert_refused(&mut desk, &["space"]).await;

    std::fs::remove_file(filler).unwrap();
    check_one_node(&fixture, desk).await;
}

/// With more space each time, the disk fills up at a later step of the conversion.
#[tokio::test(flavor = "multi_thread")]
async fn disk_that_fills_up_during_the_conversion_loses_nothing() {
    const STEP_BYTES: u64 = 32 << 10;
    let Some(disk) = Disk::mount("size=256m") else { return };
    let (fixture, mut desk) = last_release(disk.path());
    let filler = std::fs::File::options().write(true).open(disk.fill()).unwrap();

    for step in 0.. {
        let bytes = filler.metadata().unwrap().len();
        filler.set_len(bytes.checked_sub(STEP_BYTES << (step / 4)).unwrap()).unwrap();
        desk.launch(&[]);
        match desk.try_ready().await {
            Ok(_) => break,
            Err(output) => assert_one_error(&output, &["space"]),
        }
    }

    desk.kill();
    filler.set_len(0).unwrap();
    check_one_node(&fixture, desk).await;
}
