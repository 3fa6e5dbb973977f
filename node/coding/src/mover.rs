//! Moves a session to another machine, where it resumes with its history.
//!
//! Once the log names the new owner, the old machine stops writing: its hooks block prompts, and
//! its node starts no runs. The new machine does not write until the session has arrived. If the
//! transfer fails, ownership returns to the old machine. An interrupted move is finished or undone
//! by the next one.

use std::sync::Arc;

use nexus_agents::transfer::Placed;
use nexus_contract::agents::{AgentKind, Run, Transcript};
use nexus_contract::coding::{AgentsView, SendRequest};
use nexus_contract::moving::{CopyList, CopyView, MoveRequest, Moved};
use nexus_contract::{ApiError, ErrorCode, Hint, Reason};
use nexus_domain::command::agents::AgentCommand;
use nexus_domain::{Command, Fault, NodeId, Read, TaskId, repos};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::{Call, Context};
use nexus_raft::MemberStatus;
use nexus_rt::boxed;
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;

use crate::components::Components;
use crate::models::missing_endpoint_error;
use crate::peers::Peers;
use crate::protocol::{
    AgentRequest, InterruptedWork, Sender, SessionArchive, SuspendedSession, TransferStep,
};
use crate::router::Router;
use crate::sessions::ids::session_key;
use crate::sessions::owners::SessionOwners;

/// The prompt that resumes an interrupted turn after a move.
const MOVED_PROMPT: &str = "You were interrupted because this session has moved to another \
                            machine, with the files of its folder. Check what is already done, \
                            then continue.";
/// The prompt that resumes an interrupted turn after a failed move.
const MOVE_FAILED_PROMPT: &str = "You were interrupted for a move to another machine, but the move \
                                  failed. Check what is already done, then continue.";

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
    peers: Arc<Peers>,
    owners: Arc<SessionOwners>,
    router: Arc<Router>,
}

impl Mover {
    pub(crate) fn new(components: &Components, router: &Arc<Router>) -> Self {
        Self {
            context: components.context.clone(),
            peers: Arc::clone(&components.peers),
            owners: Arc::clone(&components.owners),
            router: Arc::clone(router),
        }
    }

    /// Moves a session to another machine. The move continues if the caller disconnects.
    ///
    /// # Errors
    /// If the move fails. Ownership then returns to the source, or the error says how to return it.
    #[boxed]
    pub async fn move_session(&self, by: &str, request: MoveRequest) -> Result<Moved, ApiError> {
        let mover = self.clone();
        let by = by.to_owned();
        let token = self.context.jobs.token();
        let (answer, answered) = oneshot::channel();
        self.context.jobs.spawn("move of a session", async move {
            let work = Box::pin(mover.execute(&by, &request));
            if let Some(moved) = token.run_until_cancelled(work).await {
                // The caller may have disconnected.
                answer.send(moved).ok();
            }
        });
        let stopping_error = |_gone| ApiError::busy("the node is stopping: try the move again");
        answered.await.map_err(stopping_error).flatten()
    }

    async fn execute(&self, by: &str, request: &MoveRequest) -> Result<Moved, ApiError> {
        let agent = request.agent;
        let id = request.session_id.as_str();
        let listed = self.machine(request.device.as_deref())?;
        let to = self.machine(Some(&request.to))?;
        self.peers.catch_up().await?;
        let members = self.context.cluster.local_status().members;
        let member = |id: Option<NodeId>| members.iter().find(|it| Some(it.id) == id).cloned();
        let owner = member(self.owners.owner(agent, id));
        let expected_from = match &owner {
            Some(owner) => {
                let expected_from =
                    AgentRequest::Transfer(TransferStep::ExpectedFrom { agent, id: id.to_owned() });
                // Ignore a failure here: the next request reports it.
                member(self.router.ask(by, Some(&owner.name), expected_from).await.ok().flatten())
            }
            None => None,
        };
        let owner = owner.unwrap_or(listed);
        let from = expected_from.unwrap_or_else(|| owner.clone());
        Move { mover: self, by, request, from, to }.run(owner.id).await
    }

    fn machine(&self, name: Option<&str>) -> Result<MemberStatus, ApiError> {
        if let Some(member) = self.peers.find_remote(name)? {
            return Ok(member);
        }
        let members = self.context.cluster.local_status().members;
        let own = members.into_iter().find(|member| member.id == self.context.cluster.node());
        let text = "this machine has not joined a cluster yet: try again in a moment";
        own.ok_or_else(|| ApiError::because(Reason::NoDevice, text))
    }
}

