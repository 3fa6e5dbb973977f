//! `nexus task start`: gives to-dos to agents.

use std::collections::BTreeSet;

use nexus_contract::board::{Action, Board, BoardInput, Priority};
use nexus_contract::tasks::Task;
use nexus_node_config::value;

use super::{approve, change, own_clone, project, show, wait};
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

#[derive(Debug, clap::Args)]
pub(super) struct StartArgs {
    /// The ids of the to-dos
    #[arg(required = true, value_name = "ID", value_delimiter = ',')]
    ids: Vec<String>,
    /// Follow it: in a terminal up to its merge, in a script to its review
    #[arg(long, short)]
    wait: bool,
    /// Stop watching after this time, such as 30m; the task continues
    #[arg(long, value_name = "DURATION", value_parser = value::seconds, requires = "wait")]
    timeout: Option<u64>,
    /// Replace all acceptance criteria (repeatable) [default: the to-do's, or else its title]
    #[arg(long, short, value_name = "TEXT")]
    criterion: Vec<String>,
    /// Assign it to this agent or person
    #[arg(long, value_name = "NAME")]
    assignee: Option<String>,
    /// Work in this repository [default: the to-do's, or else the repository of this clone]
    #[arg(long, visible_alias = "repo", value_name = "NAME")]
    project: Option<String>,
    /// Start the agent of this profile for it, with its model, instructions and image
    #[arg(long, value_name = "NAME", conflicts_with = "agent")]
    profile: Option<String>,
    /// Start this agent for it, such as codex
    #[arg(long)]
    agent: Option<String>,
    /// Have the agent use this model
    #[arg(long)]
    model: Option<String>,
    /// Run it only on this machine
    #[arg(long, value_name = "MACHINE")]
    on: Option<String>,
    /// Run its agent and its checks only on workers with these labels, such as gpu or macos
    #[arg(long, value_name = "LABEL", value_delimiter = ',')]
    needs: Option<Vec<String>>,
    /// Set the priority: urgent, high, normal or low
    #[arg(long, value_name = "LEVEL")]
    priority: Option<Priority>,
    /// Reassign it after this time without progress
    #[arg(long, value_name = "TIME")]
    idle_timeout: Option<String>,
    /// Stop and ask a person after this many tokens, such as 200k
    #[arg(long, value_name = "N", value_parser = value::tokens)]
    max_tokens: Option<u64>,
}

/// Starts the to-dos in order, and stops at the first refusal.
pub(super) async fn run(
    caller: &CallerArgs,
    args: StartArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    if args.wait && args.ids.len() > 1 {
        return Err(Failure::Usage("--wait follows one task: give one id".to_owned()));
    }
    let clone =
        if args.project.is_none() { project::of_current_clone(&caller.local).await } else { None };
    let shared = BoardInput {
        action: Action::Start,
        criteria: Some(args.criterion).filter(|criteria| !criteria.is_empty()),
        owner: args.assignee,
        project: args.project,
        profile: args.profile,
        agent: args.agent,
        model: args.model,
        machine: args.on,
        needs: args.needs,
        priority: args.priority,
        lease: args.idle_timeout,
        max_tokens: args.max_tokens,
        ..BoardInput::default()
    };
    let mut checked = BTreeSet::new();
    for id in args.ids {
        let task = approve::get(caller, &id).await?;
        let mut input = BoardInput { task_id: Some(id), ..shared.clone() };
        if clone.is_some() && lacks_project(&task) {
            input.project.clone_from(&clone);
        }
        let settings = task.settings();
        let project = input.project.clone().or_else(|| settings?.project.clone());
        let branch = settings.and_then(|it| it.branch.clone());
        if task.allows(Action::Start) && checked.insert((project.clone(), branch.clone())) {
            let project = project.as_deref();
            let branch = branch.as_deref();
            own_clone::check_before_start(&caller.local, project, branch, out).await?;
        }
        if args.wait {
            let (started, _) = caller.person.call::<Board>(&caller.local, &input).await?;
            show::before_wait(&started.message, started.task.as_ref(), out);
            // A schedule has created a task of its own.
            let task = started.task.unwrap_or(task);
            let id = task.schedule.and_then(|schedule| schedule.last_task).unwrap_or(task.id);
            return wait::follow(caller, &id, args.timeout, out).await;
        }
        change(caller, &input, out).await?;
    }
    Ok(Exit::Done)
}

/// Returns whether a to-do names neither a project nor a room.
fn lacks_project(task: &Task) -> bool {
    task.schedule.is_none()
        && task.source_meeting_id.is_none()
        && task.settings().is_none_or(|it| it.project.is_none())
}
