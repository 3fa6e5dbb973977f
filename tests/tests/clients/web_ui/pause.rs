//! "Pause all my work", as the window shows it.

use nexus_tests::agent::{Home, repository};
use nexus_tests::api::delivery::Conversation;
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::wait;

use super::figures::{assert_unseen, browser, sees, visit};
use super::{fill, link, submit};

#[tokio::test(flavor = "multi_thread")]
async fn pause_stops_a_run_refuses_another_and_names_the_terminal_that_it_cannot_stop() {
    let Some(mut browser) = browser().await else { return };
    let home = Home::new();
    let shop = home.path().join("shop");
    repository(&shop).await;
    let shop = shop.to_str().unwrap();
    let mut node = Node::with("desk", home.setup());
    node.start(&[]).await;
    // The agents in a machine's terminals are the work of its owner.
    let owner = text(&node.status().await["members"][0]["owner"]);
    Conversation::start(&node, "busy").await.prompt().await;
    let start = ["runs", "start", "claude", "wait", "--folder", shop, "--detach", "--as", &owner];
    let run = node.nexus(&start).await.success().stdout;
    let run_page = format!("/agents/{}@desk", run.trim());
    browser.open(&link(&node, &owner).await);
    visit(&mut browser, &node, &run_page);
    sees(&mut browser, ".turn-text", "Look");
    sees(&mut browser, ".turn-running", "Run in progress");

    visit(&mut browser, &node, "/machines");
    browser.click("#pause-work button");
    sees(&mut browser, "#resume-work", "All your work is paused.");
    sees(&mut browser, "#resume-work", "which may still be working: busy.");
    wait::file(&home.path().join("ended"), TIMEOUT).await;
    visit(&mut browser, &node, &run_page);
    sees(&mut browser, ".turn-status", "Paused");
    assert_unseen(&mut browser, ".turn-running", "");

    visit(&mut browser, &node, "/agents#start");
    browser.wait_for("document.querySelector('#start:popover-open')");
    fill(&mut browser, "#start-form [name=text]", "hello");
    fill(&mut browser, "#start-form [name=folder]", shop);
    submit(&mut browser, "#start-form");
    sees(&mut browser, "#start .toast", "no agent was started");
    let overview = node.http().get("/api/coding").await.unwrap();
    assert_eq!(overview["runs"].as_array().unwrap().len(), 1, "{overview}");
}
