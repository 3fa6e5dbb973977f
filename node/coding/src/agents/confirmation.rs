//! Human confirmation before an agent starts or stops a run (`confirmOrders`).
//!
//! The calling agent may be following a prompt injection. The confirmation is an ordinary approval,
//! and approving it executes the call. A tool call cannot wait as long as a person may take, so the
//! outcome is stored and returned when the call is repeated.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_agents::runs::{Answers as _, Asked, Decision};
use nexus_contract::steering::{Action, CodingAgents, CodingAgentsInput, CodingAgentsOutput};
use nexus_contract::tool::Tool as _;
use nexus_contract::{ApiError, Reason};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::Agents;
use crate::approvals::prompts::HumanAnswers;
use crate::sessions::ids::session;

/// The timeout for a person's answer.
const STANDS: Duration = Duration::from_secs(600);
/// The time for which an outcome is kept, counted from the request.
const KEPT: Duration = Duration::from_secs(1_200);
/// The time for which a tool call waits for the outcome.
const WAIT: Duration = Duration::from_secs(8);
/// Maximum number of pending and answered confirmations. Further calls are refused.
const KEPT_MAX: usize = 32;

const NOT_YET: &str = "Not done yet: a person is asked under \"Needs you\" for ten minutes, and it \
                       is done when they say yes. The same call again says what has come of it.";

type Outcome = Result<CodingAgentsOutput, ApiError>;

/// Confirmations, keyed by the text shown to the person.
#[derive(Debug, Default)]
pub(crate) struct Consents(Mutex<BTreeMap<String, Consent>>);

#[derive(Debug)]
struct Consent {
    asked: Instant,
    outcome: watch::Receiver<Option<Outcome>>,
    /// The request id of the call that received the outcome. Any other call is a new request.
    told: Option<Option<String>>,
}

impl Agents {
    /// Executes a tool call, after a person's confirmation if the settings require one.
    pub(crate) async fn act_with_consent(
        self: &Arc<Self>,
        by: &str,
        request: Option<&str>,
        input: CodingAgentsInput,
    ) -> Outcome {
        let words = sentence(by, &input, &self.peers.name());
        let Some((consents, words)) = self.consents.as_ref().zip(words) else {
            return super::tool::act(self, by, request, input).await;
        };
        let action = input.action;
        let is_same = |consent: &Consent| {
            consent.told.as_ref().is_none_or(|told| request.is_some() && told.as_deref() == request)
        };
        let mut outcome = {
            let mut all = nexus_rt::lock(&consents.0);
            all.retain(|known, it| it.asked.elapsed() < KEPT && (*known != words || is_same(it)));
            if all.len() >= KEPT_MAX && !all.contains_key(&words) {
                let text = "people were asked too much in the last minutes: try again later";
                return Err(ApiError::busy(text));
            }
            let ask = || self.ask_people(by, request, input, &words);
            all.entry(words.clone()).or_insert_with(ask).outcome.clone()
        };
        let came = timeout(WAIT, outcome.wait_for(Option::is_some)).await;
        let Some(outcome) = came.ok().and_then(|came| came.ok()?.clone()) else {
            return Ok(CodingAgentsOutput {
                action,
                note: Some(NOT_YET.into()),
                ..Default::default()
            });
        };
        if let Some(consent) = nexus_rt::lock(&consents.0).get_mut(&words) {
            consent.told = Some(request.map(str::to_owned));
        }
        outcome
    }

    fn ask_people(
        self: &Arc<Self>,
        by: &str,
        request: Option<&str>,
        input: CodingAgentsInput,
        words: &str,
    ) -> Consent {
        // Show the approval under the calling session, if the caller is a session.
        let (agent, session_id) = session(by).unwrap_or_else(|| {
            (input.agent.unwrap_or_else(nexus_vendors::default_agent), by.to_owned())
        });
        let (tool, wish) = (CodingAgents::NAME.to_owned(), json!({"command": words}));
        let asked = Asked { agent, session_id, folder: PathBuf::new(), tool, input: wish };
        let asking = HumanAnswers(Arc::downgrade(&self.approvals)).answer(asked);
        let (agents, by, request) = (Arc::clone(self), by.to_owned(), request.map(str::to_owned));
        let work = async move {
            let why = match timeout(STANDS, asking).await {
                Ok(Decision::Allow(_)) => {
                    return super::tool::act(&agents, &by, request.as_deref(), input).await;
                }
                Ok(Decision::Deny(why)) => why,
                Err(_elapsed) => "nobody has allowed this in time, and nothing was done".to_owned(),
            };
            Err(ApiError::because(Reason::NotAllowed, why))
        };
        let ((tell, outcome), token) = (watch::channel(None), self.jobs.token());
        self.jobs.spawn("coding consent", async move {
            tell.send_replace(Box::pin(token.run_until_cancelled(work)).await);
        });
        Consent { asked: Instant::now(), outcome, told: None }
    }
}

/// Describes a call for confirmation; `None` for reads. Different calls get different texts.
fn sentence(by: &str, input: &CodingAgentsInput, here: &str) -> Option<String> {
    let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
    let machine = given(&input.device);
    match input.action {
        Action::Send => {
            let chat = given(&input.session_id).map(|id| format!("session {id:?}"));
            let folder = given(&input.workspace).map(|folder| format!(" in {folder:?}"));
            Some(format!(
                "{by} wants to tell {} on {}, in {}{}: {:?}",
                input.agent?,
                machine.as_deref().unwrap_or(here).escape_debug(),
                chat.as_deref().unwrap_or("a new session"),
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
