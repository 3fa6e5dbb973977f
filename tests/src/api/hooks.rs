//! Hook events of Claude Code, and the conversations that they make known.

use serde_json::{Value, json};

use super::Endpoint;
use crate::call::Caller;
use crate::process::TIMEOUT;
use crate::wait;

/// Reports an event of a Claude Code session, and returns the node's answer.
pub async fn hook(node: &Endpoint, session: &str, event: &str, more: Value) -> Value {
    let mut input = json!({"hook_event_name": event, "session_id": session, "cwd": "/src/app"});
    input.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    let answer = node.http().hook("claude", &input).await;
    answer.unwrap_or_else(|failed| panic!("{input} on {}: {failed}", node.name()))
}

/// Reports the start of a session.
pub async fn start(node: &Endpoint, session: &str) {
    hook(node, session, "SessionStart", json!({"source": "startup"})).await;
}

/// Binds a new tool use to a conversation. All uses share one MCP server's instance id.
pub async fn bind_tool_use(node: &Endpoint, session: &str) -> Caller {
    static NEXT: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(0);
    let number = NEXT.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    let tool_use = format!("toolu_{session}_{number}");
    let told = json!({"tool_use_id": tool_use, "tool_name": "mcp__n2n-nexus__read"});
    hook(node, session, "PreToolUse", told).await;
    claude(&tool_use)
}

/// Returns a tool use of Claude Code as the caller.
pub fn claude(tool_use: &str) -> Caller {
    Caller::Claude { tool_use: tool_use.to_owned(), instance: "mcp-app".to_owned() }
}

/// Returns a conversation's entry in `/api/peers`, or null.
pub async fn get_peer(node: &Endpoint, session: &str) -> Value {
    let path = "/api/peers?includeOffline=true";
    let list = node.http().get(path).await.unwrap_or_else(|failed| panic!("peers: {failed}"));
    let mut peers = list["peers"].as_array().unwrap().iter();
    let id = format!("claude:{session}");
    peers.find(|peer| peer["id"] == *id).cloned().unwrap_or(Value::Null)
}

/// Waits until a conversation's `field` is `wanted` on all of these nodes.
pub async fn wait_for_field(nodes: &[&Endpoint], session: &str, field: &str, wanted: &str) {
    for node in nodes {
        wait::until(&format!("{session} with {field} {wanted}"), TIMEOUT, async || {
            let shown = get_peer(node, session).await;
            if shown[field] == wanted { Ok(()) } else { Err(shown) }
        })
        .await;
    }
}
