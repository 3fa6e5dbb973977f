//! Calls for tests of direct messages.

use serde_json::{Value, json};

use super::{Endpoint, call};
use crate::call::{Caller, Http};
use crate::process::text;

/// Registers a conversation on a node under a name.
pub async fn register(node: &Endpoint, by: &Caller, name: &str) {
    let set = call(node, by, "set_profile", json!({"name": name})).await;
    assert_eq!((&set["profile"]["id"], &set["profile"]["name"]), (&json!(by.id()), &json!(name)));
}

/// Returns the receipts for a query.
pub async fn receipts(http: &Http, query: &str) -> Value {
    let answer = http.get(&format!("/api/receipts?{query}")).await;
    answer.unwrap_or_else(|failed| panic!("receipts {query}: {failed}"))
}

/// Returns the state of a message, as its sender sees it on a node.
pub async fn state(node: &Endpoint, sender: &Caller, message: &str) -> String {
    let query = format!("of={}&message={message}", sender.id());
    text(&receipts(node.http(), &query).await["receipts"][0]["state"])
}
