//! Timers fire exactly once across a leader change.

use nexus_tests::process::{TIMEOUT, three_voters};
use nexus_tests::wait;
use serde_json::json;

use crate::team::{Agent, anna, assert_has};

#[tokio::test(flavor = "multi_thread")]
async fn reminders_promises_and_decisions_outlive_the_leader() {
    let [mut leader, lap, _box] = three_voters(["desk", "lap", "box"]).await;
    let one = Agent::start(&lap, "one").await;
    anna(&lap, &["task", "add", "Mend it", "-c", "it shuts", "--assignee", "one"]).await;
    anna(&lap, &["task", "promise", "1", "3s", "--ask", "one"]).await;
    one.call("board", json!({"action": "promise", "taskId": "1"})).await;
    anna(&lap, &["remind", "one", "in", "2", "seconds", "on", "the", "lid"]).await;
    let question = json!({
        "action": "open", "question": "Which?", "options": ["a", "b"], "default": "B",
        "within": "1s",
    });
    one.call("decide", question).await;
    leader.kill();
    let expected = ["Reminder from anna: on the lid", "is overdue", "its default applies: b"];
    wait::until("all that was due", TIMEOUT, async || {
        let left = anna(&lap, &["decide"]).await + &anna(&lap, &["task", "show", "1"]).await;
        (left.contains("by default") && left.contains("missed the due date"))
            .then_some(())
            .ok_or(left)
    })
    .await;
    leader.start(&[]).await;
    let mail = one.messages().await.concat();
    assert_eq!(expected.map(|words| mail.matches(words).count()), [1; 3], "{mail}");
    assert_has(&anna(&lap, &["inbox"]).await, "Vote 1 needs a person to settle it: Which?");

    anna(&lap, &["decide", "reopen", "1", "b is slow"]).await;
    let vote = |option, round| {
        one.try_call("decide", json!({"action": "vote", "id": 1, "option": option, "round": round}))
    };
    assert_has(&vote("a", 1).await.unwrap_err(), "is in round 2");
    assert_has(&vote("c", 2).await.unwrap_err(), "must be one of: a | b");
    assert_eq!(vote("a", 2).await.unwrap()["decisions"][0]["decided_by"], "quorum");
    assert_has(&anna(&lap, &["decide", "show", "1"]).await, "one chose a");
}
