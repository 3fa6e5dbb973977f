//! One read of the board: the state, the time, the person who looks, and what many tasks share.

use std::cell::{OnceCell, RefCell};

use nexus_contract::CallerId as _;
use nexus_contract::board::{Wait, WorkerWait};
use nexus_domain::command::board::Placement;
use nexus_domain::tasks::{self, Person, Stage, Task, Workflow};
use nexus_domain::{
    Direction, Epoch, Fault, KeyRange, NodeId, Read, Rows, TaskId, agents, conversations,
};
use nexus_node_core::Context;

use super::waiting;

/// A state, from which tasks are converted.
pub struct BoardView<'a> {
    state: &'a dyn Read,
    /// Milliseconds since 1970. The state's own clock stands still while nothing is written.
    pub(super) now: u64,
    /// The person whose actions are listed. Without one, those of all callers are.
    pub(super) person: Option<Person<'a>>,
    /// False if the tasks are only counted or named, and need no actions.
    pub(super) lists_actions: bool,
    stuck: RefCell<StuckTasks>,
    /// The ids of the agents that wait for an approval.
    asking: OnceCell<Vec<String>>,
    /// The first task that waits for an open agent while there is none.
    without_agent: OnceCell<Option<TaskId>>,
}

impl<'a> BoardView<'a> {
    /// Creates a view of a running node's state.
    pub fn new(state: &'a dyn Read, context: &Context) -> Self {
        Self::at(state, context.cluster.time_millis())
    }

    /// Creates a view of a state at a time.
    pub fn at(state: &'a dyn Read, now: u64) -> Self {
        Self {
            state,
            now,
            person: None,
            lists_actions: true,
            stuck: RefCell::default(),
            asking: OnceCell::new(),
            without_agent: OnceCell::new(),
        }
    }

    /// Lists only the actions that a person can take from a machine.
    #[must_use]
    pub fn for_person(self, id: &'a str, node: NodeId) -> Self {
        Self { person: Some(Person { id, node }), ..self }
    }

    /// Leaves out the actions, for which the guard is asked several times for each task.
    #[must_use]
    pub fn without_actions(self) -> Self {
        Self { lists_actions: false, ..self }
    }

    /// Returns whether a ready task starts only after a person has fixed something.
    pub(super) fn is_stuck(&self, task: &Task) -> Result<bool, Fault> {
        let Some(work) = &task.workflow else { return Ok(false) };
        let obstacle = self.stuck.borrow_mut().obstacle(self, task, work)?;
        Ok(obstacle.is_some_and(|wait| wait.needs_fix(work.is_confirmed)))
    }

    /// Returns whether a task is the first of those that have no worker while no agent is open.
    /// They all have the same fix, so one of them is enough for the Inbox.
    pub(super) fn is_first_without_agent(&self, task: &Task) -> Result<bool, Fault> {
        if let Some(first) = self.without_agent.get() {
            return Ok(*first == Some(task.id));
        }
        let first = self.first_without_agent()?;
        Ok(*self.without_agent.get_or_init(|| first) == Some(task.id))
    }

    fn first_without_agent(&self) -> Result<Option<TaskId>, Fault> {
        for task in tasks::in_stage(self.state, Stage::Ready) {
            let task = task?;
            let is_plain = |work: &&Workflow| work.is_confirmed && work.breakdown.is_none();
            let Some(work) = task.workflow.as_ref().filter(is_plain) else { continue };
            let obstacle = self.stuck.borrow_mut().obstacle(self, &task, work)?;
            if obstacle == Some(Wait::Worker(WorkerWait::FreeAgent)) {
                let open = conversations::peers(self.state, None, usize::MAX)?;
                // An agent that a worker has started gets no other task.
                let has_agent = open.iter().any(|peer| {
                    !peer.id.caller_kind().is_person()
                        && !tasks::is_in_project(&peer.cwd, tasks::WORKTREES)
                });
                return Ok((!has_agent).then_some(task.id));
            }
        }
        Ok(None)
    }

    /// Returns why a task waits.
    pub(super) fn wait_of(&self, task: &Task, work: &Workflow) -> Result<Option<Wait>, Fault> {
        self.stuck.borrow_mut().reason(self, task, work)
    }

