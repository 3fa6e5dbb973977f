//! The keyboard shortcuts, with real key events.

use nexus_tests::api::{call, codex};
use nexus_tests::approval::Dialog;
use nexus_tests::browser::Browser;
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::{skip, wait};
use serde_json::json;

use super::link;

/// Waits for longer than `SETTLE_DURATION` of `keys.js`, for which a new current row ignores keys.
const SETTLE: &str = "new Promise((done) => setTimeout(done, 600))";

/// Starts a node, and opens anna's Inbox. Returns `None` if the test is skipped.
async fn open_inbox() -> Option<(Browser, Node)> {
    let mut browser = Browser::start().await.map_err(|why| skip("the keyboard", why)).ok()?;
    let node = Node::bootstrap("desk").await;
    browser.set_viewport((1280, 800), false);
    browser.open(&link(&node, "anna").await);
    Some((browser, node))
}

fn wait_for_current_row(browser: &mut Browser, id: &str) {
    browser.wait_for(&format!("document.querySelector('[data-local-current]').id === '{id}'"));
}

#[tokio::test(flavor = "multi_thread")]
async fn palette_runs_commands_and_finds_tasks() {
    let Some((mut browser, node)) = open_inbox().await else { return };
    call(&node, &codex("one"), "create_task", json!({"title": "Fire the kiln"})).await;
    wait::until("the index", TIMEOUT, async || {
        let found = node.http().get("/api/search?words=kiln").await.unwrap_or_default();
        if found["hits"][0].is_null() { Err(found) } else { Ok(()) }
    })
    .await;
    let selected = "#palette [aria-selected=true]";
    browser.press("Ctrl-k");
    browser.wait_for_text(selected, "New task");
    browser.press("ArrowDown");
    browser.wait_for_text(selected, "Start an agent");
    browser.type_text("usage");
    browser.wait_for_text(selected, "Usage");
    browser.press("Enter");
    browser.wait_for_page("/usage");

    browser.press("/");
    browser.wait_for("document.activeElement.matches('#palette input')");
    assert_eq!(browser.run("document.activeElement.value"), "");
    browser.press("Escape");
    browser.wait_for("!document.querySelector('#palette').open");
    browser.press("/");
    browser.type_text("kiln");
    browser.wait_for_text(selected, "Fire the kiln");
    browser.press("Enter");
    browser.wait_for_page("/tasks/1");
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_navigate_and_create_but_not_while_typing() {
    let Some((mut browser, node)) = open_inbox().await else { return };
    for title in ["Dig clay", "Throw a pot", "Fire the kiln"] {
        call(&node, &codex("one"), "create_task", json!({"title": title})).await;
    }
    browser.press("?");
    browser
        .wait_for("document.querySelector('#shortcuts:popover-open').textContent.includes('g t')");
    browser.press("Escape");
    browser.wait_for("!document.querySelector(':popover-open')");

    browser.type_text("gt");
    browser.wait_for_page("/tasks");
    let rows = browser.run("[...document.querySelectorAll('[data-row]')].map((row) => row.id)");
    // The first and the last row stay current at the ends of the list.
    for (key, at) in [("j", 0), ("k", 0), ("j", 1), ("j", 2), ("j", 2), ("k", 1)] {
        browser.press(key);
        wait_for_current_row(&mut browser, &text(&rows[at]));
    }
    browser.press("Enter");
    browser.wait_for_page(&text(&rows[1]).replace("task-", "/tasks/"));

    browser.type_text("gt");
    browser.wait_for_page("/tasks");
    browser.press("c");
    let title = "get j/k right?";
    browser.type_text(title);
    browser.press("Enter");
    browser.wait_for_text("#board", title);
    assert_eq!(browser.run("document.querySelector('#task-4 .row-title').innerText"), title);

    // A page that has nothing to create leads to a new task.
    browser.press("Escape");
    browser.type_text("gi");
    browser.wait_for_page("/");
    browser.press("c");
    browser.wait_for("document.activeElement.matches('#new-task:popover-open [name=title]')");
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn inbox_is_answered_by_keyboard() {
    let Some((mut browser, node)) = open_inbox().await else { return };
    let mut dialogs = Vec::new();
    for (id, command) in [("a1", "make"), ("a2", "make install"), ("a3", "make test")] {
        dialogs.push(Dialog::open(&node, id, "one", command));
        browser.wait_for(&format!("document.getElementById('approval-{id}')"));
    }
    // The first item of an empty Inbox takes the keys without a move.
    wait_for_current_row(&mut browser, "approval-a1");
    browser.press("j");
    browser.wait_for_text("#approval-a2 [open] .approval-command", "make install");
    browser.press("k");
    wait_for_current_row(&mut browser, "approval-a1");
    browser.run(SETTLE);
    browser.press("a");
    assert_eq!(dialogs[0].decision().await["behavior"], "allow");

    // The next row opens in the same place, so the second click of a double click would hit it.
    wait_for_current_row(&mut browser, "approval-a2");
    browser.run(
        "document.querySelector('#approval-a2 [value=allow]').dispatchEvent(\
         new MouseEvent('click', {detail: 2, bubbles: true, cancelable: true}))",
    );
    browser.run(SETTLE);
    browser.press("d");
    browser.wait_for("document.activeElement.name === 'reason'");
    browser.type_text("ask us first");
    browser.press("Ctrl-Enter");
    assert_eq!(dialogs[1].decision().await["message"], "anna denied this request: ask us first");

    wait_for_current_row(&mut browser, "approval-a3");
    browser.run(SETTLE);
    browser.press("s");
    assert_eq!(dialogs[2].decision().await["behavior"], "allow");
    let repeated = Dialog::open(&node, "a4", "one", "make test");
    assert_eq!(repeated.decision().await["behavior"], "allow");
    browser.wait_for("!document.querySelector('#inbox, .toast')");
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_for_a_request_that_another_person_answered_reach_no_other_request() {
    let Some((mut browser, node)) = open_inbox().await else { return };
    let mut dialogs = Vec::new();
    for id in ["a1", "a2", "a3"] {
        dialogs.push(Dialog::open(&node, id, "one", &format!("make {id}")));
        browser.wait_for(&format!("document.getElementById('approval-{id}')"));
    }
    let deny = async |browser: &mut Browser, id: &str| {
        let _ended = node.nexus(&["agents", "answer", id, "no", "--as", "ben"]).await.success();
        browser.wait_for(&format!("!document.getElementById('approval-{id}')"));
        browser.run(SETTLE);
    };
    browser.run(SETTLE);
    browser.press("d");
    browser.wait_for("document.activeElement.name === 'reason'");
    browser.type_text("that is ");
    deny(&mut browser, "a1").await;
    browser.type_text("just a bad idea");
    browser.wait_for_text(".toast", "that is");

    browser.press("Escape");
    browser.press("j");
    wait_for_current_row(&mut browser, "approval-a2");
    deny(&mut browser, "a2").await;
    browser.press("a");
    deny(&mut browser, "a3").await;
    for dialog in &dialogs {
        assert_eq!(dialog.decision().await["message"], "ben denied this request.");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn key_starts_a_high_risk_task_only_after_a_confirmation() {
    let Some((mut browser, node)) = open_inbox().await else { return };
    let add = ["task", "add", "Drop the table", "-c", "it is gone", "--high-risk", "--as", "anna"];
    let _added = node.nexus(&add).await.success();
    browser.wait_for_text("[data-local-current]", "Drop the table");
    browser.run("window.confirm = (words) => { window.question = words; return false; }; 0");
    browser.run(SETTLE);
    browser.press("a");
    browser.wait_for("window.question?.includes('written by anna')");
    let shown = node.nexus(&["task", "show", "1", "--json"]).await.success().json();
    assert_ne!(shown["task"]["board"]["confirmed"], true);

    browser.run("window.confirm = () => true; 0");
    browser.press("a");
    browser.wait_for("!document.querySelector('[value=confirm]')");
}
