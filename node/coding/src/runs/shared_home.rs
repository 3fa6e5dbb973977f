//! Keeps machines that share a home folder from resuming the same session at once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::join_all;
use nexus_agents::runs::Runs;
use nexus_contract::ApiError;
use nexus_contract::agents::{AgentKind, Session};
use nexus_node_core::{Context, owner};
use serde_json::Value;

use crate::peers::Peers;
use crate::protocol::{AgentRequest, RequestEnvelope, Requester};
use crate::sessions::owners::SessionOwners;

/// The timeout for asking other machines about a session. The run starts if none answers.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// The session in which a run is about to start. One slot suffices: requests are serialized.
#[derive(Debug, Default)]
pub(crate) struct ClaimSlot(Mutex<Option<(AgentKind, String)>>);

/// Keeps a claim until it is dropped.
#[derive(Debug)]
pub(crate) struct ClaimGuard<'a>(&'a ClaimSlot);

impl Drop for ClaimGuard<'_> {
    fn drop(&mut self) {
        *nexus_rt::lock(&self.0.0) = None;
    }
}

/// Keeps two machines with one home from running the same session.
#[derive(Debug)]
pub(crate) struct Claims {
    context: Context,
    runs: Runs,
    peers: Arc<Peers>,
    owners: Arc<SessionOwners>,
    slot: ClaimSlot,
}

impl Claims {
    pub(crate) fn new(
        context: &Context,
        runs: &Runs,
        peers: &Arc<Peers>,
        owners: &Arc<SessionOwners>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            runs: runs.clone(),
            peers: Arc::clone(peers),
            owners: Arc::clone(owners),
            slot: ClaimSlot::default(),
        })
    }

    /// Returns whether a local run is active in a session, or about to start.
    pub(crate) fn has_active_run(&self, agent: AgentKind, id: &str) -> bool {
        // Read the claim first: it is released once the run exists.
        let is_claimed = *nexus_rt::lock(&self.slot.0) == Some((agent, id.to_owned()));
        is_claimed || self.runs.is_live(agent, id)
    }

    /// Checks that no other machine is running a session. Claims it first, so that two machines
    /// that check at the same time cannot both proceed.
    pub(crate) async fn claim(
        &self,
        requester: Requester<'_>,
        agent: AgentKind,
        id: &str,
    ) -> Result<ClaimGuard<'_>, ApiError> {
        *nexus_rt::lock(&self.slot.0) = Some((agent, id.to_owned()));
        let guard = ClaimGuard(&self.slot);
        // The log names the owner of a session that has moved.
        if self.runs.is_live(agent, id) || self.owners.owner(agent, id).is_some() {
            return Ok(guard);
        }
        let mut others = self.context.cluster.local_status().members;
        others.retain(|member| member.id != self.context.cluster.node());
        // The requester may be a colleague, for whom this machine cannot speak.
        let by = owner::own_or_owner(&self.context, requester.by.to_owned());
        let ask = async |member| {
            let envelope = RequestEnvelope::new(
                &by,
                AgentRequest::HasActiveRun { agent, id: id.to_owned() },
                false,
            );
            let answer =
                tokio::time::timeout(CHECK_TIMEOUT, self.peers.send(member, envelope)).await;
            matches!(answer, Ok(Ok(Value::Bool(true))))
        };
        let mut requests = Vec::new();
        for member in &others {
            requests.push(ask(member));
        }
        let answers = join_all(requests).await;
        let Some((other, _)) = others.iter().zip(answers).find(|(_, is_active)| *is_active) else {
            return Ok(guard);
        };
        let text = format!(
            "{0} shares this session and is running an agent in it: send your prompt to {0}, or \
             wait",
            other.name
        );
        Err(ApiError::busy(text))
    }
}

/// Sets `also_on` in each session to the other machines that list it.
pub(crate) fn fill_also_on(sessions: &mut [Session], here: &str) {
    let machine = |session: &Session| session.device.as_deref().unwrap_or(here).to_owned();
    let mut places: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for session in sessions.iter().filter(|session| session.moved_to.is_none()) {
        places.entry((session.agent, session.id.clone())).or_default().push(machine(session));
    }
    for session in sessions {
        let own = machine(session);
        let all = places.get(&(session.agent, session.id.clone()));
        session.also_on = all.into_iter().flatten().filter(|it| **it != own).cloned().collect();
    }
}
