//! Several signers can admit machines, and a removed signer cannot.

use nexus_domain::command::{ClusterCommand, Reuse};
use nexus_domain::{Actor, Command, NodeId};
use rustls::pki_types::CertificateDer;

use super::*;
use crate::Request;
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

/// Replaces a node's authority several times, as the removals of as many key holders would.
async fn replace_authority(node: &Node, times: usize) {
    let data = &node.config.data;
    let mut current = Authority::load(data).unwrap();
    for left in (0..times).rev() {
        let now = SystemClock.wall_millis();
        let next = Authority::generate(&node.cluster.cluster_id(), now).unwrap();
        if left == 0 {
            next.save_in_new(&data.join("authority.next")).unwrap();
        }

        let command = Command::Cluster(ClusterCommand::ReplaceAuthority {
            generation: holders(node).1,
            authority: next.certificate().to_vec(),
            link: current.certify_successor(&next, now).unwrap().to_vec(),
        });
        node.cluster.propose(Request { actor: Actor::Node, id: None, command }).await.unwrap();
        current = next;
    }
    wait_for("a new certificate", || certified_by(node), |it| it == current.certificate()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reusable_invite_outlasts_a_hundred_authorities_whose_keys_stay_invalid() {
    let folders = [(); 5].map(|()| tempfile::tempdir().unwrap());
    let desk = Node::found(&folders[0], Arc::new(SystemClock)).await;
    let reuse = Reuse { absence_ticks_max: 3_600_000, uses_max: None };
    let invite = async || desk.cluster.invite_reusable(reuse, TIMEOUT * 20).await.unwrap().code;
    let join = async |folder: &TempDir, name, code, through: &Node| {
        let seeds = vec![through.cluster.address()];
        let config = config(folder.path(), name, Arc::new(SystemClock));
        Node::open(config, Start::Join { code, seeds }).await.unwrap()
    };

    let first_code = invite().await;
    let first_key = Authority::load(folders[0].path()).unwrap();
    replace_authority(&desk, 50).await;
    let later_code = invite().await;
    replace_authority(&desk, 50).await;

    let worker = join(&folders[1], "worker", first_code.clone(), &desk).await;
    assert!(worker.cluster.ready(TIMEOUT).await);
    let _later = join(&folders[2], "later", later_code, &desk).await;
    // This member has started with an empty state, and so without the earlier authorities.
    let _indirect = join(&folders[3], "indirect", first_code, &worker).await;

    let unadmitted = unadmitted_node(&folders[4], &first_key, &desk).await;
    let asked = unadmitted.cluster.core.ask(desk.cluster.node(), &Call::Ping, TIMEOUT).await;
    let refused = asked.unwrap_err().to_string();
    assert!(refused.contains("is not signed by an authority"), "{refused}");
}
