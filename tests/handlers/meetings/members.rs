//! Meeting members, their modes and their read cursors.

use nexus_tests::api::meetings::{events, get_meeting, history, ids, join, of, say, start, unread};
use nexus_tests::api::{call, codex, instance, refused};
use nexus_tests::process::text;
use serde_json::{Value, json};

use crate::node::Node;

#[tokio::test(flavor = "multi_thread")]
async fn members_are_joiners_and_participants_are_speakers() {
    let node = Node::bootstrap("sole").await;
    let a = codex("a");
    let b = codex("b");
    let guest = codex("guest");
    let tool = instance("tool");
    let profile = json!({"name": "anna", "title": "the plan"});
    call(&node, &a, "set_profile", profile).await;
    let id = start(&node, &a, "plan").await;
    join(&node, &b, &id).await;
    call(&node, &tool, "join_meeting", json!({"meetingId": id, "mode": "async"})).await;
    for by in [&guest, &tool] {
        say(&node, by, &id, "hello").await;
    }
    let meeting = get_meeting(&node, &id).await;
    // The initiator is a member too.
    assert_eq!((&meeting["initiator"], meeting["wakes"].as_u64()), (&json!("codex:a"), Some(0)));
    assert_eq!(json!(ids(&meeting["members"])), of(&[&a, &b, &tool]));
    assert_eq!(meeting["participants"], of(&[&guest, &tool]));
    assert_eq!((&meeting["messageCount"], &meeting["decisionCount"]), (&json!(2), &json!(0)));
    let [one, two, three] = meeting["members"].as_array().unwrap().as_slice() else {
        panic!("{meeting}");
    };
    let expected = json!({
        "id": "codex:a", "name": "anna", "title": "the plan", "mode": "active",
        "approver": "required", "status": one["status"], "joinedAt": meeting["startTime"],
        "wakes": 0, "lastWokenAt": null,
    });
    assert_eq!(one, &expected);
    assert!(["idle", "working"].contains(&text(&one["status"]).as_str()), "{one}");
    assert!(!text(&two["name"]).is_empty() && two["approver"] == "required", "{two}");
    // An instance has no name and no status.
    let expected = json!({
        "id": "tool", "name": null, "title": null, "mode": "async", "approver": "optional",
        "status": null, "joinedAt": three["joinedAt"], "wakes": 0, "lastWokenAt": null,
    });
    assert_eq!(three, &expected);
    // Messages show the sender's current name.
    call(&node, &guest, "set_profile", json!({"name": "gast"})).await;
    let said = history(&node, &id).await;
    assert_eq!((&said[0]["senderName"], &said[1]["senderName"]), (&json!("gast"), &Value::Null));
    assert_eq!((&said[0]["from"], &said[1]["from"]), (&json!("codex:guest"), &json!("tool")));
}

#[tokio::test(flavor = "multi_thread")]
async fn join_reports_the_delivery_mode() {
    let node = Node::bootstrap("sole").await;
    let without_hooks = codex("c");
    let tool = instance("tool");
    let b = nexus_tests::call::Caller::Other("opencode:b".to_owned());
    let started = json!({"hook_event_name": "SessionStart", "session_id": "b"});
    node.http().hook("opencode", &started).await.unwrap();
    let id = start(&node, &codex("a"), "plan").await;
    for (by, args, [mode, approver, identity, delivery]) in [
        (&without_hooks, json!({}), ["active", "required", "session", "next-hook"]),
        (&b, json!({}), ["active", "required", "session", "wake"]),
        (&b, json!({"mode": "async"}), ["async", "optional", "session", "next-hook"]),
        (
            &b,
            json!({"mode": "async", "approver": "required"}),
            ["async", "required", "session", "next-hook"],
        ),
        (&b, json!({"approver": "optional"}), ["active", "optional", "session", "wake"]),
        (&tool, json!({}), ["active", "required", "instance", "unavailable"]),
        (&tool, json!({"mode": "async"}), ["async", "optional", "instance", "unavailable"]),
    ] {
        let mut args = args;
        args["meetingId"] = json!(id);
        let joined = call(&node, by, "join_meeting", args.clone()).await;
        let mut expected = json!({
            "ok": true, "meetingId": id, "mode": mode, "approver": approver,
            "identity": identity, "delivery": delivery,
        });
        // A member that does not count as an approver is told how to change that.
        let fix = match (identity, approver) {
            ("instance", _) => Some("call read and join again"),
            (_, "optional") => Some("join again with approver required"),
            _ => None,
        };
        if let Some(fix) = fix {
            assert!(text(&joined["uncounted"]).contains(fix), "{joined}");
            expected["uncounted"] = joined["uncounted"].clone();
        }
        assert_eq!(joined["meeting"]["topic"], "plan");
        expected["meeting"] = joined["meeting"].clone();
        assert_eq!(joined, expected, "{args}");
        let members = get_meeting(&node, &id).await["members"].clone();
        let mut own = members.as_array().unwrap().iter().filter(|one| one["id"] == by.id());
        let own = own.next().unwrap();
        assert_eq!((&own["mode"], &own["approver"]), (&json!(mode), &json!(approver)), "{args}");
    }
    // Rejoining records no second event.
    let joins = events(&node, "meeting.join", &id).await;
    let told: Vec<_> =
        joins.iter().map(|it| format!("{} {}", text(&it["actor"]), text(&it["detail"]))).collect();
    assert_eq!(told, ["tool", "opencode:b", "codex:c"].map(|id| format!("{id} active, required")));
}

