//! Which conversation a client's session speaks for: its own, unless its user sent an earlier one
//! to the background, which goes on in a new session.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

/// How many sessions may speak for another conversation than their own. Beyond that, some get their
/// own again.
const MOVED_MAX: usize = 4_096;

/// The sessions that speak for another conversation than their own. All ids are those of
/// conversations.
#[derive(Debug, Default)]
pub(super) struct Sessions(BTreeMap<String, String>);

impl Sessions {
    /// Returns them as they were saved.
    pub(super) fn restore(saved: BTreeMap<String, String>) -> Self {
        Self(saved)
    }

    /// Returns them to be saved.
    pub(super) fn to_saved(&self) -> BTreeMap<String, String> {
        self.0.clone()
    }

    /// Returns the conversation that a session speaks for.
    pub(super) fn conversation<'a>(&'a self, session: &'a str) -> &'a str {
        self.0.get(session).map_or(session, String::as_str)
    }

    /// Returns the session that speaks for a conversation.
    pub(super) fn session<'a>(&'a self, conversation: &'a str) -> &'a str {
        let found = self.0.iter().find(|(_, spoken_for)| *spoken_for == conversation);
        found.map_or(conversation, |(session, _)| session)
    }

    /// Has a new session go on with the conversation of an earlier one. That one gets the new one's
    /// instead, since its user may resume it, and no two may share a conversation.
    pub(super) fn go_on(&mut self, session: &str, earlier: &str) {
        if self.0.len() >= MOVED_MAX {
            self.give_back_first();
        }
        let conversation = self.conversation(earlier).to_owned();
        let left = self.conversation(session).to_owned();
        self.0.insert(session.to_owned(), conversation);
        self.0.insert(earlier.to_owned(), left);
    }

    /// Gives a session its own conversation again, and so those with which it had changed places.
    fn give_back_first(&mut self) {
        let mut next = self.0.pop_first().map(|(_, conversation)| conversation);
        while let Some(session) = next {
            next = self.0.remove(&session);
        }
    }
}

/// Which conversations sessions have spoken for before they were left, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Past(VecDeque<Left>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Left {
    session: String,
    conversation: String,
    /// When, in milliseconds since 1970.
    at: u64,
}

/// The conversations that one session has spoken for.
#[derive(Debug)]
pub struct Spoken {
    before: Vec<Left>,
    now: String,
}

impl Past {
    /// Notes that a session is about to give its conversation away.
    pub(super) fn leave(&mut self, sessions: &Sessions, session: &str, at: u64) {
        if self.0.len() >= MOVED_MAX {
            self.0.pop_front();
        }
        let conversation = sessions.conversation(session).to_owned();
        self.0.push_back(Left { session: session.to_owned(), conversation, at });
    }

    /// Returns what a session has spoken for, up to now.
    pub(super) fn of(&self, sessions: &Sessions, session: &str) -> Spoken {
        let before = self.0.iter().filter(|left| left.session == session).cloned().collect();
        Spoken { before, now: sessions.conversation(session).to_owned() }
    }
}

impl Spoken {
    /// Returns the conversation to which what the session said at a time belongs.
    pub fn at(&self, millis: u64) -> &str {
        let then = self.before.iter().find(|left| millis <= left.at);
        then.map_or(&self.now, |left| &left.conversation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_conversation_goes_along_and_is_never_shared() {
        let mut sessions = Sessions::default();
        assert_eq!(sessions.conversation("a"), "a");
        sessions.go_on("b", "a");
        assert_eq!((sessions.conversation("b"), sessions.conversation("a")), ("a", "b"));
        sessions.go_on("c", "b");
        let all = ["a", "b", "c"].map(|session| sessions.conversation(session).to_owned());
        assert_eq!(all, ["b", "c", "a"]);
        assert_eq!((sessions.session("a"), sessions.session("d")), ("c", "d"));
        let restored = Sessions::restore(sessions.to_saved());
        assert_eq!(restored.conversation("c"), "a");
    }

    #[test]
    fn what_a_session_said_before_it_was_left_stays_with_the_conversation() {
        let (mut sessions, mut past) = (Sessions::default(), Past::default());
        for (session, earlier, at) in [("b", "a", 10), ("c", "b", 20)] {
            past.leave(&sessions, earlier, at);
            sessions.go_on(session, earlier);
        }
        for (session, at, of) in [("a", 5, "a"), ("b", 15, "a"), ("c", 25, "a"), ("a", 25, "b")] {
            assert_eq!(past.of(&sessions, session).at(at), of, "{session} at {at}");
        }
    }

    #[test]
    fn beyond_the_bound_no_two_share_a_conversation_either() {
        let mut sessions = Sessions::default();
        for number in 0..MOVED_MAX {
            sessions.go_on(&format!("new-{number}"), &format!("old-{number}"));
            assert!(sessions.0.len() <= MOVED_MAX);
        }
        let spoken_for: std::collections::BTreeSet<_> = sessions.0.values().collect();
        assert_eq!(spoken_for, sessions.0.keys().collect());
    }
}
