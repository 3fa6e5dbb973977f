//! The sender and name of each command about repositories.

use super::RepoCommand;
use crate::protocol::command::Origin;

impl RepoCommand {
    /// Returns the kind of sender that may propose this command.
    pub(in crate::protocol::command) fn origin(&self) -> Origin {
        match self {
            Self::Add(_)
            | Self::Remove { .. }
            | Self::Revert { .. }
            | Self::Purge { .. }
            | Self::RenameTarget { .. }
            | Self::ChooseOrigin { .. } => Origin::Caller,
            Self::SetAgents { .. }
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
            | Self::ReportProject { .. }
            | Self::KeepText(_)
            | Self::KeepCopy { .. } => Origin::Member,
        }
    }

    /// Returns the command's name for logs, without its contents.
    pub(in crate::protocol::command) fn kind(&self) -> &'static str {
        match self {
            Self::Add(_) => "repo_add",
            Self::Remove { .. } => "repo_remove",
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
            Self::KeepText(_) => "repo_keep_text",
            Self::ReportOrigin { .. } => "repo_report_origin",
            Self::ChooseOrigin { .. } => "repo_choose_origin",
            Self::RenameTarget { .. } => "repo_rename_target",
            Self::ReportProject { .. } => "repo_report_project",
        }
    }
}
