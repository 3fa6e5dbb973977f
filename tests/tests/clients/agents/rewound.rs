//! Sessions that the real agents rewound or forked are read, searched and moved with the history
//! that the agents themselves use.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

use nexus_tests::command;
use nexus_tests::process::{Node, start_voters, text};
use nexus_tests::scripted::{Home, Model};
use serde_json::{Value, json};

use crate::agents::clients;
use crate::agents::remote_control::machine;
use crate::agents::terminal_client::CLIENT_TIMEOUT;

/// The prompts of these tests, in the order in which they are sent.
const PROMPTS: [&str; 7] =
    ["<div> fence", "paint-purple", "paint-green", "paint-blue", "paint-red", "fork-1", "fork-2"];

/// An agent that exchanges JSON lines on its standard streams.
struct Agent {
    child: Child,
    lines: Receiver<Value>,
}

impl Agent {
    fn start(command: &mut Command) -> Self {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            let lines = output.lines().map_while(Result::ok);
            lines.filter_map(|it| serde_json::from_str(&it).ok()).try_for_each(|it| sender.send(it))
        });
        Self { child, lines }
    }

    fn codex(mut command: Command) -> Self {
        let mut codex = Self::start(command.arg("app-server"));
        let client = json!({"name": "test", "version": "1"});
        let capabilities = json!({"experimentalApi": true});
        codex.call("initialize", &json!({"clientInfo": client, "capabilities": capabilities}));
        codex
    }

    fn send(&mut self, line: &Value) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    fn until(&self, is_it: impl Fn(&Value) -> bool) -> Value {
        std::iter::repeat_with(|| self.lines.recv_timeout(CLIENT_TIMEOUT).unwrap())
            .find(is_it)
            .unwrap()
    }

    fn call(&mut self, method: &str, params: &Value) -> Value {
        self.send(&json!({"id": method, "method": method, "params": params}));
        let mut answer = self.until(|line| line["id"] == method);
        assert!(answer["error"].is_null(), "{answer}");
        answer["result"].take()
    }

    /// Runs a turn of Codex, and returns its id.
    fn turn(&mut self, thread: &str, prompt: &str) -> Value {
        let input = json!([{"type": "text", "text": prompt}]);
        let mut started = self.call("turn/start", &json!({"threadId": thread, "input": input}));
        self.until(|line| line["method"] == "turn/completed");
        started["turn"]["id"].take()
    }

    /// Runs a turn of Codex, and rewinds it.
    fn discarded_turn(&mut self, thread: &str, prompt: &str) {
        let turn = self.turn(thread, prompt);
        self.call("thread/revert", &json!({"threadId": thread, "beforeTurnId": turn}));
    }

    /// Closes the input, and waits until the agent has written its files and ended.
    fn finish(mut self) {
        drop(self.child.stdin.take());
        while self.lines.recv_timeout(CLIENT_TIMEOUT).is_ok() {}
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

/// Returns the prompts that the model was sent in its last request.
fn sent(model: &Model) -> Vec<&'static str> {
    let input = model.requests().pop().unwrap()["input"].to_string();
    PROMPTS.into_iter().filter(|prompt| input.contains(prompt)).collect()
}

async fn prompts(node: &Node, id: &str) -> Vec<String> {
    let read = node.nexus(&["sessions", id, "--json"]).await.success().json();
    let all = read["transcript"].as_array().unwrap().iter();
    all.filter(|it| it["role"] == "user").map(|it| text(&it["text"])).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn rewound_and_forked_codex_threads_move_with_their_history() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let here = Home::new(folder.path(), "desk");
    let there = Home::new(folder.path(), "sofa");
    let model = Model::start(folder.path(), "both", &json!([])).await;
    let codex = |home| Agent::codex(clients.codex_with_server(home, &model, false));
    let resumed = |home, thread: &str| {
        let mut codex = codex(home);
        codex.call("thread/resume", &json!({"threadId": thread}));
        codex
    };
    let [fence, purple, green, blue, red, fork_1, fork_2] = PROMPTS;
    let mut agent = codex(&here);
    let thread = text(&agent.call("thread/start", &json!({}))["thread"]["id"]);
    agent.turn(&thread, fence);
    agent.discarded_turn(&thread, purple);
    agent.turn(&thread, green);
    let fork = text(&agent.call("thread/fork", &json!({"threadId": thread}))["thread"]["id"]);
    agent.turn(&fork, fork_1);
    agent.finish();

    let nodes = [
        machine("desk", &clients, &here, &model),
        machine("sofa", &clients, &there, &model),
        Node::new("third"),
    ];
    let [desk, sofa, _third] = start_voters(nodes).await;
    for (node, other) in [(&desk, "sofa"), (&sofa, "desk")] {
        let _ended = node.nexus(&["access", "allow", other, "steer"]).await.success();
    }
    let list = desk.nexus(&["sessions", "--json"]).await.json();
    assert_eq!(list["sessions"].as_array().unwrap().len(), 2, "{list}");
    assert_eq!(prompts(&desk, &thread).await, [fence, green]);
    assert_eq!(prompts(&desk, &fork).await, [fence, green, fork_1]);
    let found = desk.nexus(&["agents", "search", purple, "--json"]).await.json();
    assert_eq!(found["hits"], json!([]));
    let one = sofa.nexus(&["agents", "search", "FENCE", "-n", "1"]).await.success();
    assert!(one.stderr.contains("-n 10"), "{one}");

    let _ended = desk.nexus(&["move", &thread, "--to", "sofa"]).await.success();
    let mut agent = resumed(&there, &thread);
    agent.discarded_turn(&thread, blue);
    assert_eq!(sent(&model), [fence, green, blue]);
    agent.turn(&thread, red);
    agent.finish();

    // The fork's parent is there already, and is longer.
    let _ended = desk.nexus(&["move", &fork, "--keep-copy", "on", "sofa"]).await.success();
    let _ended = desk.nexus(&["move", &fork, "--to", "sofa"]).await.success();
    resumed(&there, &fork).turn(&fork, fork_2);
    assert_eq!(sent(&model), [fence, green, fork_1, fork_2]);

    // Codex at the desk has recorded a file that the thread has left since.
    let _ended = sofa.nexus(&["move", &thread, "--to", "desk"]).await.success();
    resumed(&here, &thread).turn(&thread, "continue");
    assert_eq!(sent(&model), [fence, green, red]);
    let used = desk.nexus(&["usage", "--json"]).await.json();
    assert_eq!(used["rows"].as_array().unwrap().len(), 2, "{used}");
}

