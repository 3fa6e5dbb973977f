//! The steps of a session move on the source and target machines. `mover` sequences them.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use nexus_agents::handover::{self, Offer, Placed};
use nexus_agents::terminals;
use nexus_contract::agents::{AgentKind, Freedom, Run, RunStatus};
use nexus_contract::{ApiError, Listing};
use nexus_domain::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::Instant;

use super::archives::fetch;
use super::copies::same_machine_error;
use crate::access::audit;
use crate::agents::Agents;
use crate::protocol::{
    AgentRequest, Requester, Sender, SessionArchive, TransferStep, encode, internal_error,
    push_recent, with_short_output,
};
use crate::sessions::ids::session_key;

/// The timeout for a turn to end before a move. The model may still be generating.
const IDLE_TIMEOUT: Duration = Duration::from_secs(180);
/// The interval for checking whether the turn has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The timeout for catching up with the log.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

/// A session that was stopped for a move.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SuspendedSession {
    pub(crate) work: InterruptedWork,
    pub(crate) offer: Offer,
}

/// The work that a move has interrupted.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InterruptedWork {
    /// The permission mode of the interrupted turn, if there was one.
    #[serde(rename = "turn")]
    pub(crate) turn_mode: Option<Freedom>,
    /// The run of that turn, if nexus started it.
    #[serde(default, rename = "turnRun")]
    pub(crate) interrupted_run: Option<Run>,
    /// The queued runs, oldest first.
    #[serde(rename = "waiting")]
    pub(crate) queued: Vec<Run>,
}

