//! Human confirmation before an agent starts or stops a run (`confirmOrders`).
//!
//! The calling agent may be following a prompt injection. The confirmation is an ordinary approval,
//! and approving it executes the call. A tool call cannot wait as long as a person may take, so the
//! outcome is stored and returned when the call is repeated.
//!
//! It is off by default, because programs that send without a person present would stop working.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_agents::runs::{ApprovalHandler as _, ApprovalPrompt, Decision};
use nexus_contract::coding_tool::{Action, CodingAgents, CodingAgentsInput, CodingAgentsOutput};
use nexus_contract::tool::Tool as _;
use nexus_contract::{ApiError, Reason};
use nexus_rt::Jobs;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::actions::Actions;
use crate::approvals::pending::Approvals;
use crate::approvals::prompts::PromptForwarder;
use crate::components::Components;
use crate::peers::Peers;
use crate::sessions::ids::parse_session_key;

/// The timeout for a person's answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(600);
/// The time for which an outcome is kept, counted from the request.
const OUTCOME_TTL: Duration = Duration::from_secs(1_200);
/// The time for which a tool call waits for the outcome.
const CALL_TIMEOUT: Duration = Duration::from_secs(8);
/// Maximum number of pending and answered confirmations. Further calls are refused.
const CONFIRMATIONS_MAX: usize = 32;

const PENDING_NOTE: &str = "Not done yet: this call waits up to ten minutes for a person to \
                            approve it in the Inbox. Repeat the same call to get the result.";

type Outcome = Result<CodingAgentsOutput, ApiError>;

/// A call that waits for a person, or whose outcome is kept for a repeat of the call.
#[derive(Debug)]
struct Confirmation {
    requested_at: Instant,
    outcome: watch::Receiver<Option<Outcome>>,
    /// The request id of the call that received the outcome. Any other call is a new request.
    delivered_to: Option<Option<String>>,
}

/// Asks people to confirm tool calls, and keeps the outcomes.
#[derive(Debug)]
pub(crate) struct Confirmations {
    jobs: Jobs,
    peers: Arc<Peers>,
    approvals: Arc<Approvals>,
    actions: Arc<Actions>,
    /// The confirmations, keyed by the text shown to the person.
    by_description: Mutex<BTreeMap<String, Confirmation>>,
}

impl Confirmations {
    pub(crate) fn new(components: &Components, actions: &Arc<Actions>) -> Self {
        Self {
            jobs: components.context.jobs.clone(),
            peers: Arc::clone(&components.peers),
            approvals: Arc::clone(&components.approvals),
            actions: Arc::clone(actions),
            by_description: Mutex::default(),
        }
    }

    /// Executes a tool call, after a person's confirmation unless it only reads.
    pub(crate) async fn execute(
        &self,
        by: &str,
        request_id: Option<&str>,
        input: CodingAgentsInput,
    ) -> Outcome {
        let Some(description) = describe_call(by, &input, &self.peers.own_name()) else {
            return self.actions.execute(by, request_id, input).await;
        };
        let action = input.action;
        let is_same = |confirmation: &Confirmation| {
            confirmation.delivered_to.as_ref().is_none_or(|delivered_to| {
                request_id.is_some() && delivered_to.as_deref() == request_id
            })
        };
        let mut outcome = {
            let mut all = nexus_rt::lock(&self.by_description);
            all.retain(|known, it| {
                it.requested_at.elapsed() < OUTCOME_TTL && (*known != description || is_same(it))
            });
            if all.len() >= CONFIRMATIONS_MAX && !all.contains_key(&description) {
                let text = "too many calls have asked for approval recently: try again later";
                return Err(ApiError::busy(text));
            }
            let ask = || self.request_confirmation(by, request_id, input, &description);
            all.entry(description.clone()).or_insert_with(ask).outcome.clone()
        };
        let waited = timeout(CALL_TIMEOUT, outcome.wait_for(Option::is_some)).await;
        let Some(outcome) = waited.ok().and_then(|waited| waited.ok()?.clone()) else {
            return Ok(CodingAgentsOutput {
                action,
                note: Some(PENDING_NOTE.into()),
                ..Default::default()
            });
        };
        if let Some(confirmation) = nexus_rt::lock(&self.by_description).get_mut(&description) {
            confirmation.delivered_to = Some(request_id.map(str::to_owned));
        }
        outcome
    }

    fn request_confirmation(
        &self,
        by: &str,
        request_id: Option<&str>,
        input: CodingAgentsInput,
        description: &str,
    ) -> Confirmation {
        // Show the approval under the calling session, if the caller is a session.
        let (agent, session_id) = parse_session_key(by).unwrap_or_else(|| {
            (input.agent.unwrap_or_else(nexus_vendors::default_agent), by.to_owned())
        });
        let tool = CodingAgents::NAME.to_owned();
        let shown_input = json!({"command": description});
        let asked =
            ApprovalPrompt { agent, session_id, folder: PathBuf::new(), tool, input: shown_input };
        let answer = PromptForwarder(Arc::downgrade(&self.approvals)).answer(asked);
        let actions = Arc::clone(&self.actions);
        let by = by.to_owned();
        let request_id = request_id.map(str::to_owned);
        let work = async move {
            let why = match timeout(ANSWER_TIMEOUT, answer).await {
                Ok(Decision::Allow(_)) => {
                    return actions.execute(&by, request_id.as_deref(), input).await;
                }
                Ok(Decision::Deny(why) | Decision::DenyWithReason(why)) => why,
                Err(_elapsed) => {
                    "nobody approved this call in time, so nothing was done".to_owned()
                }
            };
            Err(ApiError::because(Reason::NotAllowed, why))
        };
        let (sender, outcome) = watch::channel(None);
        let token = self.jobs.token();
        self.jobs.spawn("coding confirmation", async move {
            sender.send_replace(Box::pin(token.run_until_cancelled(work)).await);
        });
        Confirmation { requested_at: Instant::now(), outcome, delivered_to: None }
    }
}

/// Describes a call for confirmation; `None` for reads. Different calls get different texts.
fn describe_call(by: &str, input: &CodingAgentsInput, here: &str) -> Option<String> {
    let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
    let machine = given(&input.device);
    match input.action {
        Action::Send => {
            let session = given(&input.session_id).map(|id| format!("session {id:?}"));
            let folder = given(&input.workspace).map(|folder| format!(" in {folder:?}"));
            let profile = input.profile.as_ref().map(|name| format!("the profile {name:?}"));
            Some(format!(
                "{by} wants to send a prompt to {} on {}, in {}{}: {:?}",
                profile.or_else(|| Some(input.agent?.to_string()))?,
                machine.as_deref().unwrap_or(here).escape_debug(),
                session.as_deref().unwrap_or("a new session"),
                folder.unwrap_or_default(),
                input.text.as_deref()?
            ))
        }
        Action::Stop => {
            let place = machine.map(|name| format!(" on {}", name.escape_debug()));
            let run = input.run_id.as_deref()?;
            Some(format!("{by} wants to stop {run:?}{}", place.unwrap_or_default()))
        }
        Action::Agents | Action::Sessions | Action::Session | Action::Runs | Action::Search => None,
    }
}
