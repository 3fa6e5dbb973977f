//! Claude Code's permission requests and questions can be answered from a machine with `steer`,
//! while the dialog stays on the local screen.

use nexus_tests::command;
use nexus_tests::process::{Node, TIMEOUT, text, three_voters};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::agents::clients;
use crate::agents::terminal_client::{
    CLIENT_TIMEOUT, Program, TerminalClient, step, wait_for_marker,
};

/// Waits until a machine lists an approval for this tool.
pub(crate) async fn asked(node: &Node, tool: &str) -> Value {
    wait::until(&format!("an approval request for {tool}"), CLIENT_TIMEOUT, async || {
        let list = node.http().get("/api/coding/approvals").await.unwrap_or_default();
        let found = list["approvals"].as_array().cloned().unwrap_or_default();
        found.into_iter().find(|approval| approval["tool"] == tool).ok_or(list)
    })
    .await
}

/// Waits until no approvals are pending.
async fn settled(node: &Node) {
    wait::until("no pending approvals", TIMEOUT, async || {
        let list = node.http().get("/api/coding/approvals").await.unwrap_or_default();
        if list["approvals"] == json!([]) { Ok(()) } else { Err(list) }
    })
    .await;
}

pub(crate) async fn answer(node: &Node, approval: &Value, words: &[&str]) {
    let id = text(&approval["id"]);
    let command = [&["agents", "answer", &id], words].concat();
    let _ended = node.nexus(&command).await.success();
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_approvals_are_answered_on_another_machine() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let nodes = three_voters(["leader", "desk", "sofa"]).await;
    let (desk, sofa) = (&nodes[1], &nodes[2]);
    let write = |name: &str| {
        let input = json!({"file_path": folder.join(name), "content": "hello"});
        json!({"tool": "Write", "input": input})
    };
    let says = |expected: &str, point: &str| {
        step(json!({"text": "I see"}), json!({"expect": expected, "touch": folder.join(point)}))
    };
    let options =
        json!([{"label": "Red", "description": "r"}, {"label": "Blue", "description": "b"}]);
    let question =
        json!({"question": "Which?", "header": "Colour", "options": options, "multiSelect": false});
    let steps = json!([
        {"text": "ready"},
        write("allowed"), says("allowed", "one"),
        write("denied"), says("denied this request", "two"),
        {"tool": "AskUserQuestion", "input": {"questions": [question]}}, says("Blue", "three"),
        write("typed"), says("typed", "four"),
    ]);
    let client =
        TerminalClient::launch(&clients, Program::Claude, ("asking", steps), desk, folder).await;

    // Another machine sees the approval only with a grant.
    client.terminal.enter("write one").await;
    let own = asked(desk, "Write").await;
    assert_eq!(own["input"]["content"], "hello", "{own}");
    let others = sofa.http().get("/api/coding/approvals").await.unwrap();
    assert_eq!(others["approvals"], json!([]));
    let _ended = desk.nexus(&["agents", "allow", "sofa", "steer"]).await.success();
    let seen = asked(sofa, "Write").await;
    assert_eq!((&seen["device"], &seen["input"]), (&json!("desk"), &own["input"]));
    answer(sofa, &seen, &["yes"]).await;
    wait_for_marker(folder, "one", &[&client]).await;
    assert!(folder.join("allowed").exists());

    // The first answer counts.
    client.terminal.enter("write two").await;
    let seen = asked(sofa, "Write").await;
    answer(sofa, &seen, &["no"]).await;
    let late = desk.nexus(&["agents", "answer", &text(&seen["id"]), "yes"]).await;
    assert!(!late.status.success(), "{late:?}");
    wait_for_marker(folder, "two", &[&client]).await;
    assert!(!folder.join("denied").exists());

    client.terminal.enter("ask me").await;
    let seen = asked(sofa, "AskUserQuestion").await;
    let shown = sofa.nexus(&["agents"]).await.success();
    assert!(shown.stdout.contains("Which?\n  - Red\n  - Blue"), "{shown}");
    let other = json!({"id": seen["id"], "allow": true, "answers": {"Where?": "Here"}});
    let refused = sofa.http().post("/api/coding/approvals", &other).await.unwrap_err();
    assert!(refused.to_string().contains("Which?"), "{refused}");
    answer(sofa, &seen, &["yes", "Blue"]).await;
    wait_for_marker(folder, "three", &[&client]).await;

    // The local user can always answer, which removes the approval elsewhere.
    client.terminal.enter("write four").await;
    asked(sofa, "Write").await;
    client.press_until(&["Enter"], || folder.join("four").exists()).await;
    settled(sofa).await;
}
