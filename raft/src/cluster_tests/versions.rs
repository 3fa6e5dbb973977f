//! A binary refuses the state of a newer one, and a machine with another version cannot join.
//! Offline members are recorded.

use nexus_domain::command::ConversationCommand;
use nexus_domain::command::presence::{NodeChange, NodeState};
use nexus_domain::conversations::NodeRecord;

use super::*;
use crate::StoreError;
use crate::identity::NodeKey;
use crate::messages::{JoinAnswer, JoinRequest, Versioned};
use crate::wire::{decode, encode};

async fn propose(node: &Node, command: Command) {
    let request = Request { actor: Actor::Node, id: None, command };
    node.cluster.propose(request).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn state_of_a_newer_binary_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::found(&folder, Arc::new(SystemClock)).await;
    // The state version, a single row: the newer program has raised it.
    let newer = nexus_domain::codec::encode_value(&(nexus_domain::STATE_VERSION + 1));
    node.cluster.core.state.current().put([0x02], newer).unwrap();
    let config = node.stop().await;
    let refused = Node::start(config).await.err();
    let Some(OpenError::Store(StoreError::TooNew { path, text })) = refused else {
        panic!("{refused:?}");
    };
    assert!(path.starts_with(folder.path()), "{}", path.display());
    assert!(text.contains("install a newer nexus"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_with_another_version_is_refused_and_keeps_its_invite() {
    let world = world::World::found().await;
    let key = NodeKey::generate().unwrap();
    let binding = [7; 32];
    let request = world.invited("two", Role::Learner, &key).await;
    let request = JoinRequest { proof: key.prove_join(&binding).unwrap(), ..request };
    let from = SocketAddr::from(([127, 0, 0, 1], 1));
    let ask = async |bytes: &[u8]| world.one.core.answer_join(from, binding, bytes).await;
    let ask_as = async |state_version| {
        let answer = ask(&encode(&Versioned { state_version, message: request.clone() })).await;
        decode::<Versioned<JoinAnswer>>(&answer).unwrap().message
    };

    let unversioned: JoinAnswer = decode(&ask(&encode(&request)).await).unwrap();
    for answer in [unversioned, ask_as(nexus_domain::STATE_VERSION + 1).await] {
        let JoinAnswer::Refused(text) = answer else { panic!("{answer:?}") };
        assert!(text.contains("install the same version on both machines"), "{text}");
    }
    let answer = ask_as(nexus_domain::STATE_VERSION).await;
    assert!(matches!(answer, JoinAnswer::Welcome { .. }), "{answer:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn responsive_member_is_recorded_as_up() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let one = Node::found(&folders[0], Arc::new(SystemClock)).await;
    let two = Node::join(&folders[1], "two", &one, Role::Learner).await;
    let applied = one.cluster.local_status().applied;
    assert!(two.cluster.wait_applied(applied, TIMEOUT).await);

    let mut hints = one.cluster.hints();
    let nodes = [one.cluster.node(), two.cluster.node()];
    let changes = nodes.map(|node| NodeChange { node, state: NodeState::Down }).to_vec();
    propose(&one, Command::Conversation(ConversationCommand::Nodes { changes })).await;

    // Both are heard, so the leader corrects the records: there are two changes for each.
    let mut changes = Vec::new();
    let all_back = async {
        while nodes.iter().any(|id| changes.iter().filter(|seen| *seen == id).count() < 2) {
            if let crate::Hint::Applied { events, .. } = hints.recv().await.unwrap() {
                for event in events.iter() {
                    if let nexus_domain::Event::Members { node } = event {
                        changes.push(*node);
                    }
                }
            }
        }
    };
    let in_time = tokio::time::timeout(TIMEOUT, all_back).await;
    assert!(in_time.is_ok(), "changes of {changes:?}");

    let states =
        || one.cluster.read_local(|view| nexus_domain::conversations::nodes(view)).unwrap();
    let all_up = |noted: &Vec<NodeRecord>| noted.iter().all(|noted| noted.state == NodeState::Up);
    wait_for("all up", states, all_up).await;
}
