//! One machine's view of the board, and its reports to the log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use nexus_domain::command::BoardCommand;
use nexus_domain::command::board::Observation;
use nexus_domain::command::repos::{Check, LandMode, RepoCommand, Report, Stored};
use nexus_domain::repos::{self, Repository};
use nexus_domain::tasks::{self, Stage, Workflow};
use nexus_domain::{Actor, Command, CommitId, Epoch, Fault, NodeId, Read, Reply, TaskId};
use nexus_raft::{ProposeError, Request};
use nexus_rt::lock;

use super::commits::{Commits, Edits, ROOT};
use super::invariants::{Ended, Invariants};
use super::origin::Origin;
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
    pub(super) origin: Origin,
    pub(super) mode: LandMode,
    /// The heads on which the check fails.
    pub(super) red_heads: BTreeSet<CommitId>,
    pub(super) is_winding_down: bool,
}

impl World {
    /// Notes that nexus moves a branch of origin.
    pub(super) fn publish(&mut self, from: &CommitId, to: &CommitId, ended: &Ended) {
        let edits = self.commits.change(from, to);
        self.invariants.check_published(&edits, ended);
        self.origin.published.extend(edits);
    }

    /// Checks a state of any node.
    pub(super) fn check(&mut self, board: &Board) {
        let origin = (self.mode != LandMode::Merge).then_some(&self.origin);
        self.invariants.check_state(&self.commits, origin, board);
    }
}

/// The repository and its tasks in one state of the log.
pub(super) struct Board {
    pub(super) repo: Option<Repository>,
    pub(super) tasks: BTreeMap<TaskId, Workflow>,
    /// The tasks that the merger may land now.
    pub(super) mergeable: Vec<TaskId>,
    /// True if the Inbox says that the repository is stuck.
    pub(super) has_alert: bool,
    /// The cancelled tasks whose history warns of their branch on origin.
    pub(super) warned: BTreeSet<TaskId>,
}

impl Board {
    pub(super) fn read(state: &dyn Read) -> Result<Self, Fault> {
        let repo = repos::repository(state, &ROOT.into())?;
        let target = repo.as_ref().and_then(|repo| repo.target.as_ref());
        let first = target.map(|target| tasks::mergeable(state, target)).transpose()?;
        let mergeable = first.into_iter().flatten().map(|task| task.id).collect();
        let has_alert = repos::alerts(state)?.iter().any(|alert| alert.is_stuck);
        let warned = BTreeSet::new();
        let mut board = Self { repo, tasks: BTreeMap::new(), mergeable, has_alert, warned };
        for id in (1..u64::MAX).map(TaskId) {
            let Some(task) = tasks::task(state, id)? else { break };
            if task.stage() == Stage::Cancelled {
                for step in tasks::steps(state, id) {
                    board.warned.extend(step?.text.contains("branch nexus/task-").then_some(id));
                }
            }
            board.tasks.extend(task.workflow.filter(|it| it.project == PROJECT).map(|it| (id, it)));
        }
        Ok(board)
    }

    pub(super) fn head(&self) -> Option<&Stored> {
        Some(&self.repo.as_ref()?.target.as_ref()?.head)
    }

    /// Returns the task of an assignment that is still current.
    pub(super) fn work_of(&self, assignment: Assignment) -> Option<&Workflow> {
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
    pub(super) fn of(task: TaskId, work: &Workflow) -> Option<Self> {
        let is_merge = work.stage == Stage::Merging;
        let node = if is_merge {
            work.code.as_ref()?.merger?
        } else if work.stage == Stage::InProgress {
            work.started.as_ref()?.node
        } else {
            return None;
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

    /// Applies a change to a commit that this machine has.
    pub(super) fn apply(&self, onto: &CommitId, change: &Edits) -> CommitId {
        let commits = &mut self.world().commits;
        assert!(commits.has(self.id(), onto), "node {} lacks {onto}", self.id());
        let commit = commits.apply(onto, change);
        commits.store(self.id(), &commit);
        commit
    }

    /// Commits a new edit on this machine.
    pub(super) fn edit(&self, parent: &CommitId, task: Option<TaskId>) -> CommitId {
        let edit = self.world().commits.edit(task);
        self.apply(parent, &edit)
    }

    /// Fetches the branch of a task's open pull request, and returns its tip.
    pub(super) fn fetch_proposal(&self, task: TaskId) -> Option<CommitId> {
        let mut world = self.world();
        let (_, proposal) = world.origin.open_proposal(task)?;
        world.commits.store(self.id(), &proposal.tip);
        Some(proposal.tip)
    }

    pub(super) fn is_ancestor(&self, ancestor: &CommitId, commit: &CommitId) -> bool {
        self.world().commits.is_ancestor(ancestor, commit)
    }

    /// Runs the repository's check on a commit.
    pub(super) async fn check(&self, head: &CommitId, commit: &CommitId) -> Check {
        self.host.pause(200..2_500).await;
        if self.has_setback(4) {
            self.world().red_heads.insert(head.clone());
        }
        let red_base = self.world().red_heads.get(head).cloned();
        Check {
            command: CHECK_COMMAND.to_owned(),
            commit: commit.to_owned(),
            exit_code: Some(i32::from(red_base.is_some() || self.has_setback(10))),
            red_base,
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
        let command =
            Command::Board(BoardCommand::Observe { task, epoch, tokens: None, millis: None, what });
        self.propose_for(assignment, command, false).await
    }

    pub(super) async fn report(
        &self,
        assignment: Assignment,
        report: Report,
    ) -> Result<(), String> {
        let Assignment { task, epoch, is_merge, .. } = assignment;
        // A submission may fail its check, or keep its approval and get a merger.
        let may_reassign = is_merge || matches!(report, Report::Submitted(_));
        let command =
            Command::Repo(RepoCommand::Report { task, epoch, tokens: None, millis: None, report });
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
