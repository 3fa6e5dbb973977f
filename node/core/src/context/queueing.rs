//! Queues a change to a task while no majority is reachable, if its caller has asked for that.
//!
//! The log forgets a request id after a day, but a machine may be offline for weeks. So a command
//! is proposed only right after a quorum has answered. Almost every queued command was then never
//! tried, and is safe to send however late.

use std::time::Duration;

use data_encoding::BASE64;
use nexus_contract::outbox::{ActionKind, QueuedAction};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::board::Move;
use nexus_domain::command::{BoardCommand, TaskCommand};
use nexus_domain::tasks::{self, Workflow};
use nexus_domain::{Command, TaskId, codec};
use nexus_node_format::time;
use nexus_raft::Committed;

use super::{Call, Context};
use crate::errors::WriteError;
use crate::outbox::StoredAction;

/// The time to wait for a quorum, long enough for an election.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(4);
/// The same while this node already knows that it has no quorum.
const OUTAGE_TIMEOUT: Duration = Duration::from_millis(500);
/// The time in which an attempt may be repeated, in ticks: half the life of its request id.
const RETRY_TICKS: u64 = nexus_domain::limits::CLIENT_ID_TICKS / 2;

impl Context {
    /// Returns the deadline for a request id that is tried for the first time now.
    pub(crate) fn retry_deadline(&self) -> u64 {
        self.cluster.tick().saturating_add(RETRY_TICKS)
    }

    /// Proposes a command, or queues it and fails. The caller finds it in [`Context::actions`].
    pub(super) async fn propose_or_queue(
        &self,
        call: &Call<'_>,
        mut command: Command,
    ) -> Result<Committed, WriteError> {
        let (Some((kind, text)), Some(request_id)) = (self.describe(&command), call.request_id)
        else {
            return self.propose_now(call, command).await;
        };

        let by = call.require_caller()?.id.clone();
        let queued = || ApiError::new(ErrorCode::NoQuorum, "the change is queued on this machine");
        if self.actions.find(&by, request_id).is_some() {
            return Err(queued().into());
        }

        let mut last_tick = None;
        let is_cut_off = self.cluster.unavailable_reason().is_some();
        let timeout = if is_cut_off { OUTAGE_TIMEOUT } else { QUORUM_TIMEOUT };
        // With earlier actions still queued, this one must queue too, or it would overtake them.
        if self.actions.next().is_none() && self.cluster.ready(timeout).await {
            let call = Call { last_tick: self.retry_deadline(), ..call.clone() };
            match self.propose_now(&call, command.clone()).await {
                Err(error) if error.code() == ErrorCode::NoQuorum => {}
                Err(error) if error.code() == ErrorCode::UnknownOutcome => {
                    last_tick = Some(call.last_tick);
                }
                outcome => return outcome,
            }
        }

        // Pin the revision that this machine knows, so that the move cannot apply to a later
        // submission. A command that was tried must not change.
        if let Command::Board(BoardCommand::Move { task, revision: revision @ None, .. }) =
            &mut command
            && last_tick.is_none()
        {
            *revision = self.work_of(*task).map(|work| work.revision());
        }

        let queued_at = time::text(self.clock.wall_millis());
        let action = StoredAction {
            shown: QueuedAction { id: 0, by, kind, text, queued_at, refusal: None },
            request_id: request_id.to_owned(),
            command: BASE64.encode(&codec::encode_value(&command)),
            last_tick,
        };
        let Err(error) = self.actions.add(action).await else { return Err(queued().into()) };
        if last_tick.is_none() {
            return Err(error.to_api_error().into());
        }
        let why = nexus_rt::error_chain(&error);
        let cause = crate::problems::stale_cause(&self.cluster);
        let text = format!("{cause}, and the change cannot be queued: {why}");
        Err(ApiError::new(ErrorCode::UnknownOutcome, text).into())
    }

    pub(crate) fn work_of(&self, task: TaskId) -> Option<Workflow> {
        self.cluster.read_local(|view| tasks::task(view, task)).ok()??.workflow
    }

    /// Returns the kind and the text of a command that may be queued.
    fn describe(&self, command: &Command) -> Option<(ActionKind, String)> {
        let joined = |parts: Vec<&String>| Vec::from_iter(parts.into_iter().cloned()).join("\n");
        if let Command::Task(TaskCommand::Create { title, text, .. }) = command {
            return Some((ActionKind::Add, joined(title.iter().chain(text).collect())));
        }

        let Command::Board(command) = command else { return None };
        if let BoardCommand::Create(plan) = command {
            let parts = [&plan.title].into_iter().chain(&plan.text).chain(&plan.criteria);
            return Some((ActionKind::Add, joined(parts.collect())));
        }
        if let BoardCommand::Comment { task, comment, .. } = command {
            let line = comment.line.map(|line| format!(":{line}")).unwrap_or_default();
            let place = comment.file.as_ref().map(|file| format!("{file}{line}: "));
            let text = place.unwrap_or_default() + &comment.text;
            return Some((ActionKind::Comment { task: task.to_string() }, text));
        }

        let BoardCommand::Move { task, epoch, text, what, revision } = command else { return None };
        if *what == Move::Return {
            return Some((ActionKind::Reply { task: task.to_string() }, text.clone()));
        }
        // An approval is queued only if its caller means the commit that this machine knows.
        let work = self.work_of(*task)?;
        let is_meant = *revision == Some(work.revision()) || *epoch == Some(work.epoch);
        if *what != Move::Accept || !is_meant {
            return None;
        }
        let commit = work.code?.result?.commit.0;
        Some((ActionKind::Approve { task: task.to_string(), commit }, text.clone()))
    }
}
