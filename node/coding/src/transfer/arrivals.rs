//! Sessions that come from other machines: which are on their way, and where they were put.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_agents::handover::{self, Placed};
use nexus_agents::sessions::{Abroad, Answer, NewFolder};
use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;
use nexus_domain::NodeId;
use nexus_domain::command::Status;
use nexus_node_core::caller;
use nexus_node_core::presence::{Activity, HookEvent};
use serde::{Deserialize, Serialize};

use super::archives::failed;
use super::copies::{self, key};
use crate::Agents;
use crate::json_file::Persisted;
use crate::queries::local::own_part;

/// How many sessions are noted: years of moves. Beyond that, the one that came first is forgotten.
const ARRIVALS_MAX: usize = 2_000;
/// How many stays of one session on other machines are noted: the last ones.
const STAYS_MAX: usize = 1_000;

/// What a machine notes of them.
#[derive(Debug)]
pub(crate) struct Arrivals(Persisted<Noted>);

/// Sessions, as `claude:ID`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Noted {
    /// The folders of those that have come, by their ids alone.
    placed: BTreeMap<String, NewFolder>,
    /// Those on their way, with the machines that have them.
    awaited: BTreeMap<String, NodeId>,
    /// When they have worked elsewhere: that is counted there.
    abroad: Abroad,
    /// All of them, the latest one last.
    order: VecDeque<String>,
}

impl Noted {
    /// Makes a session the latest one, and room for it.
    fn touch(&mut self, key: &str) {
        self.order.retain(|other| other != key);
        self.order.push_back(key.to_owned());
        for old in self.order.drain(..self.order.len().saturating_sub(ARRIVALS_MAX)) {
            self.awaited.remove(&old);
            self.abroad.remove(own_part(Some(&old)));
            self.placed.remove(own_part(Some(&old)));
        }
    }
}

impl Arrivals {
    /// Reads what was noted in a folder before the last stop.
    pub(crate) fn open(folder: &Path) -> Self {
        let file = folder.join("arrivals.json");
        // Version 0.3 has noted them with the copies.
        let former = folder.join("copies").join(copies::FILE);
        let is_former = !file.exists() && former.exists();
        let stored = Persisted::open(file);
        if is_former {
            stored.change(|noted: &mut Noted| {
                noted.clone_from(&Persisted::<Noted>::open(former).read());
            });
        }
        Self(stored)
    }

    /// Returns the machine from which a session has not come yet.
    pub(super) fn awaited(&self, agent: AgentKind, id: &str) -> Option<NodeId> {
        self.0.read().awaited.get(&key(agent, id)).copied()
    }

    /// Notes that a session is on its way here.
    pub(super) fn note_awaited(
        &self,
        agent: AgentKind,
        id: &str,
        from: NodeId,
    ) -> Result<(), ApiError> {
        self.0.try_change(|noted| {
            noted.touch(&key(agent, id));
            noted.awaited.insert(key(agent, id), from);
            Ok(())
        })
    }

    /// Returns when sessions have worked on other machines.
    pub(crate) fn abroad(&self) -> Abroad {
        self.0.read().abroad.clone()
    }

    /// Returns the folders of the sessions that have come.
    pub(crate) fn placed(&self) -> BTreeMap<String, NewFolder> {
        self.0.read().placed.clone()
    }
}

