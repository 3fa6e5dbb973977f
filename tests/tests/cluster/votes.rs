//! The commands that move the vote or change the machines: `down`, `node always-on`, `away`,
//! `leave` and `node replace`.

use jiff::Timestamp;
use nexus_tests::process::{Node, TIMEOUT, text, three_voters};
use nexus_tests::wait;
use nexus_tests::web::Session;
use serde_json::{Value, json};

async fn pair(invite: &[&str]) -> (Node, Node) {
    let desk = Node::bootstrap("desk").await;
    let lap = Node::join("lap", &desk, invite).await;
    (desk, lap)
}

fn names(status: &Value, is_wanted: impl Fn(&Value) -> bool) -> Vec<String> {
    let members = status["members"].as_array().unwrap().iter();
    members.filter(|member| is_wanted(member)).map(|member| text(&member["name"])).collect()
}

/// Waits until a node's leader reports exactly these voters, and returns that status.
async fn wait_for_voters(node: &Node, voters: &[&str]) -> Value {
    wait::until(&format!("the voters {voters:?}"), TIMEOUT, async || {
        let status = node.status().await;
        let is_settled =
            status["stale"].is_null() && names(&status, |it| it["role"] == "voter") == voters;
        if is_settled { Ok(status) } else { Err(format!("{status:#}")) }
    })
    .await
}

