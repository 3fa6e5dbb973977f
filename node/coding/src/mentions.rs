//! Starts profiles for their mentions in rooms, and posts their answers.
//!
//! The log names the machine for each mention, and keeps the mention until it has an answer or a
//! failure. The run is an ordinary request of the mention's sender, so this machine's grants,
//! limits and audit apply to it. It is always restricted, because its prompt quotes other senders.

mod prompt;
mod sessions;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_agents::programs::Programs;
use nexus_agents::runs::Runs;
use nexus_contract::agents::{PermissionMode, Run, RunStatus};
use nexus_contract::coding::SendRequest;
use nexus_contract::rights::Access;
use nexus_contract::{ApiError, ErrorCode, Reason};
use nexus_domain::command::ProfileCommand;
use nexus_domain::limits::profiles as limits;
use nexus_domain::profiles::{self, Mention, Profile};
use nexus_domain::{Event, NodeId, people};
use nexus_node_config::{AgentRules, LocalTrust};
use nexus_node_core::{Context, errors};
use nexus_node_repos::wait_for_event;
use nexus_rt::boxed;
use sessions::RoomSessions;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::access::audit::AuditLog;
use crate::access::control::AccessControl;
use crate::components::Components;
use crate::log_entries::propose_while;
use crate::models::Models;
use crate::peers::Peers;
use crate::profiles::{Profiles, apply};
use crate::protocol::{AgentRequest, Requester};
use crate::router::Router;
use crate::sessions::ids::session_key;

/// The interval for polling a run.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The delay before another try while the machine or the session is busy.
const BUSY_DELAY: Duration = Duration::from_secs(2);
/// The time after which a busy machine or session is reported as a failure.
const BUSY_TIMEOUT: Duration = Duration::from_secs(300);

/// Admits the mentions by this machine's agents, and answers those of its profiles.
#[derive(Debug)]
pub struct Mentions {
    context: Context,
    runs: Runs,
    programs: Arc<Programs>,
    peers: Arc<Peers>,
    control: Arc<AccessControl>,
    audit: Arc<AuditLog>,
    models: Arc<Models>,
    profiles: Arc<Profiles>,
    router: Arc<Router>,
    sessions: RoomSessions,
    /// True if a person has to approve each run that an agent starts.
    confirms_runs: bool,
    /// The number with which this process claims mentions.
    process: u64,
}

