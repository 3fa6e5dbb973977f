//! `nexus repo check`: runs setup and check on the target branch, as this machine does for a task.

use std::pin::pin;
use std::time::Duration;

use nexus_contract::board::Check;
use nexus_contract::repos::{Baseline, TryRequest};
use nexus_node_format::tasks::check_text;
use tokio::time::{Instant, timeout};

use super::{path_of, transfer};
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, hint_restart_if_outdated};

/// The interval between notes while the commands run.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Runs the commands, and fails if one does. With `reuse`, an earlier result may be shown.
pub(super) async fn run(
    name: &str,
    reuse: bool,
    caller: &CallerArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let (node, path) =
        (transfer::patient(&caller.local.node()?), format!("{}/check", path_of(name)));
    let (body, start) = (TryRequest { reuse }, Instant::now());
    let mut request = pin!(node.post(&path, &body));
    out.note("Running setup and check in a fresh workspace …");
    let found: Baseline = loop {
        match timeout(PROGRESS_INTERVAL, &mut request).await {
            Ok(answer) => break answer.map_err(hint_restart_if_outdated)?,
            Err(_) => out.note(&format!("Still running after {} s …", start.elapsed().as_secs())),
        }
    };
    if out.is_json() {
        out.value(&found);
    } else {
        show(&found, out);
    }
    Ok(if found.passed() { Exit::Done } else { Exit::Failed })
}

fn show(found: &Baseline, out: &mut Out) {
    let Some(result) = &found.result else {
        return out
            .line("The repository has no setup and no check: set them with `nexus repo add`.");
    };
    if let Some(failed) = &found.failed_in_sandbox {
        show_command("In the sandbox, ", failed, out);
        show_command("Outside it, ", result, out);
        out.warning("nexus runs it outside the sandbox, with the code that agents have changed");
        return out.hint(
            "allow what it needs: `nexus repo add` with --allow-host, --allow-path or --pass-env",
        );
    }
    show_command("", result, out);
    if let Some(tool) = &found.missing_tool {
        out.warning(&format!("{tool} is not in the PATH, so this machine starts no task"));
        out.hint(
            "install it, or run `nexus repo add` in a shell that has it, or with --setup CMD; a \
             container needs it in its image",
        );
    } else if !found.missing_rules.is_empty() {
        out.warning("it needs more than the sandbox allows, so this machine starts no task");
        out.hint(&format!("run `nexus repo add {}`", found.missing_rules.join(" ")));
    } else if !result.passed {
        out.warning("it fails before any agent has worked, so each task has to fix that first");
    }
    if found.kept_in_sandbox {
        out.hint(
            "it ran only in the sandbox. `nexus repo add` allows more with --allow-host, \
             --allow-path and --pass-env; with --host-checks, checks run the code of agents as you",
        );
    }
}

fn show_command(place: &str, ran: &Check, out: &mut Out) {
    out.line(&format!("{place}`{}` {}.", ran.command, check_text(ran)));
    ran.output.lines().filter(|_| !ran.passed).for_each(|line| out.line(&format!("  {line}")));
}
