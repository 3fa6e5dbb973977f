//! Machines that join while the leader is not the signer.

use futures::future::join;

use super::world::World;
use super::{TIMEOUT, wait_for};
use crate::Role;
use crate::identity::NodeKey;
use crate::messages::JoinAnswer;

#[tokio::test(flavor = "multi_thread")]
async fn a_signer_that_applies_the_admission_late_still_signs_at_once() {
    let (world, two, _three) = World::of_three().await;
    let signer = &world.one.core;
    assert!(signer.hand_over(two.id(), TIMEOUT).await, "{:?}", signer.local_status());
    let key = NodeKey::generate().unwrap();
    let request = world.invited("four", Role::Learner, &key).await;
    wait_for("the new leader", || two.core.leads(), |leads| *leads).await;

    signer.progress.stalled.send_replace(true);
    let joining = two.core.join_machine(request);
    let release = async {
        let members = || two.core.state.view(|view| nexus_domain::cluster::members(view)).unwrap();
        wait_for("the admission", || members().len(), |members| *members == 4).await;
        signer.progress.stalled.send_replace(false);
    };
    let (answer, ()) = join(joining, release).await;
    assert!(matches!(answer, JoinAnswer::Welcome { .. }), "{answer:?}");
}