impl Mentions {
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
            audit: Arc::clone(&components.audit),
            models: Arc::clone(&components.models),
            profiles: Arc::clone(&components.profiles),
            router: Arc::clone(router),
            sessions: RoomSessions::open(components),
            confirms_runs: rules.confirms_runs,
            process: u64::from_ne_bytes(nexus_rt::unique_bytes()),
        })
    }

    /// Handles this machine's mentions until the node stops.
    #[boxed]
    pub async fn run(self: Arc<Self>, trust: LocalTrust, stopping: CancellationToken) {
        stopping.run_until_cancelled(Box::pin(self.follow_log(trust))).await;
    }

    async fn follow_log(&self, trust: LocalTrust) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        let (mut known, mut running) = (BTreeSet::new(), FuturesUnordered::new());
        loop {
            let all = cluster.read_local(|view| profiles::unanswered(view)).unwrap_or_default();
            for mention in due_here(all, cluster.node()) {
                let key = (mention.id, mention.is_admitted);
                if known.insert(key) {
                    running.push(async move {
                        Box::pin(self.handle(&mention, trust)).await;
                        key
                    });
                }
            }
            tokio::select! {
                Some(key) = running.next() => drop(known.remove(&key)),
                () = wait_for_event(&mut hints, |event| *event == Event::Team) => {}
            }
        }
    }

    /// Takes a mention's next step, and returns once the local state shows it. An earlier return
    /// would take the step again.
    async fn handle(&self, known: &Mention, trust: LocalTrust) {
        let outcome = if known.is_admitted {
            let answer = Box::pin(self.answer(known)).await;
            answer.map(|text| ProfileCommand::Answer { mention: known.id, text })
        } else {
            self.check_agent(&known.by, trust).map(|()| ProfileCommand::Admit { mention: known.id })
        };
        let command = outcome.unwrap_or_else(|why| ProfileCommand::Fail {
            mention: known.id,
            why: why.chars().take(limits::FAILURE_CHARS_MAX + 1).collect(),
        });
        let mut hints = self.context.cluster.background_hints();
        propose_while(&self.context.cluster, command, || self.is_current(known)).await;
        while self.is_current(known) {
            wait_for_event(&mut hints, |event| *event == Event::Team).await;
        }
    }

    /// Returns whether a mention still waits for the same step.
    fn is_current(&self, known: &Mention) -> bool {
        let now = self.context.cluster.read_local(|view| profiles::mention(view, known.id));
        // A failed read must not end the step.
        !now.is_ok_and(|now| now.is_none_or(|now| now.is_admitted != known.is_admitted))
    }

    /// Checks that an agent of this machine could also start a run with `coding_agents`.
    fn check_agent(&self, agent: &str, trust: LocalTrust) -> Result<(), String> {
        let session = self.context.presence.session_of(agent);
        let is_of_run = |run: &Run| session_key(run.agent, &run.session_id) == session;
        let is_in_container =
            [agent, session.as_str()].iter().any(|id| self.context.tokens.is_run_session(id));
        let setting = if trust == LocalTrust::Open {
            "localTrust: open"
        } else if self.confirms_runs {
            "confirmOrders"
        } else if is_in_container || self.runs.list(usize::MAX).iter().any(is_of_run) {
            // It may work for a sender who has no permission of its own.
            return Err("an agent that nexus has started cannot start a profile".to_owned());
        } else {
            return Ok(());
        };
        let machine = self.peers.own_name();
        Err(format!("agents on {machine} cannot start profiles, because `{setting}` is set there"))
    }

    /// Runs the profile at most once, and returns its answer or the cause of its failure.
    async fn answer(&self, mention: &Mention) -> Result<String, String> {
        let claim = ProfileCommand::Claim { mention: mention.id, process: self.process };
        if !propose_while(&self.context.cluster, claim, || self.is_current(mention)).await {
            // An earlier process has claimed it, and may have left an answer that it did not post.
            let mut runs = self.runs.list(usize::MAX).into_iter();
            let done = runs
                .find(|run| run.status == RunStatus::Done && prompt::is_for(&run.text, mention));
            return done.map(|run| answer_of(&run)).ok_or_else(|| {
                format!("{} was restarted meanwhile; mention it again", self.peers.own_name())
            });
        }
        let (profile, run) = Box::pin(self.start(mention)).await.map_err(|it| it.to_string())?;
        let run = self.follow(mention, &run.id).await.ok_or("its run was lost")?;
        self.sessions.record(&profile, mention, &run);
        match run.status {
            RunStatus::Done => Ok(answer_of(&run)),
            RunStatus::Stopped => Err("its agent was stopped".to_owned()),
            RunStatus::Failed | RunStatus::Queued | RunStatus::Running => {
                Err(format!("its agent failed: {}", run.error))
            }
        }
    }

    /// Starts the profile's agent as a request of the mention's sender.
    async fn start(&self, mention: &Mention) -> Result<(Profile, Run), ApiError> {
        let own = self.context.cluster.node();
        let (by, requests_access) = (mention.by.as_str(), people::is_person(&mention.by));
        let may_steer = |node| {
            let permissions = self.control.permissions(Requester { node, by, requests_access });
            permissions.is_ok_and(|permissions| permissions.has(Access::Steer))
        };
        let node = requesting_machine(&mention.machines, own, may_steer);
        let requester = Requester { node, by, requests_access };
        let (since, mut may_resume) = (Instant::now(), true);
        loop {
            let (profile, request) = self.request(mention, requester, may_resume)?;
            let resumes = request.session_id.is_some();
            self.audit.task_authors.register(&request.text, &mention.by);
            let send = AgentRequest::send(None, request);
            match Box::pin(self.router.answer_for::<Run>(requester, send)).await {
                Ok(run) => return Ok((profile, run)),
                Err(error) if resumes && error.is(Reason::NoSession) => may_resume = false,
                Err(error) if error.code != ErrorCode::Busy => return Err(error),
                Err(error) if since.elapsed() >= BUSY_TIMEOUT || !self.is_current(mention) => {
                    return Err(error);
                }
                Err(_busy) => sleep(BUSY_DELAY).await,
            }
        }
    }

    /// Builds the request from the profile and the room as they are now.
    fn request(
        &self,
        mention: &Mention,
        requester: Requester<'_>,
        may_resume: bool,
    ) -> Result<(Profile, SendRequest), ApiError> {
        let cluster = &self.context.cluster;
        let found = cluster.read_local(|view| profiles::profile(view, &mention.profile));
        let profile = found.map_err(errors::read_failed)?;
        let profile = profile.ok_or_else(|| ApiError::invalid("it was removed"))?;
        let host = profile.settings.host.as_ref().filter(|host| host.node == cluster.node());
        let host = host.ok_or_else(|| ApiError::invalid("its machine was changed"))?;
        let folder = self.programs.homes().resolve_folder(&host.folder).display().to_string();
        self.profiles.check_trusted(&profile, requester)?;
        self.check_other_machines(mention, requester, &profile, &folder)?;
        let session = self.sessions.find(&profile, mention).filter(|_| may_resume);
        let seen = session.as_ref().map_or(0, |session| session.message);
        let text = cluster.read_local(|view| prompt::build(view, mention, seen));
        let text = text.map_err(errors::read_failed)?;
        let request = SendRequest {
            text: text.ok_or_else(|| ApiError::invalid("the message was deleted"))?,
            session_id: session.map(|session| session.id),
            workspace: Some(folder),
            freedom: PermissionMode::Edit,
            ..SendRequest::default()
        };
        let request = apply(&profile, request);
        Ok((profile, request))
    }

    /// Checks that every machine which has led to a mention may prompt the agent, so that nobody
    /// gains the permissions of another profile's machine. The run itself checks the requester's.
    fn check_other_machines(
        &self,
        mention: &Mention,
        requester: Requester<'_>,
        profile: &Profile,
        folder: &str,
    ) -> Result<(), ApiError> {
        for node in mention.machines.iter().filter(|node| **node != requester.node) {
            let other = Requester { node: *node, ..requester };
            let permissions = self.control.check(other, &[Access::Send])?;
            let (agent, _) = self.models.resolve(&profile.settings.agent)?;
            if !permissions.covers(Access::Send, agent, folder) {
                return Err(self.control.denied_error(other, &permissions, Access::Send));
            }
        }
        Ok(())
    }

    /// Returns a run once it has ended. Stops it if the mention ends first.
    async fn follow(&self, mention: &Mention, id: &str) -> Option<Run> {
        loop {
            let run = self.runs.get(id)?;
            if run.ended_at.is_some() {
                return Some(run);
            }
            if !self.is_current(mention) {
                self.runs.stop_with_reason(id, Some("the mention has timed out or was cancelled"));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns the mentions for which a machine has to act now. A profile has one session in each room,
/// and answers there in the order of the messages.
fn due_here(mut all: Vec<Mention>, node: NodeId) -> Vec<Mention> {
    let mut sessions = BTreeSet::new();
    all.retain(|mention| {
        if mention.is_admitted {
            mention.host == node && sessions.insert((mention.profile.clone(), mention.room.clone()))
        } else {
            mention.machines.first() == Some(&node)
        }
    });
    all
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

/// Returns a run's output for a room. A long one loses its start, because the answer is at the end.
fn answer_of(run: &Run) -> String {
    let excess = run.output.chars().count().saturating_sub(limits::ANSWER_CHARS_MAX - 1);
    let mark = if excess > 0 { "…" } else { "" };
    mark.chars().chain(run.output.chars().skip(excess)).collect()
}

#[cfg(test)]
mod tests {
    use nexus_domain::command::Room;

    use super::*;

    pub(super) fn mention(id: u64, profile: &str, room: &str) -> Mention {
        Mention {
            id,
            profile: profile.to_owned(),
            room: Room::Meeting(room.to_owned()),
            message: id,
            by: "person:anna".to_owned(),
            machines: vec![NodeId(2)],
            depth: 0,
            host: NodeId(1),
            is_admitted: true,
            claimed_by: None,
            until_tick: 0,
        }
    }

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

    #[test]
    fn host_answers_one_mention_for_each_room_and_the_senders_machine_admits() {
        let all = vec![
            Mention { is_admitted: false, ..mention(1, "bot", "dev") },
            mention(2, "bot", "dev"),
            mention(3, "bot", "dev"),
            mention(4, "bot", "ops"),
            mention(5, "critic", "dev"),
        ];
        let ids = |node| due_here(all.clone(), node).iter().map(|it| it.id).collect::<Vec<_>>();
        assert_eq!(
            (ids(NodeId(1)), ids(NodeId(2)), ids(NodeId(3))),
            (vec![2, 4, 5], vec![1], vec![])
        );
    }
}
