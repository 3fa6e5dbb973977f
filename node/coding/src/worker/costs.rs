//! Counts the tokens and the time of attempts, also of those that ended without a last report.
//!
//! The numbers come from the agents' session files, as in `nexus usage`. An agent that is killed
//! may not have written its file, so the tokens in the output of its runs are a lower bound.

use std::collections::BTreeSet;
use std::sync::Arc;

use nexus_agents::runs::Runs;
use nexus_contract::agents::Run;
use nexus_contract::limits::ENDED_RUNS_MAX;
use nexus_contract::usage::Cost;
use nexus_domain::command::board::Observation;
use nexus_domain::command::{BoardCommand, ProfileCommand};
use nexus_domain::limits::team::SCAN_MAX;
use nexus_domain::tasks::{self, Stage, Used, Workflow};
use nexus_domain::{Actor, Command, Epoch, Event, Fault, Read, TaskId};
use nexus_node_core::Context;
use nexus_node_format::time;
use nexus_raft::{ProposeError, Request};
use tokio::time::sleep;

use super::assignments::{Assignment, RETRY_DELAY, propose, wait_for_event};
use super::shared_agents::{Period, SharedAgents};
use crate::components::Components;
use crate::purposes;
use crate::sessions::ids::session_key;
use crate::usage::{Usage, total_cost};

/// Counts what the attempts on this machine have used.
#[derive(Debug)]
pub(crate) struct Costs {
    context: Context,
    runs: Runs,
    usage: Arc<Usage>,
    shared: SharedAgents,
}

impl Costs {
    pub(crate) fn new(components: &Components) -> Self {
        Self {
            context: components.context.clone(),
            runs: components.runs.clone(),
            usage: Arc::clone(&components.usage),
            shared: SharedAgents::open(&components.context.data),
        }
    }

    /// Returns what an agent has used since an assignment began.
    pub(crate) async fn so_far(&self, assignment: &Assignment, agent: &str) -> Used {
        let Assignment { task, workflow: work } = assignment;
        let mut own = self.period(agent, task.id, work);
        if work.started.is_some() {
            let (runs, _) = self.runs_of(task.id, work.epoch);
            return self.count(Some(agent), &runs, own.millis.start, u64::MAX).await;
        }

        // An agent that no worker has started may hold several tasks.
        own.millis.end = self.context.clock.wall_millis();
        let others = self.context.cluster.read_local(|view| self.other_periods(view, &own));
        let mut sum = Used::default();
        for (part, tasks) in self.shared.divide(&own, others.unwrap_or_default()) {
            let Used { tokens, millis } = self.usage.used_in(agent, part).await;
            let share = |all: Option<u64>| all?.checked_div(tasks);
            sum = add(sum, Used { tokens: share(tokens), millis: share(millis) });
        }
        sum
    }

    /// Returns the period of an attempt in progress.
    fn period(&self, agent: &str, task: TaskId, work: &Workflow) -> Period {
        // Use ticks, because the cluster's clock may differ from this machine's.
        let age = self.context.cluster.tick().saturating_sub(work.began_tick);
        let from = self.context.clock.wall_millis().saturating_sub(age);
        Period { agent: agent.to_owned(), task, epoch: work.epoch, millis: from..u64::MAX }
    }

    /// Returns the periods of the other tasks that an attempt's agent has in progress.
    fn other_periods(&self, state: &dyn Read, own: &Period) -> Result<Vec<Period>, Fault> {
        let mut periods = Vec::new();
        for task in tasks::in_stage(state, Stage::InProgress).take(SCAN_MAX) {
            let task = task?;
            if let Some(work) = &task.workflow
                && task.id != own.task
                && work.owner.as_ref() == Some(&own.agent)
            {
                periods.push(self.period(&own.agent, task.id, work));
            }
        }
        Ok(periods)
    }

