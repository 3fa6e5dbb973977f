//! A node's report on the other members when there is no leader.

use nexus_domain::NodeId;
use tokio::time::Instant;

use super::wait_for;
use super::world::{Node, World};
use crate::calls::propose::ProposeError;
use crate::messages::Call;
use crate::messages::status::{MemberState, Status};
use crate::peers::reachability::{Leader, REFUSAL_TTL};
use crate::transport::{CallError, Refusal, code};

fn up(status: &Status) -> Vec<NodeId> {
    let up = status.members.iter().filter(|member| member.state == MemberState::Up);
    up.map(|member| member.id).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_without_quorum_name_the_missing_members() {
    let (world, two, three) = World::of_three().await;
    world.one.register("mcp-one").await.unwrap();
    assert_eq!(up(&three.core.status().await).len(), 3);
    for (one, other) in [(&world.one, &two), (&world.one, &three), (&two, &three)] {
        world.cut(one, other);
    }
    // The entry is in the leader's log, so it may still be applied.
    let unknown = world.one.post("mcp-one", "into the void").await.unwrap_err();
    assert!(matches!(&unknown, ProposeError::Unknown { .. }), "{unknown:?}");
    let text = unknown.to_string();
    assert!(text.contains("no majority of the machines") && text.contains("two, three"), "{text}");

    let probe = || three.core.local_status();
    let status = wait_for("others down", probe, |status| up(status) == [three.id()]).await;
    assert_eq!((status.quorum, status.tolerance), (2, 0));
    let status = three.core.status().await;
    assert_eq!((status.stale, status.refused.clone()), (true, None), "{status:?}");
    assert_eq!(up(&status), [three.id()]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_becomes_leader_while_it_looks_for_one_does_not_call_itself() {
    let (world, two, three) = World::of_three().await;
    let old = world.one.id();
    world.cut(&world.one, &two);
    world.cut(&world.one, &three);
    let search = async |node: &Node| {
        let mut found = Vec::new();
        let leads_now = || [&two, &three].iter().any(|node| node.core.leads());
        let deadline = Instant::now() + super::TIMEOUT;
        while !leads_now() {
            assert!(Instant::now() < deadline, "no new leader; found: {found:?}");
            node.core.reach.mark_lost(old);
            found.push(node.core.find_leader(None).await);
        }
        found
    };
    let (of_two, of_three) = futures::future::join(search(&two), search(&three)).await;
    for (node, found) in [(&two, of_two), (&three, of_three)] {
        assert!(!found.contains(&Some(Leader::Other(node.id()))), "node {}: {found:?}", node.id());
    }
    assert_eq!((two.core.reach.refusal(), three.core.reach.refusal()), (None, None));
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_comes_from_another_member_and_expires() {
    let World { one, net: _net, .. } = World::found().await;
    let itself = one.core.ask(one.id(), &Call::Ping, super::TIMEOUT).await;
    assert!(matches!(itself, Err(CallError::Unreachable { .. })), "{itself:?}");
    assert_eq!(one.core.reach.refusal(), None);

    let before = |age| Instant::now().checked_sub(age).unwrap();
    let said = Refusal::new(code::NODE, "removed");
    one.core.reach.record_refusal(said.clone(), before(REFUSAL_TTL / 2));
    assert_eq!(one.core.reach.refusal(), Some(said.clone()));
    one.core.reach.record_refusal(said, before(REFUSAL_TTL));
    assert_eq!(one.core.reach.refusal(), None);
    assert!(!one.core.outage_reason().contains("refuses"));
}

#[test]
fn a_full_disk_names_the_request() {
    let text = |request: &str| ProposeError::DiskFull { request: request.to_owned() }.to_string();
    assert!(text("mine-7").ends_with("request id mine-7, which never applies it twice"));
    // After the restart, that id is no longer accepted.
    assert!(text("n1.2.3").contains("check whether the call (request id n1.2.3) was applied"));
}
