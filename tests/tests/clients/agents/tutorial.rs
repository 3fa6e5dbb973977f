//! The commands and prompts of `ops/docs/tutorial.md`, in an empty home with the real clients.

use std::path::Path;
use std::process::Command;

use nexus_tests::command;
use nexus_tests::scripted::{Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::agents::clients;
use crate::agents::terminal_client::{
    CLIENT_TIMEOUT, Program, TerminalClient, step, wait_for_marker,
};

const CLAUDE: &str = "claude@project";
const CODEX: &str = "codex@project";

/// Runs before each shell block. Setup accepts its defaults but installs no service, and the
/// clients only print their names, because the test starts them in terminals.
const PRELUDE: &str = r#"
set -eu
nexus() {
    if [ "$1" = setup ]; then set -- "$@" --yes --no-service --no-open; fi
    "$BINARY" "$@"
}
claude() { echo claude; }
codex() { echo codex; }
"#;

/// The reader's shell. The node that setup has started is stopped on drop.
struct Shell<'a> {
    home: &'a Home,
    /// The variables with which that node finds the clients and their model.
    variables: Vec<(String, String)>,
}

impl<'a> Shell<'a> {
    /// Prepares a home in which setup finds Claude Code, and the node stays on loopback.
    fn new(home: &'a Home, variables: Vec<(String, String)>) -> Self {
        let data = home.path().join(".local/share/n2n-nexus");
        std::fs::create_dir_all(&data).unwrap();
        std::fs::create_dir_all(home.path().join(".claude")).unwrap();
        let settings = json!({"http": "127.0.0.1:0", "cluster": "127.0.0.1:0", "mdns": false});
        std::fs::write(data.join("settings.json"), settings.to_string()).unwrap();
        let identity = "[user]\nname = Tester\nemail = tester@localhost\n";
        std::fs::write(home.path().join(".gitconfig"), identity).unwrap();
        Self { home, variables }
    }

    fn command(&self, script: &str) -> Command {
        let mut shell = Command::new("/bin/sh");
        shell.arg("-c").arg(format!("{PRELUDE}{script}")).env_clear();
        shell.current_dir(self.home.path().join("project")).envs(self.variables.iter().cloned());
        shell.env("USER", "tester").env("BINARY", command::binary());
        shell
    }

    /// Runs a script, and checks that it succeeds and prints each of these texts.
    async fn run(&self, script: &str, expected: &[&str]) {
        let output = command::run(self.command(script)).await.success();
        for text in expected {
            assert!(output.stdout.contains(text), "{script} must print {text:?}: {output}");
        }
    }

    /// Waits until an agent is listed with one of these statuses.
    async fn wait_for_agent(&self, name: &str, statuses: &[&str]) {
        wait::until(&format!("{name} in {statuses:?}"), CLIENT_TIMEOUT, async || {
            let list = command::run(self.command("nexus peers --json")).await.success().json();
            let is_it = |peer: &Value| {
                peer["name"] == name && statuses.iter().any(|it| peer["status"] == *it)
            };
            let is_listed = list["peers"].as_array().unwrap().iter().any(is_it);
            if is_listed { Ok(()) } else { Err(list) }
        })
        .await;
    }

    /// Waits until the first task is in review.
    async fn wait_for_review(&self) {
        wait::until("the task in review", CLIENT_TIMEOUT, async || {
            let show = self.command("nexus task show 1 --json");
            let shown = command::run(show).await.success().json();
            if shown["task"]["stage"] == "review" { Ok(()) } else { Err(shown) }
        })
        .await;
    }
}

impl Drop for Shell<'_> {
    fn drop(&mut self) {
        // Setup may have failed before it started the node.
        self.command("nexus down").output().ok();
    }
}

/// Returns the code blocks in one language. Fails unless there are `N`, so that none is left out.
fn blocks<'a, const N: usize>(page: &'a str, language: &str) -> [&'a str; N] {
    let fenced = page.split("```").skip(1).step_by(2);
    let found: Vec<&str> =
        fenced.filter_map(|block| block.strip_prefix(language)).map(str::trim).collect();
    found.try_into().unwrap()
}

