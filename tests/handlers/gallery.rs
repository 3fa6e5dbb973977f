//! The gallery: each situation of a task, in every interface.
//!
//! `gallery/situations.txt` has a script for each situation. A node shows the script's state, and
//! the snapshot has what the person pia sees of one task. `INSTA_UPDATE=always` rewrites them.

mod outline;

use std::fmt::Write as _;
use std::path::PathBuf;

use nexus_domain::MemoryStore;
use nexus_tests::command;
use nexus_tests::web::Session;
use reqwest::Method;
use serde_json::Value;

use crate::node::Node;
use crate::task_pages::sign_in;
use outline::Page;

/// A task in the state that a script leaves.
pub(crate) struct Exhibit {
    pub(crate) name: String,
    pub(crate) task: String,
    pub(crate) state: MemoryStore,
}

/// Runs the scripts. Each begins with `## NAME TASK`.
pub(crate) fn exhibits() -> Vec<Exhibit> {
    let folder = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").unwrap());
    let text = std::fs::read_to_string(folder.join("gallery/situations.txt")).unwrap();
    let mut exhibits = Vec::new();
    let mut faults = Vec::new();
    for section in text.split("\n## ").skip(1) {
        let mut lines = section.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        let (name, task) = lines.next().unwrap().split_once(' ').unwrap();
        match nexus_script::state(lines) {
            Ok(state) => exhibits.push(Exhibit { name: name.into(), task: task.into(), state }),
            Err(error) => faults.push(format!("{name}: {error}")),
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
    exhibits
}

async fn run(node: &Node, arguments: &[&str]) -> String {
    let mut nexus = std::process::Command::new(command::binary());
    nexus.env_clear().env("TZ", "UTC").env("NEXUS_ROOT", node.data()).env("HOME", node.data());
    nexus.args(arguments).args(["--as", "pia"]);
    let output = command::run(nexus).await.success();
    format!("\n$ nexus {}\n{}{}", arguments.join(" "), output.stdout, output.stderr)
}

/// Writes a task with one line for each field, and for each field of its `board`.
fn write_fields(text: &mut String, prefix: &str, object: &Value) {
    for (name, value) in object.as_object().unwrap() {
        if name == "board" {
            write_fields(text, "board.", value);
        } else if !value.is_null() {
            writeln!(text, "{prefix}{name}: {value}").unwrap();
        }
    }
}

async fn page(session: &Session, path: &str, language: &str) -> Page {
    let request = session.request(Method::GET, path).header("accept-language", language);
    Page::parse(&request.send().await.unwrap().text().await.unwrap())
}

async fn render(node: &Node, session: &Session, task: &str) -> String {
    let mut text = "get_task\n".to_owned();
    let call = serde_json::json!({"tool": "get_task", "args": {"taskId": task}});
    write_fields(
        &mut text,
        "",
        &node.http().post("/api/tools/call", &call).await.unwrap()["result"],
    );

    text += "\nGET /api/inbox\n";
    let inbox = node.http().get("/api/inbox?by=person:pia").await.unwrap();
    for item in inbox["items"].as_array().unwrap() {
        writeln!(text, "{item}").unwrap();
    }

    for arguments in [&["task", "show", task][..], &["task", "list"], &["inbox"]] {
        text += &run(node, arguments).await;
    }

    for language in ["en", "zh-CN"] {
        let board = page(session, "/tasks", language).await;
        let card = format!("task-{task}");
        let place = board.section_of(&card).unwrap_or("nowhere");
        writeln!(text, "\n/tasks in {language}, {place}\n{}", board.outline(&card)).unwrap();
        let inbox = page(session, "/", language).await;
        writeln!(text, "/ in {language}\n{}", inbox.outline("inbox")).unwrap();
        let details = page(session, &format!("/tasks/{task}"), language).await;
        writeln!(text, "/tasks/{task} in {language}\n{}", details.outline("main")).unwrap();
    }
    text
}

#[tokio::test(flavor = "multi_thread")]
async fn every_situation_in_every_interface() {
    let node = Node::without_jobs("alpha").await;
    let session = sign_in(&node, "pia").await;
    for Exhibit { name, task, state } in exhibits() {
        node.show(&state);
        let text = render(&node, &session, &task).await;
        let settings = {
            let mut settings = insta::Settings::clone_current();
            settings.set_snapshot_path("gallery/snapshots");
            settings.set_prepend_module_to_snapshot(false);
            settings.set_omit_expression(true);
            settings
        };
        settings.bind(|| insta::assert_snapshot!(name, text));
    }
}
