//! Repository commands in a generated log: mostly the next step of a task on its way to the head,
//! and occasionally a machine that leaves in the middle of it.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

use nexus_ids::{CommitId, Epoch, NodeId, RepoId, TaskId};

use super::Sequence;
use crate::protocol::command::board::{Move, Placement, Plan};
use crate::protocol::command::presence::{NodeChange, NodeState};
use crate::protocol::command::repos::{
    AddRepo, Check, Checkpoint, LandMode, Pause, RepoSettings, Report, Stored, Submission,
};
use crate::protocol::command::{BoardCommand, Command, ConversationCommand, RepoCommand};
use crate::protocol::entry::{Actor, Proposal};
use crate::work::repos::{self, Repository};
use crate::work::tasks::{self, Remarks, Shortfall, Stage, Workflow};

/// The name of the added repository.
pub(super) const NAME: &str = "bank";

fn commit(number: u64) -> CommitId {
    CommitId(format!("{number:040x}"))
}

impl Sequence {
    /// Makes about every tenth proposal.
    pub(super) fn repo_proposal(&mut self) -> Option<(NodeId, Proposal)> {
        if !self.random.chance(10) {
            return None;
        }
        let repo = repos::by_name(&self.state, NAME).ok()?.unwrap_or_default();
        let holder = self.random.one(&repo.holders).map(|holder| holder.node);
        let Some(holder) = self.random.keep(holder, 92) else {
            let command = Command::Repo(self.add_or_remove());
            return self.as_person(command);
        };
        if self.random.chance(15) {
            return self.change_proposal(&repo, holder);
        }
        let active: Vec<TaskId> = repos::active_tasks(&self.state, &repo.id).flatten().collect();
        let task = self.random.one(&active).copied();
        let command = match (self.random.below(12), task) {
            (0..=1, _) => Command::Repo(self.upkeep(&repo)),
            (2, _) => node_change(holder, NodeState::Up),
            (3, _) | (_, None) => {
                let plan = self.repo_plan(task);
                return self.as_person(plan);
            }
            (_, Some(task)) => return self.advance(&repo, task, holder),
        };
        self.as_node(holder, command)
    }

    pub(super) fn as_person(&mut self, command: Command) -> Option<(NodeId, Proposal)> {
        let by = format!("person:{}", self.random.below(3));
        self.as_teammate(by, command)
    }

    pub(super) fn as_node(&mut self, node: NodeId, command: Command) -> Option<(NodeId, Proposal)> {
        let position = self.position_of(node)?;
        Some(self.wrap(position, Actor::Node, command))
    }

    fn add_or_remove(&mut self) -> RepoCommand {
        // The last holder of a repository with tasks cannot remove it.
        let is_shared =
            repos::all(&self.state).into_iter().flatten().any(|it| it.holders.len() > 1);
        if self.random.chance(if is_shared { 60 } else { 10 }) {
            return RepoCommand::Remove { repo: RepoId(commit(self.random.below(2)).0) };
        }
        let modes = [LandMode::Merge, LandMode::Push, LandMode::PullRequest, LandMode::Branch];
        let land = self.random.one(&modes).copied().unwrap_or_default();
        RepoCommand::Add(Box::new(AddRepo {
            repo: RepoId(commit(self.random.chance(95).into()).0),
            name: NAME.into(),
            folder: "/bank".into(),
            branch: "main".into(),
            head: commit(2),
            settings: self
                .random
                .chance(30)
                .then(|| RepoSettings { land, ..RepoSettings::default() }),
            agent: "codex".into(),
            other_agents: vec!["claude".into()],
            max_agents: u32::try_from(self.random.below(5)).unwrap_or_default(),
            skips_approvals: false,
            container: None,
        }))
    }

    /// Makes a command of a holder that concerns no task.
    fn upkeep(&mut self, repository: &Repository) -> RepoCommand {
        let repo = repository.id.clone();
        let agent = String::from("codex");
        match self.random.below(8) {
            0 | 1 => RepoCommand::SetAgents { repo, other_agents: vec![agent] },
            2 => {
                RepoCommand::MoveHead { repo, from: head(repository), to: self.stored(repository) }
            }
            3 => {
                let problem = self.random.chance(50).then(|| "origin was rewritten".into());
                RepoCommand::SetOrigin { repo, tip: Some(head(repository)), problem }
            }
            4 => RepoCommand::Pause(Pause { agent, until: self.at, why: "usage limit".into() }),
            _ => RepoCommand::Unpause { agent },
        }
    }

    fn repo_plan(&mut self, other: Option<TaskId>) -> Command {
        let needs = Vec::from_iter(self.random.keep(other, 30));
        let placement = Placement {
            agent: self.random.chance(50).then(|| "claude".into()),
            model: None,
            profile: None,
            needs: self.random.chance(30).then(|| self.labels()),
            machine: self.random.chance(50).then(|| format!("host{}", self.random.below(4))),
        };
        Command::Board(BoardCommand::Create(Box::new(Plan {
            title: "Land it".into(),
            criteria: vec!["it works".into()],
            owner: self.random.chance(20).then(|| "claude:0".into()),
            project: if needs.is_empty() { NAME.into() } else { String::new() },
            needs,
            placement: self.random.chance(20).then_some(placement),
            change: self.random.chance(50).then(|| self.change_plan()),
            is_planned: self.random.chance(20).then_some(true),
            ..Plan::default()
        })))
    }

