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
use super::copies::own_parcel;
use crate::access::audit;
use crate::agents::Agents;
use crate::protocol::{
    Packed, Question, Requester, Sender, Step, failed, json, remember, shortened,
};
use crate::sessions::ids::key;

/// The timeout for a turn to end before a move. The model may still be generating.
const REST_LIMIT: Duration = Duration::from_secs(180);
/// The interval for checking whether the turn has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The timeout for catching up with the log.
const LOG_LIMIT: Duration = Duration::from_secs(10);

/// A session that was stopped for a move.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Left {
    pub(crate) work: Work,
    pub(crate) offer: Offer,
}

/// The work that a move has interrupted.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Work {
    /// The permission mode of the interrupted turn, if there was one.
    pub(crate) turn: Option<Freedom>,
    /// The run of that turn, if nexus started it.
    #[serde(default)]
    pub(crate) turn_run: Option<Run>,
    /// The queued runs, oldest first.
    pub(crate) waiting: Vec<Run>,
}

impl Agents {
    /// Executes one transfer step. The future is boxed because steps can send requests recursively.
    pub fn step<'a>(
        self: &'a Arc<Self>,
        requester: Requester<'a>,
        step: Step,
    ) -> BoxFuture<'a, Result<Value, ApiError>> {
        Box::pin(async move {
            match step {
                Step::Await { agent, id, from } => {
                    json(&self.await_session(agent, &id, from).await?)
                }
                Step::Stay { agent, id } => {
                    json(&self.catch_up().await.map(|()| self.owners.mark(agent, &id))?)
                }
                Step::Awaited { agent, id } => json(&self.arrivals.awaited(agent, &id)),
                Step::Leave { agent, id, keeps_senders } => {
                    json(&self.leave(requester, agent, &id, keeps_senders).await?)
                }
                Step::Resume { sender, order } => {
                    self.answer_as(&sender, Question::send(None, order)).await
                }
                Step::Pack { agent, id, known } => {
                    json(&self.pack(requester, agent, id, known).await?)
                }
                Step::Copy { agent, id, on } => {
                    json(&self.copy_to(requester, (agent, &id), on).await?)
                }
                Step::Supports { format } if format > handover::FORMAT => {
                    Err(failed(handover::HandoverError::Newer(format)))
                }
                Step::Supports { .. } => Ok(Value::Null),
                Step::Copies => json(&self.copies()),
                Step::Know(offer) => json(&self.known_here(offer).await?),
                Step::Take { from, packed, folder } => {
                    json(&self.take(&from, &packed, folder).await?)
                }
                Step::TakeCopy { agent, id, folder } => {
                    json(&self.take_copy((agent, &id), folder).await?)
                }
                Step::Keep { from, packed, session } => {
                    json(&self.keep(&from, &packed, *session).await?)
                }
                Step::Drop { agent, id } => {
                    self.forget_copy(agent, &id);
                    Ok(Value::Null)
                }
            }
        })
    }

    /// Keeps the local files of a session closed until the session arrives. Also closes any agent
    /// that has had the session open since it moved away, because that would block the arrival.
    async fn await_session(
        &self,
        agent: AgentKind,
        id: &str,
        from: NodeId,
    ) -> Result<(), ApiError> {
        self.catch_up().await?;
        if self.owners.closed(agent, id).is_some() {
            self.terminals.close(agent, id).await;
        }
        if self.owners.holder(agent, id) != Some(self.cluster.node()) {
            self.arrivals.note_awaited(agent, id, from)?;
        }
        Ok(())
    }

    /// Waits until this machine has caught up with the log, and so knows each session's owner.
    pub(crate) async fn catch_up(&self) -> Result<(), ApiError> {
        if self.cluster.ready(LOG_LIMIT).await {
            return Ok(());
        }
        let text = format!("{} reaches no majority", self.peers.name());
        Err(ApiError::busy(text).with_hint(Listing::Machines))
    }

    /// Fetches a session archive and installs it.
    async fn take(
        &self,
        from: &str,
        packed: &Packed,
        folder: Option<String>,
    ) -> Result<Placed, ApiError> {
        let member = self.peers.member(Some(from))?.ok_or_else(own_parcel)?;
        let file = self.archive_store.arriving(packed);
        fetch(&self.cluster, member.id, packed, &file).await?;
        let session = (packed.manifest.agent, packed.manifest.session.as_str());
        let placed = self.put_in_place(session, file.clone(), folder, &packed.conversation).await;
        std::fs::remove_file(file).ok();
        placed.inspect(|placed| self.forget_copy(placed.agent, &placed.session))
    }

    /// Interrupts a session's turn, cancels its queued runs, and waits until it is idle.
    async fn leave(
        &self,
        requester: Requester<'_>,
        agent: AgentKind,
        id: &str,
        keeps_senders: bool,
    ) -> Result<Left, ApiError> {
        self.catch_up().await?;
        self.owners.mark(agent, id);
        self.terminals.recall(agent, id).await?;
        let mut waiting = {
            // Wait for any request that has passed its check to create its run.
            let _no_order = self.submissions.lock().await;
            self.runs.list(usize::MAX)
        };
        waiting.retain(|run| run.agent == agent && run.session_id == id);
        let at_work = waiting.iter().find(|run| run.status == RunStatus::Running);
        let freedom = at_work.map_or(Freedom::Edit, |run| run.freedom);
        let turn_run = at_work.cloned().map(shortened);
        // An older node would send a guest's prompts in its own name.
        let is_carried =
            |run: &Run| keeps_senders || run.from_node.is_none_or(|it| it == requester.node);
        waiting.retain(|run| {
            run.status == RunStatus::Queued && self.runs.stop(&run.id) && is_carried(run)
        });
        waiting.reverse();
        let turn = self.interrupt(requester, (agent, id)).await?.stopped.then_some(freedom);
        if turn.is_some() {
            // Otherwise commands would finish here while the agent repeats them on the target.
            self.runs.end_commands(agent, id).await;
        }
        self.rest(agent, id).await?;
        let turn = turn.filter(|_| turn_run.as_ref().is_none_or(is_carried));
        Ok(Left { work: Work { turn, turn_run, waiting }, offer: self.offer(agent, id).await? })
    }

    /// Waits until a session is idle and its file has stopped changing.
    async fn rest(&self, agent: AgentKind, id: &str) -> Result<(), ApiError> {
        let until = Instant::now() + REST_LIMIT;
        let mut written = None;
        while Instant::now() < until {
            if self.terminals.is_working(agent, id).await? {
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

    async fn offer(&self, agent: AgentKind, id: &str) -> Result<Offer, ApiError> {
        let folder = self.store.origin_of(agent, id).await?.folder;
        let sessions = Arc::clone(&self.sessions);
        let offer = move || {
            let homes = sessions.homes();
            handover::offer(homes, folder.as_deref().unwrap_or(&homes.user)).map_err(failed)
        };
        self.jobs.blocking("look at folder", offer).await.map_err(failed).flatten()
    }

    /// Returns which commits of a session's folder another machine has.
    pub(crate) async fn known_there(
        self: &Arc<Self>,
        by: &str,
        on: &str,
        agent: AgentKind,
        id: &str,
    ) -> Result<Vec<String>, ApiError> {
        let offer = self.offer(agent, id).await?;
        self.ask(by, Some(on), Question::Move(Step::Know(offer))).await
    }

    async fn known_here(&self, offer: Offer) -> Result<Vec<String>, ApiError> {
        let sessions = Arc::clone(&self.sessions);
        let look =
            move || handover::known_commits(&offer.destination(sessions.homes()), &offer.commits);
        self.jobs.blocking("look at folder", look).await.map_err(failed)
    }

    pub(crate) async fn pack(
        &self,
        owner: Requester<'_>,
        agent: AgentKind,
        id: String,
        known: Vec<String>,
    ) -> Result<Packed, ApiError> {
        let conversation = self.presence.speaks_for(&key(agent, &id));
        let packed = self
            .archive_store
            .pack(Arc::clone(&self.sessions), (agent, id), conversation, known)
            .await?;
        let owner = Sender { node: owner.node, by: owner.by.to_owned() };
        remember(&mut nexus_rt::lock(&self.archives), (packed.ticket.clone(), owner));
        Ok(packed)
    }

    /// Answers a question with the permissions of its original sender, and audits it as theirs.
    async fn answer_as(
        self: &Arc<Self>,
        sender: &Sender,
        question: Question,
    ) -> Result<Value, ApiError> {
        let entry = audit::of_question(&question);
        let answer = Box::pin(self.answer(sender.requester(), question)).await;
        if let Some(mut entry) = entry {
            entry.by.clone_from(&sender.by);
            self.audit.note(
                audit::answered(entry, &answer),
                self.control.name(sender.node),
                self.peers.name(),
            );
        }
        answer
    }
}
