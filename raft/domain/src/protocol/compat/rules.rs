//! The rules that state versions have added, and the one table of their versions.

#[cfg(feature = "testing")]
use core::sync::atomic::{AtomicBool, Ordering};

use super::versions::{
    VERSION_ASSET_NAMES, VERSION_CALLER_INDEXES, VERSION_CHANGES, VERSION_CONSENT,
    VERSION_CONTAINERS, VERSION_HISTORY, VERSION_IDLE_RUNS, VERSION_INVITATIONS, VERSION_LABELS,
    VERSION_MERGES, VERSION_NOTIFICATIONS, VERSION_OFFER_FOLLOW_UPS, VERSION_OUTCOMES,
    VERSION_OWNERS, VERSION_PAUSES, VERSION_PEERS, VERSION_PLANS, VERSION_QUESTIONS,
    VERSION_REPOSITORIES, VERSION_REVIEWS, VERSION_REVISIONS, VERSION_SIGNERS, VERSION_TEAMS,
    VERSION_TEMPORARY_GRANTS, VERSION_VOTES,
};

/// A behaviour that holds from some state version on. Older versions keep the behaviour before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Each write has a later time than the one that it replaces, and reports whose text that was.
    WritesHaveRevisions,
    /// A project file records the name under which it was given.
    FilesKeepTheirNames,
    /// A message without a meeting goes to one that its sender has joined.
    PostsGoToOwnMeeting,
    /// Readers are told of pruned messages.
    PruningIsRecorded,
    /// A conversation can run in a client without hooks, and a new run of it is recorded.
    ClientsNeedNoHooks,
    /// The state lists the machines that have the authority's key.
    SignersAreRecorded,
    /// Rooms have mentions and rate limits, and the tables of teams have rows.
    RoomsHaveTeams,
    /// A timer assigns the ready tasks.
    TasksAreScheduled,
    /// The log has the expiry of a grant.
    GrantsExpire,
    /// A Chinese acknowledgement does not count as evidence.
    ChineseFillerIsNoEvidence,
    /// A project file is replaced only under its original name.
    FileNamesCollide,
    /// Repositories can be added.
    RepositoriesAreReplicated,
    /// Stored texts have the current wording.
    TextsAreReworded,
    /// A task may wait for a machine with a certain name.
    TasksNameMachines,
    /// A task without a project gets the repository of its dependencies.
    TasksInheritProjects,
    /// An offer cannot replace that of another folder.
    OffersKeepTheirFolder,
    /// The milestones of tasks and machines are events.
    ActivityIsLogged,
    /// Earlier revisions of documents are kept.
    DocumentsHaveHistory,
    /// A result of a person or open agent is checked during its review.
    PushedResultsAreChecked,
    /// A submission's step names its commits.
    StepsHaveCommits,
    /// The way of landing cannot change while tasks are queued.
    QueueKeepsItsLandMode,
    /// A worker reports that it cannot prepare a workspace or start an agent.
    WorkersReportProblems,
    /// The log has the Inbox items that a person has seen.
    SeenItemsAreShared,
    /// A caller's id can name an agent token.
    AgentsHaveTokens,
    /// No caller registers under the id of a profile.
    ProfileIdsAreReserved,
    /// An ended meeting records the tick from which its retention counts.
    MeetingsExpire,
    /// Instances have an index of their own.
    CallersAreIndexed,
    /// A submission can be an answer or a question, and have warnings.
    TurnsHaveOutcomes,
    /// The person who confirms an agent's task becomes its approver.
    ConfirmerApproves,
    /// A shortened description says how to read the rest.
    BriefsMarkTheirCut,
    /// An agent is named after its task or machine.
    AgentsHaveAddresses,
    /// A meeting with invitees takes its next step after each command.
    MeetingsAreModerated,
    /// Tasks land in batches, keep their approvals, and wait in holds.
    TasksLandAsChanges,
    /// A machine runs and pushes only the code to which its owner consents.
    MachinesConsent,
    /// Approvals, settings and refusals are recorded with their machine.
    ActionsAreAudited,
    /// Temporary machines, tokens and approvers have their own permissions.
    SendersAreRestricted,
    /// A person who calls from another machine keeps their first one.
    PeopleKeepTheirMachine,
    /// Only a trusted machine adds or sends to a person's webhooks.
    WebhooksNeedTrust,
    /// The state keeps the names of removed machines, and withdraws their choices.
    RemovalsAreRemembered,
    /// A reply to any message of nexus is refused.
    NoticesTakeNoReplies,
    /// A repository's task takes no diff that is in no commit.
    DiffsMustBePushed,
    /// A task's notices tell the agent of a token how to push.
    TokensHaveOwnNotices,
    /// A task can be a parent, whose notes are in the briefs of its subtasks.
    TasksHavePlans,
    /// A to-do has a draft, can be a dependency, and can be started.
    ToDosHaveSettings,
    /// A person's comment gives a started agent another turn.
    CommentsGetATurn,
    /// The tokens of a stopped agent are still counted.
    FinalCostsCount,
    /// The state counts finished work, for the Inbox's summary.
    WorkIsCounted,
    /// Each caller has a limit of request ids, and their expiry pauses between entries.
    RequestIdsArePaced,
    /// A step whose kind has several meanings says which.
    StepsHaveDetails,
    /// A stored problem has a cause beside its text.
    ProblemsHaveCauses,
    /// Subtasks build on the dependencies of their parent.
    SubtasksBuildOnParent,
    /// The agents of a schedule's tasks never work at the same time.
    OccurrencesTakeTurns,
    /// A schedule has a history of its pauses.
    PausesAreRecorded,
    /// A schedule records a clock that is ahead, and skips the times before it.
    SchedulesCatchUpOnce,
    /// A person's edits and prompts also resume the task of an offer.
    OffersTakeFollowUps,
    /// Each machine belongs to a person, who is told of requests and removals.
    MachinesHaveOwners,
    /// A purge or a removal needs the owner, an approver or a trusted machine.
    ErasingNeedsTrust,
    /// A missing consent stops work only on the machine that withholds it.
    ConsentStopsOneMachine,
    /// The state knows from which id on it remembers all removed machines.
    StrangersAreDetected,
    /// A repository has one recorded origin.
    OriginIsRecorded,
    /// The state knows who waits for whose answer, and a task can wait for one.
    QuestionsAreTracked,
    /// A short message that was announced counts as read, because the notice had its text.
    NoticesHaveTexts,
    /// A submission says if its work is partial, or its ending was unclear.
    UnfinishedWorkIsMarked,
    /// An agent's endorsement counts only if the agent was shown a person's newest message.
    EndorsersHearPeople,
    /// A meeting can start an installed agent that has no profile, and waits out its outages.
    MembersNeedNoProfile,
    /// A pull request has a status, its conflicts go to the agent, and approved answers are posted.
    /// A turn with nothing to publish needs no approval.
    PullRequestsAreAnswered,
    /// A task counts as finished work only once its pull request is merged.
    OpenPullRequestsAreUnfinished,
    /// Workers report their labels and their power, and repositories what their project file needs.
    WorkersHaveLabels,
    /// A schedule's task whose agent finds nothing to change is done without a review.
    IdleRunsNeedNoReview,
    /// A person's comment on a file in review waits for the verdict, and can change until then.
    ReviewCommentsArePending,
    /// A member's row records that it has been one of several voters.
    VotersAreRemembered,
    /// A trip has a duration, and a person can choose the machine that is always on.
    PeopleMoveTheVote,
    /// An invite can give its machine the inviter's owner, and a second name can be hidden.
    OwnMachinesShareOwner,
    /// An instance can get a name, and with it an inbox and a say in meetings.
    InstancesArePeers,
    /// A session can take the name, the questions and the meetings of the one that it replaces.
    SessionsHaveSuccessors,
    /// A direct message asks only with a question mark or explicitly, and agents wake each other at
    /// most twelve times in a row.
    MessagesFollowRooms,
    /// A message that was shown in full, or answered, is read.
    ShownMessagesAreRead,
    /// A task's agent may wait for an agent that has already replied, as with "Let me check".
    TasksAwaitLateAnswers,
    /// The texts of people's direct messages are kept for 30 days.
    PeopleKeepTheirMessages,
    /// A task records the person who has started it, and that person can pause all their work.
    PeoplePauseTheirWork,
    /// A person changes a machine's grants without making that machine their home.
    GrantsNeedNoHome,
    /// The merge of a pull request finishes its task, whose unpublished work becomes another one.
    MergesFinishTasks,
    /// A task continues its fix when its closed pull request is reopened.
    ReopenedPullRequestsResume,
}

