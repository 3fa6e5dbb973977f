//! Workers that join with a reusable invite, expire while they are away, and come back.

use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

/// Creates a node that asks for the name `worker`, and has these variables.
fn worker(variables: &[(&str, &str)]) -> Node {
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    let variables = variables.iter().map(owned).collect();
    Node::with("worker", Setup { variables, ..Setup::default() })
}

/// Waits until exactly these temporary members exist, in the order of joining, and all are online.
async fn wait_for_workers(desk: &Node, names: &[&str]) {
    let describe = |it: &Value| json!([it["name"], it["role"], it["state"], it["temporary"]]);
    let expected: Vec<Value> =
        names.iter().map(|name| json!([name, "learner", "up", true])).collect();
    // A new leader waits a minute for a member that it has never heard.
    wait::until(&format!("the workers {names:?}"), TIMEOUT * 2, async || {
        let status = desk.status().await;
        let others = status["members"].as_array().unwrap().iter().skip(1);
        let found: Vec<Value> = others.map(describe).collect();
        if found == expected { Ok(()) } else { Err(format!("{status:#}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_join_with_one_code_expire_and_rejoin() {
    let desk = Node::bootstrap("desk").await;
    let limits = ["--reusable", "--for", "1d", "--uses", "5", "--remove-after", "1s"];
    let invite = desk.invite(&limits).await;
    let code = text(&invite["code"]);
    let seeds = text(&invite["addresses"][0]);
    let by_variable = [("NEXUS_JOIN", code.as_str()), ("NEXUS_SEEDS", seeds.as_str())];

    let mut first = worker(&by_variable);
    first.start(&[]).await;
    let mut second = worker(&[("NEXUS_SEEDS", seeds.as_str())]);
    let file = second.data().with_file_name("code");
    second.launch(&["--join-file", file.to_str().unwrap()]);
    wait::until("the wait for the file", TIMEOUT, async || {
        let log = second.log();
        if log.contains("is in no cluster") { Ok(()) } else { Err(log) }
    })
    .await;
    std::fs::write(&file, &code).unwrap();
    second.ready().await;
    wait_for_workers(&desk, &["worker", "worker-2"]).await;
    assert_eq!(desk.status().await["signers"], json!(["desk"]));
    let refused = first.nexus(&["invite", "--voter"]).await;
    assert!(refused.stderr.contains("cannot invite others"), "{refused}");
    let refused = first.nexus(&["token", "create", "box"]).await;
    assert!(refused.stderr.contains("cannot create agent tokens"), "{refused}");
    let http = first.http();
    let request = http.client().delete(format!("{}/api/members/desk?force=true", http.url()));
    let refused = http.send(request.bearer_auth(http.token())).await.unwrap_err();
    assert!(refused.to_string().contains("temporary, so it cannot remove another"), "{refused}");

    drop(first.nexus(&["chat", "--as", "ann", "from the first life"]).await.success());
    first.freeze();
    wait_for_workers(&desk, &["worker-2"]).await;
    first.thaw();
    let stopped = first.wait_for_failure().await;
    assert_eq!(stopped.code(), 1, "{stopped}");
    assert!(stopped.stderr.contains("temporary machine was removed"), "{stopped}");

    first.start(&[]).await;
    assert!(first.log().contains("data is kept in"), "{}", first.log());
    wait_for_workers(&desk, &["worker-2", "worker"]).await;
    wait::until("the earlier message", TIMEOUT, async || {
        let chat = first.nexus(&["chat", "--as", "bob"]).await;
        if chat.stdout.contains("from the first life") { Ok(()) } else { Err(chat) }
    })
    .await;

    drop(desk.nexus(&["invite", "revoke", &text(&invite["id"])]).await.success());
    let mut late = worker(&by_variable);
    late.launch(&[]);
    let refused = late.wait_for_failure().await;
    assert!(refused.stderr.contains("was revoked"), "{refused}");
    let listed = desk.nexus(&["invite", "list", "--json"]).await.success().json();
    let listed = &listed["invites"][0];
    assert_eq!(listed["state"], "withdrawn");
    assert_eq!(listed["joined"], "worker-2, worker");
    assert_eq!(listed["reusable"], json!({"uses": 3, "usesMax": 5, "removeAfterSeconds": 1}));
}
