//! Calls for tests of documents.

use serde_json::{Value, json};

use super::{Endpoint, call};
use crate::call::Caller;
use crate::process::text;

/// The size of the longest text in bytes.
pub const TEXT_BYTES_MAX: usize = 1024 * 1024;

/// Returns the arguments that write a document.
pub fn document(id: &str, content: &str) -> Value {
    json!({"docId": id, "title": format!("About {id}"), "content": content})
}

/// Returns a document's text.
pub async fn content(node: &Endpoint, id: &str) -> String {
    let found = call(node, &Caller::Anonymous, "get_global_doc", json!({"docId": id})).await;
    text(&found["content"])
}

/// Returns a text of this size in which no two chunks are equal, and characters of one to four
/// bytes cross chunk boundaries.
pub fn long_text(bytes: usize) -> String {
    let mut made = String::new();
    let mut number = 0_u32;
    while made.len() + 32 < bytes {
        made.push_str(&format!("{number} ü 討 👍\n"));
        number += 1;
    }
    while made.len() < bytes {
        made.push('x');
    }
    assert_eq!(made.len(), bytes);
    made
}

/// Counts the events of an action.
pub async fn writes(node: &Endpoint, action: &str) -> usize {
    let args = json!({"action": action, "limit": 500});
    let events = call(node, &Caller::Anonymous, "list_events", args).await;
    events["events"].as_array().unwrap().len()
}
