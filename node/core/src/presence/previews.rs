//! Messages that were returned without a quorum, when the reader's cursor could not move.
//!
//! The log still counts them as unread. This node remembers them, so that it can mark them `again`
//! when it returns them a second time.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The maximum number of remembered pairs of reader and source. Beyond that, the oldest is dropped.
const PREVIEWS_MAX: usize = 1_024;

/// The position of a message in an inbox or a room.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The message's number.
    pub id: u64,
    /// The time it was sent (RFC 3339, UTC). A room that reuses a name counts from 1 again.
    pub at: String,
}

impl Position {
    /// Returns whether a message is at or before this position.
    pub fn covers(&self, message: &Self) -> bool {
        message.id <= self.id && message.at <= self.at
    }
}

/// The newest previewed message, by reader and source.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Previews(BTreeMap<String, Position>);

impl Previews {
    pub(super) fn get(&self, key: &str) -> Option<Position> {
        self.0.get(key).cloned()
    }

    /// Records that messages up to a position were returned.
    pub(super) fn record(&mut self, key: &str, newest: Position) {
        if self.0.get(key).is_some_and(|known| known.covers(&newest)) {
            return;
        }
        self.0.insert(key.to_owned(), newest);
        if self.0.len() > PREVIEWS_MAX {
            let oldest = self.0.iter().min_by_key(|(_, position)| &position.at);
            if let Some(oldest) = oldest.map(|(key, _)| key.clone()) {
                self.0.remove(&oldest);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(id: u64, at: usize) -> Position {
        Position { id, at: format!("{at:05}") }
    }

    #[test]
    fn a_shorter_preview_keeps_the_mark_and_a_new_room_replaces_it() {
        let mut previews = Previews::default();
        previews.record("a", position(5, 10));
        previews.record("a", position(3, 8));
        assert_eq!(previews.get("a"), Some(position(5, 10)));
        assert!(!position(5, 10).covers(&position(1, 20)));
        previews.record("a", position(1, 20));
        assert_eq!(previews.get("a"), Some(position(1, 20)));
    }

    #[test]
    fn the_oldest_preview_is_dropped_at_the_limit() {
        let mut previews = Previews::default();
        for at in 0..=PREVIEWS_MAX {
            previews.record(&at.to_string(), position(1, at));
        }
        assert_eq!((previews.0.len(), previews.get("0")), (PREVIEWS_MAX, None));
    }
}
