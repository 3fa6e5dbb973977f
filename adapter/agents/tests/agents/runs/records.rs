//! Tests of the JSON fields of a run and of its events.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use nexus_contract::agents::{AgentKind, RunStatus};
use serde_json::{Value, json};

use crate::runs::support::{Machine, SESSION, TIMEOUT, request, resume};

/// Checks the fields that are expected; there may be more.
#[track_caller]
fn assert_has(value: &Value, expected: &Value) {
    for (key, field) in expected.as_object().unwrap() {
        assert_eq!(value.get(key), Some(field), "{key} in {value}");
    }
}

async fn events(agent: AgentKind, act: &str) -> Vec<Value> {
    let machine = Machine::new(act);
    let run = machine.runs.start(request(agent, "x")).unwrap();
    let events = machine.events(&run.id).await;
    assert!(events.iter().all(|event| event.run == run.id));
    events.iter().map(|event| json!(event)).collect()
}

#[tokio::test]
async fn each_kind_of_event_has_its_fields() {
    let lines = include_str!("../../../../vendors/src/cursor/output.jsonl");
    let received = events(AgentKind::Cursor, &format!("cat <<'END'\n{lines}END\n")).await;
    let expected = [
        json!({"kind": "started", "session_id": "c-1", "model": "m"}),
        json!({"kind": "text", "text": "Add", "partial": true}),
        json!({"kind": "text", "text": "Adding."}),
        json!({"kind": "tool", "text": "shell: cargo test", "phase": "started"}),
        json!({"kind": "tool", "text": "shell: cargo test", "phase": "completed"}),
        json!({"kind": "text", "text": "Done."}),
        json!({"kind": "done", "session_id": "c-1"}),
    ];
    assert_eq!(received.len(), expected.len(), "{received:?}");
    received.iter().zip(&expected).for_each(|(event, expected)| assert_has(event, expected));
    assert!(received[2]["partial"] != true && received[6]["duration_ms"].is_u64(), "{received:?}");

    let failed = events(AgentKind::Claude, "failure full").await;
    assert_has(&failed[0], &json!({"kind": "error", "text": "full", "final": true}));
    assert_ne!(failed[0]["stopped"], true);
    let usage = json!({"input_tokens": 10, "cached_input_tokens": 2, "output_tokens": 3});
    let end = json!({"type": "turn.completed", "usage": usage});
    let counted = events(AgentKind::Codex, &format!("echo '{end}'")).await;
    assert_has(&counted[0], &json!({"kind": "done", "usage": usage}));
    let without_result = events(AgentKind::Claude, "say a").await;
    assert_eq!(without_result[1]["kind"], "done");
}

#[tokio::test]
async fn run_has_its_fields_while_active_and_afterwards() {
    let machine = Machine::new(&format!(
        "begin {SESSION}; tool; part Wor; until test -e go; do sleep 0.01; done; success"
    ));
    let begun = machine.runs.start(resume(" mend it ")).unwrap();
    let live = json!(machine.until(&begun.id, |run| run.output == "Wor").await);
    let expected = json!({
        "id": begun.id, "agent": "claude", "session_id": SESSION, "asked_session_id": SESSION,
        "workspace": machine.path("home"), "text": " mend it ", "ended_at": null,
        "status": "running", "output": "Wor", "resumed": true, "error": "", "tools": 1,
    });
    assert_has(&live, &expected);
    assert!(live.get("device").is_none() && (1e9..1e10).contains(&begun.started_at), "{live}");
    fs::write(machine.home("go"), "").unwrap();
    let ended = machine.ended(&begun.id).await;
    assert!(json!(ended)["status"] == "done" && ended.ended_at >= Some(begun.started_at));
    assert_eq!(json!([RunStatus::Failed, RunStatus::Stopped]), json!(["failed", "stopped"]));
}

#[tokio::test]
async fn the_file_is_a_list_with_the_oldest_run_first_and_is_replaced_as_a_whole() {
    let machine = Machine::new("success");
    machine.finish(request(AgentKind::Claude, "old")).await;
    let file = machine.path("node/runs.json");
    // While the file is open, its inode number cannot be reused.
    let before = fs::File::open(&file).unwrap();
    machine.finish(request(AgentKind::Claude, "new")).await;
    machine.jobs.shutdown(TIMEOUT).await;
    assert_ne!(before.metadata().unwrap().ino(), file.metadata().unwrap().ino());
    assert_eq!(fs::read_dir(machine.path("node")).unwrap().count(), 1);
    let rows: Vec<Value> = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    assert_eq!(rows.iter().map(|row| &row["text"]).collect::<Vec<_>>(), ["old", "new"]);
}

#[tokio::test]
async fn loading_keeps_the_last_fifty_runs_and_their_end_times() {
    let machine = Machine::new("success");
    let run = json!(machine.finish(request(AgentKind::Claude, "x")).await);
    machine.jobs.shutdown(TIMEOUT).await;
    let mut rows = vec![run; 60];
    for (number, row) in rows.iter_mut().enumerate() {
        row["id"] = json!(format!("run_{number}"));
    }
    rows[59]["status"] = json!("running");
    rows[59]["ended_at"] = json!(7.0);
    fs::write(machine.path("node/runs.json"), json!(rows).to_string()).unwrap();
    let runs = machine.next_node().list(99);
    assert_eq!((runs.len(), runs[49].id.as_str()), (50, "run_10"));
    assert_eq!((runs[0].status, runs[0].ended_at), (RunStatus::Stopped, Some(7.0)));
}
