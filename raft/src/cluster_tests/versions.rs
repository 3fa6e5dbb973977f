//! A binary that is too old for its cluster stops and names the required version (decision 103).
//! Offline members are recorded.

use nexus_domain::command::presence::{NodeChange, NodeState};
use nexus_domain::command::{ConversationCommand, SystemCommand};
use nexus_domain::conversations::NodeRecord;

use super::*;
use crate::StoreError;

async fn propose(node: &Node, command: Command) {
    let request = Request { actor: Actor::Node, id: None, command };
    // A command that stops the node is never answered.
    let answer = tokio::time::timeout(TIMEOUT, node.cluster.propose(request)).await;
    drop(answer.unwrap());
}

/// Waits until the leader has raised the version to the one that this program supports.
async fn wait_for_upgrade(node: &Node) {
    let version = || node.cluster.read_local(|view| nexus_domain::system::state_version(view));
    let is_newest = |version: &u32| *version == nexus_domain::SUPPORTED;
    wait_for("the newest version", || version().unwrap(), is_newest).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn outdated_node_names_the_required_version() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::found(&folder, Arc::new(SystemClock)).await;
    wait_for_upgrade(&node).await;
    // The other members support a newer version. This one said so, too, and was downgraded since.
    let started = SystemCommand::Started {
        boot: node.cluster.boot(),
        nonce: node.cluster.nonce(),
        supports: nexus_domain::SUPPORTED + 1,
        software: "9.9.9".to_owned(),
    };
    propose(&node, Command::System(started)).await;
    assert_eq!(*node.cluster.fatal().borrow(), None, "the leader upgraded beyond its program");
    let upgrade = SystemCommand::Upgrade { to: nexus_domain::SUPPORTED + 1 };
    propose(&node, Command::System(upgrade)).await;
    let fatal = || node.cluster.fatal().borrow().clone();
    let text = wait_for("its end", fatal, Option::is_some).await.unwrap();
    assert!(text.contains("too old for the cluster: upgrade to 9.9.9"), "{text}");
    assert!(!text.contains("replace"), "the disk is well: {text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn state_of_a_newer_binary_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::found(&folder, Arc::new(SystemClock)).await;
    wait_for_upgrade(&node).await;
    // The state version, a single row: the newer program has raised it.
    let newer = nexus_domain::codec::encode_value(&(nexus_domain::SUPPORTED + 1));
    node.cluster.core.state.current().put([0x02], newer).unwrap();
    let config = node.stop().await;
    let refused = Node::start(config).await.err();
    let Some(OpenError::Store(StoreError::TooNew { path, text })) = refused else {
        panic!("{refused:?}");
    };
    assert!(path.starts_with(folder.path()), "{}", path.display());
    assert!(text.contains("too old for the cluster: upgrade to a newer program"), "{text}");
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
