//! The Machines page and `/api/cluster` show what was observed: links, silence, elections, and
//! messages between machines.

use std::time::Duration;

use nexus_domain::command::Status;
use nexus_tests::api::{call, codex};
use nexus_tests::process::TIMEOUT;
use nexus_tests::wait;
use nexus_tests::web::Session;
use reqwest::Method;
use serde_json::{Value, json};

use crate::node::{Node, converge, three_voters};
use crate::task_pages::sign_in;

async fn wait_for_page(session: &Session, parts: &[&str]) -> String {
    wait::until(&format!("{parts:?}"), TIMEOUT, async || {
        // Names are isolated, so that they cannot reorder the text around them.
        let page = session.get("/machines").await.1.replace(['\u{2068}', '\u{2069}'], "");
        if parts.iter().all(|part| page.contains(part)) { Ok(page) } else { Err(page) }
    })
    .await
}

/// Waits until the link of a member is as `is_good` wants it, and returns the member.
async fn wait_for_link(node: &Node, name: &str, is_good: impl Fn(&Value) -> bool) -> Value {
    wait::until(&format!("the link of {name}"), TIMEOUT, async || {
        let view = node.http().get("/api/cluster").await.unwrap();
        let mut members = view["members"].as_array().unwrap().iter();
        let member = members.find(|member| member["name"] == name).unwrap();
        if is_good(&member["link"]) { Ok(member.clone()) } else { Err(view) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn invite_dialog_states_the_four_rules() {
    let node = Node::bootstrap("desk").await;
    let (_status, page) = sign_in(&node, "ann").await.get("/machines").await;
    let (_before, rest) = page.split_once("id=\"invite\" popover").unwrap();
    let (dialog, _after) = rest.split_once("Create an invite</button>").unwrap();

    for rule in [
        "You act only from your own machines.",
        "can be read only on the machines of the people concerned",
        "needs your yes before it spends your tokens",
        "A grant reaches only what it names.",
    ] {
        assert!(dialog.contains(rule), "{rule}: {dialog}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn single_machine_has_no_link_and_no_election() {
    let node = Node::bootstrap("desk").await;
    let page = wait_for_page(&sign_in(&node, "ann").await, &["1 machine online", "Leader"]).await;
    for absent in ["id=\"link-", "became the leader", "paused for", "Not responding"] {
        assert!(!page.contains(absent), "{absent}: {page}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_shows_the_delay_of_each_link() {
    let [_desk, lap, mini] = three_voters(["desk", "lap", "mini"]).await;
    mini.delay_incoming(Duration::from_millis(60));
    wait_for_link(&lap, "mini", |link| link["roundTripMicros"].as_u64() > Some(50_000)).await;
    wait_for_link(&lap, "desk", Value::is_null).await;

    let parts = ["3 machines online", "Delay ", "If this goes offline"];
    let page = wait_for_page(&sign_in(&lap, "ann").await, &parts).await;
    assert_eq!(page.matches("id=\"link-").count(), 2, "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_machine_is_shown_with_a_countdown_until_it_answers() {
    let [_desk, lap, mini] = three_voters(["desk", "lap", "mini"]).await;
    let session = sign_in(&lap, "ann").await;
    wait_for_link(&lap, "mini", |link| link["isSilent"] == false).await;

    mini.disconnect();
    let member = wait_for_link(&lap, "mini", |link| link["isSilent"] == true).await;
    assert!(member["link"]["offlineInMillis"].as_u64() <= Some(10_000), "{member}");
    let page = wait_for_page(&session, &["Not responding: mini", "Counts as offline in"]).await;
    assert!(!page.contains("3 machines online") && page.contains("broken"), "{page}");
    // The others could no longer go offline without blocking writes.
    assert_eq!(page.matches("If this goes offline").count(), 1, "{page}");

    mini.reconnect_all();
    let page = wait_for_page(&session, &["3 machines online"]).await;
    assert!(!page.contains("Counts as offline"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn history_has_the_election_its_pause_and_the_lost_leader() {
    let [desk, lap, mini] = three_voters(["desk", "lap", "mini"]).await;
    let sessions = [sign_in(&lap, "ann").await, sign_in(&mini, "ann").await];

    desk.disconnect();
    for session in &sessions {
        let parts = ["became the leader", "paused for at most", "desk went offline"];
        let page = wait_for_page(session, &parts).await;
        assert!(!page.contains("desk became the leader"), "{page}");
    }

    // The machine that is cut off no longer claims to lead.
    let page = wait_for_page(&sign_in(&desk, "ann").await, &["Changes cannot be saved"]).await;
    assert!(!page.contains("id=\"link-") && !page.contains(">Leader<"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn time_at_which_a_machine_went_offline_outlives_the_leader() {
    let [desk, lap, mini] = three_voters(["desk", "lap", "mini"]).await;
    let id = mini.cluster().node();
    let since = || {
        let members = lap.cluster().local_status().members;
        members.iter().find(|member| member.id == id).unwrap().since
    };
    mini.disconnect();
    let left_at = wait::until("the time of the absence", TIMEOUT, async || {
        Some(since()).filter(|time| *time > 0).ok_or("none")
    })
    .await;

    desk.disconnect();
    wait_for_page(&sign_in(&lap, "ann").await, &["Changes cannot be saved"]).await;
    assert_eq!(since(), left_at);

    // A machine that is back does not keep the time of its absence.
    desk.reconnect_all();
    wait_for_page(&sign_in(&lap, "ann").await, &["3 machines online"]).await;
    wait::until(
        "another time",
        TIMEOUT,
        async || {
            if since() == left_at { Err("the same") } else { Ok(()) }
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_leader_claims_no_lag_of_a_machine_that_it_has_not_heard() {
    let [desk, lap, _mini] = three_voters(["desk", "lap", "mini"]).await;
    desk.disconnect();
    let view = wait::until("a new leader", TIMEOUT, async || {
        let view = lap.http().get("/api/cluster").await.unwrap();
        let has_new_leader = view["leader"].is_string() && view["leader"] != "desk";
        if has_new_leader && view["stale"].is_null() { Ok(view) } else { Err(view) }
    })
    .await;
    assert_eq!(view["members"][0]["lag"], Value::Null, "{view}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_message_between_machines_travels_and_its_text_is_not_shown() {
    let [desk, lap, _mini] = three_voters(["desk", "lap", "mini"]).await;
    let session = sign_in(&desk, "ann").await;
    call(&desk, &codex("near"), "set_profile", json!({"name": "near"})).await;
    call(&lap, &codex("far"), "set_profile", json!({"name": "far"})).await;
    let send = async |to: &str| {
        let message = json!({"to": to, "text": "the fee", "expectsReply": false});
        call(&desk, &codex("sender"), "send", message).await;
    };

    send("near").await;
    assert!(!session.get("/machines").await.1.contains("id=\"message-"));

    // A message is shown for only a few seconds.
    let page = wait::until("a travelling message", TIMEOUT, async || {
        send("far").await;
        let page = session.get("/machines").await.1;
        if page.contains("id=\"message-") { Ok(page) } else { Err(page) }
    })
    .await;
    assert!(!page.contains("the fee"), "{page}");
}

/// Returns the page of a state in which a task has moved, after its clock has passed `millis`.
async fn page_after_a_move(millis: u64) -> String {
    let pass = format!("pass {millis}");
    let script = [
        "two-workers trusting=true",
        &pass,
        "plan one project=shop as=pia",
        "fire-due",
        "saw 1 began \"codex:s1\"",
        "nodes \"1,asleep\"",
        "fire-due",
        "task-report 1 prepared 1 node=50",
    ];
    // The diagram draws the real members, so they have the names of the script's machines.
    let [_alpha, _beta, node] = three_voters(["alpha", "beta", "gamma"]).await;
    let session = sign_in(&node, "pia").await;
    node.show(&nexus_script::state(script).unwrap());
    session.get("/machines").await.1
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_recent_move_of_a_task_travels() {
    // A script begins in 1970. A move in the future stays recent, however slow the test is.
    const CENTURY_MILLIS: u64 = 100 * 365 * 24 * 3_600 * 1_000;

    let page = page_after_a_move(CENTURY_MILLIS).await;
    assert_eq!(page.matches("id=\"move-1-").count(), 1, "{page}");
    let page = page_after_a_move(0).await;
    assert!(!page.contains("id=\"move-"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn open_page_writes_only_that_its_person_is_present() {
    let [desk, lap, mini] = three_voters(["desk", "lap", "mini"]).await;
    let session = sign_in(&lap, "ann").await;
    let request = session.request(Method::GET, "/machines").header("accept", "text/event-stream");
    let mut stream = request.send().await.unwrap();
    wait::until("ann is present", TIMEOUT, async || {
        let status = desk.status_of("person:ann");
        if status == Some(Status::Listening) { Ok(()) } else { Err(format!("{status:?}")) }
    })
    .await;
    converge(&[&desk, &lap, &mini], TIMEOUT).await;
    let applied = async || desk.http().get("/api/cluster").await.unwrap()["applied"].clone();
    let before = applied().await;
    assert!(before.is_u64());

    // No entry of the log reports a delay, so the page has asked for it.
    mini.delay_incoming(Duration::from_millis(120));
    let follow = async {
        let mut versions = String::new();
        while !(100..400).any(|millis| versions.contains(&format!("{millis} ms"))) {
            versions.push_str(&String::from_utf8_lossy(&stream.chunk().await.unwrap().unwrap()));
        }
    };
    tokio::time::timeout(TIMEOUT, follow).await.expect("the page shows the delay");
    assert_eq!(applied().await, before);
}
