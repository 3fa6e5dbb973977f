//! A session moves to another machine, and goes on there with its history.
//!
//! From the moment in which the log has the new machine, nobody writes on the old one: its hooks
//! hold back what is typed there, and its node begins no run. If the session then does not arrive,
//! the log has the old machine again.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use nexus_agents::handover::{self, Offer, Placed};
use nexus_agents::sessions::Origin;
use nexus_contract::agents::{AgentKind, Freedom, Run};
use nexus_contract::coding::{CodingError, Reason, SendRequest};
use nexus_contract::moving::{CopyList, CopyView, MoveRequest, Moved};
use nexus_domain::command::agents::AgentCommand;
use nexus_domain::{Command, NodeId};
use nexus_raft::MemberStatus;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::Instant;

use super::copies::own_parcel;
use super::local::{json, no_session};
use super::parcels::{Packed, failed, fetch};
use super::question::Step;
use super::{Agents, Asker, Question};
use crate::service::caller::CallerState;
use crate::service::people::person_caller;
use crate::service::{Call, Service};

/// How long a turn may take to end before its session moves.
const REST_LIMIT: Duration = Duration::from_secs(20);
/// How often to look whether it has.
const LOOK: Duration = Duration::from_millis(200);
/// What an agent is told that was at work.
const GO_ON: &str = "You were interrupted because this conversation has moved to another machine, \
                     with the files of its folder. Look at what is done already, and go on.";

/// A session that rests.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Left {
    /// Whether a turn was going on.
    was_working: bool,
    folder: Option<PathBuf>,
    offer: Offer,
}

/// A session that has come to another machine.
#[derive(Debug, Default)]
struct Arrived {
    workspace: String,
    left_out: Vec<String>,
    /// How old the copy was from which it goes on.
    as_of: Option<String>,
    was_working: bool,
}

impl Arrived {
    fn at(folder: PathBuf) -> Self {
        Self { workspace: folder.display().to_string(), ..Self::default() }
    }
}

fn step(machine: &MemberStatus, step: Step) -> (String, Question) {
    (machine.name.clone(), Question::Move(step))
}

/// Says what to do about a machine that is away with a session.
fn without_copy(error: CodingError, from: &MemberStatus, to: &MemberStatus) -> CodingError {
    let text = format!(
        "{}; {} keeps no copy of the session. If {} is gone for good, remove it from the cluster: \
         then the session goes on from what another machine has of it",
        error.message, to.name, from.name
    );
    CodingError::new(Reason::DeviceOffline, text)
}

impl Service {
    /// Has a session go on on another machine.
    ///
    /// # Errors
    /// If it cannot; then it goes on where it was.
    pub(crate) async fn move_session(
        &self,
        by: &str,
        request: MoveRequest,
    ) -> Result<Moved, CodingError> {
        let (agent, id) = (request.agent, request.session_id.as_str());
        let listed = self.machine(request.device.as_deref())?;
        let to = self.machine(Some(&request.to))?;
        let holder = self.agents.holder(agent, id).unwrap_or(listed.id);
        if holder == to.id && (listed.id == to.id || self.has(by, &to, agent, id).await?) {
            let text = format!("the session is on {} already: name another machine", to.name);
            return Err(CodingError::new(Reason::Usage, text));
        }
        let copies: CopyList = self.put(by, step(&to, Step::Copies)).await?;
        if holder != to.id {
            self.hand_over(by, (agent, id), (holder, to.id)).await?;
        }
        let members = self.cluster.local_status().members;
        let mut sources: Vec<MemberStatus> =
            members.into_iter().filter(|member| member.id == holder).collect();
        // A move that broke off has left the session where it was.
        sources.extend([listed, to.clone()]);
        let arrived = match self.bring(by, &request, (&sources, &to), &copies).await {
            Ok(arrived) => arrived,
            Err(error) => {
                if holder != to.id {
                    // If even that fails, the next attempt finds the session where it is.
                    self.hand_over(by, (agent, id), (to.id, holder)).await.ok();
                }
                return Err(error);
            }
        };
        let Arrived { workspace, left_out, as_of, was_working } = arrived;
        let run = if was_working { self.go_on(by, &to, agent, id).await } else { None };
        let session_id = id.to_owned();
        Ok(Moved { agent, session_id, device: to.name, workspace, left_out, as_of, run })
    }

