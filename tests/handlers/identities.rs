//! The identity of a conversation that continues in another process, or whose client has no hooks.

use nexus_tests::api::{call, texts, wait_for_status};
use nexus_tests::call::Caller;
use nexus_tests::process::text;
use serde_json::{Value, json};

use crate::node::Node;

#[tokio::test(flavor = "multi_thread")]
async fn mail_sent_after_resume_is_not_marked_earlier() {
    let node = Node::bootstrap("sole").await;
    let writer = Caller::Codex("writer".to_owned());
    let process = |name: &str| Caller::Process("reader".to_owned(), name.to_owned());
    let tell = async |event: &str, more: Value| {
        let mut input = json!({"hook_event_name": event, "session_id": "reader", "cwd": "/x"});
        input.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        node.http().hook("codex", &input).await.unwrap();
    };
    tell("SessionStart", json!({"source": "startup"})).await;
    call(&node, &process("first"), "set_profile", json!({"name": "reader"})).await;
    call(&node, &writer, "send", json!({"to": "reader", "text": "for the first"})).await;
    tell("SessionEnd", json!({})).await;
    wait_for_status(&node, "codex:reader", "offline").await;
    tell("SessionStart", json!({"source": "resume"})).await;
    wait_for_status(&node, "codex:reader", "idle").await;
    call(&node, &writer, "send", json!({"to": "codex:reader", "text": "for the second"})).await;
    let read = call(&node, &process("second"), "read", json!({})).await;
    let messages = read["messages"].as_array().unwrap().iter();
    let marks: Vec<bool> = messages.map(|one| one.get("earlier").is_some()).collect();
    assert_eq!((texts(&read).len(), marks), (2, vec![true, false]), "{read}");
}

#[tokio::test(flavor = "multi_thread")]
async fn client_without_hooks_is_notified_in_tool_results() {
    let node = Node::bootstrap("sole").await;
    let writer = Caller::Codex("writer".to_owned());
    let reader = Caller::Other("vscode:c-1".to_owned());
    let own = call(&node, &reader, "set_profile", json!({"name": "open"})).await;
    assert_eq!(own["profile"]["client"], "vscode", "{own}");
    let sent = call(&node, &writer, "send", json!({"to": "open", "text": "psst"})).await;
    assert!(text(&sent["delivery"]).contains("has no hooks"), "{sent}");
    // It is told once, with whatever it does next, and never the text itself beyond its first line.
    let answer = call(&node, &reader, "list_tasks", json!({})).await;
    let note = text(&answer["note"]);
    assert!(note.contains("1 new direct message") && note.contains("psst"), "{answer}");
    assert!(call(&node, &reader, "list_tasks", json!({})).await.get("note").is_none());
    let read = call(&node, &reader, "read", json!({})).await;
    assert_eq!(texts(&read), ["psst"]);
    assert!(!text(&read["note"]).contains("new direct message"), "{read}");
    let refused = node.http().call_as(&reader, "listen", json!({"on": true}), None).await;
    assert!(refused.unwrap_err().to_string().contains("needs an agent with nexus hooks"));
}

#[tokio::test(flavor = "multi_thread")]
async fn opencode_without_its_plugin_is_notified_in_tool_results() {
    let node = Node::bootstrap("sole").await;
    let reader = Caller::Other("opencode:ses_1".to_owned());
    let own = call(&node, &reader, "set_profile", json!({"name": "open"})).await;
    assert_eq!(own["profile"]["client"], "opencode", "{own}");
    let writer = Caller::Codex("writer".to_owned());
    call(&node, &writer, "send", json!({"to": "open", "text": "psst"})).await;
    let answer = call(&node, &reader, "list_tasks", json!({})).await;
    assert!(text(&answer["note"]).contains("psst"), "{answer}");
}

/// The windows of an agent whose calls name only their process. All are in one folder.
struct Windows<'a> {
    node: &'a Node,
    agent: &'static str,
}

impl Windows<'_> {
    async fn event(&self, process: &str, session: &str, name: &str, source: &str) -> Value {
        let input = json!({
            "hook_event_name": name, "session_id": session, "cwd": "/src/app",
            "process": process, "source": source,
        });
        self.node.http().hook(self.agent, &input).await.unwrap()
    }

    /// Gives the caller in a process a name, and returns its id.
    async fn name(&self, process: &str, name: &str) -> String {
        let body = json!({
            "tool": "set_profile", "args": {"name": name}, "instanceId": "mcp-app",
            "clientProcess": process,
        });
        let answer = self.node.http().post("/api/tools/call", &body).await;
        answer.map_or_else(|error| error.to_string(), |it| text(&it["result"]["profile"]["id"]))
    }
}

const LEFT: &str = "pid:[1]/7/9";
const RIGHT: &str = "pid:[1]/8/9";

#[tokio::test(flavor = "multi_thread")]
async fn calls_belong_to_the_current_session_of_their_process() {
    let node = Node::bootstrap("sole").await;
    let windows = Windows { node: &node, agent: "gemini" };
    let introduces = |answer: Value| answer["output"].to_string().contains("This agent is called");
    assert!(introduces(windows.event(LEFT, "a", "SessionStart", "startup").await));
    // The node has missed the start and the prompt of this window.
    windows.event(RIGHT, "b", "PreToolUse", "").await;
    assert_eq!(windows.name(LEFT, "left").await, "gemini:a");
    assert_eq!(windows.name(RIGHT, "right").await, "gemini:b");

    // Gemini CLI discards the answer to this start, so the introduction waits for a prompt.
    assert!(!introduces(windows.event(LEFT, "c", "SessionStart", "clear").await));
    assert!(introduces(windows.event(LEFT, "c", "UserPromptSubmit", "").await));
    assert!(!introduces(windows.event(LEFT, "c", "UserPromptSubmit", "").await));
    assert_eq!(windows.name(LEFT, "cleared").await, "gemini:c");
    assert_eq!(windows.name(RIGHT, "right").await, "gemini:b");

    // A program that Claude Code runs inherits its process, but is not Claude Code.
    let other = "pid:[1]/9/9";
    Windows { node: &node, agent: "claude" }.event(other, "d", "SessionStart", "startup").await;
    let refused = windows.name(other, "nested").await;
    assert!(!refused.starts_with("claude:") && !refused.starts_with("gemini:"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiter_starts_with_its_session_and_ends_with_the_next_one() {
    let node = Node::bootstrap("sole").await;
    let windows = Windows { node: &node, agent: "qwen" };
    assert_eq!(windows.event(LEFT, "a", "SessionStart", "startup").await["wait"], "idle");
    let body =
        json!({"client": "qwen", "sessionId": "a", "kind": "idle", "waiter": "w", "process": LEFT});
    let http = node.http();
    // `/resume` reports no end of the earlier session.
    let resumes = windows.event(LEFT, "b", "SessionStart", "resume");
    let (answer, _) = tokio::join!(http.post("/api/wait", &body), resumes);
    assert_eq!(answer.unwrap()["ended"], "its process has started another session");
}
