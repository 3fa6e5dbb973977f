//! Sentences that say why a task waits, and what to do about it.

use nexus_contract::board::{LandingWait, Stage, Wait, WorkerError, WorkerWait};

use crate::join_names;
use crate::tasks::short_commit;

const UNKNOWN: &str = "It waits for a reason that only a newer version of nexus can show.";

/// Describes why the task `id` waits.
pub fn describe_wait(id: &str, wait: &Wait) -> String {
    match wait {
        Wait::Confirmation => {
            format!("It waits for a person to run `nexus task approve-start {id}`.")
        }
        Wait::WorkPaused { person } => format!("It is paused until {person} runs `nexus resume`."),
        Wait::Approval => "Its agent needs approval to continue: see `nexus inbox`.".to_owned(),
        Wait::Dependencies { tasks, stacked } => {
            let what = if *stacked { "a checked result of task" } else { "task" };
            format!("It waits for {what} {}, and then starts by itself.", tasks.join(", "))
        }
        Wait::Answer { from } if from.is_empty() => "Its agent is about to resume.".to_owned(),
        Wait::Answer { from } => format!("Its agent waits for an answer from {}.", from.join(", ")),
        Wait::Subtasks { tasks } => format!("It waits for its subtasks: {}.", tasks.join(", ")),
        Wait::ParentBudget { task } => {
            format!("It resumes when the token limit of its parent task {task} is raised.")
        }
        Wait::ScheduleBusy { task } => {
            format!("It waits for task {task}, because a schedule runs one task at a time.")
        }
        Wait::ScheduleMovedOn { task } => format!(
            "It can continue only after task {task} is done or cancelled, because a schedule runs \
             one task at a time."
        ),
        Wait::Worker(cause) => worker(id, cause),
        Wait::Check { machine: Some(name) } => format!("Its commit is being checked on {name}."),
        Wait::Check { machine: None } => {
            "Its commit is not checked yet: no machine that may check it is available.".to_owned()
        }
        Wait::FirstReview { profile, machine } => {
            let progress = machine.as_ref().map(|name| format!("is reviewing it on {name}"));
            let progress = progress.as_deref().unwrap_or("has no available worker");
            format!("Its first reviewer {profile} {progress}. A person need not wait for that.")
        }
        Wait::Consent { machines } => format!(
            "It waits for consent on {}, whose owner sees the request in `nexus inbox`.",
            joined(machines, "or")
        ),
        Wait::Declined { machines } => format!(
            "It waits for another machine, because consent was declined on {}. `nexus task \
             reassign {id}` asks again about the task, and `nexus repo add` there about the \
             settings and the target branch.",
            joined(machines, "and")
        ),
        Wait::Landing(cause) => landing(id, cause),
        Wait::Retrying { error } => {
            format!("It continues by itself once this is resolved: {error}.")
        }
        Wait::Majority { has_result: true } => String::from(
            "Its agent has finished, and the result waits until a majority of the machines is \
             reachable: see `nexus status`.",
        ),
        Wait::Majority { has_result: false } => String::from(
            "Any result waits until its worker reaches a majority of the machines: see `nexus \
             status`.",
        ),
        Wait::Other => UNKNOWN.to_owned(),
    }
}