impl Agents {
    /// Puts a parcel where its session's program finds it, and has its conversation live here.
    pub(super) async fn put_in_place(
        &self,
        (agent, id): (AgentKind, &str),
        parcel: PathBuf,
        folder: Option<String>,
        conversation: &str,
    ) -> Result<Placed, ApiError> {
        self.catch_up().await?;
        let before = self.answers_in(agent, id).await?;
        let mut parents = Vec::new();
        for parent in handover::Manifest::read(&parcel).map_err(failed)?.parents() {
            parents.push((self.answers_in(agent, &parent).await?, parent));
        }
        let aside = self.data.join("coding/set-aside");
        let aside = aside.join(self.clock.wall_millis().to_string());
        let sessions = Arc::clone(&self.sessions);
        // The node's own folder means nothing to whoever names one from elsewhere.
        let in_home = |folder: String| sessions.homes().user.join(folder.trim_start_matches("~/"));
        let folder = folder.filter(|folder| !folder.is_empty()).map(in_home);
        let target = handover::target_folder(&parcel, sessions.homes(), folder.as_deref());
        if let Some(target) = target.map_err(failed)? {
            Box::pin(self.check_no_agent_works_in(&target, id)).await?;
        }
        let place = move || {
            handover::place(&parcel, sessions.homes(), folder.as_deref(), &aside).map_err(failed)
        };
        let place = async { self.jobs.blocking("put session in place", place).await };
        let placed = Box::pin(self.runs.while_let_go(agent, id, place)).await;
        let placed = placed.map_err(failed).flatten()?;
        let (key, folder) = (key(placed.agent, &placed.session), placed.folder.clone());
        self.presence.assign(&key, conversation);
        self.presence.record_event(HookEvent {
            id: conversation.to_owned(),
            client: caller::log_client(placed.agent),
            cwd: caller::displayable_cwd(Some(folder.display().to_string())),
            title: String::new(),
            activity: Activity::Status(Status::Idle),
            starts_run: true,
        });
        // The answers in the files of a fork's parents were given on another machine, too.
        for (before, parent) in parents {
            let stay = stay(&before, &self.answers_in(agent, &parent).await?);
            self.arrivals.0.change(|noted| {
                noted.touch(&copies::key(agent, &parent));
                noted.abroad.entry(parent).or_default().extend(stay);
            });
        }
        let stay = stay(&before, &self.answers_in(agent, id).await?);
        let id = id.to_owned();
        let folder = self.look(move |all, _| all.set_folder(agent, &id, &folder)).await?;
        self.arrivals.0.change(|noted| {
            noted.touch(&key);
            noted.awaited.remove(&key);
            let stays = noted.abroad.entry(placed.session.clone()).or_default();
            stays.extend(stay);
            stays.drain(..stays.len().saturating_sub(STAYS_MAX));
            noted.placed.extend(folder.map(|folder| (placed.session.clone(), folder)));
        });
        self.sessions.restore_folders(self.arrivals.placed());
        self.mark(agent, &placed.session);
        Ok(placed)
    }

    /// Refuses a move into a work tree while a session other than `moving` has a turn there.
    async fn check_no_agent_works_in(&self, root: &Path, moving: &str) -> Result<(), ApiError> {
        let runs = self.runs.list(usize::MAX).into_iter().filter(|run| run.ended_at.is_none());
        let mut working: Vec<_> =
            runs.map(|run| (run.agent, run.session_id, run.workspace)).collect();
        let published = self.look(|all, _| all.open_by_agent()).await?.into_iter();
        let mut open: BTreeSet<_> = published.map(|(agent, open)| (agent, open.id)).collect();
        open.extend(self.terminals.tracked().into_iter().map(|(id, (agent, _))| (agent, id)));
        for agent in AgentKind::ALL {
            open.extend(self.runs.shared(agent).await.into_iter().map(|id| (agent, id)));
        }
        for (agent, id) in open {
            if let Ok(origin) = self.origin_of(agent, &id).await
                && self.is_working(agent, &id).await?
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
            self.name(),
        );
        Err(ApiError::busy(text))
    }
}

/// Returns from when to when the answers were given that a session has brought along.
fn stay(before: &[Answer], now: &[Answer]) -> Option<(u64, u64)> {
    let known: BTreeSet<_> = before.iter().map(|answer| answer.key).collect();
    let times = now.iter().filter(|answer| !known.contains(&answer.key)).map(|answer| answer.at);
    times.clone().min().zip(times.max())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_noted_with_the_copies_is_kept_until_it_is_the_oldest_of_too_many() {
        let folder = tempfile::tempdir().unwrap();
        let former = folder.path().join("copies/copies.json");
        std::fs::create_dir(folder.path().join("copies")).unwrap();
        let noted = r#"{"sent": {}, "awaited": {"codex:a": 7},
            "placed": {"a": {"stated": "/x", "folder": "/y"}}}"#;
        std::fs::write(&former, noted).unwrap();
        Arrivals::open(folder.path());
        std::fs::write(&former, "{}").unwrap();
        let arrivals = Arrivals::open(folder.path());
        let from = arrivals.awaited(AgentKind::Codex, "a").unwrap();
        arrivals.note_awaited(AgentKind::Codex, "a", from).unwrap();
        arrivals.0.change(|noted| (1..ARRIVALS_MAX).for_each(|id| noted.touch(&id.to_string())));
        assert_eq!(arrivals.placed().len(), 1);
        arrivals.note_awaited(AgentKind::Codex, "b", from).unwrap();
        assert!(arrivals.placed().is_empty() && arrivals.awaited(AgentKind::Codex, "a").is_none());
    }
}
