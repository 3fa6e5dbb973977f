//! A message is read only once its reader has shown that it has it.

use std::time::Duration;

use nexus_contract::limits::CLIENT_PATIENCE_MIN;
use nexus_tests::api::delivery::{Conversation, assert_no_news};
use nexus_tests::api::mcp::{Client, PROTOCOLS};
use nexus_tests::api::tokens::{self, TokenClient};
use nexus_tests::api::{Endpoint, call, codex, instance, refused, texts, wait_for_status};
use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, three_voters};

/// Makes a peer without hooks.
async fn bot(node: &Node, name: &str) -> Caller {
    let bot = instance(name);
    call(node, &bot, "read", json!({})).await;
    bot
}

/// Sends a message, and returns its id.
async fn send(node: &Endpoint, to: &str, words: &str) -> String {
    let sent = call(node, &codex("writer"), "send", json!({"to": to, "text": words})).await;
    text(&sent["messageId"])
}

/// Returns the texts of a read's messages, with a star before each repeat.
fn marked(read: &Value) -> Vec<String> {
    let mark =
        |it: &Value| format!("{}{}", if it["again"] == true { "*" } else { "" }, text(&it["text"]));
    read["messages"].as_array().unwrap().iter().map(mark).collect()
}

async fn read(node: &Endpoint, reader: &Caller, input: Value) -> Vec<String> {
    marked(&call(node, reader, "read", input).await)
}

async fn state(node: &Node, id: &str) -> String {
    let list = call(node, &codex("writer"), "receipts", json!({"messageId": id})).await;
    text(&list["receipts"][0]["state"])
}

