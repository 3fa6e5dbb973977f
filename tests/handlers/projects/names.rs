//! File names that are stored under the same name never overwrite each other.

use nexus_tests::api::projects::{call, create_project, fetch, manifest, put, refused, request};
use reqwest::Method;
use serde_json::json;

use crate::node::Node;

#[tokio::test(flavor = "multi_thread")]
async fn names_that_collapse_into_one_are_refused_in_either_order() {
    let node = Node::bootstrap("desk").await;
    create_project(&node, &manifest("web_shop")).await;
    let file =
        |name: &str| json!({"projectId": "web_shop", "fileName": name, "base64Content": "MQ=="});
    for (first, second) in [("x|y.csv", "x_y.csv"), ("a_b", "a:b"), ("c..d", "c_d"), ("e/f", "e?f")]
    {
        call(&node, "upload_project_asset", file(first)).await;
        assert_eq!(refused(&node, "upload_project_asset", file(second)).await.0, "conflict");
        call(&node, "upload_project_asset", file(first)).await;
    }
    let large = put(&node, ("web_shop", "x_y.csv"), vec![0; 100_000], None).await;
    assert_eq!(large.unwrap_err().code(), "conflict");
    let (headers, kept) = fetch(&node, "web_shop", "x_y.csv").await;
    assert_eq!(kept, b"1");

    // A condition shows that the caller means the stored file.
    let replace = request(&node, Method::PUT, "web_shop", "x_y.csv").body("2");
    node.http().send(replace.header("if-match", &headers["etag"])).await.unwrap();
    assert_eq!(fetch(&node, "web_shop", "x%7Cy.csv").await.1, b"2");
}
