//! Meetings of the real agents. Their models take every id and number from what nexus told them.

use std::time::Duration;

use nexus_tests::command::Running;
use nexus_tests::process::text;
use nexus_tests::repos::{Machine, write_file};
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::wait;
use serde_json::{Value, json};

use super::{DESK, LAP, MINI, RealTeam};
use crate::agents::meeting_turns::turn;
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program, TerminalClient};
use crate::agents::{clients, wait_for_status};

const CODEX: Program = Program::CodexWithApprovals;
const DECISION: &str = "Use REST, under /v1.";

/// Opens an agent in a terminal on a machine, and waits until it is idle.
async fn open(
    (clients, real): (&Clients, &RealTeam),
    at: usize,
    of: Program,
    turns: &[[Value; 2]],
) -> TerminalClient {
    let steps = [&[json!({"text": "ready"})], turns.as_flattened()].concat();
    let folder = real.team.folder();
    let node = &real.team.machines[at].node;
    let model = Model::start(folder, of.name(), &steps.into()).await;
    let home = Home::new(folder, &of.name()[..2]);
    let client = TerminalClient::launch_in(clients, of, of.name(), (&home, model), node).await;
    wait_for_status(node, &format!("{}@project", of.name()), "listening").await;
    client
}

async fn wait_for_output(meeting: &Running, words: &str, terminals: [&TerminalClient; 2]) {
    wait::until(words, CLIENT_TIMEOUT, async || {
        let [one, other] = terminals;
        let shown = meeting.stderr();
        if shown.contains(words) { Ok(()) } else { Err(format!("{one}\n{other}\n{shown}")) }
    })
    .await;
}

async fn allow(machine: &Machine, whom: &str) {
    let _ended = machine.node.nexus(&["access", "allow", whom, "steer"]).await.success();
}

/// Claude Code on lap, Codex on desk and a profile on mini decide. The leader, desk, is killed
/// during the positions, and later sleeps while the first draft waits for Codex.
async fn decide_through_faults(sleep: Duration) {
    let Some(clients) = clients() else { return };
    let scripts = |folder: &std::path::Path| {
        let critic = json!([
            {"text": "Keep it simple.", "after": "REST or RPC", "wait_file": folder.join("asleep")},
            {"text": "I read it.\n\n**OBJECT:** It needs a version.", "after": "Use REST.*OBJECT"},
            {"tool": "Bash", "input": {"command": "touch a"}, "after": "under /v1.*ENDORSE"},
            {"text": "That looks fine.", "expect": "Read-only file system"},
            {"text": "ENDORSE", "after": "could not read your last answer"},
        ]);
        [json!([]), json!([]), critic]
    };
    let real = Box::pin(RealTeam::without_project([Program::Claude; 3], scripts)).await;
    let Some(mut real) = real else { return };
    let add = ["profile", "add", "critic", "--agent", "claude", "--folder", "docs"];
    write_file(&real.team.machines[MINI].home().join("docs/api.md"), "# API\n");
    real.team.machines[MINI].nexus(&add).await;
    allow(&real.team.machines[MINI], "lap").await;
    let of = Program::Claude;
    let endorse = json!({"stance": "endorse"});
    let draft = |text| json!({"message": text, "draft": true});
    let mut turns = [
        turn(of, "position", "REST or RPC", "send_message", json!({"message": "REST."})),
        turn(of, "draft", "Keep it simple", "send_message", draft("Use REST.")),
        turn(of, "new draft", "It needs a version", "send_message", draft(DECISION)),
    ];
    let killed = real.team.folder().join("killed");
    turns[0][1]["wait_file"] = json!(killed);
    let claude = open((&clients, &real), LAP, of, &turns).await;
    let turns = [
        turn(CODEX, "position", "REST or RPC", "send_message", json!({"message": "Either."})),
        turn(CODEX, "stance", "Use REST", "stance", endorse.clone()),
        turn(CODEX, "stance on draft #1[0-9]", "under /v1", "stance", endorse),
    ];
    let codex = open((&clients, &real), DESK, CODEX, &turns).await;

    let with = "--with=claude@project,codex@project,critic";
    let both = [&claude, &codex];
    let start = ["meeting", "start", "Cart API", with, "--question", "REST or RPC?", "--wait"];
    let meeting = Running::start(real.team.machines[LAP].command(&start));
    wait_for_output(&meeting, "codex@project: Either.", both).await;
    real.team.machines[DESK].node.kill();
    write_file(&killed, "");
    wait_for_output(&meeting, "claude@project: REST.", both).await;
    real.team.machines[DESK].node.start(&[]).await;
    real.bus.suspend().await;
    real.team.machines[DESK].freeze();
    write_file(&real.team.folder().join("asleep"), "");
    let reason = "Waiting for codex@project to endorse or object: its machine is asleep.";
    tokio::join!(wait_for_output(&meeting, reason, both), tokio::time::sleep(sleep));
    real.team.machines[DESK].thaw();
    real.bus.wake_up().await;

    wait_for_output(&meeting, "Endorsed by claude@project, codex@project and critic.", both).await;
    let output = meeting.wait(CLIENT_TIMEOUT).await.success();
    eprintln!("{output}");
    assert_eq!(output.stdout.trim(), DECISION);
    let inbox = real.team.machines[LAP].nexus(&["inbox"]).await;
    assert!(inbox.contains(DECISION) && inbox.contains("It needs a version."), "{inbox}");
    let found = real.team.machines[LAP].nexus(&["search", "RPC", "--in", "decisions"]).await;
    assert!(found.contains(DECISION), "{found}");
    wait_for_status(&real.team.machines[LAP].node, "critic@meeting", "offline").await;
    let requests = real.models[MINI].requests();
    assert!(requests.iter().all(|it| it["answer"]["text"] != "waiting"), "a run without a turn");
}

