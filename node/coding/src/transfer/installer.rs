//! Installs a session archive that has arrived from another machine.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_agents::runs::Runs;
use nexus_agents::sessions::{Answer, Sessions};
use nexus_agents::transfer::{self, MoveError, Placed};
use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;
use nexus_domain::command::Status;
use nexus_node_core::presence::{Activity, HookEvent};
use nexus_node_core::{Context, caller, clients};

use crate::components::Components;
use crate::peers::Peers;
use crate::protocol::internal_error;
use crate::sessions::arrivals::{Arrivals, REMOTE_PERIODS_MAX};
use crate::sessions::ids::session_key;
use crate::sessions::owners::SessionOwners;
use crate::sessions::store::SessionStore;
use crate::sessions::terminals::Terminals;

/// Puts a session's files and its folder in place.
#[derive(Debug)]
pub(crate) struct Installer {
    context: Context,
    runs: Runs,
    sessions: Arc<Sessions>,
    peers: Arc<Peers>,
    store: Arc<SessionStore>,
    arrivals: Arc<Arrivals>,
    owners: Arc<SessionOwners>,
    terminals: Arc<Terminals>,
}

impl Installer {
    pub(crate) fn new(components: &Components) -> Self {
        Self {
            context: components.context.clone(),
            runs: components.runs.clone(),
            sessions: Arc::clone(&components.sessions),
            peers: Arc::clone(&components.peers),
            store: Arc::clone(&components.store),
            arrivals: Arc::clone(&components.arrivals),
            owners: Arc::clone(&components.owners),
            terminals: Arc::clone(&components.terminals),
        }
    }

    /// Installs an archive where its agent finds the session, and registers the agent here.
    pub(crate) async fn install(
        &self,
        (agent, id): (AgentKind, &str),
        archive: PathBuf,
        folder: Option<String>,
        conversation: &str,
    ) -> Result<Placed, ApiError> {
        self.peers.catch_up().await?;
        let parents = transfer::Manifest::read(&archive).map_err(internal_error)?.parents();
        let homes = self.sessions.homes();
        let folder = folder.filter(|folder| !folder.is_empty());
        let folder = folder.map(|folder| homes.resolve_folder(&folder));
        let target = transfer::target_folder(&archive, homes, folder.as_deref());
        if let Some(target) = target.map_err(internal_error)? {
            Box::pin(self.check_work_tree_is_idle(&target, id)).await?;
        }
        let place = move |sessions: &Sessions, aside: &Path| {
            transfer::place(&archive, sessions.homes(), folder.as_deref(), aside)
        };
        let placed = self.place_files((agent, id), parents, place).await?;
        self.context.presence.assign(&session_key(placed.agent, &placed.session), conversation);
        self.context.presence.record_event(HookEvent {
            id: conversation.to_owned(),
            client: clients::log_client(placed.agent),
            cwd: caller::displayable_cwd(Some(placed.folder.display().to_string())),
            title: String::new(),
            activity: Activity::Status(Status::Idle),
            starts_run: true,
        });
        Ok(placed)
    }

