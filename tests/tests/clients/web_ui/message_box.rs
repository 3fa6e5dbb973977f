//! The message box on a task's page, in a browser.

use nexus_tests::api::bus::person_call;
use nexus_tests::api::{call, codex};
use nexus_tests::browser::Browser;
use nexus_tests::process::Node;
use nexus_tests::skip;
use serde_json::json;

use super::link;

/// Pastes a PNG of a canvas, which is 300 pixels wide.
const PASTE: &str = "document.createElement('canvas').toBlob((blob) => {
    const clipboardData = new DataTransfer();
    clipboardData.items.add(new File([blob], 'shot.png'));
    const event = new ClipboardEvent('paste', {clipboardData, bubbles: true, cancelable: true});
    document.querySelector('#composer textarea').dispatchEvent(event);
}); 0";

/// Counts the uploads of images in `uploads`, and fails them while `isBroken` is set.
const WATCH_UPLOADS: &str = "window.uploads = 0; window.isBroken = true; {
    const real = window.fetch;
    window.fetch = (url, options) => {
        if (!String(url).endsWith('/images')) return real(url, options);
        window.uploads += 1;
        return window.isBroken ? Promise.reject(new TypeError('offline')) : real(url, options);
    };
}; 0";

#[tokio::test(flavor = "multi_thread")]
async fn image_is_uploaded_only_with_its_message_and_survives_a_failure() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("the message box", why),
    };
    let node = Node::bootstrap("desk").await;
    person_call(&node, "create_task", json!({"title": "Add a cart", "criteria": ["sums"]})).await;
    browser.open(&link(&node, "anna").await);
    browser.open(&format!("{}/tasks/1", node.http().url()));
    browser.click("#composer textarea");
    browser.type_text("Like this");
    browser.run(WATCH_UPLOADS);
    let previews = "document.querySelectorAll('#image-previews img').length";
    for count in [1, 2] {
        browser.run(PASTE);
        browser.wait_for(&format!("{previews} === {count}"));
    }
    browser.click("#image-previews button");
    browser.wait_for(&format!("{previews} === 1"));
    assert_eq!(browser.run("window.uploads"), 0);

    browser.click("#send");
    browser.wait_for_text("#notice", "The message was not sent");
    assert_eq!(browser.run("document.querySelector('#message').value"), "Like this");
    assert_eq!(browser.run(previews), 1);
    let shown = person_call(&node, "board", json!({"action": "show", "taskId": "1"})).await;
    assert!(!shown.to_string().contains("Like this"), "{shown}");

    browser.run("window.isBroken = false");
    browser.click("#notice .close");
    browser.click("#send");
    browser.wait_for_text("#history", "Like this");
    browser.wait_for(&format!("document.querySelector('#history .attachment') && !{previews}"));
    assert_eq!(browser.run("window.uploads"), 2);
    assert_eq!(browser.errors(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn unsent_message_keeps_its_pasted_image_and_follows_the_stage() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("the message box", why),
    };
    let node = Node::bootstrap("desk").await;
    person_call(&node, "create_task", json!({"title": "Add a cart", "criteria": ["sums"]})).await;
    call(&node, &codex("owner"), "board", json!({"action": "claim", "taskId": "1"})).await;
    browser.set_viewport((390, 800), false);
    browser.open(&link(&node, "anna").await);
    browser.open(&format!("{}/tasks/1", node.http().url()));
    browser.click("#composer textarea");
    browser.type_text("Like this");
    browser.run(PASTE);
    browser.wait_for("document.querySelector('#image-previews img')?.naturalWidth === 300");

    let result = json!({"action": "hand_in", "taskId": "1", "output": "12 pass"});
    call(&node, &codex("owner"), "board", result).await;
    browser.wait_for_text("#send", "Request changes");
    browser.click("#send");
    browser.wait_for_text("#history", "requested changes");
    browser.wait_for_text("#history", "Like this");
    browser.wait_for(
        "document.querySelector('#history .attachment img')?.naturalWidth === 300 \
         && !document.querySelector('#image-previews img')",
    );
    assert_eq!(browser.errors(), Vec::<String>::new());
}
