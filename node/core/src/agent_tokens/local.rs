//! The state of agent tokens that only this node has: its run tokens and its listeners.
//!
//! The sessions of run tokens are also saved. A message of such a session may reach the log after a
//! restart, and must then still not count as that of an agent which a person has started.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::sync::Mutex;

use nexus_contract::ApiError;
use nexus_domain::tokens::Scope;
use nexus_domain::{Fault, Read};
use nexus_rt::JsonFile;
use tokio::sync::watch;

use super::Channel;

/// The maximum number of run tokens: more than can run and wait on a machine.
const RUN_TOKENS_MAX: usize = 1_024;
/// The maximum number of sessions of a run token. A run normally has one.
const SESSIONS_MAX: usize = 8;
/// The number of sessions that are remembered after their run tokens have ended.
const SAVED_SESSIONS_MAX: usize = 4_096;
/// The file of those sessions, in the data folder.
const SESSIONS_FILE: &str = "local/run-token-sessions.json";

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
    /// The folder in which the run works.
    pub folder: String,
    /// The id of the room or meeting in which the run answers.
    pub room: Option<String>,
}

/// This node's run tokens and listeners.
#[derive(Debug)]
pub struct LocalTokens {
    /// The run tokens, by the hash of their secret.
    runs: Mutex<BTreeMap<String, RunGrant>>,
    /// The sessions that run tokens have had, oldest first. Lock it after `runs`.
    saved_sessions: Mutex<VecDeque<String>>,
    file: JsonFile<VecDeque<String>>,
    /// Signals that a run token was added or removed.
    changes: watch::Sender<()>,
    socket: watch::Sender<ListenerState>,
    lan: watch::Sender<ListenerState>,
}

impl LocalTokens {
    /// Loads the sessions that were saved in the data folder.
    pub(crate) fn open(data: &Path) -> Self {
        let file: JsonFile<VecDeque<String>> = JsonFile::new(data.join(SESSIONS_FILE));
        Self {
            runs: Mutex::default(),
            saved_sessions: Mutex::new(file.load().unwrap_or_default()),
            file,
            changes: watch::Sender::default(),
            socket: watch::Sender::default(),
            lan: watch::Sender::default(),
        }
    }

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
            || nexus_rt::lock(&self.saved_sessions).iter().any(|saved| saved == session)
    }

    /// Returns the scope of a conversation that acts with a token of either kind.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn scope_of(&self, state: &dyn Read, id: &str) -> Result<Option<Scope>, Fault> {
        let run = nexus_rt::lock(&self.runs).values().find(|it| it.sessions.contains(id)).cloned();
        match run {
            Some(grant) => {
                Scope::of_run(state, grant.sessions, &grant.folder, grant.room.as_deref()).map(Some)
            }
            None => Scope::of_caller(state, id),
        }
    }

    pub(super) fn run(&self, hash: &str) -> Option<RunGrant> {
        nexus_rt::lock(&self.runs).get(hash).cloned()
    }

    pub(super) fn add(&self, hash: String, grant: RunGrant) -> Result<(), ApiError> {
        for session in &grant.sessions {
            self.save_session(session);
        }
        let mut runs = nexus_rt::lock(&self.runs);
        runs.retain(|_, other| other.expires_at > grant.created_at);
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
        let mut runs = nexus_rt::lock(&self.runs);
        let before = runs.len();
        runs.retain(|_, grant| grant.name != name);
        let was_there = runs.len() < before;
        drop(runs);
        self.changes.send_replace(());
        was_there
    }

    /// Gives a session to a run token. Returns `false` if another one has it, or this one has too
    /// many.
    pub(super) fn claim(&self, hash: &str, session: &str) -> bool {
        let mut runs = nexus_rt::lock(&self.runs);
        if runs.iter().any(|(other, grant)| other != hash && grant.sessions.contains(session)) {
            return false;
        }
        let Some(grant) = runs.get_mut(hash) else { return false };
        if grant.sessions.len() < SESSIONS_MAX && grant.sessions.insert(session.to_owned()) {
            // The lock keeps other calls from acting as the session before it is saved.
            self.save_session(session);
        }
        grant.sessions.contains(session)
    }

    /// Adds a session to the file. It is not synced, because a hook must not wait for the disk.
    fn save_session(&self, session: &str) {
        let mut sessions = nexus_rt::lock(&self.saved_sessions);
        sessions.retain(|saved| saved != session);
        sessions.push_back(session.to_owned());
        let excess = sessions.len().saturating_sub(SAVED_SESSIONS_MAX);
        sessions.drain(..excess);
        if let Err(error) = self.file.save_unsynced(&sessions) {
            tracing::warn!(path = %self.file.path().display(), %error, "file cannot be written");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grant(name: &str, created_at: u64) -> RunGrant {
        RunGrant {
            name: name.to_owned(),
            created_at,
            expires_at: created_at + 10,
            sessions: BTreeSet::new(),
            folder: String::new(),
            room: None,
        }
    }

    #[test]
    fn session_belongs_to_one_run_token_and_their_number_is_bounded() {
        let data = tempfile::tempdir().unwrap();
        let tokens = LocalTokens::open(data.path());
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
    fn sessions_of_run_tokens_are_known_after_a_crash() {
        let data = tempfile::tempdir().unwrap();
        let tokens = LocalTokens::open(data.path());
        let sessions = BTreeSet::from(["resumed".to_owned()]);
        tokens.add("a".to_owned(), RunGrant { sessions, ..grant("a", 0) }).unwrap();
        assert!(tokens.claim("a", "claimed"));
        let restarted = LocalTokens::open(data.path());
        assert!(restarted.runs().is_empty() && !restarted.is_run_session("other"));
        assert!(restarted.is_run_session("resumed") && restarted.is_run_session("claimed"));
    }

    #[test]
    fn expired_run_tokens_make_room() {
        let data = tempfile::tempdir().unwrap();
        let tokens = LocalTokens::open(data.path());
        for number in 0..RUN_TOKENS_MAX {
            tokens.add(number.to_string(), grant("old", 0)).unwrap();
        }
        assert!(tokens.add("new".to_owned(), grant("new", 9)).is_err());
        tokens.add("new".to_owned(), grant("new", 10)).unwrap();
        assert_eq!(tokens.runs().len(), 1);
    }
}
