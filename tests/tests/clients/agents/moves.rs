//! A conversation moves to another machine mid-task, or resumes from a copy after a power loss. It
//! keeps its history, inbox and files, and nothing is done twice.

use std::path::Path;
use std::process::Command;

use nexus_tests::call::Caller;
use nexus_tests::command;
use nexus_tests::process::{Node, TIMEOUT, start_voters, text};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::agents::clients;
use crate::agents::remote_control::{
    WORK, busy_step, machine, response_count, says, session, set_permissions,
};
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program, TerminalClient, step};

/// The reason why the conversation leaves its machine.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Case {
    /// A person moves it while it works.
    Moved,
    /// The machine loses power, and another one has a copy.
    PowerLoss,
}

fn git(folder: &Path, arguments: &[&str]) {
    let mut git = Command::new("git");
    git.args(["-c", "user.name=a", "-c", "user.email=a@localhost"]).args(arguments);
    let output = git.current_dir(folder).output().unwrap();
    assert!(output.status.success(), "git {arguments:?}: {output:?}");
}

/// Writes a repository with a change that is not committed.
fn write_project(home: &Home) {
    let project = home.path().join("project");
    std::fs::write(project.join("stars.txt"), "one\n").unwrap();
    for arguments in [&["init", "-q", "-b", "main"][..], &["add", "-A"], &["commit", "-qm", "one"]]
    {
        git(&project, arguments);
    }
    std::fs::write(project.join("stars.txt"), "two\n").unwrap();
}

/// Returns what the model does at the desk, and on the sofa.
fn scripts(program: Program, folder: &Path) -> (Value, Value) {
    let here = json!([
        program.tool("set_profile", json!({"name": "counter"})), {"text": "ready"},
        step(program.shell("echo three >> stars.txt"), json!({"after": "add one"})),
        says("", folder, "added"),
        busy_step(program, folder),
        step(program.shell("touch returned"), json!({"after": "back again"})),
        says("", folder, "back"),
    ]);
    let mail = json!({"after": "is already done", "wait_file": folder.join("mailed")});
    let there = json!([
        step(program.tool("read", json!({})), mail),
        // Confirms the message. Otherwise the desk would be woken for it after the move back, and
        // Codex records no tokens for a response that the next prompt cuts off.
        step(program.tool("read", json!({})), json!({"expect": "ping"})),
        {"text": "I went on"},
    ]);
    (here, there)
}

/// Gives the session a message on a machine.
async fn prompt(node: &Node, moved: &Value, words: &str) -> Value {
    let prompt = json!({"agent": moved["agent"], "text": words, "session_id": moved["session_id"]});
    node.http().post("/api/coding/send", &prompt).await.unwrap()
}

/// Waits until a run on a machine has said something, and has ended.
async fn answers(node: &Node, words: &str) {
    let run = wait::until(words, CLIENT_TIMEOUT, async || {
        let mut view = node.http().get("/api/coding").await.unwrap_or_default();
        if view["runs"][0]["ended_at"].is_number() { Ok(view["runs"][0].take()) } else { Err(view) }
    });
    let run = run.await;
    assert_eq!((&run["final_message"], &run["resumed"]), (&json!(words), &json!(true)), "{run}");
}

/// Waits until the copy on a machine has these words.
async fn copied(node: &Node, name: &str, words: &str) {
    let file = node.data().join("coding/copies").join(name);
    wait::until("a copy of the last turn", TIMEOUT, async || {
        let copy = std::fs::read(&file).unwrap_or_default();
        if String::from_utf8_lossy(&copy).contains(words) { Ok(()) } else { Err(copy.len()) }
    })
    .await;
}

/// Returns whether a process names a file in its command line.
async fn is_running(file: &Path) -> bool {
    let processes = nexus_rt::process_table::own_processes(None).await;
    processes.iter().flat_map(|it| &it.arguments).any(|it| it.contains(file.to_str().unwrap()))
}

/// Checks that each machine counts only its own model's tokens, although both session files have
/// more.
async fn is_counted_once(node: &Node, models: [(&str, &Model); 2]) {
    // An agent records the tokens of a response some time after its model has sent it.
    wait::until("each response counted once", TIMEOUT, async || {
        let used = node.nexus(&["usage", "--by", "machine", "--json"]).await.json();
        let whole = node.nexus(&["usage", "--json"]).await.json();
        let is_right = |(place, (machine, model)): (usize, (&str, &Model))| {
            let row = &used["rows"][place];
            row["name"] == machine
                && row["usage"]["input_tokens"] == response_count(model)
                && row["duration_ms"].as_u64() > Some(0)
        };
        let adds_up = whole["rows"][0]["usage"] == used["total"]["usage"];
        if adds_up && models.into_iter().enumerate().all(is_right) {
            return Ok(());
        }
        let exchange = |request: &Value| {
            let last_input = request["input"].as_array().and_then(|items| items.last());
            json!({"input": last_input, "answer": request["answer"]})
        };
        let requests =
            models.map(|(_, model)| Value::from_iter(model.requests().iter().map(exchange)));
        Err(json!({"by_machine": used, "whole": whole, "requests": requests}))
    })
    .await;
}

