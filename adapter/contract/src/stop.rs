//! The answer to `POST /api/node/stop`.

use serde::{Deserialize, Serialize};

/// A node's confirmation that it stops.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopAnswer {
    ok: bool,
    /// The complete sentence. Older clients take the warning from it, after the semicolon.
    message: String,
    /// The number of messages in the node's outbox. Older nodes do not send it.
    waiting: Option<usize>,
}

impl StopAnswer {
    /// Returns the answer of a node that has `waiting` messages in its outbox.
    pub fn new(waiting: usize) -> Self {
        let warning = outbox_warning(waiting).map(|text| format!("; {text}"));
        let message = format!("the node stops{}", warning.unwrap_or_default());
        Self { ok: true, message, waiting: Some(waiting) }
    }

    /// Returns a warning if messages remain in the node's outbox.
    pub fn warning(&self) -> Option<String> {
        match self.waiting {
            Some(waiting) => outbox_warning(waiting),
            None => legacy_warning(&self.message),
        }
    }
}

fn outbox_warning(waiting: usize) -> Option<String> {
    match waiting {
        0 => None,
        1 => Some("a message waits here until this node is started again".to_owned()),
        count => Some(format!("{count} messages wait here until this node is started again")),
    }
}

/// Recovers the warning from the sentence of an older node.
fn legacy_warning(message: &str) -> Option<String> {
    message.split_once("; ").map(|(_, warning)| warning.to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_warning_is_the_same_with_and_without_the_count() {
        for waiting in [0, 1, 2] {
            let current = StopAnswer::new(waiting);
            let older = json!({"ok": true, "message": current.message});
            let older: StopAnswer = serde_json::from_value(older).unwrap();
            assert_eq!(current.warning().is_some(), waiting > 0);
            assert_eq!(older.warning(), current.warning());
        }
    }
}
