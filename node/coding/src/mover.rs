//! Moves a session to another machine, where it resumes with its history.
//!
//! Once the log names the new owner, the old machine stops writing: its hooks block prompts, and
//! its node starts no runs. The new machine does not write until the session has arrived. If the
//! transfer fails, ownership returns to the old machine. An interrupted move is finished or undone
//! by the next one.

use std::sync::Arc;

use nexus_agents::handover::Placed;
use nexus_contract::agents::{AgentKind, Run, RunStatus, Transcript};
use nexus_contract::coding::{AgentsView, SendRequest};
use nexus_contract::moving::{CopyList, CopyView, MoveRequest, Moved};
use nexus_contract::{ApiError, ErrorCode, Hint, Reason};
use nexus_domain::command::agents::AgentCommand;
use nexus_domain::{Command, NodeId, tasks};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::{Call, Context};
use nexus_raft::MemberStatus;
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;

use crate::agents::Agents;
use crate::agents::transfer::steps::{Left, Work};
use crate::models::missing;
use crate::protocol::{Packed, Question, Sender, Step};

/// The prompt that resumes an interrupted turn after a move.
const GO_ON: &str = "You were interrupted because this conversation has moved to another machine, \
                     with the files of its folder. Look at what is done already, and go on.";
/// The prompt that resumes an interrupted turn after a failed move.
const STAY: &str = "You were interrupted for a move to another machine, which did not take place. \
                    Look at what is done already, and go on.";

/// The number of characters that identify a dropped prompt.
const DROPPED_PROMPT_CHARS: usize = 40;

/// One move.
struct Move<'a> {
    mover: &'a Mover,
    by: &'a str,
    request: &'a MoveRequest,
    /// The machine that has the session's files.
    from: MemberStatus,
    to: MemberStatus,
}

/// Moves sessions between machines.
#[derive(Debug, Clone)]
pub struct Mover {
    context: Context,
    agents: Arc<Agents>,
}

impl Mover {
    /// Creates the mover for this node.
    pub fn new(context: Context, agents: Arc<Agents>) -> Self {
        Self { context, agents }
    }

    /// Moves a session to another machine. The move continues if the caller disconnects.
    ///
    /// # Errors
    /// If the move fails. Ownership then returns to the source, or the error says how to return it.
    pub async fn move_session(&self, by: &str, request: MoveRequest) -> Result<Moved, ApiError> {
        let (mover, by, token) = (self.clone(), by.to_owned(), self.context.jobs.token());
        let (answer, answered) = oneshot::channel();
        self.context.jobs.spawn("move of a session", async move {
            let work = Box::pin(mover.move_now(&by, &request));
            if let Some(moved) = token.run_until_cancelled(work).await {
                // The caller may have disconnected.
                answer.send(moved).ok();
            }
        });
        let stops = |_gone| ApiError::busy("this node stops: move the session again");
        answered.await.map_err(stops).flatten()
    }

    async fn move_now(&self, by: &str, request: &MoveRequest) -> Result<Moved, ApiError> {
        let (agent, id) = (request.agent, request.session_id.as_str());
        let listed = self.machine(request.device.as_deref())?;
        let to = self.machine(Some(&request.to))?;
        self.agents.catch_up().await?;
        let members = self.context.cluster.local_status().members;
        let member = |id: Option<NodeId>| members.iter().find(|it| Some(it.id) == id).cloned();
        let holder = member(self.agents.owners.holder(agent, id));
        let awaited = match &holder {
            Some(holder) => {
                let awaited = Question::Move(Step::Awaited { agent, id: id.to_owned() });
                // Ignore a failure here: the next request reports it.
                member(self.agents.ask(by, Some(&holder.name), awaited).await.ok().flatten())
            }
            None => None,
        };
        let holder = holder.unwrap_or(listed);
        let from = awaited.unwrap_or_else(|| holder.clone());
        Move { mover: self, by, request, from, to }.run(holder.id).await
    }

    fn machine(&self, name: Option<&str>) -> Result<MemberStatus, ApiError> {
        if let Some(member) = self.agents.peers.member(name)? {
            return Ok(member);
        }
        let members = self.context.cluster.local_status().members;
        let own = members.into_iter().find(|member| member.id == self.context.cluster.node());
        let text = "this machine is no member of a cluster yet: try again in a moment";
        own.ok_or_else(|| ApiError::because(Reason::NoDevice, text))
    }
}

