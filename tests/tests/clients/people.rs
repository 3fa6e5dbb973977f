//! A person on the page and the real Claude Code work together: they talk, decide in a meeting and
//! finish a task, while the leader is killed.
//!
//! Skipped, with a line that says why, where Claude Code or Chromium is not installed.

use std::path::Path;
use std::time::Duration;

use nexus_tests::browser::Browser;
use nexus_tests::command::{self, Running};
use nexus_tests::process::{Node, TIMEOUT, text, three_voters};
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::{skip, wait};
use serde_json::{Value, json};

/// The timeout for the whole script.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(180);

/// Returns Claude Code's script, in which each step waits for the person's previous action.
fn script(folder: &Path) -> Value {
    let call = |name: &str, input: Value, more: Value| {
        let mut step =
            json!({"tool": format!("mcp__plugin_nexus_n2n-nexus__{name}"), "input": input});
        step.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        step
    };
    let joined = folder.join("joined");
    let started = folder.join("started");
    let ids = json!({
        "meetingId": "(?<=\"meetingId\":\")[^\"]+", "messageId": "(?<=\"messageId\":)[0-9]+",
    });
    json!([
        call("send", json!({"to": "anna", "text": "Where do we round?"}), json!({})),
        call("read", json!({}), json!({"until": "on the total"})),
        call("start_meeting", json!({"topic": "Rounding"}), json!({})),
        call(
            "send_message",
            json!({"message": "We round once, on the total.", "draft": true}),
            json!({"touch": started, "wait_file": joined})
        ),
        call("stance", json!({"stance": "endorse"}), json!({"take": ids})),
        call("list_meetings", json!({}), json!({"until": "\"endReason\":\"consensus\""})),
        call(
            "create_task",
            json!({"title": "Tell the shops", "metadata": {"assignee": "anna"}}),
            json!({})
        ),
        call("list_tasks", json!({}), json!({"until": "\"status\":\"completed\""})),
        json!({"text": "claude is done"}),
    ])
}

/// Presses the button with that label, once it is there.
fn press(browser: &mut Browser, label: &str) {
    let button = format!(
        "[...document.querySelectorAll('button')]\
         .find((one) => one.textContent.startsWith('{label}'))"
    );
    browser.wait_for(&button);
    browser.run(&format!("{button}.click()"));
}

/// Waits until the page says something.
fn says(browser: &mut Browser, text: &str) {
    browser.wait_for(&format!("document.body.innerText.includes('{text}')"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_and_claude_code_decide_and_finish_a_task() {
    let (clients, mut browser) = match (Clients::find(), Browser::start().await) {
        (Ok(clients), Ok(browser)) => (clients, browser),
        (Err(why), _) | (_, Err(why)) => {
            skip("a person and Claude Code", why);
            return;
        }
    };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    // The first one leads, and serves neither.
    let [mut third, of_claude, of_anna] = three_voters(["third", "of-claude", "of-anna"]).await;
    let page = of_anna.nexus(&["open", "--as", "anna", "--json"]).await.json();
    browser.open(&text(&page["url"]));
    browser.wait_for("document.querySelector('main h1')");
    known(&of_claude).await;

    let home = Home::new(folder.path(), "claude");
    let data = of_claude.data().to_str().unwrap();
    let mut install = std::process::Command::new(command::binary());
    install.args(["install", "claude", "--data", data]).env_clear();
    install.env("HOME", home.path()).env("PATH", "/usr/bin:/bin");
    let installed = command::run(install).await;
    assert_eq!(installed.code(), 0, "{installed}");
    let model = Model::start(folder.path(), "claude", &script(folder.path())).await;
    let claude = Running::start(clients.installed_claude(&home, &model));

    says(&mut browser, "Where do we round?");
    browser
        .run("document.querySelector('.chat-quick-reply textarea').value = 'Once, on the total.'");
    press(&mut browser, "Send");
    wait::file(&folder.path().join("started"), CLIENT_TIMEOUT).await;
    browser.open(&format!("{}/chat?view=meetings", of_anna.http().url()));
    browser.wait_for("document.querySelector('#meetings a')");
    browser.run("document.querySelector('#meetings a').click()");
    press(&mut browser, "Join to post and approve");
    browser.wait_for("document.querySelector('#composer')");
    third.kill();
    std::fs::write(folder.path().join("joined"), "").unwrap();
    press(&mut browser, "Endorse");
    says(&mut browser, "Decided");

    browser.open(of_anna.http().url());
    press(&mut browser, "Claim");
    browser.open(&format!("{}/tasks/1", of_anna.http().url()));
    says(&mut browser, "In progress");
    press(&mut browser, "Done");
    let ended = claude.wait(CLIENT_TIMEOUT).await;
    let told = format!("{ended}\n{:#}", json!(model.steps()));
    assert!(ended.status.success() && ended.stdout.contains("claude is done"), "{told}");
    assert_eq!((model.mismatch(), browser.errors()), (None, Vec::new()), "{told}");
}

/// Waits until the others know the person.
async fn known(node: &Node) {
    wait::until("anna", TIMEOUT, async || {
        let peers = node.http().get("/api/peers").await.map_err(|failed| failed.to_string())?;
        let mut names = peers["peers"].as_array().unwrap().iter().map(|peer| &peer["name"]);
        if names.any(|name| name == "anna") { Ok(()) } else { Err(peers.to_string()) }
    })
    .await;
}
