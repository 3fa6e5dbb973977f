//! The real agents narrate, delegate and ask, and their tasks end as they would in a terminal.

use std::path::Path;

use nexus_tests::api::delivery::Conversation;
use nexus_tests::command::{self, Running};
use nexus_tests::process::text;
use nexus_tests::repos::NAMES;
use nexus_tests::scripted::{Clients, Home, Model};
use serde_json::{Value, json};

use super::{DESK, LAP, MINI, RealTeam};
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program, step};

const CODEX: Program = Program::CodexWithApprovals;
const PROGRAMS: [Program; 3] = [Program::Claude, CODEX, Program::Claude];

/// Returns a session in which a slow subagent writes one file, and its parent then another.
fn delegating(program: Program) -> Value {
    let delegate = if program == Program::Claude {
        let input = json!({
            "description": "Write the tests", "subagent_type": "general-purpose",
            "prompt": "SUBAGENT", "run_in_background": true,
        });
        json!({"tool": "Agent", "input": input})
    } else {
        let input = json!({"task_name": "tests", "message": "SUBAGENT", "fork_turns": "none"});
        json!({"tool": "spawn_agent", "namespace": "collaboration", "input": input})
    };
    let wait = json!({"tool": "wait_agent", "namespace": "collaboration", "input": {}});
    let pause = if program == Program::Claude { json!({"text": "It is at work."}) } else { wait };
    json!({
        "do as you are told": [
            program.shell("echo cart > cart.txt"), delegate, pause,
            program.shell("cat cart.txt tests.txt > both.txt"), {"text": "All is written."},
        ],
        "SUBAGENT": [program.shell("sleep 3; echo tests > tests.txt"), {"text": "Written."}],
    })
}

fn files_in(folder: &Path) -> [String; 3] {
    let read = |name| std::fs::read_to_string(folder.join(name)).unwrap_or_default();
    ["cart.txt", "tests.txt", "both.txt"].map(read)
}

