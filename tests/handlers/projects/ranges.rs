//! Downloads of a part of a file.

use nexus_contract::browsers::PATH_BROWSERS;
use nexus_tests::api::projects::{bytes, create_project, fetch, manifest, put, request};
use nexus_tests::process::text;
use nexus_tests::web::Session;
use reqwest::Method;
use serde_json::json;

use crate::node::Node;

#[tokio::test(flavor = "multi_thread")]
async fn a_download_can_be_resumed() {
    let node = Node::bootstrap("desk").await;
    create_project(&node, &manifest("web_shop")).await;
    let file = bytes(600_000, 1);
    put(&node, ("web_shop", "a"), file.clone(), None).await.unwrap();
    let (headers, _) = fetch(&node, "web_shop", "a").await;
    assert_eq!(headers["accept-ranges"], "bytes");
    let tag = headers["etag"].to_str().unwrap();
    let get = async |range: &str, tag: &str| {
        let get = request(&node, Method::GET, "web_shop", "a").header("range", range);
        get.header("if-range", tag).send().await.unwrap()
    };
    for (range, first, last) in [
        ("bytes=0-0", 0, 0),
        ("bytes=65530-400000", 65_530, 400_000),
        ("Bytes=599990-", 599_990, 599_999),
        ("bytes=-5", 599_995, 599_999),
        ("bytes=1-99999999999999999999999", 1, 599_999),
    ] {
        let answer = get(range, tag).await;
        assert_eq!(answer.status(), 206, "{range}");
        assert_eq!(answer.headers()["content-range"], format!("bytes {first}-{last}/600000"));
        assert!(answer.bytes().await.unwrap() == file[first..=last], "{range}");
    }
    for range in ["bytes=600000-", "bytes=-0"] {
        let answer = get(range, tag).await;
        assert_eq!(answer.status(), 416, "{range}");
        assert_eq!(answer.headers()["content-range"], "bytes */600000");
    }
    for (range, tag) in [("bytes=0-1", "\"old\""), ("bytes=0-1,5-6", tag), ("bytes=5-1", tag)] {
        let answer = get(range, tag).await;
        assert!(answer.status() == 200 && answer.bytes().await.unwrap() == file, "{range}");
    }

    let opened = node.http().post(PATH_BROWSERS, &json!({"person": "person:anna"})).await;
    let link = text(&opened.unwrap()["url"]);
    let download = Session::sign_in(&link).await.request(Method::GET, "/projects/web_shop/files/a");
    let answer = download.header("range", "bytes=2-3").send().await.unwrap();
    assert!(answer.status() == 206 && answer.bytes().await.unwrap() == file[2..=3]);
}
