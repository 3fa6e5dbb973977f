//! The `board` tool, and the creation of tasks with acceptance criteria.

use nexus_contract::board::{Action, BoardInput, BoardOutput, Risk};
use nexus_contract::tasks::{CreateTaskInput, CreateTaskOutput, Task};
use nexus_contract::{ApiError, Violation};
use nexus_domain::command::BoardCommand;
use nexus_domain::command::board::{Evidence, Move, Plan};
use nexus_domain::rejection::Thing;
use nexus_domain::tasks::{self, Stage};
use nexus_domain::{Command, Fault, Read, Reply};
use nexus_node_coding::worker::assignments::Worker;
use nexus_node_core::{Call, Context, ToolResult, errors, names};

use super::{checked_metadata, parse_task_id, same_work, to_task, view, whole};
use crate::messaging::rooms;
use crate::work::deadlines::{length, parse_at};

/// The maximum number of listed tasks for each stage.
const STAGE_MAX: usize = 50;
/// The maximum number of listed finished tasks.
const DONE_MAX: usize = 10;
/// The listed stages. Those that need action come first.
const LISTED: [Stage; 7] = [
    Stage::Escalated,
    Stage::Unconfirmed,
    Stage::Review,
    Stage::InProgress,
    Stage::Ready,
    Stage::Waiting,
    Stage::Done,
];

/// `create_task` with criteria.
pub(crate) async fn create(
    context: &Context,
    call: &Call<'_>,
    input: CreateTaskInput,
) -> ToolResult {
    let room = input.source_meeting_id.as_deref().map(rooms::spelled);
    let plan = Plan {
        title: input.title.unwrap_or_default(),
        text: input.text,
        criteria: input.criteria.unwrap_or_default(),
        owner: input.owner,
        approver: input.approver,
        needs: needs(&input.depends_on)?,
        is_risky: input.risk == Some(Risk::High),
        project: names::composed(&input.project.unwrap_or_default()),
        room: room.filter(|room| room != nexus_contract::chat::GLOBAL),
        lease_ticks: input.lease.map(|given| length(call, "lease", &given)).transpose()?,
        tokens_max: input.max_tokens,
        metadata: checked_metadata(call, input.metadata)?,
    };
    let command = Command::Board(BoardCommand::Create(Box::new(plan)));
    context
        .write_and_read(call, Some(command), |view, reply| {
            let Reply::Task { id, same_target, .. } = reply else {
                return Ok(Err(errors::unexpected_reply(call.tool)));
            };
            let Some(row) = tasks::task(view, *id)? else {
                return Ok(Err(errors::missing(Thing::Task, id)));
            };
            let task = to_task(view, &row)?;
            let mut message = view::sentence(&task) + &view::resting(view, [&task])?;
            message.extend(same_target.map(same_work));
            Ok(Ok(CreateTaskOutput { task_id: id.to_string(), status: task.status, message, task }))
        })
        .await
}

/// `board`.
pub(crate) async fn board(
    context: &Context,
    worker: &Worker,
    call: &Call<'_>,
    input: BoardInput,
) -> ToolResult {
    let action = input.action;
    if action == Action::List {
        return context.write_and_read(call, None, |view, _| list(view).map(Ok)).await;
    }
    let id = parse_task_id("taskId", input.task_id.as_deref().unwrap_or_default())?;
    let (epoch, text) = (input.epoch, input.text.clone().unwrap_or_default());
    let what = to_move(context, call, input)?;
    let command =
        what.map(|what| Command::Board(BoardCommand::Move { task: id, epoch, text, what }));
    let ends_focus = matches!(action, Action::HandIn | Action::Release);
    if ends_focus {
        worker.tell_cost(id).await;
    }
    context
        .write_and_read(call, command, |view, reply| {
            if action == Action::HandIn
                && matches!(reply, Reply::Moved { stage: Stage::InProgress, .. })
            {
                let what = "nothing shows that it is done, so it stays yours; do it, then give \
                            what you have changed or what the tests print";
                let violation = Violation::new("files, diff, output", what);
                return Ok(Err(ApiError::invalid_arguments(call.tool, violation)));
            }
            let Some(task) = whole(view, id)? else {
                return Ok(Err(errors::missing(Thing::Task, id)));
            };
            let message = view::sentence(&task) + &view::resting(view, [&task])?;
            let mut output = BoardOutput { message, ..BoardOutput::default() };
            let reads = matches!(action, Action::Show | Action::Claim);
            if reads {
                (output.steps, output.evidence) = view::history(view, id)?;
            }
            if let Some(caller) = call.known_caller().filter(|_| ends_focus) {
                output.digest = view::digest(view, &caller.id, id)?;
            }
            output.task = Some(if reads { task } else { Task { text: None, ..task } });
            Ok(Ok(output))
        })
        .await
}

