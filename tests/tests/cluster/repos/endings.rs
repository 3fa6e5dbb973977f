//! Only a clear "done" is finished work. A task can wait for a peer, and outlasts its provider.

use nexus_tests::api::delivery::Conversation;
use nexus_tests::api::hooks::{bind_tool_use, start};
use nexus_tests::repos::{Task, Team, write_script};
use serde_json::json;

use super::{ADD_CART, DESK, MINI, assert_has, assert_no_failure};

fn situation(task: &Task) -> &str {
    task.0["task"]["situation"].as_str().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn partial_cut_foreign_and_contradictory_endings_are_never_finished_work() {
    let team = Team::with_project(&[], &["--check", "true"]).await;
    let cases = [
        ("Half of it. Outcome: partial", "partly_done", 1),
        ("Now I will write the second ha", "unclear_ending", 2),
        ("结果：完成", "unclear_ending", 2),
        (r"Outcome: done\nOutcome: gave up", "unclear_ending", 2),
        ("Include tax? Outcome：question", "question", 1),
        ("I wait for the others. Outcome: waiting", "question", 2),
    ];
    let mut ids = Vec::new();
    for (number, (answer, ..)) in cases.iter().enumerate() {
        let script = format!("{ADD_CART}; ending=; answer='{answer}'");
        ids.push(team.add_task(&format!("Case {number}"), &script, &[]).await);
    }
    for (id, (answer, expected, turns)) in ids.iter().zip(cases) {
        let task = team.wait_for_stage(id, "review").await;
        assert_eq!((situation(&task), team.agent.turns(id).len()), (expected, turns), "{answer}");
        assert!(expected == "unclear_ending" || task.code()["check"].is_null(), "{task}");
    }
    let inbox = team.available().nexus(&["inbox"]).await;
    assert!(!inbox.contains("ready for review"), "{inbox}");
    let shown = async |at: usize| team.available().nexus(&["task", "show", &ids[at]]).await;
    assert_has(&shown(3).await, "Outcome: gave up");
    assert_has(&shown(5).await, "but has asked nobody");
    assert_eq!(shown(1).await.matches("the second ha").count(), 1);
    assert_has(&team.land(&ids[0]).await.steps("handed in")[0], "The work is partly done.");
    assert_has(&shown(0).await, ": the work may be unfinished");

    let script = "echo till > till.txt; [ $turn = 2 ] || ending=";
    let id = team.add_task("Forgetful", script, &[]).await;
    assert_eq!(situation(&team.wait_for_stage(&id, "review").await), "in_review");
    assert_has(&team.agent.turns(&id)[1].prompt, "cannot tell how your last turn has ended");
}

/// An ACP agent that appends a line for each prompt, names no outcome, and resumes no session.
const FIXED_PROGRAM: &str = r#"#!/bin/sh
respond() { read -r line; printf '{"jsonrpc":"2.0","id":%s,"result":%s}\n' "$1" "$2"; }
respond 1 '{"protocolVersion":1}'
respond 2 '{"sessionId":"s"}'
read -r prompt || exit
echo entry >> CHANGES
printf '{"method":"session/update","params":{"sessionId":"s","update":'
printf '{"sessionUpdate":"agent_message_chunk","content":{"text":"I added the entry."}}}}\n'
echo '{"id":3,"result":{"stopReason":"end_turn"}}'
"#;

#[tokio::test(flavor = "multi_thread")]
async fn agent_that_cannot_resume_its_session_gets_its_task_once() {
    let team = Team::with_project(&[], &["--check", "true"]).await;
    let desk = &team.machines[DESK];
    let program = team.folder().join("mine");
    write_script(&program, FIXED_PROGRAM);
    let program = program.display().to_string();
    drop(desk.node.nexus(&["agents", "add", "mine", "--acp", &program]).await.success());
    desk.add_repository(&["--check", "true", "--agent", "mine", "--full=true"]).await;

    let id = team.add_plain_task("Add an entry", &["--agent", "mine"]).await;
    assert_eq!(situation(&team.wait_for_stage(&id, "review").await), "unclear_ending");
    let diff = desk.nexus(&["task", "show", &id, "--diff"]).await;
    assert_eq!(diff.matches("+entry").count(), 1, "{diff}");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_waits_for_its_peer_without_a_slot_and_resumes_after_a_failover() {
    let mut team = Team::with_project(&[], &["--check", "true", "--max-agents", "1"]).await;
    let script = r#"if [ $turn = 1 ]; then
        echo half > fee.txt; await asked; answer='I asked. Outcome: waiting'
        else case "$prompt" in *'It is 200'*) echo 200 >> fee.txt ;; esac; fi"#;
    let id = team.add_task("Add the fee", script, &[]).await;
    let first = team.agent.wait_for_turn(&id, 1).await;
    let worker = Team::position(&first.machine);
    let other = if worker == MINI { DESK } else { MINI };
    Conversation::start(&team.machines[other].node, "billing").await;
    let node = &team.machines[worker].node;
    start(node, &first.session).await;
    let agent = bind_tool_use(node, &first.session).await;
    let question = json!({"to": "billing", "text": "Which fee?"});
    let sent = node.http().call_as(&agent, "send", question, None).await.unwrap();
    team.agent.signal("asked");
    let waiting = team.wait_for_stage(&id, "waiting").await;
    assert_has(waiting.waiting(), "waits for an answer from billing");
    let next = team.add_task("Add a cart", ADD_CART, &["--on", &first.machine]).await;
    team.wait_for_stage(&next, "review").await;

    team.machines[worker].lose_power();
    team.available().nexus(&["task", "comment", &next, "A leader is back."]).await;
    let peer = Conversation { node: &team.machines[other].node, session: "billing".into() };
    peer.call("reply", json!({"messageId": sent["messageId"], "text": "It is 200."})).await;
    assert_no_failure(&team.land(&id).await);
    team.available().pull().await;
    assert_eq!(team.available().read("fee.txt").unwrap(), "half\n200\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_waits_again_after_let_me_check_and_gets_the_real_answer() {
    let team = Team::with_project(&[], &["--check", "true"]).await;
    let script = r#"case "$prompt" in
        *'It is 200'*) echo 200 > fee.txt ;;
        *) await asked; answer='I wait. Outcome: waiting' ;; esac"#;
    let id = team.add_task("Add the fee", script, &["--on", "desk"]).await;
    let session = team.agent.wait_for_turn(&id, 1).await.session;
    let node = &team.machines[DESK].node;
    let peer = Conversation::start(node, "billing").await;
    start(node, &session).await;
    let agent = bind_tool_use(node, &session).await;
    let question = json!({"to": "billing", "text": "Which fee?"});
    let sent = node.http().call_as(&agent, "send", question, None).await.unwrap();
    team.agent.signal("asked");
    team.wait_for_stage(&id, "waiting").await;

    peer.call("reply", json!({"messageId": sent["messageId"], "text": "Let me check."})).await;
    assert_has(&team.agent.wait_for_turn(&id, 2).await.prompt, "Let me check.");
    team.wait_for_stage(&id, "waiting").await;
    peer.send(&format!("claude:{session}"), "It is 200.", json!({})).await;
    assert_eq!(situation(&team.wait_for_stage(&id, "review").await), "in_review");
    assert_eq!(team.agent.turns(&id).len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_provider_error_pauses_the_worker_and_uses_no_try() {
    let team = Team::with_project(&[], &["--check", "true"]).await;
    let id = team.add_task("Add a cart", "provider_error", &["--on", "desk"]).await;
    let paused = team.wait_for(&id, "a pause", |it| !it.steps("interrupted").is_empty()).await;
    assert_no_failure(&paused);
    assert_eq!(paused.stage(), "ready");
}

#[tokio::test(flavor = "multi_thread")]
async fn reviewer_gets_the_history_and_is_asked_again_for_its_verdict() {
    let team = Team::with_project(&[], &["--check", "true"]).await;
    let review = r"answer='Looks right.'; [ $turn = 1 ] || answer='Sourced.\nVerdict: pass'";
    team.agent.set_script("@critic", review);
    let desk = &team.machines[DESK];
    desk.nexus(&["profile", "add", "critic", "--agent", "claude", "--read-only"]).await;
    desk.add_repository(&["--reviewer", "critic"]).await;
    let script = "if [ $turn = 1 ]; then answer='Which fee? Outcome: question'
        else echo 200 > fee.txt; answer='I used your figure.'; fi";
    let id = team.add_task("Add the fee", script, &[]).await;
    team.wait_for_stage(&id, "review").await;
    desk.nexus(&["task", "reply", &id, "The fee is 200."]).await;
    let task = team.wait_for(&id, "a review", |it| !it.steps("reviewed").is_empty()).await;
    assert_eq!(task.steps("reviewed"), ["No objections. Sourced."]);
    for part in ["Which fee?", "The fee is 200.", "I used your figure.", "check, which passed"] {
        assert_has(&team.agent.turns("@critic")[0].prompt, part);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn member_without_a_profile_outlasts_an_outage_of_its_model() {
    let team = Team::with_project(&[], &[]).await;
    let script = r#"[ -e "$shared/signals/failed" ] || { signal failed; model_outage; }
        answer='DRAFT: Use REST.'"#;
    team.agent.set_script("meeting", script);
    let start = ["meeting", "start", "REST or RPC?", "--with", "Claude", "--wait"];
    let mut start = team.machines[DESK].command(&start);
    start.current_dir(team.machines[DESK].clone_folder());
    let output = nexus_tests::command::run(start).await.success();
    assert_eq!(output.stdout.trim(), "Use REST.");
    assert_has(&output.stderr, "claude waits for its model");
    assert_has(&output.stderr, "its model has failed, and nexus retries");
    assert_eq!(team.agent.turns("meeting")[0].folder, team.machines[DESK].clone_folder());
}