async fn write(node: &Node) {
    let written = node.nexus(&["call", "send_message", r#"{"message": "hello"}"#]).await.success();
    assert!(!written.stdout.contains("queued"), "{written}");
}

#[tokio::test(flavor = "multi_thread")]
async fn second_shutdown_leaves_the_last_machine_able_to_write() {
    let [mut desk, mut lap, pi] = three_voters(["desk", "lap", "pi"]).await;

    lap.terminate().await;
    let status = wait_for_voters(&pi, &["desk", "lap", "pi"]).await;
    let forecast = &status["members"][0]["ifOffline"];
    assert_eq!(forecast["sleeps"]["writesContinue"], true, "{status:#}");
    assert_eq!(forecast["vanishes"]["writesContinue"], false, "{status:#}");

    desk.terminate().await;
    wait_for_voters(&pi, &["pi"]).await;
    write(&pi).await;

    // Once a second machine is back, the third need not be.
    lap.start(&[]).await;
    wait_for_voters(&lap, &["desk", "lap", "pi"]).await;
    write(&lap).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn vote_returns_to_the_chosen_machine_after_each_restart() {
    let mut desk = Node::bootstrap("desk").await;
    let mut lap = Node::new("lap");
    lap.join_as_colleague(&desk, &[]).await;
    assert!(lap.log().contains("Keep desk on"), "{}", lap.log());
    desk.terminate().await;
    desk.start(&[]).await;
    wait_for_voters(&lap, &["desk"]).await;

    let refused = lap.nexus(&["node", "always-on", "lap"]).await;
    assert!(refused.stderr.contains("run `nexus machine always-on lap` on desk"), "{refused}");
    let chosen = desk.nexus(&["node", "always-on", "lap"]).await.success();
    assert!(chosen.stdout.starts_with("Keep lap on"), "{chosen}");
    wait_for_voters(&desk, &["lap"]).await;
    lap.terminate().await;
    lap.start(&[]).await;
    assert_eq!(wait_for_voters(&desk, &["lap"]).await["alwaysOn"], "lap");
    let shown = desk.nexus(&["status"]).await.success();
    assert!(shown.stdout.contains("the one that was on last must start"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn trip_outlasts_a_night_of_the_other_machine() {
    let (mut desk, lap) = pair(&["--mine"]).await;
    let refused = lap.nexus(&["machine", "away", "--for", "400d"]).await;
    assert!(refused.stderr.contains("give 30d or less"), "{refused}");
    drop(lap.nexus(&["machine", "away", "--for", "3d"]).await.success());
    drop(lap.nexus(&["machine", "away"]).await.success());
    let until: Timestamp = text(&lap.status().await["awayUntil"]).parse().unwrap();
    assert!(until.duration_since(Timestamp::now()).as_hours() > 48, "shortened to {until}");

    desk.terminate().await;
    desk.start(&[]).await;
    write(&desk).await;
    let status = wait_for_voters(&desk, &["lap"]).await;
    assert!(status["away"] == "lap" && status["awayUntil"].is_string(), "{status:#}");

    drop(lap.nexus(&["machine", "away", "--cancel"]).await.success());
    wait_for_voters(&lap, &["desk"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_with_the_only_vote_and_the_only_key_leaves() {
    let (desk, lap) = pair(&[]).await;
    let before = desk.status().await["cluster"].clone();

    let left = desk.nexus(&["leave", "--json"]).await.success().json();

    assert!(std::path::Path::new(&text(&left["oldData"])).join("member").exists(), "{left}");
    let alone = desk.nexus(&["status", "--json"]).await.success().json();
    assert!(alone["cluster"] != before && names(&alone, |_| true) == ["desk"], "{alone:#}");
    let refused = desk.nexus(&["leave"]).await;
    assert!(refused.code() != 0 && refused.stderr.contains("only machine"), "{refused}");

    assert_eq!(names(&wait_for_voters(&lap, &["lap"]).await, |_| true), ["lap"]);
    write(&Node::join("pi", &lap, &[]).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leaving_needs_another_machine_but_not_a_third() {
    let [mut desk, mut lap, pi] = three_voters(["desk", "lap", "pi"]).await;
    let before = pi.status().await["cluster"].clone();
    desk.kill();
    lap.kill();
    assert_ne!(pi.nexus(&["leave"]).await.code(), 0);
    assert_eq!(pi.status().await["cluster"], before);

    desk.start(&[]).await;
    write(&desk).await;
    drop(pi.nexus(&["leave"]).await.success());
    assert_eq!(names(&wait_for_voters(&desk, &["desk"]).await, |_| true), ["desk", "lap"]);
    write(&desk).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reinstalled_machine_replaces_its_old_entry() {
    let (desk, mut old) = pair(&["--learner"]).await;
    drop(old.nexus(&["node", "owner", "bea"]).await.success());
    old.terminate().await;

    let mut lap = Node::new("lap");
    lap.join_as_colleague(&desk, &[]).await;
    assert!(lap.log().contains("nexus machine replace lap"), "{}", lap.log());
    let refused = lap.nexus(&["node", "replace", "desk"]).await;
    assert!(refused.stderr.contains("desk is online"), "{refused}");
    let refused = lap.nexus(&["node", "replace", "lap"]).await;
    assert!(refused.code() != 0 && refused.stderr.contains("add --lost"), "{refused}");
    let replaced = lap.nexus(&["node", "replace", "lap", "--lost"]).await.success();
    assert!(replaced.stdout.contains("Its owner is unchanged"), "{replaced}");
    drop(desk.nexus(&["node", "owner", "bea", "--on", "lap"]).await.success());

    let owners = desk.nexus(&["node", "owner", "--json"]).await.success().json();
    assert_eq!(
        owners["machines"].as_array().unwrap()[1..],
        [json!({"machine": "lap", "owner": "bea"})]
    );

    let seed = text(&desk.invite(&[]).await["addresses"][0]);
    old.start(&["--seed", &seed]).await;
    for command in [&["status"][..], &["inbox", "--list"]] {
        wait::until("a notice of the removal", TIMEOUT, async || {
            let shown = old.nexus(command).await.stdout;
            shown.contains("seems to have been removed").then_some(()).ok_or(shown)
        })
        .await;
    }

    let link = old.nexus(&["open", "--json"]).await.success().json();
    let page = Session::sign_in(&text(&link["url"])).await.get("/machines").await.1;
    assert!(page.contains("seems to have been removed"), "{page}");
    for absent in ["Not responding", "\"row\" id=\"machine-", "id=\"sidebar-machine-"] {
        assert!(!page.contains(absent), "{absent}: {page}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn own_machine_replaces_its_old_entry_without_a_flag() {
    let (desk, mut old) = pair(&["--mine"]).await;
    old.terminate().await;

    let lap = Node::join("lap", &desk, &["--mine"]).await;
    drop(lap.nexus(&["node", "replace", "lap"]).await.success());

    assert_eq!(names(&desk.status().await, |_| true), ["desk", "lap"]);
}
