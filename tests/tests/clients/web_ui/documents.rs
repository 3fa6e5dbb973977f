//! Concurrent edits of documents and the strategy.

use nexus_tests::api::{call, codex};
use nexus_tests::browser::Browser;
use nexus_tests::process::{Node, text};
use nexus_tests::skip;
use serde_json::json;

use super::figures::{assert_unseen, sees, visit};
use super::{fill, link, submit};

async fn save_as_agent(node: &Node, content: &str) {
    let document = json!({"docId": "rounding", "title": "Rounding", "content": content});
    // The document may not exist yet.
    let id = json!({"docId": "rounding"});
    node.http().call_as(&codex("other"), "get_global_doc", id, None).await.ok();
    call(node, &codex("other"), "sync_global_doc", document).await;
}

async fn saved_text(node: &Node) -> String {
    let read = call(node, &codex("other"), "get_global_doc", json!({"docId": "rounding"})).await;
    text(&read["content"])
}

fn wait_for_editor(browser: &mut Browser) {
    browser.wait_for("document.querySelector('#editor') && document.readyState === 'complete'");
}

/// Waits until the conflict quotes `words`, and checks that its warning is on the screen.
fn wait_for_conflict(browser: &mut Browser, words: &str) {
    browser.wait_for_text("#conflict", words);
    browser.wait_for(
        "(({ top, bottom }) => top >= 0 && bottom <= innerHeight)\
         (document.querySelector('#conflict [role=alert]').getBoundingClientRect())",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn conflict_stays_in_view_until_it_is_overwritten() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("conflicting edits", why),
    };
    let node = Node::bootstrap("desk").await;
    let ending = |last: &str| format!("{}{last}", "A rule.\n".repeat(80));
    browser.set_viewport((1280, 800), false);
    browser.open(&link(&node, "anna").await);
    browser.open(&format!("{}/documents#new-document", node.http().url()));
    fill(&mut browser, "#new-document [name=title]", "Rounding");
    fill(&mut browser, "#new-document textarea", &ending("Half up."));
    submit(&mut browser, "#new-document form");
    browser.wait_for_text("#document", "Half up.");

    browser.click("#page-actions a[href*='edit=']");
    wait_for_editor(&mut browser);
    fill(&mut browser, "#editor textarea", &ending("Always."));
    browser.run("scrollTo(0, document.documentElement.scrollHeight)");
    save_as_agent(&node, &ending("Half even.")).await;
    let place = "document.querySelector('#save').getBoundingClientRect().right";
    let place_before = browser.run(place);
    browser.click("#save");
    wait_for_conflict(&mut browser, "Half even.");
    assert_eq!(browser.run(place), place_before);

    // Neither a reload nor a second click gets past the conflict.
    browser.run("window.isOld = true; location.reload()");
    browser.wait_for("!window.isOld");
    wait_for_conflict(&mut browser, "Half even.");
    browser.click("#save");
    browser.wait_for("document.querySelector('#editor:not([data-local-sending])')");
    assert_eq!(saved_text(&node).await, ending("Half even."));

    // The button overwrites only the revision that the person has seen.
    save_as_agent(&node, &ending("Half odd.")).await;
    browser.click("#overwrite");
    wait_for_conflict(&mut browser, "Half odd.");
    assert_eq!(saved_text(&node).await, ending("Half odd."));
    browser.click("#overwrite");
    browser.wait_for_text("#document", "Always.");
    assert_eq!(saved_text(&node).await, ending("Always."));

    // Two write the first strategy.
    browser.open(&format!("{}/documents?edit=strategy", node.http().url()));
    fill(&mut browser, "#editor textarea", "Mine.");
    call(&node, &codex("other"), "update_global_strategy", json!({"content": "Theirs."})).await;
    submit(&mut browser, "#editor");
    wait_for_conflict(&mut browser, "Theirs.");
    browser.click("#overwrite");
    browser.wait_for_text("#document", "Mine.");
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn edits_that_do_not_overlap_are_merged_and_two_renames_conflict() {
    let Some(mut browser) = super::figures::browser().await else { return };
    let node = Node::bootstrap("desk").await;
    let rules = |first: &str, last: &str| format!("{first}\n\nNet.\n\nIn cents.\n\n{last}");
    let rename = async |title: &str, content: &str| {
        let document = json!({"docId": "rounding", "title": title, "content": content});
        call(&node, &codex("other"), "sync_global_doc", document).await;
    };
    save_as_agent(&node, &rules("Half up.", "Per line.")).await;
    browser.open(&link(&node, "anna").await);
    visit(&mut browser, &node, "/documents/rounding?edit=save");
    fill(&mut browser, "#editor textarea", &rules("Half up.", "Per order."));
    rename("Prices", &rules("Half even.", "Per line.")).await;
    browser.click("#save");
    for words in ["Half even.", "Per order."] {
        sees(&mut browser, "#document p", words);
    }
    sees(&mut browser, "main h1", "Prices");
    assert_unseen(&mut browser, "#conflict", "");
    let merged = rules("Half even.", "Per order.");
    assert_eq!(saved_text(&node).await, merged);

    visit(&mut browser, &node, "/documents/rounding?edit=save");
    fill(&mut browser, "#editor [name=title]", "Mine");
    rename("Theirs", &merged).await;
    browser.click("#save");
    sees(&mut browser, "#conflict p", "The title “Theirs” becomes “Mine”.");
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_conflicts_with_a_revision_that_was_saved_meanwhile() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("restoring a revision", why),
    };
    let node = Node::bootstrap("desk").await;
    save_as_agent(&node, "First.").await;
    save_as_agent(&node, "Second.").await;
    browser.open(&link(&node, "anna").await);
    browser.open(&format!("{}/documents/rounding", node.http().url()));
    browser.click("#history li:last-child .document-revision");
    browser.click("#document a[href*='edit=']");
    wait_for_editor(&mut browser);

    // The new title shows that the live update has reached the untouched form.
    let third = json!({"docId": "rounding", "title": "Renamed", "content": "Third."});
    call(&node, &codex("other"), "sync_global_doc", third).await;
    browser.wait_for_text("main h1", "Renamed");
    browser.click("#save");
    wait_for_conflict(&mut browser, "Third.");
    assert_eq!(saved_text(&node).await, "Third.");

    browser.click("#overwrite");
    browser.wait_for_text("#document", "First.");
    browser.wait_for_text("main h1", "Renamed");
    assert_eq!(browser.errors(), Vec::<String>::new());
}
