//! The `board` tool, which works on every task, and the creation of tasks with acceptance criteria.

use nexus_contract::board::{Action, BoardInput, BoardOutput, Priority, Risk};
use nexus_contract::tasks::{CreateTaskInput, CreateTaskOutput, Task};
use nexus_contract::{ApiError, Violation};
use nexus_domain::command::BoardCommand;
use nexus_domain::command::board::{Evidence, Move, Placement, Plan};
use nexus_domain::command::landing::ChangePlan;
use nexus_domain::rejection::EntityKind;
use nexus_domain::tasks::{self, Stage};
use nexus_domain::{Command, Epoch, Fault, Read, Reply, TaskId, people, repos};
use nexus_node_coding::Worker;
use nexus_node_core::{Call, Context, ToolResult, errors, names};
use nexus_node_repos::PullRequests;
use nexus_raft::View;

use super::actions::{self, Request};
use super::{
    BoardView, LISTING, checked_metadata, diffs, duplicate_note, edits, issues, parse_task_id,
    revisions, task_with_text, to_task, to_tasks, todos, view, waiting,
};
use crate::deadlines::{parse_at, parse_duration};
use crate::messaging::rooms;
use crate::work::schedules;

/// The maximum number of listed tasks for each stage, with criteria and again without.
pub(super) const STAGE_MAX: usize = 50;
/// The maximum number of listed tasks that are done.
pub(super) const DONE_MAX: usize = 10;
/// The listed stages. Those that need action come first.
pub(super) const LISTED: [Stage; 8] = [
    Stage::Escalated,
    Stage::Unconfirmed,
    Stage::Review,
    Stage::Merging,
    Stage::InProgress,
    Stage::Ready,
    Stage::Waiting,
    Stage::Done,
];

/// Returns the name of the repository in whose clone the calling agent works.
fn repository_of_caller(context: &Context, call: &Call<'_>) -> Option<String> {
    let caller = call.known_caller().filter(|caller| !people::is_person(&caller.id))?;
    let has_caller = |repo: &repos::Repository| {
        let holder = repo.holder(context.cluster.node()).filter(|holder| holder.is_added);
        holder.is_some_and(|holder| std::path::Path::new(&caller.cwd).starts_with(&holder.folder))
    };
    let all = context.cluster.read_local(|view| repos::all(view)).ok()?;
    all.into_iter().find(has_caller).map(|repo| repo.name)
}

/// `create_task` with criteria or other settings.
pub(crate) async fn create(
    context: &Context,
    pull_requests: &PullRequests,
    call: &Call<'_>,
    input: CreateTaskInput,
) -> ToolResult {
    let has_criteria = input.criteria.iter().flatten().next().is_some() || input.issue.is_some();
    // Without the field, the criteria decide.
    let is_to_do = if input.starts() && input.every.is_none() {
        (!has_criteria && (input.start.is_some() || input.criteria.is_none())).then_some(false)
    } else {
        Some(true)
    };
    let room = input.source_meeting_id.as_deref().map(rooms::normalize_name);
    let placement = Placement {
        agent: input.agent,
        model: input.model,
        machine: input.machine,
        profile: input.profile,
        needs: Some(input.needs).filter(|needs| !needs.is_empty()),
    };
    let takes_default = input.project.is_none() && input.owner.is_none() && room.is_none();
    let project = if takes_default { repository_of_caller(context, call) } else { input.project };
    let is_stacked = input.stack == Some(true);
    let change = ChangePlan { branch: input.branch, is_stacked, ..ChangePlan::default() };
    let zone = input.time_zone.as_deref();
    let mut plan = Plan {
        title: input.title.unwrap_or_default(),
        text: input.text,
        criteria: input.criteria.unwrap_or_default(),
        owner: input.owner,
        approver: input.approver,
        needs: parse_dependencies(&input.depends_on)?,
        // Otherwise the scheduler would give a token's task to any agent that is listening.
        is_risky: input.risk == Some(Risk::High) || call.scope.is_some(),
        project: names::composed(&project.unwrap_or_default()),
        room: room.filter(|room| room != nexus_contract::chat::GLOBAL),
        lease_ticks: input.lease.map(|given| parse_duration(call, "lease", &given)).transpose()?,
        tokens_max: input.max_tokens,
        is_planned: input.plan.filter(|is_planned| *is_planned),
        priority: input.priority.filter(|it| *it != Priority::Normal).map(todos::into_priority),
        key: input.key,
        is_to_do,
        repeat: input.every.map(|every| schedules::parse(context, &every, zone)).transpose()?,
        metadata: checked_metadata(call, input.metadata)?,
        placement: Some(placement).filter(|placement| !placement.is_empty()),
        change: Some(change).filter(|change| *change != ChangePlan::default()),
    };
    if let Some(url) = &input.issue {
        Box::pin(issues::import(context, pull_requests, url, &mut plan)).await?;
    }
    let command = Command::Board(BoardCommand::Create(Box::new(plan)));
    let query =
        |view: &View<'_>, reply: &Reply| created(&BoardView::new(view, context), call, reply);
    context.write_and_read(call, Some(command), query).await
}

