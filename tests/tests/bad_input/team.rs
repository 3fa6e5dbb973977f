//! What the tools of a team must refuse.

use nexus_contract::ErrorCode::{InvalidArguments as Invalid, NotFound};
use serde_json::json;

use super::table::{Stage, Table};

/// The tools that are held here.
pub(crate) const TOOLS: &[&str] = &["board", "room", "decide", "remind", "principles"];

#[tokio::test(flavor = "multi_thread")]
async fn the_tools_of_a_team_are_refused_in_words() {
    let mut stage = Stage::new().await;
    let open = |options| json!({"action": "open", "question": "Which?", "options": options});
    let vote = json!({"action": "vote", "id": 9, "option": "a"});
    let lesson = json!({"action": "learn", "taskId": "99", "text": "Oil it"});
    let own =
        [
            Table::of("board")
                .row("no task", json!({"action": "claim"}), Invalid, &["taskId"])
                .row("unknown", json!({"action": "claim", "taskId": "99"}), NotFound, &["taskId"]),
            Table::of("room")
                .row("no name", json!({"action": "join", "name": "9 b"}), Invalid, &["name"])
                .row("unknown", json!({"action": "leave", "name": "dev"}), NotFound, &["room"]),
            Table::of("decide")
                .row("one option", open(json!(["a"])), Invalid, &["options"])
                .row("the same twice", open(json!(["a", " A"])), Invalid, &["options"])
                .row("unknown", vote, NotFound, &["decision 9"]),
            Table::of("remind")
                .row("no time", json!({"at": "soon", "text": "x"}), Invalid, &["at", "15:30"])
                .row("blank", json!({"at": "5m", "text": " "}), Invalid, &["text"])
                .row("past", json!({"at": "2020-01-01 09:00", "text": "x"}), Invalid, &["is past"])
                .row("unknown", json!({"cancel": 9}), NotFound, &["reminder 9"]),
            Table::of("principles").row("unknown", lesson, NotFound, &["taskId"]),
        ];
    stage.hold(TOOLS, own).await;
}
