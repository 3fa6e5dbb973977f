//! `nexus task start`: gives to-dos to agents.

use nexus_contract::board::{Action, BoardInput, Priority};
use nexus_contract::tasks::{GetTask, GetTaskInput};
use nexus_node_config::value;

use super::{change, project};
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

#[derive(Debug, clap::Args)]
pub(super) struct StartArgs {
    /// The ids of the to-dos
    #[arg(required = true, value_name = "ID", value_delimiter = ',')]
    ids: Vec<String>,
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
    let clone = project::default_name(&caller.local).await.filter(|_| args.project.is_none());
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
    for id in args.ids {
        let mut input = BoardInput { task_id: Some(id.clone()), ..shared.clone() };
        if clone.is_some() && lacks_project(caller, id).await? {
            input.project.clone_from(&clone);
        }
        change(caller, &input, out).await?;
    }
    Ok(Exit::Done)
}

/// Returns whether a to-do names neither a project nor a room.
async fn lacks_project(caller: &CallerArgs, task_id: String) -> Result<bool, Failure> {
    let (task, _) = caller.person.call::<GetTask>(&caller.local, &GetTaskInput { task_id }).await?;
    Ok(task.schedule.is_none()
        && task.source_meeting_id.is_none()
        && task.settings().is_none_or(|it| it.project.is_none()))
}
