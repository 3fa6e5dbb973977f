//! `nexus task add`: creates a task.

use std::path::PathBuf;

use nexus_contract::ApiError;
use nexus_contract::board::{Priority, Risk};
use nexus_contract::tasks::{CreateTask, CreateTaskInput};
use nexus_node_config::value;
use nexus_node_format::schedules::local_zone;
use nexus_node_format::titles::Request;

use super::{attachments, own_clone, project, show, text_or_stdin, wait};
use crate::out::Out;
use crate::outbox::QueueArgs;
use crate::person::CallerArgs;
use crate::{Exit, Failure, call};

#[derive(Debug, clap::Args)]
pub(super) struct AddArgs {
    /// A title, or a prompt of any length; optional with --issue or --text
    #[arg(required_unless_present_any = ["issue", "text"])]
    title: Option<String>,
    /// Start it and follow it: in a terminal up to its merge, in a script to its review
    #[arg(long, short, conflicts_with_all = ["todo", "every", "queue"])]
    pub(super) wait: bool,
    /// Stop watching after this time, such as 30m; the task continues
    #[arg(long, value_name = "DURATION", value_parser = value::seconds, requires = "wait")]
    timeout: Option<u64>,
    /// Add an acceptance criterion (repeatable). An agent then gets the task, and it is reviewed
    #[arg(long, short, value_name = "TEXT")]
    criterion: Vec<String>,
    /// Give it to an agent now, with its title as the criterion if it has none
    #[arg(long)]
    start: bool,
    /// Keep it as a to-do until `nexus task start`, even with criteria
    #[arg(long, conflicts_with = "start")]
    todo: bool,
    /// Have a read-only agent propose subtasks, which start when you confirm them
    #[arg(long, conflicts_with_all = ["owner", "stack"])]
    plan: bool,
    /// Create this task repeatedly: 1h, "mon-fri 9:00" or a cron expression
    #[arg(long, value_name = "WHEN")]
    #[arg(conflicts_with_all = ["start", "todo", "after"])]
    every: Option<String>,
    /// Read --every in this time zone, such as Europe/Berlin [default: yours]
    #[arg(long, value_name = "ZONE", requires = "every")]
    time_zone: Option<String>,
    /// Set the priority: urgent, high, normal or low [default: normal]
    #[arg(long, value_name = "LEVEL")]
    priority: Option<Priority>,
    /// Add a description; `-` reads standard input
    #[arg(long)]
    text: Option<String>,
    /// Have an agent resolve this issue of the repository; its pull request closes the issue
    #[arg(long, value_name = "URL")]
    issue: Option<String>,
    /// Give the agent this file or image, of up to 3 MiB (repeatable)
    #[arg(long, value_name = "FILE")]
    attach: Vec<PathBuf>,
    /// Assign it to this agent or person, who is notified when it starts
    #[arg(long = "assignee", value_name = "NAME")]
    owner: Option<String>,
    /// Have this agent or person review it [default: you]
    #[arg(long, value_name = "NAME")]
    approver: Option<String>,
    /// Wait until these tasks are done
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    after: Vec<String>,
    /// Start once those tasks have passed their check, and land after them
    #[arg(long, requires = "after")]
    stack: bool,
    /// Start from this branch and land on it [default: the repository's target branch]
    #[arg(long, value_parser = target_branch)]
    branch: Option<String>,
    /// Work in this repository, or in a folder of this name [default: the repository of this clone]
    #[arg(long, visible_alias = "repo", value_name = "NAME")]
    project: Option<String>,
    /// Start the agent of this profile for it, with its model, instructions and image
    #[arg(long, value_name = "NAME", conflicts_with = "agent")]
    profile: Option<String>,
    /// Start this agent for it, such as codex [default: the worker's agent]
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
    needs: Vec<String>,
    /// Assign it to a free member of this room, or else to a new agent on a worker
    #[arg(long)]
    room: Option<String>,
    /// Wait for `nexus task approve-start` before work begins
    #[arg(long)]
    high_risk: bool,
    /// Reassign it after this time without progress [default: 30m]
    #[arg(long, value_name = "TIME")]
    idle_timeout: Option<String>,
    /// Stop and ask a person after this many tokens, such as 200k
    #[arg(long, value_name = "N", value_parser = value::tokens)]
    max_tokens: Option<u64>,
    /// Create it only if no task was created with this key before, on any machine
    #[arg(long)]
    key: Option<String>,
    #[command(flatten)]
    pub(super) queue: QueueArgs,
}

impl AddArgs {
    /// Refuses the flags that a plain to-do cannot have. The parser would only list alternatives.
    fn check_flags(&self) -> Result<(), Failure> {
        let has_criteria = !self.criterion.is_empty() || self.issue.is_some();
        let starts = self.start || self.wait || self.plan || self.every.is_some();
        if has_criteria || starts || self.todo {
            return Ok(());
        }
        let flags = [
            ("attach", !self.attach.is_empty()),
            ("approver", self.approver.is_some()),
            ("after", !self.after.is_empty()),
            ("branch", self.branch.is_some()),
            ("profile", self.profile.is_some()),
            ("agent", self.agent.is_some()),
            ("model", self.model.is_some()),
            ("on", self.on.is_some()),
            ("needs", !self.needs.is_empty()),
            ("room", self.room.is_some()),
            ("high-risk", self.high_risk),
            ("idle-timeout", self.idle_timeout.is_some()),
            ("max-tokens", self.max_tokens.is_some()),
        ];
        flags.into_iter().find(|(_, is_given)| *is_given).map_or(Ok(()), |(flag, _)| {
            Err(Failure::Usage(format!(
                "--{flag} does not apply to a plain to-do: add --start, --wait or --criterion TEXT \
                 to give the task to an agent, or --todo to start it later"
            )))
        })
    }
}

