//! A custom model endpoint works with the real Codex, and its API key stays in one file.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use nexus_tests::command::{self, Running};
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::scripted::{Home, Model};
use serde_json::{Value, json};

use crate::agents::clients;
use crate::agents::phone::Phone;
use crate::agents::remote_control::machine;
use crate::agents::terminal_client::{Program, step};

const KEY: &str = "sk-of-the-kiln";

async fn add(desk: &Node, name: &str, url: &str, more: &[&str]) -> Value {
    let mut add = desk.command(&["agents", "add", name, "--url", url, "--model", "clay", "--json"]);
    add.arg("--key-stdin").args(more);
    Running::with_stdin(add, format!("{KEY}\n").as_bytes()).wait(TIMEOUT).await.success().json()
}

/// Sends the next prompt to a run's session without naming its model, as the web UI does.
async fn resume(desk: &Node, run: &Value) -> Result<Value, String> {
    let id = &run["session_id"];
    let prompt = json!({"agent": "codex", "text": "more", "session_id": id, "wait": true});
    desk.http().post("/api/coding/send", &prompt).await.map_err(|error| error.to_string())
}

fn files_with_key(folders: [&Path; 3]) -> String {
    let found = Command::new("grep").args(["-rlF", KEY]).args(folders).output().unwrap();
    String::from_utf8(found.stdout).unwrap().trim().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn custom_model_uses_codex_tools_through_either_api() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let codex = Program::CodexWithServer;
    let turn = [
        codex.shell("env; echo fired-$((6 * 7))"),
        step(codex.tool("peers", json!({})), json!({"expect": "fired-42"})),
        json!({"text": "it is fired", "expect": "\"peers\""}),
    ];
    let later = [json!({"text": "again"}), json!({"text": "late", "wait_file": folder.join("no")})];
    let model = Model::start(folder, "added", &json!([&turn[..], &turn, &later].concat())).await;
    let home = Home::new(folder, "desk");
    let usual = Model::start(folder, "own", &json!([])).await;
    let mut desk = machine("desk", &clients, &home, &usual);
    desk.start(&[]).await;
    let sofa = Node::join("sofa", &desk, &["--learner"]).await;
    let _ended = desk.nexus(&["access", "allow", "sofa", "steer"]).await.success();
    let _command = codex.command(&clients, &home, &usual);
    codex.connect(&desk, &home).await;
    let settings = || std::fs::read_to_string(home.path().join(".codex/config.toml")).unwrap();
    let before = settings();
    let project = home.path().join("project").display().to_string();

    let mut run = Value::Null;
    let url = |path| format!("{}/{path}", model.url());
    for (name, path, api) in [("oven", "v1", "responses"), ("kiln", "v2", "chat")] {
        assert_eq!(add(&desk, name, &url(path), &["--context", "64000"]).await["api"], api);
        let start = ["runs", "start", name, "fire", "--on", "desk", "--full", "--json"];
        run = sofa.nexus(&[&start[..], &["--folder", &project]].concat()).await.success().json();
        assert_eq!(
            (&run["final_message"], &run["endpoint"]),
            (&json!("it is fired"), &json!(name))
        );
        assert_eq!(run["usage"]["output_tokens"], 3, "{run}");
    }
    let listed = sofa.nexus(&["agents", "--json"]).await.success().stdout;
    assert!(listed.contains("clay") && !listed.contains(KEY), "{listed}");
    let moved = sofa.nexus(&["move", &text(&run["session_id"]), "--to", "sofa"]).await;
    assert!(moved.stderr.contains("which sofa does not have"), "{moved}");
    if let Some(mut phone) = Phone::at(&sofa).await {
        phone.open("/agents");
        phone.shows("oven");
        phone.shows("kiln");
        phone.tap("#start option[value='kiln@desk']");
    }

    desk.kill();
    desk.start(&[]).await;
    assert_eq!(resume(&desk, &run).await.unwrap()["final_message"], "again");
    let history = model.requests().last().unwrap()["input"].to_string();
    assert!(history.contains("it is fired") && history.contains("let me think"), "{history}");
    add(&desk, "kiln", &url("v2"), &["--idle-timeout", "3"]).await;
    let failed = resume(&desk, &run).await.unwrap();
    assert_eq!(failed["error"], "the API of kiln sent nothing for 3 s", "{failed}");

    assert!(model.requests().iter().all(|request| request["key"] == format!("Bearer {KEY}")));
    let file = desk.data().join("coding/endpoints.json");
    assert_eq!(Path::new(&files_with_key([desk.data(), sofa.data(), home.path()])), file);
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    is_removed_with_its_offer(&desk).await;
    assert!(resume(&desk, &run).await.unwrap_err().contains("nexus agents add kiln"));
    assert_eq!((settings(), usual.requests()), (before, Vec::new()));
}

async fn is_removed_with_its_offer(desk: &Node) {
    let shop = tempfile::tempdir_in(command::scratch()).unwrap();
    nexus_tests::agent::repository(shop.path()).await;
    let offer = ["repo", "add", shop.path().to_str().unwrap(), "--name=shop", "--agent", "Kiln"];
    let _ended = desk.nexus(&offer).await.success();
    let _ended = desk.nexus(&["agents", "remove", "kiln"]).await.success();
    assert_eq!(desk.nexus(&["machine", "workers", "--json"]).await.json()["machines"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_small_model_gets_core_tools_and_its_quirks_are_handled() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let codex = Program::CodexWithServer;
    let steps = json!([{"text": "<think>hm</think>\nfired"}, {"text": "half", "finish": "length"}]);
    let model = Model::start(folder, "added", &steps).await;
    let home = Home::new(folder, "desk");
    let usual = Model::start(folder, "own", &json!([])).await;
    let mut desk = machine("desk", &clients, &home, &usual);
    desk.start(&[]).await;
    let _command = codex.command(&clients, &home, &usual);
    codex.connect(&desk, &home).await;
    let url = format!("{}/v2", model.url());
    let add = ["agents", "add", "kiln", "--url", &url, "--model", "clay", "--context", "15000"];
    let added = desk.nexus(&add).await.success();
    assert!(added.stderr.contains("15000 tokens is too small"), "{added}");

    let project = home.path().join("project").display().to_string();
    let start = ["runs", "start", "kiln", "fire", "--full", "--json", "--folder", &project];
    let run = desk.nexus(&start).await.success().json();
    assert_eq!(run["final_message"], "fired", "{run}");
    let tools = model.requests().last().unwrap()["tools"].to_string();
    assert!(tools.contains("__peers") && !tools.contains("host_maintenance"), "{tools}");

    let before = model.requests().len();
    let failed = resume(&desk, &run).await.unwrap();
    assert!(text(&failed["error"]).contains("stopped the answer at its token limit"), "{failed}");
    assert_eq!(model.requests().len(), before + 1, "the request is not retried");
}
