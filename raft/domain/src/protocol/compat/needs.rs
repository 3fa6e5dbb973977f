//! The state version that each command needs, so that no node gets one that it cannot decode.

use super::versions::{
    FIRST_VERSION, VERSION_AGENTS, VERSION_CHANGES, VERSION_CONSENT, VERSION_CONTAINERS,
    VERSION_HISTORY, VERSION_IDLE_RUNS, VERSION_INVITATIONS, VERSION_LABELS, VERSION_MERGES,
    VERSION_NOTIFICATIONS, VERSION_OUTCOMES, VERSION_OWNERS, VERSION_PAUSES, VERSION_PEERS,
    VERSION_PERMISSIONS, VERSION_PLANS, VERSION_QUESTIONS, VERSION_REPOSITORIES, VERSION_REVIEWS,
    VERSION_REVISIONS, VERSION_SIGNERS, VERSION_TEAMS, VERSION_TEMPORARY_GRANTS, VERSION_VOTES,
};
use crate::protocol::command::agents::Grantee;
use crate::protocol::command::board::{Observation, Placement};
use crate::protocol::command::landing::PullRequestNews;
use crate::protocol::command::repos::{Check, Report};
use crate::protocol::command::tasks::TaskChange;
use crate::protocol::command::{
    AgentCommand, BoardCommand, Client, ClusterCommand, Command, ConversationCommand, DueKind,
    MailCommand, MeetingCommand, NotificationCommand, ProfileCommand, RepoCommand, SystemCommand,
    TaskCommand, TokenCommand, meetings, schedules,
};

impl Command {
    /// Returns the state version that this command needs; a proposal states at least this one.
    #[must_use]
    pub fn needs(&self) -> u32 {
        match self {
            Self::Repo(command) if command.needs_merges_version() => VERSION_MERGES,
            Self::Pause(_) | Self::System(SystemCommand::Fire { kind: DueKind::Pause, .. }) => {
                VERSION_PAUSES
            }
            _ if self.needs_peers_version() => VERSION_PEERS,
            Self::Board(BoardCommand::EditComment { .. }) => VERSION_IDLE_RUNS,
            Self::Board(command) if command.needs_labels_version() => VERSION_LABELS,
            Self::Repo(RepoCommand::ReportProject { .. }) => VERSION_LABELS,
            Self::Repo(command) if command.needs_reviews_version() => VERSION_REVIEWS,
            _ if self.needs_questions_version() => VERSION_QUESTIONS,
            _ if self.needs_owners_version() => VERSION_OWNERS,
            _ if self.needs_history_version() => VERSION_HISTORY,
            Self::Board(command) if command.needs_plans_version() => VERSION_PLANS,
            Self::Repo(RepoCommand::Follow(it)) if it.pushed.is_some() => VERSION_CONSENT,
            Self::Token(TokenCommand::Create(it)) if it.repos.is_some() => VERSION_CONSENT,
            Self::Consent(_) | Self::Repo(RepoCommand::PushResult { token: Some(_), .. }) => {
                VERSION_CONSENT
            }
            Self::Agents(command) if command.needs_temporary_grants_version() => {
                VERSION_TEMPORARY_GRANTS
            }
            Self::Profile(_) | Self::System(SystemCommand::Fire { kind: DueKind::Mention, .. }) => {
                VERSION_CONTAINERS
            }
            Self::System(SystemCommand::Fire { kind: DueKind::Agenda, .. })
            | Self::Meeting(
                MeetingCommand::Convene { .. }
                | MeetingCommand::ChangeMembers { .. }
                | MeetingCommand::TakeTurn { .. },
            ) => VERSION_INVITATIONS,
            Self::Board(BoardCommand::Create(it)) if it.change.is_some() => VERSION_CHANGES,
            Self::Repo(command) => command.needs(),
            Self::Board(command) if command.names_profile() => VERSION_CONTAINERS,
            Self::Token(_)
            | Self::Retention(_)
            | Self::System(SystemCommand::Fire { kind: DueKind::Retention, .. })
            | Self::Mail(MailCommand::Broadcast { .. })
            | Self::Meeting(
                MeetingCommand::StartInSeat { .. } | MeetingCommand::JoinInSeat { .. },
            ) => VERSION_CONTAINERS,
            Self::Notification(NotificationCommand::Visit { .. })
            | Self::Mail(MailCommand::MarkRead { .. }) => VERSION_PLANS,
            Self::Notification(_) => VERSION_NOTIFICATIONS,
            Self::Agents(AgentCommand::Permit { .. }) => VERSION_PERMISSIONS,
            Self::Board(command) if command.needs_repositories_version() => VERSION_REPOSITORIES,
            Self::System(SystemCommand::Fire { kind: DueKind::Failover, .. }) => {
                VERSION_REPOSITORIES
            }
            Self::Room(_)
            | Self::Board(_)
            | Self::Decision(_)
            | Self::Reminder(_)
            | Self::Principle(_)
            | Self::Bus(_) => VERSION_TEAMS,
            Self::System(command) if command.needs_teams_version() => VERSION_TEAMS,
            Self::Agents(_) => VERSION_AGENTS,
            Self::System(command) if command.needs_agents_version() => VERSION_AGENTS,
            Self::Cluster(command) => command.needs(),
            Self::Revise(_) => VERSION_REVISIONS,
            Self::Task(command) if command.has_title_or_text() => VERSION_REVISIONS,
            Self::Conversation(command) if command.needs_revisions_version() => VERSION_REVISIONS,
            Self::System(_)
            | Self::Conversation(_)
            | Self::Chat(_)
            | Self::Project(_)
            | Self::Document(_)
            | Self::Meeting(_)
            | Self::Task(_)
            | Self::Mail(_) => FIRST_VERSION,
        }
    }

