//! The submissions of a task, as a reviewer sees them: each with its changes, its check, and the
//! comments and the verdict that followed it.
//!
//! Submissions are numbered from 1. Number 0 is the task's latest result, which may never have been
//! submitted, for example because its check failed.

use nexus_contract::ApiError;
use nexus_contract::board::{Check, Evidence, Step, StepDetail};
use nexus_contract::tasks::Task;
use nexus_domain::command::BoardCommand;
use nexus_domain::command::repos::Stored;
use nexus_domain::tasks::{self, Commits, Stage, StepKind, Workflow};
use nexus_domain::{Command, CommitId, Fault, Read, RepoId, TaskId, senders};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::{Call, Context, errors};
use nexus_raft::{Fresh, ProposeError};
use nexus_rt::boxed;

use super::{BoardView, code, parse_task_id, task_not_found, task_with_text};

/// The source of a diff.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Changes {
    /// The difference between two commits.
    Git {
        /// The repository's id.
        repo: RepoId,
        /// The commit before the changes.
        base: CommitId,
        /// The commit after the changes, and the machines to ask first.
        result: Stored,
    },
    /// The difference between an approved change and a later one, without the work of others.
    Resolution {
        /// The repository's id.
        repo: RepoId,
        /// The approved change.
        approved: Commits,
        /// The base of the later change.
        base: CommitId,
        /// The result of the later change.
        result: Stored,
    },
    /// A diff that was submitted as text.
    Text(String),
}

/// One submission of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Submission {
    /// Its number.
    pub number: u32,
    /// The step that submitted it, unless the history has dropped that step.
    pub step: Option<Step>,
    /// The owner's report, without the diff.
    pub evidence: Evidence,
    /// Its changes, if it has any and they are still known.
    pub changes: Option<Changes>,
    /// The latest check of its commit, or of that commit's merge.
    pub check: Option<Check>,
    /// The comments before the next submission, oldest first.
    pub comments: Vec<Step>,
    /// The comments that wait for its verdict, each with the number of its step.
    pub pending: Vec<(u64, Step)>,
    /// The outcome of its first review, unless that sent it back.
    pub first_review: Option<Step>,
    /// The step that decided it.
    pub verdict: Option<Verdict>,
}

impl Submission {
    /// Returns the submitted commit.
    #[must_use]
    pub fn commit(&self) -> Option<&str> {
        match self.changes.as_ref()? {
            Changes::Git { result, .. } | Changes::Resolution { result, .. } => {
                Some(&result.commit)
            }
            Changes::Text(_) => None,
        }
    }
}

/// The decision of a reviewer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// True for an approval, and false for a change request.
    pub is_approval: bool,
    /// The reviewer, the time and the comment.
    pub step: Step,
}

impl Verdict {
    /// Returns whether this is a reply to the agent's question or answer, and so no review.
    #[must_use]
    pub fn is_reply(&self) -> bool {
        self.step.detail == Some(StepDetail::Reply)
    }

    /// Returns whether nobody has decided, and the work has resumed in the task's workspace.
    #[must_use]
    pub fn is_follow_up(&self) -> bool {
        self.step.detail == Some(StepDetail::FollowUp)
    }
}

/// A task with one of its submissions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Review {
    /// The task, with its text and its latest check.
    pub task: Task,
    /// The requested submission.
    pub shown: Submission,
    /// The number of the submission to show when none is requested.
    pub latest: u32,
    /// The changes of the latest earlier submission that had a verdict other than a reply.
    pub reviewed: Option<Changes>,
    /// The comments on that earlier submission, oldest first.
    pub earlier_comments: Vec<Step>,
    /// The verdict on that earlier submission.
    pub earlier_verdict: Option<Verdict>,
    /// The replies to the agent since that verdict, with the comments that they delivered.
    pub replies: Vec<Step>,
    /// The difference from the approved change, if that is why the submission is in review.
    pub resolution: Option<Changes>,
}

/// Returns a task with a submission, or with its latest one.
///
/// # Errors
/// If the task does not exist, or the local state cannot be read.
#[boxed]
pub async fn load(
    context: &Context,
    given: &str,
    number: Option<u32>,
) -> Result<Fresh<Review>, ApiError> {
    let id = parse_task_id("id", given)?;
    let read = context.read(|view| review(&BoardView::new(view, context), id, number));
    let Fresh { value, applied, stale } = read.await?;
    Ok(Fresh { value: value.ok_or_else(|| task_not_found("id", given))?, applied, stale })
}

/// Returns the refusal that a person's approval of a task would get on this machine.
///
/// # Errors
/// If the id is invalid, or the local state cannot be read.
pub fn approval_refusal(
    context: &Context,
    given: &str,
    person: &str,
) -> Result<Option<ApiError>, ApiError> {
    let id = parse_task_id("id", given)?;
    let person = tasks::Person { id: person, node: context.cluster.node() };
    let read = context.cluster.read_local(|view| match tasks::task(view, id)? {
        Some(task) => tasks::refusal_of(view, &task, person, tasks::Action::Accept),
        None => Ok(None),
    });
    let refusal = read.map_err(errors::read_failed)?.map(ProposeError::Rejected);
    Ok(refusal.map(|refusal| errors::write_failed("board", refusal)))
}

/// Returns whether people may change their pending comments on this machine.
///
/// # Errors
/// If the local state cannot be read.
pub fn may_edit_comments(context: &Context) -> Result<bool, ApiError> {
    let node = context.cluster.node();
    let read = context.cluster.read_local(|view| senders::is_restricted(view, node));
    Ok(!read.map_err(errors::read_failed)?)
}