    /// Has a machine get a session from the first one that has it.
    async fn bring(
        &self,
        by: &str,
        request: &MoveRequest,
        (sources, to): (&[MemberStatus], &MemberStatus),
        copies: &CopyList,
    ) -> Result<Arrived, CodingError> {
        let (agent, id) = (request.agent, request.session_id.as_str());
        for from in sources {
            let leave = Step::Leave { agent, id: id.to_owned() };
            let left: Left = match self.put(by, step(from, leave)).await {
                Err(error) if error.code == Reason::NoSession => continue,
                Err(error) if error.code == Reason::DeviceOffline => {
                    let is_it = |copy: &&CopyView| {
                        copy.agent == agent && copy.session_id == id && copy.on == to.name
                    };
                    let Some(copy) = copies.copies.iter().find(is_it) else {
                        return Err(without_copy(error, from, to));
                    };
                    let (id, folder) = (id.to_owned(), request.folder.clone());
                    let take = Step::TakeCopy { agent, id, folder };
                    let placed: Placed = self.put(by, step(to, take)).await?;
                    return Ok(Arrived { as_of: copy.as_of.clone(), ..Arrived::at(placed.folder) });
                }
                left => left?,
            };
            if from.id == to.id {
                return Ok(Arrived::at(left.folder.unwrap_or_default()));
            }
            let known = self.put(by, step(to, Step::Know(left.offer))).await?;
            let pack = Step::Pack { agent, id: id.to_owned(), known };
            let packed: Packed = self.put(by, step(from, pack)).await?;
            let left_out = packed.manifest.left_out.clone();
            let take =
                Step::Take { from: from.name.clone(), packed, folder: request.folder.clone() };
            let placed: Placed = self.put(by, step(to, take)).await?;
            let was_working = left.was_working;
            return Ok(Arrived { left_out, was_working, ..Arrived::at(placed.folder) });
        }
        Err(no_session(agent, id))
    }

    /// Returns whether a machine has a session.
    async fn has(
        &self,
        by: &str,
        machine: &MemberStatus,
        agent: AgentKind,
        id: &str,
    ) -> Result<bool, CodingError> {
        let id = id.to_owned();
        let question = Question::Session { agent, id, before: None, limit: Some(1), since: None };
        match self.put::<Value>(by, (machine.name.clone(), question)).await {
            Ok(_found) => Ok(true),
            Err(error) if error.code == Reason::NoSession => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Has the agent go on with what it was doing.
    async fn go_on(&self, by: &str, to: &MemberStatus, agent: AgentKind, id: &str) -> Option<Run> {
        let order = SendRequest {
            agent: agent.id().to_owned(),
            text: GO_ON.to_owned(),
            session_id: Some(id.to_owned()),
            freedom: Freedom::Edit,
            ..SendRequest::default()
        };
        let begun = self.put(by, (to.name.clone(), Question::send(None, order))).await;
        begun.inspect_err(|error| tracing::warn!(%error, id, "a moved session rests")).ok()
    }

    async fn put<T: DeserializeOwned>(
        &self,
        by: &str,
        (machine, question): (String, Question),
    ) -> Result<T, CodingError> {
        self.agents.ask(by, Some(&machine), question).await
    }

    /// Has the log say where a session goes on.
    async fn hand_over(
        &self,
        by: &str,
        (agent, session): (AgentKind, &str),
        (from, to): (NodeId, NodeId),
    ) -> Result<(), CodingError> {
        let (agent, session) = (agent.id().to_owned(), session.to_owned());
        let command = Command::Agents(AgentCommand::HandOver { agent, session, from, to });
        let caller = CallerState::Known(person_caller(by));
        let call = Call { id_is_optional: true, ..Call::new("nexus move", caller) };
        let done = self.propose(&call, command).await;
        done.map(drop).map_err(|error| CodingError::new(Reason::Busy, error.error.message))
    }

    fn machine(&self, name: Option<&str>) -> Result<MemberStatus, CodingError> {
        if let Some(member) = self.agents.member(name)? {
            return Ok(member);
        }
        let members = self.cluster.local_status().members;
        let own = members.into_iter().find(|member| member.id == self.cluster.node());
        let text = "this machine is no member of a cluster yet: try again in a moment";
        own.ok_or_else(|| CodingError::new(Reason::NoDevice, text))
    }
}

impl Agents {
    /// Does a step of a session's way. Some ask other machines, who ask this one; so the future is
    /// boxed.
    pub(super) fn step<'a>(
        self: &'a Arc<Self>,
        asker: Asker<'a>,
        step: Step,
    ) -> BoxFuture<'a, Result<Value, CodingError>> {
        Box::pin(async move {
            match step {
                Step::Leave { agent, id } => json(&self.leave(asker, agent, &id).await?),
                Step::Pack { agent, id, known } => json(&self.pack(agent, id, known).await?),
                Step::Copy { agent, id, on } => {
                    json(&self.copy_to(asker.by, (agent, &id), on).await?)
                }
                Step::Copies => json(&self.copies()),
                Step::Know(offer) => json(&self.known_here(offer).await?),
                Step::Take { from, packed, folder } => {
                    json(&self.take(&from, &packed, folder).await?)
                }
                Step::TakeCopy { agent, id, folder } => {
                    json(&self.take_copy((agent, &id), folder).await?)
                }
                Step::Keep { from, packed } => json(&self.keep(&from, &packed).await?),
                Step::Drop { agent, id } => {
                    self.forget_copy(agent, &id);
                    Ok(Value::Null)
                }
            }
        })
    }

