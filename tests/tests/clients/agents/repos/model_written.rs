//! Replays model-written answers through the real agents: five tasks and a meeting.

use nexus_tests::api::delivery::Conversation;
use nexus_tests::command::Running;
use nexus_tests::process::text;
use nexus_tests::repos::{NAMES, Task};
use serde_json::{Value, json};

use super::{DESK, LAP, MINI, RealTeam};
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program};

fn answers() -> Value {
    serde_json::from_str(include_str!("../../../../clients/model_written.json")).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn five_tasks_show_their_true_outcomes() {
    let answers = answers();
    let scripts = |folder: &std::path::Path| {
        // The subagent ends only after its parent has reported partial work.
        let mut claude = answers["claude"].clone();
        let marker = json!(folder.join("reported"));
        claude["Task 3: "][3]["touch"] = marker.clone();
        claude["In the current folder write test_coupons.py"][1]["wait_file"] = marker;
        [claude, answers["codex"].clone(), json!([])]
    };
    let programs = [Program::Claude, Program::CodexWithApprovals, Program::Claude];
    let Some(real) = Box::pin(RealTeam::without_project(programs, scripts)).await else { return };
    let team = &real.team;
    let files = answers["project"].as_object().unwrap().iter();
    let files: Vec<_> = files.map(|(path, text)| (&**path, text.as_str().unwrap())).collect();
    team.create_project(&files).await;
    real.use_default_model(LAP);
    for at in [DESK, LAP] {
        let options = ["--check", "python3 -m unittest", "--agent", programs[at].name()];
        team.machines[at].add_repository(&options).await;
    }
    let peer = Conversation { node: &team.machines[MINI].node, session: "api".into() };
    peer.event("SessionStart", json!({"source": "startup", "cwd": "/src/api"})).await;
    peer.call("peers", json!({})).await;
    let cases = [
        (DESK, "in_review", json!(["cart.py", "test_cart.py"])),
        (LAP, "in_review", json!(["money.py", "test_money.py"])),
        (DESK, "in_review", json!(["coupons.py", "test_coupons.py"])),
        (LAP, "question", Value::Null),
        (LAP, "partly_done", json!(["count.py", "test_count.py"])),
    ];
    for (at, ..) in &cases {
        team.add_plain_task("Improve the shop", &["--on", NAMES[*at]]).await;
    }
    let waits = |task: &Task| task.waiting().contains("an answer from codex@api");
    team.wait_within(CLIENT_TIMEOUT, "1", "the wait", waits).await;
    let question = &peer.call("read", json!({})).await["messages"][0];
    peer.call("reply", json!({"messageId": question["messageId"], "text": answers["fee"]})).await;
    for (id, (_, situation, files)) in ["1", "2", "3", "4", "5"].into_iter().zip(cases) {
        let task =
            team.wait_within(CLIENT_TIMEOUT, id, "review", |it| it.stage() == "review").await;
        assert_eq!(task.0["task"]["situation"], situation, "{task}");
        assert!(files.is_null() || task.0["evidence"]["files"] == files, "{task}");
        assert_eq!(task.code()["check"]["passed"] == true, situation == "in_review", "{task}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn installed_agents_ask_each_other_and_decide() {
    let steps = answers()["installed"].take();
    let draft = text(&steps["as claude"][2]["ending"]["text"]);
    let programs = [Program::CodexWithApprovals, Program::Claude, Program::Claude];
    let real = Box::pin(RealTeam::start(programs, |_| [steps, json!([]), json!([])])).await;
    let Some(real) = real else { return };
    real.use_default_model(DESK);
    let desk = &real.team.machines[DESK];
    let mut start = desk.command(&["meeting", "start", "API", "--with", "claude,codex", "--wait"]);
    start.current_dir(desk.clone_folder());
    let output = Running::start(start).wait(CLIENT_TIMEOUT).await.success();
    assert_eq!(output.stdout.trim(), draft);
    assert!(real.first_input(DESK, "Draft a decision").contains("That is unconfirmed."));
}
