//! Runs whose answer goes to a room: for the mention of a profile, or for a turn in a meeting.
//!
//! Such a run is an ordinary request of the sender or inviter, so this machine's grants, limits and
//! audit apply. It is always restricted, because its prompt quotes other senders.

pub(crate) mod permission;
pub(crate) mod quotes;
mod sessions;

use std::sync::Arc;
use std::time::Duration;

use nexus_agents::programs::Programs;
use nexus_agents::runs::Runs;
use nexus_contract::agents::{AgentKind, PermissionMode, Purpose, Run, RunStatus};
use nexus_contract::coding::SendRequest;
use nexus_contract::rights::{Access, Terms};
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Reason};
use nexus_domain::command::Room;
use nexus_domain::limits::TEXT_CHARS_MAX;
use nexus_domain::profiles::Profile;
use nexus_domain::{NodeId, meetings, rooms};
use nexus_node_config::{AgentRules, LocalTrust};
use nexus_node_core::{Context, errors};
use permission::{Action, ActionRequests, Place};
use sessions::RoomSessions;
use tokio::time::{Instant, sleep};

use crate::access::control::AccessControl;
use crate::components::Components;
use crate::models::Models;
use crate::peers::Peers;
use crate::profiles::{Profiles, apply};
use crate::protocol::{AgentRequest, Requester};
use crate::router::Router;
use crate::sessions::ids::session_key;

/// The interval for polling a run.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The delay before another try while the machine or the session is busy.
const BUSY_DELAY: Duration = Duration::from_secs(2);
/// The time after which a busy machine or session is reported as a failure.
const BUSY_TIMEOUT: Duration = Duration::from_secs(300);

/// The agent that answers.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Speaker<'a> {
    /// The profile of this name, in its session for the room.
    Profile(&'a str),
    /// The session that nexus started earlier.
    Session(AgentKind, &'a str),
}

/// A request for an answer in a room.
pub(crate) struct ReplyRequest<'a> {
    pub(crate) purpose: Purpose,
    pub(crate) speaker: Speaker<'a>,
    pub(crate) room: &'a Room,
    /// The number of the message to answer.
    pub(crate) message: u64,
    /// The id of the agent or person that has caused the run.
    pub(crate) by: &'a str,
    /// The machines that need permission for it.
    pub(crate) machines: &'a [NodeId],
    /// The permission from [`Replies::permit`].
    pub(crate) allowed: Option<&'a Terms>,
    pub(crate) permission_mode: PermissionMode,
    /// Builds the prompt for a session that has seen the room up to a message.
    pub(crate) prompt: &'a (dyn Fn(u64) -> Result<String, ApiError> + Sync),
    /// Returns whether the answer is still needed.
    pub(crate) is_needed: &'a (dyn Fn() -> bool + Sync),
}

/// A run that [`Replies::start`] has started.
#[derive(Debug)]
pub(crate) struct Started {
    pub(crate) run: String,
    profile: Option<Profile>,
}

/// Starts the runs that answer in rooms.
#[derive(Debug)]
pub struct Replies {
    context: Context,
    runs: Runs,
    programs: Arc<Programs>,
    peers: Arc<Peers>,
    control: Arc<AccessControl>,
    models: Arc<Models>,
    profiles: Arc<Profiles>,
    router: Arc<Router>,
    sessions: RoomSessions,
    requests: ActionRequests,
    /// True if a person has to approve each run that an agent starts.
    confirms_runs: bool,
}

