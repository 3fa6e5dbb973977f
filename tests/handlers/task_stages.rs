//! The stages and board actions of tasks without acceptance criteria.

use nexus_tests::api::bus::person_call;
use nexus_tests::api::{call, codex, refused};
use nexus_tests::call::{CallError, Caller};
use nexus_tests::process::text;
use serde_json::{Value, json};

use crate::node::Node;

fn action(action: &str, task: &str) -> Value {
    json!({"action": action, "taskId": task})
}

async fn named_agent(node: &Node, name: &str) -> Caller {
    let agent = codex(name);
    call(node, &agent, "set_profile", json!({"name": name})).await;
    agent
}

#[track_caller]
fn assert_has(whole: &str, part: &str) {
    assert!(whole.contains(part), "{part:?} is not in {whole}");
}

#[tokio::test(flavor = "multi_thread")]
async fn board_moves_a_task_without_criteria_through_its_stages() {
    let node = Node::bootstrap("desk").await;
    let one = named_agent(&node, "one").await;
    let created = call(&node, &one, "create_task", json!({"title": "Buy a domain"})).await;
    let actions = json!(["claim", "hand_in", "assign", "depend", "cancel", "start"]);
    assert_eq!(created["task"]["actions"], actions);
    for (name, stage, status) in [
        ("claim", "in_progress", "running"),
        ("renew", "in_progress", "running"),
        ("release", "ready", "pending"),
        ("hand_in", "done", "completed"),
        ("accept", "done", "completed"),
        ("reopen", "ready", "pending"),
        ("cancel", "cancelled", "cancelled"),
        ("reopen", "ready", "pending"),
    ] {
        let task = call(&node, &one, "board", action(name, "1")).await["task"].take();
        assert_eq!((&task["stage"], &task["status"]), (&json!(stage), &json!(status)), "{name}");
        assert_eq!(call(&node, &one, "get_task", json!({"taskId": "1"})).await, task, "{name}");
    }
    call(&node, &one, "update_task", json!({"taskId": "1", "status": "failed"})).await;
    let failed = call(&node, &one, "board", action("show", "1")).await["task"].take();
    assert_eq!((&failed["stage"], &failed["actions"]), (&json!("failed"), &json!(["reopen"])));
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_explain_what_a_task_without_criteria_allows() {
    let node = Node::bootstrap("desk").await;
    let one = named_agent(&node, "one").await;
    let before =
        call(&node, &one, "create_task", json!({"title": "Buy a domain"})).await["task"].take();
    let long = json!({"action": "hand_in", "taskId": "1", "output": "x".repeat(2_049)});
    for (args, reason) in [
        (action("release", "1"), "this needs a task that is in progress"),
        (action("reopen", "1"), "task 1 is ready"),
        (action("accept", "1"), "it needs no review"),
        (action("confirm", "1"), "start it instead"),
        (long, "stores at most 2048"),
    ] {
        assert_has(&refused(&node, &one, "board", args).await.1, reason);
    }
    let dependent = json!({"title": "Use it", "criteria": ["it resolves"], "depends_on": ["1"]});
    assert_eq!(call(&node, &one, "create_task", dependent).await["task"]["stage"], "waiting");
    assert_eq!(call(&node, &one, "get_task", json!({"taskId": "1"})).await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_claims_of_a_task_without_criteria_have_one_winner() {
    let node = Node::bootstrap("desk").await;
    let one = named_agent(&node, "one").await;
    let two = named_agent(&node, "two").await;
    let three = named_agent(&node, "three").await;
    for _ in 0..10 {
        let id = text(&call(&node, &one, "create_task", json!({})).await["task_id"]);
        let [first, second, third] = [&one, &two, &three]
            .map(|by| Box::pin(node.http().call_as(by, "board", action("claim", &id), None)));
        let (first, second, third) = tokio::join!(first, second, third);
        let claims = [first, second, third];
        let won: Vec<_> = claims.iter().flatten().collect();
        let [winner] = won.as_slice() else { panic!("{claims:?}") };
        let name = text(&winner["task"]["updated_by_name"]);
        for refusal in claims.iter().filter_map(|claim| claim.as_ref().err()) {
            let CallError::Refused { body, .. } = refusal else { panic!("{refusal}") };
            assert_has(&text(&body["error"]), &format!("is in progress, last changed by {name};"));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retried_action_on_a_task_without_criteria_has_one_effect() {
    let node = Node::bootstrap("desk").await;
    let by = named_agent(&node, "one").await;
    call(&node, &by, "create_task", json!({})).await;
    for name in ["claim", "hand_in", "reopen"] {
        let send = || node.http().call_as(&by, "board", action(name, "1"), Some(name));
        let first = send().await.unwrap();
        assert_eq!(send().await.unwrap(), first, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_without_criteria_do_not_push_others_off_the_list() {
    let node = Node::bootstrap("desk").await;
    let one = named_agent(&node, "one").await;
    for _ in 0..51 {
        call(&node, &one, "create_task", json!({})).await;
    }
    call(&node, &one, "create_task", json!({"title": "Add a cart", "criteria": ["it works"]}))
        .await;
    let list = call(&node, &one, "board", json!({"action": "list"})).await;
    let ids: Vec<_> = list["tasks"].as_array().unwrap().iter().map(|it| text(&it["id"])).collect();
    assert_eq!(ids, (2..=52).map(|id: u32| id.to_string()).collect::<Vec<_>>());
    assert_eq!(list["more_in"], json!(["ready"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn dependencies_of_a_new_task_are_not_recorded_as_a_change() {
    let node = Node::bootstrap("desk").await;
    for title in ["Buy a domain", "Buy a server"] {
        person_call(&node, "create_task", json!({"title": title})).await;
    }
    let dependent = json!({"title": "Use it", "criteria": ["it resolves"], "depends_on": ["1"]});
    person_call(&node, "create_task", dependent).await;
    let events = person_call(&node, "list_events", json!({})).await.to_string();
    assert!(!events.contains("task.depend"), "{events}");

    let depend = json!({"action": "depend", "taskId": "2", "depends_on": ["1"]});
    person_call(&node, "board", depend).await;
    assert_has(&person_call(&node, "list_events", json!({})).await.to_string(), "task.depend");
}

#[tokio::test(flavor = "multi_thread")]
async fn history_of_a_to_do_keeps_every_accepted_text() {
    let node = Node::bootstrap("desk").await;
    person_call(&node, "create_task", json!({"title": "old title", "text": "first text"})).await;
    let steps = [
        ("claim", "my claim"),
        ("release", "my release"),
        ("hand_in", "first result"),
        ("reopen", "first reopening"),
        ("hand_in", "second result"),
        ("reopen", "second reopening"),
        ("cancel", "my cancellation"),
        ("reopen", "third reopening"),
    ];
    for (name, words) in steps {
        person_call(&node, "board", json!({"action": name, "taskId": "1", "text": words})).await;
    }
    let late = json!({"action": "release", "taskId": "1", "text": "refused words"});
    refused(&node, &codex("one"), "board", late).await;
    let update = json!({"taskId": "1", "title": "new title", "text": "second text"});
    person_call(&node, "update_task", update).await;
    // The start clears the result. The task has criteria from then on.
    person_call(&node, "board", action("start", "1")).await;
    let edit = json!({"action": "edit", "taskId": "1", "details": "third text"});
    person_call(&node, "board", edit).await;

    let task = person_call(&node, "get_task", json!({"taskId": "1", "full": true})).await;
    let history = task["history"].to_string();
    let replaced = ["old title", "first text", "second text"];
    for words in steps.map(|(_, words)| words).into_iter().chain(replaced) {
        assert_has(&history, words);
    }
    assert!(!history.contains("refused words"), "{history}");
}

#[tokio::test(flavor = "multi_thread")]
async fn stale_metadata_does_not_overwrite_that_of_another_caller() {
    let node = Node::bootstrap("desk").await;
    let one = named_agent(&node, "one").await;
    let two = named_agent(&node, "two").await;
    call(&node, &one, "create_task", json!({})).await;
    for status in ["pending", "running"] {
        let update = |by: &str| json!({"taskId": "1", "status": status, "metadata": {"by": by}});
        for reader in [&one, &two] {
            call(&node, reader, "get_task", json!({"taskId": "1"})).await;
        }
        // A caller's own updates need no new reading.
        for by in ["one", "one again"] {
            call(&node, &one, "update_task", update(by)).await;
        }
        assert_eq!(refused(&node, &two, "update_task", update("two")).await.0, "conflict");
        let task = call(&node, &two, "get_task", json!({"taskId": "1"})).await;
        assert_eq!(task["metadata"]["by"], "one again");
        call(&node, &two, "update_task", update("two")).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reopening_of_a_to_do_fails_after_a_result_that_was_not_read() {
    let node = Node::bootstrap("desk").await;
    let ann = named_agent(&node, "ann").await;
    let bob = named_agent(&node, "bob").await;
    let submit = |words: &str| json!({"action": "hand_in", "taskId": "1", "text": words});
    call(&node, &ann, "create_task", json!({})).await;
    call(&node, &ann, "board", action("show", "1")).await;
    call(&node, &ann, "board", submit("first")).await;
    call(&node, &bob, "board", action("show", "1")).await;
    for args in [action("reopen", "1"), submit("second"), action("reopen", "1"), submit("third")] {
        call(&node, &ann, "board", args).await;
    }

    assert_has(&refused(&node, &bob, "board", action("reopen", "1")).await.1, "newer submission");
    let shown = call(&node, &bob, "board", action("show", "1")).await;
    assert_eq!([&shown["task"]["stage"], &shown["task"]["result_uri"]], ["done", "third"]);
    call(&node, &bob, "board", action("reopen", "1")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn history_keeps_the_text_of_a_claim_an_assignment_and_a_dependency() {
    let node = Node::bootstrap("desk").await;
    let one = named_agent(&node, "one").await;
    person_call(&node, "create_task", json!({"title": "Use it", "criteria": ["it works"]})).await;
    person_call(&node, "create_task", json!({"title": "Buy a domain"})).await;
    let history = async |id: &str| {
        let task = person_call(&node, "get_task", json!({"taskId": id, "full": true})).await;
        task["history"].to_string()
    };
    let before = history("1").await;
    person_call(&node, "board", json!({"action": "depend", "taskId": "1"})).await;
    assert_eq!(history("1").await, before);

    for (name, id) in [("depend", "2"), ("depend", "1"), ("assign", "1"), ("claim", "1")] {
        let words = format!("my words about {name}");
        person_call(&node, "board", json!({"action": name, "taskId": id, "text": words})).await;
        assert_has(&history(id).await, &words);
    }

    let late = json!({"action": "claim", "taskId": "1", "text": "refused words"});
    refused(&node, &one, "board", late).await;
    assert!(!history("1").await.contains("refused words"));
}

#[tokio::test(flavor = "multi_thread")]
async fn reason_names_every_dependency_that_a_retry_drops() {
    let node = Node::bootstrap("desk").await;
    for title in ["Buy a domain", "Buy a server", "Buy a disk"] {
        person_call(&node, "create_task", json!({"title": title})).await;
    }
    let dependent =
        json!({"title": "Use", "criteria": ["it works"], "depends_on": ["1", "2", "3"]});
    person_call(&node, "create_task", dependent).await;
    for (id, reason) in [
        ("1", "it depends on task 1, which is cancelled"),
        ("2", "it depends on tasks 1, 2, which will not be done"),
    ] {
        person_call(&node, "board", action("cancel", id)).await;
        let task = person_call(&node, "get_task", json!({"taskId": "4"})).await;
        assert_eq!(task["board"]["trouble"], reason);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stale_metadata_of_a_running_task_is_refused_without_a_new_revision() {
    let node = Node::bootstrap("desk").await;
    let author = named_agent(&node, "one").await;
    let owner = named_agent(&node, "two").await;
    call(&node, &author, "create_task", json!({"title": "Use it", "criteria": ["it works"]})).await;
    call(&node, &owner, "board", action("claim", "1")).await;
    let read = call(&node, &author, "get_task", json!({"taskId": "1"})).await;
    let update = |by: &str| json!({"taskId": "1", "metadata": {"by": by}});
    for by in ["owner", "owner again"] {
        call(&node, &owner, "update_task", update(by)).await;
    }
    assert_has(&refused(&node, &author, "update_task", update("author")).await.1, "newer metadata");

    let task = call(&node, &author, "get_task", json!({"taskId": "1"})).await;
    assert_eq!(task["metadata"]["by"], "owner again");
    assert_eq!(task["revision"], read["revision"]);
    // Progress alone is no conflict.
    call(&node, &owner, "update_task", json!({"taskId": "1", "progress": 0.5})).await;
    call(&node, &author, "update_task", update("author")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn action_that_changes_nothing_on_a_to_do_refuses_a_text() {
    let node = Node::bootstrap("desk").await;
    let one = named_agent(&node, "one").await;
    call(&node, &one, "create_task", json!({"title": "Buy a domain"})).await;
    for (before, name) in [("claim", "renew"), ("hand_in", "accept")] {
        call(&node, &one, "board", action(before, "1")).await;
        let with_text = json!({"action": name, "taskId": "1", "text": "it costs more"});
        assert_has(&refused(&node, &one, "board", with_text).await.1, "stores no text");
        call(&node, &one, "board", action(name, "1")).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn history_keeps_replaced_metadata() {
    let node = Node::bootstrap("desk").await;
    person_call(&node, "create_task", json!({"title": "Buy", "metadata": {"shop": "first shop"}}))
        .await;
    for _ in 0..2 {
        let update = json!({"taskId": "1", "metadata": {"shop": "second shop"}});
        person_call(&node, "update_task", update).await;
    }

    let task = person_call(&node, "get_task", json!({"taskId": "1", "full": true})).await;
    let history = task["history"].to_string();
    assert_has(&history, "first shop");
    assert!(!history.contains("second shop"), "{history}");
}
