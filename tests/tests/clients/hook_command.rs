//! `nexus hook` as clients run it: it reports events, delivers notifications, and never breaks the
//! client.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use nexus_rt::platform;
use nexus_tests::call::Caller;
use nexus_tests::command::{self, Output, Running};
use nexus_tests::process::{Node, TIMEOUT};
use nexus_tests::wait;
use serde_json::{Value, json};

/// Starts a process that stands in for the client.
fn client() -> Running {
    let mut command = Command::new("sleep");
    command.arg("600");
    Running::start(command)
}

/// Returns the command of a hook of Claude Code that runs as `client`, as the plugin has it.
fn hook(node: &Node, arguments: &[&str], client: &Running, session: &str) -> Command {
    let program = command::binary().with_file_name("nexus-hook");
    let mut command = node.command_of(&program, &[&["claude"], arguments].concat());
    command
        .env("CLAUDE_PID", client.pid().to_string())
        .env("CLAUDE_CODE_SESSION_ID", session)
        .env("CLAUDE_CODE_SESSION_ATTENDED", "1");
    command
}

/// Returns the command of a hook of Codex, in whose home a script may stand for `codex`.
fn codex_hook(node: &Node, home: &Path) -> Command {
    let mut command = node.command(&["hook", "codex"]);
    command.env("CODEX_HOME", home).env("NEXUS_CODEX_COMMAND", home.join("codex"));
    command
}

fn event(name: &str, session: &str) -> Value {
    json!({"hook_event_name": name, "session_id": session, "cwd": "/src/app"})
}

async fn run(command: Command, input: &[u8]) -> Output {
    Running::with_stdin(command, input).wait(TIMEOUT).await
}

async fn send(node: &Node, to: &str, text: &str) {
    let by = Caller::Codex("sender".to_owned());
    let sent = node.http().call_as(&by, "send", json!({"to": to, "text": text}), None).await;
    sent.unwrap_or_else(|failed| panic!("{text}: {failed}"));
}

/// Waits until others see that a conversation reacts at once.
async fn wait_listening(node: &Node) {
    wait::until("listening", TIMEOUT, async || {
        let list = node.http().get("/api/peers").await.unwrap();
        let is_listening =
            list["peers"].as_array().unwrap().iter().any(|p| p["status"] == "listening");
        if is_listening { Ok(()) } else { Err(list) }
    })
    .await;
}

