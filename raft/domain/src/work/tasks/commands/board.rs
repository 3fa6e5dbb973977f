//! Dispatches the commands about tasks with criteria, and about worker machines.

use crate::kernel::context::{CommandError, Context};
use crate::protocol::command::BoardCommand;
use crate::protocol::reply::Reply;
use crate::work::tasks::commands::{creation, edits, moves, observations, todos};
use crate::work::tasks::model::Used;
use crate::work::tasks::plans::parents;
use crate::work::tasks::schedules;
use crate::work::tasks::scheduling::workers;
use crate::work::tasks::updates::task_update;

/// Applies a command about tasks with criteria, or about worker machines.
pub(crate) fn run_board(
    context: &mut Context<'_>,
    command: &BoardCommand,
) -> Result<Reply, CommandError> {
    if let Some((task, revision)) = command.read_revision() {
        task_update::check_revision(context.state, task, revision)?;
    }

    match command {
        BoardCommand::Create(plan) => creation::create(context, plan),
        BoardCommand::Move { task, epoch, text, what, .. } => {
            moves::run(context, *task, *epoch, text, what)
        }
        BoardCommand::Observe { task, epoch, tokens, millis, what } => {
            let used = Used { tokens: *tokens, millis: *millis };
            observations::observe(context, *task, *epoch, used, what)
        }
        BoardCommand::Edit { task, epoch, edit, .. } => edits::edit(context, *task, *epoch, edit),
        BoardCommand::Comment { task, epoch, comment, .. } => {
            edits::comment(context, *task, *epoch, comment)
        }
        BoardCommand::EditComment { task, step, text } => {
            edits::edit_comment(context, *task, *step, text.as_deref())
        }
        BoardCommand::Start { task, owner, edit, .. } => {
            todos::start(context, *task, owner.as_deref(), edit)
        }
        BoardCommand::ConfirmPlan { task, subtasks, note, .. } => {
            parents::confirm_plan(context, *task, subtasks.as_deref(), note.as_deref())
        }
        BoardCommand::Schedule { task, what } => schedules::run(context, *task, what),
        BoardCommand::Withdraw(project) => workers::withdraw(context, project),
        BoardCommand::SetTokenLimit(tokens) => workers::set_token_limit(context, *tokens),
        BoardCommand::SetLabels(labels) => workers::set_labels(context, labels),
        BoardCommand::DescribeWorker(hardware) => workers::describe(context, hardware),
        BoardCommand::SetOverBudget(is_over_budget) => {
            workers::set_over_budget(context, *is_over_budget)
        }
    }
}