/// Returns the result of a creation.
fn created(
    state: &BoardView<'_>,
    call: &Call<'_>,
    reply: &Reply,
) -> Result<Result<CreateTaskOutput, ApiError>, Fault> {
    if let Reply::Numbered { id } = reply {
        let missing = || errors::missing(EntityKind::Task, id);
        return Ok(todos::existing(state, TaskId(*id))?.ok_or_else(missing));
    }
    let Reply::Task { id, same_target, .. } = reply else {
        return Ok(Err(errors::unexpected_reply(call.tool)));
    };
    let Some(row) = tasks::task(state, *id)? else {
        return Ok(Err(errors::missing(EntityKind::Task, id)));
    };
    let task = to_task(state, &row)?;
    let mut message = describe_new(state, &row, &task)?;
    message.extend(duplicate_note(state, call, *same_target)?);
    let task_id = id.to_string();
    let status = task.status;
    Ok(Ok(CreateTaskOutput { task_id, status, message, task, existing: false }))
}

/// Describes a task that was just created or started, and what happens next.
pub(super) fn describe_new(
    state: &BoardView<'_>,
    row: &tasks::Task,
    task: &Task,
) -> Result<String, Fault> {
    if task.schedule.is_some() {
        return Ok(view::describe(task) + &waiting::schedule_obstacle(state, row)?);
    }
    let Some(work) = &row.workflow else { return Ok(format!("Created task {}.", row.id)) };
    let mut message = view::describe(task);
    let is_waiting = task.board.as_ref().is_some_and(|it| it.waiting.is_some());
    if work.stage == Stage::Ready && !is_waiting {
        message += &waiting::next_step(state, work)?;
    }
    message += &waiting::finished_dependencies(state, work)?;
    Ok(message)
}

/// `board`.
pub(crate) async fn board(
    context: &Context,
    worker: &Worker,
    call: &Call<'_>,
    mut input: BoardInput,
) -> ToolResult {
    if input.action == Action::List {
        let query = |view: &View<'_>, _: &Reply| {
            let state = &BoardView::new(view, context);
            let is_scheduled = input.scheduled == Some(true);
            if is_scheduled { schedules::list(state, call) } else { list(state, call) }.map(Ok)
        };
        return context.write_and_read(call, None, query).await;
    }
    let task = parse_task_id("taskId", input.task_id.as_deref().unwrap_or_default())?;
    if matches!(input.action, Action::Pause | Action::Resume) {
        return Box::pin(schedules::pause_or_resume(context, call, task, input.action)).await;
    }
    if !call.known_caller().is_some_and(|caller| people::is_person(&caller.id)) {
        // Some gateways of models put 0 into every optional number.
        input.revision = input.revision.filter(|revision| *revision > 0);
        input.max_tokens = input.max_tokens.filter(|tokens| *tokens > 0);
    }
    let revision = revisions::meant(context, call, task, &input);
    input.revision = revision;
    if matches!(input.action, Action::Edit | Action::Comment | Action::Start) {
        return edits::run(context, call, task, input).await;
    }
    if let Some(edited) = input.subtasks.take() {
        let note = input.text;
        return Box::pin(super::plans::confirm(context, call, task, revision, edited, note)).await;
    }
    let epoch = input.epoch;
    let mut text = input.text.clone().unwrap_or_default();
    let Some(what) = to_move(context, call, input)? else {
        return show(context, worker, call, task, true).await;
    };
    if matches!(what, Move::Submit(_) | Move::Release) {
        worker.report_cost(task).await;
    }
    if what == Move::Accept {
        Box::pin(super::bases::check_approval(context, task)).await?;
    }
    if what == Move::Return
        && text.trim().is_empty()
        && context.read(|view| tasks::comments_for_owner(view, task)).await?.value.is_some()
    {
        // The state machine requires a text, and the owner gets the comments with it.
        text.push_str("see the comments");
    }
    let request = Request { task, epoch: epoch.map(Epoch), revision, text, what };
    let Some(command) = actions::command(context, call, &request).await? else {
        // A command prints only one sentence about an action that changes nothing.
        return show(context, worker, call, task, false).await;
    };
    let is_retry = matches!(request.what, Move::Assign { .. } | Move::Accept);
    let needed = if is_retry { dependencies(context, task) } else { Vec::new() };
    let committed = context.propose(call, command).await;
    let committed = committed.map_err(|failed| {
        let error = actions::explain_error(&request, failed);
        let error = actions::with_retry_hint(context, &request, error);
        revisions::with_hint(context, task, revision, error)
    })?;
    if matches!(request.what, Move::Submit(_))
        && matches!(committed.reply, Reply::Moved { stage: Stage::InProgress, .. })
    {
        let what = "the submission has no evidence, so the task stays yours; a summary, a promise \
                    or a word such as ok or done shows no result: give the changed files, a diff \
                    or the test output";
        let violation = Violation::new("files, diff, output", what);
        return Err(ApiError::invalid_arguments(call.tool, violation));
    }
    let query = |view: &View<'_>| outcome(&BoardView::new(view, context), call, &request);
    let after = context.read_after_write(call, &committed, query).await?;
    if !after.includes_write {
        let text = "the change was made, but this machine is too far behind to show it: check \
                    again later";
        return Err(errors::done_but_not_visible(text, call.request_id));
    }
    let mut output = after.value.ok_or_else(|| errors::missing(EntityKind::Task, task))?;
    if let Some(changed) = &output.task {
        output.message.push_str(&dropped_note(&needed, changed));
        if request.what == Move::Claim {
            revisions::note_read(context, call, changed);
        } else if matches!(request.what, Move::Assign { .. } | Move::Depend(_) | Move::Reopen) {
            revisions::note_edit(context, call, task, revision, changed.revision);
        } else if matches!(request.what, Move::Submit(_)) {
            revisions::note_submission(context, call, task, changed.revision);
        }
    }
    after.marks.stamp(&output)
}

