//! Tasks that no worker can start reach the Inbox.

use nexus_tests::api::bus::person_call;
use nexus_tests::api::{call, codex};
use serde_json::json;

use crate::node::Node;
use crate::task_code::Shop;
use crate::task_pages::sign_in;

/// Returns the links of the escalations in the Inbox.
async fn escalations(node: &Node) -> Vec<String> {
    let inbox = node.http().get("/api/inbox?by=person:anna").await.unwrap();
    let items = inbox["items"].as_array().unwrap().iter().filter(|it| it["kind"] == "escalation");
    let mut links: Vec<_> = items.map(|it| it["link"].as_str().unwrap().to_owned()).collect();
    links.sort();
    links
}

#[tokio::test(flavor = "multi_thread")]
async fn task_is_in_the_inbox_until_it_can_start() {
    let shop = Shop::new().await;
    let node = &shop.node;
    for (title, project) in [("Any", None), ("Typo", Some("shpo")), ("Alone", Some("shop"))] {
        // The second task of each kind has the same settings as the first.
        for _ in 0..2 {
            let mut task = json!({"title": title, "criteria": ["it sums"]});
            if let Some(project) = project {
                task["project"] = project.into();
            }
            person_call(node, "create_task", task).await;
        }
    }
    assert_eq!(
        escalations(node).await,
        ["/tasks/1", "/tasks/3", "/tasks/4", "/tasks/5", "/tasks/6"]
    );
    let anna = sign_in(node, "anna").await;
    let inbox = anna.get("/").await.1;
    for part in ["inbox-reason", "did you mean shop?", "No machine starts agents", "/tasks/3#edit"]
    {
        assert!(inbox.contains(part), "{part}: {inbox}");
    }
    let board = anna.get("/tasks").await.1;
    let needs_you = board.split("id=\"column-").nth(1).unwrap();
    assert_eq!(needs_you.matches("Cannot start").count(), 4, "{needs_you}");
    let page = anna.get("/tasks/3").await.1;
    assert!(page.split("id=\"history\"").nth(1).unwrap().contains("@desk"), "{page}");

    person_call(node, "board", json!({"action": "edit", "taskId": "3", "project": ""})).await;
    person_call(node, "board", json!({"action": "cancel", "taskId": "5"})).await;
    assert_eq!(escalations(node).await, ["/tasks/1", "/tasks/4", "/tasks/6"]);

    let schedule = json!({"title": "Tidy", "every": "1h", "project": "shpo"});
    let message = person_call(node, "create_task", schedule).await["message"].to_string();
    assert!(message.contains("`nexus task edit 7 --project shop`"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_without_a_worker_are_one_item_until_an_agent_is_open() {
    let node = Node::bootstrap("desk").await;
    for _ in 0..3 {
        person_call(&node, "create_task", json!({"title": "A", "criteria": ["it works"]})).await;
    }
    assert_eq!(escalations(&node).await, ["/tasks/1"]);
    let inbox = sign_in(&node, "anna").await.get("/").await.1;
    assert!(inbox.contains("To start agents for tasks"), "{inbox}");
    assert_eq!(person_call(&node, "get_task", json!({"taskId": "1"})).await["situation"], "ready");

    person_call(&node, "board", json!({"action": "claim", "taskId": "1"})).await;
    assert_eq!(escalations(&node).await, ["/tasks/2"]);
    call(&node, &codex("open"), "create_task", json!({"title": "A to-do"})).await;
    assert!(escalations(&node).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn many_stuck_tasks_hide_no_confirmation() {
    let shop = Shop::new().await;
    let task = json!({"title": "A part", "criteria": ["it works"], "project": "shop"});
    let anna = sign_in(&shop.node, "anna").await;
    for (count, has_more) in [(50, false), (1, true)] {
        for _ in 0..count {
            person_call(&shop.node, "create_task", task.clone()).await;
        }
        let inbox = shop.node.http().get("/api/inbox?by=person:anna").await.unwrap();
        assert_eq!(inbox["moreTasks"] == true, has_more);
        assert_eq!(anna.get("/").await.1.contains("too many open tasks"), has_more);
    }
    call(&shop.node, &codex("author"), "create_task", task).await;
    assert_eq!(escalations(&shop.node).await.len(), 50);
    let inbox = shop.node.http().get("/api/inbox?by=person:anna").await.unwrap();
    assert!(inbox["items"].to_string().contains("confirmation-52-"), "{inbox}");
}

#[tokio::test(flavor = "multi_thread")]
async fn many_mistyped_tasks_of_an_agent_hide_no_confirmation() {
    let Shop { node, .. } = &Shop::new().await;
    for project in ["shpo"; 50].into_iter().chain(["shop"]) {
        let task = json!({"title": "A part", "criteria": ["it works"], "project": project});
        call(node, &codex("author"), "create_task", task).await;
    }
    let inbox = node.http().get("/api/inbox?by=person:anna").await.unwrap();
    assert!(inbox["items"].to_string().contains("confirmation-51-"), "{inbox}");
}

#[tokio::test(flavor = "multi_thread")]
async fn long_queue_hides_no_task_that_needs_a_person() {
    let node = Node::bootstrap("desk").await;
    let free = json!({"title": "A part", "criteria": ["it works"]});
    for _ in 0..500 {
        person_call(&node, "create_task", free.clone()).await;
    }
    let mistyped = json!({"title": "A part", "criteria": ["it works"], "project": "shpo"});
    person_call(&node, "create_task", mistyped).await;
    assert_eq!(escalations(&node).await, ["/tasks/1", "/tasks/501"]);
    let inbox = node.http().get("/api/inbox?by=person:anna").await.unwrap();
    assert_ne!(inbox["moreTasks"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn many_newer_to_dos_hide_no_assigned_one() {
    let node = Node::bootstrap("desk").await;
    for (title, assignee) in [("Buy a domain", "anna"), ("Order a desk", "max")] {
        let to_do = json!({"title": title, "metadata": {"assignee": assignee}});
        person_call(&node, "create_task", to_do).await;
    }
    for _ in 0..501 {
        person_call(&node, "create_task", json!({"title": "A note"})).await;
    }
    let inbox = node.http().get("/api/inbox?by=person:anna").await.unwrap();
    let items = inbox["items"].to_string();
    assert!(items.contains("Buy a domain") && !items.contains("Order a desk"), "{items}");
    assert_ne!(inbox["moreTasks"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn listed_tasks_have_their_own_reasons() {
    let node = Node::bootstrap("desk").await;
    let free = json!({"title": "A part", "criteria": ["it works"]});
    let mistyped = json!({"title": "A part", "criteria": ["it works"], "project": "shpo"});
    for task in [&free, &mistyped, &free, &mistyped] {
        person_call(&node, "create_task", task.clone()).await;
    }
    assert_eq!(escalations(&node).await, ["/tasks/1", "/tasks/2", "/tasks/4"]);
    let board = person_call(&node, "board", json!({"action": "list"})).await;
    let tasks = board["tasks"].as_array().unwrap();
    assert_eq!(tasks.len(), 4);
    for task in tasks {
        let alone = person_call(&node, "get_task", json!({"taskId": task["id"]})).await;
        assert!(task["board"]["waiting"].is_string(), "{task}");
        assert_eq!(task["board"]["waiting"], alone["board"]["waiting"]);
    }
}