#[tokio::test(flavor = "multi_thread")]
async fn join_sets_the_read_cursor_from_since() {
    let node = Node::bootstrap("sole").await;
    let a = codex("a");
    let id = start(&node, &a, "plan").await;
    for number in 1..=4 {
        say(&node, &a, &id, &format!("m{number}")).await;
    }
    let late = ["m3", "m4"];
    for (name, since, expected) in [
        ("latest", None, &[][..]),
        ("said", Some(json!("latest")), &[]),
        ("beginning", Some(json!("beginning")), &["m1", "m2", "m3", "m4"]),
        ("zero", Some(json!(0)), &["m1", "m2", "m3", "m4"]),
        ("number", Some(json!(2)), &late),
        ("newest", Some(json!(4)), &[]),
    ] {
        for by in [codex(name), instance(name)] {
            let mut args = json!({"meetingId": id});
            if let Some(since) = &since {
                args["since"] = since.clone();
            }
            call(&node, &by, "join_meeting", args).await;
            assert_eq!(unread(&node, &by, &id).await, expected, "{name}");
        }
    }
    // A non-member reads from the beginning.
    assert_eq!(unread(&node, &codex("reader"), &id).await.len(), 4);
    let beyond = json!({"meetingId": id, "since": 5});
    let (code, said) = refused(&node, &a, "join_meeting", beyond).await;
    assert_eq!(code, "invalid_arguments");
    let right = "since: must be at most 4, the newest message's number";
    assert_eq!(said, format!("Invalid arguments for join_meeting: {right}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn rejoin_keeps_the_cursor_unless_the_member_left() {
    let node = Node::bootstrap("sole").await;
    let a = codex("a");
    let b = codex("b");
    let id = start(&node, &a, "plan").await;
    say(&node, &a, &id, "before").await;
    join(&node, &b, &id).await;
    say(&node, &a, &id, "m2").await;
    // Changing the mode keeps the cursor.
    for mode in ["async", "active"] {
        call(&node, &b, "join_meeting", json!({"meetingId": id, "mode": mode})).await;
    }
    assert_eq!(unread(&node, &b, &id).await, ["m2"]);
    call(&node, &b, "join_meeting", json!({"meetingId": id, "since": "beginning"})).await;
    let args = json!({"meetingId": id});
    let page = call(&node, &b, "read_messages", args.clone()).await;
    let again: Vec<bool> =
        page["messages"].as_array().unwrap().iter().map(|it| it["again"] == true).collect();
    assert_eq!(again, [true, true], "what it had before comes again, and says so: {page}");

    assert_eq!(
        call(&node, &b, "leave_meeting", args.clone()).await,
        json!({"ok": true, "meetingId": id})
    );
    assert_eq!(json!(ids(&get_meeting(&node, &id).await["members"])), of(&[&a]));
    let (code, said) = refused(&node, &b, "leave_meeting", args).await;
    let right =
        format!("meetingId: meeting {id}: you are not a member; join it first (join_meeting)");
    assert_eq!((code.as_str(), said), ("conflict", right));
    say(&node, &a, &id, "while away").await;
    join(&node, &b, &id).await;
    assert_eq!(unread(&node, &b, &id).await, [""; 0]);
    assert_eq!(events(&node, "meeting.leave", &id).await.len(), 1);
    // A sender's own messages are never unread.
    say(&node, &b, &id, "own").await;
    assert_eq!(unread(&node, &b, &id).await, [""; 0]);
    assert_eq!(unread(&node, &a, &id).await, ["own"]);
    // Reopening does not bring back a member that left.
    call(&node, &b, "leave_meeting", json!({"meetingId": id})).await;
    call(&node, &a, "end_meeting", json!({})).await;
    call(&node, &a, "reopen_meeting", json!({"meetingId": id})).await;
    assert_eq!(json!(ids(&get_meeting(&node, &id).await["members"])), of(&[&a]));
}
