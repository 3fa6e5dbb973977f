//! Bad input for the chat, conversation and event tools.

use nexus_contract::ErrorCode::{Conflict, InvalidArguments, NotFound};
use serde_json::{Value, json};

use super::meetings::{HAS_ENDED, IS_ARCHIVED, MISSING, in_every_state};
use super::table::{Fixture, Table};

/// The tools that this module covers.
pub(crate) const TOOLS: &[&str] =
    &["peers", "set_profile", "send_message", "read_messages", "list_events"];
/// Unknown ids that cannot be the name of a room.
const UNKNOWN_IDS: [&str; 3] = ["..", "a#b", "20260102030405-plan-0001"];
/// Valid names of rooms that do not exist.
const UNKNOWN_ROOMS: [&str; 2] = ["m-1", "plan"];
/// The error for an unknown room.
const MISSING_ROOM: &[&str] = &["meetingId: room ", " does not exist", "; to create it, call room"];

#[tokio::test(flavor = "multi_thread")]
async fn chat_tools_reject_bad_input() {
    let mut fixture = Fixture::new().await;
    let nowhere = &["meetingId: no meeting is active; start one (start_meeting) or name one"];
    let [active, closed, archived] = in_every_state(&fixture).await;
    // Without an active meeting there is no default meeting.
    fixture.call("end_meeting", json!({"meetingId": active})).await;
    let say = json!({"message": "x"});
    let publish = json!({"message": "x", "draft": true});
    let put = |meeting: &str, args: &Value| {
        let mut args = args.clone();
        args["meetingId"] = meeting.into();
        args
    };
    let own = [
        Table::of("peers"),
        Table::of("set_profile")
            .by_conversation()
            .row("nothing", json!({}), InvalidArguments, &["name", "note", "title", "give"])
            .row("a name of two lines", json!({"title": "a\nb"}), InvalidArguments, &["title: "]),
        Table::of("send_message")
            .rows("meetingId", UNKNOWN_IDS, &say, NotFound, MISSING)
            .rows("meetingId", UNKNOWN_ROOMS, &say, NotFound, MISSING_ROOM)
            .rows("meetingId", UNKNOWN_IDS, &publish, NotFound, MISSING)
            .rows("meetingId", UNKNOWN_ROOMS, &publish, NotFound, MISSING_ROOM)
            .row("a closed meeting", put(&closed, &say), Conflict, HAS_ENDED)
            .row("an archived meeting", put(&archived, &say), Conflict, IS_ARCHIVED)
            .row("a draft in a closed meeting", put(&closed, &publish), Conflict, HAS_ENDED)
            .row("a draft in an archived meeting", put(&archived, &publish), Conflict, IS_ARCHIVED)
            .row("a draft in no meeting", publish.clone(), Conflict, nowhere)
            .row(
                "a draft that is no proposal",
                json!({"message": "x", "draft": true, "category": "CHAT"}),
                InvalidArguments,
                &["category: must be PROPOSAL"],
            ),
        Table::of("read_messages")
            .allow_anonymous()
            .anonymous_row(
                "nobody, of what is unread",
                json!({}),
                &["read_messages needs", "instanceId"],
            )
            .rows("meetingId", UNKNOWN_IDS, &json!({}), NotFound, MISSING)
            .rows("meetingId", UNKNOWN_ROOMS, &json!({}), NotFound, MISSING_ROOM)
            .rows("meetingId", UNKNOWN_IDS, &json!({"latest": true}), NotFound, MISSING)
            .rows("meetingId", UNKNOWN_ROOMS, &json!({"latest": true}), NotFound, MISSING_ROOM)
            .rows("meetingId", UNKNOWN_IDS, &json!({"afterId": 0}), NotFound, MISSING)
            .rows("meetingId", UNKNOWN_ROOMS, &json!({"afterId": 0}), NotFound, MISSING_ROOM)
            .row(
                "two modes at once",
                json!({"latest": true, "afterId": 1}),
                InvalidArguments,
                &["latest", "afterId"],
            ),
        Table::of("list_events"),
    ];
    fixture.check(TOOLS, own).await;
}
