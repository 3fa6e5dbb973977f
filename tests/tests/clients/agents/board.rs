//! A person creates three tasks in the web UI. A worker's agent and a conversation on another
//! machine do them in order, while the leader is killed.

use std::path::Path;

use nexus_tests::agent::{git, repository};
use nexus_tests::command;
use nexus_tests::process::{Node, start_voters};
use nexus_tests::scripted::{Home, Model};
use serde_json::{Value, json};

use crate::agents::phone::Phone;
use crate::agents::remote_control::machine;
use crate::agents::terminal_client::{Program, TerminalClient, step, wait_for_marker};
use crate::agents::{clients, wait_for_status};

/// Returns the script of the worker's agents: the first task, its rework, and the third task.
fn started(of: Program, folder: &Path) -> Value {
    let dies = json!({"touch": folder.join("begun"), "wait_file": folder.join("killed")});
    json!([
        step(
            of.shell("echo cart >> cart.txt"),
            json!({"after": "Task 1: .*Attempt 1.*has a cart"})
        ),
        step(json!({"text": "there is a cart"}), dies),
        step(of.shell("echo wheels >> cart.txt"), json!({"after": "Attempt 2.*has no wheels"})),
        {"text": "it has wheels", "wait_file": folder.join("returned")},
        step(
            of.shell("touch shop.txt && git add shop.txt && cat cart.txt >> shop.txt"),
            json!({"after": "Task 3: .*Attempt 1"})
        ),
        {"text": "the shop is open"},
    ])
}

/// Returns the script of the conversation that reviews the first task and does the second.
fn reviewer_script(of: Program, folder: &Path) -> Value {
    let woken = |by: &str| step(of.tool("read", json!({})), json!({"after": by}));
    let judge = |action: &str, why: &str, seen: &str| {
        let input = json!({"action": action, "taskId": "1", "text": why});
        step(of.tool("board", input), json!({"expect": seen}))
    };
    let work = "git worktree add -q ../till && cd ../till && echo till >> till.txt && \
                git add . && git --no-pager diff --cached";
    let hand_in = of.tool("board", json!({"action": "hand_in", "taskId": "2", "epoch": 1}));
    // The next task may be announced before this turn is over, or begin another.
    let next = step(of.tool("read", json!({})), json!({"until": "Task 2 is assigned to you"}));
    json!([
        of.tool("set_profile", json!({"name": "judge"})),
        {"text": "ready"},
        woken("Task 1 .*review"),
        judge("return", "it has no wheels", "has a cart.*[+]cart"),
        {"text": "returned", "touch": folder.join("returned")},
        woken("Task 1 .*review"),
        step(judge("accept", "it rolls", "[+]wheels"), json!({"touch": folder.join("accepted")})),
        next,
        of.shell(work),
        step(hand_in, json!({"take": {"diff": "(?s)diff --git.*[+]till"}})),
        {"text": "handed in", "expect": "waits for anna", "touch": folder.join("second")},
    ])
}

/// Fills in the form for a new task, and sends it.
fn create_task(phone: &mut Phone, project: &str, values: [&str; 5]) {
    let fields = ["title", "criteria", "assignee", "approver", "depends_on"];
    for (name, words) in fields.into_iter().zip(values) {
        phone.fill(&format!("#new-task [name={name}]"), words);
    }
    phone.choose("#new-task [name=project]", project);
    phone.tap("#new-task [value=create]");
    phone.shows(values[0]);
}

async fn work(new: Program, there: Program) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let home = Home::new(folder, "desk");
    let shop = folder.join("desk/shop");
    repository(&shop).await;
    repository(&folder.join("lap/project")).await;
    let model = Model::start(folder, "desk", &started(new, folder)).await;
    // Building the command writes the client's settings.
    drop(new.command(&clients, &home, &model));
    let desk = machine("desk", &clients, &home, &model);
    let other = Home::new(folder, "lap");
    let judge = reviewer_script(there, folder);
    let judge = Model::start(folder, "lap", &judge).await;
    let lap = machine("lap", &clients, &other, &judge);
    let [mut leader, desk, lap] = start_voters([Node::new("leader"), desk, lap]).await;
    tokio::join!(desk.trust_all(), lap.trust_all());
    let Some(mut phone) = Phone::at(&lap).await else { return };
    new.connect(&desk, &home).await;
    let client = TerminalClient::launch_in(&clients, there, "lap", (&other, judge), &lap).await;
    wait_for_status(&lap, "judge", "listening").await;
    let add = ["repo", "add", shop.to_str().unwrap(), "--land=branch", "--agent", new.name()];
    let _ended = desk.nexus(&[&add[..], &["--full", "--sandbox=false"]].concat()).await.success();

    phone.open("/tasks");
    create_task(&mut phone, "shop", ["A cart", "it has a cart", "", "judge", ""]);
    wait_for_marker(folder, "begun", &[&client]).await;
    phone.shows("In progress\n1\n");
    phone.shows("#1 A cart");
    leader.kill();
    std::fs::write(folder.join("killed"), "").unwrap();
    wait_for_marker(folder, "accepted", &[&client]).await;
    // With a dependency, the second task would belong to the repository too.
    create_task(&mut phone, "", ["A till", "it has a till", "judge", "", ""]);
    create_task(&mut phone, "shop", ["A shop", "it has a cart too", "", "", "1 2"]);
    wait_for_marker(folder, "second", &[&client]).await;
    phone.shows("Waits for #2");
    for id in [2, 3] {
        phone.tap(&format!("[data-column=review] #task-{id} [value=accept]"));
    }
    phone.shows("Done\n3");

    git(&shop, &["fetch", "-q", "nexus"]).await;
    assert_eq!(git(&shop, &["show", "nexus/task/3:shop.txt"]).await, "cart\nwheels\n");
    assert_eq!(desk.http().get("/api/coding").await.unwrap()["runs"].as_array().unwrap().len(), 3);
    phone.open("/tasks/1");
    phone.shows("Approved by judge: it rolls. Earlier submissions: 1.");
    let costs = lap.nexus(&["usage", "--by", "task", "--json"]).await.json();
    assert!((0..3).all(|row| costs["rows"][row]["sum"].as_u64() > Some(0)), "{costs}");
    assert_only_core_tools(new, &model);
}

/// Checks the tools that the worker's agents offered to their model.
fn assert_only_core_tools(of: Program, model: &Model) {
    let names = |request: &Value| json!([request["tools"], request["namespaced_tools"]]);
    let tools = Value::from_iter(model.requests().iter().map(names)).to_string();
    assert!(!tools.contains("host_maintenance"), "{tools}");
    // Codex may leave the tools of MCP servers to its tool search.
    assert!(of != Program::Claude || tools.contains("__peers"), "{tools}");
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_works_on_tasks_and_codex_reviews() {
    work(Program::Claude, Program::Codex).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_works_on_tasks_and_claude_code_reviews() {
    work(Program::CodexWithServer, Program::Claude).await;
}