/// Replaces the text of a person's pending comment. Without a text, deletes the comment.
///
/// # Errors
/// If the comment is another person's or no longer pending, or any other error of the log.
#[boxed]
pub async fn edit_comment(
    context: &Context,
    person: &str,
    request_id: Option<&str>,
    given: &str,
    step: u64,
    text: Option<String>,
) -> Result<(), ApiError> {
    let task = parse_task_id("id", given)?;
    let caller = CallerState::Known(person_caller(person));
    let call = Call { request_id, id_is_optional: true, ..Call::new("board", caller) };
    context.propose(&call, Command::Board(BoardCommand::EditComment { task, step, text })).await?;
    Ok(())
}

fn review(state: &BoardView<'_>, id: TaskId, number: Option<u32>) -> Result<Option<Review>, Fault> {
    let (Some(row), Some(task)) = (tasks::task(state, id)?, task_with_text(state, id)?) else {
        return Ok(None);
    };
    let work = row.workflow.unwrap_or_default();
    let submissions = submissions(state, id, &work)?;
    let result =
        work.code.as_ref().and_then(tasks::CodeChange::commits).and_then(|it| git(&work, it));
    let is_result_submitted =
        is_submitted(&work) || submissions.first().is_some_and(|newest| newest.changes == result);
    let latest = if result.is_some() && !is_result_submitted { 0 } else { work.submissions };
    let number = number.unwrap_or(latest);
    let mut reviewed = None;
    let mut replies = Vec::new();
    for earlier in submissions.iter().filter(|it| it.number < number) {
        let Some(verdict) = &earlier.verdict else { continue };
        if !verdict.is_reply() {
            reviewed = Some(earlier);
            break;
        }
        replies.extend(earlier.comments.iter().chain([&verdict.step]).cloned());
    }
    let Submission {
        changes: reviewed, comments: earlier_comments, verdict: earlier_verdict, ..
    } = reviewed.cloned().unwrap_or_default();
    let found = submissions.into_iter().find(|submission| submission.number == number);
    let mut shown = found.unwrap_or_else(|| Submission { number, ..Submission::default() });
    // A step that release 0.5 has stored lacks the commits, which the task has.
    if result.is_some() && (number == 0 || (number == work.submissions && is_submitted(&work))) {
        shown.changes = result;
    }
    shown.evidence.output = tasks::whole_text(state, &shown.evidence.output)?;
    if shown.check.is_none() {
        let last = code::last_check(state, id)?;
        shown.check = last.filter(|check| Some(check.commit.as_str()) == shown.commit());
    }
    let resolution =
        if number == latest && task.has_resolution() { resolution(&work) } else { None };
    Ok(Some(Review {
        task,
        shown,
        latest,
        reviewed,
        earlier_comments,
        earlier_verdict,
        replies,
        resolution,
    }))
}

fn resolution(work: &Workflow) -> Option<Changes> {
    let tasks::CodeChange { repo, approved, base, result, .. } = work.code.clone()?;
    let approved = approved?.commits;
    let base = base?.commit;
    let result = result?;
    Some(Changes::Resolution { repo, approved, base, result })
}

fn is_submitted(work: &Workflow) -> bool {
    matches!(work.stage, Stage::Review | Stage::Merging | Stage::Done)
}

fn git(work: &Workflow, Commits { base, result }: Commits) -> Option<Changes> {
    let code = work.code.as_ref()?;
    let copies = code.result.iter().flat_map(|stored| &stored.copies).copied().collect();
    Some(Changes::Git { repo: code.repo.clone(), base, result: Stored { commit: result, copies } })
}

/// Returns a task's submissions, newest first.
fn submissions(state: &dyn Read, id: TaskId, work: &Workflow) -> Result<Vec<Submission>, Fault> {
    let (converted, _evidence) = super::history::history(state, id)?;
    let mut all = Vec::new();
    let mut next = Submission::default();
    let mut number = work.submissions;
    let pending = tasks::pending_comments(state, id, work)?;
    let numbered = (0..=work.steps).rev().zip(tasks::steps(state, id));
    // The converted history has no deleted comments.
    let kept = numbered.filter(|(_, row)| !matches!(row, Ok(it) if it.kind == StepKind::Deleted));
    for ((position, row), step) in kept.zip(converted.into_iter().rev()) {
        let row = row?;
        if pending.iter().any(|(it, _)| *it == position) {
            next.pending.push((position, step.clone()));
        }
        if row.kind.is_rejection() {
            // Any later check was of later work.
            next.check = None;
        }
        next.check =
            next.check.take().or_else(|| row.check.map(nexus_node_format::tasks::check_view));
        if row.kind == StepKind::Commented {
            next.comments.insert(0, step);
        } else if matches!(row.kind, StepKind::Accepted | StepKind::Returned) {
            next.verdict = Some(Verdict { is_approval: row.kind == StepKind::Accepted, step });
        } else if row.kind == StepKind::Reviewed {
            next.first_review = Some(step);
        } else if row.kind == StepKind::Assigned {
            next.check = None;
        } else if row.kind == StepKind::Submitted {
            let given = row.evidence.unwrap_or_default();
            let text = Some(given.diff).filter(|diff| !diff.is_empty()).map(Changes::Text);
            all.push(Submission {
                number,
                step: Some(step),
                evidence: Evidence {
                    files: given.files,
                    output: given.output,
                    ..Evidence::default()
                },
                changes: row.commits.and_then(|commits| git(work, commits)).or(text),
                ..std::mem::take(&mut next)
            });
            number = number.saturating_sub(1);
        }
    }
    Ok(all)
}
