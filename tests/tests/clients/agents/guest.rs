//! A guest machine with limited permissions runs the real agents, and cannot escalate through them.

use nexus_tests::command;
use nexus_tests::process::{Node, text};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::agents::clients;
use crate::agents::remote_control::{machine, set_permissions};
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program};

/// Runs a prompt on the desk, grants every approval, and returns the finished run.
async fn run(desk: &Node, sofa: &Node, prompt: &Value) -> Value {
    let begun = sofa.http().post("/api/coding/send", prompt).await.unwrap();
    let path = format!("/api/coding/runs/{}", text(&begun["id"]));
    wait::until("the end of a run", CLIENT_TIMEOUT, async || {
        let asked = desk.http().get("/api/coding/approvals").await.unwrap();
        if let Some(id) = asked["approvals"][0].get("id") {
            let answer = json!({"id": id, "allow": true});
            desk.http().post("/api/coding/approvals", &answer).await.ok();
        }
        let run = sofa.http().get(&path).await.unwrap()["run"].take();
        if run["ended_at"].is_number() { Ok(run) } else { Err(run) }
    })
    .await
}

async fn works_for_a_guest(program: Program) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let home = Home::new(folder.path(), "desk");
    let shop = folder.path().join("shop");
    std::fs::create_dir(&shop).unwrap();
    let looks = program.tool("coding_agents", json!({"action": "sessions"}));
    // In the sandbox, the agent has only the tools of an agent token.
    let steps = json!([
        looks, {"text": "refused"},
        looks, {"text": "listed", "expect": "session_id"},
    ]);
    set_permissions(&home, &json!({"allow": ["mcp__plugin_nexus_n2n-nexus"]}));
    let model = Model::start(folder.path(), "desk", &steps).await;
    let mut desk = machine("desk", &clients, &home, &model);
    desk.start(&[]).await;
    let sofa = Node::join("sofa", &desk, &["--learner"]).await;
    // This writes the settings into the home by which Codex asks the scripted model.
    drop(program.command(&clients, &home, &model));
    program.connect(&desk, &home).await;

    let allow = ["access", "allow", "sofa", "send", "--folder", shop.to_str().unwrap()];
    let _ended = desk.nexus(&allow).await.success();
    let mut prompt = json!({"agent": program.name(), "text": "look around", "device": "desk"});
    let first = run(&desk, &sofa, &prompt).await;
    assert_eq!((&first["status"], &first["final_message"]), (&json!("done"), &json!("refused")));
    assert_eq!(first["workspace"], json!(shop.canonicalize().unwrap()));

    let last = model.requests().pop().unwrap();
    let tools = json!([last["tools"], last["namespaced_tools"]]).to_string();
    assert!(!tools.contains("coding_agents"), "{tools}");

    let _ended = desk.nexus(&["access", "deny", "sofa"]).await.success();
    let _ended = desk.nexus(&["access", "allow", "sofa", "steer"]).await.success();
    prompt["session_id"] = first["session_id"].clone();
    let second = run(&desk, &sofa, &prompt).await;
    assert_eq!((&second["resumed"], &second["final_message"]), (&json!(true), &json!("listed")));
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_guest_run_cannot_read_other_agents() {
    works_for_a_guest(Program::Claude).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_guest_run_cannot_read_other_agents() {
    works_for_a_guest(Program::CodexWithApprovals).await;
}
