//! Answers what is asked about the agents of this machine.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use nexus_agents::runs::{Order, Prior, RunError};
use nexus_agents::sessions::{self, Origin, Page, Sessions};
use nexus_contract::agents::{
    AgentKind, Changes, Freedom, Run, RunStatus, Session, SessionStatus, Transcript,
};
use nexus_contract::coding::{
    Access, AgentsView, CodingError, Followed, Reason, SendRequest, Stopped,
};
use serde::Serialize;
use serde_json::Value;
use tokio::time::{Instant, timeout};

use super::parcels::failed;
use super::{Agents, Asker, Question, Wanted, log};

/// How many runs a list has.
const RUNS: usize = 20;
/// How much of a run's output a list shows.
const OUTPUT_CHARS: usize = 4_000;
/// How many messages of a session are sent at a time.
const MESSAGES: usize = 100;
/// How many sessions a list has at most.
const SESSIONS_MAX: usize = 500;
/// How long a question waits for news; whoever wants to know more asks again.
const WAIT: Duration = Duration::from_secs(10);
/// How much later than the end of its run a program may write something, in seconds.
const JUST_NOW: f64 = 2.0;
/// How often to look whether a program has written something, while somebody waits for it.
const LOOK: Duration = Duration::from_millis(200);

impl Agents {
    /// Answers a question, if whoever asks may know.
    ///
    /// # Errors
    /// Why not.
    pub(super) async fn answer(
        self: &Arc<Self>,
        asker: Asker<'_>,
        question: Question,
    ) -> Result<Value, CodingError> {
        self.door.check(asker, question.needs())?;
        match question {
            Question::Overview { fresh } => {
                let runs = self.runs.list(RUNS).into_iter().map(shortened).collect();
                let (agents, endpoints) =
                    (self.programs.agents(fresh).await, self.endpoint_views());
                json(&AgentsView { agents, endpoints, runs, device: None })
            }
            Question::Sessions(wanted) => json(&self.list(wanted).await?),
            Question::Session { agent, id, before, limit, since } => {
                if let Some(since) = since {
                    self.wait_for_change(agent, &self.latest(agent, id.clone()), since).await;
                    // It may have been taken back meanwhile.
                    self.door.check(asker, Access::Read)?;
                }
                let limit = limit.unwrap_or(MESSAGES).min(MESSAGES);
                json(&self.transcript(agent, self.latest(agent, id), Page { before, limit }).await?)
            }
            Question::Search { words, agent, limit } => {
                let limit = limit.min(SESSIONS_MAX);
                let mut hits =
                    self.look(move |all, now| all.search(&words, agent, limit, now)).await?;
                self.note_present(hits.iter_mut().map(|hit| &mut hit.session).collect()).await?;
                json(&hits)
            }
            Question::Run { id, after } => {
                let events = match after {
                    Some(after) => self.runs.follow(&id, after, WAIT).await.unwrap_or_default(),
                    None => Vec::new(),
                };
                self.door.check(asker, Access::Read)?;
                let run = self.runs.get(&id).ok_or_else(|| no_run(&id))?;
                json(&Followed { run, events })
            }
            Question::Send { id, order } => json(&self.take_order(asker, id, order).await?),
            Question::Approval { id } => json(&self.approvals.contents(&id).unwrap_or_default()),
            Question::Choose { id, answers } => json(&self.approvals.keep(&id, asker.by, answers)?),
            Question::Stop { run } => {
                self.check_own(asker, &run)?;
                json(&Stopped { stopped: self.runs.stop(&run) })
            }
            Question::Interrupt { agent, id, close } => {
                self.origin_of(agent, &id).await?;
                if !asker.is_person() {
                    let text = "only people may stop what somebody else has begun";
                    return Err(CodingError::new(Reason::NotAllowed, text));
                }
                let id = self.successor(agent, &id).unwrap_or(id);
                let Stopped { stopped } = self.interrupt(asker, (agent, &id)).await?;
                let is_closed = close && self.close(agent, &id).await;
                json(&Stopped { stopped: stopped || is_closed })
            }
            Question::Changes { agent, id } => json(&self.changes(agent, &id).await?),
            Question::Usage { per, days } => json(&self.usage_here(per, days).await?),
            Question::Move(step) => self.step(asker, step).await,
        }
    }

    /// Returns what has changed in the folder of a session since its last commit.
    async fn changes(&self, agent: AgentKind, id: &str) -> Result<Changes, CodingError> {
        let folder = self.origin_of(agent, id).await?.folder;
        let look = move || {
            let text = "nobody knows the folder of this session";
            let folder = folder.ok_or_else(|| CodingError::new(Reason::Failed, text))?;
            nexus_agents::changes::changes(&folder).map_err(failed)
        };
        self.jobs.blocking("read changes", look).await.map_err(failed).flatten()
    }

