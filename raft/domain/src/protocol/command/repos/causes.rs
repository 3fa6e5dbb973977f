//! The causes of problems in commands, which need state version 18.

use super::{RepoCommand, Report};
use crate::protocol::command::landing::{PullRequestNews, Verdict};
use crate::protocol::problem::Problem;

#[expect(clippy::wildcard_enum_match_arm, reason = "most commands have no problem")]
impl RepoCommand {
    /// Returns whether the command has a problem with a cause.
    pub(crate) fn names_cause(&self) -> bool {
        let problem = match self {
            Self::Follow(follow) => follow.rescue.as_ref(),
            Self::SetOrigin { problem, .. }
            | Self::SetStuck { problem, .. }
            | Self::PullRequest { news: PullRequestNews::Open(problem), .. } => problem.as_ref(),
            Self::Report { report: Report::NotCommitted { why }, .. } => Some(why),
            Self::Report { report: Report::Decided { verdict, .. }, .. } => match &**verdict {
                Verdict::Refused(why) => Some(why),
                _ => None,
            },
            _ => None,
        };
        problem.is_some_and(Problem::names_cause)
    }

    /// Removes the cause of the command's problem, for a cluster before state version 18.
    pub fn forget_cause(&mut self) {
        let problem = match self {
            Self::Follow(follow) => follow.rescue.as_mut(),
            Self::SetOrigin { problem, .. }
            | Self::SetStuck { problem, .. }
            | Self::PullRequest { news: PullRequestNews::Open(problem), .. } => problem.as_mut(),
            Self::Report { report: Report::NotCommitted { why }, .. } => Some(why),
            Self::Report { report: Report::Decided { verdict, .. }, .. } => match &mut **verdict {
                Verdict::Refused(why) => Some(why),
                _ => None,
            },
            _ => None,
        };
        problem.into_iter().for_each(Problem::forget_cause);
    }
}