    /// Lets `place` replace a session's files, and records its new folder and the usage that came
    /// with it. `place` gets the folder for diverged files; `parents` are those of a fork.
    pub(crate) async fn place_files(
        &self,
        (agent, id): (AgentKind, &str),
        parents: BTreeSet<String>,
        place: impl FnOnce(&Sessions, &Path) -> Result<Placed, MoveError> + Send + 'static,
    ) -> Result<Placed, ApiError> {
        let before = self.store.model_responses(agent, id).await?;
        let mut parents_before = Vec::new();
        for parent in parents.clone() {
            parents_before.push((self.store.model_responses(agent, &parent).await?, parent));
        }
        // Close the parents before their files exist, so that a crash leaves no writable copy.
        let new_parents = self.without_local_files(agent, parents).await?;
        new_parents.iter().for_each(|parent| self.set_history_only(agent, parent, true));
        let aside = self.context.data.join("coding/set-aside");
        let aside = aside.join(self.context.clock.wall_millis().to_string());
        let sessions = Arc::clone(&self.sessions);
        let place = move || place(&sessions, &aside).map_err(internal_error);
        let place = async { self.context.jobs.blocking("install session", place).await };
        let placed = Box::pin(self.runs.while_released(agent, id, place)).await;
        let mut placed = placed.map_err(internal_error).flatten().inspect_err(|_| {
            new_parents.iter().for_each(|parent| self.set_history_only(agent, parent, false));
        })?;
        self.set_history_only(agent, id, false);
        placed.notes.extend(new_parents.iter().map(|parent| {
            format!("session {parent} was copied only as this fork's history, and has not moved")
        }));
        let key = session_key(placed.agent, &placed.session);
        let folder = placed.folder.clone();
        // The responses in the files of a fork's parents were generated on another machine, too.
        for (before, parent) in parents_before {
            let period = remote_period(&before, &self.store.model_responses(agent, &parent).await?);
            self.arrivals.0.update(|records| {
                records.touch(&session_key(agent, &parent));
                records.remote_periods.entry(parent).or_default().extend(period);
            });
        }
        let period = remote_period(&before, &self.store.model_responses(agent, id).await?);
        let id = id.to_owned();
        let folder = self.store.read(move |all, _| all.set_folder(agent, &id, &folder)).await?;
        self.arrivals.0.update(|records| {
            records.touch(&key);
            records.in_transit.remove(&key);
            let periods = records.remote_periods.entry(placed.session.clone()).or_default();
            periods.extend(period);
            periods.drain(..periods.len().saturating_sub(REMOTE_PERIODS_MAX));
            records.folders.extend(folder.map(|folder| (placed.session.clone(), folder)));
        });
        self.sessions.restore_folders(self.arrivals.folders());
        self.owners.update_closed_marker(agent, &placed.session);
        Ok(placed)
    }

    /// Returns those of the sessions that have no files in the user's own home.
    async fn without_local_files(
        &self,
        agent: AgentKind,
        mut ids: BTreeSet<String>,
    ) -> Result<BTreeSet<String>, ApiError> {
        if !ids.is_empty() {
            let files = self.store.read(move |all, _| all.homes().session_files(agent)).await?;
            ids.retain(|id| files.iter().all(|file| file.id != *id));
        }
        Ok(ids)
    }

    /// Hides and closes a session whose files are only the history of a fork, or undoes that.
    fn set_history_only(&self, agent: AgentKind, id: &str, is_history: bool) {
        if self.arrivals.0.read().history_only.contains(id) == is_history {
            return;
        }
        self.arrivals.0.update(|records| {
            if is_history {
                records.touch(&session_key(agent, id));
                records.history_only.insert(id.to_owned());
            } else {
                records.history_only.remove(id);
            }
            self.sessions.set_history_only(records.history_only.clone());
        });
        self.owners.update_closed_marker(agent, id);
    }

    /// Refuses a move into a work tree while a session other than `moving` has a turn there.
    async fn check_work_tree_is_idle(&self, root: &Path, moving: &str) -> Result<(), ApiError> {
        let runs = self.runs.list(usize::MAX).into_iter().filter(|run| run.ended_at.is_none());
        let mut working: Vec<_> =
            runs.map(|run| (run.agent, run.session_id, run.workspace)).collect();
        let published = self.store.read(|all, _| all.open_by_agent()).await?.into_iter();
        let mut open: BTreeSet<_> = published.map(|(agent, open)| (agent, open.id)).collect();
        open.extend(self.terminals.state.tracked().into_iter().map(|(id, (agent, _))| (agent, id)));
        for agent in AgentKind::ALL {
            open.extend(self.runs.shared(agent).await.into_iter().map(|id| (agent, id)));
        }
        for (agent, id) in open {
            if let Ok(origin) = self.store.origin_of(agent, &id).await
                && self.terminals.has_active_turn(agent, &id).await?
            {
                working.push((agent, id, origin.session.workspace));
            }
        }
        let conflicts = |(_, id, folder): &(_, String, String)| {
            id != moving && transfer::is_in_work_tree(Path::new(folder), root)
        };
        let Some((agent, id, _)) = working.into_iter().find(conflicts) else { return Ok(()) };
        let text = format!(
            "another agent ({agent} {id:.8}) is working in {} on {}: wait for it, stop it, or \
             choose another folder with --folder",
            root.display(),
            self.peers.own_name(),
        );
        Err(ApiError::busy(text))
    }
}

/// Returns the time range of the model responses that arrived with a session.
fn remote_period(before: &[Answer], now: &[Answer]) -> Option<(u64, u64)> {
    let known: BTreeSet<_> = before.iter().map(|answer| answer.key).collect();
    let times = now.iter().filter(|answer| !known.contains(&answer.key)).map(|answer| answer.at);
    times.clone().min().zip(times.max())
}
