//! A command applies to what its person saw, and to nothing that it does not clearly name.

use nexus_tests::process::{Node, TIMEOUT};
use nexus_tests::wait;
use serde_json::json;

use super::{Agent, anna, assert_has, desk, wait_for_stage};

/// Types a command as anna, and returns its error.
async fn refused(node: &Node, words: &[&str]) -> String {
    let ended = node.nexus(&[words, &["--as", "anna"]].concat()).await;
    assert_ne!(ended.code(), 0, "{ended}");
    ended.stderr
}

async fn submit(agent: Agent<'_>, diff: &str) {
    agent.call("board", json!({"action": "hand_in", "taskId": "1", "diff": diff})).await;
}

/// Has ben request changes, and the agent submit again.
async fn replace_result(agent: Agent<'_>, diff: &str) {
    drop(agent.0.nexus(&["task", "request-changes", "1", "more", "--as", "ben"]).await.success());
    submit(agent, diff).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn approval_fails_after_a_submission_that_was_not_shown() {
    let mut node = desk().await;
    let one = Agent::start(&node, "one").await;
    anna(&node, &["task", "add", "Fix it", "-c", "it shuts", "--assignee", "one"]).await;
    submit(one, "+oil\n").await;
    anna(&node, &["task", "show", "1"]).await;
    replace_result(one, "+glue\n").await;

    // Neither a list, nor a comment, nor a refused attempt shows the new result.
    anna(&node, &["inbox"]).await;
    anna(&node, &["task", "comment", "1", "nice"]).await;
    assert_has(&refused(&node, &["task", "show", "1", "--resolution"]).await, "no resolution");
    assert_has(&refused(&node, &["task", "show", "1", "--plan"]).await, "no proposed plan");
    for action in ["approve", "approve", "request-changes"] {
        let error = refused(&node, &["task", action, "1", "fine"]).await;
        assert_has(&error, "newer submission or edit than you have read (revision 2, not 1)");
        assert_has(&error, "nexus task show 1");
    }
    node.terminate().await;
    node.start(&[]).await;
    assert_has(&refused(&node, &["task", "approve", "1"]).await, "revision 2, not 1");

    assert_eq!(anna(&node, &["task", "show", "1", "--diff"]).await, "+glue\n");
    assert_has(&refused(&node, &["task", "approve", "1", "--revision", "1"]).await, "not 1");
    anna(&node, &["task", "approve", "1"]).await;
    wait_for_stage(&node, "1", "done").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn own_edits_count_as_read_and_those_of_others_do_not() {
    let node = desk().await;
    anna(&node, &["task", "add", "Drop the orders", "-c", "gone", "--high-risk"]).await;
    anna(&node, &["task", "show", "1"]).await;
    anna(&node, &["task", "edit", "1", "--max-tokens", "5k"]).await;
    anna(&node, &["task", "edit", "1", "--max-tokens", "0"]).await;

    let edit = ["task", "edit", "1", "--text", "And the customers.", "--as", "ben"];
    drop(node.nexus(&edit).await.success());
    for words in [&["task", "approve-start", "1"][..], &["task", "edit", "1", "--text", "Mine."]] {
        assert_has(&refused(&node, words).await, "newer submission or edit");
    }
    let shown = wait_for_stage(&node, "1", "pending_approval").await["task"].take();
    assert_eq!(shown["text"], "And the customers.");
    assert!(shown["board"]["max_tokens"].is_null(), "{shown}");

    assert_has(&anna(&node, &["task", "show", "1"]).await, "And the customers.");
    anna(&node, &["task", "approve-start", "1"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_says_that_it_drops_a_cancelled_dependency() {
    let node = desk().await;
    anna(&node, &["task", "add", "Copy the table", "-c", "copied"]).await;
    anna(&node, &["task", "add", "Drop the table", "-c", "gone", "--after", "1"]).await;
    anna(&node, &["task", "cancel", "1"]).await;
    assert_has(&anna(&node, &["task", "show", "2"]).await, "To start it without task 1, run");
    let inbox = node.nexus(&["inbox", "--as", "anna"]).await.to_string();
    assert_has(&inbox, "to start without task 1");
    let retried = anna(&node, &["task", "reassign", "2"]).await;
    assert_has(&retried, "Removed its dependency on task 1");
    let again = anna(&node, &["task", "reassign", "2"]).await;
    assert!(!again.contains("Removed"), "{again}");
    assert_has(&anna(&node, &["task", "show", "2"]).await, "removed the dependency on task 1");
}

#[tokio::test(flavor = "multi_thread")]
async fn ambiguous_lines_change_nothing() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    Agent::start(&node, "two").await;
    for title in ["One", "Two"] {
        anna(&node, &["task", "add", title]).await;
    }
    let verbs =
        ["cancel", "done", "claim", "approve", "approve-start", "reopen", "comment", "reply"];
    for verb in verbs {
        let error = refused(&node, &["task", verb, "1", "2", "no longer needed"]).await;
        assert_has(&error, "\"2\" may be an id or a part of the text");
    }
    assert_has(&refused(&node, &["task", "cancel", "1", "#2"]).await, "separate ids by spaces");
    for id in ["1", "2"] {
        wait_for_stage(&node, id, "ready").await;
    }
    anna(&node, &["task", "cancel", "1", "2 people object"]).await;
    wait_for_stage(&node, "1", "cancelled").await;

    assert_has(&refused(&node, &["send", "one", "two", "see you"]).await, "second recipient");
    anna(&node, &["send", "one", "fix", "the lid"]).await;
    assert_eq!(one.messages().await, ["fix the lid"]);

    let mut ids = Vec::new();
    for topic in ["Prices", "Taxes"] {
        ids.push(one.call("start_meeting", json!({"topic": topic})).await["meetingId"].take());
    }
    let [first, second] = [0, 1].map(|at| ids[at].as_str().unwrap());
    assert_has(&refused(&node, &["meeting", "end", first, second]).await, "is another meeting");
    assert_has(&anna(&node, &["meeting", "list"]).await, "Prices");
}

#[tokio::test(flavor = "multi_thread")]
async fn vote_without_votes_or_default_ends_undecided() {
    let node = desk().await;
    anna(&node, &["decide", "open", "Drop the database?", "yes", "no", "--within", "1s"]).await;
    wait::until("the end of the vote", TIMEOUT, async || {
        let shown = anna(&node, &["decide", "show", "1"]).await;
        shown.contains("Vote 1 has ended undecided.").then_some(()).ok_or(shown)
    })
    .await;
    assert_has(&anna(&node, &["decide"]).await, "undecided");
}

#[tokio::test(flavor = "multi_thread")]
async fn answer_to_a_vote_applies_to_the_round_that_was_shown() {
    let node = desk().await;
    anna(&node, &["decide", "open", "Drop the database?", "yes", "no"]).await;
    for words in [["settle", "1", "no"], ["reopen", "1", "we have a backup"]] {
        drop(node.nexus(&[&["decide", "--as", "ben"][..], &words].concat()).await.success());
    }
    assert_has(&refused(&node, &["decide", "settle", "1", "yes"]).await, "is in round 2, not 1");
    assert_has(&anna(&node, &["decide", "show", "1"]).await, "we have a backup");
    assert_has(&anna(&node, &["decide", "settle", "1", "yes"]).await, "is decided: yes");
}
