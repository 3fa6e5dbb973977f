//! The creation of a plan, and the single confirmation of an open agent's tasks.

use nexus_tests::api::bus::person_call;
use nexus_tests::api::{call, codex, refused};
use serde_json::json;

use crate::task_code::Shop;

#[tokio::test(flavor = "multi_thread")]
async fn one_sentence_creates_a_plan_in_the_only_repository() {
    let Shop { node, .. } = &Shop::new().await;
    let goal = json!({"title": "Support coupons", "plan": true});
    let task = person_call(node, "create_task", goal).await["task"].take();
    assert_eq!(task["plan"]["phase"], "planning");
    assert_eq!(task["board"]["project"], "shop");
    for (mut args, cause) in [
        (json!({"action": "claim"}), "only a worker's agent"),
        (json!({"action": "confirm", "revision": 1}), "revision 0, not 1"),
        (json!({"action": "confirm", "subtasks": [{"title": "Part"}]}), "no proposed plan"),
    ] {
        args["taskId"] = json!("1");
        let (_, message) = refused(node, &codex("ada"), "board", args).await;
        assert!(message.contains(cause), "{message}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_of_an_open_agent_are_one_inbox_item() {
    let Shop { node, .. } = &Shop::new().await;
    for needs in [json!([]), json!(["1"]), json!([])] {
        let args = json!({"title": "Part", "start": true, "project": "shop", "depends_on": needs});
        call(node, &codex("ada"), "create_task", args).await;
    }
    let inbox = node.http().get("/api/inbox?by=person:pat").await.unwrap();
    let items = inbox["items"].as_array().unwrap().iter();
    let asked: Vec<_> = items.filter(|item| item["kind"] == "confirmation").collect();
    assert_eq!(asked.len(), 1, "{inbox}");
    assert_eq!(asked[0]["tasks"], json!(["1", "2", "3"]));
}
