//! A permission dialog without an agent: the requests that a hook of Claude Code makes.

use nexus_contract::approvals::{PATH_APPROVALS, PATH_ASK};
use nexus_rt::Jobs;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::process::{Node, TIMEOUT};
use crate::wait;

/// A dialog that asks to run a command. It stays open until it is answered or dropped.
#[derive(Debug)]
pub struct Dialog {
    id: String,
    response: watch::Receiver<Value>,
    jobs: Jobs,
}

impl Dialog {
    /// Opens a dialog in a session on a machine.
    pub fn open(node: &Node, id: &str, session: &str, command: &str) -> Self {
        let call = json!({
            "id": id, "agent": "claude", "sessionId": session, "cwd": "/shop", "tool": "Bash",
            "input": {"command": command},
        });
        let http = node.http().clone();
        let jobs = Jobs::new();
        let token = jobs.token();
        let (sender, response) = watch::channel(Value::Null);
        let poll = async move {
            loop {
                match http.post(PATH_ASK, &call).await {
                    Ok(response) if response["ended"] == true => return response,
                    Ok(_) => {}
                    Err(error) => return json!({"error": error.to_string()}),
                }
            }
        };
        jobs.spawn("dialog", async move {
            if let Some(response) = token.run_until_cancelled(poll).await {
                sender.send_replace(response);
            }
        });
        Self { id: id.to_owned(), response, jobs }
    }

    /// Waits until a machine lists the dialog.
    ///
    /// # Panics
    /// On timeout, or if the dialog ends first.
    pub async fn wait_until_listed(&self, node: &Node) {
        wait::until(&format!("approval {} on {}", self.id, node.name()), TIMEOUT, async || {
            let response = self.response.borrow().clone();
            assert!(response.is_null(), "approval {} has ended: {response}", self.id);
            let list = node.http().get(PATH_APPROVALS).await.unwrap_or_default();
            let mut approvals = list["approvals"].as_array().into_iter().flatten();
            if approvals.any(|it| it["id"] == self.id) { Ok(()) } else { Err(list.to_string()) }
        })
        .await;
    }

    /// Waits for the decision that the agent gets: `behavior`, and for a denial `message`.
    ///
    /// # Panics
    /// On timeout, or if the dialog ends without one.
    pub async fn decision(&self) -> Value {
        let what = format!("the answer to {}", self.id);
        let response = wait::until(&what, TIMEOUT, async || {
            let response = self.response.borrow().clone();
            if response.is_null() { Err("none") } else { Ok(response) }
        });
        let response = response.await;
        let decision = response["output"]["hookSpecificOutput"]["decision"].clone();
        assert!(decision.is_object(), "approval {} ended with {response}", self.id);
        decision
    }
}

impl Drop for Dialog {
    fn drop(&mut self) {
        self.jobs.token().cancel();
    }
}
