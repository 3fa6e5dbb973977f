//! Valid calls of every tool, which together give every field.

use serde_json::{Value, json};

/// A time as results give it.
const SEEN_AT: &str = "2026-01-02T03:04:05.678Z";

/// Returns a valid call of every tool, or two if some fields exclude each other. Together they give
/// every field.
#[must_use]
pub fn valid_calls() -> Vec<(&'static str, Value)> {
    let mut calls = communication();
    calls.extend(work());
    calls.extend(team());
    for (tool, arguments) in &mut calls {
        let reads = crate::catalog::find(tool).is_some_and(|spec| spec.hints.read_only);
        if let (true, Some(fields)) = (reads, arguments.as_object_mut()) {
            fields.insert(crate::tool::OFFSET.into(), json!(4_000));
        }
    }
    calls
}

fn communication() -> Vec<(&'static str, Value)> {
    let meeting = "20260102030405-release-plan-000k";
    vec![
        ("peers", json!({"includeOffline": true})),
        ("set_profile", json!({"name": "codex@app#2", "note": "the ü", "title": "One line"})),
        (
            "send",
            json!({
                "to": "claude:0a1b", "text": "two\nlines", "notifyWhenIdle": true,
                "expectsReply": false, "wake": false,
            }),
        ),
        ("read", json!({"count": 50, "waitSeconds": 0, "confirm": "dm-000000000001"})),
        ("read", json!({"messageId": "dm-000000000012", "offset": 4_000})),
        (
            "reply",
            json!({
                "messageId": "dm-000000000012", "text": "yes", "expectsReply": false, "wake": true,
            }),
        ),
        ("broadcast", json!({"text": "stop", "project": "/srv/shop", "expectsReply": true})),
        ("listen", json!({"on": false})),
        (
            "coding_agents",
            json!({
                "action": "send", "agent": "codex", "session_id": "019a-b2", "text": "go on",
                "workspace": "/srv/shop", "run_id": "run_0a1b2c3d", "device": "desk", "limit": 200,
            }),
        ),
        ("coding_agents", json!({"action": "send", "profile": "critic", "text": "look"})),
        ("receipts", json!({"messageId": "dm-000000000012", "limit": 200})),
        (
            "send_message",
            json!({
                "message": "we do it", "category": "PROPOSAL", "meetingId": meeting, "draft": true,
            }),
        ),
        ("read_messages", json!({"count": 500, "meetingId": meeting, "latest": true})),
        ("read_messages", json!({"confirm": 7})),
        ("read_messages", json!({"count": 1, "afterId": 7, "offset": 4_000})),
        ("list_meetings", json!({"status": "closed", "limit": 200, "before": meeting})),
        ("start_meeting", json!({"topic": "Übergabe", "seat": "user"})),
        ("start_meeting", json!({"topic": "API", "with": ["a"], "question": "?", "within": "5m"})),
        ("invite_to_meeting", json!({"meetingId": meeting, "with": ["a"], "remove": ["b"]})),
        ("list_meetings", json!({"meetingId": meeting})),
        ("end_meeting", json!({"meetingId": meeting, "summary": "Nothing.\nTwice."})),
        ("archive_meeting", json!({"meetingId": meeting})),
        ("reopen_meeting", json!({"meetingId": meeting})),
        (
            "join_meeting",
            json!({
                "meetingId": meeting, "mode": "async", "approver": "required", "since": "latest",
            }),
        ),
        ("join_meeting", json!({"meetingId": meeting, "since": 0, "seat": "user"})),
        ("leave_meeting", json!({"meetingId": meeting})),
        (
            "stance",
            json!({"meetingId": meeting, "messageId": 4, "stance": "object", "note": "too soon"}),
        ),
        ("list_events", json!({"limit": 500, "action": "node.join"})),
        ("host_maintenance", json!({"action": "prune", "count": 1})),
        ("host_maintenance", json!({"action": "cleanup", "dryRun": true})),
        ("host_maintenance", json!({"action": "export", "meetingId": meeting, "offset": 4_000})),
    ]
}

