//! `nexus meeting`.

use nexus_tests::process::text;
use serde_json::{Value, json};

use crate::team::{Agent, anna, assert_has, desk};

#[tokio::test(flavor = "multi_thread")]
async fn person_and_agent_decide_on_a_draft() {
    let node = desk().await;
    let started = anna(&node, &["meeting", "start", "Release", "plan", "--json"]).await;
    let id = text(&started.parse::<Value>().unwrap()["meetingId"]);
    let short = id.rsplit('-').next().unwrap();
    let one = Agent::start(&node, "one").await;
    one.call("join_meeting", json!({"meetingId": id})).await;
    assert_has(&anna(&node, &["meeting"]).await, &format!(" {short}  active  Release plan"));

    anna(&node, &["chat", "--meeting", short, "when do we ship?"]).await;
    let draft = anna(&node, &["meeting", "say", short, "--draft", "On Friday.", "--json"]).await;
    let draft = draft.parse::<Value>().unwrap()["messageId"].take();
    let number = draft.to_string();
    anna(&node, &["meeting", "object", short, &number, "too", "soon"]).await;
    let shown = anna(&node, &["meeting", "show", "release plan"]).await;
    let draft_text = format!("Draft 1 (id {number}), by anna:\n  On Friday.\n");
    for part in ["when do we ship?", draft_text.as_str(), "Objection from anna: too soon"] {
        assert_has(&shown, part);
    }

    one.call("read_messages", json!({"meetingId": id})).await;
    one.call("stance", json!({"meetingId": id, "messageId": draft, "stance": "endorse"})).await;
    assert_has(&anna(&node, &["meeting", "endorse", short, &number]).await, "is decided");
    let shown: Value = anna(&node, &["meeting", "show", &id, "--json"]).await.parse().unwrap();
    assert_eq!(shown["meeting"]["endReason"], "consensus");
    let shown = anna(&node, &["meeting", "show", &id]).await;
    assert_has(&shown, "Release plan (decided)");
    assert_has(&shown, "anna, draft 1, ");
    assert_eq!(shown.matches("  On Friday.").count(), 2, "the draft and the decision: {shown}");
    assert_has(&shown, "Decision, drafted by anna:\n  On Friday.\nEndorsed by ");

    let create = ["meeting", "task", short];
    assert_has(&anna(&node, &create).await, "Added task 1 ");
    assert_eq!(anna(&node, &create).await, "Task 1 already exists for this decision.\n");
    anna(&node, &["task", "cancel", "1"]).await;
    assert_has(&anna(&node, &create).await, "Added task 2 ");
}

#[tokio::test(flavor = "multi_thread")]
async fn endorsing_is_suggested_until_it_is_done() {
    let node = desk().await;
    let hints = async |words: &[&str], person: &str| {
        node.nexus(&[&["meeting"], words, &["--as", person]].concat()).await.success().stderr
    };
    hints(&["start", "Plan"], "anna").await;
    hints(&["join", "plan"], "ben").await;
    let command = "`nexus meeting endorse ";
    assert_has(&hints(&["say", "plan", "--draft", "On Friday."], "anna").await, command);
    hints(&["endorse", "plan", "1"], "anna").await;
    assert_eq!(hints(&["show", "plan"], "anna").await, "");
    assert_has(&hints(&["show", "plan"], "ben").await, command);
}

#[tokio::test(flavor = "multi_thread")]
async fn drafts_are_numbered_from_one_and_commands_take_their_numbers() {
    let node = desk().await;
    let started = anna(&node, &["meeting", "start", "Plan", "--json"]).await;
    let id = text(&started.parse::<Value>().unwrap()["meetingId"]);
    drop(node.nexus(&["meeting", "join", "plan", "--as", "ben"]).await.success());
    anna(&node, &["meeting", "say", "plan", "When?"]).await;
    assert_has(&anna(&node, &["meeting", "say", "plan", "--draft", "Friday."]).await, "draft 1.");

    let object = ["meeting", "object", "plan", "1", "REASON", "--as", "ben"];
    assert_has(&node.nexus(&object).await.success().stdout, "Objected to draft 1.");

    let views: [&[&str]; 2] = [&["meeting", "show", "plan"], &["chat", "--meeting", &id]];
    for view in views {
        let shown = anna(&node, view).await;
        assert_has(&shown, "objects to draft 1: REASON");
        assert!(!shown.contains('#'), "{shown}");
    }

    anna(&node, &["meeting", "say", "plan", "--draft", "Monday."]).await;
    let replaced = node.nexus(&["meeting", "endorse", "plan", "1", "--as", "ben"]).await.success();
    assert_has(&replaced.stdout, "Endorsed draft 1.");
    assert_has(&replaced.stderr, "the current draft is draft 2");
}

#[tokio::test(flavor = "multi_thread")]
async fn inbox_numbers_the_drafts_in_an_outcome() {
    let node = desk().await;
    anna(&node, &["meeting", "start", "Plan", "--question", "When?", "--within", "10m"]).await;
    drop(node.nexus(&["meeting", "join", "plan", "--as", "ben"]).await.success());
    anna(&node, &["meeting", "join", "plan"]).await;
    let draft = anna(&node, &["meeting", "say", "plan", "--draft", "Friday.", "--json"]).await;
    let id = draft.parse::<Value>().unwrap()["messageId"].to_string();
    drop(node.nexus(&["meeting", "object", "plan", &id, "late", "--as", "ben"]).await.success());
    let draft = anna(&node, &["meeting", "say", "plan", "--draft", "Monday.", "--json"]).await;
    let id = draft.parse::<Value>().unwrap()["messageId"].to_string();
    drop(node.nexus(&["meeting", "endorse", "plan", &id, "--as", "ben"]).await.success());
    assert_has(&anna(&node, &["inbox"]).await, "objected to draft 1: ");
}

#[tokio::test(flavor = "multi_thread")]
async fn meeting_is_ended_archived_and_reopened_by_its_topic() {
    let node = desk().await;
    anna(&node, &["room", "join", "dev"]).await;
    anna(&node, &["meeting", "start", "Standup"]).await;
    for (verb, says) in [("leave", "Left meeting"), ("join", "Joined meeting")] {
        assert_has(&anna(&node, &["meeting", verb, "standup"]).await, says);
    }
    anna(&node, &["meeting", "end", "standup", "no", "news"]).await;
    assert_eq!(anna(&node, &["meeting"]).await, "No active meetings.\n");
    assert_has(&anna(&node, &["meeting", "show", "standup"]).await, "Summary: no news");
    for (verb, status) in [("archive", "archived"), ("reopen", "active")] {
        anna(&node, &["meeting", verb, "standup"]).await;
        assert_has(&anna(&node, &["meeting", "list", "--all"]).await, status);
    }

    anna(&node, &["meeting", "start", "Standup"]).await;
    for (given, says) in [("standup", "2 meetings have"), ("stnadup", "did you mean \"Standup\"?")]
    {
        let refused = node.nexus(&["meeting", "end", given]).await;
        assert!(refused.code() == 1 && refused.stderr.contains(says), "{refused}");
    }
}