    /// Returns whether the command needs state version 26.
    fn needs_peers_version(&self) -> bool {
        use ConversationCommand::{Appear, Replace, SetTurnLimit};
        use MailCommand::{MarkShown, Prompted, Reply, Send};
        matches!(
            self,
            Self::Conversation(Appear { .. } | Replace { .. } | SetTurnLimit { .. })
                | Self::Mail(
                    MarkShown { .. }
                        | Prompted { .. }
                        | Send { is_question: Some(_), .. }
                        | Reply { is_question: Some(_), .. }
                )
        )
    }

    /// Returns whether the command needs state version 21.
    fn needs_questions_version(&self) -> bool {
        if let Self::Repo(RepoCommand::Report { report: Report::Submitted(submission), .. }) = self
        {
            return submission.remarks.as_ref().is_some_and(|remarks| remarks.shortfall.is_some());
        }
        if let Self::Meeting(
            MeetingCommand::Convene { invitees, .. }
            | MeetingCommand::ChangeMembers { invitees, .. },
        ) = self
        {
            return invitees.folder.is_some();
        }
        matches!(
            self,
            Self::Mail(MailCommand::Unanswered { .. })
                | Self::System(SystemCommand::Fire { kind: DueKind::Question, .. })
                | Self::Repo(RepoCommand::Report { report: Report::AwaitsAnswer { .. }, .. })
                | Self::Meeting(MeetingCommand::TakeTurn {
                    answer: meetings::TurnAnswer::Paused(_),
                    ..
                })
        )
    }

    /// Returns whether a command of an older family needs state version 20.
    fn needs_owners_version(&self) -> bool {
        matches!(
            self,
            Self::Repo(RepoCommand::ReportOrigin { .. } | RepoCommand::ChooseOrigin { .. })
                | Self::Profile(ProfileCommand::AwaitPermission { .. })
                | Self::Meeting(MeetingCommand::TakeTurn {
                    answer: meetings::TurnAnswer::AwaitsPermission,
                    ..
                })
        )
    }

    /// Returns whether the command needs state version 18.
    fn needs_history_version(&self) -> bool {
        if let Self::Board(BoardCommand::Schedule { what, .. }) = self {
            return matches!(what, schedules::ScheduleAction::Fire { latest_clock: Some(_), .. });
        }
        matches!(self, Self::Repo(command) if command.names_cause())
    }
}

impl AgentCommand {
    /// Returns whether the command needs state version 7.
    fn needs_temporary_grants_version(&self) -> bool {
        matches!(
            self,
            Self::AllowFor { .. }
                | Self::Allow { who: Grantee::PersonAt(..), .. }
                | Self::Permit { who: Grantee::PersonAt(..), .. }
                | Self::Deny { who: Grantee::PersonAt(..) }
        )
    }
}

impl BoardCommand {
    /// Returns whether the command needs state version 23.
    fn needs_labels_version(&self) -> bool {
        let has_needs = |placement: &Placement| placement.needs.is_some();
        matches!(self, Self::SetLabels(_) | Self::DescribeWorker(_))
            || matches!(self, Self::Create(plan) if plan.placement.iter().any(has_needs))
            || matches!(self, Self::Edit { edit, .. } | Self::Start { edit, .. }
                if edit.placement.iter().any(has_needs))
    }

    /// Returns whether the command sets or clears a task's profile, which needs state version 11.
    fn names_profile(&self) -> bool {
        let has_profile = |placement: &Placement| placement.profile.is_some();
        matches!(self, Self::Create(plan) if plan.placement.as_ref().is_some_and(has_profile))
            || matches!(self, Self::Edit { edit, .. } if edit.placement.iter().any(has_profile))
    }

    /// Returns whether the command needs state version 17.
    fn needs_plans_version(&self) -> bool {
        matches!(self, Self::Start { .. })
            || matches!(self, Self::Create(it) if it.priority.is_some() || it.key.is_some())
            || matches!(self, Self::ConfirmPlan { .. })
            || matches!(self, Self::Observe { what: Observation::Proposed { .. }, .. })
            || matches!(self, Self::Create(it) if it.is_planned.is_some())
            || matches!(self, Self::Schedule { .. })
            || matches!(self, Self::Create(it) if it.repeat.is_some())
            || matches!(self, Self::Edit { edit, .. } if edit.repeat.is_some())
            || matches!(self, Self::Create(it) if it.is_to_do.is_some())
            || matches!(self, Self::Edit { edit, .. } if edit.priority.is_some())
    }

