//! The answer to `POST /api/node/stop`.

use serde::{Deserialize, Serialize};

/// A node's confirmation that it stops.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopAnswer {
    ok: bool,
    /// The complete sentence.
    message: String,
    /// The number of messages in the node's outbox. `nexus down` also stops an older
    /// node, which may not send it.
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
        outbox_warning(self.waiting?)
    }
}

fn outbox_warning(waiting: usize) -> Option<String> {
    match waiting {
        0 => None,
        1 => Some("a message waits here until this node is started again".to_owned()),
        count => Some(format!("{count} messages wait here until this node is started again")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_waiting_messages_cause_a_warning() {
        assert!(StopAnswer::new(2).warning().unwrap().starts_with("2 messages wait"));
        assert_eq!(StopAnswer::new(0).warning(), None);
        let older = json!({"ok": true, "message": "the node stops"});
        assert_eq!(serde_json::from_value::<StopAnswer>(older).unwrap().warning(), None);
    }
}
