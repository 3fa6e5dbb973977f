//! Keys, plans and schedules, none of which may create a task twice.
//!
//! The people at all machines create the same keys and confirm the same plans, from states that
//! may be stale. The leader fires schedules, and sometimes repeats an earlier time. It does not use
//! the product's job, whose shortest interval is longer than most runs. Agents only propose plans:
//! people cancel all other work, which the `tasks` workload covers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use nexus_domain::command::BoardCommand;
use nexus_domain::command::board::{Move, Observation, Plan, Subtask};
use nexus_domain::command::consent::ConsentCommand;
use nexus_domain::command::repos::{AddRepo, RepoCommand};
use nexus_domain::command::schedules::{Repeat, ScheduleAction};
use nexus_domain::tasks::{self, Phase, Stage, Task};
use nexus_domain::{Actor, Command, Fault, Read, Reply, TaskId};
use nexus_raft::Request;
use nexus_rt::lock;

use super::host::{Host, call_from, read};
use crate::workload::{Node, Violation, Workload};

const PROJECT: &str = "planned";
const ROOT: &str = "1111111111111111111111111111111111111111";
/// The number of keys. They name a schedule, a plan and a to-do in turn.
const KEYS: usize = 12;
/// The number of subtasks in every plan.
const SUBTASKS: usize = 2;
/// The interval of every schedule.
const INTERVAL_MILLIS: u64 = 3_000;

/// The workload. Clones share its records.
#[derive(Clone, Default)]
pub(crate) struct Plans(Arc<Mutex<Records>>);

#[derive(Default)]
struct Records {
    /// The task of each key, from the first answer or state that had it.
    keys: BTreeMap<String, TaskId>,
    /// The plans whose confirmation was acknowledged.
    confirmed: BTreeSet<TaskId>,
    /// The times of schedules that were proposed.
    proposed: BTreeSet<(TaskId, u64)>,
    /// The times of schedules that were acknowledged.
    fired: BTreeSet<(TaskId, u64)>,
    is_winding_down: bool,
}

impl Workload for Plans {
    fn boot(&self, node: &Node, seed: u64) {
        let host = Host::new(node, seed);
        host.spawn("plans", self.clone().run_person(host.clone()));
        host.spawn("schedules", self.clone().run_schedules(host.clone()));
    }

    fn check(&self, _node: &Node) -> Result<(), Violation> {
        // A duplicate stays, so the checks in each person's turn and at the end find it.
        Ok(())
    }

    fn wind_down(&self) {
        lock(&self.0).is_winding_down = true;
    }

    fn unfinished(&self, _nodes: &[Node]) -> Option<String> {
        None
    }

    fn verify(&self, nodes: &[Node]) -> Result<(), Violation> {
        let all = nodes[0].cluster.read_local(|view| load(view))?;
        let mut records = lock(&self.0);
        records.check(&all)?;
        for (key, id) in &records.keys {
            let is_kept = all.iter().any(|task| task.id == *id && task.key.as_ref() == Some(key));
            require(is_kept, "a key keeps its task", *id)?;
        }
        records.confirmed.iter().try_for_each(|id| {
            require(subtasks(&all, *id).len() == SUBTASKS, "a confirmed plan has subtasks", *id)
        })
    }
}

impl Records {
    /// Checks a state of any node.
    fn check(&mut self, all: &[Task]) -> Result<(), Violation> {
        for task in all {
            let id = task.id;
            if let Some(key) = &task.key {
                self.record_key(key.clone(), id)?;
            }
            if let Some(plan) = task.workflow.as_ref().and_then(|work| work.breakdown.as_ref()) {
                let found = subtasks(all, id);
                let is_exact = found == plan.subtasks && [0, SUBTASKS].contains(&found.len());
                require(is_exact, "a plan creates its subtasks once", id)?;
            }
            let created = || all.iter().filter(|it| it.scheduled_by == Some(id));
            let times = self.proposed.range((id, 0)..=(id, u64::MAX)).count();
            require(created().count() <= times, "one task per scheduled time", id)?;
            let is_open = |it: &&Task| !it.status.is_finished() && it.stage() != Stage::Escalated;
            require(created().filter(is_open).count() <= 1, "one open task per schedule", id)?;
        }
        Ok(())
    }