    /// Fetches a session, and puts it where it goes on.
    async fn take(
        &self,
        from: &str,
        packed: &Packed,
        folder: Option<String>,
    ) -> Result<Placed, CodingError> {
        let member = self.member(Some(from))?.ok_or_else(own_parcel)?;
        let file = self.parcels.arriving(packed);
        fetch(&self.cluster, member.id, packed, &file).await?;
        let placed = self.put_in_place(file.clone(), folder).await;
        std::fs::remove_file(file).ok();
        self.forget_copy(packed.manifest.agent, &packed.manifest.session);
        placed
    }

    /// Ends the turn that goes on in a session, and waits until it rests.
    async fn leave(
        &self,
        asker: Asker<'_>,
        agent: AgentKind,
        id: &str,
    ) -> Result<Left, CodingError> {
        let was_working = self.is_working(agent, id).await?;
        if was_working {
            self.interrupt(asker, (agent, id)).await?;
            let until = Instant::now() + REST_LIMIT;
            while self.is_working(agent, id).await? {
                if Instant::now() >= until {
                    let text = "the agent does not end its turn: stop it first, then try again";
                    return Err(CodingError::new(Reason::Busy, text));
                }
                tokio::time::sleep(LOOK).await;
            }
        }
        let folder = self.origin_of(agent, id).await?.folder;
        Ok(Left { was_working, folder, offer: self.offer(agent, id).await? })
    }

    async fn offer(&self, agent: AgentKind, id: &str) -> Result<Offer, CodingError> {
        let folder = self.origin_of(agent, id).await?.folder;
        let sessions = Arc::clone(&self.sessions);
        let offer = move || {
            let homes = sessions.homes();
            handover::offer(homes, folder.as_deref().unwrap_or(&homes.user)).map_err(failed)
        };
        self.jobs.blocking("look at folder", offer).await.map_err(failed).flatten()
    }

    /// Returns which commits of a session's folder another machine has.
    pub(super) async fn known_there(
        self: &Arc<Self>,
        by: &str,
        on: &str,
        agent: AgentKind,
        id: &str,
    ) -> Result<Vec<String>, CodingError> {
        let offer = self.offer(agent, id).await?;
        self.ask(by, Some(on), Question::Move(Step::Know(offer))).await
    }

    async fn known_here(&self, offer: Offer) -> Result<Vec<String>, CodingError> {
        let sessions = Arc::clone(&self.sessions);
        let look =
            move || handover::known_commits(&offer.destination(sessions.homes()), &offer.commits);
        self.jobs.blocking("look at folder", look).await.map_err(failed)
    }

    pub(super) async fn pack(
        &self,
        agent: AgentKind,
        id: String,
        known: Vec<String>,
    ) -> Result<Packed, CodingError> {
        self.parcels.pack(Arc::clone(&self.sessions), (agent, id), known).await
    }

    /// Returns where a session comes from, whoever has it open.
    pub(super) async fn origin_of(
        &self,
        agent: AgentKind,
        id: &str,
    ) -> Result<Origin, CodingError> {
        let wanted = id.to_owned();
        let found = self.look(move |all, _| all.origin(agent, &wanted)).await?;
        found.ok_or_else(|| no_session(agent, id))
    }
}
