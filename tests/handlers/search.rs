//! The search of the replicated content: what is found, and that it follows every change.

use nexus_tests::api::bus::person_call;
use nexus_tests::api::projects::{create_project, manifest};
use nexus_tests::api::{call, codex, instance};
use nexus_tests::call::Http;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, three_voters};

/// Returns the first complete results. `query` is the words, and may have further parameters.
async fn search(node: &Node, query: &str) -> Value {
    let path = format!("/api/search?words={query}");
    wait::until("a complete index", TIMEOUT, async || {
        let results = node.http().get(&path).await.unwrap();
        let is_indexing = results["gaps"].to_string().contains("indexing");
        if is_indexing { Err(results) } else { Ok(results) }
    })
    .await
}

/// Returns the kind and id of each hit, best first.
async fn found(node: &Node, query: &str) -> Vec<String> {
    let name = |hit: &Value| format!("{} {}", text(&hit["kind"]), text(&hit["id"]));
    search(node, query).await["hits"].as_array().unwrap().iter().map(name).collect()
}

/// Returns the first complete result of the tool `search`.
pub(crate) async fn search_as_agent(http: &Http, args: &Value) -> Value {
    wait::until("a complete index", TIMEOUT, async || {
        let result = http.call_as(&codex("reader"), "search", args.clone(), None).await.unwrap();
        if result.get("indexing").is_some() { Err(result) } else { Ok(result) }
    })
    .await
}

