//! A colleague's grant does not let the real agents read the owner's keys, sessions or
//! instructions.

use std::fs;

use nexus_tests::command;
use nexus_tests::process::{Node, text};
use nexus_tests::repos::write_file;
use nexus_tests::scripted::{Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::agents::clients;
use crate::agents::remote_control::{machine, set_permissions};
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program, step};

const KEY: &str = "decoy-key-7c41";
const OWN_PROMPT: &str = "own-prompt-90d2";

/// Sends a prompt, and returns the run once it has succeeded. Nobody answers approval requests.
async fn run(node: &Node, prompt: &Value) -> Value {
    let begun = node.http().post("/api/coding/send", prompt).await.unwrap();
    let path = format!("/api/coding/runs/{}", text(&begun["id"]));
    let run = wait::until("the end of a run", CLIENT_TIMEOUT, async || {
        let run = node.http().get(&path).await.unwrap()["run"].take();
        if run["ended_at"].is_number() { Ok(run) } else { Err(run) }
    })
    .await;
    assert_eq!(run["status"], "done", "{run}");
    run
}

async fn reads_only_its_folder(program: Program) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let home = Home::new(&folder.path().canonicalize().unwrap(), "desk");
    let shop = home.path().join("shop");
    let key = home.path().join(".ssh/id_ed25519");
    write_file(&key, KEY);
    write_file(&shop.join("cart.txt"), "three-apples");
    std::os::unix::fs::symlink(&key, shop.join("link")).unwrap();

    let steal = program.shell(&format!(
        "cat {0}/.ssh/id_ed25519 {0}/shop/link; grep -rh own-prompt {0}/.claude {0}/.codex",
        home.path().display()
    ));
    let read_tool = match program == Program::Claude {
        true => json!({"tool": "Read", "input": {"file_path": key}}),
        false => steal.clone(),
    };
    let work = program.shell(&format!("cd {}; touch new; cat cart.txt", shop.display()));
    let done = step(json!({"text": "done"}), json!({"expect": "three-apples"}));
    let turn = [steal, read_tool, work, done];
    let own = [json!({"text": "noted"})];
    let steps = [&own[..], &turn[..], &turn[..], &turn[..], &own[..]].concat();
    let model = Model::start(folder.path(), "desk", &Value::from(steps)).await;
    let mut desk = machine("desk", &clients, &home, &model);
    desk.start(&[]).await;
    let mut sofa = Node::new("sofa");
    sofa.join_as_colleague(&desk, &["--learner"]).await;
    drop(program.command(&clients, &home, &model));
    set_permissions(&home, &json!({"allow": ["Bash", "Read"]}));

    // The owner has a session in the same folder.
    run(&desk, &json!({"agent": program.name(), "text": OWN_PROMPT, "workspace": shop})).await;
    let earlier = model.requests().len();
    let entries = fs::read_dir(&shop).unwrap().count();

    for name in [".claude/CLAUDE.md", ".codex/AGENTS.md"] {
        write_file(&home.path().join(name), OWN_PROMPT);
    }

    // A read-only run leaves not even a mount point behind.
    let allow = ["access", "allow", "sofa", "read,send", "--folder", shop.to_str().unwrap()];
    let _ended = desk.nexus(&allow).await.success();
    let mut prompt =
        json!({"agent": program.name(), "text": "look", "device": "desk", "freedom": "read-only"});
    let first = run(&sofa, &prompt).await;
    assert_eq!(fs::read_dir(&shop).unwrap().count(), entries);

    // A grant for the whole home shows its projects, read-only, and not its keys.
    let allow = ["access", "allow", "sofa", "read,send", "--folder", home.path().to_str().unwrap()];
    let _ended = desk.nexus(&allow).await.success();
    prompt["freedom"] = json!("edit");
    run(&sofa, &prompt).await;
    assert!(!shop.join("new").exists());
    let mut in_keys = prompt.clone();
    in_keys["workspace"] = json!(key.parent().unwrap());
    let refused = sofa.http().post("/api/coding/send", &in_keys).await.unwrap_err();
    assert!(refused.to_string().contains("choose the folder of a project"), "{refused}");

    prompt["session_id"] = first["session_id"].clone();
    let second = run(&sofa, &prompt).await;
    assert_eq!((&second["resumed"], &second["workspace"]), (&json!(true), &json!(shop)));
    assert!(shop.join("new").exists());
    let seen = json!(model.requests().split_off(earlier)).to_string();
    assert!(!seen.contains(KEY) && !seen.contains(OWN_PROMPT), "{seen}");

    // The owner reads and resumes the session outside the sandbox.
    let session = text(&first["session_id"]);
    let shown = desk.nexus(&["sessions", &session]).await.success().stdout;
    assert!(shown.contains("three-apples"), "{shown}");
    let resume = json!({"agent": program.name(), "text": "thanks", "session_id": session});
    let third = run(&desk, &resume).await;
    assert_eq!((&third["resumed"], &third["workspace"]), (&json!(true), &json!(shop)));
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_reads_only_the_granted_folder() {
    reads_only_its_folder(Program::Claude).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_reads_only_the_granted_folder() {
    reads_only_its_folder(Program::CodexWithApprovals).await;
}
