//! `nexus inbox` in a terminal answers plans, requests for consent and access requests. The lap is
//! the only worker, and trusts no other machine.

use nexus_tests::process::TIMEOUT;
use nexus_tests::repos::{Link, Machine, PROJECT, Team, TeamSetup};
use nexus_tests::terminal::Terminal;
use nexus_tests::{skip, wait};
use serde_json::{Value, json};

use super::plans::{propose, wait_for_proposal};
use super::{ADD_CART, DESK, LAP, MINI, assert_has};

/// Runs `nexus inbox`. Each step is a text to wait for, the question after it, and the answer.
async fn pass(machine: &Machine, steps: &[[&str; 3]]) {
    let terminal = Terminal::start_and_stay(&machine.command(&["inbox"]));
    for [shown, question, answer] in steps {
        terminal.shows(shown).await;
        terminal.answer(question, answer).await;
    }
    terminal.shows("exit code 0").await;
}

/// Makes a machine request `read` or `send` on the lap, and returns the refusal.
async fn request_access(machine: &Machine, access: &str) -> String {
    let by = format!("person:{}", machine.person);
    let prompt = json!({"agent": "claude", "text": "x", "device": "lap", "by": by});
    let http = machine.node.http();
    // The machines may not be connected yet.
    wait::until("a refusal", TIMEOUT, async || {
        let answer = if access == "send" {
            http.post("/api/coding/send", &prompt).await
        } else {
            http.get(&format!("/api/coding/sessions?device=lap&by={by}")).await
        };
        let said = answer.map_or_else(|error| error.to_string(), |value| value.to_string());
        let is_refusal = said.contains("you need permission") || said.contains("denied");
        if is_refusal { Ok(said) } else { Err(said) }
    })
    .await
}

async fn grants(machine: &Machine) -> Value {
    machine.node.http().get("/api/coding/grants").await.unwrap()
}

async fn answer_access_requests(team: &Team) {
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    let mini = &team.machines[MINI];
    request_access(desk, "read").await;
    request_access(desk, "send").await;
    request_access(mini, "read").await;
    let read = "on desk requests the permission read";
    let send = "on desk requests the permission send";
    let deny_mini = ["on mini requests the permission read", "[n] deny", "n"];
    pass(lap, &[[read, "[y] allow", ""], [send, "[y] allow", ""], deny_mini]).await;
    assert_eq!(grants(lap).await["grants"], json!([]));
    assert_has(&request_access(mini, "read").await, "lap denied your request");

    // A yes takes away neither an earlier yes nor a lasting permission.
    pass(lap, &[[read, "[y] allow", "y"], [send, "[y] allow", "y"]]).await;
    lap.nexus(&["access", "allow", "mini", "read"]).await;
    request_access(mini, "send").await;
    pass(lap, &[["on mini requests the permission send", "[y] allow", "y"]]).await;
    let list = grants(lap).await;
    for (at, machine) in ["desk", "mini"].into_iter().enumerate() {
        let grant = &list["grants"][at];
        assert!(grant["who"] == machine && grant["until"].is_string(), "{list}");
        assert_eq!(grant["rights"], json!(["read", "send"]), "{list}");
    }
    assert_eq!(list["requests"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn pass_answers_access_requests_consent_and_plans() {
    if let Some(why) = Terminal::missing() {
        return skip("the Inbox in a terminal", why);
    }
    let team = Box::pin(TeamSetup::new(Link::Loopback).start_colleagues()).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    Box::pin(answer_access_requests(&team)).await;
    team.create_project(&[]).await;
    lap.add_repository(&[]).await;

    let declined = team.add_task("Cart", ADD_CART, &[]).await;
    lap.node.wait_for_consent_request("task").await;
    pass(lap, &[["to run task 1", "[y] consent once", ""]]).await;
    pass(lap, &[["to run task 1", "[n] decline", "n"]]).await;
    assert!(lap.node.consent_requests().await.is_empty());
    assert!(team.agent.turns(&declined).is_empty());
    desk.nexus(&["task", "cancel", &declined]).await;

    let allowed = team.add_task("Cart", ADD_CART, &[]).await;
    lap.node.wait_for_consent_request("task").await;
    pass(lap, &[["to run task 2", "[y] consent once", "y"]]).await;
    team.wait_for_stage(&allowed, "review").await;
    desk.nexus(&["task", "cancel", &allowed]).await;

    team.agent.set_script("Count", &propose(&json!([{"title": "A"}])));
    team.agent.set_script("B", ADD_CART);
    lap.nexus(&["task", "add", "Count", "--plan", "--project", PROJECT]).await;
    wait_for_proposal(&team, "3", 1).await;
    team.agent.set_script("Count", &propose(&json!([{"title": "B"}])));
    let plan = "Subtask 1: A";
    pass(lap, &[[plan, "[y] start", ""]]).await;
    let steps = [[plan, "[c] ask for another plan", "c"], [plan, "What should change?", "Use B."]];
    pass(lap, &steps).await;
    assert_has(&team.agent.wait_for_turn("3", 2).await.prompt, "Use B.");
    wait_for_proposal(&team, "3", 2).await;
    pass(lap, &[["Subtask 1: B", "[y] start", "y"]]).await;
    assert_eq!(team.wait_for_stage("4", "review").await.0["task"]["title"], "B");
}
