//! `read` with `waitSeconds`, and the advice that leads to it.

use std::time::Duration;

use nexus_tests::api::delivery::{Conversation, QUIET_PERIOD, assert_no_news};
use nexus_tests::api::mcp::{Client, PROTOCOLS, read};
use nexus_tests::api::tokens::TokenClient;
use nexus_tests::api::{call, codex, texts, wait_for_status};
use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, three_voters};

const ADVICE: &str = "call read with waitSeconds 45";

/// Registers an agent without hooks under a name.
async fn bot(node: &Node, name: &str) -> Caller {
    let bot = Caller::Other(format!("vscode:{name}"));
    call(node, &bot, "set_profile", json!({"name": name})).await;
    bot
}

async fn wait_for(node: &Node, reader: &Caller, seconds: u32) -> Value {
    call(node, reader, "read", json!({"waitSeconds": seconds})).await
}

async fn send(node: &Node, to: &str, words: &str) -> Value {
    call(node, &codex("writer"), "send", json!({"to": to, "text": words})).await
}

#[tokio::test(flavor = "multi_thread")]
async fn message_from_another_node_ends_the_wait() {
    let nodes = three_voters(["desk", "lap", "mini"]).await;
    let reader = bot(&nodes[1], "bot").await;
    let write = async {
        wait_for_status(&nodes[2], "vscode:bot", "listening").await;
        send(&nodes[2], "bot", "Which fee?").await
    };
    let (read, sent) = tokio::join!(wait_for(&nodes[1], &reader, 50), write);

    assert_eq!(texts(&read), ["Which fee?"]);
    assert_eq!(sent["delivery"], "at once: it waits for messages");
    let input = json!({"waitSeconds": 1, "confirm": read["messages"][0]["messageId"]});
    let next = call(&nodes[1], &reader, "read", input).await;
    assert_eq!((texts(&next).len(), &next["note"]), (0, &json!("Nothing has arrived.")));
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_outlasts_its_leader() {
    let [leader, follower, third] = three_voters(["desk", "lap", "mini"]).await;
    let reader = bot(&follower, "bot").await;
    let write = async {
        wait_for_status(&third, "vscode:bot", "listening").await;
        leader.disconnect();
        send(&third, "bot", "Still there?").await
    };
    let (read, _) = tokio::join!(wait_for(&follower, &reader, 50), write);
    assert_eq!(texts(&read), ["Still there?"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_returns_a_message_whose_majority_vanishes_right_after_it() {
    let [leader, second, third] = three_voters(["desk", "lap", "mini"]).await;
    let reader = bot(&leader, "bot").await;
    call(&leader, &codex("writer"), "set_profile", json!({"name": "writer"})).await;
    let write = async {
        wait_for_status(&leader, "vscode:bot", "listening").await;
        send(&leader, "bot", "Last words").await;
        second.disconnect();
        third.disconnect();
    };
    let input = json!({"waitSeconds": 4, "confirm": "none"});
    let (read, ()) = tokio::join!(call(&leader, &reader, "read", input), write);
    assert_eq!(texts(&read), ["Last words"], "{read}");
    assert!(!read.to_string().contains("have not answered in time"), "{read}");
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_returns_the_messages_of_its_first_attempt() {
    let node = Node::bootstrap("desk").await;
    let reader = bot(&node, "bot").await;
    send(&node, "bot", "Once.").await;
    for _ in 0..2 {
        let read = node.http().call_as(&reader, "read", json!({"waitSeconds": 50}), Some("r-1"));
        assert_eq!(texts(&read.await.unwrap()), ["Once."]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_beyond_the_limit_is_refused() {
    let node = Node::bootstrap("desk").await;
    let refused = node.http().call_as(&codex("a"), "read", json!({"waitSeconds": 51}), None).await;
    let error = refused.unwrap_err().to_string();
    assert!(error.contains("waitSeconds") && error.contains("50"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn message_that_cannot_be_marked_as_read_ends_only_one_wait() {
    let [leader, follower, _third] = three_voters(["desk", "lap", "mini"]).await;
    let reader = bot(&follower, "bot").await;
    send(&leader, "bot", "Before the outage.").await;
    call(&follower, &reader, "peers", json!({})).await;
    follower.disconnect();

    let first = wait_for(&follower, &reader, 50).await;
    assert_eq!((texts(&first).len(), &first["cursorMoved"]), (1, &json!(false)), "{first}");
    wait::until("the node to notice the outage", TIMEOUT, async || {
        follower.http().get("/ready").await.map_or(Ok(()), Err)
    })
    .await;
    assert_no_news(wait_for(&follower, &reader, 50)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_that_its_client_has_given_up_takes_no_message() {
    let node = Node::bootstrap("desk").await;
    for wire in PROTOCOLS {
        for closes_connection in [true, false] {
            let name = format!("{wire}-{closes_connection}");
            let id = format!("vscode:{name}");
            let client = Client::new(&node, wire);
            let meta = json!({"vscode.conversationId": name});
            let params = json!({"name": "read", "arguments": {"waitSeconds": 50}, "_meta": meta});
            let mut waiting = Box::pin(client.ask("tools/call", params));
            tokio::select! {
                early = &mut waiting => panic!("{early}"),
                _ = wait_for_status(&node, &id, "listening") => {}
            }

            if closes_connection {
                drop(waiting);
            } else {
                let method = "notifications/cancelled";
                let body = json!({"jsonrpc": "2.0", "method": method, "params": {"requestId": 7}});
                read(client.post(body.to_string()).header("mcp-method", method)).await;
                assert_eq!(waiting.await["error"]["message"], "cancelled by the client");
            }
            wait_for_status(&node, &id, "idle").await;

            send(&node, &id, "Kept.").await;
            tokio::time::sleep(QUIET_PERIOD).await;
            let read = client.call("read", json!({}), meta).await["structuredContent"].clone();
            assert_eq!(texts(&read), ["Kept."], "{name}");
            assert!(read["messages"][0]["again"].is_null(), "{read}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_reconnects_a_hundred_times_is_one_peer_and_misses_nothing() {
    let node = Node::bootstrap("desk").await;
    let reader = bot(&node, "bot").await;
    for _ in 0..100 {
        let waiting = wait_for(&node, &reader, 50);
        let early = tokio::time::timeout(Duration::from_millis(60), waiting).await;
        assert!(early.is_err(), "{early:?}");
    }
    wait_for_status(&node, "vscode:bot", "idle").await;

    send(&node, "bot", "Kept.").await;
    assert_eq!(texts(&wait_for(&node, &reader, 50).await), ["Kept."]);
    let listed = call(&node, &codex("writer"), "peers", json!({})).await;
    assert_eq!(listed["peers"].as_array().unwrap().len(), 1, "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_agent_that_can_be_woken_is_told_to_end_its_turn() {
    let node = Node::bootstrap("desk").await;
    Conversation::start(&node, "billing").await;
    let question = json!({"to": "billing", "text": "Which fee?"});
    for (agent, session, unattended, is_woken) in [
        ("claude", "terminal", Some(false), true),
        ("claude", "print", Some(true), false),
        ("opencode", "terminal", Some(false), true),
        ("opencode", "no-plugin", None, false),
        ("gemini", "terminal", Some(false), false),
        ("copilot", "terminal", Some(false), false),
        ("vscode", "window", None, false),
    ] {
        let hook = async |name: &str| {
            let input = json!({
                "hook_event_name": name, "session_id": session, "unattended": unattended,
                "tool_use_id": session,
            });
            node.http().hook(agent, &input).await.unwrap();
        };
        if unattended.is_some() {
            hook("UserPromptSubmit").await;
            hook("PreToolUse").await;
        }
        let asker = if agent == "claude" {
            Caller::Claude { tool_use: session.to_owned(), instance: "mcp-a".to_owned() }
        } else {
            Caller::Other(format!("{agent}:{session}"))
        };

        let note = text(&call(&node, &asker, "send", question.clone()).await["note"]);
        assert_eq!(note.contains("the reply wakes you"), is_woken, "{agent} {session}: {note}");
        assert_eq!(note.contains(ADVICE), !is_woken, "{agent} {session}: {note}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn first_call_of_a_sandboxed_agent_gets_the_advice_for_its_folder() {
    let node = Node::bootstrap("desk").await;
    bot(&node, "billing").await;

    for (session, folder, advice) in [
        ("worker", "/data/task-worktrees/task-2-93f1/shop", "the reply resumes you"),
        ("other", "/src/shop", ADVICE),
    ] {
        let (_, secret) = node.issue_run_token_in(folder, None).await;
        let run = TokenClient::connect(node.data(), &secret).await;
        let question = json!({"to": "billing", "text": "Which fee?"});
        let note = text(&call(&run, &codex(session), "send", question).await["note"]);
        assert!(note.contains(advice), "{session}: {note}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_for_an_answer_ends_when_the_recipient_does() {
    let node = Node::bootstrap("desk").await;
    let recipient = Conversation::start(&node, "billing").await;
    let asker = bot(&node, "bot").await;
    call(&node, &asker, "send", json!({"to": "billing", "text": "Which fee?"})).await;
    let note = text(&wait_for(&node, &asker, 1).await["note"]);
    assert!(note.starts_with("billing has not answered yet") && note.contains(ADVICE), "{note}");

    let (read, _) =
        tokio::join!(wait_for(&node, &asker, 50), recipient.event("SessionEnd", json!({})));
    assert_eq!(texts(&read), ["billing has stopped without answering your question: Which fee?"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn turn_ends_two_waits_even_if_another_result_has_announced_it() {
    let node = Node::bootstrap("desk").await;
    let member = bot(&node, "bot").await;
    let start = json!({"topic": "Pages", "question": "Cursors?", "with": ["bot"]});
    call(&node, &Caller::Other("person:pia".to_owned()), "start_meeting", start).await;
    let other = call(&node, &member, "list_tasks", json!({})).await;
    assert!(text(&other["note"]).contains("this agent's position"), "{other}");

    for again in [Value::Null, true.into()] {
        let turn = wait_for(&node, &member, 50).await["turns"][0].take();
        assert_eq!((&turn["step"], &turn["again"]), (&json!("position"), &again));
    }
    assert_no_news(wait_for(&node, &member, 50)).await;
    assert_eq!(wait_for(&node, &member, 1).await["turns"][0]["step"], "position");
}

/// Takes each turn that a wait returns, until the meeting has ended. Returns their steps.
async fn take_part(node: &Node, member: &Caller) -> Vec<String> {
    let mut steps = Vec::new();
    loop {
        let read = wait_for(node, member, 50).await;
        if read.to_string().contains("all have endorsed") {
            return steps;
        }
        let Some(turn) = read["turns"].get(0) else { continue };
        let step = text(&turn["step"]);
        let id = &turn["meetingId"];
        let result = if step == "stance" {
            let input = json!({"meetingId": id, "messageId": turn["draftId"], "stance": "endorse"});
            call(node, member, "stance", input).await
        } else {
            let input = json!({"meetingId": id, "message": "Cursors.", "draft": step == "draft"});
            call(node, member, "send_message", input).await
        };
        steps.push(step);

        let said = result.to_string();
        if result["decided"] == true || said.contains("all have endorsed") {
            return steps;
        }
        assert!(!said.contains("no need to poll"), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_only_wait_decide_a_meeting() {
    let nodes = three_voters(["desk", "lap", "mini"]).await;
    let first = bot(&nodes[0], "a").await;
    let second = bot(&nodes[1], "b").await;
    let third = bot(&nodes[2], "c").await;
    let start = json!({"topic": "Pages", "question": "Cursors?", "with": ["a", "b", "c"]});
    let person = Caller::Other("person:pia".to_owned());
    let all = async {
        tokio::join!(
            take_part(&nodes[0], &first),
            take_part(&nodes[1], &second),
            take_part(&nodes[2], &third),
            call(&nodes[0], &person, "start_meeting", start),
        )
    };

    let (drafter, second, third, _) = tokio::time::timeout(TIMEOUT, all).await.unwrap();
    assert_eq!(drafter, ["position", "draft"]);
    assert_eq!([second, third], [["position", "stance"], ["position", "stance"]]);
}