async fn write_document(node: &Node, title: &str, content: &str) {
    let document = json!({"docId": "rules", "title": title, "content": content});
    call(node, &instance("writer"), "sync_global_doc", document).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_is_found_on_another_node_right_after_its_write() {
    let [node, other, _third] = &three_voters(["one", "two", "three"]).await;
    assert!(found(other, "Austria").await.is_empty());
    let task = json!({"title": "Ship to Austria", "criteria": ["VAT is 20 percent"]});
    person_call(node, "create_task", task).await;
    assert_eq!(found(other, "vat+percent").await, ["task 1"]);
    let comment = json!({"action": "comment", "taskId": "1", "text": "ask the 海关 first"});
    person_call(node, "board", comment).await;
    assert_eq!(found(other, "海关").await, ["task 1"]);

    let writer = instance("writer");
    call(node, &writer, "send_message", json!({"message": "Staging is slow in Austria"})).await;
    let hit = search(other, "%22staging+is+slow%22").await["hits"][0].take();
    assert_eq!((&hit["id"], &hit["place"]), (&json!("global"), &json!(1)));
    assert_eq!(hit["snippet"]["matches"], json!([{"start": 0, "end": 15}]));
    let meeting = call(node, &writer, "start_meeting", json!({"topic": "Coupon codes"})).await;
    let meeting = format!("chat {}", text(&meeting["meetingId"]));
    call(node, &writer, "send_message", json!({"message": "they expire"})).await;
    assert!(found(other, "coupon").await.contains(&meeting));
    assert_eq!(found(other, "expire").await, [meeting]);

    write_document(node, "Rules", "Austria has rules").await;
    create_project(node, &manifest("web_kiln")).await;
    assert_eq!(found(other, "web_kiln").await, ["project web_kiln"]);
    let all = found(other, "austr").await;
    assert_eq!((all.len(), all[0].as_str()), (3, "task 1"), "a title ranks first");
    assert_eq!(found(other, "austria&in=docs").await, ["document rules"]);
    assert_eq!(search(other, "austria&limit=2").await["more"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn result_of_a_to_do_is_found_and_its_replaced_description_is_not() {
    let node = Node::bootstrap("sole").await;
    person_call(&node, "create_task", json!({"title": "Feed it", "text": "the walrus"})).await;
    person_call(&node, "update_task", json!({"taskId": "1", "text": "the otter"})).await;
    let done = json!({"action": "hand_in", "taskId": "1", "output": "three herrings"});
    person_call(&node, "board", done).await;
    assert_eq!(found(&node, "herrings").await, ["task 1"]);
    assert!(found(&node, "walrus").await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn earlier_result_of_a_task_is_found() {
    let node = Node::bootstrap("sole").await;
    person_call(&node, "create_task", json!({"title": "Feed it"})).await;
    for result in ["three herrings", "two sprats"] {
        person_call(&node, "update_task", json!({"taskId": "1", "result_uri": result})).await;
    }
    assert_eq!(found(&node, "herrings").await, ["task 1"]);
    assert!(found(&node, "earlier").await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn strategy_is_found_until_it_is_replaced() {
    let node = Node::bootstrap("sole").await;
    let writer = instance("writer");
    call(&node, &writer, "update_global_strategy", json!({"content": "feed the walrus"})).await;
    assert_eq!(found(&node, "walrus&in=docs").await, ["document (strategy)"]);

    call(&node, &writer, "get_global_strategy", json!({})).await;
    call(&node, &writer, "update_global_strategy", json!({"content": "feed the otter"})).await;
    assert_eq!(found(&node, "otter").await, ["document (strategy)"]);
    assert!(found(&node, "walrus").await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_deleted_and_pruned_content_is_not_found() {
    let node = Node::bootstrap("sole").await;
    let writer = instance("writer");
    write_document(&node, "Rules", "feed the walrus").await;
    assert_eq!(found(&node, "walrus").await, ["document rules"]);
    write_document(&node, "Rules", "feed the otter").await;
    assert!(found(&node, "walrus").await.is_empty());
    let http = node.http();
    let delete = http.client().delete(format!("{}/api/documents/rules?by=person:pat", http.url()));
    http.send(delete.bearer_auth(http.token())).await.unwrap();
    assert!(found(&node, "otter").await.is_empty());

    for message in ["old seal", "new seal"] {
        call(&node, &writer, "send_message", json!({"message": message})).await;
    }
    assert_eq!(found(&node, "seal").await.len(), 2);
    call(&node, &writer, "host_maintenance", json!({"action": "prune", "count": 1})).await;
    let results = search(&node, "seal").await;
    assert_eq!(results["hits"].as_array().unwrap().len(), 1);
    assert_eq!(results["hits"][0]["snippet"]["text"], "new seal");

    // This search waits until the previous one's writer has ended.
    assert!(found(&node, "old").await.is_empty());
    std::fs::remove_dir_all(node.data().join("search")).unwrap();
    assert_eq!(found(&node, "seal").await, ["chat global"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn search_is_narrowed_to_one_room_or_meeting() {
    let node = Node::bootstrap("sole").await;
    let writer = instance("writer");
    write_document(&node, "Rules", "feed the walrus").await;
    call(&node, &writer, "send_message", json!({"message": "a walrus and an otter"})).await;
    let started = call(&node, &writer, "start_meeting", json!({"topic": "Zoo"})).await;
    let id = text(&started["meetingId"]);
    call(&node, &writer, "send_message", json!({"message": "walrus", "meetingId": id})).await;

    assert_eq!(found(&node, "walrus").await.len(), 3);
    assert_eq!(found(&node, &format!("walrus&room={id}")).await, [format!("chat {id}")]);
    assert_eq!(found(&node, "walrus&room=global").await, ["chat global"]);
    assert!(found(&node, &format!("otter&room={id}")).await.is_empty());
    let refused = node.http().get("/api/search?words=walrus&room=zoo").await.unwrap_err();
    assert_eq!(refused.code(), "not_found");
}

#[tokio::test(flavor = "multi_thread")]
async fn direct_messages_of_others_are_not_searchable() {
    let node = Node::bootstrap("sole").await;
    call(&node, &codex("reader"), "set_profile", json!({"name": "ada"})).await;
    call(&node, &codex("writer"), "send", json!({"to": "ada", "text": "walrus"})).await;
    assert_eq!(search_as_agent(node.http(), &json!({"query": "walrus"})).await["hits"], json!([]));
    assert!(found(&node, "walrus").await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn any_words_are_accepted_and_bad_parameters_are_explained() {
    let node = Node::bootstrap("sole").await;
    write_document(&node, "Rules", &format!("{} needle", "x".repeat(200_000))).await;
    let hit = search(&node, "needle").await["hits"][0].take();
    assert!(text(&hit["snippet"]["text"]).len() < 400, "{hit}");
    for words in ["%22", "a:(b", "*", "%00%ff", "-NOT+OR", "%E2%80%AE", "ab+".repeat(500).as_str()]
    {
        assert!(found(&node, words).await.is_empty(), "{words}");
    }
    for query in ["", "words=+", "words=a&in=mail", "words=a&limit=0", "words=a&limit=201", "q=a"] {
        let refused = node.http().get(&format!("/api/search?{query}")).await.unwrap_err();
        assert_eq!(refused.code(), "bad_request", "{query}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn search_falls_back_to_partial_matches_and_says_so() {
    let node = Node::bootstrap("sole").await;
    write_document(&node, "Rules", "we optimized the rounding functions. 请删除订单表").await;
    call(&node, &instance("writer"), "send_message", json!({"message": "how did we do"})).await;
    for (words, is_partial) in [
        ("optimize+function", false),
        ("删除订单", false),
        ("how+did+we+fix+rounding", true),
        ("为什么订单不见了", true),
    ] {
        assert_eq!(found(&node, words).await, ["document rules"], "{words}");
        assert_eq!(search(&node, words).await.get("partial").is_some(), is_partial, "{words}");
    }
    for words in ["the+zeppelin", "%22fix+rounding%22", "%22订单不见了%22"] {
        let results = search(&node, words).await;
        assert!(results["hits"] == json!([]) && results["partial"].is_null(), "{results}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn decisions_are_found_by_their_topic_and_votes_by_their_question() {
    let node = Node::bootstrap("sole").await;
    let writer = instance("writer");
    let meeting = call(&node, &writer, "start_meeting", json!({"topic": "Cart API"})).await;
    let id = &meeting["meetingId"];
    for (message, category) in [("maybe REST", "CHAT"), ("use REST", "DECISION")] {
        let post = json!({"meetingId": id, "message": message, "category": category});
        call(&node, &writer, "send_message", post).await;
    }
    for tool in ["end_meeting", "archive_meeting"] {
        call(&node, &writer, tool, json!({"meetingId": id})).await;
    }
    for query in ["cart&in=decisions", "rest&in=decisions", "cart+rest&in=chat"] {
        assert_eq!(found(&node, query).await, [format!("chat {}", text(id))], "{query}");
        assert_eq!(search(&node, query).await["hits"][0]["decision"], true, "{query}");
    }

    let open = json!({"action": "open", "question": "Indent how?", "options": ["tabs", "spaces"]});
    person_call(&node, "decide", open).await;
    assert!(found(&node, "indent&in=decisions").await.is_empty());
    person_call(&node, "decide", json!({"action": "settle", "id": 1, "option": "tabs"})).await;
    assert_eq!(found(&node, "indent&in=decisions").await, ["chat global"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_finds_decisions_tasks_and_documents_but_no_sessions() {
    let node = Node::bootstrap("sole").await;
    let writer = instance("writer");
    let decision = json!({"message": "prices are rounded down", "category": "DECISION"});
    call(&node, &writer, "send_message", decision).await;
    person_call(&node, "create_task", json!({"title": "Round prices", "criteria": ["done"]})).await;
    write_document(&node, "Rules", "rounding").await;
    for (kind, id) in [("decision", "global"), ("task", "1"), ("document", "rules")] {
        let found = search_as_agent(node.http(), &json!({"query": "rounds", "kind": kind})).await;
        let hit = &found["hits"][0];
        assert_eq!((&hit["kind"], &hit["id"]), (&json!(kind), &json!(id)), "{found}");
    }
    let found = search_as_agent(node.http(), &json!({"query": "fix rounding", "limit": 2})).await;
    assert_eq!((&found["partial"], &found["more"]), (&json!(true), &json!(true)));
    assert!(text(&found["note"]).contains("partial matches"), "{found}");
    assert!(!node.data().join("search/sessions").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn change_of_an_old_finished_task_is_found() {
    let node = &Node::bootstrap("desk").await;
    for number in 1..=70 {
        let task = json!({"title": format!("Chore number{number}x"), "criteria": ["it is done"]});
        person_call(node, "create_task", task).await;
    }
    let cancel = json!({"action": "cancel", "taskId": "1", "text": "no longer needed"});
    person_call(node, "board", cancel).await;
    assert_eq!(found(node, "number70x").await, ["task 70"]);
    write_document(node, "Rules", "none").await;
    assert!(found(node, "afterthought").await.is_empty());

    let comment = json!({"action": "comment", "taskId": "1", "text": "an afterthought"});
    person_call(node, "board", comment).await;
    assert_eq!(found(node, "afterthought").await, ["task 1"]);
    assert_eq!(found(node, "number2x").await, ["task 2"]);
}
