//! Tasks from the command line and from the page.

use nexus_tests::browser::Browser;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::{skip, wait};
use serde_json::{Value, json};

use crate::team::{Agent, anna, assert_has, desk, wait_for_stage};

#[tokio::test(flavor = "multi_thread")]
async fn tasks_are_delivered_in_order_and_teach_a_principle() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    let add =
        ["task", "add", "Mend it", "-c", "it shuts", "--assignee", "one", "--project", "Shop"];
    assert_has(&anna(&node, &[&add[..], &["--high-risk"]].concat()).await, "waits for a person");
    assert_has(&anna(&node, &[&add[..], &["--after", "1"]].concat()).await, "waits for task 1");
    assert_has(&node.nexus(&["task", "depend", "1", "2"]).await.stderr, "cycle");
    assert_has(
        &node.nexus(&["task", "add", "x", "-c", " "]).await.stderr,
        "--criterion: is only white space",
    );
    assert!(one.messages().await.is_empty());
    anna(&node, &["task", "approve-start", "1"]).await;
    for id in ["1", "2"] {
        wait_for_stage(&node, id, "in_progress").await;
        let hand_in = |diff, epoch| {
            one.try_call(
                "board",
                json!({"action": "hand_in", "taskId": id, "diff": diff, "epoch": epoch}),
            )
        };
        assert_has(&hand_in("Will do!", 1).await.unwrap_err(), "the submission has no evidence");
        hand_in("+oil\n", 1).await.unwrap();
        anna(&node, &["task", "request-changes", id, "it", "creaks"]).await;
        assert_has(&one.messages().await.concat(), "Changes requested: it creaks");
        assert_has(&hand_in("+oil\n", 1).await.unwrap_err(), "its epoch is 2");
        hand_in("+more oil\n", 2).await.unwrap();
        // The first submission's notification is obsolete, and the second one repeats the task.
        let inbox = anna(&node, &["inbox"]).await;
        assert_has(&inbox, &format!("(task {id}, in review)"));
        assert!(!inbox.contains("ready for your review"), "{inbox}");
        anna(&node, &["task", "accept", id, "it is quiet"]).await;
        assert!(!Agent(&node, id).hook_text("SessionStart").await.contains("Oil hinges"));
        one.call("principles", json!({"action": "learn", "taskId": id, "text": "Oil hinges"}))
            .await;
    }
    assert_eq!(anna(&node, &["task", "show", "2", "--diff"]).await, "+more oil\n");
    assert_has(
        &anna(&node, &["task", "show", "2"]).await,
        "Approved by anna: it is quiet. Earlier submissions: 1.",
    );
    assert_has(&Agent(&node, "new").hook_text("SessionStart").await, "Oil hinges");
    anna(&node, &["principles", "retire", "1"]).await;
    assert!(!Agent(&node, "newer").hook_text("SessionStart").await.contains("Oil hinges"));
}

#[tokio::test(flavor = "multi_thread")]
async fn add_says_when_nobody_gets_the_task() {
    let node = desk().await;
    let added = anna(&node, &["task", "add", "Cart", "-c", "ok", "--project", "shpo"]).await;
    assert_has(&added, "No machine has the project shpo.");
    let shown = anna(&node, &["task", "show", "1"]).await;
    assert_has(&shown, "No machine has the project shpo.");
    assert_has(&shown, "Project:\n  shpo");
    let no_diff = node.nexus(&["task", "show", "1", "--diff"]).await;
    assert_eq!((no_diff.status.code(), no_diff.stdout.as_str()), (Some(1), ""), "{no_diff}");
    assert_has(&no_diff.stderr, "task 1 has no diff");
    let to_do = node.nexus(&["task", "add", "Domain", "--assignee", "ben"]).await.success();
    assert_has(&to_do.stderr, "ben is not notified");
    let refused = node.nexus(&["task", "add", "Logo", "--project", "a/b"]).await;
    assert!(refused.code() != 0 && refused.stderr.contains("project"), "{refused}");
    assert!(!anna(&node, &["task"]).await.contains("Logo"));
}

