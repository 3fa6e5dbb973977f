//! Every tool returns the same results on the leader, the followers and a learner, and a node
//! reports its contract version.

use std::collections::BTreeSet;

use nexus_contract::http::ToolList;
use nexus_contract::testing::manifest;
use nexus_contract::{CONTRACT_VERSION, catalog};
use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, converge, every_role};

#[tokio::test(flavor = "multi_thread")]
async fn every_tool_returns_the_same_on_every_role() {
    let nodes = every_role(["node-one", "node-two", "node-three", "node-four"]).await;
    let mut scenarios: Vec<Scenario<'_>> = Vec::new();
    for (node, tag) in nodes.iter().zip(["qa1", "qa2", "qa3", "qa4"]) {
        let scenario = run_scenario(Scenario::new(node, &nodes, tag)).await;
        // A new tool needs a step in `run_scenario`, or this fails.
        let served: BTreeSet<&str> = catalog::all().iter().map(|tool| tool.name).collect();
        let called: BTreeSet<&str> = scenario.seen.iter().map(|(tool, _)| *tool).collect();
        assert_eq!(called, served, "the tools that were called, and those that are served");
        scenarios.push(scenario);
    }
    let first = &scenarios[0];
    for scenario in &scenarios[1..] {
        assert_eq!(scenario.seen.len(), first.seen.len());
        for (at, (own, of_first)) in scenario.seen.iter().zip(&first.seen).enumerate() {
            let on = scenario.node.name();
            assert_eq!(own, of_first, "step {at} on {on} gives something else than on the leader");
        }
    }
    converge(&[&nodes[0], &nodes[1], &nodes[2], &nodes[3]], TIMEOUT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_reports_its_contract_version() {
    let node = Node::bootstrap("sole").await;
    let listed = node.http().get("/api/tools").await.unwrap();
    assert_eq!(listed, json!(ToolList::own()));
    let keys: Vec<&String> = listed.as_object().unwrap().keys().collect();
    assert_eq!(keys, ["contractVersion", "tools"]);
    let health = node.http().get("/health").await.unwrap();
    assert_eq!((&health["ok"], &health["name"]), (&json!(true), &json!("nexus")), "{health}");
    assert_eq!(health["contractVersion"], CONTRACT_VERSION, "{health}");
}

/// A run through every tool on one node, with its results.
struct Scenario<'a> {
    node: &'a Node,
    all: &'a [Node],
    /// A suffix that makes this scenario's names unique.
    tag: &'static str,
    /// Strings that differ between scenarios, with their placeholders.
    own: Vec<(String, String)>,
    /// The id of this scenario's first message in the global chat.
    chat: Option<u64>,
    /// Each tool that was called, with its normalized result.
    seen: Vec<(&'static str, Value)>,
}

impl<'a> Scenario<'a> {
    fn new(node: &'a Node, all: &'a [Node], tag: &'static str) -> Self {
        let own = [(tag, "TAG"), (node.name(), "NODE")];
        let own = own.map(|(from, to)| (from.to_owned(), to.to_owned())).into();
        Self { node, all, tag, own, chat: None, seen: Vec::new() }
    }

    fn caller(&self, name: &str) -> Caller {
        Caller::Codex(format!("{name}-{}", self.tag))
    }

    /// Calls a tool on this scenario's node. A read-only tool must return the same on every node.
    async fn call(&mut self, by: &Caller, tool: &str, args: Value) -> Value {
        let spec = catalog::find(tool).unwrap_or_else(|| panic!("{tool} is not served"));
        // A busy node may return a stale result. Such a call has no effect, so retry it.
        let ask = async |node: &Node, by: &Caller| {
            wait::until("an answer that is up to date", TIMEOUT, async || {
                let answer = node.http().call_as(by, tool, args.clone(), None).await;
                let result = answer
                    .unwrap_or_else(|failed| panic!("{tool} {args} on {}: {failed}", node.name()));
                let is_behind = result.get("stale").or(result.get("indexing")).is_some();
                if is_behind { Err(result) } else { Ok(result) }
            })
            .await
        };
        let result = ask(self.node, by).await;
        // These two depend on the caller.
        if spec.hints.read_only && !["peers", "receipts"].contains(&tool) {
            for other in self.all {
                let there = ask(other, &Caller::Anonymous).await;
                assert_eq!(there, result, "{tool} {args} on {}", other.name());
            }
        }
        let plain = self.normalize(tool, &result);
        self.seen.push((spec.name, plain));
        result
    }

    /// Calls a tool, and replaces the value of its result's `field` with `word` from then on.
    async fn make(
        &mut self,
        by: &Caller,
        (tool, args): (&str, Value),
        field: &str,
        word: &str,
    ) -> String {
        let result = self.call(by, tool, args).await;
        let made = text(&result[field]);
        self.own.insert(0, (made.clone(), word.to_owned()));
        // Normalize the result again, with the new placeholder.
        let (name, _) = self.seen.pop().unwrap();
        let plain = self.normalize(tool, &result);
        self.seen.push((name, plain));
        made
    }

    /// Returns a result without the parts that differ between scenarios.
    fn normalize(&mut self, tool: &str, result: &Value) -> Value {
        let mut result = result.clone();
        // This depends on timing.
        result.as_object_mut().unwrap().remove("appliedHere");
        // Only the first scenario has no older entries.
        if tool.starts_with("list_") {
            result.as_object_mut().unwrap().remove("more");
        }
        // These lists include the other scenarios' entries.
        for list in ["peers", "docs"] {
            if let Some(rows) = result.get_mut(list).and_then(Value::as_array_mut) {
                let tag = self.tag;
                let before = rows.len();
                rows.retain(|row| row.to_string().contains(tag));
                if list == "docs" {
                    assert_eq!(result["count"], before);
                    result["count"] = "ALL".into();
                }
            }
        }
        if result["sentTo"] == "global" || result["source"] == "global" {
            self.count_from_one(&mut result);
        }
        mask_numbers(&mut result);
        let is_of_tasks =
            tool.ends_with("_task") || ["list_tasks", "board", "principles"].contains(&tool);
        self.replace_names(&result, is_of_tasks)
    }

    /// Renumbers messages of the global chat, whose ids continue across scenarios.
    fn count_from_one(&mut self, result: &mut Value) {
        if let Some(id) = result["messageId"].as_u64() {
            let own = id + 1 - *self.chat.get_or_insert(id);
            result["messageId"] = own.into();
            let says = text(&result["message"]);
            result["message"] =
                says.replace(&format!("Message {id} "), &format!("Message {own} ")).into();
        }
        let messages = result.get_mut("messages").and_then(Value::as_array_mut);
        for message in messages.into_iter().flatten() {
            let id = message["id"].as_u64().unwrap();
            message["id"] = (id + 1 - self.chat.unwrap()).into();
        }
    }

    fn replace_names(&self, value: &Value, is_of_tasks: bool) -> Value {
        match value {
            Value::String(text) if text.ends_with('Z') && text.starts_with("20") => json!("TIME"),
            Value::String(text) => {
                let mut text = text.clone();
                for (from, to) in &self.own {
                    let is_number = from.chars().all(|digit| digit.is_ascii_digit());
                    if !is_number {
                        text = text.replace(from, to);
                    } else if is_of_tasks && text == *from {
                        text.clone_from(to);
                    } else if is_of_tasks {
                        text = text.replace(&format!("Task {from} "), &format!("Task {to} "));
                        text = text.replace(&format!("task {from}."), &format!("task {to}."));
                        text = text.replace(&format!("edit {from} "), &format!("edit {to} "));
                    }
                }
                json!(text)
            }
            Value::Array(items) => {
                items.iter().map(|item| self.replace_names(item, is_of_tasks)).collect()
            }
            Value::Object(fields) => {
                let key = |key: &String| text(&self.replace_names(&json!(key), false));
                let fields = fields.iter();
                fields
                    .map(|(name, value)| (key(name), self.replace_names(value, is_of_tasks)))
                    .collect()
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
        }
    }
}

/// Masks task durations, and the ids and times of decisions, reminders and lessons.
fn mask_numbers(result: &mut Value) {
    if let Some(seconds) = result.pointer_mut("/task/board/seconds") {
        *seconds = "TIME".into();
    }
    for list in ["decisions", "reminders", "lessons"] {
        let Some(rows) = result.get_mut(list).and_then(Value::as_array_mut) else { continue };
        for row in rows.iter_mut().filter(|row| row["id"].is_number()) {
            row["id"] = "NUMBER".into();
        }
        if let Some(Value::String(says)) = result.get_mut("message") {
            says.retain(|letter| !letter.is_ascii_digit());
        }
    }
}

async fn run_scenario(mut scenario: Scenario<'_>) -> Scenario<'_> {
    people_and_mail(&mut scenario).await;
    chat(&mut scenario).await;
    meeting(&mut scenario).await;
    tasks(&mut scenario).await;
    project(&mut scenario).await;
    documents(&mut scenario).await;
    team(&mut scenario).await;
    scenario
}

async fn people_and_mail(scenario: &mut Scenario<'_>) {
    let a = scenario.caller("a");
    let b = scenario.caller("b");
    let tag = scenario.tag;
    for (by, name) in [(&a, "anna"), (&b, "bert")] {
        let args = json!({"name": format!("{name}-{tag}"), "note": "the ü", "title": "T"});
        scenario.call(by, "set_profile", args).await;
    }
    let peers = scenario.call(&a, "peers", json!({"includeOffline": true})).await;
    assert_eq!(peers["self"]["name"], format!("anna-{tag}"));
    scenario.call(&b, "listen", json!({"on": true})).await;
    scenario.call(&b, "listen", json!({"on": false})).await;
    let send = json!({"to": format!("bert-{tag}"), "text": "how\nis it?", "wake": false});
    let sent = scenario.make(&a, ("send", send), "messageId", "FIRST").await;
    let read = scenario.call(&b, "read", json!({"count": 5})).await;
    assert_eq!(read["messages"][0]["text"], "how\nis it?");
    let reply = json!({"messageId": sent, "text": "well", "expectsReply": false});
    scenario.make(&b, ("reply", reply), "messageId", "SECOND").await;
    // The installed agents depend on the machine.
    let stop = json!({"action": "stop", "run_id": "run_none"});
    assert_eq!(scenario.call(&a, "coding_agents", stop).await["stopped"], false);
    let receipts = scenario.call(&a, "receipts", json!({"limit": 1})).await;
    assert_eq!(receipts["receipts"][0]["state"], "answered", "{receipts}");
    let read = scenario.call(&a, "read", json!({})).await;
    assert_eq!((&read["messages"][0]["replyTo"], &read["remaining"]), (&json!(sent), &json!(0)));
    // Without recipients, since the agents of earlier scenarios are still online.
    let nobody = json!({"text": "anyone?", "project": "/nowhere"});
    scenario.make(&a, ("broadcast", nobody), "broadcastId", "BROADCAST").await;
}

async fn chat(scenario: &mut Scenario<'_>) {
    let a = scenario.caller("a");
    let b = scenario.caller("b");
    let tool = Caller::Instance(format!("tool-{}", scenario.tag));
    scenario.call(&tool, "send_message", json!({"message": "one", "category": "UPDATE"})).await;
    // A new reader starts at the newest message.
    scenario.call(&b, "read_messages", json!({})).await;
    scenario.call(&a, "send_message", json!({"message": "two, ü"})).await;
    let unread = scenario.call(&b, "read_messages", json!({})).await;
    assert_eq!(
        (&unread["messages"][0]["text"], &unread["count"]),
        (&json!("two, ü"), &json!(1)),
        "{unread}"
    );
    let history = scenario.call(&tool, "read_messages", json!({"latest": true})).await;
    assert_eq!(history["count"], 2, "{history}");
    let pruned =
        scenario.call(&tool, "host_maintenance", json!({"action": "prune", "count": 1})).await;
    assert_eq!((&pruned["removed"], &pruned["remaining"]), (&json!(1), &json!(1)));
    scenario.call(&tool, "list_events", json!({"action": "maintenance", "limit": 1})).await;
    let cleared = scenario.call(&tool, "host_maintenance", json!({"action": "clear"})).await;
    assert_eq!((&cleared["removed"], &cleared["remaining"]), (&json!(1), &json!(0)));
}

async fn meeting(scenario: &mut Scenario<'_>) {
    let a = scenario.caller("a");
    let b = scenario.caller("b");
    let topic = format!("plan {}", scenario.tag);
    let id = scenario.make(&a, ("start_meeting", json!({"topic": topic})), "meetingId", "MEETING");
    let id = id.await;
    let with = |mut fields: Value| {
        fields["meetingId"] = json!(id);
        fields
    };
    scenario.call(&b, "join_meeting", with(json!({"since": "beginning"}))).await;
    scenario.call(&a, "invite_to_meeting", with(json!({"with": [a.id()]}))).await;
    scenario.call(&a, "send_message", json!({"message": "so?", "draft": true})).await;
    scenario.call(&b, "read_messages", with(json!({}))).await;
    let object = with(json!({"messageId": 1, "stance": "object", "note": "why?"}));
    scenario.call(&b, "stance", object).await;
    for by in [&b, &a] {
        scenario.call(by, "stance", with(json!({"messageId": 1, "stance": "endorse"}))).await;
    }
    scenario.call(&a, "read_messages", with(json!({"afterId": 0, "count": 500}))).await;
    let list = scenario.call(&a, "list_meetings", json!({"limit": 1})).await;
    assert_eq!(list["meetings"][0]["endReason"], "consensus", "{list}");
    scenario.call(&a, "archive_meeting", with(json!({}))).await;
    scenario.call(&b, "reopen_meeting", with(json!({}))).await;
    scenario.call(&b, "leave_meeting", with(json!({}))).await;
    scenario.call(&a, "end_meeting", json!({"summary": "enough"})).await;
    scenario.call(&a, "list_meetings", json!({"limit": 1, "status": "closed"})).await;
    scenario.call(&a, "list_events", json!({"action": "meeting", "limit": 6})).await;
}

async fn tasks(scenario: &mut Scenario<'_>) {
    let a = scenario.caller("a");
    let b = scenario.caller("b");
    let args = json!({"metadata": {"goal": "ü", "target": scenario.tag}, "ttl": 86_400_000});
    let id = scenario.make(&a, ("create_task", args), "task_id", "TASK").await;
    let claim = json!({"taskId": id, "status": "running", "expected_status": "pending"});
    scenario.call(&b, "update_task", claim).await;
    scenario.call(&a, "get_task", json!({"taskId": id})).await;
    scenario.call(&a, "list_tasks", json!({"limit": 1, "status": "running"})).await;
    scenario.call(&b, "update_task", json!({"taskId": id, "progress": 0.5})).await;
    scenario.call(&a, "cancel_task", json!({"taskId": id, "expected_status": "running"})).await;
    let found = scenario.call(&a, "get_task", json!({"taskId": id})).await;
    assert_eq!((&found["status"], &found["progress"]), (&json!("cancelled"), &json!(0.5)));
}

async fn project(scenario: &mut Scenario<'_>) {
    let by = Caller::Instance(format!("tool-{}", scenario.tag));
    let id = format!("web_{}", scenario.tag);
    let new = format!("lib_{}", scenario.tag);
    let mut whole = manifest();
    whole["id"] = json!(id);
    whole["relations"] = json!([{"targetId": id, "type": "related"}]);
    let sync = json!({"manifest": whole, "internalDocs": "# Notes\n"});
    scenario.call(&by, "sync_project_assets", sync).await;
    let patch = json!({"projectId": id, "patch": {"name": "The other shop"}});
    scenario.call(&by, "update_project", patch).await;
    let file = json!({"projectId": id, "fileName": "a b.png", "base64Content": "TWE="});
    scenario.call(&by, "upload_project_asset", file).await;
    scenario.call(&by, "search_projects", json!({"query": scenario.tag})).await;
    scenario.call(&by, "rename_project", json!({"oldId": id, "newId": new})).await;
    let found = scenario.call(&by, "get_project", json!({"projectId": new})).await;
    assert_eq!(found["manifest"]["name"], "The other shop", "{found}");
    scenario.call(&by, "get_global_topology", json!({"projectId": new})).await;
    scenario.call(&by, "list_events", json!({"action": "project", "limit": 4})).await;
    scenario.call(&by, "host_delete_project", json!({"projectId": new})).await;
    scenario.call(&by, "get_global_topology", json!({})).await;
}

async fn documents(scenario: &mut Scenario<'_>) {
    let by = Caller::Instance(format!("tool-{}", scenario.tag));
    let plan = format!("# {}\n", scenario.tag);
    // Earlier scenarios wrote a strategy, and an unconditional overwrite would report that.
    let before = scenario.node.http().call_as(&by, "get_global_strategy", json!({}), None).await;
    let read_at = before.unwrap()["lastUpdated"].clone();
    let write = json!({"content": plan, "expectedUpdatedAt": read_at});
    scenario.call(&by, "update_global_strategy", write).await;
    let found = scenario.call(&by, "get_global_strategy", json!({})).await;
    assert_eq!(found["content"], plan);
    let id = format!("rules-{}", scenario.tag);
    let write = json!({"docId": id, "title": "Rules", "content": "ü\n"});
    scenario.call(&by, "sync_global_doc", write).await;
    scenario.call(&by, "get_global_doc", json!({"docId": id})).await;
    scenario.call(&by, "list_global_docs", json!({})).await;
    scenario.call(&by, "search", json!({"query": id, "kind": "document"})).await;
}

async fn team(scenario: &mut Scenario<'_>) {
    let a = scenario.caller("a");
    let b = scenario.caller("b");
    let tag = scenario.tag;
    for by in [&a, &b] {
        scenario.call(by, "room", json!({"action": "join", "name": tag})).await;
    }
    let open = json!({"action": "open", "question": "Which?", "options": ["x", "y"], "room": tag});
    let id = scenario.call(&a, "decide", open).await["decisions"][0]["id"].take();
    scenario.call(&b, "decide", json!({"action": "vote", "id": id, "option": "y"})).await;
    scenario.call(&a, "remind", json!({"at": "2h", "text": "the lid"})).await;

    let plan = json!({"title": "Mend it", "criteria": ["it shuts"], "project": tag});
    let id = scenario.make(&a, ("create_task", plan), "task_id", "WORK").await;
    scenario.call(&b, "board", json!({"action": "claim", "taskId": id})).await;
    scenario
        .call(&b, "board", json!({"action": "hand_in", "taskId": id, "output": "3 passed"}))
        .await;
    let accept = json!({"action": "accept", "taskId": id, "text": "it does"});
    assert_eq!(scenario.call(&a, "board", accept).await["task"]["status"], "completed");
    scenario
        .call(&b, "principles", json!({"action": "learn", "taskId": id, "text": "Oil it"}))
        .await;
}
