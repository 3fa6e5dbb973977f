//! Several questions between two peers: each gets its own answer, or the reason why none comes.

use nexus_contract::approvals::PATH_ASK;
use nexus_domain::limits::questions::OPEN_MAX;
use nexus_tests::api::call;
use nexus_tests::api::delivery::Conversation;
use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::Node;
use crate::task_pages::sign_in;

async fn ask(asker: &Conversation<'_>, to: &str, words: &str) -> String {
    text(&asker.send(to, words, json!({"expectsReply": true})).await["messageId"])
}

async fn receipt(asker: &Conversation<'_>, id: &str) -> Value {
    asker.call("receipts", json!({"messageId": id})).await["receipts"][0].take()
}

/// Returns one field of each message that a read has returned.
fn fields(read: &Value, name: &str) -> Vec<Value> {
    read["messages"].as_array().unwrap().iter().map(|message| message[name].clone()).collect()
}

async fn bot(node: &Node) -> Caller {
    let bot = Caller::Instance("bot".to_owned());
    call(node, &bot, "read", json!({})).await;
    bot
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_message_answers_neither_of_two_questions_and_its_sender_is_reminded() {
    let node = Node::bootstrap("desk").await;
    let asker = Conversation::start(&node, "a").await;
    let recipient = Conversation::start(&node, "b").await;
    let green = ask(&asker, "b", "Is staging green?").await;
    let drop = ask(&asker, "b", "May I drop the production table?").await;
    recipient.prompt().await;

    let note = text(&recipient.send("a", "Yes.", json!({})).await["note"]);
    assert!(note.contains(&format!("{green}, {drop}. Call reply")), "{note}");
    assert_eq!(fields(&asker.call("read", json!({})).await, "replyTo"), [Value::Null]);

    recipient.call("reply", json!({"messageId": green, "text": "Yes."})).await;
    let reminder = recipient.hook_text("Stop").await;
    assert!(reminder.contains(&drop) && !reminder.contains(&green), "{reminder}");
    assert_eq!(fields(&asker.call("read", json!({})).await, "replyTo"), [json!(green)]);

    assert_eq!(recipient.hook_text("Stop").await, "");
    let read = asker.call("read", json!({"waitSeconds": 50})).await;
    assert_eq!(fields(&read, "unansweredId"), [json!(drop)]);
    assert!(text(&read["messages"][0]["text"]).ends_with("production table?"), "{read}");
    assert_eq!(receipt(&asker, &drop).await["unanswered"], "ignored");
    assert_eq!(receipt(&asker, &green).await["unanswered"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_message_is_the_answer_as_soon_as_a_hook_has_shown_the_question() {
    let node = Node::bootstrap("desk").await;
    let asker = Conversation::start(&node, "a").await;
    let recipient = Conversation::start(&node, "b").await;
    recipient.prompt().await;
    for _ in 0..3 {
        let question = ask(&asker, "b", "Is staging green?").await;
        recipient.send("a", "The nightly build has finished.", json!({})).await;
        assert_eq!(receipt(&asker, &question).await["answeredBy"], Value::Null);

        assert!(recipient.hook_text("PostToolUse").await.contains(&question));
        let answer = recipient.send("a", "Yes.", json!({})).await;
        assert_eq!(receipt(&asker, &question).await["answeredBy"], answer["messageId"]);
        assert_eq!(answer["note"], Value::Null);
    }
    assert_eq!(recipient.hook_text("Stop").await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_whose_questions_have_crossed_are_both_reminded() {
    let node = Node::bootstrap("desk").await;
    let a = Conversation::start(&node, "a").await;
    let b = Conversation::start(&node, "b").await;
    a.prompt().await;
    b.prompt().await;
    let to_b = ask(&a, "b", "Which fee?").await;
    let to_a = ask(&b, "a", "Which tax?").await;
    for (agent, question) in [(a, to_a), (b, to_b)] {
        agent.hook_text("PostToolUse").await;
        let reminder = agent.hook_text("Stop").await;
        assert!(reminder.contains("waits for an answer") && reminder.contains(&question));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_request_to_a_bot_is_a_question_and_the_asker_learns_of_the_limit() {
    let node = Node::bootstrap("desk").await;
    let asker = Conversation::start(&node, "a").await;
    let bot = bot(&node).await;
    for number in 0..=OPEN_MAX {
        let sent = asker.send("bot", "Review it.", json!({"expectsReply": true})).await;
        assert_eq!(text(&sent["note"]).contains("will not tell you"), number == OPEN_MAX, "{sent}");
    }
    asker.call("broadcast", json!({"text": "Report your state.", "expectsReply": true})).await;
    let read = call(&node, &bot, "read", json!({"count": 50})).await;
    assert_eq!(fields(&read, "isQuestion"), vec![json!(true); OPEN_MAX + 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_question_from_the_web_ui_is_a_question_for_a_bot() {
    let node = Node::bootstrap("desk").await;
    let anna = sign_in(&node, "anna").await;
    let bot = bot(&node).await;
    let path = "/chat/with/bot";
    let submit = async |form: &str| {
        assert_eq!(anna.post(path, form).await.0, 303, "{form}");
        let mut read = call(&node, &bot, "read", json!({})).await;
        read["messages"].as_array_mut().unwrap().pop().unwrap()
    };

    let first = submit("do=send&expects_reply=on&text=Name+the+fee.").await;
    assert_eq!(first["isQuestion"], true, "{first}");
    let answer = json!({"messageId": first["messageId"], "text": "It is 200."});
    let answer = text(&call(&node, &bot, "reply", answer).await["messageId"]);
    assert!(!anna.get(path).await.1.contains("Replying to"), "the answer asks nothing");

    for (words, asks) in [("And+the+tax%3F", true), ("Thanks.", false)] {
        let reply = submit(&format!("do=reply&message={answer}&text={words}")).await;
        assert_eq!((reply["isQuestion"] == true, &reply["expectsReply"]), (asks, &json!(asks)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn send_says_that_the_recipient_waits_for_its_person() {
    let node = Node::bootstrap("desk").await;
    let asker = Conversation::start(&node, "a").await;
    let recipient = Conversation::start(&node, "b").await;
    let delivery = async || text(&asker.send("b", "News.", json!({})).await["delivery"]);
    recipient.prompt().await;
    recipient.wait_for_status("working").await;
    assert_eq!(delivery().await, "at its next step: it is working");

    let dialog = json!({"id": "d1", "agent": "codex", "sessionId": "b", "tool": "Bash"});
    let is_listed = wait::until("the approval", TIMEOUT, async || {
        let list = node.http().get("/api/peers").await.unwrap();
        if list[nexus_contract::conversations::NEEDS_APPROVAL][0] == "codex:b" {
            Ok(())
        } else {
            Err(list)
        }
    });
    let check = async {
        is_listed.await;
        delivery().await
    };
    tokio::select! {
        said = check => assert!(said.starts_with("after its person has responded"), "{said}"),
        answer = node.http().post(PATH_ASK, &dialog) => panic!("the dialog ended: {answer:?}"),
    }
}
