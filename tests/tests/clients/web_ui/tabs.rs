//! Several tabs of one browser: their shared connection, and their notifications.

use nexus_tests::api::{call, codex};
use nexus_tests::browser::{Browser, Tab};
use nexus_tests::call::Caller;
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::{skip, wait};
use serde_json::json;

use super::link;

/// The number of tabs, which is more than the six connections that Chromium keeps to an address.
const TABS: usize = 8;

/// Waits until exactly one stream is open, and returns the position of its tab.
async fn connected_tab(browser: &mut Browser, tabs: &[Tab]) -> usize {
    wait::until("one connection", TIMEOUT, async || {
        let mut states = Vec::new();
        for (at, tab) in tabs.iter().enumerate() {
            browser.use_tab(tab);
            let own = browser.run("streams.map((it) => it.readyState).filter((it) => it < 2)");
            states.extend(own.as_array().unwrap().iter().map(|state| (at, *state == 1)));
        }
        if let [(at, true)] = states.as_slice() { Ok(*at) } else { Err(format!("{states:?}")) }
    })
    .await
}

/// Adds a message and a task with these words, and waits until every tab shows one of them.
async fn assert_all_update(browser: &mut Browser, tabs: &[Tab], node: &Node, words: &str) {
    let ben = Caller::Other("person:ben".to_owned());
    call(node, &ben, "send_message", json!({"message": words})).await;
    call(node, &ben, "create_task", json!({"title": words})).await;
    for tab in tabs {
        browser.use_tab(tab);
        browser.wait_for_text("main", words);
        browser.wait_for("!document.body.classList.contains('lost')");
        assert_eq!(browser.run("window.wasLoadedOnce"), true);
    }
    connected_tab(browser, tabs).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn eight_tabs_share_one_connection_through_a_closed_tab_and_a_restart() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("several tabs", why),
    };
    let mut node = Node::bootstrap("desk").await;
    let url = node.http().url().to_owned();
    browser.record_streams();
    browser.open(&link(&node, "anna").await);
    let mut tabs = Vec::new();
    for path in ["/chat", "/tasks"].into_iter().cycle().take(TABS) {
        tabs.push(if tabs.is_empty() { browser.current_tab() } else { browser.new_tab() });
        browser.open(&format!("{url}{path}"));
        browser.run("window.wasLoadedOnce = true");
    }
    assert_all_update(&mut browser, &tabs, &node, "one tab is visible").await;
    assert_eq!(connected_tab(&mut browser, &tabs).await, TABS - 1);

    browser.new_tab();
    for tab in &tabs {
        browser.use_tab(tab);
        browser.wait_for("document.hidden");
    }
    assert_all_update(&mut browser, &tabs, &node, "all are hidden").await;

    let leader = connected_tab(&mut browser, &tabs).await;
    browser.close_tab(&tabs.remove(leader));
    assert_all_update(&mut browser, &tabs, &node, "the leader has closed").await;
    assert_eq!(browser.errors(), Vec::<String>::new());

    node.terminate().await;
    for tab in &tabs {
        browser.use_tab(tab);
        browser.wait_for("document.body.classList.contains('lost')");
    }
    node.start(&["--http", url.trim_start_matches("http://")]).await;
    assert_all_update(&mut browser, &tabs, &node, "the node is back").await;
    let mut errors = browser.errors();
    // Chromium logs each failed connection.
    errors.retain(|error| !error.contains("net::ERR_"));
    assert_eq!(errors, Vec::<String>::new());
}

/// Delivers twenty versions of the page at once, as a browser gets them after it was busy. `shown`
/// lists those that reach the page.
const BURST: &str = "{ const stream = streams.at(-1), live = document.getElementById('live'); \
    const [tab] = new URL(stream.url).searchParams.get('tab').split(','); \
    stream.close(); window.shown = []; \
    document.addEventListener('page:updated', () => shown.push(live.dataset.version)); \
    for (let at = 1; at <= 20; at++) stream.dispatchEvent(new MessageEvent('page', { \
      lastEventId: `${tab},v${at}`, data: live.innerHTML.replace('</main>', `word ${at}</main>`), \
    })); }";

#[tokio::test(flavor = "multi_thread")]
async fn busy_browser_shows_only_the_newest_version_of_a_page() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("several tabs", why),
    };
    let node = Node::bootstrap("desk").await;
    read_inbox(&mut browser, &node).await;
    browser.run(BURST);
    browser.wait_for_text("main", "word 20");
    assert_eq!(browser.run("shown.filter((it) => /^v\\d+$/.test(it))"), json!(["v20"]));
    assert_eq!(browser.errors(), Vec::<String>::new());
}

/// Opens anna's Inbox, and waits until the node knows that she is reading it.
async fn read_inbox(browser: &mut Browser, node: &Node) {
    browser.record_streams();
    browser.open(&link(node, "anna").await);
    browser.wait_until_live();
    browser.wait_for("streams.some((it) => it.readyState === 1 && it.url.includes('reading'))");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_items_that_the_person_has_not_seen_are_notified() {
    let (mut browser, mut other) = match (Browser::start().await, Browser::start().await) {
        (Ok(browser), Ok(other)) => (browser, other),
        (Err(why), _) | (_, Err(why)) => return skip("notifications of a browser", why),
    };
    let node = Node::bootstrap("desk").await;
    let anna = Caller::Other("person:anna".to_owned());
    call(&node, &anna, "set_profile", json!({"note": "here"})).await;
    let send = async |words: &str| {
        call(&node, &codex(words), "send", json!({"to": "anna", "text": words})).await;
    };
    browser.allow_notifications();
    read_inbox(&mut browser, &node).await;
    send("seen-here").await;
    browser.wait_for_text("#inbox", "seen-here");
    let reading = browser.current_tab();
    let hidden = browser.new_tab();
    browser.new_tab();
    browser.close_tab(&reading);

    // This item is new to the first browser, and only the node knows that it was seen.
    read_inbox(&mut other, &node).await;
    send("seen-elsewhere").await;
    other.wait_for_text("#inbox", "seen-elsewhere");
    other.open(&format!("{}/tasks", node.http().url()));
    send("unseen").await;

    browser.use_tab(&hidden);
    browser.open(&format!("{}/tasks", node.http().url()));
    browser.wait_for("document.hidden");
    browser.wait_for("window.lastNotification?.body === 'unseen'");
    browser.wait_for("document.title === '(3) Tasks · nexus'");

    // A reload repeats nothing.
    browser.open(&format!("{}/documents", node.http().url()));
    send("later").await;
    browser.wait_for("window.lastNotification?.body === 'later'");
    let bodies: Vec<_> = browser.notifications().iter().map(|it| text(&it["body"])).collect();
    assert_eq!(bodies, ["unseen", "later"]);
    assert_eq!(browser.errors(), Vec::<String>::new());
}
