//! Finds out why a task waits, or what happens next.

use std::collections::BTreeSet;

use nexus_contract::board::{self, LandingWait, Wait, WorkerError, WorkerWait};
use nexus_contract::spelling;
use nexus_domain::command::repos::Pause;
use nexus_domain::tasks::{self, Hold, Stage, Task, Waiting, Workflow};
use nexus_domain::{Epoch, Fault, NodeId, Read, TaskId, cluster, conversations, repos};
use nexus_node_format::time;
use nexus_node_format::waiting::describe_wait;

use super::BoardView;

/// Returns why a task waits.
pub(super) fn reason(
    state: &BoardView<'_>,
    task: &Task,
    work: &Workflow,
) -> Result<Option<Wait>, Fault> {
    if !task.status.is_finished()
        && let Some(other) = tasks::successor(state, task)?
    {
        return Ok(Some(Wait::ScheduleMovedOn { task: other.to_string() }));
    }
    if let Some(cause) = held(state, work)? {
        return Ok(Some(Wait::Landing(cause)));
    }
    match tasks::waiting_for(state, task)? {
        Some(waiting) => convert(state, work, waiting).map(Some),
        // The reason leaves out the request, which only those who may answer it can see.
        None => Ok(state.is_asking(work)?.then_some(Wait::Approval)),
    }
}

/// Adds the names and settings that the scheduler's reason refers to.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn convert(state: &dyn Read, work: &Workflow, waiting: Waiting) -> Result<Wait, Fault> {
    use Wait::{Landing, Worker};
    let placement = work.placement.clone().unwrap_or_default();
    let ids = |tasks: Vec<TaskId>| tasks.iter().map(TaskId::to_string).collect();
    let named = |node: Option<NodeId>| names(state, node.as_slice()).map(|mut all| all.pop());
    Ok(match waiting {
        Waiting::Confirmation => Wait::Confirmation,
        Waiting::WorkPaused(id) => {
            Wait::WorkPaused { person: nexus_domain::people::name_of(state, &id)? }
        }
        Waiting::Dependencies(open) => {
            let stacked = work.change.as_ref().is_some_and(|change| change.is_stacked);
            Wait::Dependencies { tasks: ids(open), stacked }
        }
        Waiting::Answer(ids) => {
            let names = ids.iter().map(|id| nexus_domain::people::address_of(state, id));
            Wait::Answer { from: names.collect::<Result<_, _>>()? }
        }
        Waiting::Subtasks(open) => Wait::Subtasks { tasks: ids(open) },
        Waiting::ParentBudget(parent) => Wait::ParentBudget { task: parent.to_string() },
        Waiting::Occurrence(other) => Wait::ScheduleBusy { task: other.to_string() },
        Waiting::UnknownProject { known } => Worker(unknown_project(state, work, known)?),
        Waiting::NoWorker => {
            let project = Some(work.project.clone()).filter(|project| !project.is_empty());
            let otherwise = WorkerWait::NoWorker { project, machine: placement.machine };
            Worker(missing_project(state, work)?.unwrap_or(otherwise))
        }
        Waiting::FreeAgent => {
            Worker(missing_project(state, work)?.unwrap_or(WorkerWait::FreeAgent))
        }
        Waiting::UnknownMachine { known } => {
            let name = placement.machine.unwrap_or_default();
            Worker(WorkerWait::UnknownMachine { suggestion: nearest(&name, &known), name, known })
        }
        Waiting::NoSuchAgent { known } => {
            let name = placement.agent.unwrap_or_default();
            let profile = placement.profile;
            let suggestion = nearest(&name, &known);
            Worker(WorkerWait::UnknownAgent { name, suggestion, known, profile })
        }
        Waiting::NoSuchLabel { needs } => Worker(WorkerWait::UnknownLabel { needs }),
        Waiting::Offline(nodes) => Worker(WorkerWait::Offline { machines: names(state, &nodes)? }),
        Waiting::Broken(problems) => Worker(broken_workers(state, &problems)?),
        Waiting::Busy(nodes) => Worker(WorkerWait::Busy { machines: names(state, &nodes)? }),
        Waiting::Paused(node, Pause { agent, until, why }) => Worker(WorkerWait::Paused {
            machine: name_of(state, node)?,
            agent,
            until: time::text(until),
            error: why,
            // The task of an offer stays with its worktree.
            pinned: work.started.is_some() && work.repo().is_none(),
        }),
        Waiting::OverBudget(nodes) => {
            Worker(WorkerWait::DailyLimit { machines: names(state, &nodes)? })
        }
        Waiting::Owner => Worker(WorkerWait::AssigneeLimit),
        Waiting::Consent(nodes) => Wait::Consent { machines: names(state, &nodes)? },
        Waiting::Declined(nodes) => Wait::Declined { machines: names(state, &nodes)? },
        Waiting::Check(node) => Wait::Check { machine: named(node)? },
        Waiting::FirstReview(node) => {
            let profile = work.first_reviewer.clone().unwrap_or_default();
            Wait::FirstReview { profile, machine: named(node)? }
        }
        Waiting::Queue { ahead } => Landing(LandingWait::Queue { ahead }),
        Waiting::NoMerger => {
            let repo = work.repo().map(|id| repos::repository(state, id)).transpose()?.flatten();
            let advice = repos::permanent_merger_advice(state, &repo.unwrap_or_default())?;
            Landing(LandingWait::NoMerger { advice })
        }
        Waiting::Blocked(why) => Wait::Retrying { error: why.trim_end_matches('.').to_owned() },
    })
}