    /// Reads what the programs have written down.
    pub(super) async fn look<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Sessions, SystemTime) -> T + Send + 'static,
    ) -> Result<T, CodingError> {
        let sessions = Arc::clone(&self.sessions);
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(self.clock.wall_millis());
        let read = self.jobs.blocking("read sessions", move || work(&sessions, now)).await;
        read.map_err(|error| CodingError::new(Reason::Failed, error))
    }

    async fn list(&self, wanted: Wanted) -> Result<Vec<Session>, CodingError> {
        let id = wanted.id.map(|id| self.written_as(id));
        let wanted = sessions::Wanted {
            agent: wanted.agent,
            workspace: wanted.workspace.map(PathBuf::from),
            limit: wanted.limit.min(SESSIONS_MAX),
        };
        let mut found = self
            .look(move |all, now| all.list_named(own_part(id.as_deref()), &wanted, now))
            .await?;
        self.note_present(found.iter_mut().collect()).await?;
        Ok(found)
    }

    /// Notes in sessions what their files do not tell: who works there, and which have moved.
    async fn note_present(&self, mut sessions: Vec<&mut Session>) -> Result<(), CodingError> {
        let (open, turns) = (self.in_terminals().await?, self.look(|all, _| all.turns()).await?);
        let runs = self.runs.list(usize::MAX);
        for session in &mut sessions {
            session.status = match (turns.get(&session.id), session.status) {
                (Some(true), _) => SessionStatus::Running,
                (Some(false), SessionStatus::Running) => SessionStatus::Active,
                (_, written) => written,
            };
            note_work(session, &runs, &open);
        }
        self.note_moves(self.cluster.node(), sessions.into_iter());
        Ok(())
    }

    async fn transcript(
        &self,
        agent: AgentKind,
        id: String,
        page: Page,
    ) -> Result<Transcript, CodingError> {
        let wanted = id.clone();
        let found = self.look(move |all, now| all.read(agent, &wanted, page, now)).await?;
        let mut found = found.ok_or_else(|| no_session(agent, &id))?;
        self.note_present(vec![&mut found.session]).await?;
        let of_session = |run: &Run| run.agent == agent && is_about(run, &id);
        let runs = self.runs.list(RUNS).into_iter().filter(of_session).map(shortened);
        found.runs = runs.collect();
        found.runs.reverse();
        Ok(found)
    }

    /// Waits until something was written into a session, or a turn begins or ends.
    async fn wait_for_change(&self, agent: AgentKind, id: &str, since: f64) {
        let mut runs = self.runs.changes();
        let until = Instant::now() + WAIT;
        let was_busy = self.sessions.is_busy(agent, id);
        while Instant::now() < until && self.sessions.is_busy(agent, id) == was_busy {
            let id = id.to_owned();
            let written = self.look(move |all, _| all.changed(agent, &id)).await.ok().flatten();
            let is_new = |at: SystemTime| {
                let at = at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
                (at.as_secs_f64() - since).abs() > 0.000_5
            };
            if written.is_none_or(|(_, at)| is_new(at)) {
                return;
            }
            if timeout(LOOK, runs.changed()).await.is_ok() {
                return;
            }
        }
    }

    /// Returns where a session comes from, if it can go on here.
    async fn origin(&self, agent: AgentKind, id: &str) -> Result<Origin, CodingError> {
        if let Some(why) = self.closed(agent, &self.latest(agent, id.to_owned())) {
            return Err(CodingError::new(Reason::Busy, why));
        }
        let mut origin = self.origin_of(agent, id).await?;
        self.note_present(vec![&mut origin.session]).await?;
        if origin.session.open {
            let text = format!(
                "this session is open in a terminal, and would have two ends: write to the \
                 conversation {}:{id}, which gets your message there, or close it first",
                agent.id()
            );
            return Err(CodingError::new(Reason::Busy, text));
        }
        Ok(origin)
    }

    /// Checks that an agent stops nobody's runs but its own.
    fn check_own(&self, asker: Asker<'_>, run: &str) -> Result<(), CodingError> {
        let is_foreign = self.runs.get(run).is_some_and(|run| run.by != asker.by);
        if is_foreign && !asker.is_person() {
            let text = "somebody else has begun this run: only people may stop it";
            return Err(CodingError::new(Reason::NotAllowed, text));
        }
        Ok(())
    }

    /// Gives an agent a message.
    pub(super) async fn send(
        self: &Arc<Self>,
        asker: Asker<'_>,
        request: SendRequest,
    ) -> Result<Run, CodingError> {
        let (agent, endpoint) = self.called(&request.agent)?;
        let session_id = request.session_id.filter(|id| !id.is_empty());
        // An agent that reads only must not have another one do more.
        if let Some(session) = session_id.as_ref().filter(|_| request.now && asker.is_person())
            && let Some(run) = self.runs.add(agent, session, &request.text).await
        {
            return Ok(run);
        }
        let prior = match &session_id {
            Some(id) => Some(self.origin(agent, id).await?),
            None => None,
        };
        let order = Order {
            agent,
            endpoint: self.endpoint_for(endpoint, prior.as_ref().map(|prior| &prior.session))?,
            text: request.text,
            session_id: session_id.map(|id| self.successor(agent, &id).unwrap_or(id)),
            workspace: request.workspace.filter(|folder| !folder.is_empty()).map(PathBuf::from),
            within: Vec::new(),
            freedom: if asker.is_person() { request.freedom } else { Freedom::ReadOnly },
            by: asker.by.to_owned(),
            prior: prior.map(|origin| Prior {
                folder: origin.folder,
                title: origin.session.title,
                resumable: origin.session.resumable,
                last: origin.last,
            }),
        };
        let run = self.runs.start(order).map_err(refused)?;
        let (agents, begun) = (Arc::clone(self), run.clone());
        self.jobs.spawn("log run", async move {
            let (token, id) = (agents.jobs.token(), begun.id.clone());
            let log = log::follow_run(agents.cluster.clone(), agents.runs.clone(), begun);
            token.run_until_cancelled(log).await;
            if let Some(run) = agents.runs.get(&id) {
                agents.renew_soon(agent, &run.session_id);
            }
        });
        Ok(run)
    }
}