impl Replies {
    pub(crate) fn new(
        components: &Components,
        rules: &AgentRules,
        router: &Arc<Router>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            runs: components.runs.clone(),
            programs: Arc::clone(&components.programs),
            peers: Arc::clone(&components.peers),
            control: Arc::clone(&components.control),
            models: Arc::clone(&components.models),
            profiles: Arc::clone(&components.profiles),
            router: Arc::clone(router),
            sessions: RoomSessions::open(components),
            requests: ActionRequests::new(components),
            confirms_runs: rules.confirms_runs,
        })
    }

    /// Returns the last run in an agent's session, if nexus has started that agent.
    pub(crate) fn last_run_of(&self, agent: &str) -> Option<Run> {
        let session = self.context.presence.session_of(agent);
        let is_own = |run: &Run| session_key(run.agent, &run.session_id) == session;
        self.runs.list(usize::MAX).into_iter().find(is_own)
    }

    /// Checks that an agent of this machine could also start a run with `coding_agents`.
    ///
    /// # Errors
    /// With the reason why it could not.
    pub fn check_agent(&self, agent: &str) -> Result<(), String> {
        let session = self.context.presence.session_of(agent);
        let is_in_container =
            [agent, session.as_str()].iter().any(|id| self.context.tokens.is_run_session(id));
        let setting = if self.context.local_trust == LocalTrust::Open {
            "localTrust: open"
        } else if self.confirms_runs {
            "confirmOrders"
        } else if is_in_container
            || agent.caller_kind().is_profile()
            || self.last_run_of(agent).is_some()
        {
            // It may work for a sender who has no permission of its own.
            return Err("an agent that nexus has started cannot start a profile".to_owned());
        } else {
            return Ok(());
        };
        let machine = self.peers.own_name();
        Err(format!("agents on {machine} cannot start profiles, because `{setting}` is set there"))
    }

    /// Asks a person here to allow an answer that no grant covers, and waits for them. Returns the
    /// permission for its runs.
    pub(crate) async fn permit(
        &self,
        speaker: Speaker<'_>,
        room: &Room,
        action: &Action<'_>,
    ) -> Result<Option<Terms>, ApiError> {
        let place = match speaker {
            Speaker::Session(agent, _) => Place { agent, folder: None },
            Speaker::Profile(name) => {
                // A person is not asked about a run that would be refused anyway.
                let requester = self.requester(action.machines, action.by);
                let (profile, folder) = self.usable_profile(name, room, requester)?;
                let Ok((agent, _)) = self.models.resolve(&profile.settings.agent) else {
                    return Ok(None);
                };
                Place { agent, folder: Some(folder) }
            }
        };
        Box::pin(self.requests.obtain(room, action, &place)).await
    }

    fn requester<'a>(&self, machines: &[NodeId], by: &'a str) -> Requester<'a> {
        let may_steer = |node| {
            let permissions = self.control.permissions(Requester::new(node, by));
            permissions.is_ok_and(|permissions| permissions.has(Access::Steer))
        };
        // Another person's machine comes first, because its run needs a sandbox.
        let mut machines = machines.to_vec();
        machines.sort_by_key(|node| self.control.is_own_machine(*node));
        Requester::new(requesting_machine(&machines, self.context.cluster.node(), may_steer), by)
    }

    /// Starts the run. While the machine or the session is busy, it tries again.
    pub(crate) async fn start(&self, reply: &ReplyRequest<'_>) -> Result<Started, ApiError> {
        let by = reply.by;
        let requester = Requester {
            allowed: reply.allowed,
            purpose: &reply.purpose,
            room: Some(rooms::id_of(reply.room)),
            ..self.requester(reply.machines, by)
        };
        let since = Instant::now();
        let mut may_resume = true;
        loop {
            let (profile, request) = match reply.speaker {
                Speaker::Profile(name) => {
                    let (profile, request) =
                        self.for_profile(name, reply, requester, may_resume)?;
                    (Some(profile), request)
                }
                Speaker::Session(agent, id) => (None, for_session(agent, id, reply)?),
            };
            let can_start_anew = profile.is_some() && request.session_id.is_some();
            let send = AgentRequest::send(None, request);
            match Box::pin(self.router.answer_for::<Run>(requester, send)).await {
                Ok(run) => return Ok(Started { run: run.id, profile }),
                Err(error) if can_start_anew && error.is(Reason::NoSession) => may_resume = false,
                Err(error) if error.code != ErrorCode::Busy => return Err(error),
                Err(error) if since.elapsed() >= BUSY_TIMEOUT || !(reply.is_needed)() => {
                    return Err(error);
                }
                Err(_busy) => sleep(BUSY_DELAY).await,
            }
        }
    }

    /// Returns a profile that this machine runs for a requester, and its folder.
    fn usable_profile(
        &self,
        name: &str,
        room: &Room,
        requester: Requester<'_>,
    ) -> Result<(Profile, String), ApiError> {
        let cluster = &self.context.cluster;
        let found = cluster.read_local(|view| meetings::profile_of(view, rooms::id_of(room), name));
        let profile = found.map_err(errors::read_failed)?;
        let profile = profile.ok_or_else(|| ApiError::invalid("it was removed"))?;
        let host = profile.settings.host.as_ref().filter(|host| host.node == cluster.node());
        let host = host.ok_or_else(|| ApiError::invalid("its machine was changed"))?;
        let folder = self.programs.homes().resolve_folder(&host.folder).display().to_string();
        self.profiles.check_trusted(&profile, requester)?;
        Ok((profile, folder))
    }

    /// Builds the request from the profile and the room as they are now.
    fn for_profile(
        &self,
        name: &str,
        reply: &ReplyRequest<'_>,
        requester: Requester<'_>,
        may_resume: bool,
    ) -> Result<(Profile, SendRequest), ApiError> {
        let (profile, folder) = self.usable_profile(name, reply.room, requester)?;
        self.check_other_machines(reply.machines, requester, &profile, &folder)?;
        let session = if may_resume { self.sessions.find(&profile, reply.room) } else { None };
        let seen = session.as_ref().map_or(0, |session| session.message);
        let request = SendRequest {
            text: (reply.prompt)(seen)?,
            session_id: session.map(|session| session.id),
            workspace: Some(folder),
            permission_mode: reply.permission_mode,
            ..SendRequest::default()
        };
        let request = apply(&profile, request);
        Ok((profile, request))
    }

    /// Checks that every machine which has led to a mention may prompt the agent, so that nobody
    /// gains the permissions of another profile's machine. The run itself checks the requester's.
    fn check_other_machines(
        &self,
        machines: &[NodeId],
        requester: Requester<'_>,
        profile: &Profile,
        folder: &str,
    ) -> Result<(), ApiError> {
        for node in machines.iter().filter(|node| **node != requester.node) {
            let other = Requester { node: *node, ..requester };
            let permissions = self.control.check(other, &[Access::Send])?;
            let (agent, _) = self.models.resolve(&profile.settings.agent)?;
            if !permissions.covers(Access::Send, agent, folder) {
                return Err(self.control.denied_error(other, &permissions, Access::Send));
            }
        }
        Ok(())
    }

    /// Waits for the end of a run. Stops it, and returns `None`, if its answer is not needed now.
    pub(crate) async fn finish(
        &self,
        reply: &ReplyRequest<'_>,
        started: &Started,
    ) -> Result<Option<Run>, String> {
        let mut is_withdrawn = false;
        let run = loop {
            let run = self.runs.get(&started.run).ok_or("its run was lost")?;
            if run.ended_at.is_some() {
                break run;
            }
            if !(reply.is_needed)() {
                is_withdrawn = true;
                self.runs.stop_with_reason(&run.id, Some("its answer is no longer needed"));
            }
            sleep(POLL_INTERVAL).await;
        };
        if is_withdrawn && run.status != RunStatus::Done {
            return Ok(None);
        }

        if let Some(profile) = &started.profile {
            self.sessions.record(profile, reply.room, reply.message, &run);
        }
        Ok(Some(run))
    }

    /// Returns whether a name is that of an agent which this machine can start read-only.
    pub fn is_installed_agent(&self, name: &str) -> bool {
        let can_confine = |kind| nexus_vendors::driver_of(kind).is_some_and(|it| it.can_confine());
        name.parse().is_ok_and(|kind| can_confine(kind) && self.programs.cli(kind).is_some())
    }
}

