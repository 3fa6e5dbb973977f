//! A Codex session whose history exceeds the size limit of one message can be continued.

use nexus_tests::command;
use nexus_tests::process::text;
use nexus_tests::scripted::{Home, Model};
use nexus_tests::wait;
use serde_json::json;

use crate::agents::clients;
use crate::agents::remote_control::machine;
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program};

#[tokio::test(flavor = "multi_thread")]
async fn a_codex_session_of_eighteen_mebibytes_is_continued() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let home = Home::new(folder.path(), "desk");
    let long = json!({"text": "x".repeat(6 << 20)});
    let steps = json!([long, long, long, {"text": "still here"}]);
    let model = Model::start(folder.path(), "desk", &steps).await;
    let mut desk = machine("desk", &clients, &home, &model);
    desk.start(&[]).await;
    drop(Program::CodexWithApprovals.command(&clients, &home, &model));

    let mut prompt = json!({"agent": "codex", "text": "continue", "workspace": folder.path()});
    let mut output = String::new();
    for _turn in 0..4 {
        let started = desk.http().post("/api/coding/send", &prompt).await.unwrap();
        let path = format!("/api/coding/runs/{}", text(&started["id"]));
        let run = wait::until("the end of a run", CLIENT_TIMEOUT, async || {
            let run = desk.http().get(&path).await.unwrap()["run"].take();
            if run["ended_at"].is_number() { Ok(run) } else { Err(run["status"].clone()) }
        })
        .await;
        assert_eq!(run["status"], "done", "{}", run["error"]);
        prompt["session_id"] = run["session_id"].clone();
        output = text(&run["output"]);
    }
    assert_eq!(output, "still here");
}
