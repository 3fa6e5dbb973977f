//! Approvals: an agent waits for permission, or for the answer to a question.
//!
//! The log records the pending approval, so that the web UI of every node can show it, and the
//! first answer, which is the one that counts. The answer is kept until the agent's machine has
//! read it and closes the approval.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::{check_name, check_person, permissions};
use crate::cluster::{self, events};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::DueKind;
use crate::protocol::command::agents::{End, Level, Verdict};
use crate::protocol::event::Event;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::{calendar, limits};
use crate::work::agents::tables;

/// An agent's pending or answered request for approval.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Approval {
    /// The machine of the agent.
    #[n(0)]
    pub node: NodeId,
    /// The approval's id, unique on that machine.
    #[n(1)]
    pub id: String,
    /// The agent, such as `claude`.
    #[n(2)]
    pub agent: String,
    /// The agent's session.
    #[n(3)]
    pub session: String,
    /// The tool that the agent wants to use.
    #[n(4)]
    pub tool: String,
    /// The time of the request, in milliseconds since 1970.
    #[n(5)]
    pub asked_at: u64,
    /// The same time, as a tick.
    #[n(6)]
    pub asked_tick: u64,
    /// The answer, once there is one.
    #[n(7)]
    pub answer: Option<Answer>,
}

/// The first answer to an approval. Later answers are refused.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Answer {
    /// The decision.
    #[n(0)]
    pub verdict: Verdict,
    /// The id of the person who answered.
    #[n(1)]
    pub by: String,
    /// The time of the answer, in milliseconds since 1970.
    #[n(2)]
    pub at: u64,
}

/// Returns the pending approvals of all machines, ordered by machine; at most 500.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn waiting(state: &dyn Read) -> Result<Vec<Approval>, Fault> {
    let rows = tables::APPROVALS.rows(state, tables::APPROVALS.all(), Direction::Forward);
    let approvals = rows.map(|row| Ok(row?.1));
    let open = approvals.filter(|row: &Result<Approval, Fault>| {
        row.as_ref().map_or(true, |approval| approval.answer.is_none())
    });
    open.take(limits::APPROVALS_LIST_MAX).collect()
}

/// Returns a machine's pending approvals, and the answered ones that it has not closed yet.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn approvals(state: &dyn Read, node: NodeId) -> Result<Vec<Approval>, Fault> {
    let range = tables::APPROVALS.prefix_range::<NodeId>(node);
    let rows = tables::APPROVALS.rows(state, range, Direction::Forward);
    rows.map(|row| Ok(row?.1)).collect()
}

/// Returns an approval; `None` once it is closed.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn approval(state: &dyn Read, node: NodeId, id: &str) -> Result<Option<Approval>, Fault> {
    tables::APPROVALS.get(state, (node, id))
}

/// The fields of a new approval request.
pub(super) struct NewApproval<'a> {
    pub(super) id: &'a str,
    pub(super) agent: &'a str,
    pub(super) session: &'a str,
    pub(super) tool: &'a str,
}

impl NewApproval<'_> {
    fn matches(&self, known: &Approval) -> bool {
        (self.agent, self.session, self.tool) == (&known.agent, &known.session, &known.tool)
    }
}

pub(super) fn ask(
    context: &mut Context<'_>,
    wanted: &NewApproval<'_>,
) -> Result<Reply, CommandError> {
    let NewApproval { id, agent, session, tool } = *wanted;
    for (field, name) in [("id", id), ("agent", agent), ("session", session), ("tool", tool)] {
        check_name(field, name)?;
    }
    if let Some(known) = approval(context.state, context.node, id)? {
        if wanted.matches(&known) {
            return Ok(Reply::Done);
        }
        return Err(
            Rejection::conflict("id: is already used by another approval; use a new one").into()
        );
    }
    let range = tables::APPROVALS.prefix_range::<NodeId>(context.node);
    let most = limits::APPROVALS_MAX;
    if tables::APPROVALS.count(context.state, range, most)? >= most {
        let what =
            "approvals: this machine has 64 open, which is the limit; answer or close some first";
        return Err(Rejection::full(what).into());
    }
    let approval = Approval {
        node: context.node,
        id: id.into(),
        agent: agent.into(),
        session: session.into(),
        tool: tool.into(),
        asked_at: context.now.at,
        asked_tick: context.now.tick,
        answer: None,
    };
    tables::APPROVALS.put(context.state, (context.node, id), &approval)?;
    due::arm_quietly(context.state, &timer(&approval))?;
    let detail = format!("{agent} in {session}");
    events::record(context, "approval.ask", Some(approval.tool), Some(detail))?;
    context.events.push(Event::Agents { node: context.node });
    Ok(Reply::Done)
}