#[tokio::test(flavor = "multi_thread")]
async fn tool_use_renews_a_lease_and_inactivity_reassigns_it() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    let two = Agent::start(&node, "two").await;
    two.call("listen", json!({"on": true})).await;
    two.hook_text("Stop").await;
    anna(
        &node,
        &["task", "add", "Mend it", "-c", "it shuts", "--assignee", "one", "--idle-timeout", "2s"],
    )
    .await;
    let first = wait_for_stage(&node, "1", "in_progress").await["task"].take();
    wait::until("a renewal after the first lease", TIMEOUT, async || {
        one.hook_text("PostToolUse").await;
        let task = wait_for_stage(&node, "1", "in_progress").await["task"].take();
        assert_eq!(task["board"]["epoch"], 1);
        (text(&task["updated_at"]) > text(&first["board"]["until"])).then_some(()).ok_or(task)
    })
    .await;
    let end = wait_for_stage(&node, "1", "escalated").await;
    assert_eq!(end["task"]["board"]["owner"]["name"], "two", "{end}");
    let late = json!({"action": "hand_in", "taskId": "1", "output": "3 passed"});
    assert_has(&one.try_call("board", late).await.unwrap_err(), "it is assigned to two");
    assert_has(&anna(&node, &["inbox"]).await, "needs a person");

    let retry = "run `nexus task reassign 1`";
    assert_has(&anna(&node, &["task", "show", "1"]).await, retry);
    assert_has(&node.nexus(&["task", "request-changes", "1", "oil it"]).await.stderr, retry);
}

#[tokio::test(flavor = "multi_thread")]
async fn comment_of_a_reassignment_reaches_the_next_owner() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    anna(&node, &["task", "add", "Fix it", "-c", "it shuts"]).await;
    anna(&node, &["task", "reassign", "1", "one", "--comment", "keep both"]).await;
    assert_has(&one.messages().await.concat(), "keep both");
}

#[tokio::test(flavor = "multi_thread")]
async fn cards_are_dragged_and_moved_with_keys() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("the board's page", why),
    };
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    let link: Value = anna(&node, &["open", "--json"]).await.parse().unwrap();
    browser.open(&text(&link["url"]));
    let question =
        json!({"action": "open", "question": "Which?", "options": ["a", "b"], "within": "2s"});
    one.call("decide", question).await;
    browser.wait_for("document.querySelector('#inbox > [id^=settle-] [value=settle]')");
    browser.run("document.querySelector('#inbox > [id^=settle-] [value=b]').click()");
    browser.wait_for("!document.querySelector('#inbox > [id^=settle-]')");
    assert_has(&one.messages().await.concat(), "was settled by anna: b");

    browser.open(&format!("{}/tasks", node.http().url()));
    anna(&node, &["task", "add", "First", "-c", "it shuts", "--assignee", "one"]).await;
    anna(&node, &["task", "add", "Second", "-c", "it opens"]).await;
    one.call("board", json!({"action": "hand_in", "taskId": "1", "files": ["lid.rs"]})).await;
    let card = |column, id| format!("document.querySelector('[data-column={column}] #task-{id}')");
    browser.wait_for(&card("review", 1));
    browser.run("document.querySelector('#task-1 .row-title').focus()");
    for (key, shift, then) in
        [("Left", false, "pending"), ("Right", true, "running"), ("Left", true, "pending")]
    {
        browser.run(&format!(
            "document.activeElement.dispatchEvent(new KeyboardEvent('keydown', \
             {{key: 'Arrow{key}', shiftKey: {shift}, bubbles: true}}))"
        ));
        browser.wait_for(&format!("{}?.contains(document.activeElement)", card(then, 2)));
    }
    for (event, place) in [("dragstart", "#task-1"), ("drop", "[data-column=completed]")] {
        browser.run(&format!(
            "document.querySelector('{place}').dispatchEvent(new DragEvent('{event}', \
             {{bubbles: true, dataTransfer: new DataTransfer()}}))"
        ));
    }
    browser.wait_for(&card("completed", 1));
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn review_shows_the_summary_before_the_output() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    anna(&node, &["task", "add", "Refunds", "-c", "they work", "--assignee", "one"]).await;
    let summary = "Do not ship: refunds are broken";
    let hand_in =
        json!({"action": "hand_in", "taskId": "1", "text": summary, "output": "12 tests passed"});
    one.call("board", hand_in).await;

    let shown = anna(&node, &["task", "show", "1"]).await;
    let output = "Output (not verified by nexus):\n  12 tests passed";
    assert_has(&shown, &format!("The agent's summary:\n  {summary}\n\n{output}"));
    let shown: Value = anna(&node, &["task", "show", "1", "--json"]).await.parse().unwrap();
    assert_eq!(shown["evidence"]["summary"], summary);
}

#[tokio::test(flavor = "multi_thread")]
async fn submission_without_evidence_says_why_and_keeps_its_summary() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    anna(&node, &["task", "add", "Refunds", "-c", "they work", "--assignee", "one"]).await;
    let hand_in = json!({"action": "hand_in", "taskId": "1", "text": "Rewrote it", "output": "ok"});
    let refusal = one.try_call("board", hand_in).await.unwrap_err();
    assert_has(&refusal, "a word such as ok or done shows no result");

    let shown = anna(&node, &["task", "show", "1"]).await;
    assert_has(&shown, "submitted it without evidence: Rewrote it");
    assert!(!shown.contains("The agent's summary"), "{shown}");
}
