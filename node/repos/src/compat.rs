//! The reports that clusters of older state versions accept. Nothing new belongs here.

use nexus_domain::CommitId;
use nexus_domain::command::landing::{Batch, Verdict};
use nexus_domain::command::repos::{Landing, Report};

/// Returns the report of a verdict on a queue's first task.
pub(crate) fn decided(head: CommitId, verdict: Verdict) -> Report {
    match verdict {
        Verdict::Conflict(files) => Report::Conflict { head, files },
        Verdict::Failed(check) => Report::MergeCheckFailed { head, check },
        Verdict::Refused(why) => Report::NeedsPerson { why: why.text },
        Verdict::Proposed { url, check, .. } => {
            Report::Landed { landing: Landing::PullRequest { url }, check }
        }
    }
}

/// Returns the report that a queue's first task has landed.
pub(crate) fn passed(Batch { onto, tip, check, .. }: Batch) -> Report {
    Report::Landed { landing: Landing::Head { from: onto, to: tip }, check }
}

/// Removes the fields of state version 15 from a report that older machines know.
pub(crate) fn strip_new_fields(report: &mut Report) {
    let check = match report {
        Report::Submitted(submission) => {
            submission.change = None;
            submission.check.as_mut()
        }
        Report::Landed { check, .. } | Report::Checked { check } => check.as_mut(),
        Report::MergeCheckFailed { check, .. } => Some(check),
        Report::Prepared { .. }
        | Report::Checkpoint(_)
        | Report::NotCommitted { .. }
        | Report::Blocked { .. }
        | Report::Interrupted { .. }
        | Report::AwaitsAnswer { .. }
        | Report::NeedsPerson { .. }
        | Report::Conflict { .. }
        | Report::FollowedUp { .. }
        | Report::Passed(_)
        | Report::Publishing { .. }
        | Report::Decided { .. } => None,
    };
    if let Some(check) = check {
        check.flake = None;
        check.red_base = None;
    }
}
