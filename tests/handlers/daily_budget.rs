//! A machine's daily token budget, which counts the last 24 hours.

use nexus_contract::workers::PATH_WORKERS;
use nexus_node_format::time;
use nexus_rt::{Clock as _, SystemClock};
use nexus_tests::agent::SESSION;
use nexus_tests::process::TIMEOUT;
use nexus_tests::wait;
use serde_json::json;

use crate::node::Node;

const MINUTE_MILLIS: u64 = 60_000;
const DAY_MILLIS: u64 = 24 * 60 * MINUTE_MILLIS;

/// Appends an answer of 100 tokens to a session of Claude Code.
fn spend(node: &Node, lines: &mut String, age_millis: u64) {
    let usage = json!({"input_tokens": 60, "output_tokens": 40});
    let line = json!({
        "type": "assistant", "sessionId": SESSION, "cwd": "/shop",
        "timestamp": time::text(SystemClock.wall_millis() - age_millis),
        "message": {"id": format!("msg_{age_millis}"), "content": [], "usage": usage},
    });
    lines.extend([line.to_string().as_str(), "\n"]);
    let folder = node.data().with_file_name("home").join(".claude/projects/-shop");
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join(format!("{SESSION}.jsonl")), lines).unwrap();
}

/// Sets the budget, which makes the node count again, and returns whether it is used up.
async fn is_used_up(node: &Node, tokens: u64) -> bool {
    let request = json!({"by": "person:anna", "tokens_a_day": tokens});
    node.http().post(PATH_WORKERS, &request).await.unwrap()["machines"][0]["rests"] == true
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_count_across_midnight_and_leave_the_budget_after_24_hours() {
    let node = Node::bootstrap("desk").await;
    let mut lines = String::new();
    spend(&node, &mut lines, DAY_MILLIS + MINUTE_MILLIS);
    // Except in the last five minutes of a day, this was before the last midnight.
    spend(&node, &mut lines, DAY_MILLIS - 5 * MINUTE_MILLIS);
    assert!(!is_used_up(&node, 101).await);
    assert!(is_used_up(&node, 100).await);

    let spent_at = SystemClock.wall_millis();
    spend(&node, &mut lines, DAY_MILLIS - 2_000);
    // On a slow machine, the two seconds may be over already.
    assert!(is_used_up(&node, 101).await || SystemClock.wall_millis() >= spent_at + 2_000);
    wait::until("a free budget", TIMEOUT, async || {
        if is_used_up(&node, 101).await { Err("it is used up") } else { Ok(()) }
    })
    .await;
}