/// Waits until the desk's session has the tokens of all responses, if the test checks them later.
/// Codex may start a command before it has recorded the tokens of that response.
async fn recorded(desk: &Node, model: &Model, case: Case) {
    if case == Case::PowerLoss {
        return;
    }
    wait::until("the tokens of the last response", TIMEOUT, async || {
        let used = desk.nexus(&["usage", "--on", "desk", "--json"]).await.json();
        if used["total"]["usage"]["input_tokens"] == response_count(model) {
            Ok(())
        } else {
            Err(used)
        }
    })
    .await;
}

async fn check_move(program: Program, case: Case) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let here = Home::new(folder, "desk");
    let there = Home::new(folder, "sofa");
    write_project(&here);
    let steps = scripts(program, folder);
    let model = Model::start(folder, "desk", &steps.0).await;
    let model_there = Model::start(folder, "sofa", &steps.1).await;
    let desk = machine("desk", &clients, &here, &model);
    let sofa = machine("sofa", &clients, &there, &model_there);
    let [mut desk, sofa, third] = start_voters([desk, sofa, Node::new("third")]).await;
    for (node, other) in [(&desk, "sofa"), (&sofa, "desk")] {
        let _ended = node.nexus(&["access", "allow", other, "steer"]).await.success();
    }
    // The sofa has the client installed, but no session yet.
    let _command = program.command(&clients, &there, &model_there);
    program.connect(&sofa, &there).await;
    set_permissions(&there, &json!({"allow": ["mcp__plugin_nexus_n2n-nexus"]}));
    let client = TerminalClient::launch_in(&clients, program, "desk", (&here, model), &desk).await;
    client.terminal.shows("ready").await;
    let id = text(&session(&sofa, "desk", false).await["id"]);
    if case == Case::PowerLoss {
        let _ended = desk.nexus(&["move", "counter", "--keep-copy", "on", "sofa"]).await.success();
    }
    client.type_until("add one", || folder.join("added").exists()).await;
    session(&sofa, "desk", false).await;
    if case == Case::PowerLoss {
        copied(&sofa, &format!("{}-{id}", program.name()), "done: added").await;
    }
    client.type_until(WORK, || folder.join("busy").exists()).await;
    recorded(&desk, &client.model, case).await;
    let writer = Caller::Codex("writer".to_owned());
    let ping = json!({"to": "counter", "text": "ping", "expectsReply": false});
    if case == Case::PowerLoss {
        desk.kill();
    }
    let moved = sofa.nexus(&["move", "counter", "--to", "sofa", "--json"]).await.success().json();
    third.http().call_as(&writer, "send", ping, None).await.unwrap();
    std::fs::write(folder.join("mailed"), "").unwrap();
    assert_eq!(moved["as_of"].is_string(), case == Case::PowerLoss, "{moved}");
    if case == Case::PowerLoss {
        // Its file still names the folder at the desk.
        assert_eq!(session(&sofa, "sofa", false).await["workspace"], moved["workspace"]);
        prompt(&sofa, &moved, "look at what is already done").await;
    }
    answers(&sofa, "I went on").await;
    let stars = std::fs::read_to_string(there.path().join("project/stars.txt"));
    assert_eq!(stars.unwrap(), "two\nthree\n");
    // The model was shown what was said at the desk, where nothing has happened since.
    let input = json!(model_there.requests()).to_string();
    assert!(
        input.contains("done: added") && (input.contains(WORK) || case == Case::PowerLoss),
        "{input}"
    );
    if case == Case::Moved {
        assert!(!is_running(&folder.join("late")).await, "the command goes on at the desk");
        let told = || client.terminal.screen().matches("has moved to sofa").count();
        let before = told();
        client.type_until("are you there", || told() > before).await;
    }
    let went_on = |request: &Value| request["answer"]["text"] == "waiting";
    assert!(case == Case::PowerLoss || !client.model.requests().iter().any(went_on), "{client}");
    std::fs::write(folder.join("late"), "").unwrap();
    if case == Case::Moved {
        // It comes back, though its old terminal is still open.
        let _ended = desk.nexus(&["move", &id, "--to", "desk"]).await.success();
        prompt(&desk, &moved, "back again").await;
        answers(&desk, "done: back").await;
        assert!(json!(client.model.requests()).to_string().contains("I went on"));
        assert!(here.path().join("project/returned").exists());
        is_counted_once(&sofa, [("desk", &client.model), ("sofa", &model_there)]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_moves_to_another_machine_mid_task() {
    check_move(Program::Claude, Case::Moved).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_moves_to_another_machine_mid_task() {
    check_move(Program::CodexWithServer, Case::Moved).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_resumes_from_a_copy_after_power_loss() {
    check_move(Program::Claude, Case::PowerLoss).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_resumes_from_a_copy_after_power_loss() {
    check_move(Program::CodexWithServer, Case::PowerLoss).await;
}
