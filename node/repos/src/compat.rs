//! The reports that clusters of older state versions accept. Nothing new belongs here.

use nexus_domain::command::repos::Report;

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