pub(super) fn answer(
    context: &mut Context<'_>,
    node: NodeId,
    id: &str,
    verdict: Verdict,
) -> Result<Reply, CommandError> {
    let by = check_person(context)?;
    let machine = cluster::existing(context.state, node)?.name;
    let level = permissions::level(context.state, node, context.node, Some(by))?;
    if level < Some(Level::Steer) {
        let what = format!(
            "node: you may not steer the agents of {machine}; ask a person on that machine for \
             permission"
        );
        return Err(Rejection::forbidden(what).into());
    }
    let Some(mut approval) = approval(context.state, node, id)? else {
        let what = "approval: is closed; it was answered on its machine, or is no longer needed";
        return Err(Rejection::conflict(what).into());
    };
    if let Some(first) = approval.answer {
        return Err(Rejection::conflict(format!(
            "approval: was {} at {} by {}; the first answer counts",
            label(first.verdict),
            calendar::text(first.at),
            first.by
        ))
        .into());
    }
    approval.answer = Some(Answer { verdict, by: by.into(), at: context.now.at });
    tables::APPROVALS.put(context.state, (node, id), &approval)?;
    let detail = format!("{}, {} on {machine}", label(verdict), approval.agent);
    events::record(context, "approval.answer", Some(approval.tool), Some(detail))?;
    context.events.push(Event::Agents { node });
    Ok(Reply::Done)
}

pub(super) fn close(context: &mut Context<'_>, id: &str, end: End) -> Result<Reply, CommandError> {
    let Some(approval) = approval(context.state, context.node, id)? else {
        // The approval has expired, or is already closed.
        return Ok(Reply::Done);
    };
    forget(context, &approval)?;
    if end == End::Keyboard {
        let detail = format!("{}, answered at the keyboard", approval.agent);
        events::record(context, "approval.close", Some(approval.tool), Some(detail))?;
    } else {
        record_unanswered(context, approval, "does not ask any more")?;
    }
    Ok(Reply::Done)
}

/// Records why an unanswered question has disappeared from the web UI.
fn record_unanswered(
    context: &mut Context<'_>,
    approval: Approval,
    why: &str,
) -> Result<(), Fault> {
    if approval.answer.is_some() {
        return Ok(());
    }
    let machine = cluster::display_name(context.state, approval.node)?;
    let detail = format!("{} on {machine} {why}", approval.agent);
    events::record(context, "approval.expire", Some(approval.tool), Some(detail))
}

/// Closes all approvals of a machine, because its agents are gone.
pub(crate) fn close_all(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    for approval in approvals(context.state, node)? {
        forget(context, &approval)?;
    }
    Ok(())
}

/// Closes an approval that is a day old.
pub(crate) fn expire(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let name = due.id.split_once('/').and_then(|(node, id)| Some((node.parse().ok()?, id)));
    let Some((node, id)) = name else {
        return Err(due.misnamed("an approval").into());
    };
    let Some(approval) = approval(context.state, node, id)? else { return Ok(Reply::fired(0)) };
    forget(context, &approval)?;
    record_unanswered(context, approval, "got no answer within a day")?;
    Ok(Reply::fired(1))
}

/// Returns the timer that closes an approval.
pub(crate) fn timer(approval: &Approval) -> Due {
    let due = approval.asked_tick.saturating_add(limits::APPROVAL_TICKS);
    let id = format!("{}/{}", approval.node, approval.id);
    Due { due, kind: DueKind::Approval, id, generation: 1 }
}

fn forget(context: &mut Context<'_>, approval: &Approval) -> Result<(), Fault> {
    tables::APPROVALS.delete(context.state, (approval.node, &approval.id))?;
    due::disarm(context.state, &timer(approval))?;
    context.events.push(Event::Agents { node: approval.node });
    Ok(())
}

fn label(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Allow => "allowed",
        Verdict::Deny => "denied",
        Verdict::Answered => "answered",
    }
}
