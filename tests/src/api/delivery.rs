//! A conversation that reports its events as hooks do, and waits for notifications.

use std::time::Duration;

use serde_json::{Value, json};

use super::Endpoint;
use crate::call::{CallError, Caller};
use crate::process::{TIMEOUT, text};
use crate::wait;

/// The time for which a test watches that nothing arrives.
pub const QUIET_PERIOD: Duration = Duration::from_millis(300);

/// A simulated Codex conversation: it sends hook events, and its calls carry its session id.
#[derive(Debug)]
pub struct Conversation<'a> {
    /// The node that the conversation calls.
    pub node: &'a Endpoint,
    /// The session id, which is also the conversation's name.
    pub session: String,
}

impl<'a> Conversation<'a> {
    /// Starts a conversation, and waits until others can write to it by its name.
    pub async fn start(node: &'a Endpoint, session: &str) -> Self {
        let conversation = Self { node, session: session.to_owned() };
        conversation.event("SessionStart", json!({"source": "startup"})).await;
        conversation.call("set_profile", json!({"name": session})).await;
        conversation
    }

    /// Reports an event, and returns the whole answer.
    pub async fn event(&self, name: &str, more: Value) -> Value {
        let mut input =
            json!({"hook_event_name": name, "session_id": self.session, "cwd": "/src/app"});
        input.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let answer = self.node.http().hook("codex", &input).await;
        answer.unwrap_or_else(|failed| panic!("{input}: {failed}"))
    }

    /// Reports an event, and returns the text for the model, or an empty string.
    pub async fn hook_text(&self, name: &str) -> String {
        let answer = self.event(name, json!({})).await;
        let output = &answer["output"];
        let context = &output["hookSpecificOutput"]["additionalContext"];
        if output.is_null() {
            return String::new();
        }
        text(if name == "Stop" { &output["reason"] } else { context })
    }

    /// Reports a prompt of the user, and returns what the model is told.
    pub async fn prompt(&self) -> String {
        let answer = self.event("UserPromptSubmit", json!({"automatic": false})).await;
        answer["output"]["hookSpecificOutput"]["additionalContext"]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    }

    /// Calls a tool as this conversation.
    ///
    /// # Errors
    /// If the call is refused, or its answer is lost.
    pub async fn try_call(&self, tool: &str, args: Value) -> Result<Value, CallError> {
        self.node.http().call_as(&Caller::Codex(self.session.clone()), tool, args, None).await
    }

    /// Makes a call that must succeed.
    pub async fn call(&self, tool: &str, args: Value) -> Value {
        let answer = self.try_call(tool, args.clone()).await;
        answer.unwrap_or_else(|failed| panic!("{tool} {args} of {}: {failed}", self.session))
    }

    /// Sends a direct message, with more arguments.
    pub async fn send(&self, to: &str, text: &str, more: Value) -> Value {
        let mut args = json!({"to": to, "text": text});
        args.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        self.call("send", args).await
    }

    /// Waits once for a notification, as the waiting process with the id `waiter`.
    pub async fn wait(&self, kind: &str, waiter: &str, more: Value) -> Value {
        let mut body = json!({
            "client": "codex", "sessionId": self.session, "kind": kind, "waiter": waiter,
        });
        body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let http = self.node.http();
        let request = http.client().post(format!("{}/api/wait", http.url())).json(&body);
        http.send(request.bearer_auth(http.token())).await.unwrap_or_else(|e| panic!("{body}: {e}"))
    }

    /// Waits until the conversation is listed with this status.
    pub async fn wait_for_status(&self, status: &str) {
        wait::until(&format!("{} {status}", self.session), TIMEOUT, async || {
            let list = self.node.http().get("/api/peers?includeOffline=true").await.unwrap();
            let id = format!("codex:{}", self.session);
            let all = list["peers"].as_array().unwrap();
            let row = all.iter().find(|peer| peer["id"] == *id).cloned().unwrap_or_default();
            if row["status"] == status { Ok(()) } else { Err(row) }
        })
        .await;
    }
}

/// Asserts that a wait does not finish within [`QUIET_PERIOD`].
pub async fn assert_no_news(wait: impl Future<Output = Value>) {
    let early = tokio::time::timeout(QUIET_PERIOD, wait).await;
    assert!(early.is_err(), "{early:?}");
}
