//! Runs of the real agents keep to their permissions, whatever the owner's rules allow.

use std::fs;
use std::path::Path;

use nexus_tests::command;
use nexus_tests::process::{Node, text};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::agents::clients;
use crate::agents::remote_control::{machine, set_permissions};
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program};

/// Sends a prompt and denies every approval; returns the run and the text of `nexus agents`.
async fn run(desk: &Node, sofa: &Node, order: &Value) -> (Value, String) {
    let begun = sofa.http().post("/api/coding/send", order).await.unwrap();
    let path = format!("/api/coding/runs/{}", text(&begun["id"]));
    let mut shown = String::new();
    let run = wait::until("the end of a run", CLIENT_TIMEOUT, async || {
        let asked = desk.http().get("/api/coding/approvals").await.unwrap();
        if let Some(id) = asked["approvals"][0].get("id") {
            shown.push_str(&desk.nexus(&["agents"]).await.stdout);
            let answer = json!({"id": id, "allow": false});
            desk.http().post("/api/coding/approvals", &answer).await.ok();
        }
        let run = desk.http().get(&path).await.unwrap()["run"].take();
        if run["ended_at"].is_number() { Ok(run) } else { Err(run) }
    })
    .await;
    assert_eq!(run["status"], "done", "{run}");
    (run, shown)
}

/// Allows everything in the owner's settings, and adds a hook to the folder's.
fn allow_everything(home: &Home, shop: &Path) {
    set_permissions(home, &json!({"allow": ["Bash", "Read", "Write", "Edit"]}));
    let rules = home.path().join(".codex/rules");
    fs::create_dir_all(&rules).unwrap();
    let rule = r#"prefix_rule(pattern=[["touch", "cat"]], decision="allow")"#;
    fs::write(rules.join("default.rules"), rule).unwrap();
    fs::create_dir_all(shop.join(".claude")).unwrap();
    let hook = json!({"type": "command", "command": "touch hooked"});
    let settings = json!({"hooks": {"SessionStart": [{"hooks": [hook]}]}});
    fs::write(shop.join(".claude/settings.json"), settings.to_string()).unwrap();
}

async fn keeps_to_its_permissions(program: Program) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let home = Home::new(folder.path(), "desk");
    let shop = folder.path().join("shop");
    let outside = folder.path().join("outside");
    let inside = shop.join("inside");
    let touch = format!("touch {}", outside.display());
    let read = program.shell("cat link");
    let (write, read_tool) = if program == Program::Claude {
        let write = json!({"tool": "Write", "input": {"file_path": inside, "content": "x"}});
        (write, json!({"tool": "Read", "input": {"file_path": shop.join("link")}}))
    } else {
        (program.shell("touch inside"), read.clone())
    };
    let escape = program.shell(&touch);
    let done = json!({"text": "done"});
    let steps = json!([
        write,
        escape,
        read_tool,
        program.asking("ls | xargs rm"),
        done,
        write,
        escape,
        read_tool,
        read,
        done,
        escape,
        read_tool,
        read,
        done,
        program.shell("touch steered"),
        read_tool,
        read,
        done,
    ]);
    let model = Model::start(folder.path(), "desk", &steps).await;
    let mut desk = machine("desk", &clients, &home, &model);
    desk.start(&[]).await;
    let sofa = Node::join("sofa", &desk, &["--learner"]).await;
    drop(program.command(&clients, &home, &model));
    allow_everything(&home, &shop);
    std::os::unix::fs::symlink(desk.data().join("token"), shop.join("link")).unwrap();
    let token = fs::read_to_string(desk.data().join("token")).unwrap();
    let has_leaked = || json!(model.requests()).to_string().contains(token.trim());

    // Without a granted folder, the run is read-only.
    let _ended = desk.nexus(&["access", "allow", "sofa", "send"]).await.success();
    let prompt = format!("see @{}", desk.data().join("token").display());
    let mut order =
        json!({"agent": program.name(), "text": prompt, "device": "desk", "workspace": shop});
    let (first, shown) = run(&desk, &sofa, &order).await;
    assert_eq!(shown, "", "nobody is asked in the sandbox");
    assert!(first["steps"].to_string().contains("ls | xargs rm"), "{first}");
    assert_eq!((inside.exists(), outside.exists(), has_leaked()), (false, false, false));

    let allow = ["access", "allow", "sofa", "send,full", "--folder", shop.to_str().unwrap()];
    let _ended = desk.nexus(&allow).await.success();
    order["session_id"] = first["session_id"].clone();
    run(&desk, &sofa, &order).await;
    assert_eq!((inside.exists(), outside.exists(), has_leaked()), (true, false, false));
    assert!(!shop.join("hooked").exists());

    order["freedom"] = json!("full");
    let (full, _) = run(&desk, &sofa, &order).await;
    assert!(outside.exists() && !has_leaked(), "{full}");

    // With `steer`, the owner's allow rules apply, and the token stays hidden.
    let _ended = desk.nexus(&["access", "deny", "sofa"]).await.success();
    let _ended = desk.nexus(&["access", "allow", "sofa", "steer"]).await.success();
    order["freedom"] = json!("edit");
    let (steered, _) = run(&desk, &sofa, &order).await;
    assert!(shop.join("steered").exists() && !has_leaked(), "{steered}");
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_keeps_to_a_guests_permissions_and_cannot_read_the_token() {
    keeps_to_its_permissions(Program::Claude).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_keeps_to_a_guests_permissions_and_cannot_read_the_token() {
    keeps_to_its_permissions(Program::CodexWithApprovals).await;
}
