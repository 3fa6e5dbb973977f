//! A person's yes before a conversation has an agent do something, or stop (`confirmOrders`).
//!
//! What a conversation has read may have talked it into that. The question is an approval like any
//! other. A call cannot wait as long as people take, so the answer is kept for the same call again.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_agents::runs::{Answers as _, Asked, Decision};
use nexus_contract::agents::AgentKind;
use nexus_contract::coding::{CodingError, Reason};
use nexus_contract::steering::{Action, CodingAgents, CodingAgentsInput};
use nexus_contract::tool::Tool as _;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::Agents;
use super::asked::People;

/// How long a question stands, and its answer counts.
const STANDS: Duration = Duration::from_secs(600);
/// How long a call waits for the answer.
const WAIT: Duration = Duration::from_secs(8);
/// How many questions and answers there are at most; further orders are refused.
const KEPT_MAX: usize = 32;

/// What people were asked, by the words of the question.
#[derive(Debug, Default)]
pub(super) struct Consents(Mutex<BTreeMap<String, Consent>>);

#[derive(Debug)]
struct Consent {
    until: Instant,
    answer: watch::Receiver<Option<Decision>>,
    /// The call that has used the yes, if one has: only the same one may have it again.
    used_by: Option<Option<String>>,
}

impl Agents {
    /// Returns when a person has allowed this call, if the settings want that.
    pub(super) async fn confirm(
        self: &Arc<Self>,
        by: &str,
        request: Option<&str>,
        input: &CodingAgentsInput,
    ) -> Result<(), CodingError> {
        let Some(consents) = &self.consents else { return Ok(()) };
        let Some(words) = sentence(by, input, &self.name()) else { return Ok(()) };
        let is_free = |consent: &Consent| match &consent.used_by {
            Some(user) => request.is_some() && user.as_deref() == request,
            None => true,
        };
        let mut answer = {
            let mut all = nexus_rt::lock(&consents.0);
            all.retain(|_, consent| consent.until > Instant::now());
            match all.get(&words).filter(|consent| is_free(consent)) {
                Some(consent) => consent.answer.clone(),
                None if all.len() >= KEPT_MAX && !all.contains_key(&words) => {
                    let text = "people were asked too much in the last minutes: try again later";
                    return Err(CodingError::new(Reason::Busy, text));
                }
                None => {
                    let consent = self.ask_people(by, input, &words);
                    let answer = consent.answer.clone();
                    all.insert(words.clone(), consent);
                    answer
                }
            }
        };
        // Without an answer in time, the caller is told to come again.
        timeout(WAIT, answer.wait_for(Option::is_some)).await.ok();
        let decision = answer.borrow().clone();
        let mut all = nexus_rt::lock(&consents.0);
        let text = match (decision, all.get_mut(&words).filter(|consent| is_free(consent))) {
            (Some(Decision::Allow(_)), Some(consent)) => {
                consent.used_by = Some(request.map(str::to_owned));
                return Ok(());
            }
            (Some(Decision::Deny(why)), _) => why,
            _ => "a person has to allow this first, and is asked under \"Needs you\" for ten \
                  minutes: call again with the same arguments when they have"
                .to_owned(),
        };
        Err(CodingError::new(Reason::NotAllowed, text))
    }

    fn ask_people(self: &Arc<Self>, by: &str, input: &CodingAgentsInput, words: &str) -> Consent {
        // The question is shown with the session that asks, if that is one.
        let (agent, session_id) = super::usage::session(by)
            .unwrap_or_else(|| (input.agent.unwrap_or(AgentKind::Claude), by.to_owned()));
        let (tool, input) = (CodingAgents::NAME.to_owned(), json!({"command": words}));
        let asked = Asked { agent, session_id, folder: PathBuf::new(), tool, input };
        let asking = People(Arc::downgrade(self)).answer(asked);
        let ((tell, answer), token) = (watch::channel(None), self.jobs.token());
        let until = Instant::now() + STANDS;
        self.jobs.spawn("coding consent", async move {
            let decision = token.run_until_cancelled(timeout_at(until, asking)).await;
            tell.send_replace(decision.and_then(Result::ok));
        });
        Consent { until, answer, used_by: None }
    }
}

/// Says what a call would do, if it does more than look. Two calls that differ never read the same.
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
