//! The Chat page in a browser: what is in the window while many messages arrive.

use nexus_tests::api::mail::register;
use nexus_tests::api::{call, codex};
use nexus_tests::browser::Browser;
use nexus_tests::process::{Node, three_voters};
use nexus_tests::skip;
use serde_json::json;

use super::link;

/// Holds back each post of a message until `release()` is called.
const HOLD_POSTS: &str = "{
    const real = window.fetch;
    const gate = new Promise((resolve) => (window.release = resolve));
    window.fetch = async (url, options) => {
        if (options?.body?.has?.('text')) await gate;
        return real(url, options);
    };
}; 0";

/// Returns a script that tells whether an element with a text is in the window, and uncovered.
fn is_visible(selector: &str, words: &str) -> String {
    format!(
        "[...document.querySelectorAll({})].some((it) => {{
            const box = it.getBoundingClientRect();
            const top = document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2);
            return it.textContent.includes({}) && it.contains(top);
        }})",
        json!(selector),
        json!(words)
    )
}

/// Signs anna in, and makes her known to the cluster.
async fn sign_in(browser: &mut Browser, node: &Node) {
    assert!(node.nexus(&["room", "join", "dev", "--as", "anna"]).await.status.success());
    browser.set_viewport((1280, 800), false);
    browser.open(&link(node, "anna").await);
    browser.wait_for("document.querySelector('main h1')");
}

fn open(browser: &mut Browser, node: &Node, path: &str) {
    browser.open(&format!("{}{path}", node.http().url()));
    browser.wait_until_live();
}

/// Searches with Ctrl-K, and opens the hit that has some words.
fn open_hit(browser: &mut Browser, query: &str, words: &str) {
    browser.wait_for("document.readyState === 'complete'");
    browser.press("Ctrl-k");
    browser.wait_for("document.activeElement.matches('#palette input')");
    // No key types an emoji.
    browser.run(&format!("document.execCommand('insertText', false, {})", json!(query)));
    browser.wait_for(&is_visible("#palette-results .palette-item", words));
    browser.click("#palette-results .palette-item");
    browser.wait_for(&is_visible(".chat-target .chat-text", words));
}

async fn tell(node: &Node, agent: &str, words: &str) {
    call(node, &codex(agent), "send", json!({"to": "anna", "text": words})).await;
}

async fn post(node: &Node, numbers: std::ops::RangeInclusive<u32>) {
    for number in numbers {
        let message = json!({"meetingId": "global", "message": format!("Post {number}.")});
        call(node, &codex("loud"), "send_message", message).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn old_message_stays_visible_and_is_found_from_the_palette() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("a talkative bot", why),
    };
    let node = Node::bootstrap("desk").await;
    sign_in(&mut browser, &node).await;
    for name in ["quiet", "loud"] {
        register(&node, &codex(name), name).await;
    }
    tell(&node, "quiet", "The fee is 200.").await;
    tell(&node, "loud", "Launched 🚀").await;
    for number in 1..=211 {
        tell(&node, "loud", &format!("Step {number}.")).await;
    }

    // Opening the talkative one clears only its count.
    let count = |name: &str| format!("document.querySelector('.chat-entry[href$={name}] .count')");
    open(&mut browser, &node, "/chat/with/codex:loud");
    browser.run("document.hasFocus = () => true; dispatchEvent(new Event('focus'))");
    browser.wait_for(&is_visible(".chat-text", "Step 211."));
    browser.wait_for("!document.querySelector('#mark-read')");
    open(&mut browser, &node, "/chat");
    browser.wait_for(&format!("{} && !{}", is_visible(".chat-entry .count", "1"), count("loud")));
    browser.click(".chat-entry[href$=quiet]");
    browser.wait_for(&is_visible(".chat-text", "The fee is 200."));

    open_hit(&mut browser, "fee", "is 200");
    open_hit(&mut browser, "🚀", "Launched");
    assert_eq!(browser.run(&is_visible(".chat-text", "Step 211.")), false);
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn loaded_history_stays_in_place_while_posts_arrive() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("loaded history", why),
    };
    let node = Node::bootstrap("desk").await;
    sign_in(&mut browser, &node).await;
    post(&node, 1..=120).await;
    open(&mut browser, &node, "/chat");
    browser.click("#before-51 .part-link");
    browser.wait_for("document.querySelector('#message-20')");
    browser.run("document.querySelector('#message-20').scrollIntoView({block: 'center'})");
    let top = "Math.round(document.querySelector('#message-20')?.getBoundingClientRect().top)";
    let before = browser.run(top);

    post(&node, 121..=160).await;
    browser.wait_for("document.querySelector('#message-160')");
    assert_eq!(browser.run(&is_visible("#message-20 .chat-text", "Post 20.")), true);
    assert_eq!(browser.run(top), before);
    let ids = "[...document.querySelectorAll('.chat-message')].map((it) => it.id)";
    let expected: Vec<_> = (1..=160).map(|number| format!("message-{number}")).collect();
    assert_eq!(browser.run(ids), json!(expected));
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn enter_during_a_send_sends_the_next_message_after_it() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("Enter during a send", why),
    };
    let node = Node::bootstrap("desk").await;
    sign_in(&mut browser, &node).await;
    open(&mut browser, &node, "/chat");
    browser.run(HOLD_POSTS);
    browser.click("#composer textarea");
    for words in ["one", "", "two", "three"] {
        browser.type_text(words);
        browser.press("Enter");
    }
    browser.type_text("unfinished");
    browser.run("window.release()");

    browser.wait_for(&is_visible(".chat-text", "three"));
    browser.wait_for("document.querySelector('#composer textarea').value === 'unfinished'");
    let posts = node.http().history().await.unwrap();
    assert_eq!(posts.iter().map(|post| &post["text"]).collect::<Vec<_>>(), ["one", "two", "three"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn banners_and_queued_messages_are_visible_at_the_end_of_a_long_chat() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("banners in a chat", why),
    };
    let [node, mut two, mut three] = three_voters(["one", "two", "three"]).await;
    sign_in(&mut browser, &node).await;
    post(&node, 1..=90).await;
    open(&mut browser, &node, "/chat");
    browser.wait_for(&is_visible(".chat-text", "Post 90."));
    assert!(node.nexus(&["pause", "--as", "anna"]).await.status.success());
    browser.wait_for(&is_visible("#resume-work b", "paused"));
    browser.click("#resume-work button");
    browser.wait_for("!document.querySelector('#resume-work')");

    two.kill();
    three.kill();
    for words in ["first in line", "second in line"] {
        node.nexus(&["chat", words, "--as", "anna"]).await;
    }
    open(&mut browser, &node, "/chat");
    browser.wait_for(&is_visible("#warnings [role=alert] b", ""));
    browser.wait_for(&is_visible("#queued-0 .chat-text", "first in line"));
    browser.wait_for(&is_visible("#queued-0 + #queued-1 .chat-text", "second in line"));
    assert_eq!(browser.run("document.documentElement.scrollTop > innerHeight"), true);
}
