//! Tests of the peer directory.

use std::path::Path;

use nexus_rt::SystemClock;

use super::*;
use crate::peers::conflicts::OLD_FOLDER;
use crate::peers::raft_view::RaftView;
use crate::store::folder::copy_all;
use crate::store::log::LogStore;
use crate::store::rocks;

fn open(data: &Path) -> PeerDirectory {
    let log = LogStore::open(data, &rocks::cache()).unwrap();
    directory(data, log, vec![(1, 1)])
}

/// Starts the node of a folder, and returns its hello.
async fn start(data: &Path) -> Hello {
    let log = LogStore::open(data, &rocks::cache()).unwrap();
    let nonce = u64::from_be_bytes(nexus_rt::unique_bytes());
    let starts = log.begin_start(nonce, nexus_domain::STATE_VERSION).await.unwrap();
    directory(data, log, starts).hello()
}

fn directory(data: &Path, log: LogStore, starts: Vec<(u64, u64)>) -> PeerDirectory {
    let (boot, nonce) = *starts.last().unwrap();
    let this_node = ThisNode {
        node: NodeId(9),
        cluster: "c".to_owned(),
        boot,
        nonce,
        starts,
        state_version: nexus_domain::STATE_VERSION,
        software: String::new(),
        authority: CertificateDer::from(vec![0]),
    };
    let known = [1, 2].map(|node| KnownMember {
        node: NodeId(node),
        public_key: vec![1],
        addresses: vec![format!("10.0.0.{node}:5689")],
        name: format!("m-{node}"),
    });
    let clocks = Arc::new(Clocks::new(Arc::new(SystemClock)));
    let state = Arc::new(StateStore::open(data, &rocks::cache()).unwrap());
    let history =
        History::new(this_node.node, log, state, RaftView::default(), Arc::new(SystemClock));
    PeerDirectory::new(this_node, history, clocks, Local::open(data).unwrap(), &known)
}

#[tokio::test]
async fn a_copied_folder_is_refused_however_often_it_is_started() {
    let [original, copy, other] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let peer = open(other.path());
    peer.check_hello(&start(original.path()).await).unwrap();
    copy_all(original.path(), copy.path());
    peer.check_hello(&start(original.path()).await).unwrap();
    for boot in 2..=5 {
        let hello = start(copy.path()).await;
        assert_eq!(hello.boot, boot);
        let refused = peer.check_hello(&hello).unwrap_err();
        assert_eq!(refused.code, OLD_FOLDER, "{refused}");
    }
    peer.check_hello(&start(original.path()).await).unwrap();
}

#[tokio::test]
async fn reached_address_survives_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let recorded = "10.0.0.2:5689";
    let there = "10.0.0.7:5689";
    let directory = open(folder.path());
    let at = |directory: &PeerDirectory| -> Vec<String> {
        directory.addresses(NodeId(2)).iter().map(ToString::to_string).collect()
    };
    assert_eq!(at(&directory), [recorded]);
    // Discovery reported an address, and the node answered there.
    directory.add_addresses(Some(NodeId(2)), &[there.parse().unwrap()]);
    assert_eq!(at(&directory), [recorded, there]);
    directory.reached(NodeId(2), there.parse().unwrap());
    directory.save();
    drop(directory);
    assert_eq!(at(&open(folder.path())), [there, recorded]);
}

#[tokio::test]
async fn forged_announcements_evict_no_known_address() {
    let folder = tempfile::tempdir().unwrap();
    let directory = open(folder.path());
    let recorded = "10.0.0.2:5689";
    let worked = "10.0.0.7:5689";
    directory.reached(NodeId(2), worked.parse().unwrap());
    for forged in 1..=200_u8 {
        directory
            .add_addresses(Some(NodeId(2)), &[SocketAddr::from(([192, 168, 1, forged], 5689))]);
    }
    let known = directory.addresses(NodeId(2));
    assert_eq!(known[..2], [worked, recorded].map(|address| address.parse().unwrap()));
    assert_eq!(known.len(), 2 + HINTS_MAX);
}

#[tokio::test]
async fn seed_is_tried_for_any_member_but_never_reported() {
    let folder = tempfile::tempdir().unwrap();
    let directory = open(folder.path());
    let seed: SocketAddr = "10.0.0.9:5689".parse().unwrap();
    directory.add_addresses(None, &[seed]);
    for node in [1, 2, 3] {
        assert_eq!(directory.addresses(NodeId(node)).last(), Some(&seed));
    }
    let told = directory.member_addresses();
    assert_eq!(told.len(), 2);
    assert!(told.iter().all(|it| !it.addresses.contains(&seed.to_string())), "{told:?}");
}

#[tokio::test]
async fn members_from_join_are_kept_until_own_admission_is_applied() {
    let folder = tempfile::tempdir().unwrap();
    let directory = open(folder.path());
    let of_state = |nodes: &[NodeId]| -> BTreeMap<NodeId, Entry> {
        let entry = Entry { public_key: vec![2], addresses: vec![], boot: 0, nonce: 0 };
        nodes.iter().map(|node| (*node, entry.clone())).collect()
    };
    // The log begins with a cluster of one.
    assert_eq!(directory.replace_members(8, of_state(&[NodeId(1)])), Vec::<NodeId>::new());
    assert_eq!(directory.others(), [NodeId(1), NodeId(2)]);
    assert!(directory.admit(NodeId(2), &[1], Lane::Rpc).is_ok());
    assert!(directory.admit(NodeId(1), &[2], Lane::Rpc).is_ok(), "what the state says is newer");
    assert_eq!(directory.replace_members(9, of_state(&[NodeId(1), NodeId(9)])), [NodeId(2)]);
    assert_eq!(directory.others(), [NodeId(1)]);
    assert!(directory.admit(NodeId(2), &[1], Lane::Rpc).is_err());
    // A node that is not known here yet may open a circuit, but nothing else.
    assert!(directory.admit(NodeId(10), &[7], Lane::Relay).is_ok());
    assert!(directory.admit(NodeId(10), &[7], Lane::Rpc).is_err());
}

#[tokio::test]
async fn a_missing_member_is_told_apart_from_a_wrong_key() {
    let folder = tempfile::tempdir().unwrap();
    let directory = open(folder.path());
    let stranger = directory.admit(NodeId(10), &[7], Lane::Rpc).unwrap_err();
    let wrong_key = directory.admit(NodeId(2), &[7], Lane::Rpc).unwrap_err();
    assert!(stranger.text.contains("is not a member of this cluster"), "{stranger}");
    for (Refusal { code, text }, expected) in [(stranger, true), (wrong_key, false)] {
        assert_eq!(is_not_a_member(&Refusal::new(code, "reworded")), expected);
        assert_eq!(is_not_a_member(&Refusal::new(code::CERTIFICATE, text)), expected);
    }
}
