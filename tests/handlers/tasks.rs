//! Tasks on running nodes: creation, concurrent claims, updates, cancellation and expiry.

use std::time::Duration;

use nexus_tests::api::{call, codex, instance, refused};
use nexus_tests::call::{CallError, Caller};
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, every_role, three_voters};

fn ids(list: &Value) -> Vec<String> {
    list["tasks"].as_array().unwrap().iter().map(|task| text(&task["id"])).collect()
}

/// Returns a task without its id, times and authors.
fn strip_times(task: &Value) -> Value {
    let mut task = task.clone();
    for field in ["id", "created_at", "updated_at", "created_by", "updated_by"] {
        task.as_object_mut().unwrap().remove(field);
    }
    task
}

#[tokio::test(flavor = "multi_thread")]
async fn every_tool_of_tasks_works_from_every_role() {
    let nodes = every_role(["one", "two", "three", "four"]).await;
    let mut scenarios = Vec::new();
    for node in &nodes {
        scenarios.push(scenario(node, &nodes).await);
    }
    let first = &scenarios[0];
    assert!(scenarios.iter().all(|scenario| scenario == first), "{scenarios:#?}");
    let lists: Vec<Value> = {
        let mut lists = Vec::new();
        for node in &nodes {
            lists.push(call(node, &instance("reader"), "list_tasks", json!({})).await);
        }
        lists
    };
    assert!(lists.iter().all(|list| *list == lists[0]), "{lists:#?}");
    assert_eq!(lists[0]["count"], 8, "{}", lists[0]);
}

