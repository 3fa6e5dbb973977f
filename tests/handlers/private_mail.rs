//! The direct messages of colleagues: only the machines of both sides can read them.

use std::fs;
use std::time::Duration;

use nexus_domain::command::agents::{Grantee, Level};
use nexus_domain::command::mail::{Destination, SealedMail};
use nexus_domain::command::{AgentCommand, MailCommand};
use nexus_domain::sealed::{OVERHEAD_BYTES, PublicKey, Sealed};
use nexus_domain::{Actor, Command, Rejection, cluster, codec, mail};
use nexus_raft::{ProposeError, Request};
use nexus_tests::api::mail::register;
use nexus_tests::api::{call, codex, texts};
use nexus_tests::call::Caller;
use nexus_tests::files::{has_bytes, has_text};
use nexus_tests::process::TIMEOUT;
use nexus_tests::wait;
use serde_json::json;

use crate::node::{Node, converge, three_colleagues};

/// Returns the texts of all messages, as a node can read them.
fn stored_texts(node: &Node) -> Vec<String> {
    let all = node.cluster().read_local(|view| mail::all(view).collect::<Result<Vec<_>, _>>());
    all.unwrap().into_iter().filter_map(|(.., text)| text).collect()
}

/// Returns the current key of a machine's owner.
fn key_of(node: &Node) -> PublicKey {
    let own = node.cluster().node();
    let owner = node.cluster().read_local(|view| cluster::owner_of(view, own)).unwrap().unwrap();
    node.cluster().read_local(|view| cluster::keys::current_key(view, &owner)).unwrap().unwrap()
}

/// Proposes a command as the owner of a machine.
async fn propose_as_owner(node: &Node, command: AgentCommand) {
    let own = node.cluster().node();
    let owner = node.cluster().read_local(|view| cluster::owner_of(view, own)).unwrap().unwrap();
    // A first call registers the person.
    call(node, &Caller::Other(owner.clone()), "read", json!({})).await;

    let actor = Actor::Caller(owner);
    let request = Request { actor, id: None, command: Command::Agents(command) };
    node.cluster().propose(request).await.unwrap();
}

