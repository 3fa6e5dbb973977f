//! The changes below a result, which its diff does not show, and for which no merge queue waits.
//!
//! With `--land branch`, an approval finishes a task at once, and its branch has the changes of its
//! dependencies. So the dependencies are approved first. The state machine does not enforce that.

use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::repos::LandMode;
use nexus_domain::tasks::{self, CodeChange, Stage, Task, Workflow};
use nexus_domain::{Fault, Read, TaskId, repos};
use nexus_node_core::{Context, errors};
use nexus_node_format::tasks::unapproved_base_warning;

/// The facts about a result's base that its reviewer needs.
#[derive(Default)]
pub(super) struct Below {
    /// The tasks that have to be approved first, each after those on which it builds.
    pub(super) unapproved: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// Examines the base of a result in review, in a repository that lands changes in this mode.
pub(super) fn review(
    state: &dyn Read,
    work: &Workflow,
    land: Option<LandMode>,
) -> Result<Below, Fault> {
    let mut below = Below::default();
    let has_result =
        work.stage == Stage::Review && work.code.as_ref().is_some_and(CodeChange::has_changes);
    if !has_result {
        return Ok(below);
    }
    let Some(land) = land else { return Ok(below) };
    let mut unlanded = tasks::unlanded_below(state, work)?;
    if land != LandMode::Branch {
        unlanded.retain(|task| task.stage() == Stage::Done && !task.has_open_pull_request());
        below.warnings.extend(unlanded.iter().map(|Task { id, .. }| {
            format!("It builds on task {id}, which stays on its branch and will not be merged.")
        }));
        return Ok(below);
    }
    for id in tasks::needs_with_subtasks(state, work)? {
        unlanded.extend(tasks::task(state, id)?.filter(|task| task.stage() == Stage::Cancelled));
    }
    for task in unlanded {
        let id = task.id.to_string();
        if !task.status.is_finished() {
            below.warnings.push(unapproved_base_warning(&id));
            below.unapproved.push(id);
        } else if has_changed_since(state, &task, work)? {
            below.warnings.push(format!(
                "Its branch may have unapproved changes of task {id}, which was changed or \
                 cancelled later. Request changes to have the branch rebuilt."
            ));
        }
    }
    Ok(below)
}

/// Returns whether a dependency's change was replaced or cancelled after a task's latest assignment
/// began, which is when its base was chosen.
fn has_changed_since(state: &dyn Read, dependency: &Task, work: &Workflow) -> Result<bool, Fault> {
    let is_same_repo =
        dependency.workflow.as_ref().is_some_and(|other| other.repo() == work.repo());
    let submitted = tasks::last_submission(state, dependency.id)?;
    let Some(step) = submitted.filter(|it| is_same_repo && it.commits.is_some()) else {
        return Ok(false);
    };
    Ok(if dependency.stage() == Stage::Cancelled {
        dependency.finished_tick > Some(work.began_tick)
    } else {
        step.at > work.began_at
    })
}

/// Returns the task that has to be approved before this one, whose branch has its changes.
pub(super) fn first_unapproved(state: &dyn Read, task: &Task) -> Result<Option<String>, Fault> {
    let Some(work) = on_own_branch(state, task)? else { return Ok(None) };
    Ok(review(state, work, Some(LandMode::Branch))?.unapproved.into_iter().next())
}

/// Refuses to approve a task whose branch has the changes of a task that is not approved.
pub(super) async fn check_approval(context: &Context, id: TaskId) -> Result<(), ApiError> {
    let applies = context.cluster.read_local(|view| match tasks::task(view, id)? {
        Some(task) => Ok(on_own_branch(view, &task)?.is_some()),
        None => Ok(false),
    });
    if !applies.map_err(errors::read_failed)? {
        return Ok(());
    }
    // The dependency may just have been approved on another machine.
    let read = context.read(|view| match tasks::task(view, id)? {
        Some(task) => first_unapproved(view, &task),
        None => Ok(None),
    });
    let Some(first) = read.await?.value else { return Ok(()) };
    let text = format!(
        "the branch of task {id} also has the changes of task {first}: approve task {first} first"
    );
    Err(ApiError::new(ErrorCode::Conflict, text))
}

/// Returns a task's work if its repository leaves approved tasks on their branches.
fn on_own_branch<'a>(state: &dyn Read, task: &'a Task) -> Result<Option<&'a Workflow>, Fault> {
    let work = task.workflow.as_ref();
    let Some(repo) = work.and_then(Workflow::repo) else { return Ok(None) };
    let target = repos::repository(state, repo)?.and_then(|repo| repo.target);
    let keeps_branches = target.is_some_and(|it| it.settings.land == LandMode::Branch);
    Ok(if keeps_branches { work } else { None })
}
