//! A bus without a token, and settings with which a node does not start.

use nexus_tests::api::bus::{answer, ok_body};

use super::{bus_of, node};

#[tokio::test(flavor = "multi_thread")]
async fn without_a_token_only_programs_of_this_machine_are_served() {
    let mut open = node("open", "127.0.0.1:0", None);
    open.start(&[]).await;
    let bus = bus_of(&open).await;
    let request = || bus.http.get(format!("{}/poll?agentId=ann", bus.url));
    ok_body(answer(request()).await);
    for (name, value) in
        [("origin", "null"), ("sec-fetch-site", "cross-site"), ("host", "page.test")]
    {
        assert_eq!(answer(request().header(name, value)).await.0, 403, "{name}");
    }
    for (address, token, says) in [
        ("0.0.0.0:0", None, "Set busToken"),
        ("127.0.0.1:0", Some("my secret"), "without spaces"),
        (bus.url.trim_start_matches("http://"), None, "(setting \"bus\")"),
    ] {
        let mut wrong = node("wrong", address, token);
        wrong.launch(&[]);
        let said = wrong.wait_for_failure().await.stderr;
        assert!(said.contains(says) && !said.contains("my secret"), "{said}");
    }
}
