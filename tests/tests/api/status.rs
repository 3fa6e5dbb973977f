//! The JSON output of `nexus status`.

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