#[tokio::test(flavor = "multi_thread")]
async fn terminals_and_a_profile_decide_through_a_kill_and_a_sleep() {
    Box::pin(decide_through_faults(Duration::ZERO)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a machine sleeps for a minute"]
async fn meeting_survives_a_long_sleep() {
    Box::pin(decide_through_faults(Duration::from_secs(60))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ended_agents_are_resumed_with_permission_and_the_decision_becomes_a_task() {
    let of_task = json!([
        {"tool": "Write", "input": {"file_path": "cart.txt", "content": "cart\n"}},
        {"text": "I added the cart."},
        {"text": "REST, as in my cart.", "after": "State your position"},
        {"text": format!("DRAFT: {DECISION}"), "after": "Either.*Draft a decision"},
    ]);
    let of_run = json!([
        CODEX.tool("set_profile", json!({"name": "api"})),
        {"text": "Hello."},
        {"text": "Either.", "after": "State your position"},
        {"text": "Endorse.", "after": "under /v1"},
    ]);
    let programs = [Program::Claude, CODEX, Program::Claude];
    let real = Box::pin(RealTeam::without_project(programs, |_| [of_task, of_run, json!([])]));
    let Some(real) = real.await else { return };
    let desk = &real.team.machines[DESK];
    let lap = &real.team.machines[LAP];
    real.team.create_project(&[("ops/test", "true\n")]).await;
    real.add_worker(DESK, &[]).await;
    desk.nexus(&["task", "add", "Add a cart", "-c", "it exists", "--project", "shop"]).await;
    lap.nexus(&["runs", "start", "codex", "Say hello", "--folder", "project", "--full"]).await;
    let reviewed = real.wait_for_review("1", "I added the cart.").await;
    let peers = lap.node.http().get("/api/peers?includeOffline=true").await.unwrap();
    let api = peers["peers"].as_array().unwrap().iter().find(|peer| peer["name"] == "api");
    let api = text(&api.unwrap()["id"]);

    desk.nexus(&["meeting", "start", "Cart API", "--with", &format!("1,{api}")]).await;
    let request = wait::until("the request on lap", CLIENT_TIMEOUT, async || {
        let list = lap.node.http().get("/api/coding/approvals").await.unwrap();
        let first = &list["approvals"][0];
        let is_asked = first["input"]["question"] == "Let api answer in the meeting Cart API?";
        if is_asked { Ok(text(&first["id"])) } else { Err(list) }
    })
    .await;
    lap.nexus(&["agents", "answer", &request, "yes"]).await;
    let output = desk.try_nexus(&["meeting", "follow", "cart api"]).await.success();
    eprintln!("{output}");
    assert!(output.stderr.contains("Endorsed by task-1 and api."), "{output}");
    assert!(real.first_input(DESK, "Draft a decision").contains("I added the cart."));
    assert_eq!(real.team.wait_for_stage("1", "review").await.code(), reviewed.code());

    desk.nexus(&["meeting", "task", "cart api", "--project", "shop"]).await;
    assert!(desk.nexus(&["task", "show", "2"]).await.contains(DECISION));
}