/// Returns the ids of a task's dependencies, as this machine knows them.
fn dependencies(context: &Context, id: TaskId) -> Vec<String> {
    let known = context.cluster.read_local(|view| tasks::task(view, id)).ok().flatten();
    let needs = known.and_then(|task| task.workflow).map(|work| work.needs).unwrap_or_default();
    needs.iter().map(TaskId::to_string).collect()
}

/// Returns a sentence for each dependency in `before` that a retry has dropped.
fn dropped_note(before: &[String], task: &Task) -> String {
    let Some(work) = &task.board else { return String::new() };
    let dropped = before.iter().filter(|id| !work.depends_on.contains(id));
    let sentence = |id| format!(" Removed its dependency on task {id}, which is cancelled.");
    Vec::from_iter(dropped.map(sentence)).concat()
}

/// Returns a task's details. With `is_reading`, they count as read.
async fn show(
    context: &Context,
    worker: &Worker,
    call: &Call<'_>,
    id: TaskId,
    is_reading: bool,
) -> ToolResult {
    let person = call.known_caller().map(|it| it.id.as_str()).filter(|it| people::is_person(it));
    let fresh = context
        .read(|view| {
            let mut found = details(&BoardView::new(view, context), id)?;
            // The actions are those of all callers, but not every person may approve.
            if let Some(person) = person
                && let Some(task) = found.as_mut().and_then(|it| it.task.as_mut())
                && task.allows(Action::Accept)
            {
                let own = BoardView::new(view, context).for_person(person, context.cluster.node());
                if !super::overview::actions(&own, id)?.contains(&Action::Accept) {
                    task.actions.retain(|action| *action != Action::Accept);
                }
            }
            // A model cannot continue a long result of this tool, so it gets the answer's note.
            if call.bytes_max.is_none()
                && let Some(found) = &mut found
            {
                super::history::restore_answer(view, found)?;
            }
            Ok(found)
        })
        .await?;
    let marks = context.marks(call, &fresh);
    let missing = || errors::not_found_as_of(&marks, "taskId", &format!("task {id}"), LISTING);
    let mut output = fresh.value.ok_or_else(missing)?;
    if let Some(task) = output.task.as_mut()
        && marks.stale == Some(true)
        && let Some(work) = &mut task.board
        && let Some(reason) =
            waiting::without_quorum(task.stage, work, worker.has_unsubmitted_result(id))
    {
        work.waiting = Some(nexus_node_format::waiting::describe_wait(&task.id, &reason));
        work.waiting_for = Some(Box::new(reason));
        output.message = view::describe(task);
    }
    diffs::mark_incomplete(&mut output, call.bytes_max);
    if is_reading && let Some(task) = &output.task {
        revisions::note_read(context, call, task);
    }
    marks.stamp(&output)
}

