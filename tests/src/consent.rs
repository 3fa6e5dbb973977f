//! The consent of a node's owner, through the command line.

use serde_json::Value;

use crate::process::{Node, TIMEOUT, text};
use crate::wait;

impl Node {
    /// Consents to everything that permanent machines choose.
    pub async fn trust_all(&self) {
        drop(self.nexus(&["access", "trust", "--all"]).await.success());
    }

    /// Returns the open requests for consent.
    pub async fn consent_requests(&self) -> Vec<Value> {
        let list = self.nexus(&["access", "consent", "--json"]).await.success().json();
        list["requests"].as_array().cloned().unwrap_or_default()
    }

    /// Waits for a request of one kind, and returns its id and the change that it shows.
    pub async fn wait_for_consent_request(&self, kind: &str) -> (String, String) {
        wait::until(&format!("a {kind} request on {}", self.name()), TIMEOUT, async || {
            let all = self.consent_requests().await;
            let found = all.iter().find(|request| request["kind"] == kind);
            found.map(|it| (text(&it["id"]), text(&it["change"]))).ok_or_else(|| format!("{all:?}"))
        })
        .await
    }
}
