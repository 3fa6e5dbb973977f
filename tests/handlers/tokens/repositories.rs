//! The limits of a token's access to a repository.

use nexus_tests::agent::git;
use nexus_tests::api::tokens::{self, TokenClient, assert_refused, url_of};
use nexus_tests::api::{call, codex, refused};
use nexus_tests::process::text;
use serde_json::json;

use crate::task_code::{Shop, add, claim};

/// A git pack without objects.
const EMPTY_PACK: &[u8] = b"PACK\0\0\0\x02\0\0\0\0\
    \x02\x9d\x08\x82\x3b\xd8\xa8\xea\xb5\x10\xad\x6a\xc7\x5c\x82\x3c\xfd\x3e\xd3\x1e";

#[tokio::test(flavor = "multi_thread")]
async fn token_needs_the_repository_and_reaches_only_its_own_task() {
    let shop = Shop::new().await;
    let agent = codex("a");
    let node = &shop.node;
    let head = git(&shop.clone, &["rev-parse", "HEAD"]).await;
    add(node, json!({"project": "shop"})).await;
    claim(node).await;
    let other = shop.push("cart.txt", "the work of task 1").await;
    add(node, json!({"project": "shop"})).await;
    let second = json!({"action": "claim", "taskId": "2"});

    let plain = TokenClient::connect(node.data(), &tokens::create(node, "plain").await).await;
    let (_, why) = refused(&plain, &agent, "board", second.clone()).await;
    assert!(why.contains("--repo NAME") && !why.contains("shop"), "{why}");
    let create = async |repo: &str| {
        node.http().post("/api/tokens", &json!({"name": "box", "repos": [repo]})).await
    };
    assert_refused(create("shpo").await, "not_found", "shpo");
    let secret = url_of(&create("shop").await.unwrap()).token;
    let client = TokenClient::connect(node.data(), &secret).await;
    let claimed = call(&client, &agent, "board", second).await;
    assert!(text(&claimed["message"]).contains("nexus-client clone 2"), "{claimed}");

    let http = client.http();
    assert_eq!(http.get("/api/task-code/2").await.unwrap()["head"], head.trim());
    let fetch = json!({"commits": [other], "haves": []});
    let push = async |task: u64, pack: &'static [u8]| {
        let url = format!("{}/api/task-code/{task}/push/{other}", http.url());
        http.send(http.client().post(url).bearer_auth(&secret).body(pack)).await
    };
    for (outcome, words) in [
        (plain.http().get("/api/task-code/2").await, "has no access"),
        (http.get("/api/task-code/9").await, "not exist"),
        (http.post("/api/task-code/1/fetch", &fetch).await, "claim it first"),
        (http.post("/api/task-code/2/fetch", &fetch).await, "not on the task's branches"),
        (push(1, EMPTY_PACK).await, "claim it first"),
        (push(2, EMPTY_PACK).await, "neither in the push"),
        (push(2, b"no pack".as_slice()).await, "index-pack"),
    ] {
        let error = outcome.unwrap_err().to_string();
        assert!(error.contains(words), "{words}: {error}");
    }
    let submit = json!({"action": "hand_in", "taskId": "2", "diff": "+cart\n"});
    let (_, why) = refused(&client, &agent, "board", submit).await;
    assert!(why.contains("nexus-client push 2"), "{why}");
}
