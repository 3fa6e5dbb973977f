//! A task whose agent waits for an answer. It frees its slot, and any worker resumes it with the
//! message that ends the wait.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use crate::conversation::mail::{self, Message};
use crate::conversation::questions;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::limits::questions::WAITS_MAX;
use crate::protocol::reply::IdRange;
use crate::work::tasks::model::{Hold, PeerWaits, Stage, Step, StepKind, Workflow};
use crate::work::tasks::scheduling::scheduler;
use crate::work::tasks::updates::task_update::{TaskUpdate, code_of};

/// The reason why a task whose agent keeps waiting needs a person.
const TOO_MANY_WAITS: &str = "its agent has waited for an answer ten times without finishing";

/// Returns the last message of an agent's inbox that an earlier prompt has delivered.
fn known(work: &Workflow, agent: &str) -> u64 {
    work.waits.as_ref().filter(|waits| waits.agent == agent).map_or(0, |waits| waits.upto)
}

/// Returns whether a task's agent has an open question, or an answer that it has not heard.
pub fn awaits_answer(state: &dyn Read, work: &Workflow) -> Result<bool, Fault> {
    let Some(agent) = &work.owner else { return Ok(false) };
    Ok(!questions::asked_by(state, agent)?.is_empty()
        || mail::unheard(state, agent, known(work, agent))?.is_some())
}

/// Returns whether a task's agent has anything to wait for, if it says that it waits.
pub fn can_await_answer(state: &dyn Read, work: &Workflow) -> Result<bool, Fault> {
    let Some(agent) = &work.owner else { return Ok(false) };
    let asked = mail::newest_question(state, agent)?;
    let is_open = asked.map(|(to, _)| questions::can_answer(state, &to, None)).transpose()?;
    Ok(is_open == Some(true) || awaits_answer(state, work)?)
}

/// Returns the messages that have ended a task's last wait, for its prompt.
pub fn heard_messages(state: &dyn Read, work: &Workflow) -> Result<Vec<Message>, Fault> {
    match work.waits.as_deref().filter(|waits| waits.after < waits.upto) {
        Some(PeerWaits { agent, after, upto, .. }) => {
            mail::load(state, agent, IdRange { after: *after, upto: *upto }, usize::MAX)
        }
        None => Ok(Vec::new()),
    }
}

/// Holds a task until its agent gets a message.
pub(crate) fn begin(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    text: &str,
) -> Result<(), CommandError> {
    code_of(update)?.interruption = None;
    let agent =
        update.workflow.owner.clone().ok_or_else(|| update.conflict("it has no agent yet"))?;
    update.by.clone_from(&agent);
    update.add_step(context, StepKind::Waited, text, None)?;
    let count = update.workflow.waits.as_ref().map_or(0, |waits| waits.count).saturating_add(1);
    if count > WAITS_MAX {
        update.by = crate::conversation::chat::CLUSTER.into();
        return Ok(update.escalate(context, TOO_MANY_WAITS)?);
    }
    // A reply may ask back without a question mark.
    if !awaits_answer(context.state, &update.workflow)?
        && let Some((recipient, message)) = mail::newest_question(context.state, &agent)?
    {
        questions::open(context, &agent, &recipient, None, message)?;
    }
    let upto = known(&update.workflow, &agent);
    update.workflow.waits = Some(Box::new(PeerWaits { agent, count, after: upto, upto }));
    update.enter(Stage::Waiting);
    let code = code_of(update)?;
    code.is_recheck = false;
    code.hold = Some(Hold::Answer);
    Ok(())
}

/// Returns whether a task still waits: no message or comment has come, and a question is open.
pub(crate) fn lasts(state: &dyn Read, work: &Workflow) -> Result<bool, Fault> {
    let Some(PeerWaits { agent, upto, .. }) = work.waits.as_deref() else { return Ok(false) };
    Ok(!work.has_new_comment
        && !questions::asked_by(state, agent)?.is_empty()
        && mail::unheard(state, agent, *upto)?.is_none())
}

/// Gives a task back to its agent, with the messages that have come.
pub(crate) fn end(context: &mut Context<'_>, update: &mut TaskUpdate) -> Result<(), Fault> {
    if let Some(waits) = update.workflow.waits.as_deref_mut() {
        let all = mail::next_after(context.state, &waits.agent, waits.upto)?;
        let range = mail::unheard(context.state, &waits.agent, waits.upto)?.unwrap_or(all);
        waits.after = range.after;
        waits.upto = range.upto.max(range.after);
        let agent: String = waits.agent.clone();
        mail::mark_announced(context, &agent, range.upto)?;

        // The history is shared, so it names the sender without the text. A step for each message
        // would not fit the entry.
        if let Some(by) = mail::last_sender(context.state, &agent, range)? {
            let step = update.step(context, StepKind::Heard, "")?;
            update.push_step(context.state, &Step { by, machine: None, ..step })?;
        }
    }
    scheduler::give_back(context, update)
}
