//! Files of projects by HTTP: sent, fetched, replaced, deleted, and what is refused.

use nexus_tests::api::projects::{
    bytes, call, create_project, fetch, get, manifest, put, refused, request, sha256,
};
use nexus_tests::call::CallError;
use reqwest::Method;
use serde_json::json;

use crate::log;
use crate::node::{Node, every_role, three_voters};

#[tokio::test(flavor = "multi_thread")]
async fn a_file_comes_back_byte_for_byte_from_every_node() {
    let nodes = every_role(["one", "two", "three", "four"]).await;
    create_project(&nodes[0], &manifest("web_shop")).await;
    let lengths = [0, 1, 65_536, 65_537, 3_000_017];
    for (at, length) in lengths.into_iter().enumerate() {
        let node = &nodes[at % nodes.len()];
        let name = format!("{length}.png");
        let file = bytes(length, 3);
        let stored = put(node, ("web_shop", &name), file.clone(), None).await.unwrap();
        let expected = json!({
            "ok": true, "projectId": "web_shop", "fileName": name, "size": length,
            "sha256": sha256(&file),
        });
        assert_eq!(stored, expected);
        for reader in &nodes {
            let (headers, back) = fetch(reader, "web_shop", &name).await;
            assert!(back == file, "{length} bytes, {} on {}", back.len(), reader.name());
            assert_eq!(headers["content-length"], length.to_string().as_str());
            assert_eq!(headers["content-type"], "image/png");
            assert_eq!(headers["etag"], format!("\"{}\"", sha256(&file)).as_str());
            assert!(headers.get("nexus-stale").is_none());
        }
    }
    let head = request(&nodes[1], Method::HEAD, "web_shop", "65537.png").send().await.unwrap();
    assert!(head.status().is_success() && head.headers()["content-length"] == "65537");
    assert!(head.bytes().await.unwrap().is_empty());
    let listed = get(&nodes[3], "web_shop").await["assets"].clone();
    assert_eq!(listed.as_array().unwrap().len(), lengths.len(), "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_follows_its_project_and_is_replaced_and_deleted() {
    let [one, two, three] = three_voters(["one", "two", "three"]).await;
    create_project(&one, &manifest("web_shop")).await;
    let old = bytes(300_000, 1);
    let new = bytes(200_000, 2);
    // Names are cleaned, and found as they were given.
    let stored = put(&two, ("web_shop", "dir%2Fa%20%C3%BC.txt"), old, None).await.unwrap();
    assert_eq!(stored["fileName"], "dir_a ü.txt");
    get(&three, "web_shop").await;
    let again = put(&three, ("web_shop", "dir%2Fa%20%C3%BC.txt"), new.clone(), None).await.unwrap();
    assert_eq!(again["fileName"], "dir_a ü.txt");
    let rename = json!({"oldId": "web_shop", "newId": "api_shop"});
    call(&one, "rename_project", rename).await;
    let (headers, back) = fetch(&two, "api_shop", "dir%2Fa%20%C3%BC.txt").await;
    assert!(back == new && headers["content-type"] == "text/plain; charset=utf-8");
    let listed = get(&one, "api_shop").await["assets"].clone();
    let size = &listed[0]["size"];
    let by = &listed[0]["updatedBy"];
    assert_eq!((size, by, listed.get(1)), (&json!(200_000), &json!("worker-three"), None));

    let delete = |name: &str| {
        let name = format!("{name}?instanceId=worker-two");
        two.http().send(request(&two, Method::DELETE, "api_shop", &name))
    };
    let done = delete("dir_a%20%C3%BC.txt").await.unwrap();
    assert_eq!(done["ok"], true, "{done}");
    assert_eq!(get(&one, "api_shop").await["assets"], json!([]));
    let failed = delete("dir_a%20%C3%BC.txt").await.unwrap_err();
    assert_eq!(failed.code(), "not_found");
    assert!(failed.to_string().contains("get_project lists a project's assets"), "{failed}");
    // Deleting a project deletes its files at once.
    put(&two, ("api_shop", "a"), new, None).await.unwrap();
    let project = json!({"projectId": "api_shop"});
    let (_, why) = refused(&one, "host_delete_project", project.clone()).await;
    assert!(why.contains("has a newer file than you have read (a)"), "{why}");
    get(&one, "api_shop").await;
    let patch = json!({"projectId": "api_shop", "patch": {"description": "Sells more"}});
    call(&two, "update_project", patch).await;
    assert_eq!(refused(&one, "host_delete_project", project.clone()).await.0, "conflict");
    get(&one, "api_shop").await;
    call(&one, "host_delete_project", project).await;
    let missing = one.http().send(request(&three, Method::GET, "api_shop", "a")).await.unwrap_err();
    assert_eq!(missing.code(), "not_found", "{missing}");
    assert!(missing.to_string().contains("projectId: project api_shop does not"), "{missing}");
}

/// One bad request: its method, project, name with query, and how it must be answered.
type Case = (Method, &'static str, &'static str, u16, &'static str, &'static str);

fn cases() -> Vec<Case> {
    let put = Method::PUT;
    let get = Method::GET;
    let delete = Method::DELETE;
    let as_me = "a?instanceId=me";
    vec![
        (put.clone(), "web_none", as_me, 404, "not_found", "projectId: project web_none does not"),
        (put.clone(), "a%23b", as_me, 400, "invalid_arguments", "projectId: contains '#'; give"),
        (put.clone(), "a%2Fb", as_me, 400, "invalid_arguments", "projectId: contains '/'; give"),
        (put.clone(), "a%5Cb", as_me, 400, "invalid_arguments", "projectId: contains '\\\\'"),
        (put.clone(), "%C3%BC", as_me, 400, "invalid_arguments", "projectId: contains 'ü'"),
        (put.clone(), "a%00", as_me, 400, "invalid_arguments", "projectId: contains '\\0'"),
        (put.clone(), "%ff", as_me, 400, "bad_request", "is not UTF-8: give them percent-encoded"),
        (
            put.clone(),
            "web_shop",
            "a%0Ab?instanceId=me",
            400,
            "invalid_arguments",
            "fileName: contains",
        ),
        (put.clone(), "web_shop", "%20?instanceId=me", 400, "invalid_arguments", "fileName: is"),
        (put.clone(), "web_shop", "a?instance=me", 400, "bad_request", "is not a parameter"),
        (
            put.clone(),
            "web_shop",
            "a?instanceId=codex:1",
            400,
            "invalid_arguments",
            "instanceId: contains a colon",
        ),
        (
            put.clone(),
            "web_shop",
            "a?instanceId=",
            400,
            "invalid_arguments",
            "instanceId: is empty",
        ),
        (
            put.clone(),
            "web_shop",
            "a?instanceId=me&requestId=",
            400,
            "invalid_arguments",
            "requestId: is empty",
        ),
        (
            put.clone(),
            "web_shop",
            "a?instanceId=me&requestId=%01",
            400,
            "invalid_arguments",
            "requestId: contains the control character",
        ),
        (put, "web_shop", "a/b?instanceId=me", 404, "not_found", "is not served here"),
        (get.clone(), "web_none", "a", 404, "not_found", "projectId: project web_none does not"),
        (
            get.clone(),
            "web_shop",
            "none",
            404,
            "not_found",
            "fileName: asset none of project web_shop",
        ),
        (get, "web_shop", "%C3%BC", 404, "not_found", "asset ü of project web_shop does not"),
        (delete.clone(), "web_shop", as_me, 404, "not_found", "fileName: asset a of project"),
        (delete.clone(), "web_none", as_me, 404, "not_found", "projectId: project web_none"),
        (delete, "web_shop", "a", 404, "not_found", "fileName: asset a of project"),
        (Method::POST, "web_shop", "a", 400, "bad_request", "Content-Type"),
        (Method::PATCH, "web_shop", "a", 405, "method_not_allowed", "does not take PATCH"),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_requests_get_clear_errors_and_change_nothing() {
    let node = Node::bootstrap("one").await;
    create_project(&node, &manifest("web_shop")).await;
    // Register both callers first, because a registration changes the digest.
    for by in ["kept?instanceId=me", "kept"] {
        let kept = request(&node, Method::PUT, "web_shop", by).body(vec![1]);
        node.http().send(kept).await.unwrap();
    }
    let before = node.content_digest().await;
    for (method, project, name, status, code, words) in cases() {
        let what = format!("{method} {project} {name}");
        let asked = request(&node, method, project, name).body("x");
        let failed = node.http().send(asked).await.unwrap_err();
        let CallError::Refused { status: given, body } = &failed else {
            panic!("{what}: {failed}")
        };
        assert_eq!((*given, failed.code()), (status, code), "{what}: {body}");
        assert!(body["error"].as_str().unwrap().contains(words), "{what}: {body}");
    }
    let url = format!("{}/api/projects/web_shop/assets/kept", node.http().url());
    let failed = node.http().send(node.http().client().get(&url)).await.unwrap_err();
    assert_eq!(failed.code(), "unauthorized", "{failed}");
    let too_long = too_long(&node).await;
    assert!(too_long.starts_with("HTTP/1.1 413 ") && too_long.contains("268435456"), "{too_long}");
    assert_eq!(node.content_digest().await, before);
    assert!(!log::text().contains("panicked"));
}

/// Announces a file that is too long, sends nothing of it, and returns the answer.
async fn too_long(node: &Node) -> String {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let address = node.http().url().strip_prefix("http://").unwrap().to_owned();
    let mut stream = tokio::net::TcpStream::connect(&address).await.unwrap();
    let head = format!(
        "PUT /api/projects/web_shop/assets/a?instanceId=me HTTP/1.1\r\nHost: {address}\r\n\
         Authorization: Bearer {}\r\nContent-Length: 268435457\r\nExpect: 100-continue\r\n\
         Connection: close\r\n\r\n",
        node.http().token()
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}
