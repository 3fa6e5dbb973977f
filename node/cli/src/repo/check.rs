//! `nexus repo check`: runs setup and check on the target branch, as this machine does for a task.

use std::pin::pin;
use std::time::Duration;

use nexus_contract::board::{Check, TestCounts};
use nexus_contract::repos::{
    AgentTrial, Baseline, Hidden, HiddenKind, PATH_REPO_PROGRESS, Progress, TryRequest,
};
use nexus_node_format::tasks::check_text;
use nexus_rt::terminal::revealed;
use nexus_vendors::install::quoted;
use tokio::time::{Instant, timeout};

use super::{configure, find, path_of, transfer};
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

/// The interval between notes while the commands run.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Runs the commands, and fails if one does.
pub(super) async fn run(name: &str, caller: &CallerArgs, out: &mut Out) -> Result<Exit, Failure> {
    let found = request(name, false, caller, out).await?;
    if out.is_json() {
        out.value(&found);
    } else {
        show(&found, out);
        if find(name, caller).await.is_ok_and(|view| configure::may_help(&view, &found)) {
            out.hint("`nexus repo configure` lets your agent work out the commands");
        }
        hint_manual_fix(&found, out);
    }
    Ok(if found.is_ready() { Exit::Done } else { Exit::Failed })
}

/// Has the node try the commands, and shows its progress. With `reuse`, it may return an earlier
/// result.
pub(super) async fn request(
    name: &str,
    reuse: bool,
    caller: &CallerArgs,
    out: &mut Out,
) -> Result<Baseline, Failure> {
    let node = transfer::patient(&caller.local.node()?);
    let path = format!("{}/check", path_of(name));
    let body = TryRequest { reuse };
    let start = Instant::now();
    let mut request = pin!(node.post(&path, &body));
    out.note("Running setup and check in a fresh workspace …");
    loop {
        match timeout(PROGRESS_INTERVAL, &mut request).await {
            Ok(answer) => return Ok(answer?),
            Err(_) => {
                let progress = timeout(PROGRESS_INTERVAL, node.get::<Progress>(PATH_REPO_PROGRESS));
                let step = progress.await.ok().and_then(|it| it.ok()?.trials.remove(name));
                let step = step.map(|step| format!(" {}", revealed(&step))).unwrap_or_default();
                out.note(&format!("After {} s, still running{step} …", start.elapsed().as_secs()));
            }
        }
    }
}

pub(super) fn show(found: &Baseline, out: &mut Out) {
    match (&found.failed_in_sandbox, &found.result) {
        (Some(failed), Some(result)) => {
            show_command("In the sandbox, ", failed, out);
            show_command("Outside it, ", result, out);
        }
        (_, Some(result)) => show_command("", result, out),
        (_, None) => out.line("The repository has no setup and no check."),
    }
    if let Some(failed) = &found.failed_on_host {
        show_command("Outside the sandbox, ", failed, out);
    }
    match found.fails_on_broken_sources {
        Some(true) => out.line(
            "The check reads a task's sources: it noticed when nexus gave each of them a syntax \
             error. That says nothing about what its tests cover.",
        ),
        None if found.passed() && found.result.is_some() => {
            out.line(
                "nexus could not test whether the check reads the sources: no check is set, or \
                 nexus found no source file in a language that it knows.",
            );
        }
        Some(false) | None => {}
    }
    if let Some(failure) = &found.failed_hook {
        out.line("An empty commit failed:");
        failure.lines().for_each(|line| out.line(&format!("  {line}")));
    }
    match &found.agent {
        Some(AgentTrial { name, error: None }) => {
            out.line(&format!("The agent {name} can start on this machine."));
        }
        Some(AgentTrial { name, error: Some(error) }) => {
            out.line(&format!("The agent {name} does not start: {error}"));
        }
        None => {}
    }
    if let Some(why) = &found.unwatched {
        out.line(&format!("nexus cannot see which files and ports the commands miss: {why}."));
    }
    let tests = found.result.as_ref().and_then(|it| it.tests);
    let has_skipped = found.passed() && tests.is_some_and(|it| it.skipped > 0);
    if has_skipped && found.hidden.is_empty() && found.unwatched.is_none() {
        out.line("nexus found no hidden file, host or port that would explain the skipped tests.");
    }
    show_hidden(found, out);
    show_consequences(found, out);
}

/// Lists what the sandbox has hidden, each with the action that allows it and what that exposes.
fn show_hidden(found: &Baseline, out: &mut Out) {
    let mut lines = Vec::from_iter(found.hidden.iter().map(describe));
    for name in found.unset_variables.iter().filter(|name| std::env::var_os(name).is_some()) {
        lines.push([
            format!("the variable {name} of this shell"),
            format!(
                "printenv {name} | nexus secret set {name} && nexus repo add --pass-env {name}"
            ),
            "gives every task its value".to_owned(),
        ]);
    }
    if lines.is_empty() {
        return;
    }
    let tests = found.result.as_ref().and_then(|it| it.tests);
    let has_run_all = tests.is_some_and(|it| it.ran > 0 && it.skipped == 0 && !it.at_least);
    let need = match (found.is_ready(), has_run_all) {
        (true, true) => ", but passed without them and skipped no test",
        (true, false) => ", and tests may have been skipped for that",
        (false, _) => "",
    };
    out.line(&format!("The commands looked for things that the sandbox hides{need}:"));
    for [what, action, effect] in lines {
        out.line(&format!("- {}", revealed(&what)));
        let action = if action.is_empty() { action } else { format!("`{action}` ") };
        out.line(&format!("  {}{effect}.", revealed(&action)));
    }
}