    /// Makes the next step of an unfinished task.
    fn advance(
        &mut self,
        repo: &Repository,
        task: TaskId,
        holder: NodeId,
    ) -> Option<(NodeId, Proposal)> {
        let work = tasks::task(&self.state, task).ok()??.workflow?;
        let is_combining =
            work.stage == Stage::InProgress && work.phase() != Some(tasks::Phase::Planning);
        if work.breakdown.is_some() && !is_combining && self.random.chance(75) {
            return self.advance_plan(task, &work);
        }
        let merger = work.code.as_ref()?.merger;
        let worker = if work.stage == Stage::InProgress { work.started.as_ref() } else { None };
        let Some(node) = merger.or(worker.map(|started| started.node)) else {
            return self.advance_without_machine(repo, task, &work, holder);
        };
        let command = match self.random.below(12) {
            0 => node_change(node, NodeState::Asleep),
            1 => {
                let commit = self.stored(repo);
                let branch = format!("rescued/{task}-{}", self.index);
                Command::Repo(RepoCommand::Rescued { task, branch, commit })
            }
            _ => {
                let report = if merger.is_some() && self.random.chance(90) {
                    self.batch_report(repo, &work)?
                } else {
                    self.work_report(repo)
                };
                let epoch = Epoch(work.epoch.0.saturating_sub(self.random.chance(5).into()));
                Command::Repo(RepoCommand::Report {
                    task,
                    epoch,
                    tokens: Some(10),
                    millis: Some(5),
                    report,
                })
            }
        };
        self.as_node(node, command)
    }

    fn advance_without_machine(
        &mut self,
        repo: &Repository,
        task: TaskId,
        work: &Workflow,
        holder: NodeId,
    ) -> Option<(NodeId, Proposal)> {
        let what = if work.stage == Stage::InProgress {
            let from = work.branch_tip().map(|tip| tip.commit.clone());
            let base = head(repo);
            let result = self.stored(repo);
            let push = RepoCommand::PushResult { task, from, base, result, token: None };
            return self.as_node(holder, Command::Repo(push));
        } else if work.stage == Stage::Review || work.can_be_requeued() {
            Move::Accept
        } else if self.random.chance(30) {
            Move::Cancel
        } else if work.stage == Stage::Escalated {
            Move::Assign { owner: None, tokens_max: None }
        } else {
            return self.as_node(holder, node_change(holder, NodeState::Up));
        };
        let text = "for good reasons".into();
        self.as_person(Command::Board(BoardCommand::Move {
            task,
            epoch: None,
            text,
            what,
            revision: None,
        }))
    }

    fn work_report(&mut self, repo: &Repository) -> Report {
        let why = String::from("it broke");
        if self.random.chance(15) {
            return Report::AwaitsAnswer { text: "I wait.".into() };
        }
        match self.random.below(14) {
            0 => Report::Prepared {
                repo: repo.id.clone(),
                base: self.stored(repo),
                notes: vec![why],
            },
            1..=2 => Report::Checkpoint(Checkpoint {
                files: self.stored(repo),
                session: Some(commit(self.index)),
                changed: vec![format!("{}.rs", self.random.below(3))],
            }),
            3 => Report::NotCommitted { why: why.into() },
            4 => Report::Blocked { why: Some(why) },
            5 => Report::Interrupted { why },
            6 => Report::NeedsPerson { why },
            _ => Report::Submitted(Box::new(Submission {
                base: head(repo),
                result: self.stored(repo),
                check: Some(self.check(75)),
                text: "Here.".into(),
                change: self.random.chance(90).then(|| self.some_change()),
                remarks: self.random.chance(15).then(|| Remarks {
                    shortfall: self.random.one(&[Shortfall::Partial, Shortfall::Unclear]).copied(),
                    ..Remarks::default()
                }),
                ..Submission::default()
            })),
        }
    }

    /// Returns a new commit, which mostly all holders have.
    pub(super) fn stored(&mut self, repo: &Repository) -> Stored {
        let count = if self.random.chance(95) { usize::MAX } else { 1 };
        let copies = repo.holders.iter().map(|holder| holder.node).take(count).collect();
        Stored { commit: commit(self.index), copies }
    }

    pub(super) fn check(&mut self, passing_percent: u64) -> Check {
        let exit_code = Some(i32::from(!self.random.chance(passing_percent)));
        let red_base = (exit_code != Some(0) && self.random.chance(60)).then(|| commit(2));
        Check {
            command: "make".into(),
            commit: commit(self.index),
            exit_code,
            red_base,
            ..Check::default()
        }
    }
}

fn head(repo: &Repository) -> CommitId {
    repo.target.as_ref().map(|target| target.head.commit.clone()).unwrap_or_default()
}

fn node_change(node: NodeId, state: NodeState) -> Command {
    Command::Conversation(ConversationCommand::Nodes { changes: vec![NodeChange { node, state }] })
}