fn work() -> Vec<(&'static str, Value)> {
    vec![
        (
            "create_task",
            json!({
                "source_meeting_id": "20260102030405-x-000k",
                "metadata": {"target": "issue 7", "any": [1, {"deep": null}]},
                "ttl": 31_622_400_000_u64, "title": "Mend the lid", "text": "It\ncreaks.",
            }),
        ),
        ("get_task", json!({"taskId": "7", "full": true})),
        ("list_tasks", json!({"status": "running", "limit": 500, "before": "7"})),
        (
            "update_task",
            json!({
                "taskId": "7", "status": "completed", "progress": 0.5, "result_uri": "http://x/ü",
                "error_message": "two\nlines", "metadata": {}, "expected_status": "pending",
                "expected_updated_at": SEEN_AT, "title": "Mend it", "text": "",
            }),
        ),
        (
            "cancel_task",
            json!({
                "taskId": "7", "expected_status": "running",
                "expected_updated_at": SEEN_AT,
            }),
        ),
        (
            "sync_project_assets",
            json!({
                "manifest": manifest(), "internalDocs": "# Notes\n", "expectedUpdatedAt": SEEN_AT,
            }),
        ),
        (
            "upload_project_asset",
            json!({
                "projectId": "web_shop", "fileName": "a b.png", "base64Content": "TWE=",
                "expectedUpdatedAt": SEEN_AT,
            }),
        ),
        (
            "update_project",
            json!({"projectId": "web_shop", "patch": patch(), "expectedUpdatedAt": SEEN_AT}),
        ),
        ("rename_project", json!({"oldId": "web_shop", "newId": "web_store"})),
        ("search", json!({"query": "cart", "kind": "decision", "limit": 200})),
        ("search_projects", json!({"query": "shop", "limit": 200})),
        ("get_global_topology", json!({"projectId": "web_shop"})),
        ("get_project", json!({"projectId": "web_shop", "includeDocs": false})),
        ("host_delete_project", json!({"projectId": "web_shop"})),
        ("update_global_strategy", json!({"content": "# All\n", "expectedUpdatedAt": SEEN_AT})),
        ("get_global_strategy", json!({})),
        ("list_global_docs", json!({"before": "rules"})),
        ("get_global_doc", json!({"docId": "rules"})),
        (
            "sync_global_doc",
            json!({
                "docId": "rules", "title": "Rules", "content": "", "expectedUpdatedAt": SEEN_AT,
            }),
        ),
    ]
}

fn team() -> Vec<(&'static str, Value)> {
    let task = json!({
        "title": "Mend the lid", "criteria": ["it shuts"], "owner": "codex@app",
        "approver": "anna", "depends_on": ["6"], "risk": "high", "project": "app",
        "lease": "10m", "max_tokens": 5_000, "agent": "codex", "model": "o4", "machine": "desk",
        "profile": "critic", "branch": "release/1", "stack": true,
        "issue": "https://forge.example/team/app/issues/7", "start": true, "priority": "high",
        "key": "lid-7", "needs": ["gpu"],
    });
    let board = json!({
        "action": "hand_in", "taskId": "7", "epoch": 2, "text": "It\nshuts.", "files": ["lid.rs"],
        "diff": "-a\n+b", "output": "3 passed", "owner": "anna", "depends_on": ["6"], "at": "2h",
        "max_tokens": 5_000, "title": "Fix the lid", "details": "It\ncreaks.", "lease": "10m",
        "criteria": ["it shuts"], "file": "lid.rs", "line": 12, "project": "app",
        "agent": "codex", "model": "o4", "machine": "desk", "profile": "critic", "needs": ["gpu"],
        "priority": "high", "every": "1h", "time_zone": "UTC", "scheduled": true,
    });
    let decide = json!({
        "action": "open", "id": 3, "round": 2, "option": "tabs", "text": "what is there",
        "question": "Which?", "options": ["tabs", "blanks"], "default": "tabs", "within": "5m",
        "percent": 60, "room": "dev", "before": 4,
    });
    let subtask = json!({
        "title": "Lid", "text": "Oil", "criteria": ["quiet"], "project": "box", "after": [2]
    });
    let confirm = json!({"action": "confirm", "taskId": "7", "revision": 1, "subtasks": [subtask]});
    vec![
        ("create_task", task),
        ("board", board),
        ("create_task", json!({"title": "Support coupons", "plan": true})),
        ("board", confirm),
        ("create_task", json!({"title": "Tidy", "every": "mon-fri 9:00", "time_zone": "UTC"})),
        ("room", json!({"action": "join", "name": "dev", "wake": true})),
        ("decide", decide),
        ("remind", json!({"at": "20m", "text": "the\nlid", "to": "anna"})),
        ("remind", json!({"cancel": 3})),
        ("principles", json!({"action": "learn", "taskId": "7", "text": "Oil it", "id": 2})),
    ]
}

/// Returns a manifest with every field.
#[must_use]
pub fn manifest() -> Value {
    json!({
        "id": "web_shop",
        "name": "The shop",
        "description": "Sells\nthings",
        "techStack": ["rust", ""],
        "relations": [{"targetId": "lib_money", "type": "dependency"}],
        "repositoryUrl": "",
        "localPath": "C:\\src\\shop",
        "endpoints": [{"name": "web", "url": "http://shop", "description": "for people"}],
        "apiSpec": [{"method": "GET", "path": "/cart", "summary": "what is in it"}],
        "billing": {"plain": "free", "price": "0 €"},
        "lastUpdated": "yesterday",
        "apiDependencies": {"lib_money": "^1.2"},
        "gatewayCompatibility": "all",
        "api_versions": {"cart": "v2"},
        "feature_tier": "team",
    })
}

/// Returns a patch with every field.
fn patch() -> Value {
    let mut patch = manifest();
    if let Some(fields) = patch.as_object_mut() {
        fields.remove("id");
    }
    patch
}