/// Returns an id without the program's name that conversations have before it.
pub(super) fn own_part(id: Option<&str>) -> &str {
    id.and_then(|id| id.rsplit(':').next()).unwrap_or_default()
}

fn is_about(run: &Run, session: &str) -> bool {
    run.session_id == session || run.asked_session_id == session
}

/// Notes in a session who works there: a run, or a program that has it open.
fn note_work(session: &mut Session, runs: &[Run], open: &BTreeSet<String>) {
    let is_there = |run: &&Run| run.agent == session.agent && is_about(run, &session.id);
    let own = || runs.iter().filter(is_there);
    if let Some(run) = own().find(|run| run.status == RunStatus::Running) {
        session.status = SessionStatus::Running;
        session.run = Some(run.id.clone());
        return;
    }
    session.open = open.contains(&session.id) && own().all(|run| run.ended_at.is_some());
    // Of a turn that was stopped, the program may write no end.
    let ended = own().find_map(|run| run.ended_at);
    // Nobody knows when one ended that died with its node.
    let has_died = !session.open
        && own().next().is_some_and(|run| {
            run.ended_at == Some(run.started_at)
                && run.text.starts_with(session.last_user.trim_end_matches('…'))
        });
    if session.status == SessionStatus::Running
        && ended.is_some_and(|ended| has_died || ended + JUST_NOW >= session.updated_at)
    {
        session.status = SessionStatus::Active;
    }
}

/// Returns a run with the end of its output only.
fn shortened(mut run: Run) -> Run {
    let count = run.output.chars().count();
    if count > OUTPUT_CHARS {
        run.output = run.output.chars().skip(count - OUTPUT_CHARS).collect();
    }
    run
}

pub(super) fn json(answer: &impl Serialize) -> Result<Value, CodingError> {
    serde_json::to_value(answer).map_err(|error| CodingError::new(Reason::Failed, error))
}

pub(super) fn no_session(agent: AgentKind, id: &str) -> CodingError {
    let id: String = id.chars().take(64).collect();
    CodingError::new(Reason::NoSession, format!("{agent} has no session {id:?} on this machine"))
}

fn no_run(id: &str) -> CodingError {
    let id: String = id.chars().take(64).collect();
    CodingError::new(
        Reason::NoRun,
        format!("this machine knows no run {id:?}: the last 50 are kept"),
    )
}

fn refused(error: RunError) -> CodingError {
    let reason = match error {
        RunError::NoProgram(_) => Reason::NotInstalled,
        RunError::TooLong(_) => Reason::TooLarge,
        RunError::NoSession(_) => Reason::NoSession,
        RunError::Outside(_) => Reason::NotAllowed,
        RunError::TooManyLive | RunError::TooManyWaiting | RunError::Stopping => Reason::Busy,
        RunError::NoText(_) | RunError::NoFolder(_) | RunError::OtherUser(_) => Reason::Usage,
    };
    CodingError::new(reason, error)
}