/// Returns the answer of an ended run, or the cause of its failure.
pub(crate) fn result_of(run: &Run) -> Result<String, String> {
    match run.status {
        RunStatus::Done => Ok(answer_of(run)),
        RunStatus::Stopped => Err("its agent was stopped".to_owned()),
        RunStatus::Failed | RunStatus::Queued | RunStatus::Running => {
            Err(format!("its agent failed: {}", run.error))
        }
    }
}

fn for_session(
    agent: AgentKind,
    id: &str,
    reply: &ReplyRequest<'_>,
) -> Result<SendRequest, ApiError> {
    Ok(SendRequest {
        agent: agent.id().to_owned(),
        text: (reply.prompt)(0)?,
        session_id: Some(id.to_owned()),
        permission_mode: reply.permission_mode,
        ..SendRequest::default()
    })
}

/// Returns the machine whose permissions confine a mention's run. One without `steer` comes first:
/// its profile's answer is in the prompt, which must not gain the permissions of an earlier sender.
fn requesting_machine(
    machines: &[NodeId],
    own: NodeId,
    may_steer: impl Fn(NodeId) -> bool,
) -> NodeId {
    let others = machines.iter().copied().filter(|node| *node != own);
    others.min_by_key(|node| may_steer(*node)).unwrap_or(own)
}

/// Returns a run's final message for a room.
pub(crate) fn answer_of(run: &Run) -> String {
    let source = format!(
        "A message has at most 32,000 characters. To read all, run `nexus runs show {}` on the \
         agent's machine.",
        run.id
    );
    nexus_text::shorten(run.answer(), TEXT_CHARS_MAX, &source)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chain_of_profiles_runs_with_the_permissions_of_a_machine_that_may_not_steer() {
        let chosen =
            |machines: &[NodeId]| requesting_machine(machines, NodeId(1), |node| node <= NodeId(2));
        assert_eq!(
            [
                chosen(&[NodeId(1)]),
                chosen(&[NodeId(1), NodeId(2)]),
                chosen(&[NodeId(2), NodeId(3)]),
                chosen(&[NodeId(3), NodeId(2)])
            ],
            [NodeId(1), NodeId(2), NodeId(3), NodeId(3)]
        );
    }
}
