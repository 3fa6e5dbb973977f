//! The quota of all files: one for the cluster, set and seen on any node.

use nexus_tests::api::projects::{bytes, create_project, manifest, put};
use nexus_tests::process::{Node, three_voters};
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread")]
async fn the_quota_is_set_on_any_node_and_holds_on_every_one() {
    let nodes = three_voters(["one", "two", "three"]).await;
    let [one, two, three] = &nodes;
    create_project(one, &manifest("web_shop")).await;
    let file = bytes(700_000, 1);
    put(one, ("web_shop", "a"), file.clone(), None).await.unwrap();
    let set = two.nexus(&["quota", "1MiB", "--json"]).await;
    assert_eq!(set.json(), json!({"bytes": 1 << 20, "used": 700_000, "coming": 0}));
    for node in &nodes {
        let shown = node.nexus(&["quota"]).await;
        assert_eq!(shown.stdout.trim(), "Project files: 683.6 KiB of 1.0 MiB", "{shown}");
    }
    let full = put(three, ("web_shop", "b"), file.clone(), None).await.unwrap_err();
    assert_eq!(full.code(), "full", "{full}");
    assert!(full.to_string().contains("`nexus quota`"), "{full}");
    // A quota below the usage deletes nothing, and blocks new files.
    let low = one.nexus(&["quota", "0"]).await;
    assert!(low.stdout.contains("New files are refused until space is free"), "{low}");
    assert_eq!(one.nexus(&["quota", "2MB"]).await.code(), 0);
    put(three, ("web_shop", "b"), file, None).await.unwrap();
    let used = two.http().get("/api/quota").await.unwrap();
    assert_eq!(used, json!({"bytes": 2_000_000, "used": 1_400_000, "coming": 0}));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_quota_is_rejected() {
    let one = Node::bootstrap("one").await;
    let before = one.http().get("/api/quota").await.unwrap();
    for (size, code, words) in [
        ("lots", 2, "give a size, such as 2GiB"),
        ("-1", 2, ""),
        ("65GiB", 1, "bytes: is 69793218560; give 0 to 68719476736 (64 GiB)"),
    ] {
        let ended = one.nexus(&["quota", size]).await;
        assert_eq!(ended.code(), code, "{ended}");
        assert!(ended.stderr.contains(words), "{ended}");
    }
    let put = |body: Value| {
        let request = one.http().client().put(format!("{}/api/quota", one.http().url()));
        one.http().send(request.bearer_auth(one.http().token()).json(&body))
    };
    for (body, words) in [
        (json!({}), "bytes: is missing"),
        (json!({"bytes": "2GiB"}), "give an integer, at least 0; for example"),
        (json!({"bytes": -1}), "bytes: "),
        (json!({"bytes": 1.5}), "bytes: "),
        (json!([]), "is an array of 0; give an object"),
    ] {
        let refused = put(body.clone()).await.unwrap_err();
        assert_eq!(refused.code(), "bad_request", "{body}: {refused}");
        assert!(refused.to_string().contains(words), "{body}: {refused}");
    }
    assert_eq!(one.http().get("/api/quota").await.unwrap(), before);
}
