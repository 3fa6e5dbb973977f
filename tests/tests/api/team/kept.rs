//! Everything that nexus keeps can be paged through and exported, and a full store warns first.

use nexus_tests::api::bus::person_call;
use nexus_tests::api::projects::{create_project, manifest};
use nexus_tests::command;
use nexus_tests::process::{Node, text};
use nexus_tests::web::Session;
use serde_json::{Value, json};

use crate::team::{Agent, anna, assert_has, desk};

async fn sign_in(node: &Node) -> Session {
    let link: Value = anna(node, &["open", "--json"]).await.parse().unwrap();
    Session::sign_in(&text(&link["url"])).await
}

async fn start() -> Node {
    let node = desk().await;
    anna(&node, &["room", "join", "dev"]).await;
    Agent::start(&node, "one").await;
    node
}

/// Exports the data, and returns the folder that has the export in `all`.
async fn export(node: &Node) -> tempfile::TempDir {
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    drop(node.nexus(&["export", folder.path().join("all").to_str().unwrap()]).await.success());
    folder
}

fn exported(folder: &tempfile::TempDir, name: &str) -> String {
    std::fs::read_to_string(folder.path().join("all").join(name)).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_prints_every_rule_in_force() {
    let node = desk().await;
    let row = |shown: &str, data: &str| {
        let line =
            shown.lines().find(|line| line.trim_start().starts_with(data)).unwrap_or_default();
        line.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let shown = anna(&node, &["retention"]).await;
    assert_eq!(row(&shown, "Finished tasks"), "Finished tasks --days forever", "{shown}");
    assert_eq!(row(&shown, "Events"), "Events --days the newest 2000000");
    assert_eq!(row(&shown, "Audit records"), "Audit records --days forever");
    assert_eq!(row(&shown, "Finished runs"), "Finished runs the newest 50 per machine");
    assert_has(&shown, "messages between agents that were read");
    assert_has(&row(&shown, "Branches of tasks"), "90 days after landing");
    assert_has(&row(&shown, "A machine's audit log"), "the newest 4 MiB");

    let unconfirmed = node.nexus(&["retention", "--vote-days", "400", "--as", "anna"]).await;
    assert_eq!(unconfirmed.code(), 2, "{unconfirmed}");
    let shown = anna(&node, &["retention", "--days", "3650", "--yes"]).await;
    assert_eq!(row(&shown, "Finished tasks"), "Finished tasks --days 3650 days");
    let view: Value = anna(&node, &["retention", "--json"]).await.parse().unwrap();
    let by_age = view["rules"].as_array().unwrap().iter().filter(|rule| rule["days"].is_u64());
    let by_age: Vec<_> = by_age.map(|rule| text(&rule["id"])).collect();
    assert_eq!(by_age, ["tasks", "agents", "branches", "events", "audit"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_comment_and_submission_is_shown_and_exported() {
    let node = start().await;
    let one = Agent(&node, "one");
    let task = json!({"title": "Add a cart", "criteria": ["it sums"]});
    person_call(&node, "create_task", task).await;
    one.call("board", json!({"action": "claim", "taskId": "1"})).await;
    for round in 1..=3 {
        let output = format!("report of round {round}");
        one.call("board", json!({"action": "hand_in", "taskId": "1", "output": output})).await;
        for number in 1..=20 {
            let text = format!("remark {round}.{number}!");
            person_call(&node, "board", json!({"action": "comment", "taskId": "1", "text": text}))
                .await;
        }
        person_call(
            &node,
            "board",
            json!({"action": "return", "taskId": "1", "text": "once more"}),
        )
        .await;
    }

    assert_has(&anna(&node, &["task", "show", "1"]).await, "remark 1.1!");
    assert_has(&sign_in(&node).await.get("/tasks/1").await.1, "remark 1.1!");
    let board = exported(&export(&node).await, "board.json");
    for words in ["remark 1.1!", "remark 3.20!", "report of round 1", "report of round 3"] {
        assert_has(&board, words);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_revision_is_listed_and_exported() {
    let node = start().await;
    for number in 1..=20 {
        let content = format!("Rule {number}.");
        let document = json!({"docId": "rules", "title": "Rules", "content": content});
        Agent(&node, "one").call("sync_global_doc", document).await;
    }

    let session = sign_in(&node).await;
    let link = |page: &str, start: &str| {
        let (_, rest) = page.rsplit_once(start).unwrap_or_else(|| panic!("no {start}: {page}"));
        format!("{start}{}", rest.split('"').next().unwrap().replace("&amp;", "&"))
    };
    let (_, newest) = session.get("/documents/rules").await;
    let (_, older) = session.get(&link(&newest, "/documents/rules?before=")).await;
    assert_eq!([&newest, &older].map(|page| page.matches("?revision=").count()), [12, 8]);
    assert!(!older.contains("older-revisions"), "{older}");
    assert_has(&session.get(&link(&older, "/documents/rules?revision=")).await.1, "Rule 1.");

    let folder = export(&node).await;
    let list: Vec<Value> = serde_json::from_str(&exported(&folder, "revisions.json")).unwrap();
    assert_eq!(list.len(), 19);
    assert_eq!(exported(&folder, &format!("revisions/{}", text(&list[18]["file"]))), "Rule 1.");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_vote_is_listed_and_exported() {
    let node = start().await;
    for id in 1..=22 {
        let question = format!("Question {id}?");
        person_call(
            &node,
            "decide",
            json!({"action": "open", "question": question, "options": ["a", "b"]}),
        )
        .await;
        let vote =
            json!({"action": "vote", "id": id, "option": "a", "text": format!("reason {id}!")});
        Agent(&node, "one").call("decide", vote).await;
    }

    let newest = node.nexus(&["decide", "--as", "anna"]).await.success();
    assert!(!newest.stdout.contains("Question 2?"), "{newest}");
    assert_has(&newest.to_string(), "nexus decide list --before 3");
    let older = anna(&node, &["decide", "list", "--before", "3"]).await;
    assert!(older.contains("Question 1?") && !older.contains("Question 3?"), "{older}");
    let session = sign_in(&node).await;
    assert_has(&session.get("/chat?view=votes").await.1, "view=votes&amp;before=3");
    assert_has(&session.get("/chat?view=votes&before=3").await.1, "Question 1?");

    anna(&node, &["decide", "reopen", "1", "it does not build"]).await;
    assert_has(&exported(&export(&node).await, "decisions.json"), "reason 1!");
}

#[tokio::test(flavor = "multi_thread")]
async fn nearly_full_store_warns_in_the_inbox_until_it_is_dismissed_or_has_room() {
    let node = start().await;
    create_project(&node, &manifest("web_shop")).await;
    drop(node.nexus(&["quota", "3000B"]).await.success());
    let add = async |name: &str, bytes: usize| {
        let content = "AAAA".repeat(bytes / 3);
        let file = json!({"projectId": "web_shop", "fileName": name, "base64Content": content});
        Agent(&node, "one").try_call("upload_project_asset", file).await
    };
    let keys = async || {
        let inbox: Value = anna(&node, &["inbox", "--json"]).await.parse().unwrap();
        let items = inbox["pending"]["items"].as_array().unwrap().iter();
        items.filter(|it| it["isStorage"] == true).map(|it| text(&it["key"])).collect::<Vec<_>>()
    };
    add("a.bin", 2_697).await.unwrap();
    assert_eq!(keys().await, [""; 0]);

    add("b.bin", 3).await.unwrap();
    let warning = "roject files use 90% of their space; to make room, delete some";
    assert_has(&anna(&node, &["inbox"]).await, warning);
    assert_has(&sign_in(&node).await.get("/").await.1, warning);
    anna(&node, &["inbox", "--dismiss", &keys().await[0]]).await;
    assert_eq!(keys().await, [""; 0]);

    add("c.bin", 150).await.unwrap();
    assert_eq!(keys().await.len(), 1);
    assert_has(&add("d.bin", 153).await.unwrap_err(), "nexus quota");
    drop(node.nexus(&["quota", "6000B"]).await.success());
    assert_eq!(keys().await, [""; 0]);
}
