//! Writes that followers forward to the leader.

use std::collections::BTreeSet;

use nexus_domain::codec;
use nexus_rt::lock;

use super::world::World;
use crate::types::Payload;

#[tokio::test(flavor = "multi_thread")]
async fn each_batched_proposal_gets_its_own_answer() {
    let (world, two, _three) = World::of_three().await;
    two.register("mcp-first").await.unwrap();
    assert_eq!(*lock(&two.core.forwards.batch_leader), Some(world.one.id()));
    // Without a free permit, every proposal is queued.
    let single = &two.core.forwards.single;
    let _taken = single.acquire_many(2).await.unwrap();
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
