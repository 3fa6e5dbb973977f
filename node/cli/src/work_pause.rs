//! `nexus pause` and `nexus resume`: stop and continue all of a person's work in the cluster.

use std::time::Duration;

use nexus_contract::pause::{PATH_PAUSE, PauseRequest, PersonWork, PromptRun, RunningTask};
use nexus_contract::{ErrorCode, Hint};
use nexus_node_format::join_names;
use nexus_node_format::time::local_text;
use nexus_rt::boxed;
use tokio::time::{Instant, sleep};

use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, percent_encoded};

/// The time for workers to stop their agents and save their checkpoints.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

const PAUSE_HELP: &str = "\
On all machines, this stops the agents, checks and merges of your tasks, and your runs, meetings
and schedules. Messages no longer wake the agents and bots on your machines, but an open agent
finishes its turn. Nothing is lost, and no time limit runs out. An offline machine obeys when it
returns.

The work of other people continues, also on your machines. To pause one schedule, use
`nexus task pause`.";

/// Arguments of `nexus pause`.
#[derive(Debug, clap::Args)]
#[command(after_help = PAUSE_HELP)]
pub struct PauseArgs {
    /// The acting person and the output format.
    #[command(flatten)]
    pub caller: CallerArgs,
}

/// Pauses the work, and waits until the workers have stopped its agents.
///
/// # Errors
/// If the node is unreachable, or no quorum answers.
#[boxed]
pub async fn pause(caller: &CallerArgs, out: &mut Out) -> Result<Exit, Failure> {
    let mut work = send(caller, true).await.map_err(suggest_stopping_the_node)?;
    let deadline = Instant::now() + STOP_TIMEOUT;
    while is_stopping(&work) && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        work = fetch(caller).await?;
    }
    if out.is_json() {
        out.value(&work);
        return Ok(Exit::Done);
    }

    let person = caller.person.name(&caller.local);
    out.paragraph(&format!("Paused all work of {person}{}.", summary(&work)), 0);
    for remark in exceptions(&work) {
        out.paragraph(&remark, 0);
    }
    for RunningTask { id, machine, .. } in &work.running {
        out.warning(&format!(
            "{machine} has not confirmed that task {id} has stopped. It obeys as soon as the \
             others reach it"
        ));
    }
    for PromptRun { id, machine, .. } in work.runs.iter().filter(|run| run.is_working) {
        out.warning(&format!("{machine} has not confirmed that {id} has stopped"));
    }
    out.hint("no new work starts until you run `nexus resume`");
    Ok(Exit::Done)
}

fn is_stopping(work: &PersonWork) -> bool {
    work.running.iter().any(|task| task.is_online) || work.runs.iter().any(|run| run.is_working)
}

/// Resumes the work.
///
/// # Errors
/// If the node is unreachable, or no quorum answers.
#[boxed]
pub async fn resume(caller: &CallerArgs, out: &mut Out) -> Result<Exit, Failure> {
    let before = fetch(caller).await?;
    let was_paused = before.paused_since.is_some();
    let work = PersonWork { runs: before.runs, ..send(caller, false).await? };
    let person = caller.person.name(&caller.local);
    if out.is_json() {
        out.value(&work);
    } else if was_paused {
        out.paragraph(&format!("Resumed all work of {person}{}.", summary(&work)), 0);
    } else {
        out.line(&format!("The work of {person} is not paused."));
    }
    Ok(Exit::Done)
}

/// Returns the reminder of a pause that began at a time.
pub(crate) fn reminder(since: &str) -> String {
    format!("all your work is paused since {}: run `nexus resume`", local_text(since))
}

/// Warns that new work has to wait. It stays silent if the node cannot say, as an older one cannot.
pub(crate) async fn remind_if_paused(caller: &CallerArgs, out: &mut Out) {
    if let Ok(PersonWork { paused_since: Some(since), .. }) = fetch(caller).await {
        out.warning(&reminder(&since));
    }
}

async fn fetch(caller: &CallerArgs) -> Result<PersonWork, Failure> {
    let path = format!("{PATH_PAUSE}?by={}", percent_encoded(&caller.by()));
    Ok(caller.local.node()?.get(&path).await?)
}

async fn send(caller: &CallerArgs, paused: bool) -> Result<PersonWork, Failure> {
    let request = PauseRequest { by: caller.by(), paused };
    Ok(caller.local.node()?.post(PATH_PAUSE, &request).await?)
}

/// Adds the way to stop agents while nothing can be written.
fn suggest_stopping_the_node(failure: Failure) -> Failure {
    match failure {
        Failure::Refused(error) if error.code == ErrorCode::NoQuorum => {
            let hint = "nothing is paused; `nexus down` stops the tasks on this machine";
            error.with_hint(Hint::text(hint)).into()
        }
        Failure::Refused(_) | Failure::Usage(_) | Failure::Failed(_) | Failure::Queued(_) => {
            failure
        }
    }
}

/// Counts the work, as the end of a sentence. It is empty if there is none.
fn summary(work: &PersonWork) -> String {
    let counted = |count: usize, noun: &str| match count {
        0 => None,
        1 => Some(format!("1 {noun}")),
        count => Some(format!("{count} {noun}s")),
    };
    let parts = [
        counted(work.tasks.len(), "task"),
        counted(work.runs.len(), "run"),
        counted(work.meetings.len(), "meeting"),
        counted(work.schedules.len(), "schedule"),
        counted(work.agents.len(), "agent").map(|agents| format!("the wake-ups of {agents}")),
    ];

    let parts: Vec<&str> = parts.iter().flatten().map(String::as_str).collect();
    if parts.is_empty() { String::new() } else { format!(": {}", join_names(&parts, "and")) }
}

/// Returns a sentence for each piece of work that continues on the person's machines.
fn exceptions(work: &PersonWork) -> Vec<String> {
    let turns = work.working_agents.iter().map(|agent| {
        format!("{agent} is open, and works until its turn ends or it waits for a message.")
    });
    let clients = (!work.unpaused_agents.is_empty()).then(|| {
        let names = work.unpaused_agents.join(", ");
        format!("nexus cannot stop clients without hooks that do not wait in `read`: {names}.")
    });
    let machines = work.offline_machines.iter().map(|machine| {
        format!("{machine} is offline. Any agents that run there continue until it reconnects.")
    });
    let tasks = work.other_tasks.iter().map(|RunningTask { id, machine, .. }| {
        format!("Task {id} continues on {machine}, because it belongs to another person.")
    });
    turns.chain(clients).chain(machines).chain(tasks).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_counts_only_the_kinds_of_work_that_exist() {
        let ids = |count: usize| vec![String::new(); count];
        let work =
            PersonWork { tasks: ids(3), meetings: ids(1), agents: ids(2), ..PersonWork::default() };
        assert_eq!(summary(&work), ": 3 tasks, 1 meeting and the wake-ups of 2 agents");
        assert_eq!(summary(&PersonWork::default()), "");
    }
}
