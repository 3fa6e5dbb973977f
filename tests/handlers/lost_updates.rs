//! Writes that could be lost unnoticed: concurrent overwrites, removed unread messages, colliding
//! file names, messages to the wrong room, uncounted stances, and task titles.

use nexus_tests::api::{call, codex, instance};
use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use reqwest::{Method, Response};
use serde_json::{Value, json};

use crate::node::Node;

async fn refused(node: &Node, by: &Caller, tool: &str, args: Value) -> String {
    let failed = node.http().call_as(by, tool, args, None).await.unwrap_err();
    format!("{}: {failed}", failed.code())
}

fn project(id: &str, notes: &str) -> Value {
    json!({
        "manifest": {
            "id": id, "name": "Shop", "description": "", "techStack": [], "relations": [],
            "repositoryUrl": "", "localPath": "", "endpoints": [], "apiSpec": [],
        },
        "internalDocs": notes,
    })
}

/// Sends a request about a file, with one header if that is not empty.
async fn file(
    node: &Node,
    method: Method,
    name: &str,
    (header, value): (&str, &str),
    body: &str,
) -> Response {
    let url = format!("{}/api/projects/web_shop/assets/{name}?instanceId=b", node.http().url());
    let mut request = node.http().client().request(method, url);
    if !header.is_empty() {
        request = request.header(header, value);
    }
    let request = request.bearer_auth(node.http().token()).timeout(TIMEOUT);
    request.body(body.to_owned()).send().await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_overwrite_is_detected() {
    let node = Node::bootstrap("sole").await;
    let a = codex("a");
    let b = codex("b");
    let document = |text: &str| json!({"docId": "plan", "title": "Plan", "content": text});
    let strategy = |text: &str| json!({"content": text});
    let notes = |text: &str| project("web_shop", text);
    let get_project = json!({"projectId": "web_shop"});
    for (write, args, read, which) in [
        (
            "sync_global_doc",
            &document as &dyn Fn(&str) -> Value,
            "get_global_doc",
            json!({"docId": "plan"}),
        ),
        ("update_global_strategy", &strategy, "get_global_strategy", json!({})),
        ("sync_project_assets", &notes, "get_project", get_project),
    ] {
        call(&node, &a, write, args("first")).await;
        let seen = call(&node, &b, read, which.clone()).await;
        let expecting = |text: &str| {
            let mut args = args(text);
            args["expectedUpdatedAt"] = seen["lastUpdated"].clone();
            args
        };
        call(&node, &a, write, expecting("by a")).await;
        let told = refused(&node, &b, write, expecting("by b")).await;
        assert!(told.contains("conflict") && told.contains("codex:a changed it at"), "{told}");
        // Without the field, neither an outdated reading nor none at all is enough.
        for by in [&b, &codex("c")] {
            let told = refused(&node, by, write, args("blind")).await;
            assert!(told.contains("codex:a changed it at"), "{write}: {told}");
        }
        let now = call(&node, &b, read, which.clone()).await;
        assert!(now.to_string().contains("by a"), "{write}: {now}");
        // A retry succeeds too, although the caller's reading has been used up by then.
        for _ in 0..2 {
            node.http().call_as(&b, write, args("by b"), Some(write)).await.unwrap();
        }
        call(&node, &b, write, args("by b again")).await;
    }
    let mut update = json!({"projectId": "web_shop", "patch": {"name": "Store"}});
    update["expectedUpdatedAt"] = json!("2020-01-01T00:00:00.000Z");
    let told = refused(&node, &a, "update_project", update.clone()).await;
    assert!(told.contains("codex:b changed it at"), "{told}");
    update["expectedUpdatedAt"] = json!("yesterday");
    let told = refused(&node, &a, "update_project", update).await;
    assert!(told.contains("expectedUpdatedAt: is not a valid timestamp"), "{told}");
}

#[tokio::test(flavor = "multi_thread")]
async fn file_writes_honour_http_preconditions() {
    let node = Node::bootstrap("sole").await;
    let a = codex("a");
    call(&node, &a, "sync_project_assets", project("web_shop", "")).await;
    let put = async |header, body: &str| file(&node, Method::PUT, "a.txt", header, body).await;
    assert_eq!(put(("if-none-match", "*"), "one").await.status(), 200);
    let refused = put(("if-none-match", "*"), "two").await;
    assert_eq!(refused.status(), 412);
    let told: Value = refused.json().await.unwrap();
    assert_eq!(told["code"], "conflict");
    assert!(text(&told["error"]).starts_with("If-None-Match: b changed it at"), "{told}");
    let one = file(&node, Method::GET, "a.txt", ("", ""), "").await;
    let tag = one.headers()["etag"].to_str().unwrap().to_owned();
    assert_eq!(put(("if-match", &tag), "two").await.status(), 200);
    assert_eq!(put(("if-match", &tag), "three").await.status(), 412);
    assert_eq!(put(("if-match", "two"), "three").await.status(), 400);
    let deleted = file(&node, Method::DELETE, "a.txt", ("if-match", &tag), "").await;
    assert_eq!(deleted.status(), 412);
    // The tool takes the time that get_project shows.
    let found = call(&node, &a, "get_project", json!({"projectId": "web_shop"})).await;
    let mut upload =
        json!({"projectId": "web_shop", "fileName": "a.txt", "base64Content": "dGhyZWU="});
    call(&node, &a, "upload_project_asset", upload.clone()).await;
    upload["expectedUpdatedAt"] = found["assets"][0]["lastUpdated"].clone();
    let told = self::refused(&node, &a, "upload_project_asset", upload).await;
    assert!(told.contains("expectedUpdatedAt: codex:a changed it at"), "{told}");
}

#[tokio::test(flavor = "multi_thread")]
async fn file_of_another_author_is_replaced_only_after_reading_it() {
    const UPLOAD: &str = "upload_project_asset";
    let node = Node::bootstrap("sole").await;
    let a = codex("a");
    let b = codex("b");
    let shop = json!({"projectId": "web_shop"});
    call(&node, &a, "sync_project_assets", project("web_shop", "")).await;
    // The larger file is stored in chunks.
    for (name, repeats) in [("small", 1), ("large", 30_000)] {
        let upload = |data: &str| {
            let data = data.repeat(repeats);
            json!({"projectId": "web_shop", "fileName": name, "base64Content": data})
        };
        call(&node, &a, UPLOAD, upload("AAAA")).await;
        let unread = refused(&node, &b, UPLOAD, upload("BBBB")).await;
        assert!(unread.contains("codex:a changed it at"), "{unread}");

        call(&node, &b, "get_project", shop.clone()).await;
        call(&node, &a, UPLOAD, upload("CCCC")).await;
        let outdated = refused(&node, &b, UPLOAD, upload("BBBB")).await;
        assert!(outdated.contains("codex:a changed it at"), "{outdated}");

        call(&node, &b, "get_project", shop.clone()).await;
        call(&node, &b, UPLOAD, upload("BBBB")).await;
        // The same bytes lose nothing.
        call(&node, &codex("c"), UPLOAD, upload("BBBB")).await;

        let blind = file(&node, Method::PUT, name, ("", ""), "blind").await;
        assert_eq!(blind.status(), 409);
        let told: Value = blind.json().await.unwrap();
        assert!(text(&told["error"]).starts_with("If-Match: codex:c changed it at"), "{told}");
        assert_eq!(file(&node, Method::PUT, name, ("if-match", "*"), "any").await.status(), 200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn file_name_collisions_fail_and_unicode_is_normalized() {
    let node = Node::bootstrap("sole").await;
    let a = codex("a");
    call(&node, &a, "sync_project_assets", project("web_shop", "")).await;
    let upload = |name: &str, data: &str| {
        let id = "web_shop";
        json!({"projectId": id, "fileName": name, "base64Content": data})
    };
    let kept = call(&node, &a, "upload_project_asset", upload("a|b.txt", "MQ==")).await;
    assert_eq!(kept["fileName"], "a_b.txt");
    let told = refused(&node, &a, "upload_project_asset", upload("a<b.txt", "Mg==")).await;
    assert!(
        told.contains("fileName: another file") && told.contains("replace that file: a_b.txt"),
        "{told}"
    );
    let get = async |name: &str| {
        let response = file(&node, Method::GET, name, ("", ""), "").await;
        (response.status().as_u16(), response.text().await.unwrap())
    };
    assert_eq!(get("a%7Cb.txt").await, (200, "1".to_owned()));
    assert_eq!(get("a_b.txt").await, (200, "1".to_owned()));
    assert_eq!(get("a%3Cb.txt").await.0, 404);
    // From a Mac, and then from Linux.
    let kept = call(&node, &a, "upload_project_asset", upload("u\u{308}ber.txt", "MQ==")).await;
    assert_eq!(kept["fileName"], "über.txt");
    call(&node, &a, "upload_project_asset", upload("über.txt", "Mg==")).await;
    for name in ["%C3%BCber.txt", "u%CC%88ber.txt"] {
        assert_eq!(get(name).await, (200, "2".to_owned()), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_unread_messages_are_reported_once() {
    let node = Node::bootstrap("sole").await;
    let a = codex("a");
    let b = codex("b");
    call(&node, &b, "read_messages", json!({})).await;
    for _ in 0..3 {
        call(&node, &a, "send_message", json!({"message": "hello"})).await;
    }
    call(&node, &a, "host_maintenance", json!({"action": "clear"})).await;
    let read = call(&node, &b, "read_messages", json!({})).await;
    let note = text(&read["note"]);
    assert!(note.starts_with("3 messages since you last read here were removed"), "{note}");
    assert!(note.contains("(codex:a) at "), "{note}");
    let again = call(&node, &b, "read_messages", json!({})).await;
    assert!(again.get("note").is_none(), "{again}");
}

#[tokio::test(flavor = "multi_thread")]
async fn active_meeting_is_the_default_only_for_its_members() {
    let node = Node::bootstrap("sole").await;
    let a = codex("a");
    let b = codex("b");
    call(&node, &a, "read_messages", json!({})).await;
    let id = text(&call(&node, &a, "start_meeting", json!({"topic": "plan"})).await["meetingId"]);
    let sent = call(&node, &b, "send_message", json!({"message": "to all"})).await;
    assert_eq!(sent["sentTo"], "global");
    assert!(text(&sent["message"]).contains(&format!("Meeting {id} is active")), "{sent}");
    let sent = call(&node, &a, "send_message", json!({"message": "to the meeting"})).await;
    assert_eq!((&sent["sentTo"], &sent["meetingId"]), (&json!("meeting"), &json!(id)));
    // Reads use the same default as writes. A member reaches the chat as `global`.
    let read = call(&node, &a, "read_messages", json!({"latest": true})).await;
    assert_eq!(
        (&read["meetingId"], &read["messages"][0]["text"]),
        (&json!(id), &json!("to the meeting"))
    );
    let read = call(&node, &a, "read_messages", json!({"meetingId": "global"})).await;
    assert_eq!(
        (&read["source"], &read["messages"][0]["text"]),
        (&json!("global"), &json!("to all"))
    );
    let read = call(&node, &b, "read_messages", json!({"latest": true})).await;
    assert_eq!((&read["source"], &read["count"]), (&json!("global"), &json!(1)));
    let args = json!({"message": "to all", "meetingId": "global"});
    assert_eq!(call(&node, &a, "send_message", args).await["sentTo"], "global");
}

#[tokio::test(flavor = "multi_thread")]
async fn uncounted_stance_explains_the_reason_and_the_fix() {
    let node = Node::bootstrap("sole").await;
    let a = instance("a");
    let b = instance("b");
    let id = text(&call(&node, &a, "start_meeting", json!({"topic": "plan"})).await["meetingId"]);
    let joined = call(&node, &b, "join_meeting", json!({"meetingId": id})).await;
    assert!(text(&joined["uncounted"]).contains("was no peer"), "{joined}");
    let draft =
        call(&node, &a, "send_message", json!({"message": "so be it", "draft": true})).await;
    let why = text(&draft["undecided"]);
    assert!(why.contains("needs two approvers, and it has none") && why.contains("end_meeting"));
    let stance = json!({"meetingId": id, "messageId": 1, "stance": "endorse"});
    let endorsed = call(&node, &b, "stance", stance).await;
    assert_eq!((&endorsed["counted"], &endorsed["decided"]), (&json!(false), &json!(false)));
    assert!(text(&endorsed["uncounted"]).contains("?instance=NAME"), "{endorsed}");
    assert_eq!(endorsed["approvals"]["undecided"], json!(why));
    let list = call(&node, &a, "list_meetings", json!({})).await;
    assert_eq!(list["meetings"][0]["proposal"]["undecided"], json!(why));
    // A conversation that joins after the draft is told that it does not count.
    let late = call(&node, &codex("c"), "join_meeting", json!({"meetingId": id})).await;
    assert!(text(&late["uncounted"]).contains("Draft 1 was posted before you joined"), "{late}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_keeps_its_title_and_text() {
    let node = Node::bootstrap("sole").await;
    let a = codex("a");
    let args = json!({"title": "Write it down", "text": "All of it."});
    let made = call(&node, &a, "create_task", args).await;
    assert_eq!(made["task"]["title"], "Write it down");
    let id = json!({"taskId": made["task_id"]});
    let found = call(&node, &a, "get_task", id.clone()).await;
    assert_eq!((&found["title"], &found["text"]), (&json!("Write it down"), &json!("All of it.")));
    let list = call(&node, &a, "list_tasks", json!({})).await;
    assert_eq!(list["tasks"][0]["title"], "Write it down");
    assert!(list["tasks"][0].get("text").is_none(), "{list}");
    // A claim returns the task's text.
    let mut claim = id;
    claim["status"] = json!("running");
    assert_eq!(call(&node, &codex("b"), "update_task", claim.clone()).await["text"], "All of it.");
    claim["title"] = json!("Read it");
    claim["text"] = json!("");
    let changed = call(&node, &a, "update_task", claim).await;
    assert_eq!((&changed["title"], changed.get("text")), (&json!("Read it"), None));
}