/// Waits until the sender of the newest message knows that it was announced.
async fn wait_announced(node: &Node) {
    wait::until("announced", TIMEOUT, async || {
        let receipts = node.http().get("/api/receipts?of=codex:sender").await.unwrap();
        if receipts["receipts"][0]["state"] == "announced" { Ok(()) } else { Err(receipts) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hook_prints_the_clients_format_and_wakes_it() {
    let node = Node::bootstrap("desk").await;
    let client = client();
    let tell = async |name: &str| {
        let input = event(name, "c").to_string();
        let ended = run(hook(&node, &[], &client, "c"), input.as_bytes()).await;
        assert_eq!((ended.code(), ended.stderr.as_str()), (0, ""), "{ended}");
        ended.stdout
    };
    let shown: Value = serde_json::from_str(&tell("SessionStart").await).unwrap();
    let shown = &shown["hookSpecificOutput"];
    assert_eq!(shown["hookEventName"], "SessionStart");
    assert!(shown["additionalContext"].as_str().unwrap().contains("claude@app"), "{shown}");
    assert_eq!(tell("UserPromptSubmit").await, "");
    send(&node, "claude:c", "one?").await;
    let held: Value = serde_json::from_str(&tell("Stop").await).unwrap();
    assert_eq!(held["decision"], "block");
    assert!(held["reason"].as_str().unwrap().contains("\"one?\""), "{held}");
    assert!(tell("Stop").await.contains("waits for an answer"));
    assert_eq!(tell("Stop").await, "");

    // Claude Code's second hook runs in the background, and its output starts a turn.
    let stop = event("Stop", "c").to_string();
    let waiting = Running::with_stdin(hook(&node, &["--wait"], &client, "c"), stop.as_bytes());
    wait_listening(&node).await;
    send(&node, "claude:c", "two").await;
    let woken = waiting.wait(TIMEOUT).await;
    assert_eq!((woken.code(), woken.stdout.as_str()), (2, ""), "{woken}");
    assert!(woken.stderr.contains("\"two\""), "{woken}");
}

#[tokio::test(flavor = "multi_thread")]
async fn monitor_prints_a_line_per_message_and_exits_with_its_client() {
    let mut node = Node::bootstrap("desk").await;
    let client = client();
    let started = event("SessionStart", "c").to_string();
    assert_eq!(run(hook(&node, &[], &client, "c"), started.as_bytes()).await.code(), 0);
    let mut monitor = Running::start(hook(&node, &["--monitor"], &client, "c"));
    let lines = async |wanted: usize| {
        wait::until(&format!("{wanted} lines"), TIMEOUT, async || {
            let lines: Vec<String> = monitor.stdout().lines().map(str::to_owned).collect();
            if lines.len() >= wanted { Ok(lines) } else { Err(format!("{lines:?}")) }
        })
        .await
    };
    send(&node, "claude:c", "one").await;
    assert!(lines(1).await[0].contains("\"one\""));
    // Once the announcement is in the log, a crash does not repeat it.
    wait_announced(&node).await;
    node.kill();
    node.start(&[]).await;
    send(&node, "claude:c", "two").await;
    let all = lines(2).await;
    assert!(all.len() == 2 && all[1].contains("\"two\"") && !all[1].contains("\"one\""), "{all:?}");
    assert!(monitor.is_running());
    drop(client);
    let ended = monitor.wait(TIMEOUT).await;
    assert_eq!(ended.code(), 0, "{ended}");
}

#[tokio::test(flavor = "multi_thread")]
async fn hook_succeeds_silently_on_bad_input_or_without_a_node() {
    let mut node = Node::bootstrap("desk").await;
    let client = client();
    let long = format!(
        r#"{{"hook_event_name": "PostToolUse", "session_id": "c", "tool_response": "{}"}}"#,
        "x".repeat(10 << 20)
    );
    let emoji = r#"{"hook_event_name": "UserPromptSubmit", "session_id": "c", "prompt": "\ud83d"}"#;
    let inputs: [&[u8]; 9] = [
        b"",
        b"not json",
        b"{\"half\": ",
        b"[1, 2]",
        b"\xff\xfe\x00",
        br#"{"hook_event_name": "PostToolUse"}"#,
        br#"{"hook_event_name": "SomethingNew", "session_id": "c"}"#,
        emoji.as_bytes(),
        long.as_bytes(),
    ];
    for is_away in [false, true] {
        for input in inputs {
            let ended = run(hook(&node, &[], &client, "c"), input).await;
            let shown = String::from_utf8_lossy(input.get(..60).unwrap_or(input)).into_owned();
            assert_eq!((ended.code(), ended.stderr.as_str()), (0, ""), "{shown}: {ended}");
            assert_eq!(ended.stdout, "", "{shown}");
        }
        if !is_away {
            node.terminate().await;
        }
    }
    // A server that is not a node.
    let stranger = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut command = hook(&node, &[], &client, "c");
    command.env("NEXUS_ENDPOINT", format!("http://{}", stranger.local_addr().unwrap()));
    let ended = run(command, event("Stop", "c").to_string().as_bytes()).await;
    assert_eq!((ended.code(), ended.stdout.as_str(), ended.stderr.as_str()), (0, "", ""));
    assert!(command::binary().exists());
}

/// `claude -p` and `codex exec` end only when their hooks have.
#[tokio::test(flavor = "multi_thread")]
async fn unattended_run_ends_despite_unread_mail() {
    let node = Node::bootstrap("desk").await;
    let client = client();
    let home = tempfile::tempdir().unwrap();
    let record = home.path().join("rollout.jsonl");
    std::fs::write(&record, r#"{"payload":{"source":"exec"}}"#).unwrap();
    for client_name in ["claude", "codex"] {
        let mut stop = event("Stop", "s");
        stop["transcript_path"] = json!(record);
        let started = |more: &[&str], attended: &str| {
            let mut command = match client_name {
                "claude" => hook(&node, &[], &client, "s"),
                _ => codex_hook(&node, home.path()),
            };
            command.args(more).env("CLAUDE_CODE_SESSION_ATTENDED", attended);
            command
        };
        node.http().hook(client_name, &event("SessionStart", "s")).await.unwrap();
        send(&node, &format!("{client_name}:s"), "one").await;
        for more in [&[][..], &["--wait"]] {
            let ended = run(started(more, "0"), stop.to_string().as_bytes()).await;
            let said = (ended.code(), ended.stdout.as_str(), ended.stderr.as_str());
            assert_eq!(said, (0, "", ""), "{client_name} {more:?}");
        }
        // With a user present, the same `Stop` is blocked.
        stop["transcript_path"] = Value::Null;
        let ended = run(started(&[], "1"), stop.to_string().as_bytes()).await;
        assert_eq!(ended.json()["decision"], "block", "{client_name}: {ended}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn listening_turn_continues_with_the_next_message() {
    let node = Node::bootstrap("desk").await;
    let home = tempfile::tempdir().unwrap();
    let by = Caller::Codex("x".to_owned());
    node.http().call_as(&by, "listen", json!({"on": true}), None).await.unwrap();
    let stop = event("Stop", "x").to_string();
    let listening = Running::with_stdin(codex_hook(&node, home.path()), stop.as_bytes());
    wait_listening(&node).await;
    send(&node, "codex:x", "one").await;
    let held = listening.wait(TIMEOUT).await.success().json();
    assert_eq!(held["decision"], "block");
    assert!(held["reason"].as_str().unwrap().contains("\"one\""), "{held}");
}

/// A fake `codex queue` that records its arguments, and fails the first time.
const CODEX: &str = r#"#!/bin/sh
at=1
while ! mkdir "$0.$at" 2>/dev/null; do at=$((at + 1)); done
printf '%s' "$*" >"$0.$at/new" && mv "$0.$at/new" "$0.$at/said"
[ "$at" -gt 1 ]
"#;

#[tokio::test(flavor = "multi_thread")]
async fn failed_codex_queue_command_is_retried() {
    let node = Node::bootstrap("desk").await;
    let home = tempfile::tempdir().unwrap();
    let codex = home.path().join("codex");
    std::fs::write(&codex, CODEX).unwrap();
    std::fs::set_permissions(&codex, Permissions::from_mode(0o755)).unwrap();
    let tell = async |event: Value| {
        let command = codex_hook(&node, home.path());
        run(command, event.to_string().as_bytes()).await.success().stdout
    };
    tell(event("SessionStart", "x")).await;
    assert_eq!(tell(event("Stop", "x")).await, "", "Codex does not wait for news");
    wait_listening(&node).await;
    send(&node, "codex:x", "one").await;
    let said = async |at: u32| {
        let file = home.path().join(format!("codex.{at}/said"));
        wait::file(&file, TIMEOUT).await;
        std::fs::read_to_string(file).unwrap()
    };
    let first = said(1).await;
    let second = said(2).await;
    let text =
        first.strip_prefix("queue --thread x --message ").unwrap_or_else(|| panic!("{first}"));
    assert!(text.starts_with("[nexus] 1 new direct message") && text.contains("\"one\""), "{text}");
    assert_eq!(first, second);
    wait_announced(&node).await;
    // The turn begins with that text as its prompt, and nothing of it comes again.
    let mut prompt = event("UserPromptSubmit", "x");
    prompt["prompt"] = json!(text);
    assert_eq!(tell(prompt.clone()).await, "");
    prompt["prompt"] = json!("go on");
    assert_eq!(tell(prompt).await, "");
    assert!(!home.path().join("codex.3").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_hook_exits_with_codex() {
    let node = Node::bootstrap("desk").await;
    let home = tempfile::tempdir().unwrap();
    let stop = home.path().join("stop.json");
    std::fs::write(&stop, event("Stop", "x").to_string()).unwrap();
    node.http().hook("codex", &event("SessionStart", "x")).await.unwrap();
    // The shell stands for Codex, which starts its hooks itself.
    let waits = r#""$0" hook codex --wait <"$1" & echo $! && wait"#;
    let mut shell = Command::new("sh");
    shell.args(["-c", waits]).arg(command::binary()).arg(&stop);
    shell.env("NEXUS_ROOT", node.data()).env("CODEX_HOME", home.path());
    let codex = Running::start(shell);
    wait_listening(&node).await;
    let process: u32 = codex.stdout().trim().parse().unwrap();
    let executable = platform::process_executable(process).unwrap();
    assert!(
        executable.file_name().unwrap().to_string_lossy().contains("nexus"),
        "{process}: {}",
        executable.display()
    );
    drop(codex);
    wait::until("the end of the wait", TIMEOUT, async || {
        let is_over = platform::process_start(process).is_none();
        if is_over { Ok(()) } else { Err(format!("process {process} still runs")) }
    })
    .await;
}

/// One Codex server runs many sessions, so its exit alone would let waiters pile up.
#[tokio::test(flavor = "multi_thread")]
async fn waiting_hook_exits_with_its_session_while_codex_runs_on() {
    let node = Node::bootstrap("desk").await;
    let home = tempfile::tempdir().unwrap();
    let start_waiter = async |session: &str| {
        node.http().hook("codex", &event("SessionStart", session)).await.unwrap();
        let mut command = codex_hook(&node, home.path());
        command.arg("--wait");
        Running::with_stdin(command, event("Stop", session).to_string().as_bytes())
    };
    let ending = start_waiter("ending").await;
    let mut staying = start_waiter("staying").await;
    wait::until("two waiters", TIMEOUT, async || {
        let list = node.http().get("/api/peers").await.unwrap();
        let peers = list["peers"].as_array().unwrap().iter();
        if peers.filter(|it| it["status"] == "listening").count() == 2 { Ok(()) } else { Err(list) }
    })
    .await;

    node.http().hook("codex", &event("SessionEnd", "ending")).await.unwrap();
    assert_eq!(ending.wait(TIMEOUT).await.code(), 0);
    assert!(staying.is_running());
}
