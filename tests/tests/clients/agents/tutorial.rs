//! The commands, prompts and output of `ops/docs/start/first-task.md`, with the real clients.
#![expect(clippy::print_stderr, reason = "all of this module is a test")]

use std::path::Path;
use std::process::Command;

use nexus_tests::command;
use nexus_tests::scripted::{Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::agents::clients;
use crate::agents::meeting_turns::turn;
use crate::agents::terminal_client::{
    CLIENT_TIMEOUT, Program, TerminalClient, step, wait_for_marker,
};

const CLAUDE: &str = "claude@project";
const CODEX: &str = "codex@project";

/// Runs before each shell block. Setup accepts its defaults but installs no service, and the
/// clients do nothing, because the test starts them in terminals.
const PRELUDE: &str = r#"
set -eu
exec 2>&1
nexus() {
    if [ "$1" = setup ]; then set -- "$@" --yes --no-service --no-open; fi
    "$BINARY" "$@"
}
claude() { :; }
codex() { :; }
"#;

/// The reader's shell. The node that setup has started is stopped on drop.
struct Shell<'a> {
    home: &'a Home,
    /// The variables with which that node finds the clients and their model.
    variables: Vec<(String, String)>,
}

impl<'a> Shell<'a> {
    /// Prepares a home in which setup finds Claude Code, and the node stays on loopback.
    fn new(machine: &str, home: &'a Home, variables: Vec<(String, String)>) -> Self {
        let data = home.path().join(".local/share/n2n-nexus");
        std::fs::create_dir_all(&data).unwrap();
        std::fs::create_dir_all(home.path().join(".claude")).unwrap();
        let any = "127.0.0.1:0";
        let settings = json!({"name": machine, "http": any, "cluster": any, "mdns": false});
        std::fs::write(data.join("settings.json"), settings.to_string()).unwrap();
        let identity = "[user]\nname = Tester\nemail = tester@localhost\n";
        std::fs::write(home.path().join(".gitconfig"), identity).unwrap();
        Self { home, variables }
    }

    fn command(&self, script: &str) -> Command {
        let mut shell = Command::new("/bin/sh");
        shell.arg("-c").arg(format!("{PRELUDE}{script}")).env_clear();
        shell.current_dir(self.home.path().join("project")).envs(self.variables.iter().cloned());
        shell.env("USER", "ann").env("BINARY", command::binary()).env("NEXUS_DESKTOP", "off");
        shell
    }

