//! Orders for the agents of this machine: who may give which, and who has given which run.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nexus_agents::runs::{Order, Prior, RunError};
use nexus_agents::sessions::{FRESH, Origin};
use nexus_contract::agents::{AgentKind, Freedom, Run, Session, SessionStatus};
use nexus_contract::coding::{CodingError, Reason, SendRequest};
use nexus_contract::rights::Access;
use nexus_domain::NodeId;
use tokio::time::Instant;

use super::rights::{Rights, needed_for};
use super::{Agents, Asker, audit, log};
use crate::service::time;

/// How many orders are remembered of either kind: more than can work and wait on a machine.
const ORDERS_MAX: usize = 200;
/// How many runs a guest may have on a machine, so that there is room for those who steer it.
const OF_GUEST_MAX: usize = 2;
/// How many orders a machine that may only send has in a minute; fewer than runs are kept.
const RATE_MAX: usize = 20;
const RATE_SPAN: Duration = Duration::from_secs(60);

/// An order that this machine has taken.
#[derive(Debug)]
pub(super) struct Begun {
    order: String,
    run: String,
    /// From where it came.
    node: NodeId,
    by: String,
    at: Instant,
}

impl Agents {
    /// Begins the run of an order, unless the same order has come before.
    pub(super) async fn take_order(
        self: &Arc<Self>,
        asker: Asker<'_>,
        id: String,
        order: SendRequest,
    ) -> Result<Run, CodingError> {
        // One at a time, so that an order that comes again finds its run.
        let mut begun = self.begun.lock().await;
        let rights = self.door.check(asker, &[Access::Send])?;
        let known = begun.iter().find(|known| known.order == id && known.by == asker.by);
        if let Some(run) = known.and_then(|known| self.runs.get(&known.run)) {
            return Ok(run);
        }
        self.check_room(asker, &rights, &begun)?;
        let run = self.send(asker, &rights, order).await?;
        begun.retain(|known| known.at.elapsed() < RATE_SPAN || self.runs.get(&known.run).is_some());
        let (node, by, at) = (asker.node, asker.by.to_owned(), Instant::now());
        remember(&mut begun, Begun { order: id, run: run.id.clone(), node, by, at });
        Ok(run)
    }

    /// Returns whether somebody has ordered a run, from the machine from which they ask.
    pub(super) async fn has_ordered(&self, asker: Asker<'_>, run: &str) -> bool {
        let is_it =
            |it: &Begun| it.run == run && (it.node, it.by.as_str()) == (asker.node, asker.by);
        self.begun.lock().await.iter().any(is_it)
    }

    /// Stops the runs that those who have ordered them could not order any more.
    pub(super) async fn stop_forbidden(&self) {
        let begun = self.begun.lock().await;
        for Begun { run, node, by, .. } in begun.iter() {
            let Some(run) = self.runs.get(run).filter(|run| run.ended_at.is_none()) else {
                continue;
            };
            let rights = self.door.rights(Asker { node: *node, by, insists: false });
            let rights = rights.unwrap_or_default();
            if !rights.covers(needed_for(run.freedom), run.agent, &run.workspace) {
                self.runs.stop(&run.id);
            }
        }
    }

    /// Checks the limits of guests: conversations, and machines that do not steer here. Such a
    /// machine counts as one, whatever names it gives.
    fn check_room(
        &self,
        asker: Asker<'_>,
        rights: &Rights,
        begun: &VecDeque<Begun>,
    ) -> Result<(), CodingError> {
        let steers = rights.has(Access::Steer);
        if steers && asker.is_person() {
            return Ok(());
        }
        let is_own = |it: &&Begun| if steers { it.by == asker.by } else { it.node == asker.node };
        let own = || begun.iter().filter(is_own);
        let is_live =
            |it: &&Begun| self.runs.get(&it.run).is_some_and(|run| run.ended_at.is_none());
        let text = if own().filter(is_live).count() >= OF_GUEST_MAX {
            format!("you have {OF_GUEST_MAX} runs there: wait for one, or stop it")
        } else if !steers && own().filter(|it| it.at.elapsed() < RATE_SPAN).count() >= RATE_MAX {
            format!("you have begun {RATE_MAX} runs there within a minute: wait a little")
        } else {
            return Ok(());
        };
        Err(CodingError::new(Reason::Busy, text))
    }

