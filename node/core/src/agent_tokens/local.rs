//! The state of agent tokens that only this node has: its run tokens and its listeners.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Mutex;

use nexus_contract::ApiError;
use tokio::sync::watch;

use super::Channel;

/// The maximum number of run tokens: more than can run and wait on a machine.
const RUN_TOKENS_MAX: usize = 1_024;
/// The maximum number of sessions of a run token. A run normally has one.
const SESSIONS_MAX: usize = 8;
/// The number of sessions that are remembered after their run tokens have ended.
const ENDED_SESSIONS_MAX: usize = 4_096;

/// The state of a listener for agent tokens.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum ListenerState {
    /// No token needs it, or it is about to open.
    #[default]
    Closed,
    /// It accepts connections.
    Open,
    /// The last attempt to open it failed, with this message.
    Failed(String),
}

/// The record of a run token.
#[derive(Debug, Clone)]
pub struct RunGrant {
    /// The token's name.
    pub name: String,
    /// The time of its creation, in milliseconds since 1970.
    pub created_at: u64,
    /// The time at which it expires.
    pub expires_at: u64,
    /// The sessions as which it may act, as conversation ids.
    pub sessions: BTreeSet<String>,
}

/// This node's run tokens and listeners.
#[derive(Debug, Default)]
pub struct LocalTokens {
    /// The run tokens, by the hash of their secret.
    runs: Mutex<BTreeMap<String, RunGrant>>,
    /// The sessions of the run tokens that have ended, oldest first. Lock it after `runs`.
    ended_sessions: Mutex<VecDeque<String>>,
    /// Signals that a run token was added or removed.
    changes: watch::Sender<()>,
    socket: watch::Sender<ListenerState>,
    lan: watch::Sender<ListenerState>,
}

impl LocalTokens {
    /// Returns the state of a listener, which its job sets.
    pub fn listener(&self, channel: Channel) -> &watch::Sender<ListenerState> {
        match channel {
            Channel::Socket => &self.socket,
            Channel::Lan => &self.lan,
        }
    }

    /// Returns a channel that signals whenever a run token is added or removed.
    pub fn runs_changed(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Returns all run tokens.
    pub fn runs(&self) -> Vec<RunGrant> {
        nexus_rt::lock(&self.runs).values().cloned().collect()
    }

    /// Returns whether a run token has a session, or had it recently.
    pub fn is_run_session(&self, session: &str) -> bool {
        let runs = nexus_rt::lock(&self.runs);
        runs.values().any(|grant| grant.sessions.contains(session))
            || nexus_rt::lock(&self.ended_sessions).iter().any(|ended| ended == session)
    }

    pub(super) fn run(&self, hash: &str) -> Option<RunGrant> {
        nexus_rt::lock(&self.runs).get(hash).cloned()
    }

    pub(super) fn add(&self, hash: String, grant: RunGrant) -> Result<(), ApiError> {
        self.remove_where(|other| other.expires_at <= grant.created_at);
        let mut runs = nexus_rt::lock(&self.runs);
        if runs.len() >= RUN_TOKENS_MAX {
            return Err(ApiError::busy("too many runs in containers are open: stop some first"));
        }
        runs.insert(hash, grant);
        drop(runs);
        self.changes.send_replace(());
        Ok(())
    }

    /// Removes the run token with a name. Returns whether there was one.
    pub(super) fn remove(&self, name: &str) -> bool {
        let was_there = self.remove_where(|grant| grant.name == name);
        self.changes.send_replace(());
        was_there
    }

    /// Removes run tokens, and remembers their sessions. Returns whether there were any.
    fn remove_where(&self, has_ended: impl Fn(&RunGrant) -> bool) -> bool {
        let mut runs = nexus_rt::lock(&self.runs);
        let mut sessions = nexus_rt::lock(&self.ended_sessions);
        let before = runs.len();
        for grant in runs.values().filter(|grant| has_ended(grant)) {
            sessions.extend(grant.sessions.iter().cloned());
        }
        let excess = sessions.len().saturating_sub(ENDED_SESSIONS_MAX);
        sessions.drain(..excess);
        runs.retain(|_, grant| !has_ended(grant));
        runs.len() < before
    }

    /// Gives a session to a run token. Returns `false` if another one has it, or this one has too
    /// many.
    pub(super) fn claim(&self, hash: &str, session: &str) -> bool {
        let mut runs = nexus_rt::lock(&self.runs);
        if runs.iter().any(|(other, grant)| other != hash && grant.sessions.contains(session)) {
            return false;
        }
        let Some(grant) = runs.get_mut(hash) else { return false };
        if grant.sessions.len() < SESSIONS_MAX {
            grant.sessions.insert(session.to_owned());
        }
        grant.sessions.contains(session)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grant(name: &str, created_at: u64) -> RunGrant {
        let (name, sessions) = (name.to_owned(), BTreeSet::new());
        RunGrant { name, created_at, expires_at: created_at + 10, sessions }
    }

    #[test]
    fn session_belongs_to_one_run_token_and_their_number_is_bounded() {
        let tokens = LocalTokens::default();
        for name in ["a", "b"] {
            tokens.add(name.to_owned(), grant(name, 0)).unwrap();
        }
        for number in 0..SESSIONS_MAX {
            assert!(tokens.claim("a", &number.to_string()));
        }
        assert!(tokens.claim("a", "0") && !tokens.claim("a", "new"));
        assert!(!tokens.claim("b", "0") && tokens.claim("b", "new"));
        assert!(tokens.remove("a") && !tokens.remove("a") && !tokens.claim("a", "1"));
        assert!(["0", "new"].iter().all(|session| tokens.is_run_session(session)));
        assert!(!tokens.is_run_session("other"));
    }

    #[test]
    fn expired_run_tokens_make_room() {
        let tokens = LocalTokens::default();
        for number in 0..RUN_TOKENS_MAX {
            tokens.add(number.to_string(), grant("old", 0)).unwrap();
        }
        assert!(tokens.add("new".to_owned(), grant("new", 9)).is_err());
        tokens.add("new".to_owned(), grant("new", 10)).unwrap();
        assert_eq!(tokens.runs().len(), 1);
    }
}
