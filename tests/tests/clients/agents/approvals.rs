//! Claude Code's permission requests and questions can be answered from a machine with `steer`,
//! while the dialog stays on the local screen. Both agents follow "Allow for this session", and
//! read the reason for a denial.

use std::path::Path;

use nexus_tests::command;
use nexus_tests::process::{Node, TIMEOUT, start_voters, text, three_voters};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::agents::clients;
use crate::agents::remote_control::{machine, set_permissions};
use crate::agents::terminal_client::{
    CLIENT_TIMEOUT, Program, TerminalClient, step, wait_for_marker,
};

/// The reason for a denial.
const REASON: &str = "keep to the first file";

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
    let desk = &nodes[1];
    let sofa = &nodes[2];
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
    let _ended = desk.nexus(&["access", "allow", "sofa", "steer"]).await.success();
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

/// Returns one turn that runs a command twice, another one once, and then the first twice more.
/// Each run creates a file.
fn repeating_script(of: Program, folder: &Path) -> Value {
    let make = |name: &str| of.asking(&format!("mktemp '{}/{name}.XXXXXX'", folder.display()));
    let pause = json!({
        "after": REASON, "touch": folder.join("explained"), "wait_file": folder.join("revoked"),
    });
    json!([
        {"text": "ready"},
        step(make("same"), json!({"after": "begin"})),
        make("same"),
        make("other"),
        step(make("same"), pause),
        make("same"),
        {"text": "finished", "touch": folder.join("finished")},
    ])
}

/// Returns how often the command with this name has run.
fn run_count(folder: &Path, name: &str) -> usize {
    let files = std::fs::read_dir(folder).unwrap().flatten();
    files.filter(|file| file.path().file_stem().is_some_and(|stem| stem == name)).count()
}

async fn check_session_rule_and_reason(program: Program) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let home = Home::new(folder, "desk");
    set_permissions(&home, &json!({"ask": ["Bash(mktemp:*)"]}));
    let model = Model::start(folder, "desk", &repeating_script(program, folder)).await;
    let desk = machine("desk", &clients, &home, &model);
    let nodes = start_voters([Node::new("leader"), desk, Node::new("sofa")]).await;
    let desk = &nodes[1];
    let sofa = &nodes[2];
    let _granted = desk.nexus(&["access", "allow", "sofa", "steer"]).await.success();
    let client = TerminalClient::launch_in(&clients, program, "desk", (&home, model), desk).await;
    let tool = if program == Program::Claude { "Bash" } else { "shell" };
    let next_request = async |node: &Node, name: &str| {
        let request = asked(node, tool).await;
        let command = text(&request["input"]["command"]);
        assert!(command.contains(&format!("/{name}.XXXXXX")), "{command}\n{client}");
        request
    };
    let counts = || ["same", "other"].map(|name| run_count(folder, name));

    client.prompt("begin").await;
    answer(sofa, &next_request(sofa, "same").await, &["yes", "--for-session"]).await;
    let other = next_request(sofa, "other").await;
    assert_eq!(counts(), [2, 0], "{client}");
    answer(sofa, &other, &["no", "--reason", REASON]).await;
    // The model takes this step only after it has read the reason.
    wait_for_marker(folder, "explained", &[&client]).await;

    let _revoked = desk.nexus(&["access", "deny", "sofa"]).await.success();
    std::fs::write(folder.join("revoked"), "").unwrap();
    let again = next_request(desk, "same").await;
    assert_eq!(counts(), [2, 0], "{client}");

    // A new grant does not revive the rule, and a plain approval makes none.
    let _granted = desk.nexus(&["access", "allow", "sofa", "steer"]).await.success();
    answer(desk, &again, &["yes"]).await;
    answer(desk, &next_request(desk, "same").await, &["no"]).await;
    wait_for_marker(folder, "finished", &[&client]).await;
    assert_eq!(counts(), [3, 0], "{client}");
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_follows_a_session_rule_until_revoked_and_reads_a_reason() {
    Box::pin(check_session_rule_and_reason(Program::Claude)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_follows_a_session_rule_until_revoked_and_reads_a_reason() {
    Box::pin(check_session_rule_and_reason(Program::CodexWithApprovals)).await;
}
