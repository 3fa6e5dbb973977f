//! The explanation of why a task waits. It is only a query, and follows the scheduler's rules.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{NodeId, TaskId};

use crate::cluster;
use crate::conversation::{conversations, questions};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::repos::Pause;
use crate::work::pauses::Work;
use crate::work::repos;
use crate::work::tasks::model::Offer;
use crate::work::tasks::model::{Hold, Stage, Task, Workflow};
use crate::work::tasks::queries::machines::{Machine, Machines, Obstacle};
use crate::work::tasks::queries::routing::{self, Gate};
use crate::work::tasks::queries::{
    fitness, lookup, mergers, occurrences, plan_steps, reviewers, stacks,
};

/// The reason why a task makes no progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// A person has to confirm the task.
    Confirmation,
    /// The person with this id has paused all their work.
    WorkPaused(String),
    /// These dependencies are not done.
    Dependencies(Vec<TaskId>),
    /// The task's agent waits for an answer from one of these agents or people.
    Answer(Vec<String>),
    /// The task is a parent, and these subtasks are not finished.
    Subtasks(Vec<TaskId>),
    /// This parent has used up its token budget.
    ParentBudget(TaskId),
    /// This task of the same schedule is in progress.
    Occurrence(TaskId),
    /// No repository, worker or open agent has the task's project.
    UnknownProject {
        /// The projects of all repositories and workers.
        known: Vec<String>,
    },
    /// No machine, or not the one that the task names, is a worker for its project.
    NoWorker,
    /// No machine has the name that the task gives.
    UnknownMachine {
        /// The names of all machines.
        known: Vec<String>,
    },
    /// No worker for the project has the agent that the task names.
    NoSuchAgent {
        /// The agents that these workers have.
        known: Vec<String>,
    },
    /// No worker for the project has all labels that the task needs.
    NoSuchLabel {
        /// The labels of the task and of its repository.
        needs: Vec<String>,
    },
    /// The machines that could take the task are asleep or down.
    Offline(Vec<NodeId>),
    /// The machines that could take the task have these problems.
    Broken(Vec<(NodeId, String)>),
    /// These machines already run as many agents as they may.
    Busy(Vec<NodeId>),
    /// The agent is paused on the machines that could take the task. This pause ends first.
    Paused(NodeId, Pause),
    /// These machines have used up their daily tokens.
    OverBudget(Vec<NodeId>),
    /// The task's designated owner cannot begin yet.
    Owner,
    /// No worker has the task's project, so an open agent has to become idle or claim it.
    FreeAgent,
    /// The task is in review, and this machine checks its result; `None` if no machine can.
    Check(Option<NodeId>),
    /// The task is in review, and this machine runs its first reviewer; `None` if no machine can.
    FirstReview(Option<NodeId>),
    /// The task is in the merge queue.
    Queue {
        /// The number of tasks before it.
        ahead: usize,
    },
    /// The task is first in the merge queue, but no machine that could merge it is up.
    NoMerger,
    /// The task's worker, checker or merger is retrying after this error.
    Blocked(String),
    /// One of these machines has to consent to the task, its push, the settings or the head.
    Consent(Vec<NodeId>),
    /// These machines could take the task's next step, and have all declined.
    Declined(Vec<NodeId>),
}

