//! Without its shared server, Codex shows a dialog only after its hooks return. So the hook waits
//! for a remote answer only while the local user is away.

use nexus_tests::command;
use nexus_tests::process::text;
use nexus_tests::scripted::{Home, Model};
use nexus_tests::wait;
use serde_json::json;

use crate::agents::approvals::{answer, asked};
use crate::agents::clients;
use crate::agents::remote_control::{approval_step, machine, says, session};
use crate::agents::terminal_client::{
    CLIENT_TIMEOUT, Program, TerminalClient, step, wait_for_marker,
};

const DIALOG: &str = "run the following";

#[tokio::test(flavor = "multi_thread")]
async fn codex_without_its_server_asks_elsewhere_only_while_its_user_is_away() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let program = Program::Codex;
    let thinks = json!({"touch": folder.join("thinks"), "wait_file": folder.join("late")});
    let steps = json!([
        approval_step(program, folder, "present"),
        approval_step(program, folder, "absent"),
        says("", folder, "one"),
        approval_step(program, folder, "returned"),
        step(approval_step(program, folder, "halted"), thinks),
        says("stopped this turn", folder, "two"),
        says("from the sofa", folder, "three"),
    ]);
    let home = Home::new(folder, "desk");
    let model = Model::start(folder, "desk", &steps).await;
    let mut desk = machine("desk", &clients, &home, &model);
    desk.start(&[]).await;
    let mut command = clients.codex_with_server(&home, &model, true);
    command.args(["--no-daemon", "--dangerously-bypass-hook-trust"]);
    program.connect(&desk, &home).await;
    let client = TerminalClient::start(program, "desk", model, &command).await;
    let refuses = async || {
        client.terminal.shows(DIALOG).await;
        // Codex sometimes ignores every Escape until another key has come.
        client
            .press_until(&["Down", "Escape"], || !client.terminal.screen().contains(DIALOG))
            .await;
        session(&desk, "desk", false).await
    };
    client.prompt("present").await;
    refuses().await;

    let _ended = desk.nexus(&["agents", "approvals", "web"]).await.success();
    client.prompt("absent").await;
    answer(&desk, &asked(&desk, "Bash").await, &["yes"]).await;
    wait_for_marker(folder, "one", &[&client]).await;
    session(&desk, "desk", false).await;
    client.prompt("returned").await;
    asked(&desk, "Bash").await;
    wait::until("the dialog after a key", CLIENT_TIMEOUT, async || {
        client.terminal.press(&["End"]);
        let list = desk.http().get("/api/coding/approvals").await.unwrap();
        if list["approvals"] == json!([]) { Ok(()) } else { Err(&client) }
    })
    .await;
    let id = text(&refuses().await["id"]);

    // A stopped turn uses no more tools. Once it is closed, the session can be resumed by a run.
    client.type_until("halted", || folder.join("thinks").exists()).await;
    assert_eq!(desk.nexus(&["runs", "stop", &id]).await.success().stdout.trim(), "stopped");
    std::fs::write(folder.join("late"), "").unwrap();
    wait_for_marker(folder, "two", &[&client]).await;
    let made = ["present", "absent", "returned", "halted"].map(|name| folder.join(name).exists());
    assert_eq!(made, [false, true, false, false]);
    assert_eq!(session(&desk, "desk", false).await["open"], true);
    let _ended = desk.nexus(&["runs", "stop", &id, "--close"]).await.success();
    let prompt = json!({"agent": "codex", "text": "from the sofa", "session_id": id, "wait": true});
    let run = desk.http().post("/api/coding/send", &prompt).await.unwrap();
    assert_eq!((&run["output"], &run["resumed"]), (&json!("done: three"), &json!(true)), "{run}");
}
