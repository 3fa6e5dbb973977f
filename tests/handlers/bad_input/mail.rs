//! Bad input for the direct message tools.

use nexus_contract::ErrorCode::{InvalidArguments, NotFound};
use nexus_tests::call::Caller;
use nexus_tests::process::text;
use serde_json::{Value, json};

use super::table::{Fixture, Table, node_caller};

/// The tools that this module covers.
pub(crate) const TOOLS: &[&str] = &["send", "read", "reply", "broadcast", "listen", "receipts"];

/// Ids that name no message.
const UNKNOWN: [&str; 7] =
    ["12", "dm-12", "dm-000000000099", "..", "a#b", "dm-00000000001a", "dm-0000000000001"];

#[tokio::test(flavor = "multi_thread")]
async fn mail_tools_reject_bad_input() {
    let mut fixture = Fixture::new().await;
    // One message between two other conversations, and one to each node's caller.
    let writer = Caller::Codex("writer".to_owned());
    let reader = Caller::Codex("reader".to_owned());
    fixture.call_at(0, &reader, "set_profile", json!({"name": "reader"})).await;
    let note = json!({"to": "reader", "text": "for one alone"});
    let sent = fixture.call_at(0, &writer, "send", note).await;
    let others = text(&sent["messageId"]);
    for place in 0..4 {
        let to = node_caller(place, true).id();
        fixture.call_at(0, &writer, "send", json!({"to": to, "text": "here"})).await;
    }
    let words = &["message: message ", " does not exist; send and reply return the ids of sent"];
    let receipts = Table::of("receipts").by_conversation().rows(
        "messageId",
        UNKNOWN,
        &json!({}),
        NotFound,
        words,
    );
    let others = reply(&others);
    let words = &["messageId: message ", " does not exist; only its recipient can read a message"];
    let read =
        Table::of("read").by_conversation().rows("messageId", UNKNOWN, &json!({}), NotFound, words);
    let no_ids = ["12", "dm-12", "..", "a#b", "dm-00000000001a"];
    let words = &["confirm: is no messageId; give that of your last message, or none"];
    let read = read.rows("confirm", no_ids, &json!({}), InvalidArguments, words);
    let [broadcast, listen] = ["broadcast", "listen"].map(|tool| Table::of(tool).by_conversation());
    let own = [send(), read, others, broadcast, listen, receipts];
    fixture.check(TOOLS, own).await;
}

fn send() -> Table {
    let body = json!({"text": "x"});
    let gone = &["to: agent or person ", " does not exist; peers shows the agents"];
    let nobody = &["to: no agent or person named ", "; peers shows who is online"];
    Table::of("send")
        .by_conversation()
        .rows("to", ["codex:nobody", "claude:0", ":", "codex:.."], &body, NotFound, gone)
        .rows("to", ["nobody", "..", "a#b", "reader2"], &body, NotFound, nobody)
        .row(
            "an instance",
            json!({"to": "keeper-0", "text": "x"}),
            InvalidArguments,
            &["to: has no session, so it cannot receive direct messages"],
        )
}

fn reply(others: &str) -> Table {
    let body = json!({"text": "x"});
    let words = &[
        "messageId: message ",
        " to you does not exist; read returns the ids of messages sent to you",
    ];
    let others: Value = json!({"messageId": others, "text": "x"});
    Table::of("reply").by_conversation().rows("messageId", UNKNOWN, &body, NotFound, words).row(
        "another's message",
        others,
        NotFound,
        words,
    )
}