    /// Returns whether the command needs state version 9.
    fn needs_repositories_version(&self) -> bool {
        match self {
            Self::Create(plan) => plan.placement.is_some(),
            Self::Offer(offer) => offer.repo.is_some() || offer.other_agents.is_some(),
            Self::Edit { .. } | Self::Comment { .. } => true,
            Self::Move { .. }
            | Self::Observe { .. }
            | Self::Schedule { .. }
            | Self::ConfirmPlan { .. }
            | Self::Start { .. }
            | Self::SetTokenLimit(_)
            | Self::SetLabels(_)
            | Self::DescribeWorker(_)
            | Self::EditComment { .. }
            | Self::SetOverBudget(_) => false,
        }
    }
}

impl ClusterCommand {
    /// Returns the state version that this command needs.
    fn needs(&self) -> u32 {
        match self {
            Self::BeginTrip { .. }
            | Self::SetAlwaysOn { .. }
            | Self::ShareOwner { .. }
            | Self::MergePerson { .. } => VERSION_VOTES,
            Self::SetAway { .. } => VERSION_LABELS,
            Self::ClaimOwner { .. } | Self::SetOwner { .. } | Self::RemoveLost { .. } => {
                VERSION_OWNERS
            }
            Self::InviteReusable { .. } | Self::Expire { .. } => VERSION_CONTAINERS,
            Self::Appoint { .. } | Self::HoldKey { .. } | Self::ReplaceAuthority { .. } => {
                VERSION_SIGNERS
            }
            Self::Found { .. }
            | Self::Invite { .. }
            | Self::Withdraw { .. }
            | Self::Admit { .. }
            | Self::Describe { .. }
            | Self::Remove { .. }
            | Self::SetTiming { .. }
            | Self::Burn { .. }
            | Self::Voters { .. } => FIRST_VERSION,
        }
    }
}

impl ConversationCommand {
    /// Returns whether the command uses features of state version 2: a resumed run, or a client
    /// without hooks.
    fn needs_revisions_version(&self) -> bool {
        match self {
            Self::Register { client, .. } => *client == Client::Other,
            Self::Report { reports } => reports.iter().any(|report| report.is_resumed.is_some()),
            Self::Transition { .. }
            | Self::SetProfile { .. }
            | Self::Listen { .. }
            | Self::Nodes { .. }
            | Self::Appear { .. }
            | Self::Replace { .. }
            | Self::SetTurnLimit { .. } => false,
        }
    }
}

impl SystemCommand {
    /// Returns whether the command needs state version 4.
    fn needs_agents_version(&self) -> bool {
        matches!(self, Self::Fire { kind: DueKind::Approval, .. })
    }

    /// Returns whether the command needs state version 5.
    fn needs_teams_version(&self) -> bool {
        use DueKind::{Alarm, AssignTasks, Decision};
        matches!(self, Self::Fire { kind: AssignTasks | Decision | Alarm, .. })
    }
}

impl TaskCommand {
    /// Returns whether the command sets a title or a text, which state version 1 does not store.
    fn has_title_or_text(&self) -> bool {
        match self {
            Self::Create { title, text, .. }
            | Self::Update { change: TaskChange { title, text, .. }, .. } => {
                title.is_some() || text.is_some()
            }
            Self::Cancel { .. } => false,
        }
    }
}

impl RepoCommand {
    /// Returns whether the command needs state version 28.
    fn needs_merges_version(&self) -> bool {
        let Self::PullRequest { news, .. } = self else { return false };
        matches!(news, PullRequestNews::Updated { .. })
            || matches!(news, PullRequestNews::Status { status, .. } if status.awaited.is_some())
    }

    /// Returns whether the command needs state version 22.
    fn needs_reviews_version(&self) -> bool {
        use PullRequestNews::{Posted, Round, Status};
        if let Self::Report { report: Report::Submitted(submission), .. } = self {
            return submission.remarks.as_ref().is_some_and(|it| it.has_replies.is_some());
        }
        matches!(
            self,
            Self::RenameTarget { .. }
                | Self::PullRequest { news: Status { .. } | Round { .. } | Posted { .. }, .. }
        )
    }

    /// Returns the state version that the command needs, unless `Command::needs` finds a newer one.
    fn needs(&self) -> u32 {
        if self.names_approvers() || self.announces_pull_request() {
            VERSION_CONSENT
        } else if self.needs_changes_version() {
            VERSION_CHANGES
        } else if self.needs_outcomes_version() {
            VERSION_OUTCOMES
        } else if self.needs_containers_version() {
            VERSION_CONTAINERS
        } else if self.needs_notifications_version() {
            VERSION_NOTIFICATIONS
        } else {
            VERSION_REPOSITORIES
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
            | Self::RenameTarget { .. }
            | Self::ReportProject { .. }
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
        | Report::AwaitsAnswer { .. }
        | Report::NeedsPerson { .. }
        | Report::Conflict { .. }
        | Report::FollowedUp { .. } => false,
    }
}