    /// Runs the commands of a console block, and checks that they print what the block shows.
    async fn run(&self, block: &str) -> String {
        let (commands, shown): (Vec<_>, Vec<_>) = block.lines().partition(|it| {
            it.starts_with(
                "$ \
                                                                                               ",
            )
        });
        let script: Vec<_> = commands.iter().map(|line| &line[2..]).collect();
        let output = command::run(self.command(&script.join("\n"))).await.success().stdout;
        eprintln!("{}\n{output}", commands.join("\n"));
        for part in shown.iter().flat_map(|line| line.split('…')) {
            assert!(stable_words(&output).contains(&stable_words(part)), "{part:?} is missing");
        }
        output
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

/// Returns a text without its layout, and without ids, times and commits.
fn stable_words(text: &str) -> String {
    let is_commit = |word: &str| word.len() >= 7 && word.chars().all(|it| "abcdef.".contains(it));
    let words =
        text.split_whitespace().filter(|it| !it.contains(char::is_numeric) && !is_commit(it));
    words.collect::<Vec<_>>().join(" ")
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
    let position = json!({"message": "Text is enough for one line."});
    let [join, answer] = turn(of, "position", "Text or JSON", "send_message", position);
    let decision = json!({"message": "Return JSON with one field, text.", "draft": true});
    let [read, draft] = turn(of, "draft", "add a language", "send_message", decision);
    let greeting = json!({"file_path": "hello.txt", "content": "Hello, world\n"});
    json!([
        of.tool("peers", json!({})),
        step(of.tool("send", json!({"to": CODEX, "text": "ping"})), json!({"expect": CODEX})),
        {"text": "sent", "expect": "messageId", "touch": folder.join("sent")},
        step(of.tool("read", json!({})), json!({"after": "pong"})),
        {"text": "it replied", "expect": "pong", "touch": folder.join("greeted")},
        {"tool": "Write", "input": greeting, "after": "Task 1: Write a greeting"},
        {"text": "I wrote the greeting."},
        join,
        answer,
        read,
        draft,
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
        reply("What are you working on", "Nothing yet."),
        {"text": "replied", "expect": "messageId"},
    ])
}

fn second_codex_script() -> Value {
    let (of, position) = (
        Program::Codex,
        json!({"message": "JSON, so that we can add a \
                                                             language."}),
    );
    let [join, answer] = turn(of, "position", "Text or JSON", "send_message", position);
    let [read, endorse] = turn(of, "stance", "one field", "stance", json!({"stance": "endorse"}));
    json!([{"text": "hi"}, join, answer, read, endorse])
}

fn page(name: &str) -> String {
    std::fs::read_to_string(command::clients().join("../../ops/docs").join(name)).unwrap()
}

#[test]
fn the_translation_has_the_same_commands_and_output() {
    let (original, translated) = (page("start/first-task.md"), page("start/tutorial.zh-CN.md"));
    assert_eq!(blocks::<14>(&translated, "console"), blocks::<14>(&original, "console"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tutorial_works_in_empty_homes() {
    let Some(clients) = clients() else { return };
    let page = page("start/first-task.md");
    let [setup, start_codex, start_claude, peers, send, rest @ ..] = blocks::<14>(&page, "console");
    let [add_repo, add, show, approve, invite, second_setup, all_peers, meeting, search] = rest;
    let [codex_prompt, claude_prompt] = blocks(&page, "text");

    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let home = Home::new(folder, "home");
    let claude_model = Model::start(folder, "claude", &claude_script(folder)).await;
    let codex_model = Model::start(folder, "codex", &codex_script(folder)).await;
    // Building the commands writes the clients' settings, which setup then edits.
    let claude = Program::Claude.command(&clients, &home, &claude_model);
    let codex = Program::Codex.command(&clients, &home, &codex_model);
    let desk = Shell::new("desk", &home, clients.variables(&home, &claude_model));
    assert!(desk.run(setup).await.contains(claude_prompt));

    desk.run(start_codex).await;
    let codex = TerminalClient::start(Program::Codex, "codex", codex_model, &codex).await;
    codex.prompt(codex_prompt).await;
    desk.run(start_claude).await;
    let claude = TerminalClient::start(Program::Claude, "claude", claude_model, &claude).await;
    desk.wait_for_agent(CODEX, &["listening"]).await;
    desk.wait_for_agent(CLAUDE, &["listening", "idle"]).await;
    desk.run(peers).await;

    claude.prompt(claude_prompt).await;
    wait_for_marker(folder, "greeted", &[&claude, &codex]).await;
    desk.wait_for_agent(CODEX, &["listening"]).await;
    for block in [send, add_repo, add] {
        desk.run(block).await;
    }
    desk.wait_for_review().await;
    desk.run(show).await;
    desk.run(approve).await;

    let home = Home::new(folder, "second");
    let model = Model::start(folder, "second", &second_codex_script()).await;
    let mut second = Program::Codex.command(&clients, &home, &model);
    let (api, config) = (home.path().join("api"), home.path().join(".codex/config.toml"));
    std::fs::write(config, format!("[projects.{}]\ntrust_level = \"trusted\"\n", json!(api)))
        .unwrap();
    let lap = Shell::new("lap", &home, clients.variables(&home, &model));
    let invite = desk.run(invite).await;
    lap.run(&format!("$ {}", invite.lines().find(|line| line.contains("mktemp")).unwrap())).await;
    lap.run(second_setup).await;
    let second = TerminalClient::start(Program::Codex, "api", model, second.current_dir(api)).await;
    second.prompt(codex_prompt).await;
    desk.wait_for_agent("codex@api", &["listening"]).await;
    for block in [all_peers, meeting, search] {
        desk.run(block).await;
    }
}
