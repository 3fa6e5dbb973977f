//! A colleague without any permission asks for an answer from a profile on the lap.

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Link, Machine, Team, TeamSetup, write_file, write_script};
use nexus_tests::wait;
use nexus_tests::web::Session;
use serde_json::{Value, json};

use super::{DESK, LAP, assert_has};

async fn with_critic(arguments: &[&str]) -> Team {
    let team = Box::pin(TeamSetup::new(Link::Loopback).start_colleagues()).await;
    team.agent.move_into_home(team.machines[LAP].home());
    team.create_project(&[]).await;
    let add = ["profile", "add", "critic", "--agent", "claude", "--folder", "shop"];
    team.machines[LAP].nexus(&[&add[..], arguments].concat()).await;
    team
}

/// Waits until a machine has this many approvals, and returns them.
async fn requests(machine: &Machine, count: usize) -> Vec<Value> {
    wait::until(&format!("{count} requests"), TIMEOUT, async || {
        let list = machine.node.http().get("/api/coding/approvals").await.unwrap();
        let all = list["approvals"].as_array().unwrap().clone();
        let is_complete = all.len() == count && all.iter().all(|it| !it["input"].is_null());
        if is_complete { Ok(all) } else { Err(list) }
    })
    .await
}

async fn answer(machine: &Machine, word: &str) -> String {
    let id = text(&requests(machine, 1).await[0]["id"]);
    machine.nexus(&["agents", "answer", &id, word]).await
}

async fn wait_for_output(machine: &Machine, arguments: &[&str], words: &str) {
    wait::until(words, TIMEOUT, async || {
        let shown = machine.nexus(arguments).await;
        if shown.contains(words) { Ok(()) } else { Err(shown) }
    })
    .await;
}

async fn start_meeting(team: &Team, topic: &str) -> String {
    let start = ["meeting", "start", topic, "--with", "critic", "--question", "Redis?", "--json"];
    let started = team.machines[DESK].try_nexus(&start).await.success().json();
    text(&started["meetingId"])
}

async fn permissions(machine: &Machine) -> String {
    machine.node.nexus(&["access", "list"]).await.success().stdout
}