/// Returns why a worker's task stays in progress while writes are blocked, which the log cannot
/// record. Only the worker's machine knows whether the agent has finished.
pub(super) fn without_quorum(
    stage: board::Stage,
    work: &board::Work,
    has_result: bool,
) -> Option<Wait> {
    let is_running = stage == board::Stage::InProgress && work.started_on.is_some();
    (has_result || (is_running && work.waiting.is_none())).then_some(Wait::Majority { has_result })
}

/// Returns why a change is on hold, or is no longer on its target branch.
fn held(state: &dyn Read, work: &Workflow) -> Result<Option<LandingWait>, Fault> {
    Ok(match work.hold() {
        Some(Hold::RedBase(commit)) => Some(LandingWait::FailingBase { commit: commit.0.clone() }),
        Some(Hold::Conflict(other)) => Some(LandingWait::Conflict { task: other.to_string() }),
        Some(Hold::Dependency(other)) => {
            let stage = tasks::task(state, *other)?.map_or(Stage::Done, |task| task.stage());
            let stage = super::view::stage(stage);
            Some(LandingWait::Dependency { task: other.to_string(), stage })
        }
        Some(Hold::Consent | Hold::Answer | Hold::Pause) | None => {
            let dropped = work.code.as_ref().filter(|code| code.is_dropped());
            let commit = dropped.and_then(|code| code.landed.clone());
            commit.map(|commit| LandingWait::Dropped { commit: commit.0 })
        }
    })
}

/// Returns the clause that says how to retry an escalated task.
pub(super) fn retry(id: &str) -> String {
    format!("run `nexus task reassign {id}`; its `--comment` gives the agent instructions")
}

/// Returns the projects to choose from, if workers pass a task over because they have several.
fn missing_project(state: &dyn Read, work: &Workflow) -> Result<Option<WorkerWait>, Fault> {
    if !work.project.is_empty() || work.epoch != Epoch(0) {
        return Ok(None);
    }
    let wanted = work.placement.as_ref().and_then(|placement| placement.machine.as_ref());
    let mut known = BTreeSet::new();
    for (node, config) in tasks::worker_configs(state)? {
        let Some(member) = cluster::member(state, node)? else { continue };
        if config.offers.len() > 1 && wanted.is_none_or(|it| member.has_or_had_name(it)) {
            known.extend(config.offers.into_iter().map(|offer| offer.project));
        }
    }
    Ok((!known.is_empty()).then(|| WorkerWait::NoProject { known: Vec::from_iter(known) }))
}