fn worker(id: &str, cause: &WorkerWait) -> String {
    match cause {
        WorkerWait::NoProject { known } => format!(
            "It has no project, and the workers have several ({}). Run {}.",
            known.join(", "),
            edit_command(id, "project", None)
        ),
        WorkerWait::UnknownProject { name, suggestion, editable } => {
            let run = format!("Run {}", edit_command(id, "project", suggestion.as_deref()));
            let fix = if *editable { run.as_str() } else { "Cancel the task and add it again" };
            let end = alternatives(suggestion.as_deref(), &[]);
            format!(
                "No machine has the project {name}{end} {fix}, or run `nexus repo add` in that \
                 repository."
            )
        }
        WorkerWait::UnknownMachine { name, suggestion, known } => format!(
            "No machine is called {name}{} Run {}.",
            alternatives(suggestion.as_deref(), known),
            edit_command(id, "on", suggestion.as_deref())
        ),
        WorkerWait::UnknownAgent { name, suggestion, known, profile } => format!(
            "No worker for it has the agent {name}{}{} Run {}, or install that agent on a worker.",
            profile.as_ref().map(|it| format!(" of the profile {it}")).unwrap_or_default(),
            alternatives(suggestion.as_deref(), known),
            agent_command(id, profile.as_deref(), suggestion.as_deref())
        ),
        WorkerWait::UnknownLabel { needs } => format!(
            "No worker for it has the labels that it needs: {}. `nexus machine workers` shows the \
             labels, and `nexus machine labels LABEL` sets those of a worker.",
            needs.join(", ")
        ),
        WorkerWait::NoWorker { project, machine } => {
            no_worker(project.as_deref(), machine.as_deref())
        }
        WorkerWait::FreeAgent => String::from(
            "It goes to the next free agent. To start agents for tasks, run `nexus repo add` in a \
             git repository.",
        ),
        WorkerWait::Offline { machines } => {
            format!("Its workers are offline: wake or start {}.", joined(machines, "or"))
        }
        WorkerWait::Broken { problems } => Vec::from_iter(problems.iter().map(broken)).join(" "),
        WorkerWait::Busy { machines } => format!(
            "It starts when an agent finishes on {}. A higher `--max-agents` runs more at once.",
            joined(machines, "or")
        ),
        WorkerWait::Paused { machine, agent, until, error, pinned } => {
            let fix = format!(" To start over on another machine, run `nexus task reassign {id}`.");
            format!(
                "It starts at {until}, when the pause of {agent} on {machine} ends ({error}).{}",
                if *pinned { fix.as_str() } else { "" }
            )
        }
        WorkerWait::DailyLimit { machines } => format!(
            "The daily token limit is reached on {}: it counts the last 24 hours, so wait, or \
             raise it there with `nexus machine limit`.",
            joined(machines, "and")
        ),
        WorkerWait::AssigneeLimit => format!(
            "It starts once its owner's machine is below its daily token limit. `nexus task \
             reassign {id}` gives it to another agent."
        ),
        WorkerWait::Other => UNKNOWN.to_owned(),
    }
}

fn landing(id: &str, cause: &LandingWait) -> String {
    match cause {
        LandingWait::Queue { ahead: 1 } => "It waits for the task before it.".to_owned(),
        LandingWait::Queue { ahead } => format!("It waits for the {ahead} tasks before it."),
        LandingWait::NoMerger { advice } => format!(
            "No machine that can merge it is online: {}.",
            advice.as_deref().unwrap_or("wake one from `nexus repo list`")
        ),
        LandingWait::FailingBase { commit } => format!(
            "The check also fails without this task, on commit {}. The task resumes when its \
             target branch moves or passes, or the check changes. To retry now, run `nexus task \
             reassign {id}`.",
            short_commit(commit)
        ),
        LandingWait::Conflict { task } => {
            format!("It waits for task {task}, which resolves a conflict in the same files first.")
        }
        LandingWait::Dependency { task, stage: Stage::Done } => {
            format!("It lands after task {task}, which has an open pull request.")
        }
        LandingWait::Dependency { task, stage } => {
            format!("It lands after task {task} ({}).", stage.label())
        }
        LandingWait::Dropped { commit } => format!(
            "Its target branch has dropped its commit {}. To land it again, run `nexus task reopen \
             {id} REASON`. To erase it, run `nexus task purge {id}`.",
            short_commit(commit)
        ),
        LandingWait::Other => UNKNOWN.to_owned(),
    }
}

/// Returns the command that replaces an unknown name: with the suggested one, if that needs no
/// quotes in a shell.
pub fn edit_command(id: &str, flag: &str, suggestion: Option<&str>) -> String {
    let is_plain = |name: &&str| {
        !name.starts_with('-') && name.chars().all(|it| it.is_alphanumeric() || "._-".contains(it))
    };
    format!("`nexus task edit {id} --{flag} {}`", suggestion.filter(is_plain).unwrap_or("NAME"))
}

/// Returns the command that replaces an unknown agent, in the profile if the task has one.
pub fn agent_command(id: &str, profile: Option<&str>, suggestion: Option<&str>) -> String {
    match profile {
        Some(profile) => format!("`nexus profile set {profile} --agent NAME`"),
        None => edit_command(id, "agent", suggestion),
    }
}

fn broken(WorkerError { machine, error }: &WorkerError) -> String {
    format!("Worker {machine} cannot start it: {error}.")
}

fn no_worker(project: Option<&str>, machine: Option<&str>) -> String {
    let project = project.unwrap_or("tasks without a project");
    let fix = "run `nexus repo add --max-agents 1` in a clone";
    match machine {
        Some(name) => format!("Machine {name} starts no agents for {project}: {fix} there."),
        None => format!("No machine starts agents for {project}: {fix}."),
    }
}

/// Returns the end of a sentence about an unknown name.
fn alternatives(suggestion: Option<&str>, known: &[String]) -> String {
    match suggestion {
        Some(name) => format!("; did you mean {name}?"),
        None if known.is_empty() => ".".to_owned(),
        None => format!(" (known: {}).", known.join(", ")),
    }
}

fn joined(names: &[String], last: &str) -> String {
    join_names(&Vec::from_iter(names.iter().map(String::as_str)), last)
}
