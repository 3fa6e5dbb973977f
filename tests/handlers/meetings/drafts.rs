//! Drafts: required approvers, stances and consensus.

use nexus_tests::api::meetings::{
    draft, get_meeting, history, join, of, say, stance, start, unread,
};
use nexus_tests::api::{call, codex, instance, refused};
use nexus_tests::call::Caller;
use nexus_tests::process::text;
use serde_json::{Value, json};

use crate::node::Node;

/// A meeting with three members that must agree, and a node that serves it.
struct Fixture {
    node: Node,
    meeting: String,
    a: Caller,
    b: Caller,
    c: Caller,
}

impl Fixture {
    async fn new() -> Self {
        let node = Node::bootstrap("sole").await;
        let a = codex("a");
        let b = codex("b");
        let c = codex("c");
        let meeting = start(&node, &a, "plan").await;
        for by in [&b, &c] {
            join(&node, by, &meeting).await;
        }
        Self { node, meeting, a, b, c }
    }

    async fn draft(&self, by: &Caller, words: &str) -> u64 {
        draft(&self.node, by, &self.meeting, words).await
    }

    async fn stance(&self, by: &Caller, number: u64, opinion: &str) -> Value {
        stance(&self.node, by, &self.meeting, number, opinion).await
    }

    async fn join(&self, by: &Caller, args: Value) {
        let mut args = args;
        args["meetingId"] = json!(self.meeting);
        call(&self.node, by, "join_meeting", args).await;
    }

    async fn shown(&self) -> Value {
        get_meeting(&self.node, &self.meeting).await
    }

    /// Returns how the current draft stands: version, required, endorsed, waiting.
    async fn approvals(&self) -> Value {
        let proposal = &self.shown().await["proposal"];
        let fields = ["approversVersion", "required", "endorsed", "waiting"];
        fields.into_iter().map(|field| proposal[field].clone()).collect()
    }

