//! Undoing a task: a revert if it has landed, and a purge if it has not.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use nexus_ids::{CommitId, RepoId, TaskId};

use crate::cluster::events;
use crate::conversation::{chat, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::kernel::wording::Text as _;
use crate::protocol::command::board::Evidence;
use crate::protocol::command::landing::{Change, ChangePlan};
use crate::protocol::command::repos::Stored;
use crate::protocol::event::Event;
use crate::protocol::limits::{TASK_TITLE_CHARS_MAX, team};
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::texts;
use crate::work::tasks::commands::guard::{self, Comment};
use crate::work::tasks::model::{Action, CodeChange, Phase, Stage, Step, StepKind, Workflow};
use crate::work::tasks::queries::indexes::Group;
use crate::work::tasks::queries::{long_texts, lookup, stacks};
use crate::work::tasks::review::verdicts;
use crate::work::tasks::tables;
use crate::work::tasks::updates::new_tasks::{self, NewTask};
use crate::work::tasks::updates::task_update::{TaskUpdate, code_of};
use crate::work::tasks::updates::{histories, lifecycle, notifications, rows, text_parts};
use crate::work::tasks::validation::settings;
use crate::work::wording::{self, ChangeText};
use crate::work::{consent, repos};

/// Creates a task that undoes a landed one, and queues it with the caller's approval.
pub(crate) fn revert(
    context: &mut Context<'_>,
    task: TaskId,
    base: &CommitId,
    result: &Stored,
    change: Change,
) -> Result<Reply, CommandError> {
    people::check_person(context)?;
    repos::check_commit("base", base)?;
    settings::check_change(&change)?;
    if result.commit == *base {
        return Err(Rejection::invalid("result", "must differ from the base").into());
    }
    let mut landed = TaskUpdate::load(context, task)?;
    check_revertible(context.state, &mut landed)?;
    let repo = repos::existing(context.state, &code_of(&mut landed)?.repo)?;
    let branch = landed.workflow.branch();
    repo.target_for(branch).ok_or_else(|| repo.no_target(branch))?;
    repos::check_stored(context.state, &repo, result, &[])?;
    let mut code = CodeChange { repo: repo.id, change: Some(change), ..CodeChange::default() };
    code.set_result(base, result);
    let commits = code.commits();
    let branch = branch.map(String::from);
    let work = Workflow {
        stage: Stage::Review,
        criteria: Vec::from([ChangeText::RevertCriterion(task).render()]),
        project: repo.name,
        is_confirmed: true,
        lease_ticks: team::LEASE_TICKS,
        submissions: 1,
        code: Some(code),
        change: Some(ChangePlan { branch, reverts: Some(task), ..ChangePlan::default() }),
        ..Workflow::default()
    };
    let title = format!("Revert task {task}: {}", landed.task.title.as_deref().unwrap_or_default());
    let title = texts::truncate(&title, TASK_TITLE_CHARS_MAX.saturating_sub(1));
    let wanted = NewTask {
        source_meeting: None,
        metadata: None,
        ttl: None,
        title: Some(&title),
        text: None,
    };
    let mut update = TaskUpdate {
        task: new_tasks::new(context, &wanted)?,
        workflow: work,
        by: landed.by.clone(),
    };
    let id = update.task.id;
    let step = update.step(context, StepKind::Submitted, &title)?;
    update.push_step(context.state, &Step { commits, ..step })?;
    consent::record_creation(context, &mut update.workflow)?;
    guard::permit(context, &update, Action::Accept, Comment::Missing)?;
    verdicts::accept(context, &mut update, "")?;
    update.save(context)?;
    code_of(&mut landed)?.landing_notes.get_or_insert_default().reverted_by = Some(id);
    landed.save(context)?;
    Ok(lookup::answer(context.state, &tables::TASKS.require(context.state, id)?)?)
}

fn check_revertible(state: &dyn Read, update: &mut TaskUpdate) -> Result<(), CommandError> {
    let is_done = update.workflow.stage == Stage::Done;
    let is_cancelled = update.workflow.stage == Stage::Cancelled;
    let code = code_of(update)?;
    if code.is_dropped() {
        let why = "its target branch has dropped its commit, so there is nothing to revert";
        return Err(update.conflict(why).into());
    }
    // A pull request from before nexus 0.15 is not followed, and may have been merged.
    let may_be_merged = is_done && code.pull_request.is_some() && code.pull.is_none();
    let was_merged = is_cancelled && code.has_merged_pull_request();
    if code.landed.is_none() && !may_be_merged && !was_merged {
        return Err(update.conflict("it has not landed, so there is nothing to revert").into());
    }
    if let Some(revert) = lookup::revert_of(state, &update.workflow)? {
        return Err(update.conflict(&format!("task {} already reverts it", revert.id)).into());
    }
    Ok(())
}

/// Records that a branch has dropped a landed task's commit. Any other task stays as it is.
pub(crate) fn mark_dropped(
    context: &mut Context<'_>,
    repo: &RepoId,
    branch: &str,
    task: TaskId,
) -> Result<(), CommandError> {
    let code = lookup::work_of(context.state, task)?.and_then(|work| work.code);
    let code = code.filter(|code| code.repo == *repo && !code.is_dropped());
    let Some(commit) = code.and_then(|code| code.landed) else { return Ok(()) };
    let mut update = TaskUpdate::load(context, task)?;
    let tracking = code_of(&mut update)?.landing_notes.get_or_insert_default();
    tracking.is_dropped = true;
    let revert = tracking.reverted_by;
    let text = ChangeText::Dropped { branch, commit: &commit }.render();
    update.add_step(context, StepKind::Commented, &text, None)?;
    update.save_in_batch(context)?;
    // A revert has had no review, and could publish dropped files again.
    if let Some(id) = revert
        && lookup::stage_of(context.state, id)? == Some(Stage::Merging)
    {
        let mut update = TaskUpdate::load(context, id)?;
        let why = ChangeText::RevertsDropped(task).render();
        update.workflow.withdraw_approval();
        update.escalate(context, &why)?;
        update.save_in_batch(context)?;
    }
    Ok(())
}

/// Cancels a task that has not landed, and erases its refs and the content of its history.
/// Repeating this makes the machines erase its work again.
pub(crate) fn purge(context: &mut Context<'_>, task: TaskId) -> Result<Reply, CommandError> {
    people::check_person(context)?;
    let mut update = TaskUpdate::load(context, task)?;
    let old = code_of(&mut update)?.clone();
    check_purgeable(context.state, &update, &old)?;
    let why = ChangeText::Purged.render();
    notifications::notify_unassigned(context, &update, &why)?;
    crate::work::senders::tell_of_purge(context, &update.task)?;
    histories::erase(context, task, update.workflow.steps)?;
    text_parts::discard(context, task)?;
    tables::PROPOSED_PLANS.delete_if_present(context.state, task)?;
    update.enter(Stage::Cancelled);
    update.add_step(context, StepKind::Cancelled, &why, None)?;
    update.workflow.reason = Some(why);
    let CodeChange { repo, is_offered, pull_request, unrecorded_branch, .. } = old;
    context.events.push(Event::Repo { id: repo.clone() });
    let purged_at = Some(context.now.at);
    let erased = CodeChange { repo, is_offered, purged_at, ..CodeChange::default() };
    update.workflow.code = Some(CodeChange { pull_request, unrecorded_branch, ..erased });
    if update.task.status.is_finished() {
        // The earlier warning was erased, and saving warns only when a task finishes.
        notifications::notify_unrecorded_branch(context, &mut update)?;
    }
    events::record(context, "task.purge", Some(task.to_string()), update.task.title.clone())?;
    let reply = update.save_in_batch(context)?;
    // A machine that is away learns of the purge from this row, so its retention starts again.
    let saved = tables::TASKS.require(context.state, task)?;
    rows::keep_longer(context, &saved)?;
    if let Some(parent) = saved.workflow.and_then(|work| work.parent) {
        replace_combined_answer(context, parent, task)?;
    }
    Ok(reply)
}

/// Replaces a combined answer, which may quote a purged subtask, with a list of the other answers.
fn replace_combined_answer(
    context: &mut Context<'_>,
    parent: TaskId,
    purged: TaskId,
) -> Result<(), CommandError> {
    let work = lookup::work_of(context.state, parent)?.unwrap_or_default();
    if work.phase() != Some(Phase::Combining) || work.stage == Stage::Cancelled {
        return Ok(());
    }
    let mut update = TaskUpdate { by: chat::CLUSTER.into(), ..TaskUpdate::load(context, parent)? };
    let why = wording::plans::subtask_purged(purged);
    if work.stage == Stage::Done {
        let output = lifecycle::list_answers(context.state, &work)?;
        replace_submission(context.state, parent, output)?;
        update.add_step(
            context,
            StepKind::Interrupted,
            &wording::plans::not_combined(&why),
            None,
        )?;
    } else {
        // The agent may already have the purged answer in its prompt.
        lifecycle::finish_with_list(context, &mut update, &why)?;
    }
    update.save_in_batch(context).map(drop)
}

/// Overwrites a task's latest submission.
fn replace_submission(state: &mut dyn Store, task: TaskId, output: String) -> Result<(), Fault> {
    let range = tables::STEPS.prefix_range::<TaskId>(task);
    let latest = tables::STEPS
        .rows(&*state, range, Direction::Reverse)
        .find(|row| !row.as_ref().is_ok_and(|(_, step)| step.kind != StepKind::Submitted))
        .transpose()?;
    let Some(((_, number), mut step)) = latest else { return Ok(()) };
    step.text = texts::shorten(&output, team::NOTE_CHARS_MAX, &long_texts::history_source(task));
    step.evidence = Some(Evidence { output, ..Evidence::default() });
    tables::STEPS.put(state, (task, number), &step)
}

fn check_purgeable(
    state: &dyn Read,
    update: &TaskUpdate,
    code: &CodeChange,
) -> Result<(), CommandError> {
    let id = update.task.id;
    let repo = repos::repository(state, &code.repo)?.unwrap_or_default();
    let mut pushes = repo.stored_targets().flat_map(|target| target.pushes.iter());
    let above = tasks_above(state, update, code)?;
    let why = if code.landed.is_some() && !code.is_dropped() {
        format!("it has landed, so undo it with `nexus task revert {id}`")
    } else if lookup::awaits_pull_request(state, &update.task)? {
        "its pull request is open, so close that first".into()
    } else if pushes.any(|push| push.candidates.iter().any(|candidate| candidate.task == id)) {
        "its push to origin has begun, so cancel it, and try again in 15 minutes".into()
    } else if above.is_empty() {
        return Ok(());
    } else {
        let numbers: Vec<String> = above.iter().map(ToString::to_string).collect();
        format!("first purge the tasks that contain its commits: {}", numbers.join(", "))
    };
    Err(update.conflict(&why).into())
}

/// Returns the unlanded tasks whose base may contain a task's change.
fn tasks_above(
    state: &dyn Read,
    update: &TaskUpdate,
    code: &CodeChange,
) -> Result<BTreeSet<TaskId>, Fault> {
    let mut found = BTreeSet::new();
    let was_done = update.workflow.stage == Stage::Done || code.pull_request.is_some();
    let mut above = lookup::dependents(state, update.task.id)?;
    if let Some(parent) = update.workflow.parent
        && (code.has_changes() || code.pull.is_some())
    {
        above.extend(lookup::dependents(state, parent)?);
    }
    for id in above {
        if let Some(work) = lookup::work_of(state, id)?
            && (was_done || work.is_stacked())
            && work.code.as_ref().is_some_and(|it| it.landed.is_none() && it.purged_at.is_none())
            && stacks::has_same_target(state, &work, &update.workflow)?
        {
            found.insert(id);
        }
    }
    for task in Group::Stacked.tasks(state, TaskId(0)) {
        let task = task?;
        let below = task.workflow.as_ref().and_then(Workflow::stacked_on);
        found.extend((below == Some(update.task.id)).then_some(task.id));
    }
    Ok(found)
}
