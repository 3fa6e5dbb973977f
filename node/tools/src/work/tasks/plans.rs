//! Plans: the view of a parent task, and the confirmation of one revision of its plan.

use nexus_contract::board::{BoardOutput, Plan, PlanPhase, Subtask};
use nexus_domain::command::{BoardCommand, board};
use nexus_domain::rejection::EntityKind;
use nexus_domain::tasks::{self, Phase, Stage, Workflow};
use nexus_domain::{Command, Fault, Read, TaskId};
use nexus_node_core::{Call, Context, ToolResult, errors, names};

use super::{BoardView, revisions, to_task, view};

/// Converts a parent's plan, without its long texts.
pub(super) fn plan(work: &Workflow) -> Option<Plan> {
    let row = work.breakdown.as_ref()?;
    Some(Plan {
        phase: match row.phase {
            Phase::Planning => PlanPhase::Planning,
            Phase::Proposed => PlanPhase::Proposed,
            Phase::Running => PlanPhase::Running,
            Phase::Combining => PlanPhase::Combining,
        },
        revision: work.revision(),
        proposed: Vec::new(),
        subtasks: row.subtasks.iter().map(TaskId::to_string).collect(),
        done: row.done,
        cancelled: row.cancelled,
        total: row.total,
        tokens: work.total_tokens(),
        over_budget: row.phase == Phase::Running && work.stage == Stage::Escalated,
        answer: None,
    })
}

/// Adds the proposed subtasks or the combined answer.
pub(super) fn add_texts(state: &dyn Read, row: &tasks::Task, plan: &mut Plan) -> Result<(), Fault> {
    if row.workflow.as_ref().is_some_and(Workflow::has_proposal) {
        let convert = |given: board::Subtask| {
            let board::Subtask { title, text, criteria, project, after } = given;
            Subtask { title, text, criteria, project, after }
        };
        plan.proposed = tasks::proposal(state, row.id)?.into_iter().map(convert).collect();
    } else if row.stage() == Stage::Done {
        let evidence = tasks::last_submission(state, row.id)?.and_then(|step| step.evidence);
        plan.answer = evidence.map(|evidence| evidence.output);
    }
    Ok(())
}

/// Confirms a revision of a plan with a person's edits.
pub(super) async fn confirm(
    context: &Context,
    call: &Call<'_>,
    task: TaskId,
    revision: Option<u64>,
    edited: Vec<Subtask>,
    note: Option<String>,
) -> ToolResult {
    let convert = |given: Subtask| {
        let Subtask { title, text, criteria, project, after } = given;
        board::Subtask { title, text, criteria, project: names::composed(&project), after }
    };
    let subtasks = Some(edited.into_iter().map(convert).collect());
    let command = Command::Board(BoardCommand::ConfirmPlan { task, revision, subtasks, note });
    context
        .write_and_read(call, Some(command), |state, _| {
            let Some(row) = tasks::task(state, task)? else {
                return Ok(Err(errors::missing(EntityKind::Task, task)));
            };
            let parent = to_task(&BoardView::new(state, context), &row)?;
            let message = view::describe(&parent);
            Ok(Ok(BoardOutput { message, task: Some(parent), ..BoardOutput::default() }))
        })
        .await
        .map_err(|error| revisions::with_hint(context, task, revision, error))
}
