//! Tests of how tasks are converted.

use nexus_contract::ErrorCode;
use nexus_domain::{RequestId, TaskId};
use nexus_node_core::caller::CallerState;
use nexus_raft::ProposeError;
use serde_json::json;

use super::*;

fn known() -> tasks::Task {
    tasks::Task {
        id: TaskId(7),
        workflow: None,
        draft: None,
        key: None,
        schedule: None,
        scheduled_by: None,
        status: command::TaskStatus::Pending,
        progress: 250_000,
        source_meeting: Some("m".into()),
        metadata: Some("{\"target\":\"issue 7\"}".into()),
        target: "issue 7".into(),
        result_uri: None,
        error_message: Some("before".into()),
        created_at: 1_000,
        created_by: "codex:a".into(),
        updated_at: 2_000,
        updated_by: "codex:a".into(),
        updated_by_name: "codex@app".into(),
        ttl: Some(60_000),
        opened_tick: 5,
        finished_tick: None,
        title: None,
    }
}

#[test]
fn task_converts_all_fields() {
    let shown = serde_json::to_value(
        to_task(&BoardView::at(&nexus_domain::MemoryStore::default(), 0), &known()).unwrap(),
    )
    .unwrap();
    let expected = json!({
        "id": "7", "status": "pending", "progress": 0.25, "source_meeting_id": "m",
        "metadata": {"target": "issue 7"}, "result_uri": null, "error_message": "before",
        "created_at": "1970-01-01T00:00:01.000Z", "created_by": "codex:a",
        "updated_at": "1970-01-01T00:00:02.000Z", "updated_by": "codex:a",
        "updated_by_name": "codex@app", "ttl": 60_000, "revision": 0,
        "stage": "ready", "situation": "to_do",
        "actions": ["claim", "hand_in", "assign", "depend", "cancel", "start"],
    });
    assert_eq!(shown, expected);
    let broken = tasks::Task { metadata: Some("[]".into()), ..known() };
    let fault =
        to_task(&BoardView::at(&nexus_domain::MemoryStore::default(), 0), &broken).unwrap_err();
    assert!(fault.to_string().contains("metadata"), "{fault}");
}

#[test]
fn unapplied_change_is_merged_locally() {
    let request = RequestId::Client("r".into());
    let committed = Committed { reply: Reply::Done, index: 9, applied_here: false, request };
    let status = command::TaskStatus::Running;
    let changed =
        ConfirmedChange { id: TaskId(7), status, updated_at: 3_000, same_target: None, committed };
    let by = Author { id: "mcp-1".into(), name: String::new() };
    let claimed = apply_change(known(), &changed, &TaskChange::default(), &by);
    let signed = tasks::Task {
        status,
        updated_at: 3_000,
        updated_by: "mcp-1".into(),
        updated_by_name: String::new(),
        ..known()
    };
    assert_eq!(claimed, signed);
    let change = TaskChange {
        progress: Some(1_000_000),
        result_uri: Some("http://x".into()),
        error_message: Some("after".into()),
        metadata: Some(into_metadata(Map::new())),
        ..TaskChange::default()
    };
    let expected = tasks::Task {
        progress: 1_000_000,
        result_uri: Some("http://x".into()),
        error_message: Some("after".into()),
        metadata: Some("{}".into()),
        ..signed
    };
    assert_eq!(apply_change(known(), &changed, &change, &by), expected);
}

#[test]
fn task_ids_parse_strictly() {
    assert_eq!(parse_task_id("taskId", "7").unwrap(), TaskId(7));
    assert_eq!(parse_task_id("taskId", "#7").unwrap(), TaskId(7));
    for wrong in ["", "07", "+7", "-7", "7.0", "0x7", "a", "..", "18446744073709551616"] {
        let error = parse_task_id("before", wrong).unwrap_err();
        assert_eq!(error.code, ErrorCode::NotFound);
        let text = format!("before: task {wrong} does not exist; list_tasks shows the");
        assert!(error.to_string().starts_with(&text), "{error}");
    }
}

#[test]
fn metadata_with_control_characters_is_refused_by_its_field() {
    let call = Call::new("create_task", CallerState::Anonymous);
    for (given, says) in [
        (json!({"target": "a\0"}), "metadata.target: has a text with the control character"),
        (json!({"a": [1, {"b": "\u{1b}[31m"}]}), "metadata.a.b: has a text with the control"),
        (json!({"a": {"\u{1}": 1}}), "metadata.a: has a name with the control character U+0001"),
        (json!({"x\u{7f}": 1}), "metadata: has a name with the control character U+007F"),
    ] {
        let error = checked_metadata(&call, given.as_object().cloned()).unwrap_err();
        let says = format!("Invalid arguments for create_task: {says}");
        assert!(error.to_string().starts_with(&says), "{error}");
    }
    for good in [json!({}), json!({"a\tb": "c\r\nd", "e": [null, true, 1.5, " ", ""]})] {
        let taken = checked_metadata(&call, good.as_object().cloned()).unwrap().unwrap();
        assert_eq!(from_metadata(&taken.json).unwrap(), *good.as_object().unwrap());
    }
}

#[test]
fn conflict_names_the_failed_expectation() {
    let now = "2026-01-02T03:04:05.678Z";
    let changed = Rejection::TaskChanged {
        task: TaskId(7),
        status: command::TaskStatus::Running,
        updated_at: time::millis(now).unwrap(),
        by: "a".to_owned(),
        by_name: String::new(),
    };
    for (given, field) in [
        ((Some(TaskStatus::Pending), None), "expected_status"),
        ((Some(TaskStatus::Pending), Some(now)), "expected_status"),
        ((Some(TaskStatus::Running), Some("2025")), "expected_updated_at"),
        ((None, Some("2025")), "expected_updated_at"),
        ((Some(TaskStatus::Running), Some(now)), "taskId"),
        ((None, None), "taskId"),
    ] {
        let error = WriteError::new("t", ProposeError::Rejected(changed.clone()));
        let (status, updated_at) = given;
        let error = explain_error(error, "7", Expectation { status, updated_at });
        assert_eq!(error.to_string(), format!("{field}: {changed}"), "{given:?}");
    }
    let other = WriteError::from(ApiError::new(ErrorCode::Busy, "full"));
    assert_eq!(explain_error(other, "7", Expectation::default()).to_string(), "full");
}

#[test]
fn metadata_round_trips_with_its_target() {
    for (given, target) in [
        (json!({}), ""),
        (json!({"target": "issue 7", "deep": [null, {"ü": 1.5}]}), "issue 7"),
        (json!({"target": 7}), ""),
        (json!({"target": {"target": "x"}}), ""),
    ] {
        let given = given.as_object().unwrap().clone();
        let metadata = into_metadata(given.clone());
        assert_eq!(metadata.target, target);
        assert_eq!(from_metadata(&metadata.json).unwrap(), given);
    }
}