    /// Returns the last message: who it is from, its category and its text.
    async fn last(&self) -> [String; 3] {
        let all = history(&self.node, &self.meeting).await;
        let last = all.last().unwrap();
        [text(&last["from"]), text(&last["category"]), text(&last["text"])]
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn draft_is_decided_when_all_required_approvers_endorse() {
    let fixture = Fixture::new().await;
    let Fixture { node, meeting, a, b, c } = &fixture;
    let args = json!({"message": "So be it: ü", "draft": true, "category": "PROPOSAL"});
    let sent = call(node, a, "send_message", args).await;
    let words = format!(
        "Message 1 is the current draft of meeting {meeting}: each required approver, \
         including you if you are one, now takes a stance on it (stance)."
    );
    let expected = json!({
        "ok": true, "sentTo": "meeting", "meetingId": meeting, "messageId": 1,
        "identity": "session", "currentProposalId": 1, "message": words,
    });
    assert_eq!(sent, expected);
    let members = fixture.shown().await["members"].take();
    let names = [0, 1, 2].map(|at: usize| text(&members[at]["name"])).join(", ");
    let proposal = json!({
        "messageId": 1, "author": "codex:a", "approversVersion": 1,
        "required": of(&[a, b, c]), "endorsed": [], "waiting": of(&[a, b, c]), "objections": [],
        "undecided": format!("Not decided: it waits for the stance of {names}."),
    });
    assert_eq!(fixture.shown().await["proposal"], proposal);
    // The author must endorse too.
    for (by, waiting) in [(b, of(&[a, c])), (a, of(&[c]))] {
        let said = fixture.stance(by, 1, "endorse").await;
        assert_eq!((&said["decided"], said.get("decisionId")), (&json!(false), None), "{said}");
        assert_eq!(said["approvals"]["waiting"], waiting);
    }
    let args = json!({
        "meetingId": meeting, "messageId": 1, "stance": "endorse", "note": "if it rains",
    });
    let last = call(node, c, "stance", args).await;
    let expected = json!({
        "ok": true, "meetingId": meeting, "messageId": 1, "stance": "endorse",
        "currentProposalId": 1, "counted": true, "decided": true, "decisionId": 2,
        "approvals": {
            "required": of(&[a, b, c]), "endorsed": of(&[a, b, c]), "waiting": [],
            "objections": [], "reservations": [{"id": "codex:c", "note": "if it rains"}],
        },
    });
    assert_eq!(last, expected);
    let ended = fixture.shown().await;
    assert_eq!((&ended["status"], &ended["endReason"]), (&json!("closed"), &json!("consensus")));
    assert_eq!((&ended["decisionCount"], &ended["messageCount"]), (&json!(1), &json!(2)));
    assert_eq!(ended["participants"], of(&[a]));
    assert_eq!(ended["proposal"]["endorsed"], of(&[a, b, c]));
    assert_eq!(fixture.last().await, ["n2n-nexus", "DECISION", "So be it: ü"]);
    let list = call(node, a, "list_meetings", json!({})).await;
    assert_eq!(list["activeMeetingId"], Value::Null);

    // A reopened meeting has no end reason and no draft. Stances on the old draft remain.
    call(node, b, "reopen_meeting", json!({"meetingId": meeting})).await;
    let open = fixture.shown().await;
    assert_eq!((&open["endReason"], &open["proposal"]), (&Value::Null, &Value::Null));
    let old = fixture.stance(c, 1, "withdraw").await;
    assert_eq!((&old["currentProposalId"], &old["decided"]), (&Value::Null, &json!(false)));
    assert_eq!(old["approvals"]["endorsed"], of(&[a, b]));
    let old = fixture.stance(c, 1, "endorse").await;
    assert_eq!(old["approvals"]["endorsed"], of(&[a, b, c]));
    assert_eq!(
        (&old["decided"], &fixture.shown().await["status"]),
        (&json!(false), &json!("active"))
    );
    assert_eq!(fixture.last().await[2], "codex#2 reopened the meeting.");
    assert_eq!(fixture.draft(a, "again").await, 4);
    assert_eq!(fixture.approvals().await, json!([1, of(&[a, b, c]), [], of(&[a, b, c])]));
}

#[tokio::test(flavor = "multi_thread")]
async fn latest_stance_counts_and_an_objection_blocks() {
    let fixture = Fixture::new().await;
    let Fixture { node, meeting, a, b, c } = &fixture;
    let name = async |by: &Caller| {
        let members = fixture.shown().await["members"].clone();
        let mut own = members.as_array().unwrap().iter().filter(|it| it["id"] == by.id());
        text(&own.next().unwrap()["name"])
    };
    let number = fixture.draft(a, "one").await;
    for (opinion, endorsed, waiting) in [
        ("endorse", of(&[b]), of(&[a, c])),
        ("withdraw", of(&[]), of(&[a, b, c])),
        ("endorse", of(&[b]), of(&[a, c])),
        ("object", of(&[]), of(&[a, c])),
    ] {
        let approvals = fixture.stance(b, number, opinion).await["approvals"].clone();
        assert_eq!((&approvals["endorsed"], &approvals["waiting"]), (&endorsed, &waiting));
        let objections = if opinion == "object" {
            json!([{"id": "codex:b", "note": "too soon"}])
        } else {
            json!([])
        };
        assert_eq!(approvals["objections"], objections, "{opinion}");
    }
    // The objection is posted with its author and reason, and is not unread for its author.
    let told = format!("{} objects to #{number}: too soon", name(b).await);
    assert_eq!(fixture.last().await, ["n2n-nexus".to_owned(), "UPDATE".to_owned(), told]);
    assert_eq!(unread(node, b, meeting).await, ["one"]);
    for by in [a, c] {
        assert_eq!(fixture.stance(by, number, "endorse").await["decided"], false);
    }
    assert_eq!(fixture.shown().await["status"], "active");
    // The objector endorses, which completes the consensus.
    let won = fixture.stance(b, number, "endorse").await;
    assert_eq!((&won["decided"], &won["decisionId"]), (&json!(true), &json!(3)), "{won}");

    let (code, said) = {
        call(node, a, "reopen_meeting", json!({"meetingId": meeting})).await;
        let args = json!({"meetingId": meeting, "messageId": number, "stance": "object"});
        refused(node, b, "stance", args).await
    };
    assert_eq!(code, "invalid_arguments");
    assert!(said.contains("note: is missing; give the reason"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn instances_object_and_never_approve() {
    let fixture = Fixture::new().await;
    let Fixture { node, meeting, a, b, c } = &fixture;
    let tool = instance("tool");
    let joined = join(node, &tool, meeting).await;
    assert_eq!(joined["approver"], "required");
    let number = fixture.draft(a, "one").await;
    assert_eq!(fixture.approvals().await, json!([1, of(&[a, b, c]), [], of(&[a, b, c])]));
    let said = fixture.stance(&tool, number, "endorse").await;
    assert_eq!((&said["counted"], &said["approvals"]["endorsed"]), (&json!(false), &json!([])));
    fixture.stance(&tool, number, "object").await;
    for by in [a, b, c] {
        assert_eq!(fixture.stance(by, number, "endorse").await["decided"], false);
    }
    let standing = fixture.shown().await["proposal"].clone();
    assert_eq!(standing["objections"], json!([{"id": "tool", "note": "too soon"}]));
    assert_eq!((&standing["waiting"], &standing["endorsed"]), (&json!([]), &of(&[a, b, c])));
    // Its objection was the only obstacle.
    let said = fixture.stance(&tool, number, "withdraw").await;
    assert_eq!((&said["counted"], &said["decided"]), (&json!(false), &json!(true)), "{said}");
    assert_eq!(fixture.shown().await["endReason"], "consensus");
}

#[tokio::test(flavor = "multi_thread")]
async fn consensus_needs_two_required_approvers() {
    let node = Node::bootstrap("sole").await;
    let a = codex("a");
    let tool = instance("tool");
    let meeting = start(&node, &a, "plan").await;
    join(&node, &tool, &meeting).await;
    let number = draft(&node, &a, &meeting, "one").await;
    let said = stance(&node, &a, &meeting, number, "endorse").await;
    assert_eq!((&said["decided"], &said["approvals"]["waiting"]), (&json!(false), &json!([])));
    stance(&node, &tool, &meeting, number, "endorse").await;
    let ended = call(&node, &a, "end_meeting", json!({})).await;
    assert_eq!((&ended["status"], ended.get("summary")), (&json!("closed"), None));
    let meeting = get_meeting(&node, &meeting).await;
    assert_eq!((&meeting["endReason"], &meeting["decisionCount"]), (&json!("manual"), &json!(0)));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_draft_is_the_latest_and_a_plain_proposal_changes_nothing() {
    let fixture = Fixture::new().await;
    let Fixture { node, meeting, a, b, c } = &fixture;
    let one = fixture.draft(a, "one").await;
    fixture.stance(b, one, "endorse").await;
    let args = json!({"message": "or this", "meetingId": meeting, "category": "PROPOSAL"});
    let sent = call(node, c, "send_message", args).await;
    assert_eq!((&sent["messageId"], sent.get("currentProposalId")), (&json!(2), None));
    assert_eq!(fixture.shown().await["proposal"]["messageId"], one);
    assert_eq!(fixture.approvals().await, json!([1, of(&[a, b, c]), of(&[b]), of(&[a, c])]));
    // A plain proposal accepts stances, but is never decided.
    for by in [a, b, c] {
        let said = fixture.stance(by, 2, "endorse").await;
        assert_eq!((&said["currentProposalId"], &said["decided"]), (&json!(one), &json!(false)));
        assert_eq!(said["counted"], true);
    }
    let two = fixture.draft(b, "two").await;
    let proposal = fixture.shown().await["proposal"].clone();
    assert_eq!((&proposal["messageId"], &proposal["author"]), (&json!(two), &json!("codex:b")));
    assert_eq!(fixture.approvals().await, json!([1, of(&[a, b, c]), [], of(&[a, b, c])]));
    let old = fixture.stance(a, one, "endorse").await;
    assert_eq!((&old["messageId"], &old["currentProposalId"]), (&json!(one), &json!(two)));
    assert_eq!(old["decided"], false);
    let (code, said) = {
        let number = say(node, a, meeting, "just talk").await;
        let args = json!({"meetingId": meeting, "messageId": number, "stance": "endorse"});
        refused(node, a, "stance", args).await
    };
    assert_eq!(code, "conflict");
    assert!(said.starts_with("messageId: message 4 is not a PROPOSAL"), "{said}");
    // A message of the category DECISION is counted, but does not end the meeting.
    let args = json!({"message": "so be it", "meetingId": meeting, "category": "DECISION"});
    call(node, a, "send_message", args).await;
    let meeting = fixture.shown().await;
    assert_eq!((&meeting["decisionCount"], &meeting["status"]), (&json!(1), &json!("active")));
}

#[tokio::test(flavor = "multi_thread")]
async fn approvers_change_on_leave_or_role_change() {
    let fixture = Fixture::new().await;
    let Fixture { node, meeting, a, b, c } = &fixture;
    let name = |at: usize| {
        let members = &fixture;
        async move { text(&members.shown().await["members"][at]["name"]) }
    };
    let names = [name(0).await, name(1).await, name(2).await];
    let number = fixture.draft(a, "one").await;
    let told = async |change: &str, required: &[usize]| {
        let required: Vec<String> = required.iter().map(|at| names[*at].clone()).collect();
        let required = required.join(", ");
        let expected = format!("{change}. Required approvers of draft #{number}: {required}.");
        assert_eq!(fixture.last().await, ["n2n-nexus".to_owned(), "UPDATE".to_owned(), expected]);
    };
    // A member that joins after the draft never becomes its approver.
    let late = codex("late");
    for approver in ["required", "optional", "required"] {
        fixture.join(&late, json!({"approver": approver})).await;
        assert_eq!(fixture.approvals().await, json!([1, of(&[a, b, c]), [], of(&[a, b, c])]));
    }
    // An earlier member can become optional, and required again.
    fixture.join(c, json!({"approver": "optional"})).await;
    assert_eq!(fixture.approvals().await, json!([2, of(&[a, b]), [], of(&[a, b])]));
    told(&format!("{} is now an optional approver", names[2]), &[0, 1]).await;
    fixture.join(c, json!({"approver": "required", "mode": "async"})).await;
    assert_eq!(fixture.approvals().await, json!([3, of(&[a, b, c]), [], of(&[a, b, c])]));
    told(&format!("{} is now a required approver", names[2]), &[0, 1, 2]).await;
    // Only the mode: nothing changes, nothing is posted.
    fixture.join(c, json!({"approver": "required"})).await;
    assert_eq!(fixture.shown().await["messageCount"], 3);
    call(node, b, "leave_meeting", json!({"meetingId": meeting})).await;
    assert_eq!(fixture.approvals().await, json!([4, of(&[a, c]), [], of(&[a, c])]));
    told(&format!("{} left", names[1]), &[0, 2]).await;
    // Leaving and rejoining counts as joining late.
    join(node, b, meeting).await;
    assert_eq!(fixture.approvals().await, json!([4, of(&[a, c]), [], of(&[a, c])]));
    assert_eq!(fixture.shown().await["messageCount"], 4);
    // A member that is not an approver can still object, and withdraw.
    fixture.stance(&late, number, "object").await;
    fixture.stance(a, number, "endorse").await;
    assert_eq!(fixture.stance(c, number, "endorse").await["decided"], false);
    assert_eq!(fixture.stance(&late, number, "withdraw").await["decided"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn leaving_can_complete_a_consensus() {
    let fixture = Fixture::new().await;
    let Fixture { node, meeting, a, b, c } = &fixture;
    let number = fixture.draft(a, "one").await;
    for by in [a, b] {
        fixture.stance(by, number, "endorse").await;
    }
    call(node, c, "leave_meeting", json!({"meetingId": meeting})).await;
    let ended = fixture.shown().await;
    assert_eq!((&ended["status"], &ended["endReason"]), (&json!("closed"), &json!("consensus")));
    assert_eq!(fixture.last().await, ["n2n-nexus", "DECISION", "one"]);
    let again = json!([2, of(&[a, b]), of(&[a, b]), []]);
    assert_eq!(fixture.approvals().await, again);
    // Members can leave a meeting that has ended.
    call(node, b, "leave_meeting", json!({"meetingId": meeting})).await;
    assert_eq!(fixture.shown().await["members"].as_array().unwrap().len(), 1);
}
