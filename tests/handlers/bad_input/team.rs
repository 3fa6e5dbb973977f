//! Bad input for the team tools.

use nexus_contract::ErrorCode::{Conflict, InvalidArguments as Invalid, NotFound};
use serde_json::json;

use super::table::{Fixture, Table};

/// The tools that this module covers.
pub(crate) const TOOLS: &[&str] = &["board", "room", "decide", "remind", "principles"];
/// Unknown ids and names.
const UNKNOWN: [&str; 3] = ["99", "..", "a#b"];

#[tokio::test(flavor = "multi_thread")]
async fn team_tools_reject_bad_input() {
    let mut fixture = Fixture::new().await;
    // A high-risk task is not assigned automatically.
    let plan = json!({"title": "Mend it", "criteria": ["it shuts"], "risk": "high"});
    assert_eq!(fixture.call("create_task", plan).await["task_id"], "1");
    fixture.check(TOOLS, [board(), room(), decide(), remind(), principles()]).await;
}

fn board() -> Table {
    let on_task = |action| json!({"action": action, "taskId": "1"});
    let promise = json!({"action": "promise", "taskId": "1", "at": "2h"});
    Table::of("board")
        .row("no task", json!({"action": "claim"}), Invalid, &["taskId"])
        .row("not ready", on_task("claim"), Conflict, &["task 1 is ", "only a ready task"])
        .rows("taskId", UNKNOWN, &on_task("claim"), NotFound, &["taskId: task ", "list_tasks"])
        .rows("owner", UNKNOWN, &promise, NotFound, &["owner: agent or person ", "peers shows"])
        .rows("depends_on[0]", ["..", "a#b"], &on_task("depend"), NotFound, &["depends_on: "])
}

fn room() -> Table {
    Table::of("room")
        .rows("name", ["9 b", "..", "a#b"], &json!({"action": "join"}), Invalid, &["name"])
        .row("unknown", json!({"action": "leave", "name": "dev"}), NotFound, &["room: room dev"])
}

fn decide() -> Table {
    let open = |options| json!({"action": "open", "question": "Which?", "options": options});
    let vote = json!({"action": "vote", "id": 9, "option": "a"});
    Table::of("decide")
        .row("one option", open(json!(["a"])), Invalid, &["options"])
        .row("the same twice", open(json!(["a", " A"])), Invalid, &["options"])
        .rows("room", UNKNOWN, &open(json!(["a", "b"])), NotFound, &["room: ", "shows the rooms"])
        .row("unknown", vote, NotFound, &["vote 9"])
}

fn remind() -> Table {
    Table::of("remind")
        .row("no time", json!({"at": "soon", "text": "x"}), Invalid, &["at", "15:30"])
        .row("blank", json!({"at": "5m", "text": " "}), Invalid, &["text"])
        .row("past", json!({"at": "2020-01-01 09:00", "text": "x"}), Invalid, &["is in the past"])
        .rows("to", UNKNOWN, &json!({"at": "5m", "text": "x"}), NotFound, &["to: agent or person "])
        .row("unknown", json!({"cancel": 9}), NotFound, &["reminder 9"])
}

fn principles() -> Table {
    let lesson = json!({"action": "learn", "taskId": "1", "text": "Oil it"});
    Table::of("principles")
        .rows("taskId", UNKNOWN, &lesson, NotFound, &["taskId: task ", "list_tasks"])
        .row("not done", lesson, Conflict, &["task 1 is not an approved task"])
}
