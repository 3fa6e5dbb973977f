//! Rate limits on HTTP calls: the status 429, and the time to wait.

use nexus_tests::call::Caller;
use nexus_tests::process::TIMEOUT;
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::Node;

/// More calls than any of these tests may make before it is refused.
const CALLS_MAX: usize = 300;

/// Calls once; returns the status, how long to wait by the header, and the body.
async fn call(node: &Node, caller: &Caller) -> (u16, Option<String>, Value) {
    let http = node.http();
    let body = caller.body("list_events", &json!({}), None);
    let request = http.client().post(format!("{}/api/tools/call", http.url()));
    let response = request.bearer_auth(http.token()).json(&body).send().await.unwrap();
    let wait = response.headers().get("retry-after");
    let wait = wait.map(|value| value.to_str().unwrap().to_owned());
    (response.status().as_u16(), wait, response.json().await.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn rate_limit_is_per_caller_and_sets_retry_after() {
    let node = Node::with_settings("limited", &json!({"rateLimit": 1, "rateBurst": 3})).await;
    let callers = [
        Caller::Instance("a".to_owned()),
        Caller::Codex("a".to_owned()),
        Caller::Instance("b".to_owned()),
        Caller::Anonymous,
    ];
    for caller in &callers {
        // The bucket of each is full, whatever the others did.
        for _ in 0..3 {
            assert_eq!(call(&node, caller).await.0, 200, "{caller:?}");
        }
        let mut calls = 3;
        let (wait, body) = loop {
            let (status, wait, body) = call(&node, caller).await;
            calls += 1;
            if status == 429 {
                break (wait, body);
            }
            assert!(calls < CALLS_MAX, "{caller:?} was never refused: {body}");
        };
        assert_eq!(wait.as_deref(), Some("1"), "{body}");
        assert_eq!((&body["code"], &body["retryAfter"]), (&json!("rate_limited"), &json!(1)));
        assert_eq!(body["error"], "Rate limit exceeded: retry after 1s");
    }
    // The bucket refills.
    let caller = &callers[0];
    wait::until("the next call", TIMEOUT, async || {
        let (status, _, body) = call(&node, caller).await;
        if status == 200 { Ok(()) } else { Err(body.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rate_limit_of_zero_is_unlimited() {
    let node = Node::with_settings("limited", &json!({"rateLimit": 0, "rateBurst": 1})).await;
    for _ in 0..CALLS_MAX {
        assert_eq!(call(&node, &Caller::Anonymous).await.0, 200);
    }
}
