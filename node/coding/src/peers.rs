//! The cluster's machines, and requests to their coding agents.

use std::sync::Arc;
use std::time::Duration;

use nexus_contract::error::coding::PeerError;
use nexus_contract::moving::MOVE_TIMEOUT;
use nexus_contract::{ApiError, Hint, Listing, Reason, spelling};
use nexus_domain::NodeId;
use nexus_node_core::machines::Machines;
use nexus_node_core::{Context, peer};
use nexus_node_format::join_names;
use nexus_raft::{AskError, MemberState, MemberStatus};
use serde_json::Value;

use crate::protocol::{AgentRequest, PeerRequest, RequestEnvelope};

/// The timeout for a request. It must exceed that of long polls.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(25);
/// The timeout for catching up with the log.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum length of an unknown name in an error. The rest is cut off.
const SHOWN_NAME_CHARS_MAX: usize = 64;

/// Finds the cluster's machines, and sends requests to them.
#[derive(Debug)]
pub struct Peers {
    context: Context,
}

impl Peers {
    pub(crate) fn new(context: &Context) -> Arc<Self> {
        Arc::new(Self { context: context.clone() })
    }

    /// Returns this machine's name.
    pub(crate) fn own_name(&self) -> String {
        self.name_of(self.context.cluster.node())
    }

    /// Returns the name of a machine.
    pub(crate) fn name_of(&self, node: NodeId) -> String {
        let name = self.context.cluster.read_local(|view| Ok(Machines::load(view)?.name(node)));
        name.unwrap_or_else(|_unreadable| format!("node {node}"))
    }

    /// Returns the machine of this name or id; `None` if it is this one.
    pub(crate) fn find_remote(&self, name: Option<&str>) -> Result<Option<MemberStatus>, ApiError> {
        let Some(name) = name.filter(|name| !name.is_empty()) else { return Ok(None) };
        let members = self.context.cluster.local_status().members;
        if let Some(member) = find_member(&members, name) {
            return Ok((member.id != self.context.cluster.node()).then(|| member.clone()));
        }
        let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
        Err(ApiError::because(Reason::NoDevice, unknown_name("machine", name, &names)))
    }

    /// Sends a request to another machine.
    pub(crate) async fn send(
        &self,
        member: &MemberStatus,
        envelope: RequestEnvelope,
    ) -> Result<Value, ApiError> {
        let name = &member.name;
        if matches!(member.state, MemberState::Asleep | MemberState::Down) {
            let word = if member.state == MemberState::Asleep { "asleep" } else { "offline" };
            let text = format!("{name} is {word}: wake it or start its node, then try again");
            return Err(ApiError::because(Reason::DeviceOffline, text));
        }
        let is_send = envelope.request.starts_run();
        // The long timeout is safe: the connection fails much earlier if the machine goes offline.
        let is_long = matches!(envelope.request, AgentRequest::Transfer(_));
        let timeout = if is_long { MOVE_TIMEOUT } else { REQUEST_TIMEOUT };
        let envelope = PeerRequest::Agents(Box::new(envelope));
        let attempt = || peer::request(&self.context.cluster, member.id, &envelope, timeout);
        let mut answer = attempt().await;
        if is_send && answer.is_err() {
            // The first attempt may have arrived; the request id deduplicates the retry.
            answer = attempt().await;
        }
        let answer = answer.map_err(|error| no_response_error(name, &error))?;
        let answer: Result<Value, PeerError> =
            serde_json::from_slice(&answer).map_err(|error| {
                let text = format!("cannot read the response from {name}: {error}");
                ApiError::because(Reason::NotSupported, text)
            })?;
        Ok(answer?)
    }

    /// Waits until this machine has caught up with the log, and so knows each session's owner.
    pub(crate) async fn catch_up(&self) -> Result<(), ApiError> {
        if self.context.cluster.ready(CATCH_UP_TIMEOUT).await {
            return Ok(());
        }
        let name = self.own_name();
        let text = match self.context.cluster.catching_up() {
            Some(_) => format!("{name} is still catching up with the cluster"),
            None => format!("no majority of the machines is reachable from {name}"),
        };
        Err(ApiError::busy(text).with_hint(Listing::Machines))
    }

    /// Returns the names of all machines, this one first.
    pub fn names(&self) -> Vec<String> {
        self.machines().into_iter().map(|member| member.name).collect()
    }

    /// Returns all machines, this one first.
    pub(crate) fn machines(&self) -> Vec<MemberStatus> {
        let mut members = self.context.cluster.local_status().members;
        members.sort_by_key(|member| (member.id != self.context.cluster.node(), member.id));
        members
    }
}

pub(crate) fn find_member<'a>(members: &'a [MemberStatus], name: &str) -> Option<&'a MemberStatus> {
    let by_name = members.iter().find(|member| member.name.eq_ignore_ascii_case(name));
    by_name.or_else(|| members.iter().find(|member| name.parse() == Ok(member.id)))
}

/// Returns the message for an unknown machine, agent or model: the most similar known name, or else
/// all of them.
pub(crate) fn unknown_name(kind: &str, given: &str, known: &[&str]) -> String {
    let given: String = given.chars().take(SHOWN_NAME_CHARS_MAX).collect();
    let fix = match spelling::nearest(&given, known.iter().copied()) {
        Some(nearest) => format!("did you mean {nearest}?"),
        None if known.is_empty() => format!("there are no {kind}s yet"),
        None => format!("use {}", join_names(known, "or")),
    };
    format!("unknown {kind} {given:?}: {fix}")
}

/// Returns the error for a machine that did not answer.
pub(crate) fn no_response_error(name: &str, error: &AskError) -> ApiError {
    tracing::debug!(name, "no answer about agents: {error}");
    let text = format!("{name} is not responding");
    match error {
        AskError::Unsupported(why) => {
            ApiError::because(Reason::NotSupported, format!("{text}: {why}"))
                .with_hint(Hint::Upgrade { machine: name.to_owned() })
        }
        AskError::Failed(_) => {
            ApiError::because(Reason::DeviceOffline, format!("{text}: try again"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_names_get_a_suggestion_or_the_known_names() {
        let message = |given| unknown_name("machine", given, &["desk", "sofa"]);
        assert_eq!(message("dsek"), "unknown machine \"dsek\": did you mean desk?");
        assert_eq!(message("x"), "unknown machine \"x\": use desk or sofa");
        let none = unknown_name("model", "x", &[]);
        assert_eq!(none, "unknown model \"x\": there are no models yet");
    }

    #[test]
    fn unsupported_request_is_distinguished_from_an_offline_machine() {
        let older = no_response_error("desk", &AskError::Unsupported("it runs nexus 0.4.0".into()));
        assert!(older.is(Reason::NotSupported) && older.to_string().contains("nexus upgrade"));
        let offline =
            no_response_error("desk", &AskError::Failed("the connection was lost".into()));
        assert!(offline.is(Reason::DeviceOffline));
    }
}
