//! A session that was started in a terminal is read, stopped, resumed and approved from another
//! machine's web UI.

use std::path::Path;

use nexus_tests::command;
use nexus_tests::process::{Node, start_voters, text};
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::agents::approvals::asked;
use crate::agents::clients;
use crate::agents::phone::Phone;
use crate::agents::terminal_client::{
    CLIENT_TIMEOUT, Program, TerminalClient, step, wait_for_marker,
};

/// The prompt that starts a long command.
pub(crate) const WORK: &str = "count the stars";

/// Returns a step that runs a command until its turn is ended.
pub(crate) fn busy_step(of: Program, folder: &Path) -> Value {
    let busy = folder.join("busy");
    let late = folder.join("late");
    // Codex does not kill an interrupted command, so this one ends when the file appears.
    let command = format!(
        "touch '{}'; until [ -e '{}' ]; do sleep 0.1; done",
        busy.display(),
        late.display()
    );
    let runs =
        if of == Program::CodexWithApprovals { of.asking(&command) } else { of.shell(&command) };
    step(runs, json!({"after": WORK}))
}

/// Returns a step that says something after these words, and makes a file.
pub(crate) fn says(after: &str, folder: &Path, point: &str) -> Value {
    json!({"text": format!("done: {point}"), "after": after, "touch": folder.join(point)})
}

/// Returns a node that can run the clients for the user of a home.
pub(crate) fn machine(name: &str, clients: &Clients, home: &Home, model: &Model) -> Node {
    let variables = clients.variables(home, model);
    let setup = nexus_tests::process::Setup { variables, ..Default::default() };
    Node::with(name, setup)
}

/// Waits until another machine sees the session at the desk like this.
pub(crate) async fn session(node: &Node, device: &str, is_working: bool) -> Value {
    wait::until(
        &format!("a session on {device}, at work: {is_working}"),
        CLIENT_TIMEOUT,
        async || {
            let path = format!("/api/coding/sessions?device={device}");
            let list = node.http().get(&path).await.unwrap_or_default();
            let found = list["sessions"].as_array().cloned().unwrap_or_default();
            let is_it = |session: &Value| (session["status"] == "running") == is_working;
            found.into_iter().find(is_it).ok_or(list)
        },
    )
    .await
}

/// Waits until the last run on the desk has ended, and returns it.
pub(crate) async fn last_run(node: &Node) -> Value {
    wait::until("the end of a run", CLIENT_TIMEOUT, async || {
        let mut view = node.http().get("/api/coding?device=desk").await.unwrap_or_default();
        if view["runs"][0]["ended_at"].is_number() { Ok(view["runs"][0].take()) } else { Err(view) }
    })
    .await
}

/// Returns a step that asks whether it may make a folder of the name that the user types.
pub(crate) fn approval_step(of: Program, folder: &Path, name: &str) -> Value {
    step(of.asking(&format!("mkdir '{}'", folder.join(name).display())), json!({"after": name}))
}

/// Triggers two approval dialogs, and allows one and denies the other from the phone.
async fn answer_approvals(
    program: Program,
    client: &TerminalClient,
    (sofa, phone): (&Node, &mut Phone),
    folder: &Path,
) {
    let (tool, dialog) = match program == Program::Claude {
        true => ("Bash", "Do you want to proceed"),
        false => ("shell", "run the following"),
    };
    for (line, button, point) in [("allowed", "allow", "one"), ("denied", "deny", "two")] {
        client.type_until(line, || client.terminal.screen().contains(dialog)).await;
        assert_eq!(asked(sofa, tool).await["device"], "desk");
        phone.shows("mkdir");
        if button == "deny" {
            phone.tap("#inbox .approval button[data-key=d]");
        }
        phone.tap(&format!("#inbox .approval button[value={button}]"));
        wait_for_marker(folder, point, &[client]).await;
        phone.shows_last_answer(&format!("{line}, {} on desk", program.name()), "anna");
        client.terminal.shows(&format!("done: {point}")).await;
    }
    assert!(folder.join("allowed").exists() && !folder.join("denied").exists());
    client.terminal.shows("anna answered this").await;
}

