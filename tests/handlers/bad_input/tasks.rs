//! Bad input for the task tools.

use nexus_contract::ErrorCode::{Conflict, InvalidArguments, NotFound};
use nexus_tests::process::text;
use serde_json::{Value, json};

use super::table::{Fixture, Table};

/// The tools that this module covers.
pub(crate) const TOOLS: &[&str] =
    &["create_task", "get_task", "list_tasks", "update_task", "cancel_task"];

/// Ids that name no task.
const UNKNOWN: [&str; 6] = ["99", "0", "07", "..", "a#b", "task_1"];
const MISSING: &[&str] = &["taskId: task ", " does not exist; list_tasks shows the existing tasks"];
/// The state of a task that was claimed.
const IS_RUNNING: &[&str] =
    &["expected_status: task 1: is running, set by maker, updated_at 20", "read it again"];
const IS_LATER: &[&str] =
    &["expected_updated_at: task 1: is running, set by maker, updated_at 20", "read it again"];
const INVALID_TIME: &[&str] =
    &["expected_updated_at: is not a valid timestamp; give the task's updated_at"];
/// A time at which nothing was changed here.
const OLD_TIME: &str = "2026-01-02T03:04:05.678Z";

#[tokio::test(flavor = "multi_thread")]
async fn task_tools_reject_bad_input() {
    let mut fixture = Fixture::new().await;
    let running = text(&fixture.call("create_task", json!({})).await["task_id"]);
    let claim = json!({"taskId": running, "status": "running", "expected_status": "pending"});
    fixture.call("update_task", claim.clone()).await;
    let finished = text(&fixture.call("create_task", json!({})).await["task_id"]);
    fixture.call("update_task", json!({"taskId": finished, "status": "completed"})).await;

    let before = &["before: task ", " does not exist; list_tasks"];
    let own = [
        create(),
        Table::of("get_task").rows("taskId", UNKNOWN, &json!({}), NotFound, MISSING),
        // A number is a valid cursor even if its task does not exist.
        Table::of("list_tasks").rows("before", ["07", "..", "a#b"], &json!({}), NotFound, before),
        update(&running, claim),
        cancel(&running, &finished),
    ];
    fixture.check(TOOLS, own).await;
}

fn create() -> Table {
    let none =
        &["source_meeting_id: meeting ", "does not exist", "; list_meetings", "leave it out"];
    let plan = json!({"title": "Mend it", "criteria": ["it shuts"]});
    Table::of("create_task")
        .rows("owner", UNKNOWN, &plan, NotFound, &["owner: agent or person ", "peers shows"])
        .rows("approver", UNKNOWN, &plan, NotFound, &["approver: agent or person ", "peers shows"])
        .rows("depends_on[0]", UNKNOWN, &plan, NotFound, &["depends_on: ", "does not exist"])
        .rows("source_meeting_id", ["m-1", "..", "a#b"], &json!({}), NotFound, none)
        .row("long metadata", long_metadata(), InvalidArguments, TOO_LONG)
        .row("a long target", long_target(), InvalidArguments, TARGET_TOO_LONG)
        .row("a target that rings", control_target(), InvalidArguments, HAS_CONTROL)
}

fn update(running: &str, claim: Value) -> Table {
    let with = |fields: &Value| with_id(running, fields);
    let never = json!({"progress": 1, "expected_updated_at": "2026-13-01T00:00:00.000Z"});
    let nothing = &["status, progress, result_uri, error_message, metadata: none is given; give"];
    Table::of("update_task")
        .rows("taskId", UNKNOWN, &json!({"progress": 0.5}), NotFound, MISSING)
        .row("nothing", with(&json!({"expected_status": "running"})), InvalidArguments, nothing)
        .row("a task that another has claimed", claim, Conflict, IS_RUNNING)
        .row(
            "a task that was changed since",
            with(&json!({"progress": 1, "expected_updated_at": OLD_TIME})),
            Conflict,
            IS_LATER,
        )
        .row("a month that is none", with(&never), InvalidArguments, INVALID_TIME)
        .row(
            "a long address",
            with(&json!({"result_uri": "ü".repeat(1_025)})),
            InvalidArguments,
            &["result_uri: has 2050 bytes; give at most 2048 bytes"],
        )
        .row(
            "a long error",
            with(&json!({"error_message": "ü".repeat(4_097)})),
            InvalidArguments,
            &["error_message: has 8194 bytes; give at most 8192 bytes"],
        )
        .row("long metadata", with(&long_metadata()), InvalidArguments, TOO_LONG)
        .row("a long target", with(&long_target()), InvalidArguments, TARGET_TOO_LONG)
        .row("a target that rings", with(&control_target()), InvalidArguments, HAS_CONTROL)
}

fn cancel(running: &str, finished: &str) -> Table {
    let with = |fields: &Value| with_id(running, fields);
    let is_finished =
        &["taskId: task 2: is completed, set by maker, updated_at 20", "read it again"];
    let never = json!({"expected_updated_at": "2026-02-30T00:00:00.000Z"});
    Table::of("cancel_task")
        .rows("taskId", UNKNOWN, &json!({}), NotFound, MISSING)
        .row("a finished task", json!({"taskId": finished}), Conflict, is_finished)
        .row("another state", with(&json!({"expected_status": "pending"})), Conflict, IS_RUNNING)
        .row("another time", with(&json!({"expected_updated_at": OLD_TIME})), Conflict, IS_LATER)
        .row("a day that is none", with(&never), InvalidArguments, INVALID_TIME)
}

const TOO_LONG: &[&str] =
    &["metadata: has ", "give at most 16384 bytes; put longer content in a document"];

fn long_metadata() -> Value {
    json!({"metadata": {"text": "ü".repeat(8 * 1024 + 1)}})
}

const TARGET_TOO_LONG: &[&str] = &["metadata.target: has 514 bytes; give at most 512 bytes"];

fn long_target() -> Value {
    json!({"metadata": {"target": "ü".repeat(257)}})
}

const HAS_CONTROL: &[&str] =
    &["metadata.target: has a text with the control character U+0007 in it;"];

fn control_target() -> Value {
    json!({"metadata": {"target": "issue\u{7}"}})
}

fn with_id(task: &str, fields: &Value) -> Value {
    let mut args = fields.clone();
    args["taskId"] = task.into();
    args
}