impl Move<'_> {
    /// Runs the move. `holder` is the owner in the log, or the original machine if there is none.
    async fn run(&self, holder: NodeId) -> Result<Moved, ApiError> {
        let (agent, id) = self.session();
        let (from, to) = (&self.from, &self.to);
        if from.id == to.id && holder == to.id {
            let text = format!("the session is on {} already: name another machine", to.name);
            return Err(ApiError::invalid(text));
        }
        let look =
            Question::Session { agent, id: id.clone(), before: None, limit: Some(0), since: None };
        let mut running = None;
        let copy = match self.mover.agents.ask::<Transcript>(self.by, Some(&from.name), look).await
        {
            Ok(found) if from.id == to.id => {
                self.give_back(holder).await?;
                return Ok(self.moved(found.session.workspace));
            }
            Ok(found) => {
                running = found.runs.into_iter().find(|run| run.status == RunStatus::Running);
                self.check_endpoint(found.session.endpoint).await.map(|()| None)?
            }
            Err(error) if error.is(Reason::DeviceOffline) => Some(self.copy(&error).await?),
            Err(error) => return Err(error),
        };
        let has_task = self.check_task()?;
        self.ask::<()>(to, Step::Await { agent, id, from: from.id }).await?;
        if holder != to.id {
            self.hand_over(holder, to.id).await?;
        }
        let mut work = Work::default();
        let brought = match copy {
            Some(copy) => self.take_copy(copy).await,
            None => self.bring(&mut work).await,
        };
        // An older node does not report which run it interrupted.
        work.turn_run = work.turn_run.take().or(running);
        // The worker resumes agents that work on tasks.
        work.turn = work.turn.filter(|_| !has_task);
        match brought {
            Ok(moved) => {
                let (run, trouble) = self.go_on(to, GO_ON, work).await;
                Ok(Moved { trouble, run, ..moved })
            }
            // A concurrent move may be in progress. Only the move that changed the owner undoes it.
            Err(error) if holder == to.id => Err(error),
            Err(error) => Err(self.undo(&error, work).await),
        }
    }

    /// Checks that the target has the session's model, because API keys are not transferred.
    async fn check_endpoint(&self, endpoint: Option<String>) -> Result<(), ApiError> {
        let Some(name) = endpoint else { return Ok(()) };
        let (to, question) = (&self.to.name, Question::Overview { fresh: false });
        let view: AgentsView = self.mover.agents.ask(self.by, Some(to), question).await?;
        if view.endpoints.iter().any(|it| it.name == name) {
            Ok(())
        } else {
            Err(missing(&name, to))
        }
    }

    /// Returns whether the session belongs to a task in progress. Fails if the target is not a
    /// worker for that task's project.
    fn check_task(&self) -> Result<bool, ApiError> {
        let (agent, id) = self.session();
        let read = self.mover.context.cluster.read_local(|view| {
            Ok((tasks::started_for(view, agent.id(), &id)?, tasks::workshops(view)?))
        });
        let (task, workshops) = read.map_err(ApiError::internal)?;
        let Some(started) = task.and_then(|task| task.work?.started) else { return Ok(false) };
        if workshops.get(&self.to.id).and_then(|it| it.offer_for(&started.project)).is_some() {
            return Ok(true);
        }
        let text = format!(
            "this agent works on a task of {}, for which {} starts no agents: type `nexus task \
             offer` in that repository there, then move it",
            started.project, self.to.name
        );
        Err(ApiError::invalid(text))
    }

    /// Finds the target's copy of a session whose machine is offline.
    async fn copy(&self, away: &ApiError) -> Result<CopyView, ApiError> {
        let (from, to) = (&self.from.name, &self.to.name);
        let list: CopyList = self.ask(&self.to, Step::Copies).await?;
        let is_it = |copy: &CopyView| {
            (copy.agent, copy.session_id.clone()) == self.session() && copy.from == *from
        };
        list.copies.into_iter().find(is_it).ok_or_else(|| {
            let text = format!(
                "{away}; {to} keeps no copy of the session. If {from} is gone for good, remove it \
                 from the cluster: then the session goes on from what another machine has of it"
            );
            ApiError::because(Reason::DeviceOffline, text)
        })
    }

    async fn take_copy(&self, copy: CopyView) -> Result<Moved, ApiError> {
        let ((agent, id), folder) = (self.session(), self.request.folder.clone());
        let moved = self.place(Step::TakeCopy { agent, id, folder }).await?;
        Ok(Moved { as_of: copy.as_of, ..moved })
    }

    /// Stops the session and transfers it. Stores the interrupted work in `work`.
    async fn bring(&self, work: &mut Work) -> Result<Moved, ApiError> {
        let (agent, id) = self.session();
        let left: Left = self
            .ask(&self.from, Step::Leave { agent, id: id.clone(), keeps_senders: true })
            .await?;
        *work = left.work;
        let known = match self.request.folder {
            // Commits in the default folder do not help when another folder is named.
            Some(_) => Vec::new(),
            None => self.ask(&self.to, Step::Know(left.offer)).await?,
        };
        let packed: Box<Packed> = self.ask(&self.from, Step::Pack { agent, id, known }).await?;
        let left_out = packed.manifest.left_out.clone();
        let (from, folder) = (self.from.name.clone(), self.request.folder.clone());
        Ok(Moved { left_out, ..self.place(Step::Take { from, packed, folder }).await? })
    }

    async fn place(&self, step: Step) -> Result<Moved, ApiError> {
        let placed: Placed = self.ask(&self.to, step).await?;
        let set_aside = placed.set_aside.map(|folder| folder.display().to_string());
        let (notes, left_out) = (placed.notes, placed.left_out);
        Ok(Moved { set_aside, notes, left_out, ..self.moved(placed.folder.display().to_string()) })
    }

    /// Returns the session to its source, and adds its current location to the error.
    async fn undo(&self, error: &ApiError, work: Work) -> ApiError {
        let (from, id) = (&self.from.name, &self.request.session_id);
        let now = if self.give_back(self.to.id).await.is_err() {
            format!("Nobody can write to the session until: nexus move {id} --to {from}")
        } else if let (_, Some(dropped)) = self.go_on(&self.from, STAY, work).await {
            format!("The session stays on {from}, where its turn was ended: {dropped}")
        } else {
            format!("The session stays on {from}")
        };
        error.wrap(format!("{error}. {now}"))
    }

    /// Resumes the interrupted turn and the waiting prompts. Prompts of other senders need those
    /// senders' permissions on the machine. Returns the first run, and names the dropped prompts.
    async fn go_on(
        &self,
        on: &MemberStatus,
        why: &str,
        work: Work,
    ) -> (Option<Run>, Option<String>) {
        let ((agent, id), agents) = (self.session(), &self.mover.agents);
        let sender =
            |run: &Run| Sender { node: run.from_node.unwrap_or(self.from.id), by: run.by.clone() };
        let guest = work.turn_run.as_ref().filter(|run| run.from_node.is_some()).map(sender);
        let turn = work.turn.map(|freedom| (guest, why.to_owned(), freedom));
        let waiting =
            work.waiting.into_iter().map(|run| (Some(sender(&run)), run.text, run.freedom));
        let trusted = [self.from.id, on.id, self.mover.context.cluster.node()];
        let (mut first, mut dropped) = (None, Vec::new());
        for (sender, text, freedom) in turn.into_iter().chain(waiting) {
            let start: String = text.chars().take(DROPPED_PROMPT_CHARS).collect();
            let (agent, session_id) = (agent.id().to_owned(), Some(id.clone()));
            let order = SendRequest { agent, text, session_id, freedom, ..SendRequest::default() };
            let (name, question) =
                match sender.filter(|it| it.by != self.by || !trusted.contains(&it.node)) {
                    Some(sender) => {
                        let name = format!("{} on {}", sender.by, agents.control.name(sender.node));
                        (name, Question::Move(Step::Resume { sender, order }))
                    }
                    None => (self.by.to_owned(), Question::send(None, order)),
                };
            match agents.ask::<Run>(self.by, Some(&on.name), question).await {
                Ok(run) => first = first.or(Some(run)),
                Err(error) => {
                    dropped.push(format!("the prompt {start:?} of {name} was dropped: {error}"));
                }
            }
        }
        (first, (!dropped.is_empty()).then(|| dropped.join("; ")))
    }

    /// Returns ownership to the machine that has the session's files.
    async fn give_back(&self, holder: NodeId) -> Result<(), ApiError> {
        let (agent, id) = self.session();
        self.hand_over(holder, self.from.id).await?;
        // An offline machine learns this from the log.
        self.ask::<()>(&self.from, Step::Stay { agent, id }).await.ok();
        Ok(())
    }

    /// Records the session's new owner in the log.
    async fn hand_over(&self, from: NodeId, to: NodeId) -> Result<(), ApiError> {
        let (agent, session) = self.session();
        let agent = agent.id().to_owned();
        let command = Command::Agents(AgentCommand::HandOver { agent, session, from, to });
        let caller = CallerState::Known(person_caller(self.by));
        let call = Call { id_is_optional: true, ..Call::new("nexus move", caller) };
        let done = self.mover.context.propose(&call, command).await;
        done.map(drop).map_err(|failed| {
            // Clients expect `busy` for every failure of this step; the reason distinguishes them.
            let error = failed.error.with_code(ErrorCode::Busy);
            if error.is(Reason::NotAllowed) && error.field() == Some("node") {
                return error.with_hint(Hint::GrantSteer { to: self.mover.agents.peers.name() });
            }
            error
        })
    }

    async fn ask<T: DeserializeOwned>(
        &self,
        machine: &MemberStatus,
        step: Step,
    ) -> Result<T, ApiError> {
        let answer = self.mover.agents.ask(self.by, Some(&machine.name), Question::Move(step));
        answer.await.map_err(|error| match error.code == ErrorCode::Internal {
            true => error.wrap(format!("on {}: {error}", machine.name)),
            false => error,
        })
    }

    fn session(&self) -> (AgentKind, String) {
        (self.request.agent, self.request.session_id.clone())
    }

    fn moved(&self, workspace: String) -> Moved {
        let (agent, session_id) = self.session();
        Moved {
            agent,
            session_id,
            device: self.to.name.clone(),
            workspace,
            left_out: Vec::new(),
            as_of: None,
            set_aside: None,
            notes: Vec::new(),
            trouble: None,
            run: None,
        }
    }
}
