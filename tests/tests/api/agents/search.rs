//! The search of sessions on other machines, in the command line and the web UI.

use nexus_tests::web::Session;
use serde_json::{Value, json};

use super::{Desk, KNOWN, Node, TIMEOUT, sofa, text, wait};

/// Searches until the reasons for missing results are the expected ones.
async fn search(node: &Node, words: &str, expected: &[&str]) -> Value {
    wait::until("the results", TIMEOUT, async || {
        let results = node.nexus(&["search", words, "--json"]).await.json();
        let gaps = results["gaps"].as_array().unwrap();
        let reasons: Vec<_> = gaps.iter().map(|gap| text(&gap["reason"])).collect();
        if reasons == expected { Ok(results) } else { Err(results) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn search_follows_permissions_and_names_the_machines_that_it_left_out() {
    let mut desk = Desk::start().await;
    let sofa = sofa(&desk.node).await;
    assert!(!desk.node.data().join("search").exists(), "nobody has searched");
    let refused = search(&sofa, "clock", &["refused"]).await;
    assert_eq!((&refused["hits"], &refused["gaps"][0]["machine"]), (&json!([]), &json!("desk")));
    assert!(text(&refused["gaps"][0]["message"]).contains("nexus access allow sofa read"));

    let shop = desk.home.path().join("shop");
    std::fs::create_dir(&shop).unwrap();
    let allow = ["access", "allow", "sofa", "read", "--folder", shop.to_str().unwrap()];
    let _ended = desk.node.nexus(&allow).await.success();
    let outside = search(&sofa, "clock", &[]).await;
    assert_eq!((&outside["hits"], &outside["more"]), (&json!([]), &json!(false)));

    // A second grant would keep the folder.
    let _ended = desk.node.nexus(&["access", "deny", "sofa"]).await.success();
    let _ended = desk.node.nexus(&allow[..4]).await.success();
    let hit = search(&sofa, "CLOCK twi", &[]).await["hits"][0].take();
    assert_eq!((&hit["id"], &hit["machine"]), (&json!(format!("claude:{KNOWN}")), &json!("desk")));
    let shown = sofa.nexus(&["search", "clock", "--in", "sessions"]).await.success().stdout;
    assert!(shown.starts_with(&format!("session claude:{KNOWN}@desk  why does the")), "{shown}");
    assert!(shown.contains("\n  It reads the clock **twice**."), "{shown}");
    let shown = sofa.nexus(&["search", "clocks", "zeppelin"]).await.success().stdout;
    assert!(shown.starts_with("Nothing matches every word. Partial matches:\nsession"), "{shown}");
    let _ended =
        sofa.nexus(&["call", "send_message", r#"{"message": "zeppelin clock"}"#]).await.success();
    let full = search(&sofa, "clocks zeppelin", &[]).await;
    assert!(full["partial"].is_null() && full["hits"][1].is_null(), "{full}");

    desk.node.kill();
    assert_eq!(search(&sofa, "twice", &["offline"]).await["hits"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn page_and_palette_highlight_the_matches() {
    let desk = Desk::start().await;
    search(&desk.node, "clock", &[]).await;
    let link = desk.node.nexus(&["open", "--as", "anna", "--json"]).await.json();
    let browser = Session::sign_in(&text(&link["url"])).await;
    let (status, page) = browser.get("/search?q=clock").await;
    assert!(status == 200 && page.contains("/search?q=clock&amp;view=results"), "{page}");
    for view in ["results", "palette"] {
        let path = format!("/search?q=clock&view={view}");
        wait::until(view, TIMEOUT, async || {
            let (_, page) = browser.get(&path).await;
            let has_link = page.contains(&format!("/agents/claude:{KNOWN}?turn=1#turn-1"));
            if has_link && page.contains("<mark>clock</mark>") { Ok(()) } else { Err(page) }
        })
        .await;
    }
    for (to, words) in [("anna", "The walrus is <b>here</b>."), ("ben", "The walrus has left.")] {
        let _known = desk.node.nexus(&["inbox", "--as", to]).await.success();
        let _sent = desk.node.nexus(&["send", "--as", "carl", to, words]).await.success();
    }
    let (_, page) = browser.get("/search?q=walrus&view=results").await;
    assert!(
        page.contains("<mark>walrus</mark> is &lt;b&gt;here") && !page.contains("has left"),
        "{page}"
    );

    let (_, page) = browser.get("/search?q=%3Cscript%3Ex&in=task&view=results").await;
    assert!(page.contains("No results for “&lt;script&gt;x”"), "{page}");
}