/// Returns why a task waits; `None` if it is being worked on, about to be assigned, checked and in
/// review, escalated or finished.
pub fn waiting_for(state: &dyn Read, task: &Task) -> Result<Option<Waiting>, Fault> {
    let Some(work) = &task.workflow else { return Ok(None) };
    if work.waits_for_nexus()
        && let Some(person) = Work::Task(work).paused_by(state)?
    {
        return Ok(Some(Waiting::WorkPaused(person)));
    }
    if work.stage == Stage::Ready
        && let Some(parent) = plan_steps::stopped_by(state, work)?
    {
        return Ok(Some(Waiting::ParentBudget(parent)));
    }
    if work.stage == Stage::Ready
        && let Some(other) = occurrences::overlapping_task(state, task, work)?
    {
        return Ok(Some(Waiting::Occurrence(other)));
    }
    if let Some(waiting) = routing::waiting(state, task, work)? {
        return Ok(Some(waiting));
    }
    if let Some(hold) = work.hold() {
        return Ok(Some(match hold {
            Hold::Conflict(id) | Hold::Dependency(id) => Waiting::Dependencies(Vec::from([*id])),
            Hold::Answer => {
                let agent = work.waits.as_ref().map_or("", |waits| &waits.agent);
                Waiting::Answer(questions::awaited_by(state, agent)?)
            }
            // The hold is about to end.
            Hold::Consent | Hold::Pause => return Ok(None),
            Hold::RedBase(head) => {
                Waiting::Blocked(format!("the check fails on its target branch at {head:.7}"))
            }
        }));
    }
    let blocked = work.code.as_ref().and_then(|code| code.blocked.clone()).map(Waiting::Blocked);
    Ok(match work.stage {
        Stage::Unconfirmed => Some(Waiting::Confirmation),
        Stage::Waiting if !work.subtask_ids().is_empty() => {
            let all = lookup::subtasks(state, work)?.into_iter();
            let open: Vec<_> = all.filter(|it| !it.status.is_finished()).map(|it| it.id).collect();
            (!open.is_empty()).then_some(Waiting::Subtasks(open))
        }
        Stage::Waiting => Some(dependencies(state, work)?),
        Stage::Ready => assignment(state, work)?,
        Stage::InProgress => blocked,
        Stage::Merging => queue(state, task.id, work)?.or(blocked),
        Stage::Review if work.awaits_check() => {
            let checker = reviewers::checker(state, work)?;
            let cause = if checker.is_some() { blocked } else { without_labels(state, work)? };
            cause.or(Some(Waiting::Check(checker)))
        }
        Stage::Review if work.first_reviewer.is_some() => {
            Some(Waiting::FirstReview(reviewers::first_review_machine(state, work)?))
        }
        Stage::Review | Stage::Escalated | Stage::Done | Stage::Cancelled | Stage::Failed => None,
    })
}

fn dependencies(state: &dyn Read, work: &Workflow) -> Result<Waiting, Fault> {
    let unmet = stacks::unmet_needs(state, work)?;
    Ok(Waiting::Dependencies(unmet.into_iter().map(|(needed, _)| needed).collect()))
}

fn queue(state: &dyn Read, task: TaskId, work: &Workflow) -> Result<Option<Waiting>, Fault> {
    let Some(code) = work.code.as_ref().filter(|code| code.merger.is_none()) else {
        return Ok(None);
    };
    let repo = repos::repository(state, &code.repo)?.unwrap_or_default();
    let target = repo.target_for(work.branch()).unwrap_or_default();
    let queued = mergers::unheld(state, &target.queue).take_while(|id| *id != Ok(task));
    let ahead = queued.collect::<Result<Vec<_>, _>>()?.len();
    if ahead > 0 {
        return Ok(Some(Waiting::Queue { ahead }));
    }
    Ok(Some(without_labels(state, work)?.unwrap_or(Waiting::NoMerger)))
}

/// Explains a check or a merge that waits because no worker with its labels is up.
fn without_labels(state: &dyn Read, work: &Workflow) -> Result<Option<Waiting>, Fault> {
    let machines = Machines::load(state)?;
    let needs = fitness::needs(work, machines.repository(work.repo()));
    let is_able =
        |it: &&Machine| it.offer(work, work.repo()).is_some() && it.config.has_labels(&needs);
    let able = Vec::from_iter(machines.all.iter().filter(is_able));
    Ok(if needs.is_empty() || able.iter().any(|it| it.is_up) {
        None
    } else if able.is_empty() {
        Some(Waiting::NoSuchLabel { needs })
    } else {
        Some(Waiting::Offline(able.iter().map(|it| it.node).collect()))
    })
}

/// A machine that cannot take a task, with its offer for the task.
type Refusing<'a> = (&'a Machine, &'a Offer, Obstacle);