impl Rule {
    /// Returns the first state version that has the rule.
    #[must_use]
    pub fn version(self) -> u32 {
        match self {
            Self::WritesHaveRevisions
            | Self::FilesKeepTheirNames
            | Self::PostsGoToOwnMeeting
            | Self::PruningIsRecorded
            | Self::ClientsNeedNoHooks => VERSION_REVISIONS,
            Self::SignersAreRecorded => VERSION_SIGNERS,
            Self::RoomsHaveTeams | Self::TasksAreScheduled => VERSION_TEAMS,
            Self::GrantsExpire | Self::ChineseFillerIsNoEvidence => VERSION_TEMPORARY_GRANTS,
            Self::FileNamesCollide => VERSION_ASSET_NAMES,
            Self::RepositoriesAreReplicated
            | Self::TextsAreReworded
            | Self::TasksNameMachines
            | Self::TasksInheritProjects
            | Self::OffersKeepTheirFolder => VERSION_REPOSITORIES,
            Self::ActivityIsLogged
            | Self::DocumentsHaveHistory
            | Self::PushedResultsAreChecked
            | Self::StepsHaveCommits
            | Self::QueueKeepsItsLandMode
            | Self::WorkersReportProblems
            | Self::SeenItemsAreShared => VERSION_NOTIFICATIONS,
            Self::AgentsHaveTokens | Self::ProfileIdsAreReserved | Self::MeetingsExpire => {
                VERSION_CONTAINERS
            }
            Self::CallersAreIndexed => VERSION_CALLER_INDEXES,
            Self::TurnsHaveOutcomes | Self::ConfirmerApproves | Self::BriefsMarkTheirCut => {
                VERSION_OUTCOMES
            }
            Self::AgentsHaveAddresses | Self::MeetingsAreModerated => VERSION_INVITATIONS,
            Self::TasksLandAsChanges => VERSION_CHANGES,
            Self::MachinesConsent
            | Self::ActionsAreAudited
            | Self::SendersAreRestricted
            | Self::PeopleKeepTheirMachine
            | Self::WebhooksNeedTrust
            | Self::RemovalsAreRemembered
            | Self::NoticesTakeNoReplies
            | Self::DiffsMustBePushed
            | Self::TokensHaveOwnNotices => VERSION_CONSENT,
            Self::TasksHavePlans
            | Self::ToDosHaveSettings
            | Self::CommentsGetATurn
            | Self::FinalCostsCount
            | Self::WorkIsCounted
            | Self::RequestIdsArePaced => VERSION_PLANS,
            Self::StepsHaveDetails
            | Self::ProblemsHaveCauses
            | Self::SubtasksBuildOnParent
            | Self::OccurrencesTakeTurns
            | Self::PausesAreRecorded
            | Self::SchedulesCatchUpOnce => VERSION_HISTORY,
            Self::OffersTakeFollowUps => VERSION_OFFER_FOLLOW_UPS,
            Self::MachinesHaveOwners
            | Self::ErasingNeedsTrust
            | Self::ConsentStopsOneMachine
            | Self::StrangersAreDetected
            | Self::OriginIsRecorded => VERSION_OWNERS,
            Self::QuestionsAreTracked
            | Self::NoticesHaveTexts
            | Self::UnfinishedWorkIsMarked
            | Self::EndorsersHearPeople
            | Self::MembersNeedNoProfile => VERSION_QUESTIONS,
            Self::PullRequestsAreAnswered | Self::OpenPullRequestsAreUnfinished => VERSION_REVIEWS,
            Self::WorkersHaveLabels => VERSION_LABELS,
            Self::IdleRunsNeedNoReview | Self::ReviewCommentsArePending => VERSION_IDLE_RUNS,
            Self::VotersAreRemembered | Self::PeopleMoveTheVote | Self::OwnMachinesShareOwner => {
                VERSION_VOTES
            }
            Self::InstancesArePeers
            | Self::SessionsHaveSuccessors
            | Self::MessagesFollowRooms
            | Self::ShownMessagesAreRead
            | Self::TasksAwaitLateAnswers
            | Self::PeopleKeepTheirMessages => VERSION_PEERS,
            Self::PeoplePauseTheirWork | Self::GrantsNeedNoHome => VERSION_PAUSES,
            Self::MergesFinishTasks | Self::ReopenedPullRequestsResume => VERSION_MERGES,
        }
    }

    /// Returns whether a state version has the rule.
    #[must_use]
    pub fn holds_at(self, version: u32) -> bool {
        #[cfg(feature = "testing")]
        if self.switch().is_some_and(|is_on| !is_on.load(Ordering::Relaxed)) {
            return false;
        }
        version >= self.version()
    }
}

#[cfg(feature = "testing")]
impl Rule {
    /// Switches the rule off at every version, or on again, to show that a test depends on it.
    ///
    /// This affects the whole process, so only a test with a binary of its own may call it.
    pub fn set_switched_off(self, is_off: bool) {
        if let Some(is_on) = self.switch() {
            is_on.store(!is_off, Ordering::Relaxed);
        }
    }

    fn switch(self) -> Option<&'static AtomicBool> {
        static SWITCHES: [AtomicBool; 256] = [const { AtomicBool::new(true) }; 256];
        SWITCHES.get(self as usize)
    }
}
