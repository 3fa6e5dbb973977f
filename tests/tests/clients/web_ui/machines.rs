//! An open Machines page follows the cluster, although no event reports a silent machine.

use nexus_tests::browser::Browser;
use nexus_tests::process::three_voters;
use nexus_tests::skip;

use super::link;

#[tokio::test(flavor = "multi_thread")]
async fn open_page_shows_a_silent_machine_and_an_election() {
    let mut browser = match Browser::start().await {
        Ok(browser) => browser,
        Err(why) => return skip("the Machines page in a browser", why),
    };
    let [mut desk, lap, mini] = three_voters(["desk", "lap", "mini"]).await;
    browser.open(&link(&lap, "anna").await);
    browser.click(".sections a[data-go=m]");
    browser.wait_for_text("#health", "3 machines online");
    browser.wait_until_live();

    mini.freeze();
    browser.wait_for("document.querySelector('#cluster .node.attention .trouble')");
    browser.wait_for_text("#sidebar-machine-mini", "Not responding");
    mini.thaw();
    browser.wait_for_text("#health", "3 machines online");

    desk.kill();
    browser.wait_for_text("#history", "became the leader");
    // A link that an update has inserted is drawn only if it is an element of SVG.
    browser.wait_for("document.querySelector('#link-1.broken line')?.getTotalLength() > 0");
    assert_eq!(browser.errors(), [""; 0]);
}
