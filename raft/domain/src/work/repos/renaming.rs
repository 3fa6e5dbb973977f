//! Moves a repository and its tasks to the new name of its target branch.
//!
//! The head, the queue and the pending pushes stay. The head then follows origin's new branch.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{NodeId, RepoId, TaskId};

use super::{active_tasks, check_holder, check_target_branch, existing, origin, save};
use crate::cluster;
use crate::conversation::{mail, people};
use crate::kernel::context::{CommandError, Context};
use crate::protocol::event::Event;
use crate::protocol::limits::repos::RENAMED_TASKS_MAX;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::tasks::tables::TASKS;
use crate::work::tasks::{self, Workflow};

pub(super) fn rename_target(
    context: &mut Context<'_>,
    id: &RepoId,
    branch: Option<String>,
    following: &[TaskId],
) -> Result<Reply, CommandError> {
    let by = people::name_of(context.state, people::check_person(context)?)?;
    if following.len() > RENAMED_TASKS_MAX {
        return Err(Rejection::invalid("tasks", "must be at most 8").into());
    }
    let mut repo = existing(context.state, id)?;
    check_holder(&repo, context.node)?;
    origin::check_trusted(context, &repo)?;
    let old = repo.target_mut(None)?.branch.clone();
    let names_old = |work: &Workflow| work.project == repo.name && work.branch() == Some(&old);
    let branch = branch.filter(|new| *new != old);
    if let Some(new) = &branch {
        check_target_branch(new)?;
        check_is_free(&repo, new)?;
        for task in active_tasks(context.state, id) {
            let task = TASKS.require(context.state, task?)?;
            if !following.contains(&task.id) && task.workflow.as_ref().is_some_and(names_old) {
                let what = format!("branch: task {} still names {old}; try again", task.id);
                return Err(Rejection::conflict(what).into());
            }
        }
    }
    for id in following {
        let Some(mut task) = TASKS.get(context.state, *id)? else { continue };
        // The task keeps its target, so its queue and its indexes stay as they are.
        if let Some(plan) =
            task.workflow.as_mut().filter(|it| names_old(it)).and_then(|it| it.change.as_mut())
        {
            plan.branch = None;
            TASKS.put(context.state, *id, &task)?;
            context.events.push(Event::Task { id: *id });
        }
    }
    let Some(new) = branch else { return Ok(Reply::Done) };
    repo.branches.retain(|it| it.branch != new);
    let target = repo.target_mut(None)?;
    target.branch = new.clone();
    target.problem = None;
    for holder in &mut repo.holders {
        let heads = &mut holder.unaccepted_heads;
        heads.remove(&new);
        if let Some(backlog) = heads.remove(&old) {
            heads.insert(new.clone(), backlog);
        }
    }
    let machine = cluster::display_name(context.state, context.node)?;
    let text = format!("{by} on {machine} made {new} the target branch of {}.", repo.name);
    let holders: Vec<NodeId> = repo.holders.iter().map(|holder| holder.node).collect();
    mail::tell_owners(context, &holders, &text)?;
    save(context, &repo)?;
    tasks::schedule_failover(context)?;
    Ok(Reply::Done)
}

/// Checks that no other target is in the way of a name. An idle copy of origin's branch is not.
fn check_is_free(repo: &super::Repository, new: &str) -> Result<(), Rejection> {
    let is_below = |one: &str, other: &str| one.starts_with(&format!("{other}/"));
    for other in repo.branches.iter() {
        let is_idle = other.queue.is_empty()
            && other.pushes.is_empty()
            && other.rescued.is_empty()
            && other.origin_tip.as_ref() == Some(&other.head.commit);
        if (other.branch == new && !is_idle)
            || is_below(&other.branch, new)
            || is_below(new, &other.branch)
        {
            return Err(Rejection::conflict(format!(
                "branch: {} is a target with work of its own; wait until origin has that work",
                other.branch
            )));
        }
    }
    Ok(())
}