impl Move<'_> {
    /// Runs the move. `owner` is the session's owner in the log, or else its original machine.
    async fn run(&self, owner: NodeId) -> Result<Moved, ApiError> {
        let (agent, id) = self.session();
        let from = &self.from;
        let to = &self.to;
        if from.id == to.id && owner == to.id {
            let text = format!("the session is already on {}: choose another machine", to.name);
            return Err(ApiError::invalid(text));
        }
        let probe = AgentRequest::Session {
            agent,
            id: id.clone(),
            before: None,
            limit: Some(0),
            since: None,
        };
        let copy = match self.mover.router.ask::<Transcript>(self.by, Some(&from.name), probe).await
        {
            Ok(found) if from.id == to.id => {
                self.return_ownership(owner).await?;
                return Ok(self.result(found.session.workspace));
            }
            Ok(found) => self.check_endpoint(found.session.endpoint).await.map(|()| None)?,
            Err(error) if error.is(Reason::DeviceOffline) => Some(self.find_copy(&error).await?),
            Err(error) => return Err(error),
        };
        self.check_task()?;
        self.send_step::<()>(to, TransferStep::Expect { agent, id, from: from.id }).await?;
        if owner != to.id {
            self.transfer_ownership(owner, to.id, false).await?;
        }
        let mut work = InterruptedWork::default();
        let transferred = match copy {
            Some(copy) => self.install_copy(copy).await,
            None => self.transfer(&mut work).await,
        };
        match transferred {
            Ok(moved) => {
                let (run, trouble) = self.resume_work(to, MOVED_PROMPT, work).await;
                Ok(Moved { trouble, run, ..moved })
            }
            // A concurrent move may be in progress. Only the move that changed the owner undoes it.
            Err(error) if owner == to.id => Err(error),
            Err(error) => Err(self.undo(&error, work).await),
        }
    }

    /// Checks that the target has the session's model, because API keys are not transferred.
    async fn check_endpoint(&self, endpoint: Option<String>) -> Result<(), ApiError> {
        let Some(name) = endpoint else { return Ok(()) };
        let to = &self.to.name;
        let request = AgentRequest::Overview { fresh: false };
        let view: AgentsView = self.mover.router.ask(self.by, Some(to), request).await?;
        if view.endpoints.iter().any(|it| it.name == name) {
            Ok(())
        } else {
            Err(missing_endpoint_error(&name, to))
        }
    }

    /// Fails if a task's checkpoints carry the session.
    fn check_task(&self) -> Result<(), ApiError> {
        let (agent, id) = self.session();
        let owner = session_key(agent, &id);
        let held = self.mover.context.cluster.read_local(|view| repository_task_of(view, &owner));
        if let Some(task) = held.map_err(ApiError::internal)? {
            return Err(ApiError::invalid(format!(
                "this session belongs to task {task}, and moves only with that task: it continues \
                 on another worker of its repository when {} stops or sleeps",
                self.from.name
            )));
        }
        Ok(())
    }

    /// Finds the target's copy of a session whose machine is offline.
    async fn find_copy(&self, offline: &ApiError) -> Result<CopyView, ApiError> {
        let from = &self.from.name;
        let to = &self.to.name;
        let list: CopyList = self.send_step(&self.to, TransferStep::ListCopies).await?;
        let matches = |copy: &CopyView| {
            (copy.agent, copy.session_id.clone()) == self.session() && copy.from == *from
        };
        list.copies.into_iter().find(matches).ok_or_else(|| {
            let text = format!(
                "{offline}. {to} has no copy of the session. If {from} is permanently gone, remove \
                 it from the cluster, and the session can continue from the history that another \
                 machine has"
            );
            ApiError::because(Reason::DeviceOffline, text)
        })
    }

    async fn install_copy(&self, copy: CopyView) -> Result<Moved, ApiError> {
        let (agent, id) = self.session();
        let folder = self.request.folder.clone();
        let moved = self.install(TransferStep::InstallCopy { agent, id, folder }).await?;
        Ok(Moved { as_of: copy.as_of, ..moved })
    }

    /// Stops the session and transfers it. Stores the interrupted work in `work`.
    async fn transfer(&self, work: &mut InterruptedWork) -> Result<Moved, ApiError> {
        let (agent, id) = self.session();
        let suspended: SuspendedSession =
            self.send_step(&self.from, TransferStep::Suspend { agent, id: id.clone() }).await?;
        *work = suspended.work;
        let known_commits = match self.request.folder {
            // Commits in the default folder do not help when another folder is named.
            Some(_) => Vec::new(),
            None => self.send_step(&self.to, TransferStep::KnownCommits(suspended.offer)).await?,
        };
        let archive: Box<SessionArchive> =
            self.send_step(&self.from, TransferStep::Pack { agent, id, known_commits }).await?;
        let left_out = archive.manifest.left_out.clone();
        let from = self.from.name.clone();
        let folder = self.request.folder.clone();
        Ok(Moved {
            left_out,
            ..self.install(TransferStep::Install { from, archive, folder }).await?
        })
    }

    async fn install(&self, step: TransferStep) -> Result<Moved, ApiError> {
        let placed: Placed = self.send_step(&self.to, step).await?;
        let set_aside = placed.set_aside.map(|folder| folder.display().to_string());
        let notes = placed.notes;
        let left_out = placed.left_out;
        Ok(Moved { set_aside, notes, left_out, ..self.result(placed.folder.display().to_string()) })
    }

    /// Returns the session to its source, and adds its current location to the error.
    async fn undo(&self, error: &ApiError, work: InterruptedWork) -> ApiError {
        let from = &self.from.name;
        let id = &self.request.session_id;
        let now = if self.return_ownership(self.to.id).await.is_err() {
            format!("The session is read-only until you run `nexus move {id} --to {from}`")
        } else if let (_, Some(dropped)) =
            self.resume_work(&self.from, MOVE_FAILED_PROMPT, work).await
        {
            format!("The session stays on {from}, where its turn was stopped: {dropped}")
        } else {
            format!("The session stays on {from}")
        };
        error.wrap(format!("{error}. {now}"))
    }

    /// Resumes the interrupted turn and the waiting prompts. Prompts of other senders need those
    /// senders' permissions on the machine. Returns the first run, and names the dropped prompts.
    async fn resume_work(
        &self,
        on: &MemberStatus,
        resume_prompt: &str,
        work: InterruptedWork,
    ) -> (Option<Run>, Option<String>) {
        let (agent, id) = self.session();
        let Mover { peers, router, .. } = self.mover;
        let sender = |run: &Run| Sender {
            node: run.from_node.map_or(self.from.id, NodeId),
            by: run.by.clone(),
        };
        let remote_sender =
            work.interrupted_run.as_ref().filter(|run| run.from_node.is_some()).map(sender);
        let turn = work
            .turn_mode
            .map(|permission_mode| (remote_sender, resume_prompt.to_owned(), permission_mode));
        let queued =
            work.queued.into_iter().map(|run| (Some(sender(&run)), run.text, run.permission_mode));
        let trusted = [self.from.id, on.id, self.mover.context.cluster.node()];
        let mut first = None;
        let mut dropped = Vec::new();
        for (sender, text, permission_mode) in turn.into_iter().chain(queued) {
            let start = nexus_text::truncate(&text, DROPPED_PROMPT_CHARS);
            let agent = agent.id().to_owned();
            let session_id = Some(id.clone());
            let prompt =
                SendRequest { agent, text, session_id, permission_mode, ..SendRequest::default() };
            let (name, request) =
                match sender.filter(|it| it.by != self.by || !trusted.contains(&it.node)) {
                    Some(sender) => {
                        let name = format!("{} on {}", sender.by, peers.name_of(sender.node));
                        (name, AgentRequest::Transfer(TransferStep::Resume { sender, prompt }))
                    }
                    None => (self.by.to_owned(), AgentRequest::send(None, prompt)),
                };
            match router.ask::<Run>(self.by, Some(&on.name), request).await {
                Ok(run) => first = first.or(Some(run)),
                Err(error) => {
                    dropped.push(format!("the prompt {start:?} of {name} was dropped: {error}"));
                }
            }
        }
        (first, (!dropped.is_empty()).then(|| dropped.join("; ")))
    }

    /// Returns ownership to the machine that has the session's files.
    async fn return_ownership(&self, owner: NodeId) -> Result<(), ApiError> {
        let (agent, id) = self.session();
        self.transfer_ownership(owner, self.from.id, true).await?;
        // An offline machine learns this from the log.
        self.send_step::<()>(&self.from, TransferStep::Reopen { agent, id }).await.ok();
        Ok(())
    }

    /// Records the session's new owner in the log.
    async fn transfer_ownership(
        &self,
        from: NodeId,
        to: NodeId,
        is_undo: bool,
    ) -> Result<(), ApiError> {
        let (agent, session) = self.session();
        let agent = agent.id().to_owned();
        let is_undo = is_undo.then_some(true);
        let command =
            Command::Agents(AgentCommand::MoveSession { agent, session, from, to, is_undo });
        let caller = CallerState::Known(person_caller(self.by));
        let call = Call { id_is_optional: true, ..Call::new("nexus move", caller) };
        let done = self.mover.context.propose(&call, command).await;
        done.map(drop).map_err(|failed| {
            // Clients expect `busy` for every failure of this step; the reason distinguishes them.
            let error = failed.error.with_code(ErrorCode::Busy);
            if error.is(Reason::NotAllowed) && error.field() == Some("node") {
                return error.with_hint(Hint::GrantSteer { to: self.mover.peers.own_name() });
            }
            error
        })
    }

    async fn send_step<T: DeserializeOwned>(
        &self,
        machine: &MemberStatus,
        step: TransferStep,
    ) -> Result<T, ApiError> {
        let answer =
            self.mover.router.ask(self.by, Some(&machine.name), AgentRequest::Transfer(step));
        answer.await.map_err(|error| match error.code == ErrorCode::Internal {
            true => error.wrap(format!("on {}: {error}", machine.name)),
            false => error,
        })
    }

    fn session(&self) -> (AgentKind, String) {
        (self.request.agent, self.request.session_id.clone())
    }

    fn result(&self, workspace: String) -> Moved {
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

/// Returns the unfinished task of an added repository for which an agent was started.
fn repository_task_of(state: &dyn Read, agent: &str) -> Result<Option<TaskId>, Fault> {
    for repo in repos::all(state)? {
        for task in repos::unfinished_tasks_of(state, &repo.id) {
            let task = task?;
            let Some(work) = &task.workflow else { continue };
            if work.started.is_some() && work.owner.as_deref() == Some(agent) {
                return Ok(Some(task.id));
            }
        }
    }
    Ok(None)
}