    fn record_key(&mut self, key: String, id: TaskId) -> Result<(), Violation> {
        require(*self.keys.entry(key).or_insert(id) == id, "one task per key", id)
    }
}

impl Plans {
    fn is_running(&self) -> bool {
        !lock(&self.0).is_winding_down
    }

    async fn run_person(self, host: Host) {
        while self.is_running() && !Box::pin(become_worker(&host)).await {
            host.pause(200..1_000).await;
        }
        while let Some(all) = read(&host.node, |view| load(view))
            && self.is_running()
        {
            // Other machines act on the same state meanwhile.
            host.pause(200..2_000).await;
            let turn = Box::pin(self.take_turn(&host, &all)).await;
            turn.unwrap_or_else(|violation| host.node.trace.fail(violation));
        }
    }

    async fn take_turn(&self, host: &Host, all: &[Task]) -> Result<(), Violation> {
        lock(&self.0).check(all)?;
        let known = all.iter().filter(|task| task.key.is_some()).count();
        let number = known.saturating_sub(usize::from(host.chance(70))).min(KEYS - 1);
        self.create(host, number).await?;
        for task in all.iter().filter(|it| !it.status.is_finished() && it.schedule.is_none()) {
            if self.is_running() {
                self.advance(host, task).await?;
            }
        }
        Ok(())
    }

    async fn create(&self, host: &Host, number: usize) -> Result<(), Violation> {
        let key = format!("key-{number}");
        let kind = number % 3;
        let next = host.node.cluster.time_millis() + INTERVAL_MILLIS;
        let repeat = Repeat { every: "3s".to_owned(), time_zone: "UTC".to_owned(), next };
        let plan = Plan {
            title: "Tidy up".to_owned(),
            project: PROJECT.to_owned(),
            key: Some(key.clone()),
            repeat: (kind == 0).then_some(repeat),
            is_planned: Some(kind == 1 || host.chance(30)),
            is_to_do: Some(kind != 1),
            ..Plan::default()
        };
        match as_person(host, Command::Board(BoardCommand::Create(Box::new(plan)))).await {
            Some(Reply::Task { id, .. }) => lock(&self.0).record_key(key, id),
            Some(Reply::Numbered { id }) => {
                host.node.trace.count("key repeated");
                lock(&self.0).record_key(key, TaskId(id))
            }
            _ => Ok(()),
        }
    }

    /// Takes the next step of an unfinished task, as this machine's person or agent.
    async fn advance(&self, host: &Host, row: &Task) -> Result<(), Violation> {
        let task = row.id;
        let Some(work) = &row.workflow else {
            let start =
                BoardCommand::Start { task, owner: None, edit: Box::default(), revision: None };
            as_person(host, Command::Board(start)).await;
            return Ok(());
        };
        let is_planning = work.phase() == Some(Phase::Planning) && work.stage == Stage::InProgress;
        if work.has_proposal() {
            let revision = Some(work.revision());
            let subtasks = host.chance(50).then(proposal);
            let confirm = BoardCommand::ConfirmPlan { task, revision, subtasks, note: None };
            if as_person(host, Command::Board(confirm)).await.is_some() {
                host.node.trace.count("plan confirmed");
                require(lock(&self.0).confirmed.insert(task), "a plan is confirmed once", task)?;
            }
        } else if is_planning && work.started.as_ref().is_some_and(|it| it.node == host.id()) {
            let what = Observation::Proposed { text: "My plan".to_owned(), subtasks: proposal() };
            let observe =
                BoardCommand::Observe { task, epoch: work.epoch, tokens: None, millis: None, what };
            as_node(host, Command::Board(observe)).await;
        } else if host.chance(if work.breakdown.is_some() { 10 } else { 60 }) {
            let text = "It is not needed.".to_owned();
            let what = Move::Cancel;
            let cancel = BoardCommand::Move { task, epoch: None, text, what, revision: None };
            as_person(host, Command::Board(cancel)).await;
        }
        Ok(())
    }

