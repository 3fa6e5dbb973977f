//! `nexus repo configure`: has this machine's agent work out a repository's `.nexus.toml`.

use std::fmt::Write as _;
use std::time::Duration;

use anyhow::anyhow;
use nexus_contract::board::{Priority, Situation};
use nexus_contract::repos::{AddRequest, Baseline, CONFIGURE_CRITERION, FileKey, RepoView};
use nexus_contract::tasks::{CreateTask, CreateTaskInput, GetTask, GetTaskInput};
use nexus_rt::terminal::revealed;
use tokio::time::{sleep, timeout};

use super::{add, check, find};
use crate::out::Out;
use crate::person::CallerArgs;
use crate::task::{show, wait};
use crate::{Exit, Failure, prompt};

const TITLE: &str = "Work out the commands of .nexus.toml";
/// The number of characters of a failed command's output that the agent gets.
const OUTPUT_CHARS_MAX: usize = 2_500;
/// The time after which the reason for which the task waits is shown.
const START_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Returns whether an agent might find better commands than those of a trial.
pub(super) fn may_help(view: &RepoView, found: &Baseline) -> bool {
    let ran_no_test = found.result.iter().flat_map(|it| it.tests).any(|it| it.is_none_run());
    let is_useless = view.check.is_none() || found.fails_on_broken_sources == Some(false);
    let has_failed = !found.passed() || found.hook_stops_tasks;
    let can_start = found.agent.iter().all(|agent| agent.error.is_none());
    (has_failed || is_useless || ran_no_test)
        && found.passes_on.is_none()
        && can_start
        && own_agent(view).is_some()
}

/// Returns the name of this machine and of its agent, if that works in a sandbox.
fn own_agent(view: &RepoView) -> Option<(&str, &str)> {
    let own = view.machines.iter().find(|machine| machine.is_local)?;
    let has_sandbox = view.environment.as_ref().is_some_and(|it| it.sandbox);
    if has_sandbox { Some((&own.name, own.agent.as_deref()?)) } else { None }
}

/// Asks in a terminal whether to start the task, after a trial for which that may help.
pub(super) async fn offer(
    view: &RepoView,
    found: &Baseline,
    caller: &CallerArgs,
    out: &mut Out,
) -> Result<(), Failure> {
    let Some((_, agent)) = own_agent(view) else { return Ok(()) };
    out.note("\nAn agent can work out the commands, in a sandboxed task whose result you review.");
    if view.check.is_some() {
        out.note("That removes the commands above: until it has merged, tasks have no check.");
    }
    let question = format!("Let {} do that?", revealed(agent));
    if prompt::confirm_without_typeahead(&question, true, out)? {
        Box::pin(start(view, found, caller, out)).await?;
    } else {
        out.hint("`nexus repo configure` does that later");
        check::hint_manual_fix(found, out);
    }
    Ok(())
}

pub(super) async fn run(name: &str, caller: &CallerArgs, out: &mut Out) -> Result<Exit, Failure> {
    let view = find(name, caller).await?;
    if own_agent(&view).is_none() {
        let fix = "run `nexus repo add --sandbox --max-agents 1` in the clone";
        return Err(anyhow!("this machine starts no agent for {name} in a sandbox: {fix}").into());
    }

    let found = check::request(name, true, caller, out).await?;
    if let Some(machine) = &found.passes_on {
        let fix = "`nexus repo check` shows what this machine lacks";
        return Err(anyhow!("the commands of {name} pass on {machine}: {fix}").into());
    }
    if let Some(error) = found.agent.as_ref().and_then(|agent| agent.error.as_ref()) {
        return Err(anyhow!("this machine's agent does not start: {error}").into());
    }
    if !may_help(&view, &found) {
        let fix = "to change them, edit .nexus.toml, or use `nexus repo add --check CMD`";
        return Err(anyhow!("the commands of {name} work already: {fix}").into());
    }
    if view.check.is_some() {
        out.warning(&format!("until this task has merged, other tasks of {name} may lack a check"));
    }
    Box::pin(start(&view, &found, caller, out)).await
}

/// Creates the task, and follows it.
async fn start(
    view: &RepoView,
    found: &Baseline,
    caller: &CallerArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let input = CreateTaskInput {
        title: Some(TITLE.to_owned()),
        text: Some(describe_trial(view, found)),
        criteria: Some(vec![CONFIGURE_CRITERION.to_owned()]),
        project: Some(view.name.clone()),
        // The owner of this machine is the one who can allow hosts and paths.
        machine: own_agent(view).map(|(machine, _)| machine.to_owned()),
        priority: Some(Priority::Urgent),
        start: Some(true),
        ..CreateTaskInput::default()
    };
    let (created, _) = caller.person.call::<CreateTask>(&caller.local, &input).await?;
    out.note(&show::summary(&created.message, Some(&created.task)));

    return_commands_to_file(view, caller, out).await?;
    timeout(START_TIMEOUT, wait_for_start(&created.task_id, caller)).await.ok();
    wait::follow(caller, &created.task_id, None, out).await
}

/// Waits until a task has left the queue. Until the worker has noticed this task, it is paused by
/// the failed trial, whose advice is to allow more.
async fn wait_for_start(id: &str, caller: &CallerArgs) {
    let input = GetTaskInput { task_id: id.to_owned(), full: None };
    while let Ok((task, _)) = caller.person.peek::<GetTask>(&caller.local, &input).await
        && matches!(task.situation(), Situation::Ready | Situation::CannotStart)
    {
        sleep(POLL_INTERVAL).await;
    }
}

/// Removes the settings, which would stay in force for a key that the task leaves as it is.
async fn return_commands_to_file(
    view: &RepoView,
    caller: &CallerArgs,
    out: &mut Out,
) -> Result<(), Failure> {
    let Some(own) = view.machines.iter().find(|machine| machine.is_local) else { return Ok(()) };
    let request = AddRequest {
        by: caller.by(),
        folder: own.folder.clone(),
        setup: Some(FileKey::FROM_FILE.to_owned()),
        check: Some(FileKey::FROM_FILE.to_owned()),
        ..AddRequest::default()
    };
    add::send(&caller.local.node()?, &request, out).await.map(drop)
}

/// Tells the agent what was tried.
fn describe_trial(view: &RepoView, found: &Baseline) -> String {
    let mut text = "Find the commands that set this project up and run its tests.\n".to_owned();
    for (key, command) in [("setup", &view.setup), ("check", &view.check)] {
        if let Some(command) = command {
            writeln!(text, "\nThe {key} so far: {command}").ok();
        }
    }

    let failure = found.result.as_ref().filter(|it| !it.passed).map(|it| &it.output);
    if let Some(output) = failure.or(found.failed_hook.as_ref()) {
        let shown = nexus_text::shorten(output, OUTPUT_CHARS_MAX, "Run the command to see all.");
        writeln!(text, "\nThe trial failed with this output:\n").ok();
        shown.lines().for_each(|line| text.extend(["    ", line, "\n"]));
    } else if view.check.is_some() {
        writeln!(text, "\nThat check passes without testing the sources.").ok();
    }

    let hidden =
        Vec::from_iter(found.hidden.iter().filter(|it| it.is_in_output).map(|it| &*it.name));
    if !hidden.is_empty() {
        writeln!(text, "\nThe sandbox hid: {}", hidden.join(", ")).ok();
    }
    text
}
