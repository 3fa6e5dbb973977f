//! Commands about profiles, their mentions and their reviews.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{Epoch, NodeId, RepoId, TaskId};

use super::Origin;
use super::board::Comment;

/// The settings of a profile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ProfileSettings {
    /// The coding agent or added model. Only the machine that starts it knows whether it exists.
    #[n(0)]
    pub agent: String,
    /// The model, as the agent names it.
    #[n(1)]
    pub model: Option<String>,
    /// The text that is added to every prompt; may be empty.
    #[n(2)]
    pub instructions: String,
    /// The container image in which the agent runs.
    #[n(3)]
    pub image: Option<String>,
    /// True if the agent may not change files.
    #[n(4)]
    pub is_read_only: bool,
    /// The place where a mention starts the agent.
    #[n(5)]
    pub host: Option<Host>,
    /// True if mentions by agents and by other profiles start it too.
    #[n(6)]
    pub answers_agents: bool,
}

/// The machine and folder in which a profile answers mentions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Host {
    /// The machine.
    #[n(0)]
    pub node: NodeId,
    /// The folder: absolute, or relative to the home folder.
    #[n(1)]
    pub folder: String,
}

/// The conclusion of a first review. None of them approves a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Verdict {
    /// The profile has no objections.
    #[n(0)]
    Passed,
    /// The profile requests changes.
    #[n(1)]
    ChangesRequested,
    /// The review could not be made.
    #[n(2)]
    Failed,
}

/// The result of a first review.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FirstReview {
    /// The conclusion.
    #[n(0)]
    pub verdict: Verdict,
    /// The profile's summary, or the cause of the failure.
    #[n(1)]
    pub text: String,
    /// The comments on files and lines.
    #[n(2)]
    pub comments: Vec<Comment>,
}

/// Commands about profiles. A person proposes those up to `SetReviewer`, and a node the others.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ProfileCommand {
    /// Adds a profile.
    #[n(0)]
    Add {
        /// The profile's name.
        #[n(0)]
        name: String,
        /// Its settings.
        #[n(1)]
        settings: Box<ProfileSettings>,
    },
    /// Replaces a profile's settings, by compare-and-set.
    #[n(1)]
    Set {
        /// The profile's name.
        #[n(0)]
        name: String,
        /// The expected revision.
        #[n(1)]
        revision: u64,
        /// The new settings.
        #[n(2)]
        settings: Box<ProfileSettings>,
    },
    /// Lets the proposing machine use one revision of a profile, regardless of its author.
    #[n(2)]
    Trust {
        /// The profile's name.
        #[n(0)]
        name: String,
        /// The revision that the person has seen.
        #[n(1)]
        revision: u64,
    },
    /// Removes a profile.
    #[n(3)]
    Remove {
        /// The profile's name.
        #[n(0)]
        name: String,
    },
    /// Sets or clears the first reviewer of a repository.
    #[n(4)]
    SetReviewer {
        /// The repository's id.
        #[n(0)]
        repo: RepoId,
        /// The profile's name.
        #[n(1)]
        profile: Option<String>,
    },
    /// Confirms that the agent behind a mention may start agents; from that agent's machine.
    #[n(5)]
    Admit {
        /// The mention's number.
        #[n(0)]
        mention: u64,
    },
    /// Reserves a mention for one process of the profile's machine, before it starts the agent.
    #[n(6)]
    Claim {
        /// The mention's number.
        #[n(0)]
        mention: u64,
        /// A random number that identifies the process.
        #[n(1)]
        process: u64,
    },
    /// Posts the answer to a claimed mention.
    #[n(7)]
    Answer {
        /// The mention's number.
        #[n(0)]
        mention: u64,
        /// The answer.
        #[n(1)]
        text: String,
    },
    /// Reports in its room that a mention gets no answer.
    #[n(8)]
    Fail {
        /// The mention's number.
        #[n(0)]
        mention: u64,
        /// The cause.
        #[n(1)]
        why: String,
    },
    /// Reports the first review of a submitted task.
    #[n(9)]
    Reviewed {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The epoch of the submission.
        #[n(1)]
        epoch: Epoch,
        /// The result.
        #[n(2)]
        review: FirstReview,
    },
    /// Reports in its room that a mention waits for a person's permission.
    #[n(10)]
    AwaitPermission {
        /// The mention's number.
        #[n(0)]
        mention: u64,
    },
    /// Adds a run of a first review to its task's cost, even if the review is not needed any more.
    #[n(11)]
    CountReview {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The run's tokens; `None` if its agent records none.
        #[n(1)]
        tokens: Option<u64>,
        /// The duration of its turn.
        #[n(2)]
        millis: Option<u64>,
    },
    /// Announces a run of a first review. The task's cost is incomplete until the run is counted.
    #[n(12)]
    BeginReview {
        /// The task's number.
        #[n(0)]
        task: TaskId,
    },
}

impl ProfileCommand {
    /// Returns the kind of sender that may propose this command.
    pub(super) fn origin(&self) -> Origin {
        match self {
            Self::Add { .. }
            | Self::Set { .. }
            | Self::Trust { .. }
            | Self::Remove { .. }
            | Self::SetReviewer { .. } => Origin::Caller,
            Self::Admit { .. }
            | Self::Claim { .. }
            | Self::Answer { .. }
            | Self::Fail { .. }
            | Self::AwaitPermission { .. }
            | Self::BeginReview { .. }
            | Self::CountReview { .. }
            | Self::Reviewed { .. } => Origin::Member,
        }
    }

    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Add { .. } => "profile_add",
            Self::Set { .. } => "profile_set",
            Self::Trust { .. } => "profile_trust",
            Self::Remove { .. } => "profile_remove",
            Self::SetReviewer { .. } => "profile_set_reviewer",
            Self::Admit { .. } => "mention_admit",
            Self::Claim { .. } => "mention_claim",
            Self::Answer { .. } => "mention_answer",
            Self::Fail { .. } => "mention_fail",
            Self::AwaitPermission { .. } => "mention_await_permission",
            Self::Reviewed { .. } => "profile_reviewed",
            Self::BeginReview { .. } => "profile_begin_review",
            Self::CountReview { .. } => "profile_count_review",
        }
    }
}