async fn wait_for_outage(node: &Node) {
    node.disconnect();
    wait::until("the node to notice the outage", TIMEOUT, async || {
        node.http().get("/ready").await.map_or(Ok(()), Err)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reader_gets_everything_after_the_message_that_it_names() {
    let node = Node::bootstrap("desk").await;
    let reader = bot(&node, "bot").await;
    let first = send(&node, "bot", "One.").await;
    let result = call(&node, &reader, "read", json!({"confirm": "none"})).await;
    assert!(text(&result["note"]).contains(&format!("confirm \"{first}\"")), "{result}");

    // Other calls show nothing about that result.
    call(&node, &reader, "set_profile", json!({"note": "busy"})).await;
    let second = send(&node, "bot", "Two.").await;
    assert_eq!(read(&node, &reader, json!({"confirm": "none"})).await, ["*One.", "Two."]);
    for _ in 0..3 {
        assert_eq!(read(&node, &reader, json!({"confirm": first})).await, ["*Two."]);
    }
    assert_eq!([state(&node, &first).await, state(&node, &second).await], ["seen", "taken"]);

    let waiting = json!({"confirm": second, "waitSeconds": 50});
    tokio::select! {
        early = call(&node, &reader, "read", waiting) => panic!("{early}"),
        () = wait::until("the receipt", TIMEOUT, async || {
            let state = state(&node, &second).await;
            if state == "seen" { Ok(()) } else { Err(state) }
        }) => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reader_that_never_confirms_gets_each_message_twice_and_no_receipt_says_seen() {
    let node = Node::bootstrap("desk").await;
    let reader = bot(&node, "bot").await;
    let mut ids = Vec::new();
    for number in 0..25 {
        ids.push(send(&node, "bot", &format!("Note {number}.")).await);
    }

    let mut all = Vec::new();
    for _ in 0..6 {
        all.extend(read(&node, &reader, json!({"waitSeconds": 50})).await);
    }
    let (repeats, firsts): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| it.starts_with('*'));
    assert_eq!(firsts, Vec::from_iter((0..25).map(|number| format!("Note {number}."))));
    assert_eq!(repeats, Vec::from_iter(firsts.iter().map(|first| format!("*{first}"))));
    assert_no_news(call(&node, &reader, "read", json!({"waitSeconds": 50}))).await;
    for id in [&ids[0], &ids[24]] {
        assert_eq!(state(&node, id).await, "taken");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn repeat_does_not_end_the_wait_of_a_program_that_asks_and_waits_once() {
    let node = Node::bootstrap("desk").await;
    let [script, billing] = [bot(&node, "script").await, bot(&node, "billing").await];
    let mut expected = Vec::new();
    for words in ["First.", "Second.", "Third."] {
        let asked = call(&node, &script, "send", json!({"to": "billing", "text": "Fee?"})).await;
        let mut waiting = Box::pin(call(&node, &script, "read", json!({"waitSeconds": 50})));
        assert_no_news(&mut waiting).await;

        let answer = json!({"messageId": asked["messageId"], "text": words});
        call(&node, &billing, "reply", answer).await;
        expected.push(words.to_owned());
        assert_eq!(marked(&waiting.await), expected);
        expected = vec![format!("*{words}")];
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reply_confirms_only_its_message() {
    let node = Node::bootstrap("desk").await;
    let reader = bot(&node, "bot").await;
    send(&node, "bot", "A note.").await;
    let question = send(&node, "bot", "Which fee?").await;
    assert_eq!(read(&node, &reader, json!({})).await, ["A note.", "Which fee?"]);
    call(&node, &reader, "reply", json!({"messageId": question, "text": "200."})).await;
    assert_eq!(read(&node, &reader, json!({})).await, ["*A note."]);
    assert_eq!(read(&node, &reader, json!({})).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_message_answers_no_question_whose_result_may_be_lost() {
    let node = Node::bootstrap("desk").await;
    let reader = bot(&node, "bot").await;
    let question = send(&node, "bot", "May I drop the table?").await;
    let say_yes = async || {
        call(&node, &reader, "send", json!({"to": "codex:writer", "text": "Yes."})).await;
        state(&node, &question).await
    };

    read(&node, &reader, json!({"confirm": "none"})).await;
    assert_eq!(say_yes().await, "taken");
    let again = call(&node, &reader, "read", json!({"confirm": "none"})).await;
    assert_eq!(again["messages"][0]["isQuestion"], true, "{again}");

    read(&node, &reader, json!({"confirm": question})).await;
    assert_eq!(say_yes().await, "answered");
}

#[tokio::test(flavor = "multi_thread")]
async fn question_that_a_plain_message_has_answered_comes_again_as_no_question() {
    let node = Node::bootstrap("desk").await;
    let reader = bot(&node, "bot").await;
    let question = send(&node, "bot", "Which fee?").await;
    read(&node, &reader, json!({})).await;
    call(&node, &reader, "send", json!({"to": "codex:writer", "text": "200."})).await;
    assert_eq!(state(&node, &question).await, "answered");

    let again = call(&node, &reader, "read", json!({})).await;
    assert_eq!(marked(&again), ["*Which fee?"]);
    assert_ne!(again["messages"][0]["isQuestion"], true, "{again}");
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_message_answers_no_question_that_only_a_long_wait_has_returned() {
    let node = Node::bootstrap("desk").await;
    let reader = bot(&node, "bot").await;
    let ask_late = async {
        wait_for_status(&node, "bot", "listening").await;
        tokio::time::sleep(CLIENT_PATIENCE_MIN).await;
        send(&node, "bot", "May I drop the table?").await
    };
    let (_lost, question) =
        tokio::join!(read(&node, &reader, json!({"waitSeconds": 50})), ask_late);
    let say = async |words: &str| {
        call(&node, &reader, "send", json!({"to": "codex:writer", "text": words})).await;
        state(&node, &question).await
    };
    assert_eq!(say("The build has finished.").await, "taken");

    let again = call(&node, &reader, "read", json!({"waitSeconds": 50})).await;
    assert_eq!(again["messages"][0]["isQuestion"], true, "{again}");
    assert_eq!(say("No.").await, "answered");
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_message_answers_no_question_that_only_another_result_has_mentioned() {
    let node = Node::bootstrap("desk").await;
    let reader = bot(&node, "bot").await;
    let question = send(&node, "bot", "May I drop the table?").await;
    let peers = call(&node, &reader, "peers", json!({})).await;
    assert!(text(&peers["note"]).contains(&question), "{peers}");

    let status = json!({"to": "codex:writer", "text": "Build 7 is done."});
    let sent = call(&node, &reader, "send", status).await;
    assert!(text(&sent["note"]).contains("Call reply"), "{sent}");
    assert_ne!(state(&node, &question).await, "answered");
}

#[tokio::test(flavor = "multi_thread")]
async fn offer_that_is_cancelled_after_its_response_over_http_does_not_count() {
    let node = Node::bootstrap("desk").await;
    let client = Client::named(&node, PROTOCOLS[0]);
    let post = async |message: Value| {
        client.post(message.to_string()).send().await.unwrap().text().await.unwrap()
    };
    let has_message = async |id: u32| {
        let params = json!({"name": "read", "arguments": {}});
        let read = json!({"jsonrpc": "2.0", "id": id, "method": "tools/call", "params": params});
        post(read).await.contains("Do not deploy.")
    };
    has_message(0).await;
    send(&node, "roamer", "Do not deploy.").await;

    for id in 1..=4 {
        assert!(has_message(id).await, "{id}");
        let method = "notifications/cancelled";
        post(json!({"jsonrpc": "2.0", "method": method, "params": {"requestId": id}})).await;
    }
    assert_eq!(
        [has_message(5).await, has_message(6).await, has_message(7).await],
        [true, true, false]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_reminds_of_a_room_until_its_posts_are_read() {
    let node = Node::bootstrap("desk").await;
    let reader = bot(&node, "bot").await;
    let writer = codex("writer");
    call(&node, &writer, "room", json!({"action": "join", "name": "dev"})).await;
    call(&node, &reader, "room", json!({"action": "join", "name": "dev", "wake": true})).await;
    call(&node, &writer, "send_message", json!({"meetingId": "dev", "message": "Hello."})).await;
    let note = async |seconds: u32| {
        text(&call(&node, &reader, "read", json!({"waitSeconds": seconds})).await["note"])
    };

    assert!(note(50).await.contains("1 new message"));
    assert!(note(1).await.contains("still unread: call read_messages"));
    let posts = call(&node, &reader, "read_messages", json!({"meetingId": "dev"})).await;
    assert_eq!(marked(&posts), ["Hello."]);
    assert_eq!(note(1).await, "Nothing has arrived.");
}

#[tokio::test(flavor = "multi_thread")]
async fn program_whose_first_call_joins_a_room_is_woken() {
    let node = Node::bootstrap("desk").await;
    let reader = instance("bot");
    let writer = codex("writer");
    call(&node, &reader, "room", json!({"action": "join", "name": "dev", "wake": true})).await;
    call(&node, &writer, "room", json!({"action": "join", "name": "dev"})).await;
    call(&node, &writer, "send_message", json!({"meetingId": "dev", "message": "Hello."})).await;

    let note = text(&call(&node, &reader, "read", json!({"waitSeconds": 20})).await["note"]);
    assert!(note.contains("1 new message"), "{note}");
}

#[tokio::test(flavor = "multi_thread")]
async fn answer_names_the_id_under_which_its_question_was_queued() {
    let [leader, follower, _third] = three_voters(["desk", "lap", "mini"]).await;
    let billing = bot(&leader, "billing").await;
    let asker = bot(&follower, "asker").await;
    wait_for_outage(&follower).await;
    let asked = call(&follower, &asker, "send", json!({"to": "billing", "text": "Fee?"})).await;
    assert_eq!(asked["state"], "queued-local");
    follower.reconnect_all();

    let question = call(&leader, &billing, "read", json!({"waitSeconds": 50})).await;
    let answer = json!({"messageId": question["messages"][0]["messageId"], "text": "200."});
    call(&leader, &billing, "reply", answer).await;
    let got = call(&follower, &asker, "read", json!({"waitSeconds": 50})).await;
    assert_eq!(got["messages"][0]["askedAs"], asked["messageId"], "{got}");
}

#[tokio::test(flavor = "multi_thread")]
async fn reader_that_confirms_sees_no_repeat_without_a_majority() {
    let [leader, follower, _third] = three_voters(["desk", "lap", "mini"]).await;
    let [reader, local] = [bot(&follower, "bot").await, bot(&follower, "local").await];
    send(&leader, "bot", "From afar.").await;
    call(&follower, &reader, "peers", json!({})).await;
    wait_for_outage(&follower).await;

    let mut confirm = json!("none");
    let mut all = Vec::new();
    for words in ["One.", "Two.", "Three."] {
        call(&follower, &local, "send", json!({"to": "bot", "text": words})).await;
        let input = json!({"confirm": confirm, "waitSeconds": 50});
        let news = call(&follower, &reader, "read", input).await;
        assert!(!text(&news["note"]).contains("Nothing"), "{news}");
        confirm = news["messages"].as_array().unwrap().last().unwrap()["messageId"].clone();
        all.extend(marked(&news));
    }
    assert_eq!(all, ["From afar.", "One.", "Two.", "Three."]);
}

#[tokio::test(flavor = "multi_thread")]
async fn id_that_is_not_the_readers_own_confirms_nothing() {
    let node = Node::bootstrap("desk").await;
    let [one, other] = [bot(&node, "one").await, bot(&node, "other").await];
    send(&node, "one", "For one.").await;
    let foreign = send(&node, "other", "For the other.").await;
    for reader in [&one, &other] {
        assert_eq!(read(&node, reader, json!({})).await.len(), 1);
    }

    for id in [foreign.as_str(), "dm-999999999999", "queued-7"] {
        assert_eq!(read(&node, &one, json!({"confirm": id})).await, ["*For one."]);
    }
    assert_eq!(state(&node, &foreign).await, "taken");
    let (code, error) = refused(&node, &one, "read", json!({"confirm": "yes"})).await;
    assert!(code == "invalid_arguments" && error.contains("confirm"), "{error}");

    // A message that no read has returned cannot be confirmed either.
    let unread = send(&node, "one", "Later.").await;
    assert_eq!(read(&node, &one, json!({"confirm": unread})).await, ["Later."]);
}

/// Some SDKs give up a call without a cancellation, and leave its connection open.
#[tokio::test(flavor = "multi_thread")]
async fn abandoned_waits_use_up_at_most_one_offer() {
    let node = Node::bootstrap("desk").await;
    let reader = bot(&node, "bot").await;
    for round in 0..50 {
        let waiting = || read(&node, &reader, json!({"waitSeconds": 50}));
        let mut abandoned = Box::pin(async { tokio::join!(waiting(), waiting(), waiting()) });
        let early = tokio::time::timeout(Duration::from_millis(100), &mut abandoned).await;
        assert!(early.is_err(), "{early:?}");

        let words = format!("Round {round}.");
        send(&node, "bot", &words).await;
        let wait_for_one = tokio::time::timeout(Duration::from_millis(100), &mut abandoned);
        drop(wait_for_one.await);
        let got = waiting().await;
        assert_eq!(got.iter().map(|it| it.trim_matches('*')).collect::<Vec<_>>(), [&words]);

        drop(abandoned);
        while !read(&node, &reader, json!({})).await.is_empty() {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn waits_end_before_the_clients_time_limit_after_one_has_failed() {
    let node = Node::bootstrap("desk").await;
    let client = Client::named(&node, PROTOCOLS[1]);
    let limit = Duration::from_secs(5);
    let waiting = || client.call("read", json!({"waitSeconds": 45}), json!({}));
    assert!(tokio::time::timeout(limit, waiting()).await.is_err());
    wait_for_status(&node, "roamer", "idle").await;

    let result = tokio::time::timeout(limit * 2, waiting()).await.unwrap();
    assert!(result.to_string().contains("Your client has ended a call after"), "{result}");
}

#[tokio::test(flavor = "multi_thread")]
async fn room_offers_its_posts_until_they_are_confirmed() {
    let node = Node::bootstrap("desk").await;
    let reader = bot(&node, "bot").await;
    let posts = async |input| marked(&call(&node, &reader, "read_messages", input).await);
    let post =
        async |words| call(&node, &codex("a"), "send_message", json!({"message": words})).await;
    posts(json!({})).await;

    post("One.").await;
    assert_eq!(posts(json!({})).await, ["One."]);
    assert_eq!(posts(json!({})).await, ["*One."]);
    assert_eq!(posts(json!({})).await, [""; 0]);

    post("Two.").await;
    assert_eq!(posts(json!({"confirm": 1})).await, ["Two."]);
    call(&node, &reader, "send_message", json!({"message": "Mine."})).await;
    for _ in 0..3 {
        assert_eq!(posts(json!({"confirm": 1})).await, ["*Two."]);
    }
    assert_eq!(posts(json!({"confirm": 2})).await, [""; 0]);

    // Neither 0 nor a number that was never offered confirms a post.
    post("Three.").await;
    assert_eq!(posts(json!({"confirm": 777})).await, ["Three."]);
    call(&node, &reader, "send_message", json!({"message": "Mine again."})).await;
    for confirm in [777, 0, 0, 0] {
        assert_eq!(posts(json!({"confirm": confirm})).await, ["*Three."]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn question_whose_answer_is_queued_is_not_offered_again() {
    let [leader, follower, _third] = three_voters(["desk", "lap", "mini"]).await;
    let reader = bot(&follower, "bot").await;
    for number in 0..12 {
        send(&leader, "bot", &format!("Question {number}?")).await;
    }
    call(&follower, &reader, "peers", json!({})).await;
    wait_for_outage(&follower).await;

    let mut answered = Vec::new();
    for _ in 0..4 {
        let news = call(&follower, &reader, "read", json!({"waitSeconds": 1})).await;
        answered.extend(texts(&news));
        for message in news["messages"].as_array().unwrap() {
            let answer = json!({"messageId": message["messageId"], "text": "Yes."});
            call(&follower, &reader, "reply", answer).await;
        }
    }
    assert_eq!(answered, Vec::from_iter((0..12).map(|number| format!("Question {number}?"))));
}

/// Gemini CLI leaves its wait running when its person presses Esc.
#[tokio::test(flavor = "multi_thread")]
async fn prompt_after_an_abandoned_wait_says_to_read_again() {
    let node = Node::bootstrap("desk").await;
    let agent = Conversation::start(&node, "shop").await;
    for (words, has_arrived) in [("Lost.", false), ("Arrived.", true)] {
        let waiting = agent.call("read", json!({"waitSeconds": 50}));
        let (result, _) = tokio::join!(waiting, send(&node, "shop", words));
        assert_eq!(marked(&result), [words]);
        if has_arrived {
            agent.hook_text("PostToolUse").await;
        }

        assert_eq!(agent.prompt().await.contains("interrupted: call read"), !has_arrived);
        let expected = Vec::from_iter((!has_arrived).then(|| format!("*{words}")));
        assert_eq!(marked(&agent.call("read", json!({})).await), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn subagent_gets_its_own_answer_and_takes_nothing_from_its_parent() {
    let node = Node::bootstrap("desk").await;
    let parent = Conversation::start(&node, "shop").await;
    let billing = bot(&node, "billing").await;
    let subagent = async |tool: &str, args: Value| {
        let mut body = codex("shop").body(tool, &args, None);
        body["subagent"] = "thread-2".into();
        node.http().post("/api/tools/call", &body).await.unwrap()["result"].take()
    };
    parent.prompt().await;
    send(&node, "shop", "Stop using that table.").await;

    let nothing = subagent("read", json!({"waitSeconds": 50})).await;
    assert!(texts(&nothing).is_empty() && text(&nothing["note"]).contains("subagent"), "{nothing}");
    let asked = subagent("send", json!({"to": "billing", "text": "Which fee?"})).await;
    assert!(text(&asked["note"]).contains("call read with waitSeconds"), "{asked}");

    let answer = json!({"messageId": asked["messageId"], "text": "200."});
    let waiting = subagent("read", json!({"waitSeconds": 50}));
    let (got, _) = tokio::join!(waiting, call(&node, &billing, "reply", answer));
    assert_eq!(marked(&got), ["200."]);
    assert_eq!(marked(&parent.call("read", json!({})).await), ["Stop using that table.", "200."]);
}

#[tokio::test(flavor = "multi_thread")]
async fn subagent_gets_the_answer_to_a_question_that_was_queued() {
    let [leader, follower, _third] = three_voters(["desk", "lap", "mini"]).await;
    let billing = bot(&leader, "billing").await;
    let _parent = Conversation::start(&follower, "shop").await;
    let subagent = async |tool: &str, args: Value| {
        let mut body = codex("shop").body(tool, &args, None);
        body["subagent"] = "thread-2".into();
        follower.http().post("/api/tools/call", &body).await.unwrap()["result"].take()
    };
    wait_for_outage(&follower).await;
    let asked = subagent("send", json!({"to": "billing", "text": "Which fee?"})).await;
    assert_eq!(asked["state"], "queued-local");
    let early = subagent("read", json!({})).await;
    assert!(text(&early["note"]).starts_with("There is no answer yet"), "{early}");
    follower.reconnect_all();

    let question = call(&leader, &billing, "read", json!({"waitSeconds": 50})).await;
    let answer = json!({"messageId": question["messages"][0]["messageId"], "text": "200."});
    call(&leader, &billing, "reply", answer).await;
    let got = subagent("read", json!({"waitSeconds": 50})).await;
    assert_eq!(marked(&got), ["200."]);
    assert_eq!(got["messages"][0]["askedAs"], asked["messageId"], "{got}");
}

#[tokio::test(flavor = "multi_thread")]
async fn token_has_one_inbox_unless_its_client_chooses_an_id() {
    let node = Node::bootstrap("desk").await;
    let client = TokenClient::connect(node.data(), &tokens::create(&node, "box").await).await;
    let read_as = async |id: &str, is_given: bool| {
        let body = json!({"tool": "read", "args": {}, "instanceId": id, "instanceGiven": is_given});
        texts(&client.http().post("/api/tools/call", &body).await.unwrap()["result"])
    };
    read_as("mcp-0a1b2c3d-cursor", false).await;
    send(&node, "box", "Kept.").await;

    assert_eq!(read_as("mcp-own", true).await, [""; 0]);
    assert_eq!(read_as("mcp-ffffffff-other", false).await, ["Kept."]);
}
