//! The live status of sessions, which their files do not record.

use std::collections::BTreeSet;
use std::sync::Arc;

use nexus_agents::runs::Runs;
use nexus_contract::ApiError;
use nexus_contract::agents::{Run, RunStatus, Session, SessionStatus};
use nexus_node_core::Context;

use super::ids::session_key;
use super::owners::SessionOwners;
use super::store::SessionStore;
use super::terminals::Terminals;

/// The time in seconds for which an agent may still write after its run has ended.
const TRAILING_WRITE_SECONDS: f64 = 2.0;

/// Combines session files with the state of runs, terminals and moves.
#[derive(Debug)]
pub(crate) struct LiveStatus {
    context: Context,
    runs: Runs,
    store: Arc<SessionStore>,
    owners: Arc<SessionOwners>,
    terminals: Arc<Terminals>,
}

impl LiveStatus {
    pub(crate) fn new(
        context: &Context,
        runs: &Runs,
        store: &Arc<SessionStore>,
        owners: &Arc<SessionOwners>,
        terminals: &Arc<Terminals>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            runs: runs.clone(),
            store: Arc::clone(store),
            owners: Arc::clone(owners),
            terminals: Arc::clone(terminals),
        })
    }

    /// Adds live state that session files lack: current activity and moves.
    pub(crate) async fn apply_to(&self, mut sessions: Vec<&mut Session>) -> Result<(), ApiError> {
        let open = self.terminals.open_sessions().await?;
        let turns = self.store.read(|all, _| all.turns()).await?;
        let runs = self.runs.list(usize::MAX);
        for session in &mut sessions {
            session.status = match (turns.get(&session.id), session.status) {
                (Some(true), _) => SessionStatus::Running,
                (Some(false), SessionStatus::Running) => SessionStatus::Active,
                (_, written) => written,
            };
            apply_activity(session, &runs, &open);
            let key = session_key(session.agent, &session.id);
            let conversation = self.context.presence.conversation_of_session(&key);
            session.conversation = (conversation != key).then_some(conversation);
        }
        self.owners.fill_moved_to(self.context.cluster.node(), sessions.into_iter());
        Ok(())
    }
}

/// Returns whether a run was sent to a session, or continued in it.
pub(crate) fn belongs_to(run: &Run, session: &str) -> bool {
    run.session_id == session || run.asked_session_id == session
}

/// Updates a session's status from its runs and from the terminals that have it open.
fn apply_activity(session: &mut Session, runs: &[Run], open: &BTreeSet<String>) {
    let is_in_session = |run: &&Run| run.agent == session.agent && belongs_to(run, &session.id);
    let own = || runs.iter().filter(is_in_session);
    if let Some(run) = own().find(|run| run.status == RunStatus::Running) {
        session.status = SessionStatus::Running;
        session.run = Some(run.id.clone());
        return;
    }
    session.open = open.contains(&session.id) && own().all(|run| run.ended_at.is_some());
    // An agent may not record the end of a stopped turn.
    let ended = own().find_map(|run| run.ended_at);
    // The end time is unknown for a run that died with its node.
    let has_died = !session.open
        && own().next().is_some_and(|run| {
            run.ended_at == Some(run.started_at)
                && run.text.starts_with(session.last_user.trim_end_matches('…'))
        });
    if session.status == SessionStatus::Running
        && ended
            .is_some_and(|ended| has_died || ended + TRAILING_WRITE_SECONDS >= session.updated_at)
    {
        session.status = SessionStatus::Active;
    }
}
