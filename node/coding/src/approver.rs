//! Lists and answers pending approvals on all machines that a person may steer.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use nexus_contract::approvals::{AnswerRequest, ApprovalView};
use nexus_contract::rights::AccessRequestView;
use nexus_contract::{ApiError, CallerId as _, ErrorCode, limits};
use nexus_domain::agents::{self, Approval};
use nexus_domain::command::agents::{AgentCommand, Level, Verdict};
use nexus_domain::conversations::{caller_row, shown_address};
use nexus_domain::events::{self, EventRow};
use nexus_domain::{Command, Fault, Read};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::machines::Machines;
use nexus_node_core::{Call, Context, errors};
use nexus_node_format::{time, to_u64};
use nexus_raft::MemberState;
use nexus_rt::boxed;
use serde_json::Value;

use crate::access::control::AccessControl;
use crate::approvals::pending::verdict;
use crate::components::Components;
use crate::protocol::AgentRequest;
use crate::router::Router;

/// The timeout for fetching an approval's details from its machine.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum age and number of resolved approvals to show.
const RESOLVED_AGE_MILLIS_MAX: u64 = 3_600_000;
const RESOLVED_MAX: usize = 5;
/// The events that resolve an approval.
const RESOLVING_EVENTS: [&str; 3] = ["approval.answer", "approval.close", "approval.expire"];

/// Lists and answers the approvals of all machines.
#[derive(Debug)]
pub struct Approver {
    context: Context,
    control: Arc<AccessControl>,
    router: Arc<Router>,
}

impl Approver {
    pub(crate) fn new(components: &Components, router: &Arc<Router>) -> Self {
        Self {
            context: components.context.clone(),
            control: Arc::clone(&components.control),
            router: Arc::clone(router),
        }
    }

    /// Returns the open requests for access to this machine's agents.
    pub fn access_requests(&self) -> Vec<AccessRequestView> {
        self.control.pending_requests()
    }

    /// Returns a channel that signals changes of those requests, which are not in the log.
    pub fn access_request_changes(&self) -> tokio::sync::watch::Receiver<()> {
        self.control.requests.changes()
    }

    /// Denies an access request, and suppresses repeats of it for a limited time.
    pub fn deny_access_request(&self, request: &AccessRequestView) {
        self.control.deny_request(request);
    }

