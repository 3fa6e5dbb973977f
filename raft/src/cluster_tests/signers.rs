//! Several signers can admit machines, and a removed signer cannot.

use nexus_domain::NodeId;
use rustls::pki_types::CertificateDer;

use super::*;
use crate::identity::{Authority, NodeIdentity, NodeKey};
use crate::messages::{Call, KnownMember};
use crate::start::open::{MemberFile, save_member};

/// Returns the holders of the current authority's key, and the authority's generation.
fn holders(node: &Node) -> (Vec<NodeId>, u32) {
    let signers = node.cluster.read_local(|view| nexus_domain::cluster::signers(view)).unwrap();
    (signers.holders, signers.generation)
}

/// Returns the authority that issued a node's saved certificate.
fn certified_by(node: &Node) -> CertificateDer<'static> {
    NodeIdentity::load(&node.config.data).unwrap().chain()[1].clone()
}

/// Starts a node that was never admitted, with a certificate from a stolen authority key.
async fn unadmitted_node(folder: &TempDir, stolen: &Authority, member: &Node) -> Node {
    let node = 1_000_000;
    let cluster = member.cluster.cluster_id();
    let key = NodeKey::generate().unwrap();
    let now = SystemClock.wall_millis();
    let certificate = stolen.issue(NodeId(node), &cluster, &key.public_key(), now).unwrap();
    let authority = stolen.certificate().clone();
    NodeIdentity::new(key, vec![certificate, authority.clone()])
        .unwrap()
        .save(folder.path())
        .unwrap();

    let known = member.cluster.core.state.view(|view| nexus_domain::cluster::members(view));
    let known = known.unwrap().into_iter().map(|row| KnownMember {
        node: row.id,
        public_key: row.public_key,
        addresses: row.addresses,
        name: row.name,
    });
    let member = MemberFile {
        node: NodeId(node),
        cluster,
        name: "intruder".into(),
        authority: authority.to_vec(),
        known: known.collect(),
        founder: false,
        host: "elsewhere".into(),
    };
    save_member(folder.path(), &member).unwrap();

    let config = config(folder.path(), "intruder", Arc::new(SystemClock));
    Node::open(config, Start::Resume).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn removing_the_first_machine_invalidates_its_authority_key() {
    let folders = [(); 7].map(|()| tempfile::tempdir().unwrap());
    let one = Node::found(&folders[0], Arc::new(SystemClock)).await;
    let two = Node::join(&folders[1], "two", &one, Role::Voter).await;
    let three = Node::join(&folders[2], "three", &one, Role::Voter).await;
    let sleeper = Node::join(&folders[3], "sleeper", &one, Role::Learner).await;
    let all = vec![one.cluster.node(), two.cluster.node(), three.cluster.node()];
    for node in [&one, &two, &three, &sleeper] {
        wait_for("three signers", || holders(node), |seen| *seen == (all.clone(), 0)).await;
    }
    wait_for("three voters", || three.voters(), |voters| *voters == 3).await;
    let first = certified_by(&two);
    let sleeper = sleeper.stop().await;

    // The first machine is away, and others can still join.
    let gone = one.cluster.node();
    let one = one.stop().await;
    let stolen = Authority::load(folders[0].path()).unwrap();
    assert!(two.cluster.ready(TIMEOUT).await);
    let four = Node::join(&folders[4], "four", &two, Role::Learner).await;
    assert_eq!(certified_by(&four), first);

    let early = two.cluster.invite(Role::Learner, TIMEOUT).await.unwrap().code;

    // Its removal makes the others replace the authority.
    two.cluster.remove_lost(gone).await.unwrap();
    for node in [&two, &three, &four] {
        let left = all[1..].to_vec();
        wait_for("two signers", || holders(node), |seen| *seen == (left.clone(), 1)).await;
        wait_for("another certificate", || certified_by(node), |seen| *seen != first).await;
    }

    // An invite from the old authority still works, because that authority cross-signed the new
    // one.
    let seeds = vec![two.cluster.address()];
    let late = config(folders[6].path(), "late", Arc::new(SystemClock));
    let late = Node::open(late, Start::Join { code: early, seeds }).await.unwrap();
    assert_ne!(certified_by(&late), first);

    // A member that was offline during the change reconnects.
    let sleeper = Node::start(sleeper).await.unwrap();
    let applied = two.cluster.local_status().applied;
    assert!(sleeper.cluster.wait_applied(applied, TIMEOUT).await);
    wait_for("its new certificate", || certified_by(&sleeper), |seen| *seen != first).await;

    // The removed machine is refused, and so is a certificate issued with its authority key.
    let one = Node::start(one).await.unwrap();
    let asked = one.cluster.core.ask(two.cluster.node(), &Call::Ping, TIMEOUT).await;
    let refused = asked.unwrap_err().to_string();
    assert!(refused.contains("removed"), "{refused}");
    let unadmitted_node = unadmitted_node(&folders[5], &stolen, &two).await;
    let asked = unadmitted_node.cluster.core.ask(two.cluster.node(), &Call::Ping, TIMEOUT).await;
    let refused = asked.unwrap_err().to_string();
    assert!(refused.contains("is not signed by an authority"), "{refused}");
}
