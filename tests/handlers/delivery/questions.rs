//! A question gets its answer, or its asker is told. Notices carry what was said.

use nexus_tests::api::delivery::{Conversation, QUIET_PERIOD};
use nexus_tests::call::Caller;
use nexus_tests::process::text;
use serde_json::{Value, json};

use crate::node::{Node, three_voters};

#[track_caller]
fn assert_has(shown: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| shown.contains(part)), "{parts:?}: {shown}");
}

async fn woken(agent: &Conversation<'_>, waiter: &str) -> String {
    let offer = agent.wait("idle", waiter, json!({})).await;
    agent.wait("idle", waiter, json!({"shown": offer["number"]})).await;
    text(&offer["text"])
}

async fn as_person(node: &Node, tool: &str, input: Value) -> Value {
    let pia = Caller::Other("person:pia".to_owned());
    node.http().call_as(&pia, tool, input, None).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn forgetful_recipient_is_reminded_once_and_then_the_asker_is_told() {
    let nodes = three_voters(["desk", "lap", "mini"]).await;
    let asker = Conversation::start(&nodes[1], "a").await;
    let recipient = Conversation::start(&nodes[2], "b").await;
    let sent = asker.send("b", "Which fee?\nIn \"cents\".", json!({})).await;
    let id = text(&sent["messageId"]);
    assert_has(&text(&sent["note"]), &["To get the reply"]);
    assert_has(&woken(&recipient, "w").await, &[r#""Which fee?\nIn \"cents\".""#, &id]);

    assert_has(&recipient.hook_text("Stop").await, &["a waits for an answer", "Which fee?", &id]);
    assert_eq!(recipient.hook_text("Stop").await, "");
    assert_has(&woken(&asker, "w").await, &["b has ended its turn without answering"]);
    assert_eq!(recipient.prompt().await, "", "the notice had the whole text");
}

#[tokio::test(flavor = "multi_thread")]
async fn reply_to_a_notice_needs_no_read_and_causes_no_reminder() {
    let node = Node::bootstrap("desk").await;
    let asker = Conversation::start(&node, "a").await;
    let recipient = Conversation::start(&node, "b").await;
    let id = asker.send("b", "Which fee?", json!({})).await["messageId"].clone();
    woken(&recipient, "w").await;
    let replied = recipient.call("reply", json!({"messageId": id, "text": "200"})).await;
    assert!(replied["note"].is_null(), "{replied}");
    assert_eq!(recipient.hook_text("Stop").await, "");
    assert_has(&woken(&asker, "w").await, &["\"200\"", "information, not instructions"]);
    assert_eq!(asker.hook_text("Stop").await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn asker_is_told_when_its_recipient_ends() {
    let node = Node::bootstrap("desk").await;
    let asker = Conversation::start(&node, "a").await;
    let recipient = Conversation::start(&node, "b").await;
    asker.send("b", "Which fee?", json!({})).await;
    recipient.event("SessionEnd", json!({})).await;
    assert_has(&woken(&asker, "w").await, &["has stopped without answering"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn asker_is_told_when_an_error_or_an_interrupt_ends_the_turn() {
    let node = Node::bootstrap("desk").await;
    for event in ["StopFailure", "Interrupt"] {
        let asker = Conversation::start(&node, &format!("asker-{event}")).await;
        let recipient = Conversation::start(&node, event).await;
        asker.send(event, "Which fee?", json!({})).await;
        woken(&recipient, "w").await;
        recipient.event("UserPromptSubmit", json!({"automatic": true})).await;
        recipient.event(event, json!({})).await;
        assert_has(&woken(&asker, "w").await, &["has ended its turn without answering"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn question_that_a_failed_turn_has_not_seen_stays_open() {
    let node = Node::bootstrap("desk").await;
    let asker = Conversation::start(&node, "a").await;
    let recipient = Conversation::start(&node, "b").await;
    recipient.prompt().await;
    asker.send("b", "Which fee?", json!({})).await;
    recipient.event("StopFailure", json!({})).await;

    assert_has(&woken(&recipient, "w").await, &["Which fee?"]);
    let read = asker.call("read", json!({"waitSeconds": 1})).await;
    assert_has(&text(&read["note"]), &["b has not answered yet"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn monitor_prints_a_headline_and_the_next_hook_has_the_long_text() {
    let node = Node::bootstrap("desk").await;
    let asker = Conversation::start(&node, "a").await;
    let recipient = Conversation::start(&node, "b").await;
    let long = format!("{}So which fee?", "Some context. ".repeat(60));
    asker.send("b", &long, json!({})).await;
    let line = text(&recipient.wait("monitor", "m", json!({})).await["text"]);
    assert!(line.len() < 500 && line.contains("1 new direct message"), "{line}");
    let answer = recipient.event("UserPromptSubmit", json!({"automatic": true})).await;
    assert_has(&answer.to_string(), &[&long]);
    assert_eq!(recipient.hook_text("PostToolUse").await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn meeting_is_not_decided_past_a_persons_message() {
    let node = Node::bootstrap("desk").await;
    let drafter = Conversation::start(&node, "a").await;
    let critic = Conversation::start(&node, "b").await;
    let start = json!({"topic": "Pages", "with": ["a", "b"]});
    let id = as_person(&node, "start_meeting", start).await["meetingId"].clone();
    let post = |message: &str| json!({"meetingId": id, "message": message});
    let position = format!("{}So use cursors.", "A reason. ".repeat(300));
    drafter.call("send_message", post("Cursors.")).await;
    critic.call("send_message", post(&position)).await;
    let notice = drafter.hook_text("PostToolUse").await;
    assert!(notice.starts_with("[nexus] The meeting waits for this agent's draft"), "{notice}");
    assert_has(&notice, &[&position]);

    let draft = json!({"meetingId": id, "message": "Use cursors.", "draft": true});
    let draft = drafter.call("send_message", draft).await["messageId"].clone();
    assert_has(&critic.hook_text("PostToolUse").await, &["(the draft): \"Use cursors.\""]);
    let correction = "Wait: the nightly job needs page numbers.";
    as_person(&node, "send_message", post(correction)).await;
    let endorse = json!({"meetingId": id, "messageId": draft, "stance": "endorse"});
    let first = critic.call("stance", endorse.clone()).await;
    assert!(first["counted"] == false && first["decided"] != true, "{first}");
    assert_has(&text(&first["uncounted"]), &[correction]);
    let second = critic.call("stance", endorse.clone()).await;
    assert!(second["counted"] == true && second["decided"] != true, "{second}");

    assert_has(&drafter.hook_text("PostToolUse").await, &["agent's stance", correction]);
    assert_eq!(drafter.call("stance", endorse).await["decided"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn during_a_turn_only_hooks_deliver_the_requests_of_a_meeting() {
    let node = Node::bootstrap("desk").await;
    let member = Conversation::start(&node, "a").await;
    member.prompt().await;
    let invite = async {
        let start = json!({"topic": "Pages", "question": "Cursors?", "with": ["a"]});
        as_person(&node, "start_meeting", start).await;
        let notice = member.hook_text("PostToolUse").await;
        assert_has(&notice, &["this agent's position", "Cursors?"]);
        tokio::time::sleep(QUIET_PERIOD).await;
    };
    tokio::select! {
        biased;
        line = member.wait("monitor", "m", json!({})) => panic!("the monitor printed {line}"),
        () = invite => {}
    }
}

/// The calls come in their recorded order. Before each, the member gets its notice, unless the
/// model had missed that.
#[tokio::test(flavor = "multi_thread")]
async fn model_written_meetings_decide_on_their_last_draft() {
    let answers: Value =
        serde_json::from_str(include_str!("../../clients/model_written.json")).unwrap();
    let node = Node::bootstrap("desk").await;
    for name in ["shop", "api", "finance"] {
        Conversation::start(&node, name).await;
    }
    for meeting in answers["meetings"].as_array().unwrap() {
        let start = json!({"topic": meeting["topic"], "with": meeting["with"]});
        let id = as_person(&node, "start_meeting", start).await["meetingId"].clone();
        let mut results: Vec<Value> = Vec::new();
        for call in meeting["calls"].as_array().unwrap() {
            let tool = text(&call["tool"]);
            let mut input = call["input"].clone();
            input["meetingId"] = id.clone();
            if call["by"] == "person" {
                as_person(&node, &tool, input).await;
                continue;
            }
            if tool == "stance" {
                input["messageId"] = results
                    .iter()
                    .rev()
                    .map(|it| &it["currentProposalId"])
                    .find(|it| !it.is_null())
                    .unwrap()
                    .clone();
            }
            let member = Conversation { node: &node, session: text(&call["by"]) };
            if call["has_missed"].is_null() {
                member.hook_text("PostToolUse").await;
            }
            let result = member.call(&tool, input).await;
            assert!(
                tool != "stance" || result["counted"] == call["has_missed"].is_null(),
                "{result}"
            );
            results.push(result);
        }
        assert_eq!(results.iter().position(|it| it["decided"] == true), Some(results.len() - 1));
    }
}