/// Returns a task with its text, its history and its latest submission.
fn details(state: &BoardView<'_>, id: TaskId) -> Result<Option<BoardOutput>, Fault> {
    let Some(task) = task_with_text(state, id)? else { return Ok(None) };
    let message = match schedules::describe_removed(state, id)? {
        Some(message) => message,
        None => view::describe(&task),
    };
    let (steps, evidence) = super::history::history(state, id)?;
    Ok(Some(BoardOutput { message, task: Some(task), steps, evidence, ..BoardOutput::default() }))
}

/// Returns the result of an action. Only a claim returns the details, which its caller needs next.
fn outcome(
    state: &BoardView<'_>,
    call: &Call<'_>,
    request: &Request,
) -> Result<Option<BoardOutput>, Fault> {
    let Some(mut output) = details(state, request.task)? else { return Ok(None) };
    if request.what == Move::Claim {
        let token = call.known_caller().and_then(|it| nexus_domain::tokens::token_of(&it.id));
        if token.is_some() && output.task.as_ref().is_some_and(|task| task.code().is_some()) {
            output.message.push_str(&format!(
                " Get its code with `nexus-client clone {0}`. Before you submit, commit your work \
                 and run `nexus-client push {0}`.",
                request.task
            ));
        }
        diffs::mark_incomplete(&mut output, call.bytes_max);
    } else {
        output.steps = Vec::new();
        output.evidence = None;
        output.task = output.task.map(|task| Task { text: None, ..task });
    }
    if output.task.as_ref().is_some_and(|task| task.board.is_some())
        && let Some(caller) = call.known_caller()
        && matches!(request.what, Move::Submit(_) | Move::Release)
    {
        output.digest = view::digest(state, &caller.id, request.task)?;
    }
    Ok(Some(output))
}

/// Returns up to `limit` tasks of a stage. Done tasks with an open pull request come first, and
/// have the limit of unfinished tasks.
pub(super) fn stage_page(
    state: &dyn Read,
    stage: Stage,
    limit: usize,
) -> Result<tasks::Page, Fault> {
    if stage != Stage::Done {
        return tasks::list_stage(state, stage, limit);
    }
    let mut page = super::finished::last_done(state, limit)?;
    let mut open = Vec::new();
    for repo in repos::all(state)? {
        let followed = tasks::followed_pull_requests(state, &repo.id)?;
        open.extend(followed.into_iter().filter(awaits_pull_request));
    }
    open.truncate(limit.max(STAGE_MAX));
    page.tasks.retain(|task| open.iter().all(|it| it.id != task.id));
    open.append(&mut page.tasks);
    Ok(tasks::Page { tasks: open, ..page })
}

/// Returns whether a task is done, except that its pull request is not merged yet.
pub(super) fn awaits_pull_request(task: &tasks::Task) -> bool {
    task.stage() == Stage::Done && task.has_open_pull_request()
}

fn list(state: &BoardView<'_>, call: &Call<'_>) -> Result<BoardOutput, Fault> {
    let mut tasks = Vec::new();
    let mut more_in = Vec::new();
    for stage in LISTED {
        let limit = if stage == Stage::Done { DONE_MAX } else { STAGE_MAX };
        let page = stage_page(&call.visible(state), stage, limit)?;
        tasks.extend(to_tasks(state, &page.tasks)?);
        more_in.extend(page.more.then(|| view::stage(stage)));
    }
    let more = !more_in.is_empty();
    let hint = if more { " There are more: list_tasks shows all." } else { "" };
    let message =
        format!("Tasks shown: {}.{hint}{}", tasks.len(), view::token_limit_note(state, &tasks)?);
    Ok(BoardOutput { message, tasks, more, more_in, ..BoardOutput::default() })
}

fn parse_dependencies(given: &[String]) -> Result<Vec<TaskId>, ApiError> {
    given.iter().map(|given| parse_task_id("depends_on", given)).collect()
}

/// Converts a call to a step in the life cycle; `None` if its action is not one.
fn to_move(
    context: &Context,
    call: &Call<'_>,
    input: BoardInput,
) -> Result<Option<Move>, ApiError> {
    Ok(Some(match input.action {
        Action::List | Action::Show | Action::Edit | Action::Comment => return Ok(None),
        Action::Start | Action::Pause | Action::Resume => return Ok(None),
        Action::Claim => Move::Claim,
        Action::Renew => Move::Renew,
        Action::Release => Move::Release,
        Action::HandIn => Move::Submit(Evidence {
            files: input.files,
            diff: input.diff.unwrap_or_default(),
            output: input.output.unwrap_or_default(),
        }),
        Action::Accept => Move::Accept,
        Action::Return => Move::Return,
        Action::Assign => Move::Assign { owner: input.owner, tokens_max: input.max_tokens },
        Action::Depend => Move::Depend(parse_dependencies(&input.depends_on)?),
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
