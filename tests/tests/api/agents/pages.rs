//! The list of agents and an agent's page in the web UI.

use nexus_tests::agent::SESSION;
use nexus_tests::call::Caller;
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::wait;
use nexus_tests::web::Session;
use reqwest::Method;
use serde_json::{Value, json};

use crate::agents::{Desk, sofa};

async fn sign_in(node: &Node) -> Session {
    let link = node.nexus(&["open", "--as", "anna", "--json"]).await.json();
    Session::sign_in(&text(&link["url"])).await
}

/// Appends a failed test run with this output to the desk's session.
fn append_failure(desk: &Desk, output: &str) {
    let line = |kind: &str, block: Value| json!({"type": kind, "message": {"content": [block]}});
    let input = json!({"command": "make test"});
    let call = json!({"type": "tool_use", "id": "t", "name": "Bash", "input": input});
    let output = format!("Exit code 2\n{output}");
    let result =
        json!({"type": "tool_result", "tool_use_id": "t", "is_error": true, "content": output});
    let mut projects = std::fs::read_dir(desk.home.path().join(".claude/projects")).unwrap();
    let file = projects.next().unwrap().unwrap().path().join(format!("{SESSION}.jsonl"));
    let before = std::fs::read_to_string(&file).unwrap();
    let (call, result) = (line("assistant", call), line("user", result));
    std::fs::write(file, format!("{before}{call}\n{result}\n")).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_command_is_visible_and_its_output_loads_on_demand() {
    let desk = Desk::start().await;
    let filler = "x".repeat(50_000);
    append_failure(&desk, &format!("{filler}middle{filler}\n<script>FAILED"));
    let session = sign_in(&desk.node).await;
    let (status, page) = session.get(&format!("/agents/claude:{SESSION}")).await;
    assert_eq!(status, 200, "{page}");
    for part in ["tool-failed", "Exit code 2", "&lt;script&gt;FAILED", "as an instruction"] {
        assert!(page.contains(part), "{part}: {page}");
    }
    assert!(!page.contains("xmiddle") && !page.contains("<script>FAILED"));
    let (_, rest) = page.split_once("data-part=\"/agents/").unwrap();
    let details = rest.split_once('"').unwrap().0.replace("&amp;", "&");
    assert!(session.get(&format!("/agents/{details}")).await.1.contains("xmiddle"));
    let printed = desk.node.nexus(&["sessions", SESSION]).await.success().stdout;
    assert!(printed.contains("make test (failed with exit code 2)"), "{printed}");

    // The details need the same permission as the transcript.
    let other = sofa(&desk.node).await;
    let refused = sign_in(&other).await.get(&format!("/agents/{details}")).await.1;
    assert!(refused.contains("permission") && !refused.contains("xmiddle"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_without_a_session_is_listed_once_and_has_a_page() {
    let desk = Desk::start().await;
    let (caller, name) = (Caller::Codex("lone".to_owned()), json!({"name": "lone"}));
    desk.node.http().call_as(&caller, "set_profile", name, None).await.unwrap();
    let session = sign_in(&desk.node).await;
    let list = session.get("/agents").await.1;
    for id in ["codex:lone".to_owned(), format!("claude:{SESSION}")] {
        assert_eq!(list.matches(&format!("id=\"agent-{id}\"")).count(), 1, "{list}");
    }
    assert!(list.contains("value=\"claude@desk\"") && !list.contains("cursor@desk"), "{list}");
    assert!(!list.contains("agent-person:"), "{list}");
    assert!(session.get("/agents/codex:lone").await.1.contains("Arrives as a note"));
    assert_eq!(session.get("/agents/codex:nobody").await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn fork_starts_the_agent_with_a_copy_of_the_session() {
    let desk = Desk::start().await;
    let session = sign_in(&desk.node).await;
    let request = session.request(Method::POST, &format!("/agents/claude:{SESSION}@desk"));
    let request = request.header("origin", desk.node.http().url());
    let request = request.header("content-type", "application/x-www-form-urlencoded");
    let answer = request.body("do=fork&text=again").send().await.unwrap();
    assert!(answer.status().is_redirection(), "{answer:?}");
    wait::until("the fork", TIMEOUT, async || {
        let given = std::fs::read_to_string(desk.home.path().join("arguments")).unwrap_or_default();
        if given.contains(&format!("--resume {SESSION} --fork-session")) {
            Ok(())
        } else {
            Err(given)
        }
    })
    .await;
}