    /// Returns whether a task's agent waits for an approval.
    pub(super) fn is_asking(&self, work: &Workflow) -> Result<bool, Fault> {
        let Some(owner) = work.owner.as_ref() else {
            return Ok(false);
        };
        if work.stage != Stage::InProgress {
            return Ok(false);
        }
        if let Some(asking) = self.asking.get() {
            return Ok(asking.contains(owner));
        }
        let approvals = agents::waiting(self.state)?;
        let ids = approvals.iter().map(|it| format!("{}:{}", it.agent, it.session));
        Ok(self.asking.get_or_init(|| ids.collect()).contains(owner))
    }
}

impl std::fmt::Debug for BoardView<'_> {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("BoardView").field("person", &self.person).finish_non_exhaustive()
    }
}

impl Read for BoardView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.state.get(key)
    }

    fn scan(&self, range: KeyRange, direction: Direction) -> Rows<'_> {
        self.state.scan(range, direction)
    }

    fn unseal(&self, sealed: &nexus_domain::sealed::Sealed) -> Option<String> {
        self.state.unseal(sealed)
    }
}

/// The settings that decide whether a worker can start a new task.
#[derive(Debug, PartialEq, Eq)]
struct Settings {
    project: String,
    placement: Option<Placement>,
    is_confirmed: bool,
    /// Only a worker writes a plan.
    wants_plan: bool,
    /// A person's pause holds back only their own tasks.
    person: Option<String>,
}

impl Settings {
    /// Returns the settings of a task that is ready, and has never been assigned.
    fn of(work: &Workflow) -> Option<Self> {
        let is_new = work.stage == Stage::Ready && work.epoch == Epoch(0) && work.owner.is_none();
        is_new.then(|| Self {
            project: work.project.clone(),
            placement: work.placement.clone(),
            is_confirmed: work.is_confirmed,
            wants_plan: work.breakdown.is_some(),
            person: work.person.clone(),
        })
    }
}

/// The search for ready tasks that no worker can start. Every page counts the Inbox, so of many
/// tasks with the same settings, only the first is matched against the workers and open agents.
#[derive(Debug, Default)]
struct StuckTasks {
    startable: Vec<Settings>,
    /// The reasons that depend on nothing but the settings.
    reasons: Vec<(Settings, Wait)>,
}

impl StuckTasks {
    /// Returns why a ready task waits, unless a worker could start tasks with its settings.
    fn obstacle(
        &mut self,
        state: &BoardView<'_>,
        task: &Task,
        work: &Workflow,
    ) -> Result<Option<Wait>, Fault> {
        let is_startable = Settings::of(work).is_some_and(|it| self.startable.contains(&it));
        if work.stage != Stage::Ready || is_startable {
            return Ok(None);
        }
        self.reason(state, task, work)
    }

    fn reason(
        &mut self,
        state: &BoardView<'_>,
        task: &Task,
        work: &Workflow,
    ) -> Result<Option<Wait>, Fault> {
        let Some(settings) = Settings::of(work) else { return waiting::reason(state, task, work) };
        let known = self.reasons.iter().find(|(known, _)| *known == settings);
        // A parent or a schedule may hold a task back for a reason that comes first.
        let stands_alone = work.parent.is_none() && task.scheduled_by.is_none();
        if stands_alone && let Some((_, wait)) = known {
            return Ok(Some(wait.clone()));
        }
        let wait = waiting::reason(state, task, work)?;
        match &wait {
            Some(wait) if wait.needs_fix(work.is_confirmed) || lacks_worker(wait) => {
                self.reasons.push((settings, wait.clone()));
            }
            None | Some(Wait::Worker(_) | Wait::Confirmation) => self.startable.push(settings),
            // Any other reason is the task's own, and hides whether a worker could start it.
            Some(_) => {}
        }
        Ok(wait)
    }
}

/// Returns whether no machine is a worker for a task. Finding that out reads every open agent.
fn lacks_worker(wait: &Wait) -> bool {
    matches!(wait, Wait::Worker(WorkerWait::FreeAgent | WorkerWait::NoWorker { .. }))
}