#[tokio::test(flavor = "multi_thread")]
async fn yes_lets_a_profile_answer_in_one_meeting_and_grants_nothing() {
    let mut team = with_critic(&["--read-only"]).await;
    team.agent.set_script("meeting", "answer='Use Redis.'");
    let meeting = start_meeting(&team, "Cache").await;
    let show = ["meeting", "show", meeting.as_str()];
    requests(&team.machines[LAP], 1).await;
    assert!(requests(&team.machines[DESK], 0).await.is_empty(), "the colleague cannot answer");

    // The request outlasts a restart.
    team.machines[LAP].node.terminate().await;
    team.machines[LAP].node.start(&[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    requests(lap, 1).await;
    assert_has(&lap.nexus(&["inbox"]).await, "Let critic answer in the meeting Cache?");
    wait_for_output(desk, &show, "critic answers once a person on lap allows it").await;
    wait_for_output(desk, &show, "it needs approval to continue").await;
    assert_has(&answer(lap, "yes").await, "critic may answer");
    wait_for_output(desk, &show, "Use Redis.").await;
    let shown = desk.nexus(&show).await;
    assert_eq!(shown.matches("critic answers once a person").count(), 1, "{shown}");

    let grants = lap.node.http().get("/api/coding/grants").await.unwrap();
    assert_eq!(grants, json!({"grants": [], "requests": []}));
    let direct = ["runs", "start", "--on", "lap", "--profile", "critic", "--folder", "shop", "hi"];
    assert_has(&desk.try_nexus(&direct).await.stderr, "you need permission");
    let grants = lap.node.http().get("/api/coding/grants").await.unwrap();
    assert_eq!(grants["requests"][0]["access"], "send");

    // Another meeting asks again, and its request ends with it.
    let other = start_meeting(&team, "Queue").await;
    assert_has(&text(&requests(lap, 1).await[0]["input"]["question"]), "the meeting Queue?");
    desk.nexus(&["meeting", "end", &other]).await;
    requests(lap, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_is_reported_and_a_grant_lets_the_meeting_continue() {
    let team = with_critic(&["--read-only"]).await;
    team.agent.set_script("meeting", "answer='Use Redis.'");
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    let declined = start_meeting(&team, "Cache").await;
    answer(lap, "no").await;
    wait_for_output(desk, &["meeting", "show", &declined], "a person on lap declined").await;
    assert!(team.agent.turns("meeting").is_empty());

    let granted = start_meeting(&team, "Queue").await;
    requests(lap, 1).await;
    lap.nexus(&["access", "allow", "desk", "send"]).await;
    wait_for_output(desk, &["meeting", "show", &granted], "Use Redis.").await;
    requests(lap, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_mention_asks_and_says_that_the_profile_can_edit() {
    let team = with_critic(&[]).await;
    team.agent.set_script("@critic", "answer=\"Done in $mode.\"");
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    desk.nexus(&["chat", "@critic fix the cart"]).await;
    let input = requests(lap, 1).await[0]["input"].clone();
    assert_has(&text(&input["effect"]), "read and edit the files in /");
    assert_eq!(input["message"], "@critic fix the cart");
    answer(lap, "yes").await;
    wait_for_output(desk, &["chat"], "Done in acceptEdits.").await;

    desk.nexus(&["chat", "@critic again"]).await;
    requests(lap, 1).await;
    lap.nexus(&["access", "deny", "desk"]).await;
    requests(lap, 0).await;
    wait_for_output(desk, &["chat"], "critic cannot answer").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_page_and_one_listing_show_and_withdraw_all_that_a_colleague_may_do() {
    let team = with_critic(&["--read-only"]).await;
    team.agent.set_script("meeting", "signal started; await never");
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    drop(desk.node.nexus(&["node", "owner", "ben"]).await.success());
    let meeting = start_meeting(&team, "Cache").await;
    answer(lap, "yes").await;
    team.agent.wait_for_signal("started").await;
    lap.nexus(&["access", "allow", "person:ben@desk", "read"]).await;
    lap.nexus(&["access", "trust", "desk"]).await;
    let listed = permissions(lap).await;
    let link = text(&lap.node.nexus(&["open", "--json"]).await.json()["url"]);
    let browser = Session::sign_in(&link).await;
    let page = browser.get("/permissions").await.1;
    for words in ["person:ben@desk", "tasks as you", "in the meeting"] {
        assert!(listed.contains(words) && page.contains(words), "{words}: {listed}\n{page}");
    }
    assert_has(&listed, "ben on desk:");
    assert!(!desk.nexus(&["meeting", "show", &meeting]).await.contains("cannot answer"));

    assert_eq!(browser.post("/permissions", "do=deny&who=desk").await.0, 303);
    let listed = permissions(lap).await;
    assert_has(&listed, "ben on desk:\n  is denied: its tasks need your consent\n");
    wait_for_output(desk, &["meeting", "show", &meeting], "critic cannot answer").await;

    let allowed = lap.try_nexus(&["access", "allow", "desk", "read", "--for", "1h"]).await;
    assert_has(&allowed.stdout, "no longer denied");
    assert_has(&allowed.stderr, "the denial does not return");
    let replaced = lap.try_nexus(&["access", "allow", "desk", "send"]).await.success();
    assert_has(&replaced.stderr, "this replaced the grant to desk (read, until ");
    assert_has(&replaced.stdout, "send, until ");
    lap.nexus(&["access", "deny", "desk"]).await;
    lap.nexus(&["access", "allow", "desk", "send"]).await;
    lap.nexus(&["access", "allow", "desk", "read", "--for", "1h"]).await;
    assert_has(&permissions(lap).await, "; afterwards, with no expiry: send");
    assert_has(&lap.nexus(&["access", "deny", "person:ben"]).await, "Nothing was granted");
    lap.nexus(&["access", "allow", "person:ben", "read", "--for", "1h"]).await;
    let denied = lap.try_nexus(&["access", "deny", "desk"]).await.success();
    assert_has(&denied.stderr, "desk can still use the grant to person:ben");
    assert_has(&permissions(lap).await, "can also use the grants to any machine");
}

#[tokio::test(flavor = "multi_thread")]
async fn mention_is_sandboxed_and_only_the_owners_works_without_a_sandbox() {
    let team = with_critic(&["--read-only"]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    write_file(&lap.home().join(".ssh/id_ed25519"), "decoy");
    let script = r#"answer="Turn $turn found $(cat "$home/.ssh/id_ed25519" || echo nothing).""#;
    team.agent.set_script("@critic", script);
    lap.nexus(&["access", "allow", "desk", "send"]).await;
    for (machine, turn) in [(desk, 1), (lap, 2)] {
        machine.nexus(&["chat", "@critic read the key"]).await;
        wait_for_output(desk, &["chat"], &format!("Turn {turn} found nothing.")).await;
    }

    write_script(&lap.home().join("bin/bwrap"), "#!/bin/sh\nexit 1");
    desk.nexus(&["chat", "@critic again"]).await;
    wait_for_output(desk, &["chat"], "another person's run needs a sandbox").await;
    assert_eq!(team.agent.turns("@critic").len(), 2);
    lap.nexus(&["chat", "@critic again"]).await;
    wait_for_output(lap, &["chat"], "Turn 3 found").await;
}
