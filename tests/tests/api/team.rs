//! Teams on running nodes, through tools, hooks, commands and the web UI. The rules themselves are
//! tested by the scripts of `raft/domain`.

mod approvals;
mod board;
mod chat_pages;
mod direct_messages;
mod documents;
mod kept;
mod life_cycle;
mod measure;
mod meetings;
mod more_pages;
mod pages;
mod revisions;
mod rooms;
mod terminal;
mod timers;
mod workers;
mod year;

use nexus_tests::call::{CallError, Caller};
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

/// A conversation of Codex beside a node.
#[derive(Clone, Copy)]
struct Agent<'a>(&'a Node, &'a str);

impl<'a> Agent<'a> {
    async fn start(node: &'a Node, name: &'a str) -> Self {
        let agent = Self(node, name);
        agent.hook_text("SessionStart").await;
        agent.call("set_profile", json!({"name": name})).await;
        agent
    }

    async fn try_call(self, tool: &str, args: Value) -> Result<Value, String> {
        match self.0.http().call_as(&Caller::Codex(self.1.into()), tool, args, None).await {
            Err(CallError::Refused { body, .. }) => Err(text(&body["error"])),
            other => Ok(other.unwrap()),
        }
    }

    async fn call(self, tool: &str, args: Value) -> Value {
        self.try_call(tool, args).await.unwrap()
    }

    async fn say(self, words: &str) -> Result<Value, String> {
        self.try_call("send_message", json!({"meetingId": "dev", "message": words})).await
    }

    async fn join(self, wake: bool) {
        self.call("room", json!({"action": "join", "name": "#Dev", "wake": wake})).await;
    }

    /// Reports an event, and returns what its hook prints; `null` for nothing.
    async fn hook_text(self, event: &str) -> String {
        let input = json!({"hook_event_name": event, "session_id": self.1, "cwd": "/src/shop"});
        self.0.http().hook("codex", &input).await.unwrap()["output"].to_string()
    }

    /// Returns the texts of its new direct messages.
    async fn messages(self) -> Vec<String> {
        let read = self.call("read", json!({"count": 50})).await;
        read["messages"].as_array().unwrap().iter().map(|it| text(&it["text"])).collect()
    }
}

async fn desk() -> Node {
    Node::bootstrap("desk").await
}

/// Types a command as anna, and returns what it prints.
async fn anna(node: &Node, words: &[&str]) -> String {
    node.nexus(&[words, &["--as", "anna"]].concat()).await.success().stdout
}

/// Waits until a task is in a stage, and returns what `board` shows of it.
async fn wait_for_stage(node: &Node, id: &str, stage: &str) -> Value {
    wait::until(&format!("task {id} {stage}"), TIMEOUT, async || {
        let asked = json!({"action": "show", "taskId": id});
        let found =
            node.http().call_as(&Caller::Anonymous, "board", asked, None).await.unwrap_or_default();
        if found["task"]["stage"] == stage { Ok(found) } else { Err(found) }
    })
    .await
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in {text}");
}
