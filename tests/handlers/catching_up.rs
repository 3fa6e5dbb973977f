//! A machine that has not applied the log yet says so, and blames no other machine.

use nexus_contract::http::ClusterView;
use nexus_node_format::health::summary;
use nexus_tests::api::{call, codex};
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, three_voters};
use crate::task_pages::sign_in;

/// Waits for a status that meets a condition.
async fn wait_for_view(node: &Node, is_good: impl Fn(&ClusterView) -> bool) -> ClusterView {
    wait::until("a status", TIMEOUT, async || {
        let json = node.http().get("/api/cluster").await.unwrap();
        let view: ClusterView = serde_json::from_value(json.clone()).unwrap();
        if is_good(&view) { Ok(view) } else { Err(json) }
    })
    .await
}

fn has_forecasts(view: &ClusterView) -> bool {
    view.members.iter().all(|member| member.if_offline.is_some())
}

async fn read_latest(node: &Node) -> Value {
    call(node, &codex("reader"), "read_messages", json!({"latest": true})).await
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_that_is_catching_up_shows_its_progress_and_no_forecast() {
    let [desk, lap, _pi] = three_voters(["desk", "lap", "pi"]).await;
    call(&lap, &codex("reader"), "send_message", json!({"message": "Before"})).await;
    let session = sign_in(&lap, "ann").await;
    lap.cluster().stall(true);
    for _ in 0..5 {
        call(&desk, &codex("writer"), "send_message", json!({"message": "Missed"})).await;
    }

    let view = wait_for_view(&lap, |view| view.stale.is_none()).await;
    let progress = view.catching_up.unwrap();
    assert!(progress.target >= progress.applied + 5, "{view:?}");
    assert_eq!(view.applied, lap.cluster().local_status().applied);
    assert_eq!(view.members[1].lag, Some(progress.target - progress.applied));
    assert!(view.members.iter().all(|member| member.if_offline.is_none()), "{view:?}");
    let headline = summary(&view).1;
    assert!(headline.starts_with("Catching up: this machine has applied"), "{headline}");
    assert_eq!(wait_for_view(&desk, has_forecasts).await.catching_up, None);

    let read = read_latest(&lap).await;
    assert_eq!(read["stale"], true, "{read}");
    assert_eq!(read["catchingUp"]["applied"], progress.applied, "{read}");
    // Only a message with a request id is queued when its write is slow.
    let post = json!({"message": "Behind"});
    let sent = lap.http().call_as(&codex("reader"), "send_message", post, Some("r1")).await;
    let sent = sent.unwrap();
    assert!(text(&sent["message"]).contains("as soon as this machine has caught up"), "{sent}");
    let unready = lap.http().get("/ready").await.unwrap_err();
    assert!(format!("{unready:?}").contains("is catching up"), "{unready:?}");
    let page = session.get("/machines").await.1;
    assert!(page.contains("This machine is catching up"), "{page}");

    lap.cluster().stall(false);
    let view = wait_for_view(&lap, has_forecasts).await;
    assert!(summary(&view).1.starts_with("Healthy: 3 machines"), "{view:?}");
    assert_eq!(read_latest(&lap).await["catchingUp"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_that_is_behind_and_cut_off_reports_the_outage() {
    let [desk, lap, _pi] = three_voters(["desk", "lap", "pi"]).await;
    call(&lap, &codex("reader"), "send_message", json!({"message": "Before"})).await;
    lap.cluster().stall(true);
    call(&desk, &codex("writer"), "send_message", json!({"message": "Missed"})).await;
    wait_for_view(&lap, |view| view.catching_up.is_some()).await;

    lap.disconnect();

    // At first, a follower cannot tell this from an election.
    let view = wait_for_view(&lap, |view| view.stale.is_some() && view.electing.is_none()).await;
    assert!(summary(&view).1.starts_with("Writes are blocked"), "{view:?}");
    let read = read_latest(&lap).await;
    assert_eq!((&read["stale"], &read["catchingUp"]), (&json!(true), &Value::Null), "{read}");
    lap.cluster().stall(false);
}
