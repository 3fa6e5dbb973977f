//! The removal of plain texts from a node's files, after they were sealed.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use nexus_domain::command::keys::{KeyCopy, KeyUpdate};
use nexus_domain::command::notifications::{Format, SecretUrl, Webhook};
use nexus_domain::command::{Client, ClusterCommand, ConversationCommand, NotificationCommand};
use nexus_domain::limits::keys::COPY_BYTES;
use nexus_domain::sealed::{PublicKey, Sealed};
use nexus_domain::{Actor, Command};
use nexus_rt::SystemClock;

use super::{Node, wait_for};
use crate::Request;

const PERSON: &str = "person:anna";
const KEY: PublicKey = PublicKey([1; 32]);
/// The secret part of a webhook's URL.
const TOPIC: &str = "zeppelin-topic";

/// Returns whether a file in or below a folder has the topic.
fn has_topic(folder: &Path) -> bool {
    fs::read_dir(folder).into_iter().flatten().flatten().any(|entry| {
        let bytes = fs::read(entry.path()).unwrap_or_default();
        bytes.windows(TOPIC.len()).any(|it| it == TOPIC.as_bytes()) || has_topic(&entry.path())
    })
}

async fn propose(node: &Node, actor: Actor, command: Command) {
    node.cluster.propose(Request { actor, id: None, command }).await.unwrap();
}

/// Gives the node an owner with a key, and adds a webhook as an earlier release did.
async fn add_plain_webhook(node: &Node) {
    let machine = PublicKey([2; 32]);
    let copies = vec![KeyCopy { key: KEY, to: machine, bytes: vec![7; COPY_BYTES] }];
    let claim = ClusterCommand::ClaimOwner { person: PERSON.into() };
    let publish = ClusterCommand::UpdateKeys(KeyUpdate { machine, new_key: Some(KEY), copies });
    for command in [claim, publish] {
        propose(node, Actor::Node, Command::Cluster(command)).await;
    }

    let register =
        ConversationCommand::Register { client: Client::Other, cwd: String::new(), incarnation: 1 };
    propose(node, Actor::Caller(PERSON.into()), Command::Conversation(register)).await;

    let url = SecretUrl(format!("http://127.0.0.1/{TOPIC}"));
    let link = "http://127.0.0.1".into();
    let webhook = Webhook { url, format: Format::Json, link, omits_text: false, sealed_url: None };
    let add = Command::Notification(NotificationCommand::Add(webhook));
    propose(node, Actor::Caller(PERSON.into()), add).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_webhook_url_leaves_the_files_once_it_is_sealed() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::found(&folder, Arc::new(SystemClock)).await;
    add_plain_webhook(&node).await;
    let core = &node.cluster.core;
    drop(core.snapshot_from(core.applied()).await.unwrap());
    for part in ["log", "state"] {
        assert!(has_topic(&folder.path().join(part)), "the search finds the URL in {part}");
    }

    let url = Sealed { from: KEY, to: KEY, bytes: vec![7; 60] };
    let seal = NotificationCommand::Seal { target: 1, url };
    propose(&node, Actor::Node, Command::Notification(seal)).await;

    wait_for("files without the URL", || has_topic(folder.path()), |is_found| !is_found).await;
}