fn unknown_project(
    state: &dyn Read,
    work: &Workflow,
    mut known: Vec<String>,
) -> Result<WorkerWait, Fault> {
    let agents = conversations::peers(state, None, usize::MAX)?;
    let folders = agents.iter().filter_map(|agent| agent.cwd.rsplit(['/', '\\']).next());
    known.extend(folders.map(str::to_owned));
    let name = work.project.clone();
    let editable = work.epoch == Epoch(0);
    Ok(WorkerWait::UnknownProject { suggestion: nearest(&name, &known), name, editable })
}

fn broken_workers(state: &dyn Read, found: &[(NodeId, String)]) -> Result<WorkerWait, Fault> {
    let mut problems = Vec::new();
    for (node, why) in found {
        let error = why.trim_end_matches('.').to_owned();
        problems.push(WorkerError { machine: name_of(state, *node)?, error });
    }
    Ok(WorkerWait::Broken { problems })
}

fn nearest(name: &str, known: &[String]) -> Option<String> {
    spelling::nearest(name, known.iter().map(String::as_str)).map(str::to_owned)
}

fn name_of(state: &dyn Read, node: NodeId) -> Result<String, Fault> {
    Ok(cluster::member(state, node)?.map_or_else(|| format!("node {node}"), |member| member.name))
}

fn names(state: &dyn Read, nodes: &[NodeId]) -> Result<Vec<String>, Fault> {
    nodes.iter().map(|node| name_of(state, *node)).collect()
}

/// Returns the sentence about who gets a new task that is ready and waits for nothing.
pub(super) fn next_step(state: &dyn Read, work: &Workflow) -> Result<String, Fault> {
    let mut workers = tasks::worker_configs(state)?;
    workers.retain(|_, config| config.offer_for(&work.project).is_some());
    let nodes: Vec<NodeId> = workers.into_keys().collect();
    let worker = match work.placement.as_ref().and_then(|placement| placement.machine.as_ref()) {
        Some(machine) => format!("Worker {machine}"),
        None if nodes.len() == 1 => format!("Worker {}", names(state, &nodes)?.concat()),
        None => "A worker".to_owned(),
    };
    Ok(if repos::by_name(state, &work.project)?.is_some() {
        format!(" {worker} will start an agent in the repository {}.", work.project)
    } else if work.placement.is_some() {
        format!(" {worker} will start an agent.")
    } else {
        format!(" {worker} will start an agent, unless an open one is free.")
    })
}

/// Returns the reason why no worker could start the tasks of a new schedule. A typo would otherwise
/// go unnoticed until the schedule is due.
pub(super) fn schedule_obstacle(state: &BoardView<'_>, schedule: &Task) -> Result<String, Fault> {
    let Some(mut work) = schedule.settings().cloned() else { return Ok(String::new()) };
    work.stage = Stage::Ready;
    work.is_confirmed = true;
    let mut occurrence = schedule.clone();
    occurrence.workflow = Some(work.clone());
    let wait = reason(state, &occurrence, &work)?.filter(|wait| wait.needs_fix(true));
    let why = wait.map(|wait| describe_wait(&schedule.id.to_string(), &wait));
    Ok(why.map(|why| format!(" Its tasks cannot start yet. {why}")).unwrap_or_default())
}

/// Returns a sentence for each dependency of a new task that is already done, which suggests a
/// wrong id.
pub(super) fn finished_dependencies(state: &dyn Read, work: &Workflow) -> Result<String, Fault> {
    let mut sentences = String::new();
    for needed in &work.needs {
        if tasks::task(state, *needed)?.is_some_and(|task| task.stage() == Stage::Done) {
            sentences +=
                &format!(" Task {needed} is already done, so this one does not wait for it.");
        }
    }
    Ok(sentences)
}