/// Records that the session `b` of Codex has moved to another machine.
async fn move_session(source: &Node, target: &Node) {
    let from = source.cluster().node();
    let to = target.cluster().node();
    let allow = AgentCommand::Allow { who: Grantee::Member(from), level: Level::Steer };
    propose_as_owner(target, allow).await;

    let session = "b".into();
    let moved =
        AgentCommand::MoveSession { agent: "codex".into(), session, from, to, is_undo: None };
    propose_as_owner(source, moved).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn third_machine_stores_a_message_and_its_reply_unread() {
    let [desk, lap, guest] = three_colleagues(["desk", "lap", "guest"]).await;
    register(&lap, &codex("b"), "b").await;
    let sent = call(&desk, &codex("a"), "send", json!({"to": "b", "text": "zeppelin?"})).await;
    let read = call(&lap, &codex("b"), "read", json!({"waitSeconds": 10})).await;
    assert_eq!(texts(&read), ["zeppelin?"]);
    assert_eq!(read["messages"][0]["isQuestion"], true);

    let reply = json!({"messageId": sent["messageId"], "text": "zeppelin it is"});
    call(&lap, &codex("b"), "reply", reply).await;
    let read = call(&desk, &codex("a"), "read", json!({"waitSeconds": 10})).await;
    assert_eq!(texts(&read), ["zeppelin it is"]);

    call(&desk, &codex("a"), "send_message", json!({"message": "balloon"})).await;
    converge(&[&desk, &lap, &guest], TIMEOUT).await;
    assert_eq!(stored_texts(&guest), [mail::LOCKED; 2]);
    assert!(has_text(guest.data(), "balloon"), "the search finds a shared text");
    assert!(!has_text(guest.data(), "zeppelin"));
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_message_follows_an_agent_to_a_colleague_once_a_holder_is_online() {
    let [desk, lap, guest] = three_colleagues(["desk", "lap", "guest"]).await;
    let agent = codex("b");
    register(&lap, &agent, "b").await;
    call(&lap, &codex("a"), "send", json!({"to": "b", "text": "zeppelin"})).await;

    move_session(&lap, &guest).await;
    converge(&[&desk, &lap, &guest], TIMEOUT).await;

    lap.disconnect();
    let read = call(&guest, &agent, "read", json!({})).await;
    assert!(texts(&read).is_empty() && read.to_string().contains("A message waits"), "{read}");

    lap.reconnect_all();
    wait::until("the message", TIMEOUT, async || {
        let read = guest.http().call_as(&agent, "read", json!({}), None).await;
        let read = read.map_err(|error| error.to_string())?;
        if texts(&read) == ["zeppelin"] { Ok(()) } else { Err(read.to_string()) }
    })
    .await;
    converge(&[&desk, &lap, &guest], TIMEOUT).await;
    assert!(!stored_texts(&desk).iter().any(|text| text == "zeppelin"));
}

#[tokio::test(flavor = "multi_thread")]
async fn former_owner_cannot_open_a_message_from_a_machine_that_has_missed_the_move() {
    let [desk, lap, guest] = three_colleagues(["desk", "lap", "guest"]).await;
    let agent = codex("b");
    register(&desk, &agent, "b").await;
    register(&lap, &codex("a"), "a").await;
    converge(&[&desk, &lap, &guest], TIMEOUT).await;

    lap.delay_incoming(Duration::from_millis(300));
    move_session(&desk, &guest).await;
    assert!(guest.cluster().ready(TIMEOUT).await);
    call(&guest, &agent, "read", json!({})).await;
    call(&lap, &codex("a"), "send", json!({"to": "codex:b", "text": "zeppelin"})).await;
    lap.reconnect_all();

    let read = call(&guest, &agent, "read", json!({"waitSeconds": 10})).await;
    assert_eq!(texts(&read), ["zeppelin"]);
    converge(&[&desk, &lap, &guest], TIMEOUT).await;

    // A row is sealed again later, but the log keeps the first box, which starts with its keys.
    let has_box_for = |reader: &Node| {
        let keys = [key_of(&lap), key_of(reader)].map(|key| codec::encode_value(&key).split_off(1));
        has_bytes(desk.data(), &keys.concat())
    };
    assert!(has_box_for(&guest));
    assert!(!has_box_for(&desk));
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_declines_a_box_for_a_third_person() {
    let [desk, lap, guest] = three_colleagues(["desk", "lap", "guest"]).await;
    register(&lap, &codex("b"), "b").await;
    call(&guest, &codex("a"), "send", json!({"to": "b", "text": "tea"})).await;
    converge(&[&desk, &lap, &guest], TIMEOUT).await;

    let send_with_key_of = async |reader: &Node| {
        let bytes = vec![0; OVERHEAD_BYTES + 3];
        let mail = SealedMail {
            to: Destination::Peer("b".into()),
            boxes: vec![Sealed { from: key_of(&guest), to: key_of(reader), bytes }],
            bytes: 3,
            expects_reply: false,
            is_question: false,
            wake: false,
            notify_when_idle: false,
        };
        let actor = Actor::Caller("codex:a".into());
        let command = Command::Mail(MailCommand::SendSealed(mail));
        guest.cluster().propose(Request { actor, id: None, command }).await
    };
    let declined = send_with_key_of(&desk).await;
    assert!(
        matches!(declined, Err(ProposeError::Rejected(Rejection::Busy { .. }))),
        "{declined:?}"
    );
    send_with_key_of(&lap).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn broadcast_opens_only_for_the_owners_of_its_recipients() {
    let [desk, lap, guest] = three_colleagues(["desk", "lap", "guest"]).await;
    register(&desk, &codex("c"), "c").await;
    register(&lap, &codex("b"), "b").await;
    call(&desk, &codex("a"), "broadcast", json!({"text": "zeppelin"})).await;
    for (node, reader) in [(&lap, codex("b")), (&desk, codex("c"))] {
        let read = call(node, &reader, "read", json!({"waitSeconds": 10})).await;
        assert_eq!(texts(&read), ["zeppelin"]);
    }

    converge(&[&desk, &lap, &guest], TIMEOUT).await;
    assert_eq!(stored_texts(&guest), [mail::LOCKED; 2]);
    assert!(!has_text(guest.data(), "zeppelin"));
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_has_one_effect_and_another_text_of_the_same_length_is_refused() {
    let node = Node::bootstrap("desk").await;
    register(&node, &codex("b"), "b").await;
    let sender = codex("a");
    for tool in ["send", "broadcast"] {
        let send = async |text: &str| {
            let args = if tool == "send" {
                json!({"to": "b", "text": text})
            } else {
                json!({"text": text})
            };
            node.http().call_as(&sender, tool, args, Some(tool)).await
        };
        let first = send("Merge it.").await.unwrap();
        let again = send("Merge it.").await.unwrap();
        for id in ["messageId", "broadcastId"] {
            assert_eq!(again.get(id), first.get(id));
        }
        let refusal = format!("{:?}", send("Close it.").await.unwrap_err());
        assert!(refusal.contains("another call"), "{refusal}");
    }
    assert_eq!(stored_texts(&node), ["Merge it."; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_messages_leave_the_search_index_without_another_search() {
    let node = Node::bootstrap("desk").await;
    let ben = Caller::Other("person:ben".into());
    register(&node, &codex("b"), "b").await;
    call(&node, &ben, "send", json!({"to": "b", "text": "zeppelin"})).await;

    // An index compresses its words, so its files do not have them as plain bytes.
    let has_index = || {
        let mut folders = fs::read_dir(node.data().join("search")).into_iter().flatten().flatten();
        folders.any(|it| it.file_name().to_string_lossy().starts_with("messages-"))
    };
    wait::until("the indexed message", TIMEOUT, async || {
        let found = node.http().get("/api/messages?by=person:ben&words=zeppelin").await.unwrap();
        if texts(&found) == ["zeppelin"] && has_index() { Ok(()) } else { Err(found) }
    })
    .await;

    let command =
        MailCommand::Delete { with: "codex:b".into(), upto: u64::MAX, is_abandoned: None };
    let actor = Actor::Caller("person:ben".into());
    let request = Request { actor, id: None, command: Command::Mail(command) };
    node.cluster().propose(request).await.unwrap();
    wait::until("the deleted index", TIMEOUT, async || {
        if has_index() { Err("the index still exists") } else { Ok(()) }
    })
    .await;
}
