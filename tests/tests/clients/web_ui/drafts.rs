//! Unsent text across reloads and navigation.

use nexus_tests::api::{call, codex};
use nexus_tests::browser::Browser;
use nexus_tests::process::Node;
use nexus_tests::skip;
use serde_json::json;

use super::{fill, link, submit};

#[tokio::test(flavor = "multi_thread")]
async fn unsent_text_is_restored_with_its_version_and_without_secrets() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("unsent text", why),
    };
    let node = Node::bootstrap("desk").await;
    let url = |path: &str| format!("{}{path}", node.http().url());
    let document = |text: &str| json!({"docId": "plan", "title": "Plan", "content": text});
    call(&node, &codex("other"), "sync_global_doc", document("First.")).await;
    browser.open(&link(&node, "anna").await);

    browser.open(&url("/chat"));
    fill(&mut browser, "#composer textarea", "Half a thought");
    browser.open(&url("/notifications"));
    fill(&mut browser, "input[type=url]", "http://127.0.0.1/secret");
    // Browsers ask before leaving only after real input.
    browser.press("ArrowDown");
    browser.open(&url("/chat"));
    browser.wait_for("document.querySelector('#composer textarea').value === 'Half a thought'");
    assert_eq!(browser.run("JSON.stringify(sessionStorage).includes('secret')"), false);
    submit(&mut browser, "#composer");
    browser.wait_for("!JSON.stringify(sessionStorage).includes('Half a thought')");

    // A restored edit conflicts with a revision that was saved meanwhile.
    browser.open(&url("/documents/plan"));
    browser.click("#page-actions a[href*='edit=']");
    browser.wait_for("document.querySelector('#editor') && document.readyState === 'complete'");
    fill(&mut browser, "#editor textarea", "Mine.");
    browser.open(&url("/tasks"));
    call(&node, &codex("other"), "sync_global_doc", document("Theirs.")).await;
    browser.run("history.back()");
    browser.wait_for("document.querySelector('#editor textarea').value === 'Mine.'");
    browser.wait_for_text("#conflict", "Theirs.");
    assert_eq!(browser.errors(), Vec::<String>::new());
}
