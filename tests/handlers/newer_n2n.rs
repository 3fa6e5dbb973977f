//! The calls that n2n-nexus 0.14 adds: broadcasts, the user's seat, export and cleanup.
//!
//! Deleting expired data takes days of cluster time, so the scripts of `raft/domain` test that.

use nexus_tests::api::{call, codex, instance, refused, texts};
use nexus_tests::call::{CallError, Caller};
use nexus_tests::process::text;
use serde_json::{Value, json};

use crate::node::Node;

/// Starts a node with the agents a, b and c.
async fn team() -> (Node, [Caller; 3]) {
    let node = Node::bootstrap("sole").await;
    let names = ["a", "b", "c"];
    for name in names {
        call(&node, &codex(name), "set_profile", json!({"name": name})).await;
    }
    (node, names.map(codex))
}

fn anna() -> Caller {
    Caller::Other("person:anna".to_owned())
}

async fn meeting(node: &Node) -> Value {
    call(node, &Caller::Anonymous, "list_meetings", json!({})).await["meetings"][0].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn broadcast_reaches_each_agent_once_and_replies_go_to_the_sender() {
    let (node, [a, b, c]) = team().await;
    call(&node, &anna(), "set_profile", json!({"note": "here"})).await;
    let args = json!({"text": "who is free?", "expectsReply": true});
    let send =
        async || node.http().call_as(&a, "broadcast", args.clone(), Some("r-1")).await.unwrap();
    let sent = send().await;
    assert_eq!(sent["recipients"], 2, "{sent}");
    assert_eq!(send().await["broadcastId"], sent["broadcastId"]);

    let read = call(&node, &b, "read", json!({})).await;
    assert_eq!(texts(&read), ["who is free?"]);
    let copy = &read["messages"][0];
    assert_eq!((&copy["broadcastId"], &copy["expectsReply"]), (&sent["broadcastId"], &json!(true)));
    call(&node, &b, "reply", json!({"messageId": copy["messageId"], "text": "me"})).await;
    let answer = call(&node, &a, "read", json!({})).await;
    assert_eq!(texts(&answer), ["me"]);
    assert!(answer["messages"][0].get("broadcastId").is_none(), "{answer}");
    assert_eq!(texts(&call(&node, &c, "read", json!({})).await), ["who is free?"]);

    let elsewhere = json!({"text": "x", "project": "/nowhere"});
    assert_eq!(call(&node, &a, "broadcast", elsewhere).await["recipients"], 0);
    let (code, _) = refused(&node, &instance("cli-ann"), "broadcast", json!({"text": "x"})).await;
    assert_eq!(code, "unidentified");
}

#[tokio::test(flavor = "multi_thread")]
async fn users_seat_decides_drafts_and_ends_the_meeting() {
    let (node, [a, b, c]) = team().await;
    let started = call(&node, &a, "start_meeting", json!({"topic": "Plan", "seat": "user"})).await;
    assert!(started.get("note").is_none(), "{started}");
    let id = text(&started["meetingId"]);
    let draft = async |message: &str| {
        let args = json!({"meetingId": id, "message": message, "draft": true});
        call(&node, &b, "send_message", args).await["messageId"].clone()
    };
    let stance = async |by: &Caller, draft: &Value, stance: &str| {
        let args = json!({"meetingId": id, "messageId": draft, "stance": stance, "note": "why"});
        call(&node, by, "stance", args).await
    };
    for member in [&b, &c] {
        call(&node, member, "join_meeting", json!({"meetingId": id, "since": "beginning"})).await;
    }
    let first = draft("use redis").await;
    stance(&b, &first, "endorse").await;
    let agreed = stance(&c, &first, "endorse").await;
    assert_eq!(agreed["decided"], false, "{agreed}");
    assert_eq!(agreed["approvals"]["required"], json!([b.id(), c.id()]));
    assert_eq!(agreed["approvals"]["seat"], json!({"id": a.id(), "stance": null, "note": null}));

    let adopted = stance(&a, &first, "endorse").await;
    assert!(adopted["decisionId"].is_u64() && adopted["decided"] == false, "{adopted}");
    let shown = meeting(&node).await;
    assert_eq!((&shown["status"], &shown["proposal"]), (&json!("active"), &Value::Null));
    assert_eq!((&shown["seat"], &shown["decisionCount"]), (&json!(a.id()), &json!(1)));

    // A person takes the seat, and an agent cannot take it back.
    let take = json!({"meetingId": id, "seat": "user"});
    call(&node, &anna(), "join_meeting", take.clone()).await;
    let (_, error) = refused(&node, &a, "join_meeting", take).await;
    assert!(error.contains("is held by a person"), "{error}");
    let second = draft("drop the cache").await;
    assert_eq!(meeting(&node).await["proposal"]["seat"]["id"], "person:anna");
    assert_eq!(stance(&anna(), &second, "object").await["currentProposalId"], Value::Null);

    let end = json!({"meetingId": id, "summary": "redis it is"});
    let (_, error) = refused(&node, &b, "end_meeting", end.clone()).await;
    assert!(error.contains("only the user's seat or a person"), "{error}");
    call(&node, &anna(), "end_meeting", end).await;

    let export = json!({"action": "export", "meetingId": id});
    let exported = call(&node, &instance("admin"), "host_maintenance", export).await;
    let markdown = text(&exported["markdown"]);
    for part in ["# Plan\n", "DECISION\n\n```\nuse redis\n```", "rejected draft", "redis it is"] {
        assert!(markdown.contains(part), "{part}: {markdown}");
    }
}

async fn set_retention(node: &Node, body: Value) -> Result<Value, CallError> {
    let http = node.http();
    let request = http.client().put(format!("{}/api/retention", http.url()));
    let request = request.bearer_auth(http.token()).header("content-type", "application/json");
    http.send(request.body(body.to_string())).await
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_is_off_until_a_person_sets_it() {
    let node = Node::with_settings("sole", &json!({"retentionDays": 1})).await;
    let periods = async || {
        let shown = node.http().get("/api/retention").await.unwrap();
        [&shown["retentionDays"], &shown["meetingRetentionDays"]].map(|it| it.as_u64().unwrap())
    };
    let cleanup = async |dry_run: bool| {
        let args = json!({"action": "cleanup", "dryRun": dry_run});
        call(&node, &instance("admin"), "host_maintenance", args).await
    };
    assert_eq!(periods().await, [0, 0]);
    for dry_run in [true, false] {
        let done = cleanup(dry_run).await;
        let counts = json!({"tasks": 0, "events": 0, "meetings": 0, "votes": 0, "revisions": 0});
        assert_eq!(done["cleanup"], json!({"dryRun": dry_run, "counts": counts, "meetings": []}));
        assert!(text(&done["message"]).contains("nexus retention"), "{done}");
    }

    let by = "person:anna";
    for wrong in [
        json!({"by": "codex:a", "retentionDays": 7}),
        json!({"by": by, "retentionDays": -1}),
        json!({"by": by, "retentionDay": 7}),
    ] {
        let error = set_retention(&node, wrong).await.unwrap_err();
        assert!(matches!(error, CallError::Refused { .. }), "{error}");
    }
    let preview = set_retention(&node, json!({"by": by, "retentionDays": 7, "dryRun": true})).await;
    assert_eq!(preview.unwrap()["retentionDays"], 7);
    assert_eq!(periods().await, [0, 0]);

    set_retention(&node, json!({"by": by, "retentionDays": 7})).await.unwrap();
    set_retention(&node, json!({"by": by, "meetingRetentionDays": 30})).await.unwrap();
    assert_eq!(periods().await, [7, 30]);
    assert_eq!(cleanup(false).await["message"], "Nothing is past its retention period.");
    set_retention(&node, json!({"by": by, "retentionDays": 0})).await.unwrap();
    assert_eq!(periods().await, [0, 30]);
}
