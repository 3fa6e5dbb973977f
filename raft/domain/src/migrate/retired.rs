//! The commands that only older versions have, and their translation.
//!
//! Their numbers stay unused in `protocol`, so that no old entry decodes as something else.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use minicbor::Decode;
use nexus_ids::{CommitId, Epoch, NodeId, TaskId};

use super::completion::attempt;
use super::offers::OldOffer;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read, Store};
use crate::protocol::command::landing::{Batch, Candidate, Follow, Verdict};
use crate::protocol::command::repos::{Check, Report, Stored};
use crate::protocol::command::{Command, RepoCommand};
use crate::work::repos;
use crate::work::tasks::tables::TASKS;
use crate::work::tasks::{self, CodeChange};

/// A retired command, by the family that had it.
#[derive(Debug, Decode)]
pub(super) enum Retired {
    #[n(0)]
    System(#[n(0)] System),
    #[n(1)]
    Cluster(#[n(0)] Cluster),
    #[n(12)]
    Board(#[n(0)] Board),
    #[n(17)]
    Repo(#[n(0)] Box<Repo>),
    #[n(22)]
    Consent(#[n(0)] Consent),
}

#[derive(Debug, Decode)]
pub(super) enum Consent {
    /// Reported a sandbox, in which other machines' tasks needed no consent.
    #[n(2)]
    SetConfined {},
}

#[derive(Debug, Decode)]
pub(super) enum System {
    /// Raised the state version by one.
    #[n(2)]
    Upgrade {
        #[n(0)]
        to: u32,
    },
    /// Fired a timer that deleted data by its age.
    #[n(3)]
    Fire {
        #[n(1)]
        _kind: Expiry,
    },
}

#[derive(Debug, Decode)]
#[cbor(index_only)]
pub(super) enum Expiry {
    #[n(6)]
    Meeting,
    #[n(15)]
    Events,
}

#[derive(Debug, Decode)]
pub(super) enum Cluster {
    /// Ended a trip of the proposing machine, or began one without a duration.
    #[n(17)]
    SetAway {
        #[n(0)]
        is_away: bool,
    },
    /// Made a person a second name of the proposing machine's owner.
    #[n(21)]
    MergePerson {
        #[n(0)]
        person: String,
    },
}

#[derive(Debug, Decode)]
pub(super) enum Board {
    #[n(2)]
    Observe {
        #[n(3)]
        what: Observation,
    },
    /// Started agents in a folder, or withdrew any offer.
    #[n(3)]
    Offer(#[n(0)] OldOffer),
}

/// The observations that only `task offer` made.
#[derive(Debug, Decode)]
pub(super) enum Observation {
    /// Submitted an agent's answer and diff.
    #[n(3)]
    Ended {},
    /// Recorded the base of a worktree.
    #[n(5)]
    Prepared {},
}

#[derive(Debug, Decode)]
#[expect(clippy::large_enum_variant, reason = "only one is decoded at a time")]
pub(super) enum Repo {
    /// Linked the folder of an offer to its history.
    #[n(2)]
    Attach {},
    /// Reported the merge of a queue's first task, before version 15 added batches.
    #[n(7)]
    Report {
        #[n(0)]
        task: TaskId,
        #[n(1)]
        epoch: Epoch,
        #[n(2)]
        tokens: Option<u64>,
        #[n(3)]
        report: MergeReport,
    },
}

#[derive(Debug, Decode)]
pub(super) enum MergeReport {
    #[n(7)]
    Landed {
        #[n(0)]
        landing: Landing,
        #[n(1)]
        check: Option<Check>,
    },
    #[n(8)]
    Conflict {
        #[n(0)]
        head: CommitId,
        #[n(1)]
        files: Vec<String>,
    },
    #[n(9)]
    CheckFailed {
        #[n(0)]
        head: CommitId,
        #[n(1)]
        check: Check,
    },
}

#[derive(Debug, Decode)]
pub(super) enum Landing {
    /// The target branch has moved, also on origin if tasks are pushed there.
    #[n(0)]
    Head {
        #[n(0)]
        from: CommitId,
        #[n(1)]
        to: Stored,
    },
    /// A pull request was opened, which nexus did not follow.
    #[n(1)]
    PullRequest {
        #[n(0)]
        url: String,
    },
}

impl Repo {
    /// Returns today's report of the same outcome, if any. If the task has no result, that is
    /// refused.
    pub(super) fn translate(&self, state: &dyn Read) -> Result<Option<Command>, Fault> {
        let Self::Report { task, epoch, tokens, report } = self else { return Ok(None) };
        let task = *task;
        let code = code_of(state, task)?.unwrap_or_default();
        let tip = code.result.unwrap_or_default();
        let result = tip.commit.clone();
        let decided = |onto: &CommitId, verdict| Report::Decided {
            task,
            result: result.clone(),
            onto: onto.clone(),
            verdict: Box::new(verdict),
        };

        let report = match report {
            MergeReport::Conflict { head, files } => {
                decided(head, Verdict::Conflict(files.clone()))
            }
            MergeReport::CheckFailed { head, check } => {
                decided(head, Verdict::Failed(check.clone()))
            }
            MergeReport::Landed { landing: Landing::Head { from, to }, check } => {
                let candidates = vec![Candidate { task, result, commit: to.commit.clone() }];
                let batch =
                    Batch { onto: from.clone(), candidates, tip: to.clone(), check: check.clone() };
                Report::Passed(Box::new(batch))
            }
            MergeReport::Landed { landing: Landing::PullRequest { url }, check } => {
                // The report names neither a number nor a branch, so `complete` removes these.
                let branch = "unknown".into();
                let verdict = Verdict::Proposed {
                    url: url.clone(),
                    number: 0,
                    branch,
                    tip,
                    check: check.clone(),
                };
                decided(&result, verdict)
            }
        };
        let command =
            RepoCommand::Report { task, epoch: *epoch, tokens: *tokens, millis: None, report };
        Ok(Some(Command::Repo(command)))
    }

    /// Adds the effects that the old report had beyond its translation, once that has succeeded.
    pub(super) fn complete(
        &self,
        store: &mut dyn Store,
        node: NodeId,
        index: u64,
    ) -> Result<(), Fault> {
        let Self::Report { task, report: MergeReport::Landed { landing, .. }, .. } = self else {
            return Ok(());
        };
        match landing {
            Landing::Head { from, to } => {
                attempt(store, node, index, |context| accept_push(context, *task, from, to))
            }
            Landing::PullRequest { .. } => forget_pull_request(store, *task),
        }
    }
}

fn code_of(state: &dyn Read, task: TaskId) -> Result<Option<CodeChange>, Fault> {
    Ok(tasks::task(state, task)?.and_then(|task| task.workflow?.code))
}

/// Finishes a task that waits for its push. The old report came after origin had accepted that.
fn accept_push(
    context: &mut Context<'_>,
    task: TaskId,
    from: &CommitId,
    to: &Stored,
) -> Result<(), CommandError> {
    let Some(code) = code_of(context.state, task)? else { return Ok(()) };
    let repo = repos::existing(context.state, &code.repo)?;
    let target = repo.stored_targets().find(|it| it.pushes.iter().any(|push| push.tip == *to));
    let Some(target) = target else { return Ok(()) };

    let follow = Follow {
        repo: code.repo,
        branch: target.branch.clone(),
        from: Some(from.clone()),
        to: to.clone(),
        accepted: vec![to.commit.clone()],
        ..Follow::default()
    };
    repos::run(context, &RepoCommand::Follow(Box::new(follow))).map(drop)
}

/// Leaves a task only the address of its pull request, like all others of its time.
fn forget_pull_request(store: &mut dyn Store, id: TaskId) -> Result<(), Fault> {
    let before = TASKS.require(store, id)?;
    let mut task = before.clone();
    if let Some(code) = task.workflow.as_mut().and_then(|work| work.code.as_mut()) {
        code.pull = None;
        code.approval_reason = None;
        code.end_change();
    }
    tasks::reindex(store, &before, &task)?;
    crate::work::endings::append(store, &task, task.updated_at, None)?;
    TASKS.put(store, id, &task)
}