    /// Starts a run of a first review. The log learns of it first, so that the task's cost stays
    /// incomplete if this node stops before [`Self::report_review`].
    pub(crate) async fn start_review(
        &self,
        task: TaskId,
        start: impl Future<Output = Result<Run, String>>,
    ) -> Result<Run, String> {
        let now = self.context.clock.wall_millis();
        let id = format!("{task}-{}-{now}", self.context.cluster.node().0);
        self.record(format!("review-start-{id}"), ProfileCommand::BeginReview { task }).await;

        let started = start.await;
        if started.is_err() {
            let nothing = ProfileCommand::CountReview { task, tokens: Some(0), millis: None };
            self.record(format!("review-cost-{id}"), nothing).await;
        }
        started
    }

    /// Adds an ended run of a first review to its task's cost.
    pub(crate) async fn report_review(&self, task: TaskId, run: &Run) {
        // An agent that never began a session has used nothing.
        let Used { tokens, millis } = if run.session_id.is_empty() {
            Used { tokens: Some(0), millis: None }
        } else {
            let from = time::from_seconds(run.started_at);
            self.count(None, std::slice::from_ref(run), from, u64::MAX).await
        };
        let count = ProfileCommand::CountReview { task, tokens, millis };
        self.record(format!("review-cost-{}", run.id), count).await;
    }

