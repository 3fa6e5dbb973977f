//! Runs: the start and end of an agent's work on a prompt. Only events are recorded, without any of
//! the texts.

use alloc::format;
use alloc::string::String;

use super::check_name;
use crate::cluster::events;
use crate::kernel::context::{CommandError, Context};
use crate::protocol::command::agents::Outcome;
use crate::protocol::event::Event;
use crate::protocol::reply::Reply;

pub(super) fn begin(
    context: &mut Context<'_>,
    run: &str,
    agent: &str,
    session: &str,
    by: &str,
) -> Result<Reply, CommandError> {
    check_name("run", run)?;
    check_name("agent", agent)?;
    if !session.is_empty() {
        check_name("session", session)?;
    }
    check_name("by", by)?;
    let session = if session.is_empty() { "a new session" } else { session };
    record(context, "run.begin", run, format!("{agent}, for {by}, in {session}"))
}

pub(super) fn end(
    context: &mut Context<'_>,
    run: &str,
    agent: &str,
    outcome: Outcome,
) -> Result<Reply, CommandError> {
    check_name("run", run)?;
    check_name("agent", agent)?;
    let label = match outcome {
        Outcome::Done => "done",
        Outcome::Failed => "failed",
        Outcome::Stopped => "stopped",
    };
    record(context, "run.end", run, format!("{agent}, {label}"))
}

fn record(
    context: &mut Context<'_>,
    action: &str,
    run: &str,
    detail: String,
) -> Result<Reply, CommandError> {
    events::record(context, action, Some(run.into()), Some(detail))?;
    context.events.push(Event::Agents { node: context.node });
    Ok(Reply::Done)
}