fn assignment(state: &dyn Read, work: &Workflow) -> Result<Option<Waiting>, Fault> {
    let machines = Machines::load(state)?;
    if work.owner.is_some() && work.started.is_none() {
        return Ok(Some(Waiting::Owner));
    }
    let repo = machines.repo_of(work);
    let mut verdicts = Vec::from_iter(machines.all.iter().filter_map(|machine| {
        Some((machine, machine.offer(work, repo)?, machine.check(work, repo).err()))
    }));
    if verdicts.is_empty() {
        return without_worker(state, &machines, work).map(Some);
    }
    if !work.is_confirmed {
        return Ok(Some(Waiting::Confirmation));
    }
    let gate = Gate::new(state, &machines.trust, work)?;
    verdicts.retain(|(machine, offer, why)| {
        why.is_some()
            || gate.worker(machine.node, machines.repository(Some(&offer.repo))).consents()
    });
    let refusing: Option<Vec<Refusing<'_>>> =
        verdicts.into_iter().map(|(machine, offer, why)| Some((machine, offer, why?))).collect();
    refusing.map_or(Ok(None), |refusing| briefest(state, &machines, work, refusing))
}

/// Explains a task for whose project no machine is a worker.
fn without_worker(
    state: &dyn Read,
    machines: &Machines,
    work: &Workflow,
) -> Result<Waiting, Fault> {
    let needs_worker = work.started.is_some() || machines.needs_worker(work);
    let peers = conversations::peers(state, None, usize::MAX)?;
    let is_known = work.project.is_empty()
        || machines.repo_of(work).is_some()
        || peers.iter().any(|peer| conversations::is_in_project(&peer.cwd, &work.project));
    if is_known {
        return Ok(if needs_worker { Waiting::NoWorker } else { Waiting::FreeAgent });
    }
    Ok(Waiting::UnknownProject { known: machines.repos.keys().cloned().collect() })
}

/// Explains a task by the machines that are closest to taking it.
fn briefest(
    state: &dyn Read,
    machines: &Machines,
    work: &Workflow,
    mut refusing: Vec<Refusing<'_>>,
) -> Result<Option<Waiting>, Fault> {
    let Some(obstacle) = refusing.iter().map(|(_, _, why)| *why).max() else { return Ok(None) };
    refusing.retain(|(_, _, why)| *why == obstacle);
    let nodes: Vec<NodeId> = refusing.iter().map(|(machine, ..)| machine.node).collect();
    Ok(match obstacle {
        Obstacle::OtherProject => Some(Waiting::NoWorker),
        Obstacle::OtherMachine => {
            let members = cluster::members(state)?;
            let wanted = work.placed_on().unwrap_or_default();
            let exists = members.iter().any(|member| member.has_or_had_name(wanted));
            let known: Vec<String> = members.into_iter().map(|member| member.name).collect();
            Some(if exists { Waiting::NoWorker } else { Waiting::UnknownMachine { known } })
        }
        Obstacle::NoSuchAgent => {
            let known: BTreeSet<&str> =
                refusing.iter().flat_map(|(_, offer, _)| offer.agents()).collect();
            Some(Waiting::NoSuchAgent { known: known.into_iter().map(String::from).collect() })
        }
        Obstacle::NoSuchLabel => {
            let repo = machines.repository(machines.repo_of(work));
            Some(Waiting::NoSuchLabel { needs: fitness::needs(work, repo) })
        }
        Obstacle::Offline => Some(Waiting::Offline(nodes)),
        Obstacle::Broken => {
            let problems = refusing.iter().filter_map(|(machine, offer, _)| {
                Some((machine.node, String::from(machine.problem(work, offer)?)))
            });
            Some(Waiting::Broken(problems.collect()))
        }
        Obstacle::Paused => {
            let pauses = refusing.iter().filter_map(|(machine, offer, _)| {
                Some((machine.node, machine.config.pause_of(work.agent_under(offer))?))
            });
            let first = pauses.min_by_key(|(_, pause)| pause.until);
            first.map(|(node, pause)| Waiting::Paused(node, pause.clone()))
        }
        Obstacle::OverBudget => Some(Waiting::OverBudget(nodes)),
        Obstacle::Busy => Some(Waiting::Busy(nodes)),
    })
}
