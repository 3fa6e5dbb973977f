//! Maps client sessions to conversations.
//!
//! A session normally has its own conversation. When the user sends a session to the background,
//! the client starts a new session that continues the same conversation.

use std::collections::{BTreeMap, VecDeque};

use nexus_domain::conversations::caller_row;
use serde::{Deserialize, Serialize};

use super::Presence;

/// The maximum number of remapped sessions. Beyond it, some revert to their own conversation.
const MAPPINGS_MAX: usize = 4_096;

impl Presence {
    /// Returns the conversation that a client session is mapped to. `session` has the form of a
    /// conversation id.
    pub fn conversation_of_session(&self, session: &str) -> String {
        self.lock().sessions.conversation(session).to_owned()
    }

    /// Returns the conversations that a session has been mapped to over time.
    pub fn session_history(&self, session: &str) -> SessionHistory {
        let inner = self.lock();
        inner.past.of(&inner.sessions, session)
    }

    /// Returns the session that is mapped to a conversation.
    pub fn session_of(&self, conversation: &str) -> String {
        self.lock().sessions.session(conversation).to_owned()
    }

    /// Maps a session to a conversation, in place of its current session.
    pub fn assign(&self, session: &str, conversation: &str) {
        let earlier = self.session_of(conversation);
        if earlier != session {
            self.lock().continue_session(session, &earlier, self.clock.wall_millis());
            self.unsaved.notify_one();
            self.save_now.notify_one();
        }
    }

    /// Lets a new session continue the conversation of an earlier one, whose end event may arrive
    /// later.
    pub fn continue_session(&self, session: &str, earlier: &str) {
        let known = self.cluster.read_local(|view| caller_row(view, session));
        let mut inner = self.lock();
        let is_new = matches!(known, Ok(None)) && inner.sessions.conversation(session) == session;
        if is_new {
            inner.continue_session(session, earlier, self.clock.wall_millis());
            drop(inner);
            self.unsaved.notify_one();
            self.save_now.notify_one();
        }
    }
}

/// The sessions that are mapped to another conversation. All ids are conversation ids.
#[derive(Debug, Default)]
pub(super) struct Sessions(BTreeMap<String, String>);

impl Sessions {
    /// Restores the saved mappings.
    pub(super) fn restore(saved: BTreeMap<String, String>) -> Self {
        Self(saved)
    }

    /// Returns the mappings to save.
    pub(super) fn to_saved(&self) -> BTreeMap<String, String> {
        self.0.clone()
    }

    /// Returns the conversation that a session is mapped to.
    pub(super) fn conversation<'a>(&'a self, session: &'a str) -> &'a str {
        self.0.get(session).map_or(session, String::as_str)
    }

    /// Returns the session that is mapped to a conversation.
    pub(super) fn session<'a>(&'a self, conversation: &'a str) -> &'a str {
        let found = self.0.iter().find(|(_, mapped)| *mapped == conversation);
        found.map_or(conversation, |(session, _)| session)
    }

    /// Swaps the conversations of a new session and an earlier one. The earlier session may be
    /// resumed, and two sessions must never share a conversation.
    pub(super) fn continue_session(&mut self, session: &str, earlier: &str) {
        if self.0.len() >= MAPPINGS_MAX {
            self.evict_first();
        }
        let conversation = self.conversation(earlier).to_owned();
        let left = self.conversation(session).to_owned();
        self.0.insert(session.to_owned(), conversation);
        self.0.insert(earlier.to_owned(), left);
    }

    /// Reverts the first mapping, and all others in its cycle of swaps.
    fn evict_first(&mut self) {
        let mut next = self.0.pop_first().map(|(_, conversation)| conversation);
        while let Some(session) = next {
            next = self.0.remove(&session);
        }
    }
}

/// The earlier mappings of sessions, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PastMappings(VecDeque<PastMapping>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct PastMapping {
    session: String,
    conversation: String,
    /// The end of the mapping, in milliseconds since 1970.
    at: u64,
}

/// The conversations that one session has been mapped to.
#[derive(Debug)]
pub struct SessionHistory {
    before: Vec<PastMapping>,
    now: String,
}

impl PastMappings {
    /// Records a session's mapping before it changes.
    pub(super) fn record(&mut self, sessions: &Sessions, session: &str, at: u64) {
        if self.0.len() >= MAPPINGS_MAX {
            self.0.pop_front();
        }
        let conversation = sessions.conversation(session).to_owned();
        self.0.push_back(PastMapping { session: session.to_owned(), conversation, at });
    }

    /// Returns the history of a session's mappings.
    pub(super) fn of(&self, sessions: &Sessions, session: &str) -> SessionHistory {
        let before = self.0.iter().filter(|left| left.session == session).cloned().collect();
        SessionHistory { before, now: sessions.conversation(session).to_owned() }
    }
}

impl SessionHistory {
    /// Returns the conversation that the session was mapped to at a time.
    pub fn at(&self, millis: u64) -> &str {
        let then = self.before.iter().find(|left| millis <= left.at);
        then.map_or(&self.now, |left| &left.conversation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_swap_conversations_without_sharing() {
        let mut sessions = Sessions::default();
        assert_eq!(sessions.conversation("a"), "a");
        sessions.continue_session("b", "a");
        assert_eq!((sessions.conversation("b"), sessions.conversation("a")), ("a", "b"));
        sessions.continue_session("c", "b");
        let all = ["a", "b", "c"].map(|session| sessions.conversation(session).to_owned());
        assert_eq!(all, ["b", "c", "a"]);
        assert_eq!((sessions.session("a"), sessions.session("d")), ("c", "d"));
        let restored = Sessions::restore(sessions.to_saved());
        assert_eq!(restored.conversation("c"), "a");
    }

    #[test]
    fn history_maps_past_times_to_earlier_conversations() {
        let mut sessions = Sessions::default();
        let mut past = PastMappings::default();
        for (session, earlier, at) in [("b", "a", 10), ("c", "b", 20)] {
            past.record(&sessions, earlier, at);
            sessions.continue_session(session, earlier);
        }
        for (session, at, of) in [("a", 5, "a"), ("b", 15, "a"), ("c", 25, "a"), ("a", 25, "b")] {
            assert_eq!(past.of(&sessions, session).at(at), of, "{session} at {at}");
        }
    }

    #[test]
    fn eviction_never_shares_a_conversation() {
        let mut sessions = Sessions::default();
        for number in 0..MAPPINGS_MAX {
            sessions.continue_session(&format!("new-{number}"), &format!("old-{number}"));
            assert!(sessions.0.len() <= MAPPINGS_MAX);
        }
        let mapped: std::collections::BTreeSet<_> = sessions.0.values().collect();
        assert_eq!(mapped, sessions.0.keys().collect());
    }
}