/// Returns the script of Claude Code, which greets Codex and is woken by the reply. The rest is
/// for the agent that is started for the task.
fn claude_script(folder: &Path) -> Value {
    let of = Program::Claude;
    let greeting = json!({"file_path": "hello.txt", "content": "Hello, world\n"});
    json!([
        of.tool("peers", json!({})),
        step(of.tool("send", json!({"to": CODEX, "text": "ping"})), json!({"expect": CODEX})),
        {"text": "sent", "expect": "messageId", "touch": folder.join("sent")},
        step(of.tool("read", json!({})), json!({"after": "pong"})),
        {"text": "it replied", "expect": "pong", "touch": folder.join("greeted")},
        {"tool": "Write", "input": greeting, "after": "Task 1: Write a greeting"},
        {"text": "I wrote the greeting."},
    ])
}

/// Returns the script of Codex, which replies to Claude Code and to the reader.
fn codex_script(folder: &Path) -> Value {
    let of = Program::Codex;
    let read = |after: &str| step(of.tool("read", json!({})), json!({"after": after}));
    let reply = |to: &str, text: &str| {
        let call = of.tool("reply", json!({"text": text, "expectsReply": false}));
        step(call, json!({"expect": to, "take": {"messageId": "dm-[0-9]+"}}))
    };
    json!([
        {"text": "hi"},
        read("ping"),
        step(reply("ping", "pong"), json!({"wait_file": folder.join("sent")})),
        {"text": "replied", "expect": "messageId"},
        read("What are you working on"),
        reply("What are you working on", "nothing yet"),
        {"text": "replied", "expect": "messageId", "touch": folder.join("answered")},
    ])
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tutorial_works_in_an_empty_home() {
    let Some(clients) = clients() else { return };
    let page = command::clients().join("../../ops/docs/tutorial.md");
    let page = std::fs::read_to_string(page).unwrap();
    let [setup, start_codex, start_claude, peers, send, inbox, add_repo, add, show, approve] =
        blocks(&page, "sh");
    let [codex_prompt, claude_prompt] = blocks(&page, "text");

    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let home = Home::new(folder, "home");
    let claude_model = Model::start(folder, "claude", &claude_script(folder)).await;
    let codex_model = Model::start(folder, "codex", &codex_script(folder)).await;
    // Building the commands writes the clients' settings, which setup then edits.
    let claude = Program::Claude.command(&clients, &home, &claude_model);
    let codex = Program::Codex.command(&clients, &home, &codex_model);
    let shell = Shell::new(&home, clients.variables(&home, &claude_model));
    shell.run(setup, &["Connected Claude Code.", "Connected Codex.", claude_prompt]).await;

    shell.run(start_codex, &["codex"]).await;
    let codex = TerminalClient::start(Program::Codex, "codex", codex_model, &codex).await;
    codex.prompt(codex_prompt).await;
    shell.run(start_claude, &["claude"]).await;
    let claude = TerminalClient::start(Program::Claude, "claude", claude_model, &claude).await;
    shell.wait_for_agent(CODEX, &["listening"]).await;
    shell.wait_for_agent(CLAUDE, &["listening", "idle"]).await;
    shell.run(peers, &[CLAUDE, CODEX]).await;

    claude.prompt(claude_prompt).await;
    wait_for_marker(folder, "greeted", &[&claude, &codex]).await;

    shell.wait_for_agent(CODEX, &["listening"]).await;
    shell.run(send, &["Sent to codex@project."]).await;
    wait_for_marker(folder, "answered", &[&codex]).await;
    shell.run(inbox, &[CODEX, "nothing yet"]).await;

    shell.run(add_repo, &["Added project."]).await;
    shell.run(add, &["in the repository project"]).await;
    shell.wait_for_review().await;
    let summary = "The agent's summary:\n  I wrote the greeting.";
    shell.run(show, &["Check (run by nexus):", "passed on commit", summary, "+Hello, world"]).await;
    shell.run(approve, &["Task 1 is done. It landed on main", "Hello, world"]).await;
}
