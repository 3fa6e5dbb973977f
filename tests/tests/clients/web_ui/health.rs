//! The cluster's health and pages that cannot be updated, as the window shows them.

use nexus_tests::agent::Home;
use nexus_tests::process::{Node, text, three_voters};

use super::figures::{assert_unseen, browser, is_seen, sees, visit};
use super::link;

/// Records in `shown` each text that the health has from now on.
const RECORD_HEALTH: &str = "window.shown = []; new MutationObserver(() => \
    shown.push(document.querySelector('#health').innerText)).observe(document.body, \
    {subtree: true, childList: true, characterData: true}); 0";
/// Returns those texts as one.
const RECORDED_HEALTH: &str = "[...new Set(shown)].join()";

#[tokio::test(flavor = "multi_thread")]
async fn election_is_no_outage_and_a_real_one_says_what_fails() {
    let Some(mut browser) = browser().await else { return };
    let [mut desk, lap, mini] = three_voters(["desk", "lap", "mini"]).await;
    browser.open(&link(&lap, "anna").await);
    browser.click(".sections a[data-go=m]");
    sees(&mut browser, "#health", "3 machines online");
    sees(&mut browser, "#pause-work", "Pause");
    browser.run(RECORD_HEALTH);

    desk.kill();
    browser.wait_for_text("#history", "became the leader");
    sees(&mut browser, "#health .attention", "2 of 3 machines online");
    let shown = text(&browser.run(RECORDED_HEALTH));
    assert!(!shown.contains("Changes cannot be saved") && !shown.contains("wake"), "{shown}");

    // Only the leader sees a machine go silent, while that machine still counts as online.
    let is_lap_leading = lap.status().await["leader"] == "lap";
    let (leader, mut follower) = if is_lap_leading { (lap, mini) } else { (mini, lap) };
    browser.open(&link(&leader, "anna").await);
    visit(&mut browser, &leader, "/machines");
    sees(&mut browser, "#health", "2 of 3 machines online");
    browser.run(RECORD_HEALTH);
    follower.kill();
    sees(&mut browser, "#health .danger", "Changes cannot be saved");
    let shown = text(&browser.run(RECORDED_HEALTH));
    assert!(!shown.contains("still saved"), "{shown}");
    browser.run("document.querySelector('#outage').scrollIntoView({block: 'center'})");
    sees(&mut browser, "#outage li", "editing a document or pausing your work");
    browser.wait_for(&format!("!{}", is_seen("#pause-work", "Pause")));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_copy_is_not_healthy_and_escape_returns_to_the_machine() {
    let Some(mut browser) = browser().await else { return };
    let desk = Node::bootstrap("desk").await;
    let mut lap = Node::join("lap", &desk, &["--learner"]).await;
    browser.open(&link(&desk, "anna").await);
    browser.click(".sections a[data-go=m]");
    sees(&mut browser, "#health .success", "2 machines online");

    browser.click("#machine-1 .menu > summary");
    browser.click("[popovertarget=details-1]");
    sees(&mut browser, "#details-1", "Version");
    browser.press("Escape");
    browser.wait_for("document.activeElement.matches('#machine-1 .menu > summary')");

    lap.terminate().await;
    sees(&mut browser, "#health .attention", "1 of 2 machines online");
    assert_unseen(&mut browser, "#health .success", "");
    let status = desk.nexus(&["status"]).await.success().stdout;
    assert!(status.starts_with("Writes work, but new data has only one copy"), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn page_that_cannot_be_updated_says_so_until_it_can() {
    let Some(mut browser) = browser().await else { return };
    let home = Home::new();
    let mut desk = Node::with("desk", home.setup());
    desk.start(&[]).await;
    let mut sofa = Node::new("sofa");
    sofa.join_as_colleague(&desk, &[]).await;
    let _allowed = desk.nexus(&["access", "allow", "sofa", "steer"]).await.success();
    let start = ["runs", "start", "claude", "wait", "--on", "desk", "--detach", "--as", "anna"];
    let _started = sofa.nexus(&start).await.success();
    let run = text(&desk.http().get("/api/coding").await.unwrap()["runs"][0]["id"]);
    browser.open(&link(&sofa, "anna").await);
    visit(&mut browser, &sofa, &format!("/agents/{run}@desk"));
    sees(&mut browser, "#page-status", "Working");
    assert_unseen(&mut browser, "#outdated", "");

    let _denied = desk.nexus(&["access", "deny", "sofa"]).await.success();
    sees(&mut browser, "#outdated", "This page is out of date");
    assert_unseen(&mut browser, ":is(.turn-running, #page-status)", "");

    let _allowed = desk.nexus(&["access", "allow", "sofa", "steer"]).await.success();
    sees(&mut browser, ".turn-status", "Stopped");
    assert_unseen(&mut browser, "#outdated", "");
}