async fn check_remote_control(program: Program) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let steps = json!([
        {"text": "ready"},
        approval_step(program, folder, "allowed"), says("", folder, "one"),
        approval_step(program, folder, "denied"), says("", folder, "two"),
        busy_step(program, folder),
        says("go on", folder, "here"),
        says("from the sofa", folder, "there"),
    ]);
    let home = Home::new(folder, "desk");
    set_permissions(&home, &json!({"ask": ["Bash(mkdir:*)", "Bash(touch:*)"]}));
    let model = Model::start(folder, "desk", &steps).await;
    let desk = machine("desk", &clients, &home, &model);
    let nodes = start_voters([Node::new("leader"), desk, Node::new("sofa")]).await;
    let desk = &nodes[1];
    let sofa = &nodes[2];
    let Some(mut phone) = Phone::at(sofa).await else { return };
    let _ended = desk.nexus(&["access", "allow", "sofa", "steer"]).await.success();
    let client = TerminalClient::launch_in(&clients, program, "desk", (&home, model), desk).await;
    answer_approvals(program, &client, (sofa, &mut phone), folder).await;

    // What it asks now is answered at the keyboard, and the page says so while the command runs.
    client.type_until(WORK, || folder.join("busy").exists()).await;
    phone.shows_last_answer("answered at the keyboard", "");
    let id = text(&session(sofa, "desk", true).await["id"]);
    phone.open("/agents");
    phone.shows("Working");
    phone.tap(&format!("a.row-title[href*='{id}']"));
    phone.shows(WORK);
    phone.tap("button[value=interrupt]");
    session(sofa, "desk", false).await;
    std::fs::write(folder.join("late"), "").unwrap();
    // The local user continues as after pressing Esc.
    client.type_until("go on", || folder.join("here").exists()).await;
    let went_on = |request: &Value| request["answer"]["text"] == "waiting";
    assert!(!client.model.requests().iter().any(went_on), "{client}");
    phone.shows("done: here");
    phone.shows("1 tokens in, 1 out");
    // Only its command was ended: mail still wakes it.
    if program == Program::Claude {
        let hooks = desk.http().get("/api/hook").await.unwrap();
        assert_eq!(hooks["conversations"][0]["waits"], "monitor", "{hooks}");
        phone.send("are you awake", "write");
        client.terminal.shows("waiting").await;
        phone.open(&format!("/agents/claude:{id}@desk"));
        phone.shows("are you awake");
        phone.shows("waiting");
    }
    session(sofa, "desk", false).await;

    if program == Program::Claude {
        phone.tap("#composer input[name=take]");
    }
    phone.send("from the sofa", if program == Program::Claude { "write" } else { "send" });
    let run = last_run(sofa).await;
    assert_eq!((&run["status"], &run["resumed"]), (&json!("done"), &json!(true)), "{run}");
    assert_eq!(run["output"], "done: there", "{run}");
    phone.shows("1 tokens in, 1 out");
    if program == Program::Claude {
        wait::until("its end", CLIENT_TIMEOUT, async || {
            client.terminal.has_ended().then_some(()).ok_or(&client)
        })
        .await;
    } else {
        client.terminal.shows("done: there").await;
    }
    phone.open("/usage?per=machine");
    phone.shows(&format!("desk\t{0}\t{0}\t0", response_count(&client.model)));
    phone.shows("permission to see the agents of leader");
}

/// Returns how often a model has answered in a conversation: each time with a token in and one out.
pub(crate) fn response_count(model: &Model) -> usize {
    model.requests().iter().filter(|request| request["tools"] != json!([])).count()
}

/// Writes what Claude Code may do in a home, and what it asks for.
pub(crate) fn set_permissions(home: &Home, permissions: &Value) {
    let folder = home.path().join(".claude");
    let settings = json!({"permissions": permissions});
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("settings.json"), settings.to_string()).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_in_a_terminal_is_steered_from_another_machine() {
    check_remote_control(Program::Claude).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_in_a_terminal_is_steered_from_another_machine() {
    check_remote_control(Program::CodexWithApprovals).await;
}
