//! Writes agent activity to the replicated log: runs without their prompts or output, and the
//! answers and reviews of profiles.

use std::time::Duration;

use nexus_agents::runs::Runs;
use nexus_contract::agents::{Run, RunStatus};
use nexus_domain::command::agents::{AgentCommand, Outcome};
use nexus_domain::{Actor, Command, Rejection};
use nexus_raft::{Cluster, ProposeError, Request};

/// The delay before a failed write is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Proposes an agent command as this node.
pub(crate) async fn propose(cluster: &Cluster, command: AgentCommand) -> Result<(), ProposeError> {
    let request = Request { actor: Actor::Node, id: None, command: Command::Agents(command) };
    let result = cluster.propose(request).await.map(drop);
    result.inspect_err(|error| tracing::debug!(%error, "the log did not take what an agent does"))
}

/// Proposes a command about a profile's work as this node, and repeats it while it is needed.
/// Returns whether the log has taken it. Repeating is safe, because a second one is a conflict or
/// changes nothing.
pub(crate) async fn propose_while(
    cluster: &Cluster,
    command: Command,
    is_needed: impl Fn() -> bool,
) -> bool {
    while is_needed() {
        let command = command.clone();
        match cluster.propose(Request { actor: Actor::Node, id: None, command }).await {
            Ok(_) => return true,
            Err(ProposeError::Rejected(Rejection::Conflict { .. })) => return false,
            Err(error) => tracing::debug!(%error, "cannot report the answer of an agent yet"),
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    false
}

/// Records the start of a run with its sender, and later its outcome.
pub(crate) async fn record_run(cluster: Cluster, runs: Runs, run: Run) {
    let Run { id, agent, .. } = run;
    let agent = agent.id().to_owned();
    let session = run.asked_session_id;
    let by = run.by;
    propose(
        &cluster,
        AgentCommand::RunStarted { run: id.clone(), agent: agent.clone(), session, by },
    )
    .await
    .ok();
    let mut changes = runs.changes();
    loop {
        let outcome = match runs.get(&id).map(|run| run.status) {
            Some(RunStatus::Queued | RunStatus::Running) if changes.changed().await.is_ok() => {
                continue;
            }
            Some(RunStatus::Queued | RunStatus::Running) => return,
            Some(RunStatus::Done) => Outcome::Done,
            Some(RunStatus::Stopped) => Outcome::Stopped,
            Some(RunStatus::Failed) | None => Outcome::Failed,
        };
        propose(&cluster, AgentCommand::RunEnded { run: id, agent, outcome }).await.ok();
        return;
    }
}
