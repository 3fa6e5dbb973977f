//! Commands in a generated log: batches, pushes, pull requests and undoing.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

use nexus_ids::NodeId;

use super::Sequence;
use crate::protocol::command::landing::{
    Batch, Candidate, Change, ChangePlan, Follow, PullRequestNews, Verdict,
};
use crate::protocol::command::repos::{LandMode, Report};
use crate::protocol::command::{Command, RepoCommand};
use crate::protocol::entry::Proposal;
use crate::work::repos::{self, Repository};
use crate::work::tasks::{self, Workflow};

/// The second target branch.
const RELEASE: &str = "release";

impl Sequence {
    pub(super) fn change_plan(&mut self) -> ChangePlan {
        let branch = self.random.chance(15).then(|| RELEASE.into());
        ChangePlan { branch, is_stacked: true, ..ChangePlan::default() }
    }

    /// Returns one of two changes, so that approvals are both kept and lost.
    pub(super) fn some_change(&mut self) -> Change {
        Change { id: format!("{}", self.random.below(2)), message: "Land it".into() }
    }

    /// Makes a command that no merger or worker sends.
    pub(super) fn change_proposal(
        &mut self,
        repository: &Repository,
        holder: NodeId,
    ) -> Option<(NodeId, Proposal)> {
        let repo = repository.id.clone();
        let target = self.random.one(&repository.targets())?.clone();
        let all: Vec<_> = repos::tasks_of(&self.state, &repo).flatten().map(|it| it.id).collect();
        let followed = tasks::followed_pull_requests(&self.state, &repo).ok()?;
        let command = match (self.random.below(12), self.random.one(&followed)) {
            (0, _) if self.random.chance(40) => {
                let address = (*self.random.one(&["git.example/shop", "git.example/fork"])?).into();
                if self.random.chance(30) {
                    let choose = RepoCommand::ChooseOrigin { repo, address, is_alias: false };
                    return self.as_person(Command::Repo(choose));
                }
                RepoCommand::ReportOrigin { repo, address }
            }
            (0, _) => RepoCommand::KeepCopy { repo },
            (1, _) => {
                let problem = self.random.chance(50).then(|| "origin is down".into());
                RepoCommand::SetStuck { repo, branch: Some(target.branch), problem }
            }
            (2, _) => {
                RepoCommand::DropRescued { repo, branch: target.rescued.last()?.branch.clone() }
            }
            (3, _) => {
                let task = *self.random.one(&all)?;
                return self.as_person(Command::Repo(RepoCommand::Purge { task }));
            }
            (4, _) => {
                let task = *self.random.one(&all)?;
                let base = target.head.commit;
                let result = self.stored(repository);
                let change = self.some_change();
                let revert = RepoCommand::Revert { task, base, result, change };
                return self.as_person(Command::Repo(revert));
            }
            (5, _) => {
                let branch = RELEASE.into();
                let to = target.head;
                RepoCommand::Follow(Box::new(Follow { repo, branch, to, ..Follow::default() }))
            }
            (6..=9, Some(task)) => {
                RepoCommand::PullRequest { task: task.id, number: 1, news: self.forge_news() }
            }
            _ => {
                let tips = target.pushes.into_iter().map(|push| push.tip.commit);
                let (accepted, lost) = tips.partition(|_| self.random.chance(80));
                let branch = target.branch;
                let from = Some(target.head.commit);
                let rescue = self.random.chance(30).then(|| "origin was rewritten".into());
                let to = self.stored(repository);
                let origin_tip = None;
                let follow = Follow { repo, branch, from, to, origin_tip, ..Follow::default() };
                RepoCommand::Follow(Box::new(Follow { accepted, lost, rescue, ..follow }))
            }
        };
        self.as_node(holder, Command::Repo(command))
    }

    fn forge_news(&mut self) -> PullRequestNews {
        let text = String::from("it broke");
        if self.random.chance(50) {
            let keys = vec![format!("{}", self.index)];
            let is_counted = self.random.chance(70);
            return match self.random.below(4) {
                0 => {
                    PullRequestNews::Status { status: tasks::PullStatus::default(), problem: None }
                }
                1 => PullRequestNews::Posted { step: self.random.below(20) },
                _ => PullRequestNews::Round { text, keys, is_counted },
            };
        }
        match self.random.below(4) {
            0 => PullRequestNews::Merged(None),
            1 => PullRequestNews::Closed(text),
            2 => PullRequestNews::Open(self.random.chance(50).then(|| text.into())),
            _ => PullRequestNews::Feedback { text, keys: vec![format!("{}", self.index)] },
        }
    }

    /// Makes a merger's report on the batch that a task leads.
    pub(super) fn batch_report(&mut self, repo: &Repository, first: &Workflow) -> Option<Report> {
        let target = repo.target_for(first.branch())?;
        let onto = target.head.commit.clone();
        let tip = self.stored(repo);
        let mut candidates = Vec::new();
        for task in tasks::mergeable(&self.state, &target).ok()? {
            let result = task.workflow?.code?.result?.commit;
            candidates.push(Candidate { task: task.id, result, commit: tip.commit.clone() });
        }
        let Candidate { task, result, .. } = self.random.one(&candidates)?.clone();
        let verdict = match self.random.below(10) {
            0..=2 => Verdict::Conflict(vec!["0.rs".into()]),
            3 => Verdict::Failed(self.check(0)),
            4 => Verdict::Refused("the branch is protected".into()),
            _ if target.settings.land == LandMode::PullRequest => {
                let url = "https://example.org/pull/1".into();
                let branch = "nexus/task".into();
                Verdict::Proposed { url, number: 1, branch, tip, check: None }
            }
            _ => {
                return Some(Report::Passed(Box::new(Batch {
                    onto,
                    candidates,
                    tip,
                    check: None,
                })));
            }
        };
        Some(Report::Decided { task, result, onto, verdict: Box::new(verdict) })
    }
}
