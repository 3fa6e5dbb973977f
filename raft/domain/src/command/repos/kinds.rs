//! The state version, sender and name of each command about repositories.

use super::{Check, RepoCommand, Report};
use crate::command::Origin;

impl RepoCommand {
    /// Returns the state version that the command needs, unless `Command::needs` finds a newer one.
    pub(in crate::command) fn needs(&self) -> u32 {
        if self.names_approvers() || self.announces_pull_request() {
            crate::VERSION_CONSENT
        } else if self.needs_changes_version() {
            crate::VERSION_CHANGES
        } else if self.needs_outcomes_version() {
            crate::VERSION_OUTCOMES
        } else if self.needs_containers_version() {
            crate::VERSION_CONTAINERS
        } else if self.needs_notifications_version() {
            crate::VERSION_NOTIFICATIONS
        } else {
            crate::VERSION_REPOSITORIES
        }
    }

    /// Returns whether the command needs state version 10.
    fn needs_notifications_version(&self) -> bool {
        matches!(
            self,
            Self::SetProblem { .. } | Self::Report { report: Report::Checked { .. }, .. }
        )
    }

    /// Returns whether the command needs state version 11.
    fn needs_containers_version(&self) -> bool {
        matches!(self, Self::Add(add) if add.container.is_some())
    }

    /// Returns whether the command needs state version 13.
    fn needs_outcomes_version(&self) -> bool {
        let Self::Report { report, .. } = self else { return false };
        matches!(report, Report::FollowedUp { .. })
            || matches!(report, Report::Submitted(submission) if submission.remarks.is_some())
    }

    /// Returns whether the command needs state version 15.
    fn needs_changes_version(&self) -> bool {
        match self {
            Self::Add(add) => {
                add.settings.iter().any(|it| it.caches.is_some() || it.has_serial_checks.is_some())
            }
            Self::Report { report, .. } => report_needs_changes_version(report),
            Self::Follow(_)
            | Self::SetStuck { .. }
            | Self::DropRescued { .. }
            | Self::PullRequest { .. }
            | Self::Revert { .. }
            | Self::Purge { .. }
            | Self::ReportOrigin { .. }
            | Self::ChooseOrigin { .. }
            | Self::KeepCopy { .. } => true,
            Self::Remove { .. }
            | Self::Attach { .. }
            | Self::SetAgents { .. }
            | Self::MoveHead { .. }
            | Self::PushResult { .. }
            | Self::SetOrigin { .. }
            | Self::Rescued { .. }
            | Self::Pause(_)
            | Self::Unpause { .. }
            | Self::SetProblem { .. } => false,
        }
    }

    /// Returns whether the command has a list of approvers, which needs state version 16.
    fn names_approvers(&self) -> bool {
        matches!(self, Self::Add(add) if add.settings.iter().any(|it| it.approvers.is_some()))
    }

    /// Returns whether the command announces a pull request, which needs state version 16.
    fn announces_pull_request(&self) -> bool {
        matches!(self, Self::Report { report: Report::Publishing { .. }, .. })
    }

    /// Returns the kind of sender that may propose this command.
    pub(in crate::command) fn origin(&self) -> Origin {
        match self {
            Self::Add(_)
            | Self::Remove { .. }
            | Self::Revert { .. }
            | Self::Purge { .. }
            | Self::ChooseOrigin { .. } => Origin::Caller,
            Self::Attach { .. }
            | Self::SetAgents { .. }
            | Self::MoveHead { .. }
            | Self::PushResult { .. }
            | Self::SetOrigin { .. }
            | Self::Report { .. }
            | Self::Rescued { .. }
            | Self::Pause(_)
            | Self::Unpause { .. }
            | Self::SetProblem { .. }
            | Self::Follow(_)
            | Self::SetStuck { .. }
            | Self::DropRescued { .. }
            | Self::PullRequest { .. }
            | Self::ReportOrigin { .. }
            | Self::KeepCopy { .. } => Origin::Member,
        }
    }

    /// Returns the command's name for logs, without its contents.
    pub(in crate::command) fn kind(&self) -> &'static str {
        match self {
            Self::Add(_) => "repo_add",
            Self::Remove { .. } => "repo_remove",
            Self::Attach { .. } => "repo_attach",
            Self::SetAgents { .. } => "repo_set_agents",
            Self::MoveHead { .. } => "repo_move_head",
            Self::PushResult { .. } => "repo_push_result",
            Self::SetOrigin { .. } => "repo_set_origin",
            Self::Report { .. } => "repo_report",
            Self::Rescued { .. } => "repo_rescued",
            Self::Pause(_) => "repo_pause",
            Self::Unpause { .. } => "repo_unpause",
            Self::SetProblem { .. } => "repo_set_problem",
            Self::Follow(_) => "repo_follow",
            Self::SetStuck { .. } => "repo_set_stuck",
            Self::DropRescued { .. } => "repo_drop_rescued",
            Self::PullRequest { .. } => "repo_pull_request",
            Self::Revert { .. } => "repo_revert",
            Self::Purge { .. } => "repo_purge",
            Self::KeepCopy { .. } => "repo_keep_copy",
            Self::ReportOrigin { .. } => "repo_report_origin",
            Self::ChooseOrigin { .. } => "repo_choose_origin",
        }
    }
}

fn report_needs_changes_version(report: &Report) -> bool {
    let is_new = |check: &Check| check.flake.is_some() || check.red_base.is_some();
    match report {
        Report::Passed(_) | Report::Decided { .. } | Report::Publishing { .. } => true,
        Report::Submitted(it) => it.change.is_some() || it.check.as_ref().is_some_and(is_new),
        Report::Landed { check, .. } | Report::Checked { check } => {
            check.as_ref().is_some_and(is_new)
        }
        Report::MergeCheckFailed { check, .. } => is_new(check),
        Report::Prepared { .. }
        | Report::Checkpoint(_)
        | Report::NotCommitted { .. }
        | Report::Blocked { .. }
        | Report::Interrupted { .. }
        | Report::NeedsPerson { .. }
        | Report::Conflict { .. }
        | Report::FollowedUp { .. } => false,
    }
}
