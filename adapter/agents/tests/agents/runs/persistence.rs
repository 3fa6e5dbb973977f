//! Tests of the runs that a restarted node loads.

use std::os::unix::fs::PermissionsExt as _;

use nexus_contract::agents::{AgentKind, RunStatus};
use serde_json::json;

use crate::runs::support::{Machine, TIMEOUT, assert_done, gone, request, resume, until};

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the setsid command")]
async fn a_node_that_died_leaves_a_stopped_run_and_no_process() {
    let machine = Machine::new("(setsid sleep 300 & echo $! > child); echo $$ > pid; sleep 300");
    let running = machine.runs.start(resume("a")).unwrap();
    let waiting = machine.runs.start(resume("b")).unwrap();
    let process = machine.written("pid").await;
    let child = machine.written("child").await;
    let file = machine.path("node/runs.json");
    let text = || std::fs::read_to_string(&file).unwrap_or_default();
    until(|| text().contains(&waiting.id).then_some(()), text).await;
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);

    let next = machine.next_node();
    for (run, moment) in
        [(running, "stopped during this run"), (waiting, "stopped before this run started")]
    {
        let run = next.get(&run.id).unwrap();
        assert!(run.status == RunStatus::Stopped && run.error.ends_with(moment), "{run:?}");
        assert_eq!(run.ended_at, Some(run.started_at));
    }
    gone(&process).await;
    gone(&child).await;
}

#[tokio::test]
async fn the_last_fifty_runs_are_kept() {
    let machine = Machine::new("say a; success");
    for number in 0..52 {
        machine.finish(request(AgentKind::Claude, &format!("{number}"))).await;
    }
    machine.runs.shutdown().await;
    let next = machine.next_node();
    let runs = next.list(99);
    assert_eq!((runs.len(), runs[0].text.as_str(), runs[49].text.as_str()), (50, "51", "2"));
    assert_done(&runs[0], "a");
    assert_eq!(runs, machine.runs.list(99));
}

#[tokio::test]
async fn invalid_runs_file_is_tolerated() {
    let machine = Machine::new("say a; success");
    let run = machine.finish(request(AgentKind::Claude, "x")).await;
    machine.runs.shutdown().await;
    let file = machine.path("node/runs.json");
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replacen('[', "[1, {\"id\": 2}, ", 1)).unwrap();
    assert_eq!(machine.next_node().list(9), [run]);
    std::fs::write(&file, &text[..text.len() / 2]).unwrap();
    assert_eq!(machine.next_node().list(9), []);
}

#[tokio::test]
async fn status_changes_notify_watchers() {
    let machine = Machine::new("begin s; until test -e go; do sleep 0.01; done; success");
    let mut changes = machine.runs.changes();
    let run = machine.runs.start(resume("a")).unwrap();
    changes.changed().await.unwrap();
    changes.borrow_and_update();
    std::fs::write(machine.home("go"), "").unwrap();
    changes.changed().await.unwrap();
    assert_eq!(machine.runs.get(&run.id).unwrap().status, RunStatus::Done);
}

#[tokio::test]
async fn loading_stops_running_rows_and_drops_invalid_ones() {
    let machine = Machine::new("success");
    let run = machine.finish(request(AgentKind::Claude, "x")).await;
    machine.jobs.shutdown(TIMEOUT).await;
    let rows = [("id", ""), ("agent", "unheard"), ("status", "running")].map(|(key, value)| {
        let mut row = json!(run);
        row[key] = json!(value);
        row
    });
    std::fs::write(machine.path("node/runs.json"), json!(rows).to_string()).unwrap();
    let kept = machine.next_node().list(9).into_iter().map(|run| (run.id, run.status));
    assert_eq!(kept.collect::<Vec<_>>(), [(run.id, RunStatus::Stopped)]);
}
