//! Lists and answers pending approvals on all machines that a person may steer.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use nexus_contract::approvals::{AnswerRequest, ApprovalView};
use nexus_contract::browsers::PERSON;
use nexus_contract::rights::GrantQuestion;
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::Command;
use nexus_domain::agents::{self, Approval};
use nexus_domain::command::agents::{AgentCommand, Level, Verdict};
use nexus_domain::events::{self, EventRow};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::machines::Machines;
use nexus_node_core::{Call, Context, errors};
use nexus_node_format::time;
use nexus_raft::MemberState;
use serde_json::Value;

use crate::agents::Agents;
use crate::approvals::pending::verdict;
use crate::protocol::Question;

/// The timeout for fetching an approval's details from its machine.
const CONTENTS_LIMIT: Duration = Duration::from_secs(2);
/// Maximum age and number of resolved approvals to show.
const SETTLED_MILLIS: u64 = 3_600_000;
const SETTLED_MAX: usize = 5;
/// The events that resolve an approval.
const ENDS: [&str; 3] = ["approval.answer", "approval.close", "approval.expire"];

/// Lists and answers the approvals of all machines.
#[derive(Debug, Clone)]
pub struct Approver {
    context: Context,
    agents: Arc<Agents>,
}

impl Approver {
    /// Creates the approver for this node.
    pub fn new(context: Context, agents: Arc<Agents>) -> Self {
        Self { context, agents }
    }

    /// Returns the open requests for access to this machine's agents.
    pub fn access_requests(&self) -> Vec<GrantQuestion> {
        self.agents.control.questions()
    }

    /// Returns the recently resolved approvals, newest first.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn settled_approvals(&self) -> Result<Vec<EventRow>, ApiError> {
        let mut ends = Vec::new();
        for action in ENDS {
            let read = self
                .context
                .cluster
                .read_local(|view| events::list(view, Some(action), SETTLED_MAX));
            ends.extend(read.map_err(errors::read_failed)?);
        }
        let since = self.context.clock.wall_millis().saturating_sub(SETTLED_MILLIS);
        ends.retain(|event| event.at >= since);
        ends.sort_by_key(|event| std::cmp::Reverse(event.tick));
        ends.truncate(SETTLED_MAX);
        Ok(ends)
    }

    /// Returns the pending approvals that a caller may answer, oldest first.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn approvals(&self, by: &str) -> Result<Vec<ApprovalView>, ApiError> {
        let own = self.context.cluster.node();
        let person = Some(by).filter(|by| by.starts_with(PERSON));
        let read = self.context.cluster.read_local(|view| {
            let machines = Machines::load(view)?;
            let mut found = Vec::new();
            for approval in agents::waiting(view)? {
                if agents::level(view, approval.node, own, person)? == Some(Level::Steer) {
                    found.push(shown(&approval, machines.name(approval.node)));
                }
            }
            Ok(found)
        });
        let mut found = read.map_err(errors::read_failed)?;
        if !found.is_empty() {
            let mut away = self.context.cluster.local_status().members;
            away.retain(|member| matches!(member.state, MemberState::Asleep | MemberState::Down));
            found.retain(|approval| away.iter().all(|member| member.name != approval.device));
        }
        found.sort_by(|one, other| (&one.asked_at, &one.id).cmp(&(&other.asked_at, &other.id)));
        Ok(found)
    }

    /// Adds each approval's folder and tool input, if its machine answers in time.
    pub async fn with_contents(&self, by: &str, approvals: Vec<ApprovalView>) -> Vec<ApprovalView> {
        let asked = approvals.into_iter().map(|mut approval| async move {
            let question = Question::Approval { id: approval.id.clone() };
            let contents = self.agents.ask::<(String, Value)>(by, Some(&approval.device), question);
            if let Ok(Ok((workspace, input))) = tokio::time::timeout(CONTENTS_LIMIT, contents).await
            {
                (approval.workspace, approval.input) = (workspace, input);
            }
            approval
        });
        join_all(asked).await
    }

    /// Answers an approval. The first answer from any machine wins.
    ///
    /// # Errors
    /// If no single pending approval matches the id, or another answer came first.
    pub async fn answer(
        &self,
        by: &str,
        request: AnswerRequest,
        request_id: Option<&str>,
    ) -> Result<ApprovalView, ApiError> {
        let mut waiting = self.approvals(by)?;
        waiting.retain(|approval| approval.id.starts_with(&request.id) && !request.id.is_empty());
        let [approval] = waiting.as_slice() else {
            let text = if waiting.is_empty() {
                "nothing with this id waits for your answer: somebody was first, it has expired, \
                 its machine is away, or you may not steer the agents there"
            } else {
                "the id is that of several: give more of it"
            };
            return Err(ApiError::new(ErrorCode::Conflict, text));
        };
        let verdict = verdict(&approval.tool, request.allow);
        let is_chosen = |answer: &Value| answer.as_str().is_none_or(|text| !text.trim().is_empty());
        if verdict == Verdict::Answered && !request.answers.values().any(is_chosen) {
            let text = "the agent asks a question; choose an option, or say it in words";
            return Err(ApiError::invalid(text).with_field("answers"));
        }
        if request.allow {
            let shown = self.with_contents(by, vec![approval.clone()]).await;
            if shown.iter().any(|shown| shown.input.is_null()) {
                let text = "cannot approve a request whose details are too large or unavailable; \
                            try again, answer in the agent's own terminal, or deny it";
                return Err(ApiError::new(ErrorCode::Conflict, text));
            }
        }
        // Only its machine knows whether the agent still waits.
        let question = Question::Choose { id: approval.id.clone(), answers: request.answers };
        self.agents.ask::<Value>(by, Some(&approval.device), question).await?;
        let members = self.context.cluster.local_status().members;
        let machine = members.iter().find(|member| member.name == approval.device);
        let node = machine.map_or(self.context.cluster.node(), |member| member.id);
        let id = approval.id.clone();
        let command = Command::Agents(AgentCommand::Answer { node, id, verdict });
        let caller = CallerState::Known(person_caller(by));
        let call = Call { request_id, id_is_optional: true, ..Call::new("answer", caller) };
        self.context.propose(&call, command).await?;
        Ok(approval.clone())
    }
}

fn shown(approval: &Approval, device: String) -> ApprovalView {
    ApprovalView {
        id: approval.id.clone(),
        device,
        agent: approval.agent.clone(),
        session_id: approval.session.clone(),
        tool: approval.tool.clone(),
        asked_at: time::text(approval.asked_at),
        workspace: String::new(),
        input: Value::Null,
    }
}