    /// Writes a command on a first review's cost, as soon as a majority answers.
    async fn record(&self, id: String, command: ProfileCommand) {
        loop {
            let command = Command::Profile(command.clone());
            // With this id, a retry cannot count the run twice.
            let id = Some(id.clone());
            match self.context.cluster.propose(Request { actor: Actor::Node, id, command }).await {
                Ok(_) => return,
                Err(error @ (ProposeError::Rejected(_) | ProposeError::Abandoned { .. })) => {
                    tracing::warn!(%error, "cannot count the tokens of a first review");
                    return;
                }
                Err(error) => tracing::debug!(%error, "cannot report a cost yet"),
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Reports the final totals of this machine's ended attempts. Never returns.
    pub(crate) async fn report_ended(&self) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        loop {
            let ended = cluster.read_local(|view| self.uncounted(view)).unwrap_or_default();
            let mut is_done = true;
            for (task, epoch) in ended {
                is_done &= Box::pin(self.report_final(task, epoch)).await;
            }
            if is_done {
                // Events during the pause of `wait_for_event` are covered by the next read.
                wait_for_event(&mut hints, |event| matches!(event, Event::Task { .. })).await;
            } else {
                sleep(RETRY_DELAY).await;
            }
        }
    }

    fn uncounted(&self, state: &dyn Read) -> Result<Vec<(TaskId, Epoch)>, Fault> {
        let mut found = Vec::new();
        for task in tasks::uncounted(state).take(SCAN_MAX) {
            let task = task?;
            let attempts = task.workflow.iter().flat_map(Workflow::uncounted_attempts);
            let own = attempts.filter(|attempt| attempt.node == self.context.cluster.node());
            found.extend(own.map(|attempt| (task.id, attempt.epoch)));
        }
        Ok(found)
    }

    /// Reports an ended attempt. Returns `false` if its agent still runs, or the write has failed.
    async fn report_final(&self, task: TaskId, epoch: Epoch) -> bool {
        let (runs, next_start) = self.runs_of(task, epoch);
        if runs.iter().any(|run| run.ended_at.is_none()) {
            return false;
        }
        let stored = self.context.cluster.read_local(|view| tasks::task(view, task));
        let created_at = stored.ok().flatten().map_or(0, |task| task.created_at);
        let kept = self.runs.list(usize::MAX);
        let Used { tokens, millis } = match runs.first() {
            // Unknown totals keep the earlier reports, and mark the task's sum as incomplete.
            first if may_lack_runs(&kept, first, created_at) => Used::default(),
            Some(first) => {
                let from = time::from_seconds(first.started_at);
                self.count(None, &runs, from, next_start.unwrap_or(u64::MAX)).await
            }
            // The attempt ended before its agent was started.
            None => Used { tokens: Some(0), millis: None },
        };
        let report = BoardCommand::Observe { task, epoch, tokens, millis, what: Observation::Cost };
        let result = propose(&self.context.cluster, report).await;
        result.inspect_err(|error| tracing::debug!(%error, "cannot report a cost yet")).is_ok()
    }

    /// Returns the runs of an attempt, oldest first, and the start of the next run in any of their
    /// sessions. A run that a crash has ended has no end time of its own.
    fn runs_of(&self, task: TaskId, epoch: Epoch) -> (Vec<Run>, Option<u64>) {
        let mut own: Vec<Run> = Vec::new();
        let mut next_start = None;
        for run in self.runs.list(usize::MAX).into_iter().rev() {
            if purposes::epoch_in(&run, task) == Some(epoch) {
                own.push(run);
                next_start = None;
            } else if own.iter().any(|it| it.session_id == run.session_id) {
                next_start = next_start.or(Some(time::from_seconds(run.started_at)));
            }
        }
        (own, next_start)
    }

    /// Counts a period in the sessions of an agent and of some runs.
    async fn count(&self, agent: Option<&str>, runs: &[Run], from: u64, until: u64) -> Used {
        let begun = runs.iter().filter(|run| !run.session_id.is_empty());
        let sessions = begun.map(|run| session_key(run.agent, &run.session_id));
        let presence = &self.context.presence;
        let agents = sessions.map(|session| presence.conversation_of_session(&session));
        let agents: BTreeSet<_> = agents.chain(agent.map(str::to_owned)).collect();

        let mut sum = Used::default();
        for agent in &agents {
            sum = add(sum, self.usage.used_in(agent, from..until).await);
        }
        let printed = runs.iter().map(|run| Cost { usage: run.usage, ..Cost::default() });
        // A run that prints only its price has no tokens.
        let printed = total_cost(printed).tokens().filter(|tokens| *tokens > 0);
        Used { tokens: sum.tokens.max(printed), ..sum }
    }
}

/// Returns whether runs of an attempt may have left the list of `kept` runs. `first` is the
/// attempt's oldest run in that list, and `created_at` is the creation time of its task.
fn may_lack_runs(kept: &[Run], first: Option<&Run>, created_at: u64) -> bool {
    let since = match first {
        Some(run) if !run.resumed => return false,
        Some(run) => time::from_seconds(run.started_at),
        None => created_at,
    };
    // The oldest ended run is dropped first, so an older one shows that later ones are kept.
    let mut ends = kept.iter().filter_map(|run| run.ended_at).map(time::from_seconds);
    kept.len() >= ENDED_RUNS_MAX && ends.all(|end| end > since)
}

fn add(sum: Used, more: Used) -> Used {
    Used {
        tokens: sum.tokens.into_iter().chain(more.tokens).reduce(u64::saturating_add),
        millis: sum.millis.into_iter().chain(more.millis).reduce(u64::saturating_add),
    }
}

#[cfg(test)]
mod tests {
    use nexus_contract::agents::PermissionMode;
    use serde_json::json;

    use super::*;

    fn run(started_at: f64, resumed: bool) -> Run {
        let run = json!({
            "id": "run_1", "agent": "codex", "session_id": "", "asked_session_id": "",
            "workspace": "", "text": "", "started_at": started_at, "ended_at": started_at + 1.0,
            "status": "done", "output": "", "resumed": resumed, "error": "", "tools": 0,
            "freedom": PermissionMode::ReadOnly,
        });
        serde_json::from_value(run).unwrap()
    }

    #[test]
    fn attempt_older_than_a_full_list_of_runs_is_not_counted_as_free() {
        let full = vec![run(100.0, false); ENDED_RUNS_MAX];
        assert!(may_lack_runs(&full, None, 50_000));
        assert!(may_lack_runs(&full, Some(&run(90.0, true)), 50_000));

        assert!(!may_lack_runs(&full[1..], None, 50_000));
        assert!(!may_lack_runs(&full, None, 200_000));
        assert!(!may_lack_runs(&full, Some(&run(90.0, false)), 50_000));
        assert!(!may_lack_runs(&full, Some(&run(200.0, true)), 50_000));
    }
}
