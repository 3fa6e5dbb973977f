//! Writes that followers forward to the leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use nexus_domain::{Actor, codec};

use super::ShiftedClock;
use super::world::{World, posting};
use crate::types::Payload;
use crate::{ProposeError, Request, Role};

#[tokio::test(flavor = "multi_thread")]
async fn each_batched_proposal_gets_its_own_answer() {
    let (world, two, _three) = World::of_three().await;
    two.register("mcp-first").await.unwrap();
    assert_eq!(two.core.forwards.batch_leader(), Some(world.one.id()));
    // Without a free permit, every proposal is queued.
    let _taken = two.core.forwards.take_all_permits().await;
    let callers: Vec<String> = (0..40).map(|number| format!("mcp-{number}")).collect();
    let writes = callers.iter().map(|caller| two.register(caller));
    let mut indexes = BTreeSet::new();
    for committed in futures::future::join_all(writes).await {
        let committed = committed.unwrap();
        assert!(committed.applied_here);
        let entry = two.core.log.entry(committed.index).unwrap().unwrap();
        let Payload::Normal(data) = entry.payload else { panic!("not a command") };
        let entry = codec::decode_entry(committed.index, &data.0).unwrap();
        assert_eq!(entry.proposal.request, committed.request);
        indexes.insert(committed.index);
    }
    assert_eq!(indexes.len(), callers.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn write_with_a_client_id_is_not_retried_after_a_long_suspend() {
    let world = World::found().await;
    let clock = Arc::new(ShiftedClock::default());
    let admitted = world.admit("two", Role::Learner).await;
    let two = world.start_with_clock(admitted, clock.clone()).await;
    world.wait_until_applied(&two).await;
    two.register("mcp-two").await.unwrap();
    world.cut(&world.one, &two);
    let actor = Actor::Caller("mcp-two".to_owned());
    let id = Some("mine".to_owned());
    let mut write = Box::pin(two.core.propose(Request { actor, id, command: posting("late") }));
    assert!(write.as_mut().now_or_never().is_none());

    clock.advance(Duration::from_secs(25 * 3600));
    world.net.heal();
    let Err(ProposeError::Abandoned { request }) = write.await else {
        panic!("the write has continued");
    };
    assert_eq!(request, "mine");
    assert!(world.one.posts("late").await.is_empty());
}