#[tokio::test(flavor = "multi_thread")]
async fn moving_a_codex_fork_leaves_its_parent_on_the_source() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let here = Home::new(folder.path(), "desk");
    let there = Home::new(folder.path(), "sofa");
    let model = Model::start(folder.path(), "both", &json!([])).await;
    let [fence, purple, green, _, _, fork_1, _] = PROMPTS;
    let mut agent = Agent::codex(clients.codex_with_server(&here, &model, false));
    let thread = text(&agent.call("thread/start", &json!({}))["thread"]["id"]);
    agent.turn(&thread, fence);
    let mistake = agent.turn(&thread, purple);
    let fork = text(&agent.call("thread/fork", &json!({"threadId": thread}))["thread"]["id"]);
    agent.turn(&fork, fork_1);
    agent.call("thread/revert", &json!({"threadId": thread, "beforeTurnId": mistake}));
    agent.turn(&thread, green);
    agent.call("thread/shellCommand", &json!({"threadId": thread, "command": "echo walrus"}));
    agent.until(|line| line["method"] == "turn/completed");
    agent.finish();

    let nodes = [
        machine("desk", &clients, &here, &model),
        machine("sofa", &clients, &there, &model),
        Node::new("third"),
    ];
    let [desk, sofa, _third] = start_voters(nodes).await;
    for (node, other) in [(&desk, "sofa"), (&sofa, "desk")] {
        let _ended = node.nexus(&["access", "allow", other, "steer"]).await.success();
    }
    let moved = desk.nexus(&["move", &fork, "--to", "sofa"]).await.success();
    assert!(moved.stderr.contains(&thread), "{moved}");
    assert_eq!(prompts(&sofa, &fork).await, [fence, purple, fork_1]);
    assert_eq!(prompts(&sofa, &thread).await, [fence, green, "!echo walrus"]);

    // The parent's id is unambiguous, and its own move makes it a session on the target.
    let _ended = desk.nexus(&["move", &thread, "--to", "sofa"]).await.success();
    assert_eq!(prompts(&sofa, &thread).await, [fence, green, "!echo walrus"]);
    let _ended = sofa.nexus(&["move", &thread, "--to", "desk"]).await.success();
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_sessions_show_typed_words_and_no_rewound_turn() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let home = Home::new(folder.path(), "desk");
    let commands = home.path().join(".claude/commands");
    std::fs::create_dir_all(&commands).unwrap();
    std::fs::write(commands.join("tidy.md"), "Tidy up $ARGUMENTS").unwrap();
    let model = Model::start(folder.path(), "desk", &json!([])).await;
    let turn = |prompt: &str, arguments: &[&str]| {
        let mut command = clients.interactive_claude(&home, &model);
        command.args(["-p", prompt, "--output-format", "stream-json", "--verbose"]).args(arguments);
        let mut agent = Agent::start(&mut command);
        drop(agent.child.stdin.take());
        let answer = agent.until(|line| line["type"] == "assistant");
        agent.finish();
        (text(&answer["session_id"]), text(&answer["uuid"]))
    };
    let [fence, purple, green, ..] = PROMPTS;
    let (id, _) = turn("/tidy the marmot module", &[]);
    let (_, answer) = turn(fence, &["--resume", &id]);
    turn(purple, &["--resume", &id]);
    turn(green, &["--resume", &id, "--resume-session-at", &answer]);
    assert_eq!(sent(&model), [fence, green]);

    let mut desk = machine("desk", &clients, &home, &model);
    desk.start(&[]).await;
    assert_eq!(prompts(&desk, &id).await, ["/tidy the marmot module", fence, green]);
    let found = desk.nexus(&["agents", "search", "marmot", "--json"]).await.json();
    assert_eq!(found["hits"][0]["title"], "/tidy the marmot module", "{found}");
}
