//! Tests of the plan for each combination of folder, settings and command line.

use std::io::ErrorKind;

use nexus_domain::NodeId;
use nexus_node_config::{Flags, Folder};

use super::error::full_hint;
use super::*;

fn config(expected: Option<&str>, flags: Flags) -> (tempfile::TempDir, Config) {
    let temp = tempfile::tempdir().unwrap();
    let folder = Folder::find(Some(temp.path())).unwrap();
    if let Some(expected) = expected {
        let text = format!("{{\"clusterId\": \"{expected}\"}}");
        std::fs::write(folder.settings(), text).unwrap();
    }
    let config = Config::load(folder, flags).unwrap();
    (temp, config)
}

fn member(cluster: &str) -> FolderState {
    FolderState::Member { cluster: cluster.to_owned(), node: NodeId(1), name: "n".to_owned() }
}

#[test]
fn empty_folder_creates_a_cluster_unless_one_is_expected() {
    let (_temp, fresh) = config(None, Flags::default());
    assert_eq!(plan(&FolderState::Empty, &fresh).unwrap(), Plan::Create);
    let (_temp, lost) = config(Some("c"), Flags::default());
    let error = plan(&FolderState::Empty, &lost).unwrap_err();
    let hint = error.hint().unwrap();
    for word in ["--data", "--join", "--new"] {
        assert!(hint.contains(word), "{hint}");
    }
    assert!(!hint.contains("restore"), "{hint}");
    let (_temp, new) = config(Some("c"), Flags { new: true, ..Flags::default() });
    assert_eq!(plan(&FolderState::Empty, &new).unwrap(), Plan::Create);
}

#[test]
fn empty_folder_creates_no_second_cluster_after_writing_invites() {
    let invites = tempfile::tempdir().unwrap();
    let file = invites.path().join("two");
    let (_temp, first) =
        config(None, Flags { invite_files: vec![file.clone()], ..Flags::default() });
    assert_eq!(plan(&FolderState::Empty, &first).unwrap(), Plan::Create);
    std::fs::write(file, "code").unwrap();
    let error = plan(&FolderState::Empty, &first).unwrap_err();
    assert!(error.hint().unwrap().contains("NEXUS_JOIN"), "{error}");
    assert_eq!(plan(&member("c"), &first).unwrap(), Plan::Resume);
}

#[test]
fn full_disk_is_found_in_nested_errors() {
    let full = || std::io::Error::from(ErrorKind::StorageFull);
    let deep = std::io::Error::other(anyhow::Error::new(full()).context("file cannot be written"));
    assert!(full_hint(&deep).unwrap().contains("free some space"));
    let rocksdb = std::io::Error::other("IO error: No space left on device: while appending");
    assert!(full_hint(&rocksdb).is_some());
    assert_eq!(full_hint(&std::io::Error::other("damaged")), None);
}

#[test]
fn member_resumes_only_in_the_expected_cluster() {
    let (_temp, fresh) = config(None, Flags::default());
    assert_eq!(plan(&member("c"), &fresh).unwrap(), Plan::Resume);
    let (_temp, same) = config(Some("c"), Flags::default());
    assert_eq!(plan(&member("c"), &same).unwrap(), Plan::Resume);
    let error = plan(&member("d"), &same).unwrap_err().to_string();
    assert!(error.contains("to cluster d") && error.contains("expect cluster c"), "{error}");
}

#[test]
fn join_progress_is_reported_periodically() {
    let mut throttle = NoteThrottle::default();
    assert!(throttle.is_silent());
    let due: Vec<u64> =
        (5..=100).filter(|second| throttle.is_due(Duration::from_secs(*second))).collect();
    assert_eq!(due, [5, 35, 65, 95]);
}

#[test]
fn join_needs_mdns_or_seeds() {
    for (settings, flags, off) in [
        ("{}", Flags { no_mdns: true, ..Flags::default() }, Some("--no-mdns")),
        (r#"{"mdns": false}"#, Flags::default(), Some("\"mdns\": false in settings.json")),
        (r#"{"seeds": ["10.0.0.1"]}"#, Flags { no_mdns: true, ..Flags::default() }, None),
        ("{}", Flags::default(), None),
    ] {
        let temp = tempfile::tempdir().unwrap();
        let folder = Folder::find(Some(temp.path())).unwrap();
        std::fs::write(folder.settings(), settings).unwrap();
        let config = Config::load(folder, flags).unwrap();
        match (check_discovery(&config), off) {
            (Ok(()), None) => {}
            (Err(error), Some(off)) => {
                assert!(error.to_string().contains(off), "{error}");
                assert!(error.hint().unwrap().contains("--seed ADDRESS:PORT"));
            }
            (outcome, _) => panic!("{settings}: {outcome:?}"),
        }
    }
}
