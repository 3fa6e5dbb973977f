//! Applies a machine's answer to the question whether it consents to a task.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::cluster;
use crate::conversation::conversations::node_state;
use crate::conversation::mail;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Fault;
use crate::protocol::command::presence::NodeState;
use crate::work::consent::Ledger;
use crate::work::tasks::model::{Stage, Task};
use crate::work::tasks::queries::routing::{Candidate, Routing};
use crate::work::tasks::updates::task_update::TaskUpdate;

/// Stores the ledger with a new answer. A task that every candidate has declined needs a person,
/// unless it already waits for a review.
pub(crate) fn save_answer(
    context: &mut Context<'_>,
    id: TaskId,
    ledger: Ledger,
) -> Result<(), CommandError> {
    let mut update = TaskUpdate::load(context, id)?;
    update.workflow.consent = Some(Box::new(ledger));
    let all =
        Routing::load(context.state)?.candidates(context.state, &update.task, &update.workflow)?;
    if update.workflow.stage != Stage::Review && all.iter().all(Candidate::has_declined_task) {
        let name = cluster::display_name(context.state, context.node)?;
        let why = format!("consent was declined on {name}, and no other machine can take it");
        update.escalate(context, &why)?;
    } else if all.iter().any(Candidate::has_declined_task) {
        report_offline_wait(context, &update.task, &all)?;
    }
    update.save(context).map(drop)
}

/// Tells a task's author if all candidates that have not declined are offline.
fn report_offline_wait(
    context: &mut Context<'_>,
    task: &Task,
    candidates: &[Candidate],
) -> Result<(), Fault> {
    let mut offline = Vec::new();
    for candidate in candidates.iter().filter(|it| !it.has_declined_task()) {
        if node_state(context.state, candidate.node)? == NodeState::Up {
            return Ok(());
        }
        offline.push(cluster::display_name(context.state, candidate.node)?);
    }
    if offline.is_empty() {
        return Ok(());
    }
    let id = task.id;
    let name = cluster::display_name(context.state, context.node)?;
    let text = format!(
        "Task {id} waits until {} is online, because consent was declined on {name}.",
        offline.join(" or ")
    );
    mail::notify(context, &task.created_by, &mail::Subject::Task(id), &text, false)
}