async fn session_has_the_same_files_by_hand_and_as_a_task(at: usize) {
    let program = PROGRAMS[at];
    let Some(real) = Box::pin(RealTeam::start(PROGRAMS, |_| PROGRAMS.map(delegating))).await else {
        return;
    };
    let clients = Clients::find().unwrap();
    let folder = real.team.folder();
    let home = Home::new(folder, "hand");
    let model = Model::start(folder, "hand", &delegating(program)).await;
    let mut by_hand = if program == Program::Claude {
        clients.installed_claude(&home, &model)
    } else {
        clients.default_codex(&home, &model)
    };
    by_hand.args((program == Program::Claude).then_some("--dangerously-skip-permissions"));
    let _ended = Running::start(by_hand).wait(CLIENT_TIMEOUT).await.success();
    let expected = files_in(&home.path().join("project"));
    assert_eq!(expected[2], "cart\ntests\n");

    real.use_default_model(LAP);
    real.add_worker(at, &[]).await;
    let id = real.team.add_plain_task("do as you are told", &[]).await;
    let task = real.wait_for_review(&id, "All is written.").await;
    assert_eq!(task.0["evidence"]["output"], "All is written.");
    assert_eq!(files_in(&real.team.machines[at].workspace(&id).unwrap()), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_writes_the_same_files_by_hand_and_as_a_task() {
    Box::pin(session_has_the_same_files_by_hand_and_as_a_task(DESK)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_writes_the_same_files_by_hand_and_as_a_task() {
    Box::pin(session_has_the_same_files_by_hand_and_as_a_task(LAP)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sandboxed_agents_wait_for_a_peer_and_resume_with_its_answer() {
    let script = |program: Program| {
        let mut ask = program.tool("send", json!({"to": "billing", "text": "Which fee?"}));
        if program == Program::Claude {
            ask["tool"] = json!("mcp__n2n-nexus__send");
        }
        json!([
            ask,
            {"text": "I asked.", "expect": "reply resumes you", "ending": {"outcome": "waiting"}},
            step(program.shell("echo 200 > fee.txt"), json!({"after": "It is 200"})),
            {"text": "The fee is 200.", "ending": {"commit_message": "Charge a fee"}},
        ])
    };
    let Some(real) = Box::pin(RealTeam::start(PROGRAMS, |_| PROGRAMS.map(script))).await else {
        return;
    };
    real.use_default_model(LAP);
    let peer = Conversation::start(&real.team.machines[MINI].node, "billing").await;
    for at in [DESK, LAP] {
        real.add_worker(at, &[]).await;
        let id = real.team.add_plain_task("Add the fee", &["--on", NAMES[at]]).await;
        real.team.wait_for(&id, "the wait", |it| it.waiting().contains("from billing")).await;
        let question = &peer.call("read", json!({})).await["messages"][0];
        peer.call("reply", json!({"messageId": question["messageId"], "text": "It is 200."})).await;
        let task = real.wait_for_review(&id, "The fee is 200.").await;
        assert!(text(&task.code()["message"]).starts_with("Charge a fee"), "{task}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_schema_falls_back_to_text_and_restricted_agents_get_the_instructions() {
    let script = |_| json!([{"error": 400}, {"text": "There is no API.\nOutcome: gave up"}]);
    let real = Box::pin(RealTeam::without_project(PROGRAMS, |_| PROGRAMS.map(script))).await;
    let Some(real) = real else { return };
    let files = [("ops/test", ""), ("CLAUDE.md", "@AGENTS.md"), ("AGENTS.md", "RULE-MARK")];
    real.team.create_project(&files).await;
    for at in [DESK, LAP] {
        real.add_worker(at, &["--sandbox=false"]).await;
        let id = real.team.add_plain_task("Call the API", &["--on", NAMES[at]]).await;
        let task = real.team.wait_for_stage(&id, "review").await;
        assert!(task.code()["outcome"] == "gave_up" && task.steps("released").is_empty(), "{task}");
        assert!(json!(real.models[at].requests()).to_string().contains("RULE-MARK"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn installed_agents_hold_a_meeting_and_only_read() {
    let look = |program: Program| program.shell("git log --oneline --name-only");
    let claude = json!([
        look(Program::Claude),
        step(Program::Claude.shell("touch written"), json!({"expect": "ops/test"})),
        {"text": "REST. @codex do browsers call it?"},
        {"text": "DRAFT: Use REST.", "after": "Browsers do"},
    ]);
    let codex = json!([
        look(CODEX),
        step(CODEX.shell("touch written"), json!({"expect": "ops/test"})),
        {"text": "Either."},
        {"text": "Browsers do.", "after": "do browsers call it"},
        {"text": "ENDORSE", "after": "Use REST"},
    ]);
    let programs = [CODEX, Program::Claude, Program::Claude];
    let scripts = |_: &_| [json!({"as claude": claude, "as codex": codex}), json!([]), json!([])];
    let Some(real) = Box::pin(RealTeam::start(programs, scripts)).await else { return };
    real.use_default_model(DESK);
    let desk = &real.team.machines[DESK];
    let mut start =
        desk.command(&["meeting", "start", "REST or RPC?", "--with", "claude,codex", "--wait"]);
    start.current_dir(desk.clone_folder());
    let output = Running::start(start).wait(CLIENT_TIMEOUT).await.success();
    assert_eq!(output.stdout.trim(), "Use REST.");
    assert!(!output.stderr.contains("Let me") && desk.read("written").is_none(), "{output}");
    assert!(!json!(real.models[DESK].requests()).to_string().contains("Plan mode is active"));
}

#[tokio::test(flavor = "multi_thread")]
async fn first_reviewers_run_commands_and_only_read() {
    let script = |program: Program| {
        let verdict = json!({"verdict": "pass"});
        json!({
            "Review by @": [
                program.shell("git log -1 --format=%s | tr a-z A-Z"),
                step(program.shell("touch new || echo NOT-$((1+1))"), json!({"expect": "ADD A"})),
                {"text": "I read it.", "expect": "NOT-2|denied", "ending": verdict},
            ],
            ": Add a cart": [program.shell("echo cart > cart.txt"), {"text": "It is added."}],
        })
    };
    let Some(real) = Box::pin(RealTeam::start(PROGRAMS, |_| PROGRAMS.map(script))).await else {
        return;
    };
    real.use_default_model(LAP);
    for at in [DESK, LAP] {
        let machine = &real.team.machines[at];
        let name = format!("critic{at}");
        let agent = PROGRAMS[at].name();
        machine.nexus(&["profile", "add", &name, "--agent", agent, "--read-only"]).await;
        real.add_worker(at, &["--reviewer", &name]).await;
        let id = real.team.add_plain_task("Add a cart", &["--on", NAMES[at]]).await;
        let task = real.team.wait_for(&id, "a review", |it| !it.steps("reviewed").is_empty()).await;
        assert_eq!(task.steps("reviewed"), ["No objections. I read it."]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_error_code_of_codex_has_a_meaning() {
    let Some(clients) = super::required("the real clients", Clients::find()) else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let schema = clients.codex_schema(&Home::new(folder.path(), "home")).await;
    let variants = schema["definitions"]["CodexErrorInfo"]["anyOf"].as_array().unwrap();
    let codes: Vec<_> = variants.iter().filter_map(|it| it["enum"].as_array()).flatten().collect();
    assert!(codes.len() >= 21, "{variants:?}");
    let known = include_str!("../../../../../adapter/vendors/src/codex/driver/outage.rs");
    for code in codes {
        assert!(known.contains(&code.to_string()), "{code} is neither an outage nor a turn's own");
    }
}
