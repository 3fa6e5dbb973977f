//! Uploads through different nodes: at the same time, or with a client that disconnects.

use std::time::Duration;

use nexus_tests::api::projects::{bytes, call, create_project, fetch, get, manifest, put, request};
use nexus_tests::process::TIMEOUT;
use nexus_tests::wait;
use reqwest::Method;
use serde_json::json;

use crate::node::{Node, three_voters};

#[tokio::test(flavor = "multi_thread")]
async fn upload_with_one_request_id_is_stored_once() {
    let [one, two, three] = three_voters(["one", "two", "three"]).await;
    create_project(&one, &manifest("web_shop")).await;
    let file = bytes(500_000, 8);
    let other = bytes(500_000, 9);
    let send = async |node: &Node, name: &str, file: &[u8]| {
        let name = format!("{name}?instanceId=sender&requestId=r-1");
        let request = request(node, Method::PUT, "web_shop", &name);
        node.http().send(request.body(file.to_vec())).await
    };
    // The same upload through two nodes at once is stored once.
    let (first, second) = tokio::join!(send(&one, "a", &file), send(&two, "a", &file));
    let first = first.unwrap();
    let second = second.unwrap();
    assert_eq!(first, second);
    get(&three, "web_shop").await;
    put(&three, ("web_shop", "a"), other.clone(), None).await.unwrap();
    for node in [&one, &two, &three] {
        assert_eq!(send(node, "a", &file).await.unwrap(), first);
    }
    assert!(fetch(&two, "web_shop", "a").await.1 == other);
    for (name, file) in [("a", &other), ("b", &file)] {
        let failed = send(&three, name, file).await.unwrap_err();
        assert_eq!(failed.code(), "conflict", "{failed}");
    }
    let events = call(&one, "list_events", json!({"action": "project.asset"})).await;
    assert_eq!(events["count"], 2, "{events:#}");
}

#[tokio::test(flavor = "multi_thread")]
async fn uploads_beyond_the_concurrency_limit_wait() {
    let [one, two, three] = three_voters(["one", "two", "three"]).await;
    create_project(&one, &manifest("web_shop")).await;
    let nodes = [&one, &two, &three, &two, &three];
    let names = ["a", "b", "c", "d", "e"];
    let file = bytes(2_000_000, 4);
    let send = |at: usize| put(nodes[at], ("web_shop", names[at]), file.clone(), None);
    let (a, b, c, d, e) = tokio::join!(send(0), send(1), send(2), send(3), send(4));
    for stored in [a, b, c, d, e] {
        assert_eq!(stored.unwrap()["size"], 2_000_000);
    }
    for name in names {
        assert!(fetch(&one, "web_shop", name).await.1 == file, "{name}");
    }
}

/// Waits until open uploads have reserved this many bytes of the quota.
async fn wait_for_reserved(node: &Node, reserved: usize) {
    wait::until(&format!("{reserved} reserved bytes"), TIMEOUT, async || {
        let quota = node.http().get("/api/quota").await.unwrap();
        if quota["coming"] == reserved { Ok(()) } else { Err(quota) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn disconnect_before_the_first_reply_frees_the_quota() {
    let [one, two, _three] = three_voters(["one", "two", "three"]).await;
    create_project(&one, &manifest("web_shop")).await;
    let file = bytes(4_000_000, 8);
    // The leader reserves the quota well before the uploading node hears of it.
    two.delay_incoming(Duration::from_millis(250));
    tokio::select! {
        stored = put(&two, ("web_shop", "a"), file.clone(), None) => panic!("{stored:?}"),
        () = wait_for_reserved(&one, file.len()) => {}
    }
    wait_for_reserved(&one, 0).await;
}