/// Returns a hidden thing, the command that allows it if there is one, and the effect of that.
fn describe(Hidden { kind, name, flag, .. }: &Hidden) -> [String; 3] {
    let mut action = flag.as_ref().map(|flag| format!("nexus repo add {flag}")).unwrap_or_default();
    let (what, effect) = match kind {
        HiddenKind::Engine => (
            "Docker or Podman, at",
            "The sandbox has no containers. Start the server as a service in .nexus.toml; or start \
             it yourself, and run `nexus repo add --allow-host localhost:PORT`; or let checks run \
             the code of agents as you, with `nexus repo add --host-checks`",
        ),
        HiddenKind::Port => (
            "the server at",
            "lets every task read and change its data. A service in .nexus.toml gives each task a \
             server of its own instead",
        ),
        HiddenKind::Host => ("the host", "lets every task send what it can read to that host"),
        HiddenKind::IgnoredFile => {
            let pattern = quoted(&format!("/{name}"));
            action = format!("echo {pattern} >> .worktreeinclude && nexus repo check");
            (
                "your clone's ignored",
                "gives every task a copy. If it is built from the sources, build it in the setup \
                 instead",
            )
        }
        HiddenKind::Path | HiddenKind::Other => ("the path", "lets every task read it"),
        HiddenKind::Device => ("the device or socket", "lets every task use it as you"),
        HiddenKind::Variable => ("the variable", "gives every task its value"),
        HiddenKind::Login if flag.is_some() => {
            ("the credentials in", "gives every task all logins in that file")
        }
        HiddenKind::Login => (
            "your keys or privileges in",
            "If tasks need a login, give them a limited one with `nexus secret set NAME` and \
             `nexus repo add --pass-env NAME`",
        ),
    };
    [format!("{what} {name}"), action, effect.to_owned()]
}

fn show_consequences(found: &Baseline, out: &mut Out) {
    if found.failed_in_sandbox.is_some() {
        out.warning("nexus runs it outside the sandbox, with the code that agents have changed");
        out.hint(
            "allow what it needs: `nexus repo add` with --allow-host, --allow-path or --pass-env",
        );
    }
    if let Some(tool) = &found.missing_tool {
        out.warning(&format!("{tool} is not in the PATH, so this machine starts no task"));
        out.hint(
            "install it, or run `nexus repo add` in a shell that has it, or with --setup CMD; a \
             container needs it in its image",
        );
    } else if !found.missing_rules.is_empty() {
        out.warning("it needs more than the sandbox allows, so this machine starts no task");
        out.hint(&format!("run `nexus repo add {}`", found.missing_rules.join(" ")));
    } else if let Some(machine) = &found.passes_on {
        out.warning(&format!("it passes on {machine}, so this machine starts no task"));
    } else if !found.passed() && !found.hidden.is_empty() {
        out.warning(
            "the command fails before any agent has worked. Allow what it needs of the above, or \
             each task has to fix it first",
        );
    } else if !found.passed() {
        out.warning("the command fails before any agent has worked, so each task has to fix it");
    } else if found.hook_stops_tasks {
        out.warning("the hook would fail for every task, so this machine starts none");
    } else if found.failed_hook.is_some() {
        out.warning("if a task's commit fails in the same way, this machine pauses");
    }
    let tests = found.result.as_ref().filter(|it| it.passed).and_then(|it| it.tests);
    if tests.is_some_and(TestCounts::is_none_run) {
        out.warning("the check ran no test, and each review says so");
    } else if tests.is_some_and(|it| it.skipped > 0) {
        out.warning("the check skipped tests, and each review says so");
    }
    if found.fails_on_broken_sources == Some(false) {
        out.warning("the check also passes if the sources are broken, and each review says so");
        out.hint("it may skip its tests, or test an installed copy: change it with --check CMD");
    }
    if let Some(check) = &found.check_without_proxy {
        out.hint(&format!(
            "the output names the sandbox's proxy. If the tests need no network, run `nexus repo \
             add --check {}`",
            quoted(check)
        ));
    }
}

/// Says how a person fixes commands that fail in the sandbox.
pub(super) fn hint_manual_fix(found: &Baseline, out: &mut Out) {
    if found.kept_in_sandbox && found.check_without_proxy.is_none() {
        out.hint(
            "run the commands in a fresh clone. If they fail there too, correct them with `nexus \
             repo add --setup CMD --check CMD`. Otherwise, allow more with --allow-host, \
             --allow-path and --pass-env; with --host-checks, checks run the code of agents as you",
        );
    }
}

fn show_command(place: &str, ran: &Check, out: &mut Out) {
    out.line(&format!("{place}`{}` {}.", ran.command, check_text(ran)));
    if !ran.passed {
        ran.output.lines().for_each(|line| out.line(&format!("  {line}")));
    }
}