/// Returns the tasks of the board that wait for a person.
pub(crate) fn waiting_for(state: &impl Read, person: &str) -> Result<Vec<tasks::Task>, Fault> {
    let waits = |work: &tasks::Work| {
        let is_own = work.owner.as_deref() == Some(person);
        let is_asked = work.reviewer.as_ref().is_none_or(|reviewer| reviewer == person);
        if work.stage == Stage::Review {
            is_asked && !is_own
        } else {
            is_own || work.stage != Stage::InProgress
        }
    };
    let mut found = Vec::new();
    for stage in [Stage::Escalated, Stage::Unconfirmed, Stage::Review, Stage::InProgress] {
        let all = tasks::in_stage(state, stage).take(nexus_domain::limits::TASKS_LIST_MAX);
        let all = all.collect::<Result<Vec<_>, _>>()?.into_iter();
        found.extend(all.filter(|task| task.work.as_ref().is_some_and(waits)).take(STAGE_MAX));
    }
    Ok(found)
}

fn list(state: &impl Read) -> Result<BoardOutput, Fault> {
    let (mut tasks, mut has_more) = (Vec::new(), false);
    for stage in LISTED {
        let mut rows = tasks::in_stage(state, stage);
        for row in rows.by_ref().take(if stage == Stage::Done { DONE_MAX } else { STAGE_MAX }) {
            tasks.push(to_task(state, &row?)?);
        }
        has_more |= rows.next().is_some();
    }
    let more = if has_more { " There are more: list_tasks shows all." } else { "" };
    let message = format!("Tasks shown: {}.{more}{}", tasks.len(), view::resting(state, &tasks)?);
    Ok(BoardOutput { message, tasks, more: has_more, ..BoardOutput::default() })
}

fn needs(given: &[String]) -> Result<Vec<u64>, ApiError> {
    given.iter().map(|id| parse_task_id("depends_on", id)).collect()
}

/// Converts a call to a board action; `None` if it only reads.
fn to_move(
    context: &Context,
    call: &Call<'_>,
    input: BoardInput,
) -> Result<Option<Move>, ApiError> {
    Ok(Some(match input.action {
        Action::List | Action::Show => return Ok(None),
        Action::Claim => Move::Claim,
        Action::Renew => Move::Renew,
        Action::Release => Move::Release,
        Action::HandIn => Move::HandIn(Evidence {
            files: input.files,
            diff: input.diff.unwrap_or_default(),
            output: input.output.unwrap_or_default(),
        }),
        Action::Accept => Move::Accept,
        Action::Return => Move::Return,
        Action::Assign => Move::Assign { owner: input.owner, tokens_max: input.max_tokens },
        Action::Depend => Move::Depend(needs(&input.depends_on)?),
        Action::Confirm => Move::Confirm,
        Action::Cancel => Move::Cancel,
        Action::Reopen => Move::Reopen,
        Action::Promise => Move::Promise {
            by: input.owner,
            at: input.at.map(|given| parse_at(context, call, &given)).transpose()?,
        },
        Action::Decline => Move::Decline,
    }))
}
