//! The whole diff of a task: from git if the task has a commit, and otherwise from its evidence.

use std::{fmt, io};

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use nexus_contract::board::{BoardOutput, Code, Evidence, Stage, Step, StepKind, Work};
use nexus_contract::{ApiError, ErrorCode, Hint};
use nexus_domain::tasks;
use nexus_node_coding::Agents;
use nexus_node_core::Context;
use nexus_node_format::tasks::INCOMPLETE_DIFF_NOTE;
use nexus_rt::boxed;

use super::reviews::{self, Changes};
use super::{parse_task_id, task_not_found};

/// The room that a shortened result leaves for its note, and for marks such as `stale`.
const NOTE_BYTES_MAX: usize = 500;

const FIX_NOTE: &str =
    " Its diff is only its latest change; its pull request has any earlier ones.";

/// A diff that is being read.
pub struct Diff {
    /// The commit before the changes, if the diff comes from git.
    pub base: Option<String>,
    /// The commit after the changes, if the diff comes from git.
    pub commit: Option<String>,
    /// The bytes. They end with an error if the diff is incomplete.
    pub parts: BoxStream<'static, io::Result<Bytes>>,
}

impl fmt::Debug for Diff {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Diff").field("commit", &self.commit).finish_non_exhaustive()
    }
}

/// Starts reading the diff of a task's latest result, on any machine.
///
/// # Errors
/// If the task does not exist or has no diff, or no machine with its commit is reachable.
#[boxed]
pub async fn open(context: &Context, agents: &Agents, given: &str) -> Result<Diff, ApiError> {
    let id = parse_task_id("id", given)?;
    let fresh = context
        .read(|view| Ok((tasks::task(view, id)?, tasks::last_submission(view, id)?)))
        .await?;
    let (task, submission) = fresh.value;
    let code = task.ok_or_else(|| task_not_found("id", given))?.workflow.and_then(|work| work.code);
    let no_diff = |why: &str| {
        ApiError::new(ErrorCode::NotFound, format!("task {id} has no diff: {why}"))
            .with_hint(Hint::text(format!("`nexus task show {id}` shows its state and history")))
    };
    if code.as_ref().is_some_and(|code| code.purged_at.is_some() && code.result.is_none()) {
        return Err(no_diff("its commits were purged"));
    }
    let checkpoint = code.as_ref().and_then(|code| code.checkpoint.as_ref());
    let unfinished = checkpoint.filter(|it| !it.changed.is_empty()).map(|_| {
        no_diff(&format!("its changes are unfinished; get them with `git fetch nexus task/{id}`"))
    });
    if let Some(tasks::CodeChange { repo, base: Some(base), result: Some(result), .. }) = code {
        if base.commit == result.commit {
            return Err(unfinished.unwrap_or_else(|| no_diff("it changed no files")));
        }
        let parts = agents.repos.replicas.diff(&repo, &base.commit, &result).await?;
        return Ok(Diff { base: Some(base.commit.0), commit: Some(result.commit.0), parts });
    }
    let evidence = submission.and_then(|step| step.evidence);
    let missing = || unfinished.unwrap_or_else(|| no_diff("nothing was submitted for review"));
    let diff = evidence.ok_or_else(missing)?.diff;
    if diff.is_empty() {
        return Err(no_diff("none was submitted, or it was too large to store"));
    }
    Ok(Diff { base: None, commit: None, parts: stream::iter([Ok(Bytes::from(diff))]).boxed() })
}

/// Starts reading the difference between a task's approved change and the one in review.
///
/// # Errors
/// If the task has no such difference, or no machine with its commits is reachable.
#[boxed]
pub async fn resolution(context: &Context, agents: &Agents, given: &str) -> Result<Diff, ApiError> {
    let review = reviews::load(context, given, None).await?.value;
    let Some(Changes::Resolution { repo, approved, base, result }) = review.resolution else {
        let id = review.task.id;
        let text = format!("task {id} has no resolution: it is not in review after an approval");
        let hint = Hint::text(format!("`nexus task show {id} --diff` prints its whole change"));
        return Err(ApiError::new(ErrorCode::NotFound, text).with_hint(hint));
    };
    let parts = agents.repos.replicas.resolution(&repo, &approved, &base, &result).await?;
    Ok(Diff { base: None, commit: Some(result.commit.0), parts })
}

/// Shortens the diff in a task's details so that they fit `bytes_max`. If the reader then lacks a
/// part of the changes, for any reason, the message says so and how to get them.
pub(super) fn mark_incomplete(details: &mut BoardOutput, bytes_max: Option<usize>) {
    let Some((task, work)) = details.task.as_ref().and_then(|it| Some((it, it.board.as_ref()?)))
    else {
        return;
    };
    let mut is_incomplete = misses_changes(task.stage, work, details.evidence.as_ref());
    let is_fix = is_fix(work, &details.steps);
    let note = diff_advice(&task.id, work, is_fix);
    if is_fix {
        details.message.push_str(FIX_NOTE);
    }
    let bytes = serde_json::to_vec(&*details).map_or(0, |json| json.len());
    let excess =
        bytes.saturating_add(NOTE_BYTES_MAX).saturating_sub(bytes_max.unwrap_or(usize::MAX));
    if let Some(Evidence { diff, .. }) = &mut details.evidence
        && excess > 0
        && !diff.is_empty()
    {
        // A text is at least as long in JSON, so removing this much is enough.
        diff.truncate(diff.floor_char_boundary(diff.len().saturating_sub(excess)));
        is_incomplete = true;
    }
    if is_incomplete {
        let evidence = details.evidence.get_or_insert_default();
        evidence.diff_incomplete = true;
        if !evidence.diff.is_empty() {
            details.message.push_str(INCOMPLETE_DIFF_NOTE);
        }
        details.message.push_str(&note);
    }
}

/// Returns whether a task's result may start from a change that its pull request has already.
fn is_fix(work: &Work, steps: &[Step]) -> bool {
    work.code.as_ref().is_some_and(|code| code.pull_request.is_some() && code.has_changes())
        && steps.iter().any(|step| step.did == StepKind::Reopened)
}

/// Returns the sentence that says how to get a task's diff.
fn diff_advice(id: &str, work: &Work, is_fix: bool) -> String {
    let code = work.code.as_ref().filter(|code| code.has_changes());
    let branch = code.and_then(|code| code.branch.as_ref());
    let fetch = branch.map(|branch| format!(", or `git fetch nexus {branch}` in a clone"));
    let what = if is_fix { "that diff" } else { "all changes" };
    format!(" To see {what}, run `nexus task show {id} --diff`{}.", fetch.unwrap_or_default())
}

/// Returns whether a task's commit has changes that its evidence may not show. Only a worker takes
/// the evidence from the commit, and a task that is back at work may have a newer commit.
fn misses_changes(stage: Stage, work: &Work, evidence: Option<&Evidence>) -> bool {
    let is_submitted = matches!(stage, Stage::Review | Stage::Merging | Stage::Done);
    let has_diff = evidence.is_some_and(|evidence| !evidence.diff.is_empty());
    let is_complete = work.started_on.is_some() && is_submitted && has_diff;
    !is_complete && work.code.as_ref().is_some_and(Code::has_changes)
}