fn target_branch(name: &str) -> Result<String, String> {
    match name.strip_prefix("origin/").filter(|rest| !rest.is_empty()) {
        Some(branch) => Err(format!("leave out the remote: use `--branch {branch}`")),
        None => Ok(name.to_owned()),
    }
}

pub(super) async fn run(caller: &CallerArgs, new: AddArgs, out: &mut Out) -> Result<Exit, Failure> {
    new.check_flags()?;
    if new.wait && [&new.project, &new.room, &new.owner].iter().all(|name| name.is_none()) {
        Box::pin(project::offer_to_add(caller, out)).await?;
    }
    // A task of a repository would not go to the members of a room.
    let reads_clone = new.project.is_some() || new.room.is_none();
    let clone = if reads_clone { project::current_clone(&caller.local).await } else { None };
    let clone = clone.filter(|(repo, _)| {
        new.project.as_ref().is_none_or(|name| name.eq_ignore_ascii_case(&repo.name))
    });
    let hint = if new.branch.is_none() { clone.as_ref() } else { None };
    let hint = hint.and_then(|(repo, current)| project::branch_hint(repo, current.as_deref()?));
    let names_project = new.project.is_some();
    let name = new.project.or(clone.map(|(repo, _)| repo.name));
    let (title, text) = match (new.title, text_or_stdin(new.text)?) {
        (None, text) if new.issue.is_some() => (None, text),
        (None, prompt) => parts(Request::of_prompt(&prompt.unwrap_or_default(), None)),
        (Some(prompt), text) if new.wait => parts(Request::of_prompt(&prompt, text)),
        (Some(title), text) => parts(Request::of_title(&title, text)),
    };
    let starts = new.start || new.wait;
    let mut input = CreateTaskInput {
        title,
        text: attachments::add_to(text, &new.attach, caller).await?,
        criteria: Some(new.criterion).filter(|criteria| !criteria.is_empty()),
        approver: new.approver,
        depends_on: new.after,
        project: name,
        branch: new.branch,
        stack: new.stack.then_some(true),
        issue: new.issue,
        start: (starts || new.todo).then_some(starts),
        priority: new.priority,
        key: new.key,
        time_zone: new.every.as_ref().and(new.time_zone.or_else(local_zone)),
        every: new.every,
        plan: new.plan.then_some(true),
        profile: new.profile,
        agent: new.agent,
        model: new.model,
        machine: new.on,
        needs: new.needs,
        source_meeting_id: new.room,
        risk: new.high_risk.then_some(Risk::High),
        lease: new.idle_timeout,
        max_tokens: new.max_tokens,
        ..CreateTaskInput::default()
    };
    if names_project && !input.starts() {
        // Without `start`, the node would ignore a project that it refuses.
        input.start = Some(false);
    }
    if let Some(owner) = &new.owner {
        input.assign_to(owner);
    }
    if input.starts() {
        let project = input.project.as_deref();
        let branch = input.branch.as_deref();
        own_clone::check_before_start(&caller.local, project, branch, out).await?;
    }
    let (created, json) = match caller.person.call::<CreateTask>(&caller.local, &input).await {
        Err(Failure::Refused(error)) if !out.is_json() => {
            return Err(explained(*error, &input, names_project).into());
        }
        created => created?,
    };
    let id = created.task_id.clone();
    if new.wait {
        show::before_wait(&created.message, Some(&created.task), out);
    } else if out.is_json() {
        out.value(&json);
    } else {
        show::created(created, out);
        call::show_marks(&json, out);
    }
    if let Some(hint) = hint
        && input.starts()
        && !out.is_json()
    {
        out.hint(&hint);
    }
    if new.wait { wait::follow(caller, &id, new.timeout, out).await } else { Ok(Exit::Done) }
}

fn parts(Request { title, text }: Request) -> (Option<String>, Option<String>) {
    (Some(title), text)
}

/// Rewords a refusal that names a value which the person did not type in this form.
fn explained(error: ApiError, input: &CreateTaskInput, names_project: bool) -> ApiError {
    match (error.field(), &input.branch) {
        (Some("branch"), Some(branch)) => {
            error.wrap(error.describe(|_| Some(format!("--branch {branch:?}"))))
        }
        (Some("project"), _) if input.plan.is_some() && !names_project => error.wrap(
            "--plan needs an added repository: run `nexus repo add` in its clone, or name one \
             with --project",
        ),
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[derive(Debug, clap::Parser)]
    struct Line {
        #[command(flatten)]
        args: AddArgs,
    }

    fn check(flags: &str) -> Result<(), Failure> {
        Line::try_parse_from(format!("add x {flags}").split(' ')).unwrap().args.check_flags()
    }

    #[test]
    fn flags_for_agents_are_refused_on_a_plain_to_do_with_the_fix() {
        let flags = "--attach=a --approver=a --after=1 --branch=a --profile=a --agent=a --model=a \
                     --on=a --needs=a --room=a --high-risk --idle-timeout=5m --max-tokens=200k";
        for flag in flags.split(' ') {
            let Err(Failure::Usage(text)) = check(flag) else { panic!("{flag} is accepted") };
            let name = flag.split('=').next().unwrap();
            assert!(text.starts_with(name) && text.contains("add --start"), "{text}");
        }
        for fix in ["--start", "--wait", "--todo", "--plan", "--every=1h", "-c=a", "--issue=a"] {
            check(&format!("--agent=a {fix}")).unwrap();
        }
        check("--priority=high").unwrap();
    }
}
