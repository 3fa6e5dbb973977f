//! Grants end when they should, and damaged local files neither extend them nor get lost.

use nexus_tests::agent::{Home, SESSION};
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::agents::remote::start_run;
use crate::agents::{Desk, get, outcome, sofa, wait_for_run};

async fn allow(node: &Node, arguments: &[&str]) -> String {
    node.nexus(&[&["access", "allow"], arguments].concat()).await.success().stderr
}

async fn grants(node: &Node) -> Value {
    get(node, "/api/coding/grants").await["grants"].take()
}

async fn restart_with(desk: &mut Desk, file: &str, content: &str) {
    desk.node.kill();
    std::fs::create_dir_all(desk.node.data().join("coding")).unwrap();
    std::fs::write(desk.node.data().join(file), content).unwrap();
    desk.node.start(&[]).await;
}

async fn is_deleted(desk: &Desk, file: &str) {
    let path = desk.node.data().join(file);
    wait::until(file, TIMEOUT, async || if path.exists() { Err("it exists") } else { Ok(()) })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn expiries_in_the_local_file_move_into_the_log() {
    let mut desk = Desk::start().await;
    allow(&desk.node, &["person:ben", "steer"]).await;
    allow(&desk.node, &["person:eve", "steer"]).await;
    let expiry = |until: u64| json!({"until": until, "before": "read", "by": "person:anna"});
    let file = json!({"person:ben": expiry(4_000_000_000_000), "person:eve": expiry(5)});
    restart_with(&mut desk, "lent.json", &file.to_string()).await;
    is_deleted(&desk, "lent.json").await;

    // A damaged file might have held the expiry of any grant that has none in the log.
    let all = grants(&desk.node).await;
    assert!(all[0]["access"] == "steer" && all[0]["until"].is_string(), "{all}");
    assert!(all[1]["access"] == "read" && all[1]["until"].is_null(), "{all}");
    restart_with(&mut desk, "lent.json", "{").await;
    is_deleted(&desk, "lent.lost").await;
    assert_eq!(grants(&desk.node).await, json!([all[0]]));
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_files_are_kept_and_reported() {
    let mut desk = Desk::start().await;
    for file in ["coding/endpoints.json", "coding/runs.json", "local/presence.json", "local/peers"]
    {
        restart_with(&mut desk, file, "{\"key").await;
        let aside = desk.node.data().join(format!("{file}.damaged-1"));
        assert_eq!(std::fs::read_to_string(aside).unwrap(), "{\"key");
        let warnings = desk.node.status().await["warnings"].to_string();
        assert!(warnings.contains(&format!("{file}.damaged-1")), "{warnings}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_can_be_bound_to_a_machine_and_removal_stops_its_runs() {
    let desk = Desk::start().await;
    let sofa = sofa(&desk.node).await;
    let prompt = |by: &str| json!({"agent": "claude", "text": "x", "device": "desk", "by": by});
    assert!(!allow(&desk.node, &["person:ben@Sofa", "steer"]).await.contains("any machine"));
    assert_eq!(grants(&desk.node).await[0]["who"], "person:ben@sofa");
    assert_eq!(outcome(&sofa, "send", prompt("person:ben")).await, "ok");
    assert_eq!(outcome(&sofa, "send", prompt("person:eve")).await, "not_allowed");
    allow(&desk.node, &["person:ben", "read"]).await;
    let denied = desk.node.nexus(&["access", "deny", "person:ben"]).await.success().stdout;
    assert!(denied.starts_with("Revoked the permissions granted to person:ben here."), "{denied}");
    assert_eq!(grants(&desk.node).await, json!([]));
    assert!(allow(&desk.node, &["person:nobody", "read"]).await.contains("any machine"));

    allow(&desk.node, &["all", "steer"]).await;
    let (_, path) = start_run(&sofa).await;
    sofa.trust_all().await;
    let _ended = desk.node.nexus(&["node", "remove", "sofa"]).await.success();
    wait_for_run(&desk.node, &path, |run| run["status"] == "stopped").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deny_ends_and_deletes_a_copy() {
    let team = crate::agents::moves::Team::start().await;
    let _ended = team.desk.nexus(&["move", "5f0c", "--keep-copy", "sofa"]).await.success();
    let _ended = team.desk.nexus(&["access", "deny", "sofa"]).await.success();
    let copies = team.desk.nexus(&["move", "--json"]).await.json();
    assert!(
        text(&copies["copies"][0]["trouble"]).contains("lost the `steer` permission"),
        "{copies}"
    );
    wait::until("the copy to be deleted", TIMEOUT, async || {
        let copies = team.sofa.nexus(&["move", "--json"]).await.json();
        if copies["copies"] == json!([]) { Ok(()) } else { Err(copies) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_drops_and_names_a_prompt_whose_sender_has_no_permission_there() {
    let team = crate::agents::moves::Team::start().await;
    let ci = crate::agents::guest("ci", &team.desk).await;
    allow(&team.desk, &["ci", "steer"]).await;
    for (node, words) in [(&team.desk, "wait"), (&ci, "from ci")] {
        let prompt =
            json!({"agent": "claude", "text": words, "session_id": SESSION, "device": "desk"});
        assert_eq!(outcome(node, "send", prompt).await, "ok");
    }
    let moved = team.desk.nexus(&["move", "5f0c", "--to", "sofa", "--json"]).await.json();
    assert!(text(&moved["trouble"]).contains(" on ci "), "{moved}");
    let runs = get(&team.sofa, "/api/coding").await["runs"].take();
    assert!(runs.as_array().unwrap().len() == 1 && runs[0]["text"] != "from ci", "{runs}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_temporary_grant_expires_without_a_quorum() {
    let mut voter = Node::bootstrap("hub").await;
    let home = Home::new();
    let mut desk = Node::with("desk", home.setup());
    desk.join_via(&voter, &["--learner"]).await;
    let sofa = sofa(&voter).await;
    allow(&desk, &["sofa", "steer", "--for", "1h"]).await;
    let (_, path) = start_run(&sofa).await;
    allow(&desk, &["sofa", "steer", "--for", "3s"]).await;
    voter.kill();
    wait_for_run(&desk, &path, |run| run["status"] == "stopped").await;
    let prompt = json!({"agent": "claude", "text": "x", "device": "desk"});
    assert_eq!(outcome(&sofa, "send", prompt).await, "not_allowed");
}
