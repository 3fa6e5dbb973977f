//! Unsent comments on the lines of a review.

use nexus_tests::api::bus::person_call;
use nexus_tests::api::{call, codex};
use nexus_tests::browser::Browser;
use nexus_tests::process::Node;
use nexus_tests::skip;
use serde_json::json;

use super::{fill, link};

const DIFF: &str = "diff --git a/cart.py b/cart.py\n@@ -4,2 +4,2 @@\n kept\n-old\n+new\n";
const COMMENT: &str = "half a thought";

/// Opens the review of [`DIFF`], and types [`COMMENT`] on line 5. Returns `None` if the test is
/// skipped.
async fn review_with_unsent_comment() -> Option<(Browser, Node)> {
    let mut browser = Browser::start().await.map_err(|why| skip("line comments", why)).ok()?;
    let node = Node::bootstrap("desk").await;
    let task = json!({"title": "Add a cart", "criteria": ["it sums"]});
    person_call(&node, "create_task", task).await;
    call(&node, &codex("owner"), "board", json!({"action": "claim", "taskId": "1"})).await;
    let result = json!({"action": "hand_in", "taskId": "1", "output": "12 pass", "diff": DIFF});
    call(&node, &codex("owner"), "board", result).await;
    browser.set_viewport((1280, 800), false);
    browser.open(&link(&node, "anna").await);
    open_review(&mut browser, &node);
    type_comment(&mut browser, 5, COMMENT);
    Some((browser, node))
}

fn open_review(browser: &mut Browser, node: &Node) {
    browser.open(&format!("{}/tasks/1/review?submission=1", node.http().url()));
}

/// Returns a script for the field of the form on a line.
fn field(line: u32) -> String {
    format!(
        "document.querySelector('[data-comment=\"{line}\"] ~ .diff-note .review-editor textarea')"
    )
}

fn type_comment(browser: &mut Browser, line: u32, words: &str) {
    browser.click(&format!("[data-comment='{line}']"));
    browser.wait_for(&format!("document.activeElement === {}", field(line)));
    browser.type_text(words);
    wait_for_unsent(browser, line, words);
}

fn wait_for_unsent(browser: &mut Browser, line: u32, words: &str) {
    browser.wait_for(&format!("{}.value === {}", field(line), json!(words)));
}

/// Requests changes, and gives this answer to the question about unsent comments.
fn request_changes(browser: &mut Browser, discard: bool) {
    // The harness would accept the browser's own dialog.
    browser.run(&format!(
        "window.question = ''; \
         window.confirm = (words) => {{ window.question = words; return {discard}; }}; 0"
    ));
    browser.click("#review-verdict [popovertarget=request-changes]");
    fill(browser, "#request-changes textarea", "Sum the prices");
    browser.click("#request-changes button[value=return]");
    browser.wait_for("window.question.includes('comments have not been sent')");
}

#[tokio::test(flavor = "multi_thread")]
async fn unsent_comment_stays_on_its_line_through_an_update_another_form_and_a_reload() {
    let Some((mut browser, node)) = review_with_unsent_comment().await else { return };
    let theirs = json!({
        "action": "comment", "taskId": "1", "file": "cart.py", "line": 5, "text": "Why new?",
    });
    person_call(&node, "board", theirs).await;
    browser.wait_for_text(".diff-added .review-comment", "Why new?");
    wait_for_unsent(&mut browser, 5, COMMENT);
    assert_eq!(browser.run(&format!("document.activeElement === {}", field(5))), true);

    type_comment(&mut browser, 4, "another one");
    wait_for_unsent(&mut browser, 5, COMMENT);

    open_review(&mut browser, &node);
    wait_for_unsent(&mut browser, 4, "another one");
    wait_for_unsent(&mut browser, 5, COMMENT);
    browser.click(".diff-added button[value=comment]");
    browser.wait_for(&format!("!{}", field(5)));
    browser.wait_for_text(".diff-added", COMMENT);
    wait_for_unsent(&mut browser, 4, "another one");
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn own_comment_is_edited_and_deleted_in_place() {
    let Some((mut browser, _node)) = review_with_unsent_comment().await else { return };
    browser.click(".diff-added button[value=comment]");
    browser.wait_for_text(".diff-added .review-comment", COMMENT);
    browser.wait_for("!document.querySelector('.review-editor')");
    browser.click(".review-comment-edit > summary");
    browser.wait_for("document.activeElement.matches('.review-comment-edit textarea')");
    browser.type_text("Whole: ");
    browser.click("button[value=edit-comment]");
    browser.wait_for("!document.querySelector('.review-comment-edit[open]')");
    browser.wait_for_text(".diff-added .review-comment .markdown", "Whole:");
    browser.click("button[value=delete-comment]");
    browser.wait_for("!document.querySelector('.review-comment')");
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn request_changes_asks_before_it_discards_an_unsent_comment() {
    let Some((mut browser, node)) = review_with_unsent_comment().await else { return };
    request_changes(&mut browser, false);
    browser.wait_for(&format!("document.activeElement === {}", field(5)));
    wait_for_unsent(&mut browser, 5, COMMENT);
    assert_eq!(browser.run("document.querySelector('[data-local-sending]') === null"), true);
    let shown = person_call(&node, "board", json!({"action": "show", "taskId": "1"})).await;
    assert_eq!(shown["task"]["stage"], "review");

    request_changes(&mut browser, true);
    browser.wait_for_text("#review-outcome", "Changes requested by anna");
    browser.wait_for("!document.querySelector('.review-editor')");
    let mail = call(&node, &codex("owner"), "read", json!({})).await.to_string();
    assert!(mail.contains("Sum the prices") && !mail.contains(COMMENT), "{mail}");
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn viewed_file_stays_folded_until_it_changes() {
    let Some((mut browser, node)) = review_with_unsent_comment().await else { return };
    let is_folded = "document.querySelector('.review-file > details').open === false";
    browser.click(".diff-added [data-cancel]");
    browser.click("input[data-viewed]");
    browser.wait_for(is_folded);
    open_review(&mut browser, &node);
    browser.wait_for(is_folded);

    person_call(&node, "board", json!({"action": "return", "taskId": "1", "text": "more"})).await;
    let diff = DIFF.replace("+new", "+newer");
    let result = json!({"action": "hand_in", "taskId": "1", "output": "12 pass", "diff": diff});
    call(&node, &codex("owner"), "board", result).await;
    browser.open(&format!("{}/tasks/1/review?submission=2", node.http().url()));
    browser.wait_for_text(".diff-added", "newer");
    assert_eq!(browser.run("document.querySelector('input[data-viewed]').checked"), false);
}
