//! Calls while a disk hangs or fails.

use std::time::Duration;

use futures::future::join;
use nexus_domain::NodeId;
use openraft::async_runtime::WatchReceiver as _;

use super::wait_for;
use super::world::{Node, World};
use crate::MemberState;
use crate::calls::propose::ProposeError;
use crate::store::failpoint::DiskFault;

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_disk_hangs_hands_over_and_every_write_is_answered() {
    let (world, two, _three) = World::of_three().await;
    let one = &world.one;
    one.register("mcp-one").await.unwrap();
    two.register("mcp-two").await.unwrap();
    assert!(one.core.leads());
    one.core.log.flusher().set_fault(DiskFault::Hangs);

    let here = one.post("mcp-one", "where the disk hangs");
    let there = async {
        let another = |leader: &Option<NodeId>| leader.is_some_and(|leader| leader != one.id());
        wait_for("another leader", || two.core.leader(), another).await;
        two.post("mcp-two", "elsewhere").await
    };
    let (here, there) = join(here, there).await;
    assert!(!here.unwrap().applied_here);
    there.unwrap();
    assert_eq!(two.last_message().await.value, 2, "one write was done twice, or not at all");

    one.core.log.flusher().set_fault(DiskFault::None);
    let applied = |node: &Node| node.core.applied();
    let both = || (applied(one), applied(&two));
    wait_for("a node that caught up", both, |(one, two)| one == two).await;
    one.post("mcp-one", "again").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn write_on_failing_disk_has_unknown_outcome_and_names_its_request() {
    let World { one, net: _net, .. } = World::found().await;
    one.register("mcp-one").await.unwrap();
    one.core.log.flusher().set_fault(DiskFault::Fails);
    let ended = one.post("mcp-one", "done or not").await.unwrap_err();
    let ProposeError::Unknown { request, missing: Some(missing) } = &ended else {
        panic!("{ended:?}")
    };
    assert!(request.starts_with("n1."), "{request}");
    for words in ["has stopped working", "the disk of this test fails", request] {
        assert!(missing.contains(words), "{words}: {missing}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn skipped_snapshot_is_acknowledged_only_after_the_log_is_synced() {
    let (world, two, _three) = World::of_three().await;
    let one = &world.one;
    one.register("mcp-one").await.unwrap();
    world.wait_until_applied(&two).await;
    two.core.log.flusher().set_fault(DiskFault::Hangs);
    one.post("mcp-one", "committed without the second disk").await.unwrap();
    one.core.snapshot().await;
    let newest = || one.core.snapshots.newest_folder();
    let folder = wait_for("a snapshot", newest, Option::is_some).await.unwrap();
    let metrics = || two.core.raft().metrics().borrow_watched().clone();
    let committed = || metrics().local_committed.map_or(0, |id| id.index);
    wait_for("the commit index", committed, |index| *index >= folder.manifest().index()).await;

    let mut accepted = Box::pin(two.core.accept_snapshot(folder, metrics().vote));
    let early = tokio::time::timeout(Duration::from_millis(300), &mut accepted).await;
    two.core.log.flusher().set_fault(DiskFault::None);
    assert!(early.is_err(), "acknowledged while the disk hangs");
    accepted.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_whose_disk_hangs_is_not_reported_as_sound() {
    let (world, two, _three) = World::of_three().await;
    let one = &world.one;
    one.register("mcp-one").await.unwrap();
    let is_sound = || {
        let status = one.core.local_status();
        status.stuck.is_empty() && status.members.iter().all(|it| it.state == MemberState::Up)
    };
    wait_for("three sound members", is_sound, |it| *it).await;
    two.core.log.flusher().set_fault(DiskFault::Hangs);
    one.post("mcp-one", "committed without the second disk").await.unwrap();
    wait_for("a stuck member", || one.core.local_status().stuck, |it| *it == [two.id()]).await;
    two.core.log.flusher().set_fault(DiskFault::None);
    wait_for("three sound members", is_sound, |it| *it).await;
}