    /// Returns the recently resolved approvals, newest first.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn resolved_approvals(&self) -> Result<Vec<EventRow>, ApiError> {
        let mut resolved = Vec::new();
        for action in RESOLVING_EVENTS {
            let read = self
                .context
                .cluster
                .read_local(|view| events::list_for_display(view, Some(action), RESOLVED_MAX));
            resolved.extend(read.map_err(errors::read_failed)?);
        }
        let since = self.context.clock.wall_millis().saturating_sub(RESOLVED_AGE_MILLIS_MAX);
        resolved.retain(|event| event.at >= since);
        resolved.sort_by_key(|event| std::cmp::Reverse(event.tick));
        resolved.truncate(RESOLVED_MAX);
        Ok(resolved)
    }

    /// Returns the pending approvals that a caller may answer, oldest first.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn pending_approvals(&self, by: &str) -> Result<Vec<ApprovalView>, ApiError> {
        let own = self.context.cluster.node();
        let person = Some(by).filter(|by| by.caller_kind().is_person());
        let read = self.context.cluster.read_local(|view| {
            let machines = Machines::load(view)?;
            let mut found = Vec::new();
            for approval in agents::waiting(view)? {
                if agents::level(view, approval.node, own, person)? == Some(Level::Steer) {
                    found.push(approval_view(view, &approval, machines.name(approval.node))?);
                }
            }
            Ok(found)
        });
        let mut found = read.map_err(errors::read_failed)?;
        if !found.is_empty() {
            let mut offline = self.context.cluster.local_status().members;
            offline
                .retain(|member| matches!(member.state, MemberState::Asleep | MemberState::Down));
            found.retain(|approval| offline.iter().all(|member| member.name != approval.device));
        }
        found.sort_by(|one, other| (&one.asked_at, &one.id).cmp(&(&other.asked_at, &other.id)));
        Ok(found)
    }

    /// Adds each approval's folder and tool input, if its machine answers in time.
    #[boxed]
    pub async fn with_details(&self, by: &str, approvals: Vec<ApprovalView>) -> Vec<ApprovalView> {
        let requests = approvals.into_iter().map(|mut approval| async move {
            let request = AgentRequest::Approval { id: approval.id.clone() };
            let details = self.router.ask::<(String, Value)>(by, Some(&approval.device), request);
            if let Ok(Ok((workspace, input))) = tokio::time::timeout(DETAILS_TIMEOUT, details).await
            {
                approval.workspace = workspace;
                approval.input = input;
            }
            approval
        });
        join_all(requests).await
    }

    /// Answers an approval. The first answer from any machine wins.
    ///
    /// # Errors
    /// If no single pending approval matches the id, or another answer came first.
    #[boxed]
    pub async fn answer(
        &self,
        by: &str,
        request: AnswerRequest,
        request_id: Option<&str>,
    ) -> Result<ApprovalView, ApiError> {
        let mut waiting = self.pending_approvals(by)?;
        waiting.retain(|approval| approval.id.starts_with(&request.id) && !request.id.is_empty());
        let [approval] = waiting.as_slice() else {
            let text = if waiting.is_empty() {
                "no pending request has this id: it was already answered or has expired, its \
                 machine is offline, or you lack the `steer` permission there"
            } else {
                "the id matches several requests: use more of it"
            };
            return Err(ApiError::new(ErrorCode::Conflict, text));
        };
        let verdict = verdict(&approval.tool, request.allow);
        let reason = request.reason.as_deref().map(str::trim).filter(|reason| !reason.is_empty());
        check_options(verdict, request.for_session, reason)?;
        let is_chosen = |answer: &Value| answer.as_str().is_none_or(|text| !text.trim().is_empty());
        if verdict == Verdict::Answered && !request.answers.values().any(is_chosen) {
            let text = "the agent asked a question: choose an option, or type an answer";
            return Err(ApiError::invalid(text).with_field("answers"));
        }
        let mut is_unseen = false;
        if request.allow {
            let shown = self.with_details(by, vec![approval.clone()]).await;
            is_unseen = shown.iter().any(|shown| shown.input.is_null());
        }
        // Only its machine knows whether the agent still waits.
        let request = AgentRequest::StoreAnswers {
            id: approval.id.clone(),
            reason: reason.map(str::to_owned),
            for_session: request.for_session,
            answers: request.answers,
        };
        self.router.ask::<Value>(by, Some(&approval.device), request).await?;
        // This check comes second, because a request that was just answered has no details either.
        if is_unseen {
            let text = "cannot approve a request whose details are too large or unavailable: \
                        try again, answer in the agent's own terminal, or deny it";
            return Err(ApiError::new(ErrorCode::Conflict, text));
        }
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

/// Checks that the options of an answer fit its verdict.
fn check_options(
    verdict: Verdict,
    for_session: bool,
    reason: Option<&str>,
) -> Result<(), ApiError> {
    if for_session && verdict != Verdict::Allow {
        let text = "only the use of a tool can be allowed for a session";
        return Err(ApiError::invalid(text).with_field("for_session"));
    }
    let Some(reason) = reason else { return Ok(()) };
    if verdict != Verdict::Deny {
        return Err(ApiError::invalid("only a denial has a reason").with_field("reason"));
    }
    let max = limits::REMARK_CHARS_MAX;
    if to_u64(reason.chars().count()) > u64::from(max) {
        return Err(
            ApiError::invalid(format!("has more than {max} characters")).with_field("reason")
        );
    }
    Ok(())
}

fn approval_view(
    state: &dyn Read,
    approval: &Approval,
    device: String,
) -> Result<ApprovalView, Fault> {
    let caller = caller_row(state, &format!("{}:{}", approval.agent, approval.session))?;
    Ok(ApprovalView {
        id: approval.id.clone(),
        device,
        agent: approval.agent.clone(),
        session_id: approval.session.clone(),
        name: caller
            .map(|row| shown_address(state, &row))
            .transpose()?
            .filter(|name| !name.is_empty()),
        tool: approval.tool.clone(),
        asked_at: time::text(approval.asked_at),
        workspace: String::new(),
        input: Value::Null,
    })
}