/// Takes two tasks through their whole life cycle on one node, and returns the results.
async fn scenario(node: &Node, all: &[Node]) -> Vec<Value> {
    let by = instance(&format!("worker-{}", node.name()));
    let metadata = json!({"goal": "ü", "deep": [1, {"a": null}]});
    let args = json!({"metadata": metadata, "ttl": 86_400_000});
    let made = call(node, &by, "create_task", args).await;
    let id = text(&made["task_id"]);
    assert_eq!(made["status"], "pending");
    assert_eq!(made["message"], format!("Created task {id}."));
    let task = &made["task"];
    assert_eq!((&task["id"], &task["progress"]), (&json!(id), &json!(0.0)));
    assert_eq!((&task["created_by"], &task["updated_by"]), (&json!(by.id()), &json!(by.id())));
    assert_eq!((&task["updated_by_name"], &task["ttl"]), (&Value::Null, &json!(86_400_000)));
    assert_eq!((&task["metadata"], &task["created_at"]), (&metadata, &task["updated_at"]));
    let mut seen = vec![strip_times(task)];

    let claim = json!({
        "taskId": id, "status": "running", "expected_status": "pending",
        "expected_updated_at": task["updated_at"],
    });
    let claimed = call(node, &by, "update_task", claim.clone()).await;
    assert_eq!((&claimed["status"], &claimed["metadata"]), (&json!("running"), &metadata));
    assert!(text(&claimed["updated_at"]) > text(&task["updated_at"]), "{claimed}");
    let (code, said) = refused(node, &by, "update_task", claim).await;
    let state = format!("expected_status: task {id}: is running, set by {}, updated_at ", by.id());
    let expected = format!("{state}{}; read it again", text(&claimed["updated_at"]));
    assert!(code == "conflict" && said.starts_with(&expected), "{said}, and not {expected}");

    let done = json!({
        "taskId": id, "status": "completed", "progress": 1, "result_uri": "http://x/ü",
        "error_message": "", "metadata": {"only": "this"}, "expected_status": "running",
    });
    let done = call(node, &by, "update_task", done).await;
    assert_eq!((&done["progress"], &done["metadata"]), (&json!(1.0), &json!({"only": "this"})));
    seen.extend([strip_times(&claimed), strip_times(&done)]);
    for other in all {
        let there = call(other, &Caller::Anonymous, "get_task", json!({"taskId": id})).await;
        assert_eq!(there, done, "on {}", other.name());
    }
    let (code, said) = refused(node, &by, "cancel_task", json!({"taskId": id})).await;
    assert!(code == "conflict" && said.contains("is completed"), "{said}");
    // Any status is accepted, so a finished task can be reopened.
    let again = json!({"taskId": id, "status": "pending"});
    seen.push(strip_times(&call(node, &by, "update_task", again).await));

    let other = text(&call(node, &by, "create_task", json!({})).await["task_id"]);
    let cancel = json!({"taskId": other, "expected_status": "pending"});
    seen.push(strip_times(&call(node, &by, "cancel_task", cancel).await));
    assert_eq!(seen.last().unwrap()["status"], "cancelled");
    seen
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_claims_have_one_winner_named_in_conflicts() {
    const ROUNDS: usize = 50;
    let nodes = every_role(["one", "two", "three", "four"]).await;
    let workers = ["a", "b", "c", "d"].map(codex);
    let mut names = Vec::new();
    for (node, worker) in nodes.iter().zip(&workers) {
        let named = json!({"name": format!("worker-{}", node.name())});
        names.push(text(&call(node, worker, "set_profile", named).await["profile"]["name"]));
    }
    let mut won = [0_usize; 4];
    for round in 0..ROUNDS {
        let maker = round % nodes.len();
        let made = call(&nodes[maker], &workers[maker], "create_task", json!({})).await;
        let args = json!({
            "taskId": made["task_id"], "status": "running", "expected_status": "pending",
        });
        let claim =
            |at: usize| nodes[at].http().call_as(&workers[at], "update_task", args.clone(), None);
        let (a, b, c, d) = tokio::join!(claim(0), claim(1), claim(2), claim(3));
        let claims = [a, b, c, d];
        let winners: Vec<usize> = (0..4).filter(|at| claims[*at].is_ok()).collect();
        let [winner] = winners.as_slice() else { panic!("round {round}: {claims:?}") };
        won[*winner] += 1;
        let task = claims[*winner].as_ref().unwrap();
        let id = workers[*winner].id();
        let name = &names[*winner];
        assert_eq!((&task["updated_by"], &task["updated_by_name"]), (&json!(id), &json!(name)));
        let told = format!(
            "expected_status: task {}: is running, set by {name} ({id}), updated_at {}; read it \
             again before you continue",
            text(&made["task_id"]),
            text(&task["updated_at"])
        );
        for (at, claim) in claims.iter().enumerate().filter(|(at, _)| at != winner) {
            let Err(CallError::Refused { status: 409, body }) = claim else {
                panic!("round {round} on {}: {claim:?}", nodes[at].name());
            };
            assert_eq!((&body["code"], &body["error"]), (&json!("conflict"), &json!(told)));
        }
    }
    eprintln!("{ROUNDS} claims won by {won:?}");
    let args = json!({"status": "running", "limit": 500});
    let list = call(&nodes[3], &instance("reader"), "list_tasks", args).await;
    assert_eq!(list["count"], ROUNDS, "{list}");
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_are_paginated_and_limited_in_bytes() {
    let node = Node::bootstrap("sole").await;
    let by = instance("worker");
    for number in 1..=7 {
        call(&node, &by, "create_task", json!({})).await;
        if number % 2 == 0 {
            let done = json!({"taskId": number.to_string(), "status": "completed"});
            call(&node, &by, "update_task", done).await;
        }
    }
    let list = async |args: Value| call(&node, &Caller::Anonymous, "list_tasks", args).await;
    let all = list(json!({})).await;
    assert_eq!(ids(&all), ["7", "6", "5", "4", "3", "2", "1"]);
    assert_eq!((&all["count"], all.get("more")), (&json!(7), None));
    let first = list(json!({"limit": 3})).await;
    assert_eq!(
        (ids(&first), &first["more"]),
        (vec!["7".into(), "6".into(), "5".into()], &json!(true))
    );
    let next = list(json!({"limit": 3, "before": "5"})).await;
    assert_eq!((ids(&next).join(" "), &next["more"]), ("4 3 2".to_owned(), &json!(true)));
    let last = list(json!({"limit": 3, "before": "2"})).await;
    assert_eq!((ids(&last).join(" "), last.get("more")), ("1".to_owned(), None));
    assert_eq!(ids(&list(json!({"status": "completed"})).await), ["6", "4", "2"]);
    let some = list(json!({"status": "pending", "before": "5", "limit": 1})).await;
    assert_eq!((ids(&some).join(" "), &some["more"]), ("3".to_owned(), &json!(true)));
    assert_eq!(ids(&list(json!({"status": "failed"})).await), [""; 0]);

    // 80 tasks of 15 KiB exceed one response, so the list has two pages.
    let metadata = json!({"text": "x".repeat(15 * 1024)});
    for _ in 0..80 {
        call(&node, &by, "create_task", json!({"metadata": metadata})).await;
    }
    let mut seen = 0;
    let mut answers = 0;
    let mut before = None;
    loop {
        let mut args = json!({"status": "pending", "limit": 500});
        if let Some(before) = before {
            args["before"] = before;
        }
        let page = list(args).await;
        assert!(page.to_string().len() < 1024 * 1024 + 64 * 1024, "{}", page.to_string().len());
        seen += ids(&page).len();
        answers += 1;
        before = ids(&page).last().map(|id| json!(id));
        if page.get("more").is_none() {
            break;
        }
    }
    assert_eq!((seen, answers), (84, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn task_fails_when_its_ttl_expires() {
    let node = Node::bootstrap("sole").await;
    let by = instance("worker");
    let made = call(&node, &by, "create_task", json!({"ttl": 1})).await;
    let long = call(&node, &by, "create_task", json!({"ttl": 31_622_400_000_u64})).await;
    let get = json!({"taskId": made["task_id"]});
    let failed = wait::until("a task that failed", TIMEOUT, async || {
        let task = call(&node, &by, "get_task", get.clone()).await;
        if task["status"] == "failed" { Ok(task) } else { Err(task) }
    })
    .await;
    assert_eq!(failed["error_message"], "TTL expired");
    assert_eq!((&failed["updated_by"], &failed["ttl"]), (&json!("n2n-nexus"), &json!(1)));
    let claim = json!({"taskId": made["task_id"], "progress": 1, "expected_status": "running"});
    let (_, said) = refused(&node, &by, "update_task", claim).await;
    assert!(said.contains("is failed, set by nexus, updated_at "), "{said}");
    let get = json!({"taskId": long["task_id"]});
    assert_eq!(call(&node, &by, "get_task", get).await["status"], "pending");
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicate_target_is_reported_and_retry_is_idempotent() {
    let node = Node::bootstrap("sole").await;
    let by = instance("worker");
    let args = json!({"metadata": {"target": "issue 7"}});
    let one = node.http().call_as(&by, "create_task", args.clone(), Some("r-1")).await.unwrap();
    let again = node.http().call_as(&by, "create_task", args.clone(), Some("r-1")).await.unwrap();
    assert_eq!(one, again);
    let other = node.http().call_as(&by, "create_task", json!({}), Some("r-1")).await;
    assert_eq!(other.unwrap_err().code(), "conflict");
    let two = call(&node, &by, "create_task", args.clone()).await;
    assert_eq!(
        two["message"],
        "Created task 2. Task 1 has the same target and is not finished: check \
         whether it is the same work."
    );
    for id in ["1", "2"] {
        call(&node, &by, "update_task", json!({"taskId": id, "status": "completed"})).await;
    }
    let three = call(&node, &by, "create_task", args).await;
    assert_eq!(three["message"], "Created task 3.");

    // Retrying a claim with its request id returns the original result.
    let claim = json!({"taskId": "3", "status": "running", "expected_status": "pending"});
    let won = node.http().call_as(&by, "update_task", claim.clone(), Some("r-2")).await.unwrap();
    let same = node.http().call_as(&by, "update_task", claim.clone(), Some("r-2")).await.unwrap();
    assert_eq!(won, same);
    assert_eq!(refused(&node, &by, "update_task", claim).await.0, "conflict");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_quorum_tasks_are_stale_and_read_only() {
    let [one, two, three] = three_voters(["one", "two", "three"]).await;
    let by = instance("worker");
    call(&one, &by, "create_task", json!({})).await;
    two.disconnect();
    three.disconnect();
    let list = wait::until("a stale list", TIMEOUT, async || {
        let list = call(&one, &by, "list_tasks", json!({})).await;
        if list.get("stale").is_some() { Ok(list) } else { Err(list) }
    })
    .await;
    assert_eq!((ids(&list).join(" "), &list["stale"]), ("1".to_owned(), &json!(true)));
    assert!(text(&list["asOf"]).starts_with("20"), "{list}");
    let task = call(&one, &by, "get_task", json!({"taskId": "1"})).await;
    assert_eq!((&task["id"], &task["stale"]), (&json!("1"), &json!(true)));
    // An unknown task may exist on the other nodes, so the error is `no_quorum`.
    let (code, said) = refused(&one, &by, "get_task", json!({"taskId": "2"})).await;
    assert_eq!(code, "no_quorum");
    assert!(said.starts_with("taskId: task 2 is not known on this machine (as of 20"), "{said}");
    let limit = Duration::from_secs(15);
    let claim = json!({"taskId": "1", "status": "running", "expected_status": "pending"});
    let refusal = tokio::time::timeout(limit, refused(&one, &by, "update_task", claim)).await;
    let (code, said) = refusal.unwrap();
    assert!(["no_quorum", "unknown_outcome"].contains(&code.as_str()), "{code}: {said}");
    assert!(said.contains("two") && said.contains("three"), "{said}");
}
