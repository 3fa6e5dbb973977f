//! Interrupts the current turn of a session.

use std::sync::Arc;

use nexus_agents::runs::Runs;
use nexus_agents::sessions::Sessions;
use nexus_agents::terminals;
use nexus_contract::agents::{AgentKind, Purpose, Run};
use nexus_contract::coding::Stopped;
use nexus_contract::rights::Access;
use nexus_contract::{ApiError, Reason};
use nexus_domain::{TaskId, cluster, tasks};
use nexus_raft::Cluster;

use crate::access::control::AccessControl;
use crate::approvals::pending::Approvals;
use crate::components::Components;
use crate::protocol::{AgentRequest, Requester};
use crate::purposes;
use crate::sessions::store::SessionStore;
use crate::sessions::terminals::Terminals;

/// Interrupts turns, whether a run or a terminal has started them.
#[derive(Debug)]
pub(crate) struct Interrupts {
    cluster: Cluster,
    runs: Runs,
    sessions: Arc<Sessions>,
    control: Arc<AccessControl>,
    store: Arc<SessionStore>,
    terminals: Arc<Terminals>,
    approvals: Arc<Approvals>,
}

impl Interrupts {
    pub(crate) fn new(components: &Components) -> Arc<Self> {
        Arc::new(Self {
            cluster: components.context.cluster.clone(),
            runs: components.runs.clone(),
            sessions: Arc::clone(&components.sessions),
            control: Arc::clone(&components.control),
            store: Arc::clone(&components.store),
            terminals: Arc::clone(&components.terminals),
            approvals: Arc::clone(&components.approvals),
        })
    }

    /// Stops a task's agent for the task's author, who needs no permission for that. Returns `None`
    /// for any other request, and if the requester's permissions decide.
    pub(crate) fn stop_for_author(
        &self,
        requester: Requester<'_>,
        request: &AgentRequest,
    ) -> Option<Stopped> {
        let run = if let AgentRequest::Stop { run } = request {
            self.runs.get(run)?
        } else if let AgentRequest::Interrupt { agent, id, close: false } = request {
            let is_it =
                |run: &Run| run.agent == *agent && run.session_id == *id && task_of(run).is_some();
            self.runs.list(usize::MAX).into_iter().find(is_it)?
        } else {
            return None;
        };
        let permissions = self.control.permissions(requester).ok()?;
        let may_stop = permissions.covers(Access::Stop, run.agent, &run.workspace);
        let is_exempt = !may_stop && self.is_author(requester, task_of(&run)?);
        is_exempt.then(|| Stopped { stopped: self.runs.stop(&run.id) })
    }

    /// Returns whether a requester is the person who created a task. Any machine can claim a
    /// person's name, so a temporary machine must also have given the task instructions.
    fn is_author(&self, requester: Requester<'_>, id: TaskId) -> bool {
        let read = self.cluster.read_local(|view| {
            Ok((tasks::task(view, id)?, cluster::member(view, requester.node)?))
        });
        let Ok((Some(task), Some(member))) = read else { return false };
        let ledger = task.workflow.as_ref().and_then(|work| work.consent.as_ref());
        let has_written = ledger.is_some_and(|it| it.authors().any(|node| node == member.id));
        requester.is_person()
            && task.created_by == requester.by
            && (member.temporary.is_none() || has_written)
    }

    /// Interrupts a session's turn for a person who may stop it, and closes the session on request.
    pub(crate) async fn stop_turn(
        &self,
        requester: Requester<'_>,
        agent: AgentKind,
        id: String,
        close: bool,
    ) -> Result<Stopped, ApiError> {
        self.store.origin_of(agent, &id).await?;
        self.control.check_session(&self.store, requester, Access::Stop, agent, &id).await?;
        if !requester.is_person() {
            let text = "only a person can stop a turn that someone else started";
            return Err(ApiError::because(Reason::NotAllowed, text));
        }
        let id = self.store.successor(agent, &id).unwrap_or(id);
        let Stopped { stopped } = self.interrupt(requester, (agent, &id), None).await?;
        let is_closed = close && self.terminals.close(agent, &id).await;
        Ok(Stopped { stopped: stopped || is_closed })
    }

    /// Interrupts a session's current turn, if it has one. The caller checks the permission.
    pub(crate) async fn interrupt(
        &self,
        requester: Requester<'_>,
        (agent, id): (AgentKind, &str),
        reason: Option<&str>,
    ) -> Result<Stopped, ApiError> {
        let stopped = self.terminals.has_active_turn(agent, id).await?;
        if stopped && !self.runs.interrupt(agent, id, reason).await {
            self.terminals.state.record_interrupt(id, requester.by);
            self.approvals.dialogs.wake();
            terminals::end_commands(&self.sessions, agent, id).await;
        }
        Ok(Stopped { stopped })
    }
}

/// Returns the task whose assignment a run works on.
fn task_of(run: &Run) -> Option<TaskId> {
    if let Purpose::Task { task, .. } = purposes::of(run) { Some(TaskId(task)) } else { None }
}
