//! Installs a session archive that has arrived from another machine.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_agents::handover::{self, Placed};
use nexus_agents::sessions::Answer;
use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;
use nexus_domain::command::Status;
use nexus_node_core::presence::{Activity, HookEvent};
use nexus_node_core::{caller, clients};

use crate::agents::Agents;
use crate::protocol::failed;
use crate::sessions::arrivals::STAYS_MAX;
use crate::sessions::ids::key;

impl Agents {
    /// Installs an archive where its agent finds the session, and registers the agent here.
    pub(crate) async fn put_in_place(
        &self,
        (agent, id): (AgentKind, &str),
        archive: PathBuf,
        folder: Option<String>,
        conversation: &str,
    ) -> Result<Placed, ApiError> {
        self.catch_up().await?;
        let before = self.store.answers_in(agent, id).await?;
        let mut parents = Vec::new();
        for parent in handover::Manifest::read(&archive).map_err(failed)?.parents() {
            parents.push((self.store.answers_in(agent, &parent).await?, parent));
        }
        let aside = self.data.join("coding/set-aside");
        let aside = aside.join(self.clock.wall_millis().to_string());
        let sessions = Arc::clone(&self.sessions);
        // Resolve relative paths against the home folder, not the node's working directory.
        let in_home = |folder: String| sessions.homes().user.join(folder.trim_start_matches("~/"));
        let folder = folder.filter(|folder| !folder.is_empty()).map(in_home);
        let target = handover::target_folder(&archive, sessions.homes(), folder.as_deref());
        if let Some(target) = target.map_err(failed)? {
            Box::pin(self.check_no_agent_works_in(&target, id)).await?;
        }
        let place = move || {
            handover::place(&archive, sessions.homes(), folder.as_deref(), &aside).map_err(failed)
        };
        let place = async { self.jobs.blocking("put session in place", place).await };
        let placed = Box::pin(self.runs.while_let_go(agent, id, place)).await;
        let placed = placed.map_err(failed).flatten()?;
        let (key, folder) = (key(placed.agent, &placed.session), placed.folder.clone());
        self.presence.assign(&key, conversation);
        self.presence.record_event(HookEvent {
            id: conversation.to_owned(),
            client: clients::log_client(placed.agent),
            cwd: caller::displayable_cwd(Some(folder.display().to_string())),
            title: String::new(),
            activity: Activity::Status(Status::Idle),
            starts_run: true,
        });
        // The answers in the files of a fork's parents were given on another machine, too.
        for (before, parent) in parents {
            let stay = stay(&before, &self.store.answers_in(agent, &parent).await?);
            self.arrivals.0.change(|noted| {
                noted.touch(&crate::sessions::ids::key(agent, &parent));
                noted.abroad.entry(parent).or_default().extend(stay);
            });
        }
        let stay = stay(&before, &self.store.answers_in(agent, id).await?);
        let id = id.to_owned();
        let folder = self.store.look(move |all, _| all.set_folder(agent, &id, &folder)).await?;
        self.arrivals.0.change(|noted| {
            noted.touch(&key);
            noted.awaited.remove(&key);
            let stays = noted.abroad.entry(placed.session.clone()).or_default();
            stays.extend(stay);
            stays.drain(..stays.len().saturating_sub(STAYS_MAX));
            noted.placed.extend(folder.map(|folder| (placed.session.clone(), folder)));
        });
        self.sessions.restore_folders(self.arrivals.placed());
        self.owners.mark(agent, &placed.session);
        Ok(placed)
    }

    /// Refuses a move into a work tree while a session other than `moving` has a turn there.
    async fn check_no_agent_works_in(&self, root: &Path, moving: &str) -> Result<(), ApiError> {
        let runs = self.runs.list(usize::MAX).into_iter().filter(|run| run.ended_at.is_none());
        let mut working: Vec<_> =
            runs.map(|run| (run.agent, run.session_id, run.workspace)).collect();
        let published = self.store.look(|all, _| all.open_by_agent()).await?.into_iter();
        let mut open: BTreeSet<_> = published.map(|(agent, open)| (agent, open.id)).collect();
        open.extend(self.terminals.state.tracked().into_iter().map(|(id, (agent, _))| (agent, id)));
        for agent in AgentKind::ALL {
            open.extend(self.runs.shared(agent).await.into_iter().map(|id| (agent, id)));
        }
        for (agent, id) in open {
            if let Ok(origin) = self.store.origin_of(agent, &id).await
                && self.terminals.is_working(agent, &id).await?
            {
                working.push((agent, id, origin.session.workspace));
            }
        }
        let is_in_the_way = |(_, id, folder): &(_, String, String)| {
            id != moving && handover::is_in_work_tree(Path::new(folder), root)
        };
        let Some((agent, id, _)) = working.into_iter().find(is_in_the_way) else { return Ok(()) };
        let text = format!(
            "another agent ({agent} {id:.8}) is working in {} on {}: wait for it, stop it, or name \
             another folder with --folder",
            root.display(),
            self.peers.name(),
        );
        Err(ApiError::busy(text))
    }
}

/// Returns the time range of the model responses that arrived with a session.
fn stay(before: &[Answer], now: &[Answer]) -> Option<(u64, u64)> {
    let known: BTreeSet<_> = before.iter().map(|answer| answer.key).collect();
    let times = now.iter().filter(|answer| !known.contains(&answer.key)).map(|answer| answer.at);
    times.clone().min().zip(times.max())
}