    async fn run_schedules(self, host: Host) {
        while self.is_running() {
            host.pause(100..700).await;
            let now = host.node.cluster.time_millis();
            let first = read(&host.node, |view| tasks::next_schedule(view)).flatten();
            let Some((task, schedule)) = first else { continue };
            let mut due = schedule.repeat.next;
            if !host.node.cluster.is_leader() || due > now {
                continue;
            }
            if host.chance(30) {
                let earlier = (task, 0)..(task, due);
                due = lock(&self.0).proposed.range(earlier).next_back().map_or(due, |it| it.1);
            }
            lock(&self.0).proposed.insert((task, due));
            let what =
                ScheduleAction::Fire { due, next: now + INTERVAL_MILLIS, latest_clock: None };
            if as_node(&host, Command::Board(BoardCommand::Schedule { task, what })).await {
                host.node.trace.count("schedule fired");
                let is_first = lock(&self.0).fired.insert((task, due));
                require(is_first, "a scheduled time fires once", task)
                    .unwrap_or_else(|violation| host.node.trace.fail(violation));
            }
        }
    }
}

fn require(holds: bool, invariant: &'static str, task: TaskId) -> Result<(), Violation> {
    holds.then_some(()).ok_or_else(|| Violation::new(invariant, format!("task {task}")))
}

/// Returns the workload's tasks, oldest first.
fn load(state: &dyn Read) -> Result<Vec<Task>, Fault> {
    let rows = (1..u64::MAX).map_while(|id| tasks::task(state, TaskId(id)).transpose());
    let mut all = rows.collect::<Result<Vec<_>, _>>()?;
    all.retain(|task| task.settings().is_some_and(|work| work.project == PROJECT));
    Ok(all)
}

fn subtasks(all: &[Task], parent: TaskId) -> Vec<TaskId> {
    let is_subtask =
        |it: &&Task| it.workflow.as_ref().is_some_and(|work| work.parent == Some(parent));
    all.iter().filter(is_subtask).map(|task| task.id).collect()
}

fn proposal() -> Vec<Subtask> {
    vec![Subtask { title: "Tidy a part".to_owned(), ..Subtask::default() }; SUBTASKS]
}

/// Trusts all machines and adds the repository. Returns whether both were acknowledged.
async fn become_worker(host: &Host) -> bool {
    let trust = ConsentCommand::Trust { machine: None, by: format!("user{}", host.id()) };
    let add = RepoCommand::Add(Box::new(AddRepo {
        repo: ROOT.into(),
        name: PROJECT.to_owned(),
        folder: format!("/clones/{PROJECT}"),
        branch: "main".to_owned(),
        head: ROOT.into(),
        agent: "codex".to_owned(),
        max_agents: 4,
        ..AddRepo::default()
    }));
    as_node(host, Command::Consent(trust)).await
        && as_person(host, Command::Repo(add)).await.is_some()
}

/// Proposes a command as this machine's person, and returns the reply if it was acknowledged.
async fn as_person(host: &Host, command: Command) -> Option<Reply> {
    let call = call_from(&format!("person:user{}", host.id()));
    Box::pin(host.context.propose(&call, command)).await.ok().map(|done| done.reply)
}

/// Proposes a command as this node, and returns whether it was acknowledged.
async fn as_node(host: &Host, command: Command) -> bool {
    let request = Request { actor: Actor::Node, id: None, command };
    Box::pin(host.node.cluster.propose(request)).await.is_ok()
}
