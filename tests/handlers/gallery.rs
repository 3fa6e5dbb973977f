//! The gallery: each situation of a task, in every interface.
//!
//! `gallery/situations.txt` has a script for each situation. A node shows the script's state, and
//! the snapshot has what the person pia sees of one task. `INSTA_UPDATE=always` rewrites them.

mod outline;

use std::fmt::Write as _;
use std::path::PathBuf;

use nexus_contract::outbox::QueuedAction;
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
    script: Vec<String>,
    /// The changes in the outbox of pia's machine, which are not in the state.
    queued: Vec<QueuedAction>,
}

impl Exhibit {
    /// Returns the state after pia has read her messages.
    fn state_after_reading(&self) -> MemoryStore {
        let script = self.script.iter().map(String::as_str);
        nexus_script::state(script.chain(["read limit=50 as=pia"])).unwrap()
    }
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
        let mut script = Vec::new();
        let mut queued = Vec::new();
        for line in lines {
            match line.strip_prefix("outbox ") {
                Some(fields) => queued.push(queued_action(queued.len() + 1, fields)),
                None => script.push(line.to_owned()),
            }
        }
        match nexus_script::state(script.iter().map(String::as_str)) {
            Ok(state) => {
                exhibits.push(Exhibit {
                    name: name.into(),
                    task: task.into(),
                    state,
                    script,
                    queued,
                });
            }
            Err(error) => faults.push(format!("{name}: {error}")),
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
    exhibits
}

/// Completes the JSON of an `outbox` line.
fn queued_action(id: usize, fields: &str) -> QueuedAction {
    let mut action: Value = serde_json::from_str(fields).unwrap();
    action["id"] = id.into();
    action["by"] = "person:pia".into();
    action["queuedAt"] = "1970-01-01T00:20:00.000Z".into();
    serde_json::from_value(action).unwrap()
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
        } else if !value.is_null() && name != "revision" {
            writeln!(text, "{prefix}{name}: {value}").unwrap();
        }
    }
}

async fn page(session: &Session, path: &str, language: &str) -> Page {
    let request = session.request(Method::GET, path).header("accept-language", language);
    Page::parse(&request.send().await.unwrap().text().await.unwrap())
}

async fn render(node: &Node, session: &Session, exhibit: &Exhibit) -> String {
    node.show(&exhibit.state);
    let task = exhibit.task.as_str();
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

    text += &run(node, &["task", "show", task]).await;
    text += &run(node, &["task", "list"]).await;

    // `nexus inbox` takes the messages with a write, which does not reach a shown state. They would
    // be neither printed nor read, so the command sees the state in which pia has read them.
    node.show(&exhibit.state_after_reading());
    text += &run(node, &["inbox"]).await;
    node.show(&exhibit.state);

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
    for exhibit in exhibits() {
        let text = if exhibit.queued.is_empty() {
            render(&node, &session, &exhibit).await
        } else {
            // A node reads its outbox only when it starts.
            let node = Node::with_queued_actions("alpha", &exhibit.queued).await;
            let session = sign_in(&node, "pia").await;
            render(&node, &session, &exhibit).await
        };
        let settings = {
            let mut settings = insta::Settings::clone_current();
            settings.set_snapshot_path("gallery/snapshots");
            settings.set_prepend_module_to_snapshot(false);
            settings.set_omit_expression(true);
            settings
        };
        settings.bind(|| insta::assert_snapshot!(exhibit.name.as_str(), text));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn inbox_does_not_say_no_new_messages_while_some_are_unread() {
    let node = Node::without_jobs("alpha").await;
    // The first page has only notifications of reviews, which the Inbox's items replace.
    let mut script = vec!["team".to_owned()];
    for task in 1..=50 {
        script.push("plan Poem as=pia".to_owned());
        script.push(format!("claim {task} as=ada"));
        script.push(format!("hand-in {task} output=Roses as=ada"));
    }
    script.push("mail pia Hello as=ada".to_owned());
    node.show(&nexus_script::state(script.iter().map(String::as_str)).unwrap());
    let output = run(&node, &["inbox"]).await;
    assert!(output.contains("1 more") && !output.contains("No new messages"), "{output}");
}
