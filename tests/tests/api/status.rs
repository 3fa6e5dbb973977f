//! The JSON output of `nexus status`, and `nexus logs`.

use nexus_tests::process::{Node, TIMEOUT};
use nexus_tests::wait;

#[tokio::test(flavor = "multi_thread")]
async fn status_prints_the_json_of_its_routes() {
    let node = Node::bootstrap("desk").await;
    for (arguments, path) in [
        (&["status", "--json"][..], "/api/cluster"),
        (&["status", "--digest", "--json"], "/api/digest"),
    ] {
        // A new cluster writes entries about itself, which may come between the two.
        wait::until(&format!("the JSON of {path}"), TIMEOUT, async || {
            let printed = node.nexus(arguments).await.success().json();
            let served = node.http().get(path).await.unwrap();
            if printed == served { Ok(()) } else { Err(format!("{printed:#}\n{served:#}")) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn logs_shows_the_log_of_a_detached_node() {
    let node = Node::bootstrap("desk").await;
    // This is where `nexus up --detach` sends the node's standard error.
    let log = format!("{}.log", node.data().display());
    std::fs::write(&log, "").unwrap();
    assert!(node.nexus(&["logs"]).await.success().stderr.contains("is empty"));
    std::fs::write(&log, "first\nsecond\n").unwrap();
    let shown = node.nexus(&["logs", "-n", "1"]).await.success();
    assert_eq!(shown.stdout, "second\n", "{shown}");
    let shown = node.nexus(&["logs", "--json"]).await.success();
    assert_eq!(shown.stdout, "{\"message\":\"first\"}\n{\"message\":\"second\"}\n");
}
