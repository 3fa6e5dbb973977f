//! Direct messages between running nodes: sending, reading, replies and receipts.

use nexus_tests::api::mail::{receipts, register, state};
use nexus_tests::api::{call, codex, refused, texts};
use nexus_tests::call::{CallError, Caller};
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, every_role, three_voters};

#[tokio::test(flavor = "multi_thread")]
async fn every_tool_of_mail_works_from_every_role() {
    let nodes = every_role(["one", "two", "three", "four"]).await;
    let mut seen = Vec::new();
    for (at, node) in nodes.iter().enumerate() {
        let other = &nodes[(at + 1) % nodes.len()];
        seen.push(exchange(node, other, &nodes).await);
    }
    assert!(seen.iter().all(|one| *one == seen[0]), "{seen:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn message_read_during_an_outage_is_read_on_every_machine() {
    let [one, _two, three] = three_voters(["one", "two", "three"]).await;
    let sender = codex("a");
    let reader = codex("b");
    register(&three, &sender, "a").await;
    register(&three, &reader, "b").await;
    three.disconnect();
    // This message precedes the queued one in the log, and must stay unread.
    call(&one, &codex("c"), "send", json!({"to": "codex:b", "text": "remote"})).await;
    let local = json!({"to": "codex:b", "text": "local"});
    let sent = three.http().call_as(&sender, "send", local, Some("s-1")).await.unwrap();
    assert_eq!(sent["state"], "queued-local", "{sent}");
    // The second read confirms the first.
    for expected in ["local", ""] {
        assert_eq!(texts(&call(&three, &reader, "read", json!({})).await).join(" "), expected);
    }
    three.reconnect_all();
    wait::until("the receipt on another machine", TIMEOUT, async || {
        let found = receipts(one.http(), "of=codex:a").await;
        if found["receipts"][0]["state"] == "seen" { Ok(()) } else { Err(found) }
    })
    .await;
    let read = call(&one, &reader, "read", json!({"count": 1})).await;
    assert_eq!((texts(&read).join(" "), &read["remaining"]), ("remote".into(), &json!(0)));
    assert_eq!(texts(&call(&one, &reader, "read", json!({})).await).join(" "), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn receipts_list_each_message_of_a_client_without_hooks_once() {
    let node = Node::bootstrap("sole").await;
    register(&node, &codex("a"), "a").await;
    let bot = Caller::Instance("bot".to_owned());
    let mut sent = Vec::new();
    for words in ["one", "two"] {
        let result = call(&node, &bot, "send", json!({"to": "a", "text": words})).await;
        sent.insert(0, text(&result["messageId"]));
    }
    let own = call(&node, &bot, "receipts", json!({})).await;
    for found in [own, receipts(node.http(), "of=bot").await] {
        let listed = found["receipts"].as_array().unwrap().iter().map(|it| text(&it["messageId"]));
        assert_eq!(Vec::from_iter(listed), sent);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn everyday_calls_work_with_an_empty_text_in_every_optional_argument() {
    let node = Node::bootstrap("sole").await;
    register(&node, &codex("a"), "a").await;
    register(&node, &codex("b"), "b").await;
    for (tool, mut args) in [
        ("send", json!({"to": "b", "text": "Hello."})),
        ("read", json!({})),
        ("receipts", json!({})),
        ("send_message", json!({"message": "Hello."})),
        ("read_messages", json!({})),
        ("create_task", json!({"title": "Cart", "criteria": ["It adds up."]})),
        ("board", json!({"action": "list"})),
        ("board", json!({"action": "comment", "taskId": "1", "text": "Soon."})),
        ("list_tasks", json!({})),
        ("decide", json!({"action": "list"})),
        ("remind", json!({})),
        ("principles", json!({"action": "list"})),
        ("room", json!({"action": "list"})),
        ("start_meeting", json!({"topic": "Cart", "with": ["b"]})),
    ] {
        let spec = nexus_contract::catalog::find(tool).unwrap();
        for key in spec.input_schema["properties"].as_object().unwrap().keys() {
            args.as_object_mut().unwrap().entry(key).or_insert(json!(""));
        }
        let result = node.http().call_as(&codex("a"), tool, args.clone(), None).await;
        assert!(result.is_ok(), "{tool} {args}: {result:?}");
    }
}

/// Two conversations on two nodes write to each other; returns what was seen, without what differs
/// from one pair to the next.
async fn exchange(here: &Node, there: &Node, all: &[Node]) -> Vec<Value> {
    let asks = codex(&format!("asks-{}", here.name()));
    let answers = codex(&format!("answers-{}", here.name()));
    let asker = format!("a.{}", here.name());
    let answerer = format!("b.{}", here.name());
    register(here, &asks, &asker).await;
    register(there, &answers, &answerer).await;
    let own = call(there, &answers, "peers", json!({})).await["self"].clone();
    assert_eq!((&own["unread"], &own["listening"]), (&json!(0), &json!(false)), "{own}");

    let note = json!({"to": answerer, "text": "ü?\ntwo", "notifyWhenIdle": true, "wake": false});
    let sent = call(here, &asks, "send", note).await;
    let question = text(&sent["messageId"]);
    let to = json!({"id": answers.id(), "name": answerer, "status": "idle"});
    assert_eq!((&sent["to"], &sent["state"]), (&to, &json!("accepted")), "{sent}");
    assert!(sent.get("appliedHere").is_none(), "{sent}");
    assert_eq!(state(there, &asks, &question).await, "accepted");
    let own = call(there, &answers, "peers", json!({})).await["self"].clone();
    assert_eq!(own["unread"], 1, "{own}");

    // By id, without wanting an answer.
    let note = json!({"to": answers.id(), "text": "and more", "expectsReply": false});
    call(here, &asks, "send", note).await;
    let mut read = call(there, &answers, "read", json!({"count": 1})).await;
    assert_eq!((texts(&read).join(" "), &read["remaining"]), ("ü?\ntwo".into(), &json!(1)));
    let mail = &read["messages"][0];
    let from = json!({"id": asks.id(), "name": asker});
    assert_eq!((&mail["messageId"], &mail["from"]), (&json!(question), &from));
    assert_eq!((&mail["replyTo"], &mail["expectsReply"]), (&Value::Null, &json!(true)));
    let mut rest = call(there, &answers, "read", json!({})).await;
    assert_eq!((texts(&rest).join(" "), &rest["remaining"]), ("and more".into(), &json!(0)));
    assert_eq!(rest["messages"][0]["expectsReply"], false, "{rest}");
    // The next call confirms that the first result arrived.
    assert_eq!(state(here, &asks, &question).await, "seen");
    let nothing = call(there, &answers, "read", json!({"count": 50})).await;
    assert_eq!(nothing, json!({"messages": [], "remaining": 0}));

    let note = json!({"messageId": question, "text": "yes", "expectsReply": false});
    let replied = call(there, &answers, "reply", note).await;
    let to = json!({"id": asks.id(), "name": asker, "status": "idle"});
    assert_eq!((&replied["to"], &replied["state"]), (&to, &json!("accepted")), "{replied}");
    let mut answer = call(here, &asks, "read", json!({})).await;
    assert_eq!(answer["messages"][0]["replyTo"], json!(question), "{answer}");
    for node in all {
        assert_eq!(state(node, &asks, &question).await, "answered", "on {}", node.name());
        let of = receipts(node.http(), &format!("of={}&limit=1", asks.id())).await;
        let all = receipts(node.http(), &format!("of={}", asks.id())).await;
        assert_eq!(of["receipts"][0], all["receipts"][0], "newest first: {all}");
        let one = &all["receipts"][1];
        assert_eq!((&one["messageId"], &one["to"]), (&json!(question), &json!(answers.id())));
        assert_eq!((&one["answeredBy"], &one["unread"]), (&replied["messageId"], &json!(false)));
        let older = format!("of={}&before={}", asks.id(), text(&all["receipts"][0]["messageId"]));
        let older = receipts(node.http(), &older).await;
        assert_eq!(older, json!({"receipts": [one]}), "on {}", node.name());
    }
    for list in [&mut read, &mut rest, &mut answer] {
        for mail in list["messages"].as_array_mut().unwrap() {
            assert!(text(&mail["createdAt"]).ends_with('Z'), "{mail}");
            for field in ["messageId", "from", "replyTo", "createdAt"] {
                mail.as_object_mut().unwrap().remove(field);
            }
        }
    }
    let on = call(there, &answers, "listen", json!({"on": true})).await;
    let own = call(there, &answers, "peers", json!({})).await["self"].clone();
    assert_eq!((&on, &own["listening"]), (&json!({"listening": true}), &json!(true)));
    let off = call(there, &answers, "listen", json!({"on": false})).await;
    assert_eq!(off, json!({"listening": false}));
    vec![read, rest, answer]
}

#[tokio::test(flavor = "multi_thread")]
async fn message_is_delivered_once_to_its_recipient_only() {
    let nodes = three_voters(["one", "two", "three"]).await;
    let a = codex("a");
    let b = codex("b");
    let c = codex("c");
    for (node, (by, name)) in nodes.iter().zip([(&a, "a"), (&b, "b"), (&c, "c")]) {
        register(node, by, name).await;
    }
    // Lost answers: the same call again and again, through every node, sends one message.
    let args = json!({"to": "b", "text": "once"});
    let mut ids = Vec::new();
    for turn in 0..9 {
        let sent = nodes[turn % 3].http().call_as(&a, "send", args.clone(), Some("r-1")).await;
        ids.push(text(&sent.unwrap()["messageId"]));
    }
    ids.dedup();
    assert_eq!(ids.len(), 1, "{ids:?}");
    let other = json!({"to": "b", "text": "twice"});
    let other = nodes[0].http().call_as(&a, "send", other, Some("r-1")).await;
    assert_eq!(other.unwrap_err().code(), "conflict");
    // Nobody else gets it, the sender neither.
    for (node, by) in [(&nodes[0], &a), (&nodes[2], &c)] {
        assert_eq!(texts(&call(node, by, "read", json!({})).await), [""; 0]);
    }
    let reads = async || nodes[1].http().call_as(&b, "read", json!({}), Some("r-2")).await.unwrap();
    let first = reads().await;
    assert_eq!(texts(&first), ["once"]);
    // The same call shows the same; another one does not.
    assert_eq!(reads().await, first);
    assert_eq!(texts(&call(&nodes[1], &b, "read", json!({})).await), [""; 0]);
    assert_eq!(state(&nodes[2], &a, &ids[0]).await, "seen");
    assert_eq!(reads().await, first, "a late repeat shows the same, though nothing is unread");
    // Only the sender can see the receipt.
    let query = format!("/api/receipts?of={}&message={}", c.id(), ids[0]);
    let none = nodes[0].http().get(&query).await.unwrap_err();
    assert_eq!(none.code(), "not_found", "{none}");
}

#[tokio::test(flavor = "multi_thread")]
async fn new_process_gets_unconfirmed_mail_marked_earlier() {
    let node = Node::bootstrap("sole").await;
    let writer = codex("w");
    let process = |name: &str| Caller::Process("r".to_owned(), name.to_owned());
    let old = process("p-1");
    let new = process("p-2");
    register(&node, &old, "reader").await;
    let send = async |what: &str| {
        call(&node, &writer, "send", json!({"to": "codex:r", "text": what})).await
    };
    send("seen").await;
    assert_eq!(texts(&call(&node, &old, "read", json!({})).await), ["seen"]);
    let lost = text(&send("lost").await["messageId"]);
    assert_eq!(texts(&call(&node, &old, "read", json!({})).await), ["lost"]);
    assert_eq!(state(&node, &writer, &lost).await, "taken");
    send("not fetched").await;
    // The process is gone, and the conversation is resumed.
    let read = call(&node, &new, "read", json!({})).await;
    assert_eq!(texts(&read), ["lost", "not fetched"]);
    let marks = |read: &Value| -> Vec<(bool, bool)> {
        let mails = read["messages"].as_array().unwrap().iter();
        mails.map(|one| (one.get("again").is_some(), one.get("earlier").is_some())).collect()
    };
    assert_eq!(marks(&read), [(true, true), (false, true)], "{read}");
    send("for the new one").await;
    let read = call(&node, &new, "read", json!({})).await;
    assert_eq!(
        (texts(&read).join(" "), marks(&read)),
        ("for the new one".into(), vec![(false, false)])
    );
    assert_eq!(state(&node, &writer, &lost).await, "seen");
}

/// `nexus mcp` tells the node that nobody saw the answer, and counts as a new process from then on.
#[tokio::test(flavor = "multi_thread")]
async fn an_answer_that_the_user_cancelled_is_not_read() {
    let node = Node::bootstrap("sole").await;
    let writer = codex("w");
    let process = |name: &str| Caller::Process("r".to_owned(), name.to_owned());
    let reader = process("p");
    let renewed = process("p.1");
    register(&node, &reader, "reader").await;
    let sent = call(&node, &writer, "send", json!({"to": "codex:r", "text": "unseen"})).await;
    assert_eq!(texts(&call(&node, &reader, "read", json!({})).await), ["unseen"]);
    let mut given_up = reader.body("read", &json!({}), None);
    given_up["undelivered"] = true.into();
    let http = node.http();
    let request = http.client().post(format!("{}/api/tools/call", http.url())).json(&given_up);
    http.send(request.bearer_auth(http.token())).await.unwrap();
    // The user's next prompt does not show that the answer arrived.
    let prompt = json!({"hook_event_name": "UserPromptSubmit", "session_id": "r", "cwd": "/src"});
    http.hook("codex", &prompt).await.unwrap();
    let read = call(&node, &renewed, "read", json!({})).await;
    assert_eq!(
        (texts(&read), &read["messages"][0]["again"]),
        (vec!["unseen".into()], &json!(true))
    );
    assert_eq!(state(&node, &writer, &text(&sent["messageId"])).await, "taken");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_majority_mail_is_shown_and_stays_unread() {
    let [one, two, three] = three_voters(["one", "two", "three"]).await;
    let a = codex("a");
    let b = codex("b");
    register(&one, &a, "a").await;
    register(&one, &b, "b").await;
    call(&one, &b, "send", json!({"to": "a", "text": "kept"})).await;
    two.disconnect();
    three.disconnect();
    let read = wait::until("stale mail", TIMEOUT, async || {
        let read = call(&one, &a, "read", json!({})).await;
        if read.get("stale").is_some() { Ok(read) } else { Err(read) }
    })
    .await;
    assert_eq!((texts(&read).join(" "), &read["remaining"]), ("kept".into(), &json!(1)));
    assert_eq!((&read["cursorMoved"], &read["stale"]), (&json!(false), &json!(true)), "{read}");
    one.reconnect_all();
    let read = wait::until("mail with a majority", TIMEOUT, async || {
        match one.http().call_as(&a, "read", json!({}), Some("r-1")).await {
            Ok(read) if read.get("stale").is_none() => Ok(read),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    assert_eq!((texts(&read).join(" "), &read["remaining"]), ("kept".into(), &json!(0)));
}

#[tokio::test(flavor = "multi_thread")]
async fn receipts_route_validates_its_query() {
    let node = Node::bootstrap("sole").await;
    let a = codex("a");
    let b = codex("b");
    register(&node, &a, "a").await;
    register(&node, &b, "b").await;
    for number in 0..3 {
        call(&node, &a, "send", json!({"to": "b", "text": number.to_string()})).await;
    }
    let all = receipts(node.http(), "of=codex:a&limit=200").await;
    assert_eq!(all["receipts"].as_array().unwrap().len(), 3, "{all}");
    assert_eq!(receipts(node.http(), "of=codex:nobody").await, json!({"receipts": []}));
    for (query, status, words) in [
        ("", 400, "of: is empty"),
        ("of=a%20b", 400, "of: contains ' '"),
        ("of=codex:a&limit=0", 400, "limit is invalid: give 1 to 200"),
        ("of=codex:a&limit=201", 400, "limit is invalid: give 1 to 200"),
        ("of=codex:a&limit=x", 400, "limit is invalid: give 1 to 200"),
        ("of=codex:a&form=1", 400, "form is not a parameter here: give of=SESSION"),
        ("of=codex:a&before=7", 404, "before: message 7 of codex:a does not exist"),
        ("of=codex:b&message=dm-000000000001", 404, "message: message dm-000000000001 of codex:b"),
    ] {
        match node.http().get(&format!("/api/receipts?{query}")).await {
            Err(CallError::Refused { status: given, body }) => {
                assert_eq!(given, status, "{query}: {body}");
                assert!(text(&body["error"]).contains(words), "{query}: {body}");
            }
            other => panic!("{query}: {other:?}"),
        }
    }
}

/// The number of messages that each writer sends.
const CALLS_PER_WRITER: usize = 12;

/// Posts to the chat as an instance, and sends direct messages as a conversation.
async fn send_many(node: &Node, writer_id: &str, said: &std::sync::Mutex<Vec<String>>) {
    let script = Caller::Instance("script".to_owned());
    let writer = codex("writer");
    for at in 0..CALLS_PER_WRITER {
        let note = format!("{}-{writer_id}-{at}", node.name());
        let args = json!({"message": note});
        let told = node.http().call_as(&script, "send_message", args, Some(&note)).await;
        assert!(told.is_ok(), "{note}: {}", told.unwrap_err());
        call(node, &writer, "send", json!({"to": "reader", "text": note})).await;
        said.lock().unwrap().push(note);
    }
}

/// Reads on a node until nothing is left.
async fn drain(node: &Node, by: &Caller) -> Vec<String> {
    let mut got = Vec::new();
    loop {
        let read = call(node, by, "read", json!({"count": 3})).await;
        let page = texts(&read);
        if page.is_empty() && read["remaining"] == 0 {
            return got;
        }
        got.extend(page);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_caller_can_use_several_nodes_concurrently() {
    let [one, two, three] = three_voters(["one", "two", "three"]).await;
    let reader = codex("reader");
    register(&one, &reader, "reader").await;
    let said = std::sync::Mutex::default();
    // Two calls at a time on each node, all of the same two callers.
    tokio::join!(
        send_many(&one, "a", &said),
        send_many(&one, "b", &said),
        send_many(&two, "a", &said),
        send_many(&two, "b", &said),
        send_many(&three, "a", &said),
        send_many(&three, "b", &said),
    );
    let mut said = said.into_inner().unwrap();
    said.sort();
    let history = two.http().history().await.unwrap();
    let mut shown: Vec<String> = history.iter().map(|message| text(&message["text"])).collect();
    shown.sort();
    assert_eq!(shown, said, "each message is there once");
    // One reader polls all nodes at once, and gets each message from exactly one.
    let (first, second, third) =
        tokio::join!(drain(&one, &reader), drain(&two, &reader), drain(&three, &reader));
    let mut mails = [first, second, third].concat();
    mails.sort();
    assert_eq!(mails, said, "each letter comes once");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recipient_is_found_in_any_letter_case() {
    let node = Node::bootstrap("desk").await;
    let asks = codex("asks");
    let builder = codex("Ab-1");
    register(&node, &asks, "asker").await;
    register(&node, &builder, "Builder").await;
    for to in ["Builder", "builder", "BUILDER", "codex:Ab-1", "codex:ab-1", "Codex:AB-1"] {
        let sent = call(&node, &asks, "send", json!({"to": to, "text": "hello"})).await;
        assert_eq!(sent["to"]["id"], "codex:Ab-1", "{to}");
    }
    // An ambiguous name matches neither conversation.
    register(&node, &codex("other"), "builder").await;
    let (code, error) = refused(&node, &asks, "send", json!({"to": "BUILDER", "text": "?"})).await;
    assert_eq!(code, "not_found", "{error}");
    let sent = call(&node, &asks, "send", json!({"to": "builder", "text": "hello"})).await;
    assert_eq!(sent["to"]["id"], "codex:other");
}
