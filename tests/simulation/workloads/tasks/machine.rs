//! One machine's view of the board, and its reports to the log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use nexus_domain::command::BoardCommand;
use nexus_domain::command::board::Observation;
use nexus_domain::command::repos::{Check, RepoCommand, Report, Stored};
use nexus_domain::repos::{self, Repository};
use nexus_domain::tasks::{self, Stage, Work};
use nexus_domain::{Actor, Command, CommitId, Epoch, Fault, NodeId, Read, Reply, TaskId};
use nexus_raft::{ProposeError, Request};
use nexus_rt::lock;

use super::commits::{Commits, ROOT};
use super::invariants::Invariants;
use crate::workloads::host::{Host, read};

/// The name of the repository.
pub(super) const PROJECT: &str = "simulated";
/// The repository's check.
pub(super) const CHECK_COMMAND: &str = "make test";

/// The state outside the cluster, which survives every crash.
#[derive(Default)]
pub(super) struct World {
    pub(super) commits: Commits,
    pub(super) invariants: Invariants,
    pub(super) is_winding_down: bool,
}

/// The repository and its tasks in one state of the log.
pub(super) struct Board {
    pub(super) repo: Option<Repository>,
    pub(super) tasks: BTreeMap<TaskId, Work>,
}

impl Board {
    pub(super) fn read(state: &dyn Read) -> Result<Self, Fault> {
        let mut board =
            Self { repo: repos::repository(state, &ROOT.into())?, tasks: BTreeMap::new() };
        for id in (1..u64::MAX).map(TaskId) {
            let Some(task) = tasks::task(state, id)? else { break };
            board.tasks.extend(task.work.filter(|it| it.project == PROJECT).map(|it| (id, it)));
        }
        Ok(board)
    }

    pub(super) fn head(&self) -> Option<&Stored> {
        Some(&self.repo.as_ref()?.target.as_ref()?.head)
    }

    /// Returns the task of an assignment that is still current.
    pub(super) fn work_of(&self, assignment: Assignment) -> Option<&Work> {
        let work = self.tasks.get(&assignment.task)?;
        (Assignment::of(assignment.task, work) == Some(assignment)).then_some(work)
    }
}

/// One epoch of a task, in which a machine runs its agent or merges it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Assignment {
    pub(super) task: TaskId,
    pub(super) epoch: Epoch,
    pub(super) node: NodeId,
    pub(super) is_merge: bool,
}

impl Assignment {
    /// Returns a task's current assignment, if it has one.
    pub(super) fn of(task: TaskId, work: &Work) -> Option<Self> {
        let is_merge = work.stage == Stage::Merging;
        let node = if is_merge {
            work.code.as_ref()?.merger?
        } else {
            work.started.as_ref().filter(|_| work.stage == Stage::InProgress)?.node
        };
        Some(Self { task, epoch: work.epoch, node, is_merge })
    }
}

/// One boot of a holder. A step that fails returns the reason as a text.
#[derive(Clone)]
pub(super) struct Machine {
    pub(super) host: Host,
    pub(super) shared_world: Arc<Mutex<World>>,
    /// The machines that did not answer the last transfer.
    pub(super) unresponsive: Arc<Mutex<BTreeSet<NodeId>>>,
}

impl Machine {
    pub(super) fn new(host: Host, world: &Arc<Mutex<World>>) -> Self {
        Self { host, shared_world: Arc::clone(world), unresponsive: Arc::default() }
    }

    pub(super) fn id(&self) -> NodeId {
        self.host.id()
    }

    pub(super) fn world(&self) -> MutexGuard<'_, World> {
        lock(&self.shared_world)
    }

    /// Reads the local state; `None` if the node has failed.
    pub(super) fn board(&self) -> Option<Board> {
        read(&self.host.node, |view| Board::read(view))
    }

    /// Decides whether a step goes wrong. None does once the cluster has to heal.
    pub(super) fn has_setback(&self, percent: u32) -> bool {
        !self.world().is_winding_down && self.host.chance(percent)
    }

    /// Makes a commit on this machine.
    pub(super) fn commit(&self, parents: &[&CommitId], merged_task: Option<TaskId>) -> CommitId {
        self.world().commits.create(self.id(), parents, merged_task)
    }

    pub(super) fn is_ancestor(&self, ancestor: &CommitId, commit: &CommitId) -> bool {
        self.world().commits.is_ancestor(ancestor, commit)
    }

    /// Runs the repository's check on a commit.
    pub(super) async fn check(&self, commit: &CommitId) -> Check {
        self.host.pause(200..2_500).await;
        Check {
            command: CHECK_COMMAND.to_owned(),
            commit: commit.to_owned(),
            exit_code: Some(i32::from(self.has_setback(12))),
            ..Check::default()
        }
    }

    /// Proposes a command as this node.
    pub(super) async fn propose(&self, command: Command) -> Result<Reply, String> {
        let request = Request { actor: Actor::Node, id: None, command };
        match Box::pin(self.host.node.cluster.propose(request)).await {
            Ok(committed) => Ok(committed.reply),
            Err(ProposeError::Rejected(rejection)) => {
                self.host.node.trace.count("task report or push refused");
                Err(rejection.to_string())
            }
            // The texts of other errors may have a path, which the trace must not contain.
            Err(_) => Err("the log did not answer".to_owned()),
        }
    }

    pub(super) async fn observe(
        &self,
        assignment: Assignment,
        what: Observation,
    ) -> Result<(), String> {
        let Assignment { task, epoch, .. } = assignment;
        let command = Command::Board(BoardCommand::Observe { task, epoch, tokens: None, what });
        self.propose_for(assignment, command, false).await
    }

    pub(super) async fn report(
        &self,
        assignment: Assignment,
        report: Report,
    ) -> Result<(), String> {
        let Assignment { task, epoch, is_merge, .. } = assignment;
        let has_failed = |check: &Check| !check.passed();
        let has_failed_check =
            matches!(&report, Report::Submitted(it) if it.check.iter().any(has_failed));
        let may_reassign =
            has_failed_check || (is_merge && !matches!(report, Report::Landed { .. }));
        let command = Command::Repo(RepoCommand::Report { task, epoch, tokens: None, report });
        self.propose_for(assignment, command, may_reassign).await
    }

    /// Shows why an attempt failed. The next attempt repeats a report that fails.
    pub(super) async fn report_blocked(&self, assignment: Assignment, why: String) {
        self.report(assignment, Report::Blocked { why: Some(why) }).await.ok();
    }

    /// Proposes a report. `may_reassign` is true if the report itself may begin the next epoch.
    async fn propose_for(
        &self,
        assignment: Assignment,
        command: Command,
        may_reassign: bool,
    ) -> Result<(), String> {
        let reply = self.propose(command).await?;
        self.world().invariants.check_accepted(assignment, &reply, may_reassign);
        Ok(())
    }
}
