//! The commands, prompts and output of the tutorial in `ops/docs/start`, with the real clients.
#![expect(clippy::print_stderr, reason = "all of this module is a test")]

use std::path::Path;
use std::process::Command;

use nexus_tests::command::{self, Running};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::agents::clients;
use crate::agents::terminal_client::{
    CLIENT_TIMEOUT, Program, TerminalClient, step, wait_for_marker,
};

const PAGES: [&str; 5] =
    ["first-conversation", "second-machine", "first-meeting", "first-task", "first-failover"];
const CLAUDE: &str = "claude@project";
const CODEX: &str = "codex@project";

/// Runs before each shell block. Setup accepts its defaults, but installs no service.
const PRELUDE: &str = r#"
set -eu
exec 2>&1
nexus() {
    if [ "$1" = setup ]; then set -- "$@" --yes --no-service --no-open; fi
    "$BINARY" "$@"
}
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
        let is_command = |line: &&str| line.starts_with("$ ");
        let (commands, shown): (Vec<_>, Vec<_>) = block.lines().partition(is_command);
        let script: Vec<_> = commands.iter().map(|line| &line[2..]).collect();
        let running = Running::start(self.command(&script.join("\n")));
        let output = running.wait(CLIENT_TIMEOUT).await.success().stdout;
        eprintln!("{}\n{output}", commands.join("\n"));
        for part in shown.iter().flat_map(|line| line.split('…')) {
            assert!(stable_words(&output).contains(&stable_words(part)), "{part:?} is missing");
        }
        output
    }

    /// Invites another machine with a console block, and pastes the printed command there.
    async fn invite(&self, block: &str, other: &Shell<'_>) {
        let printed = self.run(block).await;
        let command = printed.lines().find(|line| line.contains("mktemp")).unwrap();
        other.run(&format!("$ {command}")).await;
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

/// Returns the script of Claude Code, which greets Codex and is woken by the reply.
fn claude_script(folder: &Path) -> Value {
    let of = Program::Claude;
    json!([
        of.tool("peers", json!({})),
        step(of.tool("send", json!({"to": CODEX, "text": "ping"})), json!({"expect": CODEX})),
        {"text": "sent", "expect": "messageId", "touch": folder.join("sent")},
        step(of.tool("read", json!({})), json!({"after": "pong"})),
        {"text": "it replied", "expect": "pong", "touch": folder.join("greeted")},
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
        read("Which tests are failing"),
        reply("Which tests are failing", "None of them."),
        {"text": "replied", "expect": "messageId"},
    ])
}

/// Returns the scripts of the agents that the tutorial starts on the first machine. That of the
/// second task waits until its machine has stopped.
fn desk_scripts(folder: &Path) -> Value {
    let coffee = r#"echo 'PRICES = {"tea": 3, "coffee": 4}' > shop.py"#;
    let working = folder.join("working");
    let stopped = folder.join("stopped");
    json!({
        "Task 1: ": [Program::Claude.shell(coffee), {"text": "I added coffee."}],
        "Task 2: ": [
            Program::Claude.shell("echo 'ITEMS = []' > cart.py"),
            {"text": "Too late.", "touch": working, "wait_file": stopped},
        ],
        ", as claude": [
            {"text": "Cents, because floats round badly."},
            {"text": "DRAFT: Store prices as whole cents, in PRICES_IN_CENTS."},
        ],
        ", as critic": [{"text": "Cents, if the names say so."}, {"text": "ENDORSE"}],
    })
}

fn page(name: &str) -> String {
    let path = command::clients().join(format!("../../ops/docs/start/{name}.md"));
    std::fs::read_to_string(path).unwrap()
}

#[test]
fn the_translation_has_the_same_commands_and_output() {
    let original = PAGES.map(page).concat();
    let translated = page("tutorial.zh-CN");
    assert_eq!(blocks::<21>(&translated, ""), blocks::<21>(&original, ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn meeting_task_and_failover_work_in_empty_homes() {
    let Some(clients) = clients() else { return };
    let [conversation, machine, meeting, task, failover] = PAGES.map(page);
    let [setup, _, _] = blocks(&conversation, "console");
    let [invite, join, _] = blocks(&machine, "console");
    let [add_repo, add] = blocks(&task, "console");
    let [test_file] = blocks(&task, "python");
    let [clone, worker, start, down, follow, inbox] = blocks(&failover, "console");

    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let home = Home::new(folder, "home");
    let model = Model::start(folder, "desk", &desk_scripts(folder)).await;
    // Building the command writes the client's settings, which setup then edits.
    let _claude = Program::Claude.command(&clients, &home, &model);
    let desk = Shell::new("desk", &home, clients.variables(&home, &model));
    desk.run(setup).await;
    for block in blocks::<3>(&meeting, "console") {
        desk.run(block).await;
    }

    std::fs::write(home.path().join("project/test_shop.py"), test_file).unwrap();
    desk.run(add_repo).await;
    // Only a terminal gets the diff and the questions, so these commands replace them.
    let review = "$ nexus task show 1\n$ nexus task approve 1 --wait\n$ git pull nexus main";
    desk.run(&format!("{add}\n{review}")).await;

    let home = Home::new(folder, "second");
    let steps = json!([
        step(Program::Claude.shell("cat cart.py"), json!({"after": "was interrupted"})),
        {"text": "I added the cart.", "expect": "ITEMS"},
    ]);
    let second_model = Model::start(folder, "lap", &steps).await;
    let _claude = Program::Claude.command(&clients, &home, &second_model);
    let lap = Shell::new("lap", &home, clients.variables(&home, &second_model));
    desk.invite(invite, &lap).await;
    lap.run(join).await;
    lap.run(clone).await;
    // The second worker comes after the task, so that the task starts on the first.
    desk.run(start).await;
    wait::file(&folder.join("working"), CLIENT_TIMEOUT).await;
    lap.run(worker).await;
    desk.run(down).await;
    std::fs::write(folder.join("stopped"), "").unwrap();
    lap.run(follow).await;
    lap.run(inbox).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn first_conversation_needs_no_repository_and_crosses_machines() {
    let Some(clients) = clients() else { return };
    let [conversation, machine, ..] = PAGES.map(page);
    let [setup, peers, send] = blocks(&conversation, "console");
    let [codex_prompt, claude_prompt] = blocks(&conversation, "text");
    let [invite, join, send_across] = blocks(&machine, "console");

    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let home = Home::new(folder, "home");
    let claude_model = Model::start(folder, "claude", &claude_script(folder)).await;
    let codex_model = Model::start(folder, "codex", &codex_script(folder)).await;
    // Building the commands writes the clients' settings, which setup then edits.
    let claude = Program::Claude.command(&clients, &home, &claude_model);
    let codex = Program::Codex.command(&clients, &home, &codex_model);
    let desk = Shell::new("desk", &home, clients.variables(&home, &claude_model));
    desk.run(setup).await;

    let codex = TerminalClient::start(Program::Codex, "codex", codex_model, &codex).await;
    codex.prompt(codex_prompt).await;
    let claude = TerminalClient::start(Program::Claude, "claude", claude_model, &claude).await;
    desk.wait_for_agent(CODEX, &["listening"]).await;
    desk.wait_for_agent(CLAUDE, &["listening", "idle"]).await;
    desk.run(peers).await;

    claude.prompt(claude_prompt).await;
    wait_for_marker(folder, "greeted", &[&claude, &codex]).await;
    desk.wait_for_agent(CODEX, &["listening"]).await;
    desk.run(send).await;

    let second_home = Home::new(folder, "second");
    let idle_model = Model::start(folder, "lap", &json!([])).await;
    let lap = Shell::new("lap", &second_home, clients.variables(&second_home, &idle_model));
    desk.invite(invite, &lap).await;
    lap.run(join).await;
    lap.wait_for_agent(CODEX, &["listening"]).await;
    lap.run(send_across).await;
}
