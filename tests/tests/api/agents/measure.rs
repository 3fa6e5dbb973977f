//! Measures the latency of an agent's output to the web UI of another machine, in Chromium:
//!
//! ```text
//! cargo test -p nexus-tests --test api -- --ignored --nocapture agents::measure
//! ```

use nexus_tests::agent::SESSION;
use nexus_tests::browser::Browser;
use nexus_tests::process::text;
use serde_json::json;

use crate::agents::remote::pair;

/// Records the age of each timestamp that appears on the page, and returns 300 ages, sorted.
const AGES: &str = "new Promise((done) => { const ages = []; let last = Date.now(); \
    new MutationObserver(() => { const now = Date.now(); \
      for (const [, at] of document.body.textContent.matchAll(/@(\\d{13})/g)) \
        if (+at > last) { ages.push(now - at); last = +at; } \
      if (ages.length >= 300) done(ages.slice(0, 300).sort((a, b) => a - b)); \
    }).observe(document.body, {subtree: true, childList: true, characterData: true}); })";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn measure_streaming_latency() {
    let (desk, sofa) = pair().await;
    let mut browser = Browser::start().await.unwrap();
    browser.open(&text(&sofa.nexus(&["open", "--json"]).await.json()["url"]));
    browser.open(&format!("{}/agents/claude:{SESSION}@desk", sofa.http().url()));
    let prompt = json!({"agent": "claude", "text": "clock", "session_id": SESSION});
    desk.node.http().post("/api/coding/send", &prompt).await.unwrap();
    browser.wait_for("document.body.textContent.includes('Look @')");
    let ages = browser.run(AGES);
    std::fs::write(desk.resume_file(), "").unwrap();
    eprintln!("a word takes {} ms in the median, {} ms at p99", ages[150], ages[296]);
}
