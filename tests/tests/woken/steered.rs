//! A session that somebody has begun in a terminal is read, stopped and continued on another
//! machine, and what it asks is answered there.

use std::path::Path;

use nexus_tests::command;
use nexus_tests::process::{LIMIT, Node, start_voters, text};
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::asked::{answer, asked};
use crate::clients;
use crate::seat::{CLIENT, Program, Seat, reached, step};

/// What the user types, and the agent works on.
pub(crate) const WORK: &str = "count the stars";

/// Returns a step that runs a command until its turn is ended.
pub(crate) fn works(of: Program, folder: &Path) -> Value {
    let (busy, late) = (folder.join("busy"), folder.join("late"));
    // Codex only looks away from a command that is interrupted: this one ends then.
    let command = format!(
        "touch '{}'; until [ -e '{}' ]; do sleep 0.1; done",
        busy.display(),
        late.display()
    );
    step(of.shell(&command), json!({"after": WORK}))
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
    wait::until(&format!("a session on {device}, at work: {is_working}"), CLIENT, async || {
        let path = format!("/api/coding/sessions?device={device}");
        let list = node.http().get(&path).await.unwrap_or_default();
        let found = list["sessions"].as_array().cloned().unwrap_or_default();
        let is_it = |session: &Value| (session["status"] == "running") == is_working;
        found.into_iter().find(is_it).ok_or(list)
    })
    .await
}

async fn is_steered(program: Program) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let allows = |point: &str| {
        let command = format!("touch '{}'", folder.join(point).display());
        step(program.shell(&command), json!({"after": point}))
    };
    let mut steps = vec![json!({"text": "ready"})];
    if program == Program::CodexThatAsks {
        steps.extend([allows("allowed"), says("", folder, "one")]);
        steps.extend([allows("denied"), says("", folder, "two")]);
    }
    steps.extend([
        works(program, folder),
        says("go on", folder, "here"),
        says("from the sofa", folder, "there"),
    ]);
    let home = Home::new(folder, "desk");
    let model = Model::start(folder, "desk", &json!(steps)).await;
    let desk = machine("desk", &clients, &home, &model);
    let nodes = start_voters([Node::new("leader"), desk, Node::new("sofa")]).await;
    let (desk, sofa) = (&nodes[1], &nodes[2]);
    let _ended = desk.nexus(&["agents", "allow", "sofa", "steer"]).await.good();
    let seat = Seat::sit(&clients, program, "desk", (&home, model), desk).await;

    if program == Program::CodexThatAsks {
        for (line, word, point) in [("allowed", "yes", "one"), ("denied", "no", "two")] {
            seat.types(line, || seat.terminal.screen().contains("run the following")).await;
            let wish = asked(sofa, "shell").await;
            assert_eq!(wish["device"], "desk", "{wish}");
            answer(sofa, &wish, &[word]).await;
            reached(folder, point, &[&seat]).await;
        }
        assert!(folder.join("allowed").exists());
        assert!(!folder.join("denied").exists());
    }

    seat.types(WORK, || folder.join("busy").exists()).await;
    let seen = session(sofa, "desk", true).await;
    let id = text(&seen["id"]);
    let read = sofa.nexus(&["sessions", &id]).await.good();
    assert!(read.stdout.contains("ready"), "{read}");
    let before = seat.model.steps().len();
    let _ended = sofa.nexus(&["runs", "stop", &id]).await.good();
    session(sofa, "desk", false).await;
    std::fs::write(folder.join("late"), "").unwrap();
    // Whoever sits there goes on as after a key of their own.
    seat.types("go on", || folder.join("here").exists()).await;
    assert_eq!(seat.model.steps().len(), before + 1, "{seat}");

    if program == Program::Claude {
        let _ended = sofa.nexus(&["runs", "stop", &id, "--close"]).await.good();
        wait::until("the terminal is free", LIMIT, async || {
            if seat.terminal.has_ended() { Ok(()) } else { Err(&seat) }
        })
        .await;
    }
    let order = json!({
        "agent": seen["agent"], "text": "from the sofa", "session_id": id, "device": "desk",
        "wait": true,
    });
    let run = sofa.http().post("/api/coding/send", &order).await.unwrap();
    assert_eq!((&run["status"], &run["resumed"]), (&json!("done"), &json!(true)), "{run}");
    assert_eq!(run["output"], "done: there", "{run}");
    if program != Program::Claude {
        seat.terminal.shows("done: there").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_in_a_terminal_is_steered_from_another_machine() {
    is_steered(Program::Claude).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_in_a_terminal_is_steered_from_another_machine() {
    is_steered(Program::CodexThatAsks).await;
}
