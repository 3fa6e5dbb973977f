//! A conversation that is sent to the background continues under a new session id. It still gets
//! mail by its name, and prompts from those who may steer it.

use std::process::Command;

use nexus_tests::call::Caller;
use nexus_tests::command;
use nexus_tests::process::{Node, text};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::wait;
use serde_json::json;

use crate::agents::remote_control::{WORK, busy_step, last_run, machine, says, session};
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program, TerminalClient, wait_for_marker};
use crate::agents::{answers, clients, wait_for_status};

/// Stops Claude Code's background sessions on drop.
struct Background(Command);

impl Drop for Background {
    fn drop(&mut self) {
        // If it has not begun, there is nothing to end.
        self.0.output().ok();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_is_reached_by_its_name_in_the_background() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let node = Node::bootstrap("sole").await;
    let answering = ("answering", answers(Program::Claude, folder));
    let answering =
        TerminalClient::launch(&clients, Program::Claude, answering, &node, folder).await;
    wait_for_marker(folder, "named", &[&answering]).await;
    let before = wait_for_status(&node, "answerer", "listening").await;

    let home = Home::new(folder, "answering");
    let _background = Background(clients.stop_background(&home));
    // The program in the terminal ends then.
    answering.type_until("/background", || answering.terminal.has_ended()).await;
    let writer = Caller::Codex("writer".to_owned());
    let known = wait_for_status(&node, "answerer", "listening").await;
    assert_eq!(known["id"], before["id"]);
    let ping = json!({"to": "answerer", "text": "ping"});
    node.http().call_as(&writer, "send", ping, None).await.unwrap();
    wait::until("the answer", CLIENT_TIMEOUT, async || {
        let read = node.http().call_as(&writer, "read", json!({}), None).await.unwrap();
        if read["messages"][0]["text"] == "pong" { Ok(()) } else { Err(format!("{answering}")) }
    })
    .await;
    answering.assert_read_once("ping");
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_in_the_background_is_written_to_as_its_user() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let program = Program::Claude;
    let steps =
        json!([{"text": "ready"}, says("last line", folder, "one"), busy_step(program, folder)]);
    let home = Home::new(folder, "desk");
    let model = Model::start(folder, "desk", &steps).await;
    let mut desk = machine("desk", &clients, &home, &model);
    desk.start(&[]).await;
    let client = TerminalClient::launch_in(&clients, program, "desk", (&home, model), &desk).await;
    let id = text(&session(&desk, "desk", false).await["id"]);
    let _background = Background(clients.stop_background(&home));
    // The session continues under a new id, which the node has not seen yet.
    client.type_until("/background", || client.terminal.has_ended()).await;
    wait::until("its start in the background", CLIENT_TIMEOUT, async || {
        let files = std::fs::read_dir(home.path().join(".claude/sessions")).unwrap().flatten();
        let all: String =
            files.filter_map(|file| std::fs::read_to_string(file.path()).ok()).collect();
        if all.contains("jobId") && all.contains("\"shell\"") { Ok(()) } else { Err(all) }
    })
    .await;
    let prompt = async |words: &str, permission_mode: &str| {
        let prompt =
            json!({"agent": "claude", "text": words, "session_id": id, "freedom": permission_mode});
        desk.http().post("/api/coding/send", &prompt).await.unwrap()
    };

    let words = format!("one\n\n  two ü\n{}\nthe last line \\", "long ".repeat(300).trim());
    prompt(&words, "edit").await;
    let run = last_run(&desk).await;
    assert_eq!((&run["status"], &run["output"]), (&json!("done"), &json!("done: one")), "{run}");
    assert_ne!(run["session_id"], id);
    assert_eq!(run["usage"]["output_tokens"], 1, "{run}");
    // The new session repeats the first answer, and is the same conversation.
    let used = desk.nexus(&["usage", "--json"]).await.json();
    assert_eq!(used["rows"][0]["name"], format!("claude:{id}"), "{used}");
    for row in [&used["rows"][0], &used["total"]] {
        assert_eq!(row["usage"]["output_tokens"], 2, "{used}");
    }
    let later = format!("id=claude:{id}&since={}", run["started_at"]);
    for (query, tokens) in [
        (format!("id=claude:{id}"), json!(4)),
        (later, json!(2)),
        (format!("id=claude:{id}&since=9999999999"), json!(0)),
        ("id=claude:none".to_owned(), json!(null)),
    ] {
        let spent = desk.http().get(&format!("/api/coding/spent?{query}")).await.unwrap();
        assert_eq!(spent["conversation"], tokens, "{query}");
        // Midnight may have come meanwhile.
        let today = desk.nexus(&["usage", "--days", "1", "--json"]).await.json();
        assert!(spent["today"] == 4 || today["total"] != used["total"], "{spent}");
    }
    let read = desk.nexus(&["sessions", &id, "--json"]).await.json();
    assert_eq!(read["transcript"][2], json!({"role": "user", "text": words}), "{read}");
    for (words, permission_mode, why) in
        [("/clear", "edit", "command"), ("look", "read-only", "read-only")]
    {
        prompt(words, permission_mode).await;
        let run = last_run(&desk).await;
        assert!(text(&run["error"]).contains(why), "{run}");
    }

    prompt(WORK, "edit").await;
    wait_for_marker(folder, "busy", &[]).await;
    let _ended = desk.nexus(&["runs", "stop", &id]).await.success();
    assert_eq!(last_run(&desk).await["status"], "stopped");
    for is_there in [true, false] {
        assert_eq!(desk.nexus(&["runs", "stop", &id, "--json"]).await.json()["stopped"], false);
        let closed = desk.nexus(&["runs", "stop", &id, "--close", "--json"]).await.json();
        assert_eq!(closed["stopped"], is_there);
    }
}