    /// Gives an agent a message.
    async fn send(
        self: &Arc<Self>,
        asker: Asker<'_>,
        rights: &Rights,
        request: SendRequest,
    ) -> Result<Run, CodingError> {
        let (agent, endpoint) = self.called(&request.agent)?;
        let session_id = request.session_id.filter(|id| !id.is_empty());
        // An agent that reads only must not have another one do more.
        let freedom = if asker.is_person() { request.freedom } else { Freedom::ReadOnly };
        // The turn that goes on has the freedom of whoever began it.
        let may_join = request.now && asker.is_person() && rights.has(Access::Steer);
        if let Some(session) = session_id.as_ref().filter(|_| may_join)
            && let Some(run) = self.runs.add(agent, session, &request.text).await
        {
            return Ok(run);
        }
        let mut workspace = request.workspace.filter(|folder| !folder.is_empty());
        let (needed, mut stays_held) = (needed_for(freedom), false);
        let within = rights.roots(needed, agent);
        if !rights.has(Access::Steer) {
            let home = match &session_id {
                Some(id) => self.origin_of(agent, id).await?.session.workspace,
                None => {
                    let first = || Some(within.first()?.display().to_string());
                    workspace = workspace.or_else(first);
                    workspace.clone().unwrap_or_default()
                }
            };
            // A session tells its history, wherever it goes on.
            let folders = [workspace.as_ref().unwrap_or(&home), &home];
            let covers = |access| folders.iter().all(|folder| rights.covers(access, agent, folder));
            if !covers(needed) {
                return Err(self.door.beyond(asker, rights, needed));
            }
            stays_held = !covers(Access::Full);
        }
        let (prior, _claimed) = match &session_id {
            Some(id) => {
                (Some(self.origin(agent, id).await?), Some(self.claim(asker, agent, id).await?))
            }
            None => (None, None),
        };
        let order = Order {
            agent,
            endpoint: self.endpoint_for(endpoint, prior.as_ref().map(|prior| &prior.session))?,
            text: request.text,
            session_id: session_id.map(|id| self.successor(agent, &id).unwrap_or(id)),
            workspace: workspace.map(PathBuf::from),
            within,
            freedom,
            stays_held,
            by: asker.by.to_owned(),
            prior: prior.map(|origin| Prior {
                is_in_turn: self.is_in_turn(&origin.session),
                folder: origin.folder,
                title: origin.session.title,
                resumable: origin.session.resumable,
                last: origin.last,
            }),
        };
        // A program that others call so too is asked first whose it is.
        self.programs.find(agent).await;
        let run = self.runs.start(order).map_err(refused)?;
        self.follow_to_end(run.clone(), asker.node);
        Ok(run)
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

    /// Returns whether only its file says that a turn goes on in a session.
    fn is_in_turn(&self, session: &Session) -> bool {
        let age = self.clock.wall_millis().saturating_sub(time::from_seconds(session.updated_at));
        session.status == SessionStatus::Running
            && Duration::from_millis(age) < FRESH
            && !self.runs.is_live(session.agent, &session.id)
            // One that has moved here was stopped in the middle of its turn.
            && self.holder(session.agent, &session.id).is_none()
    }

    /// Tells the log and the audit of a run, and renews the copy of its session at its end.
    fn follow_to_end(self: &Arc<Self>, run: Run, from: NodeId) {
        let agents = Arc::clone(self);
        self.jobs.spawn("log run", async move {
            let (token, id) = (agents.jobs.token(), run.id.clone());
            let log = log::follow_run(agents.cluster.clone(), agents.runs.clone(), run);
            let audit = async {
                let mut changes = agents.runs.changes();
                let is_live = || agents.runs.get(&id).is_some_and(|run| run.ended_at.is_none());
                while is_live() && changes.changed().await.is_ok() {}
                if let Some(run) = agents.runs.get(&id) {
                    agents.note(audit::of_end(&run), agents.door.name(from), agents.name());
                }
            };
            Box::pin(token.run_until_cancelled(async { tokio::join!(log, audit) })).await;
            if let Some(run) = agents.runs.get(&id) {
                agents.renew_soon(run.agent, &run.session_id);
            }
        });
    }
}

/// Adds the newest, and forgets the oldest.
pub(super) fn remember<T>(all: &mut VecDeque<T>, new: T) {
    all.push_front(new);
    all.truncate(ORDERS_MAX);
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