impl Agents {
    /// Executes one transfer step. The future is boxed because steps can send requests recursively.
    pub fn step<'a>(
        self: &'a Arc<Self>,
        requester: Requester<'a>,
        step: TransferStep,
    ) -> BoxFuture<'a, Result<Value, ApiError>> {
        Box::pin(async move {
            match step {
                TransferStep::Expect { agent, id, from } => {
                    encode(&self.expect_session(agent, &id, from).await?)
                }
                TransferStep::Reopen { agent, id } => encode(
                    &self
                        .catch_up()
                        .await
                        .map(|()| self.owners.update_closed_marker(agent, &id))?,
                ),
                TransferStep::ExpectedFrom { agent, id } => {
                    encode(&self.arrivals.expected_from(agent, &id))
                }
                TransferStep::Suspend { agent, id, keeps_senders } => {
                    encode(&self.suspend(requester, agent, &id, keeps_senders).await?)
                }
                TransferStep::Resume { sender, prompt } => {
                    self.answer_as(&sender, AgentRequest::send(None, prompt)).await
                }
                TransferStep::Pack { agent, id, known_commits } => {
                    encode(&self.pack(requester, agent, id, known_commits).await?)
                }
                TransferStep::SetCopy { agent, id, keeper } => {
                    encode(&self.set_copy(requester, (agent, &id), keeper).await?)
                }
                TransferStep::CheckFormat { format } if format > handover::FORMAT => {
                    Err(internal_error(handover::HandoverError::Newer(format)))
                }
                TransferStep::CheckFormat { .. } => Ok(Value::Null),
                TransferStep::ListCopies => encode(&self.copies()),
                TransferStep::KnownCommits(offer) => encode(&self.known_commits(offer).await?),
                TransferStep::Install { from, archive, folder } => {
                    encode(&self.install(&from, &archive, folder).await?)
                }
                TransferStep::InstallCopy { agent, id, folder } => {
                    encode(&self.install_copy((agent, &id), folder).await?)
                }
                TransferStep::StoreCopy { from, archive, session } => {
                    encode(&self.store_copy(&from, &archive, *session).await?)
                }
                TransferStep::DeleteCopy { agent, id } => {
                    self.delete_copy(agent, &id);
                    Ok(Value::Null)
                }
            }
        })
    }

    /// Keeps the local files of a session closed until the session arrives. Also closes any agent
    /// that has had the session open since it moved away, because that would block the arrival.
    async fn expect_session(
        &self,
        agent: AgentKind,
        id: &str,
        from: NodeId,
    ) -> Result<(), ApiError> {
        self.catch_up().await?;
        if self.owners.closed_reason(agent, id).is_some() {
            self.terminals.close(agent, id).await;
        }
        if self.owners.owner(agent, id) != Some(self.cluster.node()) {
            self.arrivals.record_expected(agent, id, from)?;
        }
        Ok(())
    }

    /// Waits until this machine has caught up with the log, and so knows each session's owner.
    pub(crate) async fn catch_up(&self) -> Result<(), ApiError> {
        if self.cluster.ready(CATCH_UP_TIMEOUT).await {
            return Ok(());
        }
        let text = format!("{} reaches no majority", self.peers.own_name());
        Err(ApiError::busy(text).with_hint(Listing::Machines))
    }

    /// Fetches a session archive and installs it.
    async fn install(
        &self,
        from: &str,
        archive: &SessionArchive,
        folder: Option<String>,
    ) -> Result<Placed, ApiError> {
        let member = self.peers.find_remote(Some(from))?.ok_or_else(same_machine_error)?;
        let file = self.archive_store.incoming_path(archive);
        fetch(&self.cluster, member.id, archive, &file).await?;
        let session = (archive.manifest.agent, archive.manifest.session.as_str());
        let placed =
            self.install_archive(session, file.clone(), folder, &archive.conversation).await;
        std::fs::remove_file(file).ok();
        placed.inspect(|placed| self.delete_copy(placed.agent, &placed.session))
    }

    /// Interrupts a session's turn, cancels its queued runs, and waits until it is idle.
    async fn suspend(
        &self,
        requester: Requester<'_>,
        agent: AgentKind,
        id: &str,
        keeps_senders: bool,
    ) -> Result<SuspendedSession, ApiError> {
        self.catch_up().await?;
        self.owners.update_closed_marker(agent, id);
        self.terminals.reclaim_from_successor(agent, id).await?;
        let mut queued = {
            // Wait for any request that has passed its check to create its run.
            let _no_submission = self.submissions.lock().await;
            self.runs.list(usize::MAX)
        };
        queued.retain(|run| run.agent == agent && run.session_id == id);
        let running = queued.iter().find(|run| run.status == RunStatus::Running);
        let freedom = running.map_or(Freedom::Edit, |run| run.freedom);
        let interrupted_run = running.cloned().map(with_short_output);
        // An older node would send other senders' prompts in its own name.
        let is_carried =
            |run: &Run| keeps_senders || run.from_node.is_none_or(|it| it == requester.node);
        queued.retain(|run| {
            run.status == RunStatus::Queued && self.runs.stop(&run.id) && is_carried(run)
        });
        queued.reverse();
        let turn_mode = self.interrupt(requester, (agent, id)).await?.stopped.then_some(freedom);
        if turn_mode.is_some() {
            // Otherwise commands would finish here while the agent repeats them on the target.
            self.runs.end_commands(agent, id).await;
        }
        self.wait_until_idle(agent, id).await?;
        let turn_mode = turn_mode.filter(|_| interrupted_run.as_ref().is_none_or(is_carried));
        Ok(SuspendedSession {
            work: InterruptedWork { turn_mode, interrupted_run, queued },
            offer: self.describe_folder(agent, id).await?,
        })
    }

    /// Waits until a session is idle and its file has stopped changing.
    async fn wait_until_idle(&self, agent: AgentKind, id: &str) -> Result<(), ApiError> {
        let until = Instant::now() + IDLE_TIMEOUT;
        let mut written = None;
        while Instant::now() < until {
            if self.terminals.has_active_turn(agent, id).await? {
                // The model may have started another command meanwhile.
                terminals::end_commands(&self.sessions, agent, id).await;
                written = None;
            } else {
                let now = self.sessions.changed(agent, id);
                if written.replace(now) == Some(now) {
                    return Ok(());
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let text = "the agent does not end its turn: stop it at its keyboard, then try again";
        Err(ApiError::busy(text))
    }

    async fn describe_folder(&self, agent: AgentKind, id: &str) -> Result<Offer, ApiError> {
        let folder = self.store.origin_of(agent, id).await?.folder;
        let sessions = Arc::clone(&self.sessions);
        let offer = move || {
            let homes = sessions.homes();
            handover::offer(homes, folder.as_deref().unwrap_or(&homes.user)).map_err(internal_error)
        };
        self.jobs.blocking("inspect folder", offer).await.map_err(internal_error).flatten()
    }

    /// Returns which commits of a session's folder another machine has.
    pub(crate) async fn remote_known_commits(
        self: &Arc<Self>,
        by: &str,
        on: &str,
        agent: AgentKind,
        id: &str,
    ) -> Result<Vec<String>, ApiError> {
        let offer = self.describe_folder(agent, id).await?;
        self.ask(by, Some(on), AgentRequest::Transfer(TransferStep::KnownCommits(offer))).await
    }

    async fn known_commits(&self, offer: Offer) -> Result<Vec<String>, ApiError> {
        let sessions = Arc::clone(&self.sessions);
        let read =
            move || handover::known_commits(&offer.destination(sessions.homes()), &offer.commits);
        self.jobs.blocking("inspect folder", read).await.map_err(internal_error)
    }

    pub(crate) async fn pack(
        &self,
        owner: Requester<'_>,
        agent: AgentKind,
        id: String,
        known_commits: Vec<String>,
    ) -> Result<SessionArchive, ApiError> {
        let conversation = self.presence.speaks_for(&session_key(agent, &id));
        let archive = self
            .archive_store
            .pack(Arc::clone(&self.sessions), (agent, id), conversation, known_commits)
            .await?;
        let owner = Sender { node: owner.node, by: owner.by.to_owned() };
        push_recent(&mut nexus_rt::lock(&self.archives), (archive.ticket.clone(), owner));
        Ok(archive)
    }

    /// Answers a question with the permissions of its original sender, and audits it as theirs.
    async fn answer_as(
        self: &Arc<Self>,
        sender: &Sender,
        request: AgentRequest,
    ) -> Result<Value, ApiError> {
        let entry = audit::request_entry(&request);
        let answer = Box::pin(self.answer(sender.requester(), request)).await;
        if let Some(mut entry) = entry {
            entry.by.clone_from(&sender.by);
            self.audit.record(
                audit::with_outcome(entry, &answer),
                self.peers.name_of(sender.node),
                self.peers.own_name(),
            );
        }
        answer
    }
}
