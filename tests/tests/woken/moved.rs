//! A conversation moves to another machine in the middle of a task, or its machine loses power: it
//! goes on there with its history, its inbox and its files, and nothing is done twice.

use std::path::Path;
use std::process::Command;

use nexus_tests::call::Speaker;
use nexus_tests::command;
use nexus_tests::process::{LIMIT, start_voters, text};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::clients;
use crate::seat::{CLIENT, Program, Seat, reached, step};
use crate::steered::{WORK, machine, session, works};

/// How the conversation leaves its machine.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Way {
    /// Somebody moves it while it works.
    Moved,
    /// The power goes; another machine has a copy.
    Cut,
}

fn git(folder: &Path, arguments: &[&str]) {
    let mut git = Command::new("git");
    git.args(["-c", "user.name=a", "-c", "user.email=a@localhost"]).args(arguments);
    let output = git.current_dir(folder).output().unwrap();
    assert!(output.status.success(), "git {arguments:?}: {output:?}");
}

/// Writes a repository with a change that is not committed.
fn write_project(home: &Home) {
    let project = home.path().join("project");
    std::fs::write(project.join("stars.txt"), "one\n").unwrap();
    for arguments in [&["init", "-q", "-b", "main"][..], &["add", "-A"], &["commit", "-qm", "one"]]
    {
        git(&project, arguments);
    }
    std::fs::write(project.join("stars.txt"), "two\n").unwrap();
}

async fn goes_on(program: Program, way: Way) {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let (here, there) = (Home::new(folder, "desk"), Home::new(folder, "sofa"));
    write_project(&here);
    let file = |name: &str| json!(folder.join(name));
    let steps = json!([{"text": "ready"}, works(program, folder), {"text": "this is done twice"}]);
    let model = Model::start(folder, "desk", &steps).await;
    let after = if way == Way::Moved { "has moved" } else { "what is there" };
    let steps = json!([
        step(program.tool("read", json!({})), json!({"after": after})),
        step(json!({"text": "I went on"}), json!({"expect": "ping", "touch": file("went on")})),
    ]);
    let model_there = Model::start(folder, "sofa", &steps).await;
    let desk = machine("desk", &clients, &here, &model);
    let sofa = machine("sofa", &clients, &there, &model_there);
    let leader = nexus_tests::process::Node::new("leader");
    let [leader, mut desk, sofa] = start_voters([leader, desk, sofa]).await;
    for (node, other) in [(&desk, "sofa"), (&sofa, "desk")] {
        let _ended = node.nexus(&["agents", "allow", other, "steer"]).await.good();
    }
    // What its user on the sofa has set up, without a session yet.
    let _command = program.command(&clients, &there, &model_there);
    program.connect(&sofa, &there).await;
    if program == Program::Claude {
        let allow = json!({"permissions": {"allow": ["mcp__plugin_nexus_n2n-nexus"]}});
        std::fs::write(there.path().join(".claude/settings.json"), allow.to_string()).unwrap();
    }

    let seat = Seat::sit(&clients, program, "desk", (&here, model), &desk).await;
    let id = text(&session(&sofa, "desk", false).await["id"]);
    if way == Way::Cut {
        let _ended = desk.nexus(&["move", &id, "--keep-copy", "on", "sofa"]).await.good();
    }
    seat.types(WORK, || folder.join("busy").exists()).await;
    let before = seat.model.steps().len();
    let writer = Speaker::Codex("writer".to_owned());
    let to =
        if program == Program::Claude { format!("claude:{id}") } else { format!("codex:{id}") };
    let ping = json!({"to": to, "text": "ping"});
    leader.http().call_as(&writer, "send", ping, None).await.unwrap();
    if way == Way::Cut {
        desk.kill();
        seat.terminal.press(&["C-c"]);
    }
    let take = ["move", &id, "--to", "sofa", "--on", "desk", "--json"];
    let moved = wait::until("it moves", LIMIT, async || {
        let ended = sofa.nexus(&take).await;
        if ended.status.success() { Ok(ended.json()) } else { Err(format!("{ended}")) }
    })
    .await;
    assert_eq!(moved["as_of"].is_string(), way == Way::Cut, "{moved}");
    let project = Path::new(moved["workspace"].as_str().unwrap());
    assert!(project.starts_with(there.path()), "{moved}");
    assert_eq!(std::fs::read_to_string(project.join("stars.txt")).unwrap(), "two\n");
    if way == Way::Cut {
        let order = json!({
            "agent": moved["agent"], "text": "look at what is there", "session_id": id,
            "device": "sofa",
        });
        sofa.http().post("/api/coding/send", &order).await.unwrap();
    }
    wait::until("it goes on", CLIENT, async || {
        if folder.join("went on").exists() {
            return Ok(());
        }
        let steps = json!(model_there.steps());
        let runs = sofa.http().get("/api/coding?device=sofa").await.unwrap_or_default();
        Err(format!("{:?} {steps:#} {runs:#}", model_there.mismatch()))
    })
    .await;
    // The model was shown what was said at the desk.
    let requests = model_there.requests();
    let input = requests.iter().map(|request| request["input"].to_string()).collect::<String>();
    assert!(input.contains(WORK) || way == Way::Cut, "{input}");
    assert!(input.contains("ready"), "{input}");
    std::fs::write(folder.join("late"), "").unwrap();
    if way == Way::Moved {
        // Whoever types at the desk is told where it goes on.
        seat.terminal.enter("are you there").await;
        seat.terminal.shows("has moved to sofa").await;
    }
    assert_eq!(seat.model.steps().len(), before, "{seat}");
    reached(folder, "went on", &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_goes_on_on_another_machine_in_the_middle_of_a_task() {
    goes_on(Program::Claude, Way::Moved).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_goes_on_on_another_machine_in_the_middle_of_a_task() {
    goes_on(Program::CodexOfServer, Way::Moved).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_goes_on_from_a_copy_when_the_power_is_cut() {
    goes_on(Program::Claude, Way::Cut).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_goes_on_from_a_copy_when_the_power_is_cut() {
    goes_on(Program::CodexOfServer, Way::Cut).await;
}
